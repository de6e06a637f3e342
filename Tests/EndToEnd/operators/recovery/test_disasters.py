"""`backup restore` and `cluster recover` after the loss of a majority (Docs/Guides/Backup.md)."""

import json
import shutil
import time
from collections.abc import Collection

import pytest

from kit.messages import SENDER, long_text
from kit.node import Node, form_cluster, start_all
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, run, wait_for

RECOVER = ("cluster", "recover", "--yes")
# This is `BodyPlacement.stallTimeout`. After it, a node may ask a peer to store the body.
STALL_SECONDS = 0.5


class DisasterRig(Rig):
    """Its nodes deliver only after `release`."""

    leaves_mail_queued = True

    def prepare(self) -> None:
        self.backup = str(self.folder / "backup")
        # The recipient and the body of each queue id.
        self.sent: dict[str, tuple[str, str]] = {}

    def configure(self, relay: Node) -> None:
        relay.settings["delivery"]["enabled"] = False

    def fill(self, node: Node, on_own_disk: bool = False) -> None:
        """Queues one large message and three small ones."""
        def send(size_bytes: int) -> bool:
            to, began = self.recipient(), time.monotonic()
            queue_id = node.send(to, body=(body := long_text(to, size_bytes).decode()))
            if on_own_disk and time.monotonic() - began >= STALL_SECONDS:
                wait_for("the drop", lambda: node.call(
                    f"queue drop {queue_id} --yes").returncode in (0, 66))
                return False
            self.sent[queue_id] = to, f"{body}\r\n"
            return True

        for size in 300_000, 400, 400, 400:
            wait_for("a message", lambda size=size: send(size))

    def form(self, copies: int) -> list[Node]:
        """Three nodes with queued mail, and a backup."""
        self.cluster()
        for node in self.relays:
            node.settings["cluster"]["copies"] = copies
        self.start()
        self.wait_until_healthy()
        for node in self.relays:
            self.fill(node, on_own_disk=copies == 1)
            node.settings["delivery"]["enabled"] = True
        self.relay.command("backup", "save", self.backup)
        return self.relays

    def all_is_held(self, node: Node) -> None:
        queue = node.get("/v1/cluster")["queue"]
        self.equal("all and held mail", [queue["messages"], queue["held"]], [len(self.sent)] * 2)

    def release(self, lost: Collection[str] = ()) -> None:
        """Starts all nodes. Mail that is not lost arrives once, and the rest bounces."""
        start_all(self.relays)
        wait_for("three voters", lambda: [
            node["role"] for node in self.relay.get("/v1/cluster")["nodes"]] == ["voter"] * 3)
        self.all_is_held(self.relays[1])
        self.equal("early mail", self.host.arrivals, [])
        self.relays[1].command("queue", "release", "--all", "--yes")
        self.wait_until_empty()
        self.wait_until_healthy()
        self.equal("arrivals", len(self.host.arrivals), len(self.sent))
        self.equal("bounces", sum(not mail.sender and b"5.3.0" in mail.content
                                  for mail in self.host.arrivals), len(lost))
        self.expect_mail(SENDER)
        for to, body in (one for queue_id, one in self.sent.items() if queue_id not in lost):
            self.equal("the body", self.arrived(to).body.decode(), body)
        queue_id = self.relay.send(to := self.recipient())
        self.check("the longer id of a new cluster", len(queue_id.split("-")[0]) >= 9, queue_id)
        self.arrived(to)


def lose_disks(*nodes: Node) -> None:
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)


def test_a_backup_replaces_all_disks(rig: DisasterRig) -> None:
    a, b, c = rig.form(copies=2)
    restore = ("backup", "restore", rig.backup, "--yes")
    rig.exits(c.offline(*restore), 75, "stop the node")
    c.kill()
    rig.exits(c.offline(*restore), 75, "not empty")
    lose_disks(c)
    rig.exits(c.offline(*restore), 75, "runs as part of a cluster")
    lose_disks(a, b)
    rig.exits(c.offline(*restore[:-1]), 77, "--yes")
    rig.exits(c.offline(*restore), 0, "queue release")
    rig.exits(c.offline(*restore), 75, "not empty")
    rig.release()


@pytest.mark.slow
def test_one_survivor_delivers_what_it_has(rig: DisasterRig) -> None:
    def stays_out(node: Node) -> None:
        node.launch()
        node.daemon.expected_codes.add(78)
        rig.equal("the exit code of an old disk", node.daemon.process.wait(PATIENCE_SECONDS), 78)
        rig.check("the cause", "cluster recover" in str(node.daemon.lines), node.daemon.lines[-1])
        node.kill()

    a, b, c = rig.form(copies=1)
    rig.exits(a.offline(*RECOVER), 75, "stop the node")
    a.kill()
    rig.exits(a.offline(*RECOVER, "--force"), 75, "no recovery is needed")
    b.kill()
    c.kill()
    rig.exits(plan := a.offline(*RECOVER, "--dry-run", "-o", "json"), 0, "Nothing changed")
    lost = [message["id"] for message in json.loads(plan.stdout)["no_body"]]
    rig.equal("messages without a body", len(lost), 8)
    rig.exits(a.offline(*RECOVER), 0, "is now a new cluster")
    rig.exits(a.offline(*RECOVER), 75, "needs no recovery")
    a.start()
    for node in b, c:
        rig.exits(node.offline(*RECOVER), 75, "already belongs to a new cluster")
        stays_out(node)
    a.kill()
    stays_out(b)
    lose_disks(b, c)
    rig.exits(b.offline(*RECOVER), 66, "holds no queue")
    rig.release(lost)


def test_backups_supply_bodies_and_reveal_an_old_log(rig: DisasterRig) -> None:
    a, b, c = rig.form(copies=1)
    disk = f"{rig.backup}.a"
    c.kill()
    rig.leader().command("queue", "hold", "--all", "--yes")
    rig.settle()
    lose_disks(b)
    a.kill()
    rig.exits(a.offline("backup", "save", rig.backup, "--offline"), 10, ".partial")
    rig.exits(a.offline("backup", "save", disk, "--offline"), 10, "bodies are missing")
    rig.exits(c.offline(*RECOVER, "--with", disk), 75, "newer log")
    lose_disks(c)
    rig.exits(done := a.offline(*RECOVER, "--with", disk, "--with", rig.backup), 0)
    rig.check("the earlier holds", "12; these were held" in done.stdout, done.stdout)
    rig.release()


def test_only_a_usable_backup_is_restored(rig: DisasterRig) -> None:
    node = rig.relay
    rig.start()
    rig.fill(node)
    node.command("backup", "save", rig.backup)
    lose_disks(node)
    rig.exits(node.run("backup", "save", rig.backup), 69)
    run(rig.folder, rig.program, "backup", "verify", rig.backup)
    good, bad = (rig.folder / "backup").read_bytes(), rig.folder / "bad"
    for words, content in {"cut short": good[:len(good) // 2], "not a": b"",
                           "newer release": good[:8] + b"\x63" + good[9:]}.items():
        bad.write_bytes(content)
        rig.exits(node.offline("backup", "restore", str(bad), "--yes"), 65, words)
    rig.check("no data directory", not node.data.exists())
    form_cluster([node], rig.folder)
    rig.exits(node.offline("backup", "restore", rig.backup, "--yes"), 65, "but this is test")
    del node.settings["cluster"]
    rig.exits(node.offline("backup", "restore", rig.backup, "--yes"), 0)
    node.start()
    node.restart()
    rig.all_is_held(node)
    for queue_id, (_, body) in rig.sent.items():
        rig.check(f"the body of {queue_id}",
                  node.command("message", "cat", queue_id).endswith(body.replace("\r", "")))
