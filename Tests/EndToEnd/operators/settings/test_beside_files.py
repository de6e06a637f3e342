"""The commands change their own part of the settings, and name the files that provide the rest."""

import os
import subprocess
import tomllib
from pathlib import Path

from kit.node import Node, toml
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for
from operators.settings.settings_rig import apply, route, status, version
from operators.settings.test_editing import value
from operators.settings.test_inputs import InputsRig, block, drop_in


def test_tables_of_files(rig: InputsRig) -> None:
    node = rig.relay
    node.settings["access"] = block("old")
    node.start()
    with rig.case("the only route"):
        for line in "set route.via smtp://x.test", "unset route[1]", "unset route --yes":
            rig.exits(node.call(f"config {line}"), 78, f"comes from {node.path}:")
    with rig.case("a position means the table that config get shows"):
        routes = [*route(rig.other, domains=["one.test"])["route"],
                  *route(rig.other, domains=["two.test"])["route"]]
        node.command("config", "add", "-", content=toml({"route": routes}))
        drop_in(node, "three.toml").write_text(toml(route(rig.host, domains=["three.test"])))
        node.reload()
        rig.exits(node.call("config set route.tls may"), 78, "4 tables match")
        rig.exits(node.call("config set route[3].tls may"), 78, "three.toml:")
        rig.exits(node.call("config unset route[4]"), 78, f"{node.path}:")
        node.command("config", "unset", "route[2]")
        rig.equal("the second route", value(node, "route[2].domains"), '["three.test"]')
    with rig.case("a stored catch-all follows the routes of all files"):
        node.settings["route"][0]["domains"] = ["main.test"]
        node.reload()
        node.command("config", "add", "-", content=toml(route(rig.other)))
        rig.exits(node.call("config unset route[2]"), 78, "three.toml:")
        node.command("config", "set", "route[4].tls", "may")
        rig.equal("its value", value(node, "route[*].tls"), "may")
    with rig.case("the stored rules go, and the file's stay"):
        node.command("config", "add", "-", content=toml({"access": block("one")}))
        rig.exits(node.call("config unset access --yes"), 0, f"comes from {node.path}:")
        rig.blocks("old")


def test_networks_beside_a_file(rig: InputsRig) -> None:
    node = rig.relay
    node.start()
    with rig.case("the main file has replaced the default"):
        rig.exits(node.call("config set relay.allow 10.1.0.0/16"), 78, f"comes from {node.path}:")
        node.command("config", "add", "relay.allow", "10.1.0.0/16")
        rig.equal("the list", value(node, "relay.allow"), f'["{LOOPBACK}/32", "10.1.0.0/16"]')
        rig.contains("the stored list", node.command("config", "show"), 'allow = ["10.1.0.0/16"]')
        node.command("config", "unset", "relay.allow")
    with rig.case("a file of posthouse.d has added to the default"):
        del node.settings["relay"]["allow"]
        drop_in(node, "office.toml").write_text('[relay]\nallow = ["10.2.0.0/16"]\n')
        node.reload()
        node.command("config", "add", "relay.allow", "10.1.0.0/16")
        rig.contains("the list", value(node, "relay.allow"), "127.0.0.0/8", "10.1.", "10.2.")


def on_machine(node: Node, *words: str, content: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([node.program, *words], input=content, text=True, capture_output=True,
                          env=os.environ | {"POSTHOUSE_CONFIG": str(node.path)}, check=True,
                          timeout=PATIENCE_SECONDS)


def rule(path: Path) -> str:
    return toml({"access": [{"from_file": str(path), "do": "refuse"}]})


def test_reload_submits_a_stored_file(rig: InputsRig) -> None:
    a, b, _ = rig.start_cluster()
    (path := a.path.with_name("blocked")).write_text("*@old.test\n")
    on_machine(a, "config", "add", "-", content=rule(path))
    with rig.case("only the node of that machine reads the file"):
        path.write_text("*@old.test\n*@one.test\n")
        b.reload()
        rig.blocks("old")
        a.reload()
        rig.blocks("old", "one")
    with rig.case("the edit is undone, after another change"):
        b.command("config", "set", "delivery.expire", "3d")
        path.write_text("*@old.test\n")
        a.restart()
        rig.blocks("old")
    for text, reason in (("", "only 0 of 1 lines"), ("*@one.test\n*@two.te", "half written"),
                         ("*@one.test\n/(/\n", f"{path}:2")):
        with rig.case(reason):
            path.write_text(text)
            a.reload()
            wait_for(reason, lambda why=reason: why in status(a).get("files_ignored", ""))
            rig.says(a, "files_ignored", f"{path} on a differs")
            rig.check("no internal name", "cluster:" not in status(a)["files_ignored"])
            rig.blocks("old")
    with rig.case("an old copy does not undo a newer one"):
        apply(b, tomllib.loads(b.get("/v1/config")["text"]), {str(path): b"*@two.test\n"})
        path.write_text("*@old.test\n*@three.test\n")
        a.reload()
        rig.says(a, "files_ignored", "that copy has changed")
        rig.blocks("two")
        on_machine(a, "config", "refresh", str(path))
        rig.blocks("old", "three")
        path.write_text("*@three.test\n")
        a.reload()
        rig.blocks("three")


def test_stored_path_alone_is_not_read(rig: InputsRig) -> None:
    node = rig.relay
    node.start()
    (shared := rig.folder / "shared").mkdir()
    shared.chmod(0o777)
    remote, replaceable = node.path.with_name("remote"), shared / "blocked"
    remote.write_text("*@old.test\n")
    replaceable.write_text("*@one.test\n")
    rig.exits(node.run("config", "add", "-", content=rule(remote)), 0, "does not read")
    said = on_machine(node, "config", "add", "-", content=rule(replaceable)).stderr
    rig.contains("the note", said, f"does not read {replaceable}")
    before = version(node)
    for path in remote, replaceable:
        path.write_text("*@two.test\n")
    node.reload()
    rig.blocks("old", "one")
    rig.equal("the version", version(node), before)
