"""What `config` prints, asks and exits with."""

import json
import os
import pty
import subprocess

from kit.node import Node
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS

PASSWORD = "an-inline-password"
FIRST = f"""
[relay]
max_message = "1MB"
[[route]]
domains = ["smart.test"]
via = "smtps://localhost:1"
user = "relay"
password = "{PASSWORD}"
"""


def apply(node: Node, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    return node.run("config", "apply", "-", *options, content=text)


def versions(node: Node) -> list[int]:
    return [int(row["version"]) for row in node.ask("config history")["versions"]]


def effective(node: Node, key: str) -> tuple[str, str]:
    values = node.ask("config show --effective")["values"]
    return next((value["value"], value["origin"]) for value in values if value["key"] == key)


def ends(rig: Rig, ended: subprocess.CompletedProcess[str], code: int, *words: str) -> None:
    said = ended.stdout + ended.stderr
    rig.check(f"{code} with {words}", ended.returncode == code
              and all(word in said for word in words) and PASSWORD not in said,
              (ended.returncode, said))


def on_terminal(rig: Rig, text: str, answer: str, meanwhile: str = "") -> int:
    """Answers the question. Before that, another operator applies `meanwhile`."""
    path = rig.folder / "asked.toml"
    path.write_text(text)
    ours, theirs = pty.openpty()
    with subprocess.Popen([rig.program, "config", "apply", path, "--server", rig.relay.url],
                          stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as asker:
        said = b""
        while asker.stderr and b"[y/N]" not in said and (more := asker.stderr.read(1)):
            said += more
        if meanwhile:
            ends(rig, apply(rig.relay, meanwhile, "--yes"), 0)
        os.write(ours, f"{answer}\n".encode())
        code = asker.wait(PATIENCE_SECONDS)
    os.close(ours)
    os.close(theirs)
    return code


def test_commands(rig: Rig) -> None:
    node = rig.relay
    node.start()
    with rig.case("nothing is stored without consent"):
        ends(rig, node.run("config", "export", str(rig.folder / "none")), 66, str(node.path))
        ends(rig, apply(node, FIRST, "--dry-run"), 0, '+ relay.max_message = "1MB"', "a: accepts")
        ends(rig, apply(node, FIRST), 77, "(secret)", "--yes")
        rig.equal("the exit code after no", on_terminal(rig, FIRST, "n"), 77)
        rig.equal("the versions", versions(node), [1])
    with rig.case("show, edit, apply"):
        rig.equal("the exit code after yes", on_terminal(rig, FIRST, "y"), 0)
        shown = node.command("config", "show")
        ends(rig, apply(node, shown), 0, "unchanged")
        note = node.run("config", "show").stderr
        rig.contains("the note", note, f"further settings come from {node.path};", "--effective")
        stored = apply(node, shown.replace("1MB", "2MB"), "--yes", "-o", "json")
        rig.equal("the changes", [one["key"] for one in json.loads(stored.stdout)["changes"]],
                  ["relay.max_message"])
        rig.equal("the value", effective(node, "relay.max_message"), ('"2MB"', "cluster version 3"))
        origin = effective(node, "relay.max_errors")[1]
        rig.check("a file's line", origin.startswith(f"{node.path}:"), origin)
    with rig.case("export"):
        path = rig.folder / "export" / "cluster.toml"
        ends(rig, node.run("config", "export", str(path.parent)), 0,
             f"lacks the settings from {node.path};")
        rig.check("the kept password", PASSWORD in path.read_text())
        rig.equal("the mode", path.stat().st_mode & 0o777, 0o600)
        ends(rig, node.run("config", "apply", str(path)), 0, "unchanged")
    with rig.case("two operators"):
        code = on_terminal(rig, FIRST.replace("1MB", "3MB"), "y", FIRST.replace("1MB", "4MB"))
        rig.equal("the exit code of the slower", code, 75)
        ends(rig, apply(node, FIRST, "--yes", "--base", "3"), 75, "version 4")
    with rig.case("rollback"):
        ends(rig, node.run("config", "rollback", "2", "--yes"), 0, '- relay.max_message = "4MB"')
        rig.equal("the versions", versions(node), [5, 4, 3, 2, 1])
        ends(rig, node.run("config", "rollback", "9", "--yes"), 66)
    with rig.case("adopt"):
        adopted = node.run("config", "adopt", "--yes")
        ends(rig, adopted, 0, "node.name", "version 6 is stored")
        rig.check("no alarm for what was in force", "opens relaying" not in adopted.stdout)
        shown = node.command("config", "show").replace('allow = [', 'allow = ["10.0.0.0/8", ')
        ends(rig, apply(node, shown, "--yes"), 0, "this opens relaying: 10.0.0.0/8")
        rig.equal("the origin", effective(node, "relay.allow")[1], "cluster version 7")
        rig.deliver(node.port)


def test_bad_input(rig: Rig) -> None:
    node = rig.relay
    del node.settings["dns"]["dnssec"]
    node.start()
    huge = rig.folder / "huge"
    with huge.open("wb") as file:
        file.truncate(100_000_000)
    ends(rig, node.run("config", "apply", str(huge), "--yes"), 78, "larger than")
    ends(rig, apply(node, f'relay.users = "{huge}"', "--yes"), 78, f"{huge} is larger than")
    ends(rig, node.run("config", "apply", str(rig.folder / "none"), "--yes"), 66)
    ends(rig, apply(node, "", "--yes"), 78, "--force")
    ends(rig, apply(node, "[relay]\nalow = []", "--yes"), 78, ":2: unknown key", "allow?")
    ends(rig, apply(node, '\n\n[delivery]\nretry = []', "--yes"), 78, "-:4: delivery.retry is")
    ends(rig, apply(node, 'relay.users = "cluster:/gone"', "--yes"), 78, "keeps no /gone")
    ends(rig, node.run("config", "apply", str(node.path), "--dry-run"), 0,
         "they belong in files: node.name")
    ends(rig, node.run("config", "apply", str(rig.folder), "--yes"), 64, "is a folder")
    anchor = rig.folder / "anchor"
    for record, code in ((f"20326 8 2 {'AB' * 32}", 0), ("cut short", 78)):
        anchor.write_text(f". IN DS {record}\n")
        ends(rig, apply(node, f'dns.trust_anchor = "{anchor}"', "--dry-run"), code)
    rig.equal("the versions", versions(node), [1])
