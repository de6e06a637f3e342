"""A node takes disk space as its load needs it."""

import base64
import contextlib
import os
import sqlite3
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster.small.backlog_rig import LONG_ORCPT, BacklogRig
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import run, wait_for


def disk_bytes(node: Node) -> int:
    total = 0
    for path in node.data.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def noise(megabytes: int) -> bytes:
    text = base64.encodebytes(os.urandom(megabytes * 730_000))
    return b"Subject: Noise\r\n\r\n" + text.replace(b"\n", b"\r\n")


def mount_small_volume(rig: Rig, kind: str = "tmpfs") -> None:
    data = rig.relay.data
    data.mkdir()
    if kind == "tmpfs":
        run(rig.folder, "mount", "-t", "tmpfs", "-o", "size=256000000,mode=700", "v", str(data))
    else:
        run(rig.folder, "truncate", "--size", "320M", "image")
        run(rig.folder, f"mkfs.{kind}", "-q", "image")
        run(rig.folder, "mount", "-o", "loop", "image", str(data))
    rig.callback(run, rig.folder, "umount", "--lazy", str(data))


def take_free_space(node: Node) -> None:
    """As another program's log would."""
    with contextlib.suppress(OSError), (node.data / "other").open("ab", buffering=0) as file:
        for _ in range(320):
            file.write(bytes(1 << 20))
    with contextlib.suppress(OSError), (node.data / "other").open("ab", buffering=0) as file:
        for _ in range(4096):
            file.write(bytes(4096))


def test_small_until_there_is_load(rig: Rig) -> None:
    node = rig.relay
    for _ in range(7):
        node.start()
        rig.deliver(node.port)
        node.stop()
        rig.figures.append(f"{disk_bytes(node)} bytes")
        rig.check("at most 32 MB", disk_bytes(node) <= 32_000_000, disk_bytes(node))
    node.start()
    rig.deliver(node.port, noise(5))
    wait_for("a larger reserve", lambda: (node.data / "reserve").stat().st_size >= 32 << 20)


@pytest.mark.slow
def test_another_program_locks_the_checkpoint(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    rig.deliver(node.port)
    with contextlib.closing(sqlite3.connect(node.data / "queue.1.sqlite")) as reader:
        reader.executescript("BEGIN; SELECT * FROM meta;")
        node.stop()
    rig.contains("the log", str(node.daemon.lines), "a checkpoint is postponed", "not damaged")
    node.start()
    rig.deliver(node.port)


@pytest.mark.root
def test_a_checkpoint_of_another_owner(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    node.stop()
    os.chown(node.data / "queue.1.sqlite", 65534, -1)
    ended = subprocess.run(
        ["setpriv", "--bounding-set=-dac_override", rig.program, "serve", "--config", node.path],
        capture_output=True, text=True, timeout=60, check=False)
    rig.exits(ended, 70, "queue.1.sqlite belongs to nobody, but the node runs as root")
    node.start()


def test_a_reserve_without_blocks(rig: Rig) -> None:
    """On ZFS, the file is always sparse."""
    node, warning = rig.relay, "does not hold the disk reserve"
    rig.start()
    rig.deliver(node.port)
    rig.equal("warnings on this file system", node.daemon.find(warning), [])
    node.stop()
    size = (reserve := node.data / "reserve").stat().st_size
    os.truncate(reserve, 0)
    os.truncate(reserve, size)
    node.start()
    node.wait_for_log(warning, "refreservation")


@pytest.mark.root
def test_a_small_volume_fills_and_drains(rig: Rig) -> None:
    """More is under way at once than the volume holds."""
    node, content = rig.relay, noise(20)
    mount_small_volume(rig)
    node.settings["delivery"]["enabled"] = False
    rig.start()

    def send(to: str) -> int:
        with Client(node.port) as client:
            return client.submit(content, to).code

    codes = {to: send(to) for to in [rig.recipient() for _ in range(6)]}
    rig.equal("the first replies", set(codes.values()), {250})
    crowd = [rig.recipient() for _ in range(10)]
    with ThreadPoolExecutor(len(crowd)) as pool:
        codes.update(zip(crowd, pool.map(send, crowd), strict=True))
    rig.equal("all replies", set(codes.values()), {250, 452})
    rig.check_nodes_run()
    node.settings["delivery"]["enabled"] = True
    node.restart()
    rig.host.wait_for(to for to, code in codes.items() if code == 250)
    wait_for("room", lambda: node.request("/readyz").status == 200)
    rig.deliver(node.port)


@pytest.mark.root
@pytest.mark.parametrize(("kind", "lists"), [
    ("tmpfs", 10), ("xfs", 10), pytest.param("tmpfs", 500, marks=pytest.mark.long)])
def test_another_file_takes_the_volume(rig: BacklogRig, kind: str, lists: int) -> None:
    """After each stop, the file also takes what the node has left free."""
    node, rig.parameters = rig.relay, LONG_ORCPT
    mount_small_volume(rig, kind)
    rig.start()
    for _ in range(lists):
        rig.accepted(rig.send_list(node, 100))
    rig.wait_until_deferred(100 * lists)
    take_free_space(node)
    for _ in range(5):
        node.restart()
        node.stop()
        take_free_space(node)
    node.start()
    rig.defer_again(100 * lists)
    rig.figures.append(run(node.data, "du", "-k", "reserve", "queue.1.sqlite").replace("\n", ", "))
    node.restart()
    rig.host.keeps_records, rig.host.script = True, lambda *_: None
    node.retry()
    rig.wait_until_deferred()
    rig.host.wait_for(rig.deferred)
    node.restart()
    rig.wait_until_empty()
    rig.equal("duplicates", rig.host.duplicates, 0)
    (node.data / "other").unlink()
    wait_for("room", lambda: node.request("/readyz").status == 200)
    rig.deliver(node.port)


@pytest.mark.root
def test_a_full_disk_takes_no_large_table(rig: BacklogRig) -> None:
    node = rig.relay
    mount_small_volume(rig)
    rig.start()
    rig.accepted(rig.send_list(node, 10))
    rig.wait_until_deferred(10)
    take_free_space(node)
    wait_for("the full disk", lambda: node.request("/readyz").status != 200)
    rows = rig.folder / "rows"
    rows.write_text("".join(f"{os.urandom(9).hex()}@own.test ok\n" for _ in range(20_000)))
    refused = node.run("table", "load", "users", str(rows))
    rig.check("a refusal", refused.returncode != 0 and "disk is full" in refused.stderr, refused)
    node.command("table", "load", "users", "-", content="ann@own.test ok\n")
    rig.host.keeps_records, rig.host.script = True, lambda *_: None
    node.retry()
    rig.host.wait_for(rig.deferred)


@pytest.mark.root
def test_a_node_without_its_reserve_waits_for_space(rig: BacklogRig) -> None:
    node = rig.relay
    rig.busy = "x" * 900
    mount_small_volume(rig)
    rig.start()
    for _ in range(10):
        rig.accepted(rig.send_list(node, 100))
    rig.wait_until_deferred(1000)
    rig.expect_mail(*(recipients := set(rig.deferred)))
    # The other file has won the reserve and a spare segment, as it does in the long run.
    node.kill()
    for spare in list(node.data.glob("journal/spare.*"))[1:]:
        spare.unlink()
    take_free_space(node)
    node.start()
    os.truncate(node.data / "reserve", 0)

    def reasons() -> set[str]:
        rig.check_nodes_run()
        return {reason["label"] for reason in node.get("/v1/cluster")["reasons"]}

    # Each round of deferrals adds half a megabyte to the journal.
    for _ in range(30):
        take_free_space(node)
        rig.deferred.clear()
        node.call("queue retry --all --yes")
        wait_for("the end of the round",
                 lambda: "disk_stalled" in reasons() or len(rig.deferred) == 1000
                 and not node.get("/v1/cluster")["queue"]["leased"])
        if "disk_stalled" in reasons():
            break
    rig.check("the journal to wait for space", reasons() >= {"alarm_disk", "disk_stalled"})
    rig.host.keeps_records, rig.host.script = True, lambda *_: None
    (node.data / "other").unlink()
    wait_for("room", lambda: node.request("/readyz").status == 200)

    def is_delivered() -> bool:
        node.ask("queue retry --all --yes")
        return recipients <= set(rig.host.mails)

    wait_for("all deliveries", is_delivered)
    rig.equal("duplicates", rig.host.duplicates, 0)
    rig.deliver(node.port)
