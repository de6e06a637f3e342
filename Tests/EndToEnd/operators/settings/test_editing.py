"""`config get`, `set`, `unset`, `add` and `edit`, alone and with several operators at once."""

import os
import pty
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kit import releases
from kit.node import Node, start_all
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, wait_for, write_secret
from operators.settings.test_commands import PASSWORD, apply, ends, versions

FRAGMENT = f"""# Agreed with the partner
[[route]]
domains = ['smart.test']
via = 'smtps://localhost:1'   # their gateway
user = 'relay'
password = '{PASSWORD}'
"""


def edit(rig: Rig, script: str) -> subprocess.CompletedProcess[str]:
    """Runs `config edit` with a shell script as the editor."""
    (editor := rig.folder / "editor").write_text(script)
    return subprocess.run(
        [rig.program, "config", "edit", "--server", rig.relay.url], capture_output=True, text=True,
        stdin=subprocess.DEVNULL, timeout=PATIENCE_SECONDS,
        env=os.environ | {"VISUAL": f"sh {editor}", "TMPDIR": str(rig.folder)})


def value(node: Node, key: str) -> str:
    return node.command("config", "get", key).rstrip("\n")


def test_one_setting(rig: Rig) -> None:
    node = rig.relay
    del node.settings["route"]
    node.start()
    with rig.case("get, set and unset"):
        default = value(node, "delivery.expire")
        ends(rig, node.call("config unset delivery.expire"), 0, "do not have")
        ends(rig, node.call("config set delivery.expire 3d --dry-run"), 0, "nothing stored")
        rig.equal("the versions", versions(node), [1])
        ends(rig, node.call("config set delivery.expire 3d"), 0, '+ delivery.expire = "3d"')
        rig.equal("the new value", value(node, "delivery.expire"), "3d")
        rig.equal("its origin", node.ask("config get delivery.expire")["origin"],
                  "cluster version 2")
        ends(rig, node.call("config unset delivery.expire"), 0, "version 3")
        rig.equal("the default", value(node, "delivery.expire"), default)
    with rig.case("each refusal names its cause, and stores nothing"):
        ends(rig, node.call("config set delivery.expyre 3d"), 78, "delivery.expire?")
        ends(rig, node.call("config set delivery.retry []"), 78, "delivery.retry is")
        ends(rig, node.call("config set node.hostname b.test"), 78, "one machine")
        ends(rig, node.call("config set admin.listen 10.0.0.1:8680"), 78, "0.0.0.0")
        ends(rig, node.call("config set relay.users /nonexistent"), 78, "does not exist")
        ends(rig, node.call("config set route.tls may"), 66, "config add")
        ends(rig, node.call("config unset relay.max_errors"), 78, str(node.path))
        rig.equal("the versions", versions(node), [3, 2, 1])
    with rig.case("a fragment from Windows keeps its comments, and its password stays secret"):
        path = rig.folder / "route.toml"
        path.write_text(FRAGMENT, encoding="utf-8-sig", newline="\r\n")
        ends(rig, node.call(f"config add {path}"), 0, "version 4")
        ends(rig, node.call(f"config add {path}"), 0, "unchanged")
        ends(rig, node.call("config set route[smart.test].via smtps://localhost:2"), 0)
        ends(rig, node.call("config show"), 0,
             "# Agreed with the partner\n[[route]]", '"smtps://localhost:2"   # their gateway')
        node.command("config", "add", "-", content="# Agreed with support\ndelivery.expire = '2d'")
        ends(rig, node.call("config show"), 0, "# Agreed with support\nexpire")
        ends(rig, node.call("config get route.password"), 0, "(secret)")
        reader = node.request("/v1/keys", {"name": "reader", "role": "read"}).json["token"]
        shown = node.request("/v1/config", headers={"Authorization": f"Bearer {reader}"}).text
        rig.check("no comment for a reader", "smart.test" in shown and "Agreed" not in shown, shown)
    with rig.case("a secret from standard input, and from a file"):
        ends(rig, node.run("config", "set", "route.password", "-", content=" new # one\r\n"), 0,
             "the secret changed")
        node.command("config", "export", str(rig.folder / "export"))
        exported = (rig.folder / "export" / "cluster.toml").read_text()
        rig.check("the password and the comment",
                  'new # one"' in exported and "# their gateway" in exported, exported)
        secret = write_secret(rig.folder / "password", PASSWORD.encode())
        ends(rig, node.call(f"config set route.password_file {secret}"), 0, "].password = (secret)")
        Path(secret).unlink()
        ends(rig, node.call("config set route.user other"), 0, "applied")
    with rig.case("a key of the node's file"):
        ends(rig, node.call("config set relay.max_errors 7"), 78, f"comes from {node.path}:")
    with rig.case("all routes go only with consent"):
        ends(rig, node.call("config unset route"), 77, "--yes")


def test_one_file_again_and_again(rig: Rig) -> None:
    node = rig.relay
    del node.settings["route"]
    node.settings["relay"].pop("allow", None)
    node.start()
    node.command("config", "set", "delivery.expire", "4d")
    shown = node.command("config", "show")

    def send(verb: str, expire: str, *options: str) -> subprocess.CompletedProcess[str]:
        return node.run("config", verb, "-", "--yes", *options,
                        content=shown.replace('"4d"', f'"{expire}"'))

    with rig.case("a file is outdated once it is applied, unless it changes nothing"):
        ends(rig, send("apply", "5d"), 0, "version 3")
        for verb in "apply", "add":
            ends(rig, send(verb, "5d"), 0, "unchanged")
            ends(rig, send(verb, "6d", "--force"), 75, '+ delivery.expire = "5d"', "--base 3",
                 "master copy")
        ends(rig, send("apply", "6d", "--base", "3"), 0, "version 4")
        ends(rig, send("add", "7d", "--base", "4"), 0, "version 5")
    with rig.case("a later version with the same settings does not make a file outdated"):
        for verb in "apply", "add":
            node.command("config", "set", "delivery.expire", "4d")
            ends(rig, send(verb, "3d"), 0, '+ delivery.expire = "3d"')
            rig.equal("the headings", node.command("config", "show").count("# Version"), 1)
    with rig.case("a later comment does"):
        node.command("config", "add", "-", content="# Agreed\ndelivery.expire = '4d'\n")
        ends(rig, send("apply", "3d"), 75, "~ comments")
    with rig.case("so does a later secret"):
        node.command("config", "add", "-", content=FRAGMENT)
        shown = node.command("config", "show")
        node.command("config", "set", "route.password", "another one")
        ends(rig, send("apply", "3d"), 75, "the secret changed")
    with rig.case("a list that loses the loopback addresses"):
        ends(rig, node.call("config set relay.allow 10.2.0.0/24"), 0,
             "no longer includes 127.0.0.1", "config add relay.allow 127.0.0.0/8,::1/128")
        node.command("config", "add", "relay.allow", "127.0.0.0/8,::1/128")
        allowed = value(node, "relay.allow")
        rig.check("both networks", "10.2.0.0/24" in allowed and "127.0.0.0/8" in allowed, allowed)
        ends(rig, node.call("config add delivery.retry 1m"), 64, "config set")


def test_several_operators(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    node = rig.relay
    with rig.case("simultaneous changes at different nodes all survive"):
        names = [f"site{number}" for number in range(6)]

        def add(number: int) -> str:
            site = f"[[provider]]\nname = '{names[number]}'\ndomains = ['{names[number]}.test']\n"
            return rig.relays[number % 3].command("config", "add", "-", content=site)

        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(add, range(len(names))))
        rig.equal("the providers",
                  sorted(re.findall(r'name = "(\w+)"', value(node, "provider"))), names)
    with rig.case("an outdated file is refused until it names the newest version"):
        monday = node.command("config", "show") + "\n[relay]\nmax_message = '9MB'\n"
        rig.relays[1].command("config", "set", "delivery.expire", "3d")
        ends(rig, apply(node, "\ufeff" + monday.replace("\n", "\r\n"), "--yes"), 75,
             "version 7", '+ delivery.expire = "3d"', "--base 8")
        merged = monday + "[delivery]\nexpire = '72h'\n"
        ends(rig, apply(node, merged, "--yes"), 75, "--base 8")
        ends(rig, apply(node, merged, "--yes", "--base", "8"), 0, "version 9")
        ends(rig, apply(node, monday, "--yes", "--base", "9"), 0, '- delivery.expire = "3d"')
        foreign = re.sub(r"stored \d{4}", "stored 1999", monday).replace("9MB", "8MB")
        ends(rig, apply(node, foreign, "--yes"), 0, "version 11")
    with rig.case("the editor"):
        ends(rig, edit(rig, "true"), 0, "nothing changed")
        ends(rig, edit(rig, "exit 1"), 74, "editor")
        ends(rig, edit(rig, 'echo "# A note" >> "$1"'), 0, "~ comments", "version 12")
        rig.equal("the files left", list(rig.folder.glob("posthouse-*")), [])
        colleague = f"{rig.program} config set delivery.expire 4d --server {rig.relays[2].url}"
        slower = edit(rig, f'sed -i s/8MB/7MB/ "$1"; {colleague} > /dev/null')
        ends(rig, slower, 75, '+ delivery.expire = "4d"', "your text is kept")
        rig.check("the kept text", "7MB" in Path(slower.stderr.split("config apply ")[1]
                                                 .split()[0]).read_text())
        rig.equal("the colleague's value", value(node, "delivery.expire"), "4d")
    with rig.case("a file that is kept can be applied again, and an export can be returned to"):
        kept = node.command("config", "show")
        node.command("config", "export", str(rig.folder / "export"))
        ends(rig, apply(node, kept.replace('"4d"', '"5d"'), "--yes"), 0, '"5d"')
        noted = kept.replace("master copy.", "master copy. A note ")
        ends(rig, apply(node, noted.replace('"4d"', '"6d"'), "--yes"), 75,
             '+ delivery.expire = "5d"', "master copy")
        for days in 6, 8:
            master = kept.partition("\n")[2].replace('"4d"', f'"{days}d"')
            ends(rig, apply(node, master, "--yes"), 0, f'"{days}d"')
        of_release_4 = re.sub(" Delete this line.*", "", kept)
        ends(rig, apply(node, of_release_4, "--yes"), 0, '+ delivery.expire = "4d"')
        node.command("config", "set", "delivery.expire", "7d")
        node.command("config", "apply", str(rig.folder / "export" / "cluster.toml"), "--yes")
        rig.equal("the exported value", value(node, "delivery.expire"), "4d")
    with rig.case("a removed entry does not return, although both operators have one name"):
        node.command("config", "set", "delivery.retry", "11m,22m")
        before = node.command("config", "show")
        node.command("config", "set", "delivery.retry", "11m")
        ends(rig, apply(node, before.replace('"22m"', '"22m", "33m"'), "--yes"), 75,
             '+ delivery.retry = ["11m"]')
    with rig.case("a colleague's table survives a removal that was waiting for consent"):
        ours, theirs = pty.openpty()
        for end in ours, theirs:
            rig.callback(os.close, end)
        with (question := rig.folder / "question").open("w") as output:
            removal = subprocess.Popen(
                [rig.program, "config", "unset", "provider", "--server", node.url],
                stdin=theirs, stdout=output, stderr=output)
        rig.callback(removal.kill)
        wait_for("the question", lambda: "?" in question.read_text())
        node.command("config", "add", "-",
                     content="[[provider]]\nname = 'late'\ndomains = ['l.test']")
        os.write(ours, b"y\ny\n")
        rig.equal("the exit code", removal.wait(PATIENCE_SECONDS), 75)
        rig.check("the reason", "would undo" in question.read_text(), question.read_text())
        rig.check("the colleague's table", "late" in value(node, "provider"))


@pytest.mark.release("0.7.0")
def test_during_an_upgrade(rig: Rig) -> None:
    rig.cluster()
    for relay in rig.relays:
        relay.program = releases.program("0.7.0")
    rig.start()
    node, old, _ = rig.relays
    node.stop()
    node.program = rig.program
    start_all([node])
    wait_for("all nodes", lambda: all(
        one["state"] != "unreachable" for one in node.get("/v1/cluster")["nodes"]))
    ends(rig, node.run("config", "add", "-", content="# Why\ndelivery.expire = '3d'\n"), 0,
         "b: applied")
    newer = subprocess.run(
        [rig.program, "config", "set", "relay.max_message", "9MB", "--server", old.url],
        capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    ends(rig, newer, 0, "a: applied", "version 3")
    rig.equal("the old node's text", old.ask("config show")["text"],
              '[relay]\nmax_message = "9MB"\n\n[delivery]\nexpire = "3d"\n')
