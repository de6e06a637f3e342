"""Lets a release store three nodes whose checkpoints and logs all differ, for test_old_levels.py.

    cd Tests/EndToEnd && python3 -B -m releases.uneven PROGRAM

writes releases/stored/VERSION-uneven.tar.xz. Each message has one copy, so a node that wrongly
refuses a message during its replay deletes the only body. The nodes are killed one by one:

- `behind` lacks the last accepted messages.
- `follower` has them.
- `leader` also has an uncommitted end: messages whose clients got no answer.
"""

import contextlib
import json
import shutil
import sqlite3
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kit.messages import message
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, Failure, free_port, run, wait_for

STORED = Path(__file__).parent / "stored"
WAITING, HELD, SUPPRESSED = "waiting.test", "held.test", "gone@waiting.test"


@contextlib.contextmanager
def checkpoint(node: Node) -> Iterator[sqlite3.Connection]:
    """A copy of the node's checkpoint, since a reader's lock would make a running node wait."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copy(max(node.data.glob("queue.*.sqlite")), folder)
        with contextlib.closing(sqlite3.connect(copy)) as database:
            yield database


def checkpoint_index(node: Node) -> int:
    with checkpoint(node) as database:
        return database.execute("select applied from meta").fetchone()[0]


def text(recipient: str) -> str:
    return f"Only for {recipient}."


class UnevenRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.settings["relay"]["domains"] += [WAITING, HELD]
        relay.settings["suppression"] = {"enabled": True}

    def cluster(self) -> None:
        super().cluster()
        for node in self.relays:
            node.settings["cluster"]["copies"] = 1


def send_mail(rig: Rig, nodes: list[Node], accepted: list[str]) -> None:
    """Through each node: one message that is delivered, one that is deferred, and one on hold."""
    for node in nodes:
        node.send(delivered := rig.recipient())
        rig.arrived(delivered)
        for to in rig.recipient(WAITING), rig.recipient(HELD):
            node.send(to, body=text(to))
            accepted.append(to)
        node.command("queue", "hold", "--to", to, "--yes")
    wait_for("the outcomes", lambda: nodes[0].get("/v1/queue?limit=1")["total"] == len(accepted))


def store(rig: UnevenRig) -> None:
    rig.cluster()
    closed = {"domains": [WAITING, HELD], "via": f"smtp://{LOOPBACK}:{free_port()}", "tls": "none"}
    for node in rig.relays:
        node.settings["route"].insert(0, closed)
    rig.start()
    accepted: list[str] = []
    send_mail(rig, rig.relays, accepted)
    rig.relay.command("suppress", "add", SUPPRESSED)
    # A stop writes a checkpoint. The leader is spared, because a new one orders a common one.
    leader = rig.leader()
    follower, behind = (node for node in rig.relays if node is not leader)
    for node in follower, behind:
        node.stop()
        node.start()
        send_mail(rig, rig.relays, accepted)
    behind.kill()
    send_mail(rig, [leader, follower], accepted)
    clients = {rig.recipient(WAITING): rig.enter_context(Client(leader.port)) for _ in range(3)}
    for to, client in clients.items():
        client.envelope([to]).must_be(250)
        client.say("DATA").must_be(354)
    follower.kill()
    for to, client in clients.items():
        client.send(message(body=text(to).encode() + b"\r\n") + b".\r\n")
    wait_for("the uncommitted entries",
             lambda: leader.metric("commit_lag") >= len(clients), 0.05)
    leader.kill()
    indexes = {node.name: checkpoint_index(node) for node in rig.relays}
    if len(set(indexes.values())) < len(indexes):
        raise Failure(f"two nodes have the same checkpoint: {indexes}")
    facts = {"accepted": accepted, "unanswered": list(clients), "checkpoints": indexes,
             "leader": leader.name, "follower": follower.name, "behind": behind.name}
    (rig.folder / "facts.json").write_text(json.dumps(facts, indent=1))
    version = run(rig.folder, rig.program, "version").split()[1]
    # Otherwise each test would unpack gigabytes of zeros.
    run(rig.folder, "find", *"abc", "-type", "f", "-size", "+1M", "-exec", "fallocate",
        "--dig-holes", "{}", ";")
    run(rig.folder, "tar", "--sparse", "--owner=0", "--group=0", "--exclude=admin.sock", "-cJf",
        str(STORED / f"{version}-uneven.tar.xz"), "facts.json", *"abc")


if __name__ == "__main__":
    with UnevenRig(str(Path(sys.argv[1]).resolve())) as made:
        store(made)
