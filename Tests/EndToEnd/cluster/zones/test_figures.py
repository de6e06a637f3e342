"""How soon the mail of a lost zone is delivered, and what zones cost in CPU."""

import contextlib
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster.zones.zone_rig import ZoneRig, wipe
from kit.messages import MESSAGE
from kit.node import Node
from kit.peer_network import PeerNetwork
from kit.smtp_client import Client
from kit.system import Failure, wait_for

LAYOUTS = {6: "b c a2 b2 c2", 9: "b c a2 b2 c2 a3 b3 c3"}
BACKLOG = 600
LOAD_PAUSE_SECONDS = 0.05
CPU_ROUNDS, CPU_MESSAGES_EACH = 5, 500


@contextlib.contextmanager
def load(rig: ZoneRig, accepted: list[str]) -> Iterator[None]:
    """A client for each node."""
    is_over = threading.Event()

    def send(node: Node) -> None:
        while not is_over.wait(LOAD_PAUSE_SECONDS):
            recipient = rig.recipient()
            with contextlib.suppress(OSError, Failure), Client(node.port) as client:
                client.envelope([recipient]).must_be(250)
                # It may be queued even if the node is lost before its 250.
                rig.expect_mail(recipient)
                if client.content(MESSAGE).code == 250:
                    accepted.append(recipient)

    with ThreadPoolExecutor(len(rig.relays)) as pool:
        for node in rig.relays:
            pool.submit(send, node)
        try:
            yield
        finally:
            is_over.set()


@pytest.mark.measurement
@pytest.mark.parametrize("fault", ["node", "killed", "wiped", "cut-node", "cut"])
@pytest.mark.parametrize("count", LAYOUTS)
def test_loss(rig: ZoneRig, count: int, fault: str) -> None:
    """The leader is among the lost, which takes longest. "node" kills only the leader."""
    rig.form(LAYOUTS[count])
    network = rig.enter_context(PeerNetwork(rig.relays)) if fault.startswith("cut") else None
    rig.start()
    rig.until_safe()
    accepted = rig.fill(rig.relays, BACKLOG // count)
    backlog = list(accepted)
    with load(rig, accepted):
        wait_for("load", lambda: len(accepted) > len(backlog) + 10 * count)
        leader = rig.leader()
        lost = [leader] if fault.endswith("node") else rig.zone(leader.name[0])
        strike: Callable[[Node], None] = (
            network.cut if network else wipe if fault == "wiped" else Node.kill)
        began = time.monotonic()
        for node in lost:
            strike(node)
        rig.is_open.set()
        rig.host.wait_for(backlog)
        seconds = max(rig.host.mails[to].time for to in backlog) - began
        before = len(accepted)
        wait_for("new mail", lambda: len(accepted) > before + 10 * count)
        for node in lost:
            node.kill()
    rig.host.wait_for(accepted)
    rig.wait_until_empty()
    rig.figures.append(f"accepted {len(accepted)}, lost or stranded 0, duplicates "
                       f"{rig.host.duplicates}; the backlog had arrived after {seconds:.1f} s")


@pytest.mark.measurement
def test_cpu(rig: ZoneRig) -> None:
    """Six nodes are restarted with and without zones, in turns."""
    def cpu_seconds() -> float:
        return sum(node.cpu_seconds() for node in rig.relays)

    rig.form(LAYOUTS[6])
    rig.is_open.set()
    costs: dict[bool, list[float]] = {False: [], True: []}
    for has_zones in [False, True] * CPU_ROUNDS:
        for node in rig.relays:
            node.kill()
            node.settings["node"]["zone"] = node.name[0] if has_zones else ""
        rig.start()
        rig.until("the zones", lambda status, wanted=has_zones: status["status"] == "healthy"
                  and status.get("can_lose_zone") is (wanted or None))
        before = cpu_seconds()
        with ThreadPoolExecutor(24) as pool:
            sent = sum(pool.map(lambda node: rig.fill([node], CPU_MESSAGES_EACH // 4),
                                rig.relays * 4), [])
        rig.host.wait_for(sent)
        costs[has_zones].append((cpu_seconds() - before) * 1e6 / len(sent))
    for has_zones, values in costs.items():
        rig.figures.append(
            f"{'with' if has_zones else 'without'} zones: {statistics.median(values):.0f} µs of "
            f"CPU for each message ({min(values):.0f} to {max(values):.0f})")
