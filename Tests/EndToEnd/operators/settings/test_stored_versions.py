"""Stored versions may have names and faults that a settings file may not have."""

import subprocess

import pytest

from kit.node import Node
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS
from operators.settings.test_commands import apply, ends
from operators.settings.test_editing import value
from releases.archives import unpack

SETTINGS = """# A [[site]] in a comment stays.
[brake]
reporting_providers = ["yahoo"]

[[provider]]
name = "yahoo"
connections = 2
on = [{ reply = "[[site]]", do = "slower", scope = "provider" }]
"""
# Each file has a fault that release 0.6.0 has stored with only a warning.
FAULTY = {
    "list": ('[[access]]\nto_file = "{}"\ndo = "refuse"\n', "\u200b@far.test\n"),
    "aliases": ('[[alias]]\nfile = "{}"\ndomains = ["x.test"]\n',
                "root: ops@x.test\n ops: root@x.test\n"),
}


def check_config(rig: Rig, node: Node) -> subprocess.CompletedProcess[str]:
    return subprocess.run([rig.program, "check", "config", "--config", node.path], text=True,
                          capture_output=True, timeout=PATIENCE_SECONDS, check=False)


def faulty_table(rig: Rig, name: str) -> str:
    table, content = FAULTY[name]
    (rig.folder / name).write_text(content)
    return table.format(rig.folder / name)


def test_errors_give_the_current_name(rig: Rig) -> None:
    node = rig.relay
    node.start()
    own = node.path.read_text()
    for current, stored, name in [
            ("[[provider]]", "[[site]]", "provider"), ('"provider"', '"site"', "provider"),
            ("reporting_providers", "reporting_sites", "brake.reporting_providers")]:
        text = SETTINGS.replace(current, stored)
        ends(rig, apply(node, text, "--yes"), 78, f"now called {name}")
        ends(rig, node.run("config", "add", "-", content=text), 78, f"now called {name}")
        node.path.write_text(f"{own}\n{text}")
        ends(rig, check_config(rig, node), 78, f"now called {name}")
    ends(rig, node.call("config get site[yahoo].rate"), 78, "now called provider[yahoo].rate")
    for line, name in [("site list", "provider list"), ("queue cat 1-1", "message cat"),
                       ("dkim check", "domain check"), ("dkim import x", "domain import")]:
        ends(rig, node.call(line), 64, f"'posthouse {name}'")


def test_json_has_the_stored_names(rig: Rig) -> None:
    node = rig.relay
    node.start()
    ends(rig, apply(node, SETTINGS, "--yes"), 0, '+ provider["yahoo"].connections = 2')
    rig.equal("the scope", value(node, "provider[yahoo].on[1].scope"), "provider")
    rig.check("the operator's text", node.command("config", "show").endswith(SETTINGS))
    stored = node.get("/v1/config")["text"]
    rig.check("the stored text", "provider" not in stored, stored)
    keys = {one["key"] for one in node.get("/v1/config/effective")["values"]}
    rig.check("the keys", {'site["yahoo"].connections', "brake.reporting_sites"} < keys)
    node.request("/v1/config/apply", {"text": stored.replace("= 2", "= 3")})
    rig.equal("after a request with that text", value(node, "provider[yahoo].connections"), "3")


@pytest.mark.parametrize("name", FAULTY)
def test_new_file_with_a_fault(rig: Rig, name: str) -> None:
    rig.relay.start()
    ends(rig, apply(rig.relay, faulty_table(rig, name), "--yes"), 78, f"{name}:1:")


def test_stored_version_with_faults(rig: Rig) -> None:
    """Version 1 of the archive has the tables of `FAULTY`, and `SETTINGS`."""
    node = rig.relay
    rig.leaves_mail_queued = True
    unpack(rig, "0.6.0-node")
    node.start()
    node.command("config", "rollback", "1", "--yes")
    rig.check("the console's text", 'scope = "provider"' in node.get("/v1/config")["written"])
    exported = node.command("config", "export", str(rig.folder / "export")).strip()
    ends(rig, apply(node, node.command("config", "show").replace("= 2", "= 4"), "--yes"), 0)
    ends(rig, apply(node, "relay.max_recipients = 900", "--yes"), 0)
    node.command("config", "apply", exported, "--yes")
    node.command("config", "set", "provider[yahoo].rate", "5/m")
    node.restart()
    rig.equal("the values", [value(node, f"provider[yahoo].{key}") for key in (
        "connections", "rate", "on[1].scope")], ["2", "5/m", "provider"])
