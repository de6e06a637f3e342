"""A cluster below feature level 7 raises itself to 7, and loses no mail; see uneven.py."""

import json
import re
import sqlite3
import subprocess

import pytest

from kit import releases
from kit.messages import SENDER
from kit.node import Node, Table, start_all, toml
from kit.system import run, wait_for
from releases.uneven import HELD, STORED, SUPPRESSED, UnevenRig, checkpoint, text

pytestmark = pytest.mark.slow

VERSIONS = ["0.2.0", "0.4.0"]
# A checkpoint's metadata begins with its format, and two varints from the node's own clocks.
NODE_CLOCKS = re.compile(rb"\A\x02(?:[\x80-\xff]*[\x00-\x7f]){2}")


def unpack(rig: UnevenRig, version: str) -> tuple[Table, list[Node]]:
    """Returns the archive's facts, and the nodes `leader`, `follower` and `behind`."""
    rig.cluster()
    run(rig.folder, "tar", "-xJf", str(STORED / f"{version}-uneven.tar.xz"))
    facts = json.loads((rig.folder / "facts.json").read_text())
    # The mail is old enough for delay notices.
    rig.expect_mail(SENDER)
    by_name = {node.name: node for node in rig.relays}
    return facts, [by_name[facts[role]] for role in ("leader", "follower", "behind")]


def level(node: Node) -> int:
    return node.get("/v1/cluster")["feature_level"]


def saved_state(node: Node) -> list[list[object]]:
    with checkpoint(node) as database:
        index, term, meta = database.execute("select applied, term, meta from meta").fetchone()
        queries = ("select * from row order by 1", "select key, row from table_row order by 1")
        return [[index, term, NODE_CLOCKS.sub(b"", meta)],
                *(database.execute(query).fetchall() for query in queries)]


def check_states_agree(rig: UnevenRig) -> None:
    """A new leader orders all nodes to write a checkpoint of the same entry."""
    def common_checkpoints() -> list[list[list[object]]] | None:
        try:
            states = [saved_state(node) for node in rig.relays]
        except sqlite3.DatabaseError:
            return None  # The file was copied during a transaction, or is still an old one.
        return states if len({state[0][0] for state in states}) == 1 else None

    rig.leader().command("cluster", "transfer-leader")
    first, *others = wait_for("checkpoints of one entry", common_checkpoints)
    rig.check("queued mail and rows of tables", all(first))
    for state in others:
        rig.equal("the state", state, first)


def check_mail(rig: UnevenRig, recipients: list[str]) -> None:
    """Held mail arrives only after its release. The rig refuses mail for other recipients."""
    held = [to for to in recipients if to.endswith(HELD)]
    rig.relay.retry()
    rig.host.wait_for(set(recipients) - set(held))
    rig.equal("the held mail", sorted(rig.relay.held()), sorted(held))
    rig.check("the suppressed address", SUPPRESSED in rig.relay.command("suppress", "list"))
    check_states_agree(rig)
    rig.relay.command("queue", "release", "--all", "--yes")
    rig.host.wait_for(held)
    rig.equal("damaged mail", [to for to in recipients
                               if rig.host.mails[to].body.decode().strip() != text(to)], [])
    rig.equal("the levels", [level(node) for node in rig.relays], [7, 7, 7])


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("keeps_end", [True, False], ids=["end_committed", "end_discarded"])
def test_uneven_nodes(rig: UnevenRig, version: str, keeps_end: bool) -> None:
    """The node with the longer log wins the first election, so the first two decide on the end."""
    facts, (leader, follower, behind) = unpack(rig, version)
    first, last = (leader, follower) if keeps_end else (follower, leader)
    start_all([first, behind])
    rig.equal("the level at the first mail", level(behind), 7)
    last.start()
    check_mail(rig, facts["accepted"] + (facts["unanswered"] if keeps_end else []))


def start_unfinalized(rig: UnevenRig, version: str) -> tuple[list[str], list[Node]]:
    """Lets 0.7.0 raise the archive to level 6, and upgrades one follower.

    Returns the accepted recipients, and the nodes with the followers first.
    """
    facts, (leader, follower, behind) = unpack(rig, version)
    for node in rig.relays:
        node.program = releases.program("0.7.0")
    start_all([follower, behind])
    leader.start()
    nodes = sorted(rig.relays, key=lambda node: node is rig.leader())
    checked = subprocess.run([rig.program, "check", "config", "--config", str(nodes[0].path)],
                             capture_output=True, text=True)
    # So the package would not restart the node.
    rig.exits(checked, 78, "the upgrade to 0.7.0 is not finalized", "feature level 6", "needs 7",
              "run posthouse cluster finalize")
    upgrade(rig, nodes[0])
    nodes[0].daemon.wait_for_line("handles no mail until the previous upgrade is finalized")
    rig.check("the remedy", "cluster finalize" in str(nodes[0].get("/v1/cluster")["reasons"]))
    rig.equal("the answer about the queue", nodes[0].request("/v1/queue").status, 503)
    nodes[1].send(to := rig.recipient(), body=text(to))
    rig.arrived(to)
    rig.equal("the level", level(nodes[2]), 6)
    return facts["accepted"], nodes


def upgrade(rig: UnevenRig, node: Node) -> None:
    node.stop()
    node.program = rig.program
    node.launch()


@pytest.mark.release("0.7.0")
def test_finalize_skipped(rig: UnevenRig) -> None:
    """The first upgraded node waits, and can go back. With the second, the cluster goes on."""
    accepted, (first, second, leader) = start_unfinalized(rig, "0.4.0")
    first.stop()
    first.program = releases.program("0.7.0")
    first.start()
    rig.equal("the level after going back", level(first), 6)
    upgrade(rig, first)
    upgrade(rig, second)
    for node in rig.relays:
        node.wait_until_ready()
        node.send(to := rig.recipient(), body=text(to))
        accepted.append(to)
    upgrade(rig, leader)
    leader.wait_until_ready()
    check_mail(rig, accepted)


@pytest.mark.release("0.7.0")
def test_finalize_late(rig: UnevenRig) -> None:
    """The remedy ends the wait, and the two releases then agree on the state."""
    accepted, (first, second, _) = start_unfinalized(rig, "0.2.0")
    second.command("cluster", "finalize", "--yes")
    first.wait_until_ready()
    rig.equal("the exit code of check config", subprocess.run(
        [rig.program, "check", "config", "--config", str(second.path)]).returncode, 0)
    check_mail(rig, accepted)


@pytest.mark.release("0.7.0")
@pytest.mark.parametrize("old_name", ["a", "c"])
def test_new_cluster_of_two_releases(rig: UnevenRig, old_name: str) -> None:
    """The first seed founds the cluster. It runs either release."""
    rig.cluster()
    for node in rig.relays:
        if node.name == old_name:
            node.program = releases.program("0.7.0")
    rig.start()
    for node in rig.relays:
        node.send(to := rig.recipient())
        rig.arrived(to)
    rig.equal("the levels", [level(node) for node in rig.relays], [7, 7, 7])


@pytest.mark.parametrize("version", VERSIONS)
def test_recovery(rig: UnevenRig, version: str) -> None:
    """The data of a stopped node gives a backup, and the backup a cluster of the newest level."""
    facts, (leader, _, _) = unpack(rig, version)
    leader.path.write_text(toml(leader.settings))
    backup = str(rig.folder / "backup")
    subprocess.run([rig.program, "backup", "save", backup, "--offline", "--config",
                    str(leader.path)], capture_output=True)
    restored = rig.add_relay("d")
    restored.path.write_text(toml(restored.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(restored.path),
        "--yes", "--force")
    restored.start()
    rig.equal("the level", level(restored), restored.get("/v1/cluster")["feature_level_newest"])
    rig.check("the suppressed address", SUPPRESSED in restored.command("suppress", "list"))
    rig.equal("the held mail", sorted(restored.held()),
              sorted(facts["accepted"] + facts["unanswered"]))
    restored.command("queue", "drop", "--all", "--yes")
