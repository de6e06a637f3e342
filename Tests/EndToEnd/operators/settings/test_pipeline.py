"""Files are checked without a node, and a repeated or simultaneous command succeeds."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from kit.node import Table, toml
from kit.system import PATIENCE_SECONDS, run, write_secret
from operators.settings.test_inputs import InputsRig, block

HOOK = {"name": "shop", "url": "https://shop.example/", "secret_file": "secret"}
KEY = {"name": "app", "account": "shop", "role": "send", "token_file": "app.token"}
FAULTS = {
    "domains": {"webhook": [HOOK | {"domains": ["*.shop.example"]}]},
    "streams": {"webhook": [HOOK | {"streams": ["marketing"]}]},
    "role": {"key": [KEY | {"role": "admin"}]},
    "public suffix": {"domain": [{"name": "co.uk", "account": "shop"}]},
    "dots": {"account": [{"name": ".."}]},
    "no_such_key": {"relay": {"no_such_key": 1}}}


def check(rig: InputsRig, settings: Table, *options: str) -> subprocess.CompletedProcess[str]:
    (path := rig.relay.path.with_name("all.toml")).write_text(toml(settings))
    return subprocess.run([rig.program, "check", "config", str(path), "--shared", *options],
                          cwd="/", text=True, capture_output=True, timeout=PATIENCE_SECONDS)


def test_shared_files(rig: InputsRig) -> None:
    node = rig.relay
    sound = {"account": [{"name": "shop"}], "key": [KEY], "webhook": [HOOK],
             "cluster": {"copies": 3},
             "access": [{"listeners": ["0.0.0.0:25"], "from": ["*@a.test"], "do": "refuse"}]}
    rig.exits(check(rig, sound), 78, "app.token does not exist")
    rig.exits(check(rig, sound, "--no-secrets"), 0)
    rig.exits(check(rig, {"access": [{"from_file": "list", "do": "refuse"}]}, "--no-secrets"), 78)
    write_secret(node.path.with_name("secret"), b"whsec_" + b"A" * 32)
    write_secret(node.path.with_name("app.token"),
                 run(rig.folder, rig.program, "key", "generate").encode())
    rig.exits(check(rig, sound), 0)
    good = dict(node.settings)
    node.start()
    for words, settings in FAULTS.items():
        with rig.case(words):
            rig.exits(check(rig, settings), 78, "all.toml:", words)
            node.settings = good | settings
            rig.exits(node.offline("check", "config"), 78, "posthouse.toml:", words)
            node.reload("settings not reloaded")


def test_a_queue_below_the_working_directory_is_not_left_behind(rig: InputsRig) -> None:
    node = rig.relay
    node.start()
    node.stop()
    node.settings["node"]["data"] = node.data.name
    node.path.write_text(toml(node.settings))
    rig.exits(subprocess.run([rig.program, "serve", "--config", str(node.path)], cwd=rig.folder,
                             text=True, capture_output=True, timeout=PATIENCE_SECONDS),
              78, "the absolute path of the queue")


def test_the_same_file_at_once(rig: InputsRig) -> None:
    rig.start_cluster()
    path = rig.folder / "all.toml"
    for number, name in enumerate(("old", "one", "two"), start=2):
        path.write_text(toml({"access": block(name)}))
        with ThreadPoolExecutor(3) as pool:
            for ended in pool.map(lambda n: n.run("config", "apply", str(path), "--yes"),
                                  rig.relays):
                rig.exits(ended, 0)
        rig.equal("the version", rig.relay.get("/v1/config")["version"], number)
