"""What SIGTERM and SIGSTOP do to clients, to balancers and to mail that is under way."""

import select
import signal
import time

import pytest

from kit.messages import MESSAGE
from kit.next_host import Session, withheld
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for

# Longer than the default of `cluster.session_time`.
STANDSTILL_SECONDS = 5


def possible_duplicates(node: Node) -> int:
    return node.get("/v1/cluster")["possible_duplicates"]


def submit(rig: Rig, count: int) -> list[str]:
    recipients = [rig.recipient() for _ in range(count)]
    with Client(rig.relay.port) as client:
        for to in recipients:
            rig.accepted(client.submit(MESSAGE, to))
    return recipients


def test_a_stop_keeps_mail_and_ends_idle_sessions(rig: Rig) -> None:
    node = rig.relay
    rig.host.script = lambda stage, _: "421 4.3.2 No" if stage == "connect" else None
    rig.start()
    recipients = submit(rig, 20)
    with Client(node.port) as idle:
        node.stop()
        rig.equal("the last reply", idle.read().code, 421)
        rig.check("a closed connection", idle.is_closed())
    rig.host.script = lambda *_: None
    node.start()
    node.retry()
    rig.host.wait_for(recipients)
    rig.wait_until_empty()
    rig.equal("real and possible duplicates", (rig.host.duplicates, possible_duplicates(node)),
              (0, 0))


@pytest.mark.measurement
def test_a_stop_takes_less_than_ten_seconds(rig: Rig) -> None:
    rig.start()
    with Client(rig.relay.port):
        began = time.monotonic()
        rig.relay.stop()
        rig.check("a quick stop", (seconds := time.monotonic() - began) < 10, seconds)


def test_a_stop_behind_a_final_dot_counts_the_repeat(rig: Rig) -> None:
    rig.start()
    with withheld(rig.host, "dot") as sessions:
        [to] = submit(rig, 1)
        wait_for("the final dot", lambda: sessions)
        rig.relay.stop()
    rig.relay.start()
    rig.expect_mail(to)
    wait_for("both copies", lambda: rig.host.copies[to] == 2)
    rig.equal("possible duplicates", possible_duplicates(rig.relay), 1)


def test_a_stop_tells_the_balancer_before_the_clients(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    rig.equal("the check", node.request("/readyz").status, 200)
    node.daemon.process.terminate()
    wait_for("a failing check", lambda: node.request("/readyz").status == 503)
    with Client(node.port) as client:
        rig.accepted(client.submit(MESSAGE, to := rig.recipient()))

        def is_told() -> bool:
            try:
                rig.equal("the check", node.request("/readyz").status, 503)
            except OSError:
                rig.check("an answer to checks until clients are told",
                          select.select([client.socket], [], [], 0)[0])
            return bool(select.select([client.socket], [], [], 0)[0])

        wait_for("the end of the session", is_told, 0.3)
        rig.equal("the last reply", client.read().code, 421)
    node.daemon.process.wait(PATIENCE_SECONDS)
    node.kill()
    rig.arrived(to)


def test_a_node_that_waits_for_its_founder_can_be_stopped(rig: Rig) -> None:
    """It has promised nothing, so the three nodes then begin as if it had never run."""
    rig.leaves_mail_queued = True
    rig.cluster()
    for node in rig.relays:
        node.settings["delivery"]["enabled"] = False
    b = rig.relays[1]
    b.launch()
    b.daemon.wait_for_line("waits for a to found the cluster")
    b.stop()
    rig.check("the cause", "stopped before it was ready" in str(b.daemon.lines))
    rig.start()
    rig.wait_until_healthy()
    with rig.case("all nodes are killed, and have their queue after the start"):
        for node in rig.relays:
            node.send(rig.recipient())
        for node in rig.relays:
            node.kill()
        rig.start()
        rig.wait_until_healthy()
        rig.equal("the messages", [
            node.get("/v1/cluster")["queue"]["messages"] for node in rig.relays], [3] * 3)


def test_a_single_node_keeps_its_leases_through_a_standstill(rig: Rig) -> None:
    rig.start()
    with withheld(rig.host, "mail", count=300):
        recipients = submit(rig, 300)
        wait_for("leased mail", lambda: rig.host.sessions)
        rig.relay.daemon.freeze()
        time.sleep(STANDSTILL_SECONDS)
        rig.relay.daemon.process.send_signal(signal.SIGCONT)
    rig.host.wait_for(recipients)


@pytest.mark.slow
def test_a_longer_session_time_allows_a_longer_standstill(rig: Rig) -> None:
    """The setting is changed as Docs/Guides/Configure.md says: reloads, then restarts in turn."""
    def freeze_deliverer(to: str, at_dot: list[Session]) -> Node:
        """The node is behind its final dot, and does not lead."""
        rig.relay.send(to)
        wait_for("the final dot", lambda: at_dot)
        [holder] = (node for node in rig.relays if node.name == at_dot[0].helo.partition(".")[0])
        if rig.leader() is holder:
            holder.command("cluster", "transfer-leader", "b" if holder.name == "a" else "a")
            wait_for("another leader", lambda: rig.leader() is not holder)
        holder.daemon.freeze()
        return holder

    def check_outcome(to: str, copies: int) -> None:
        wait_for(f"{copies} copies", lambda: rig.host.copies[to] >= copies)
        rig.wait_until_healthy()
        rig.wait_until_empty()
        rig.equal("the copies", rig.host.copies[to], copies)
        rig.equal("possible duplicates", max(map(possible_duplicates, rig.relays)), 1)

    rig.cluster()
    for node in rig.relays:
        node.settings["delivery"]["helo"] = f"{node.name}.relay.test"
    rig.start()
    rig.wait_until_healthy()
    rig.expect_mail(usual := rig.recipient(), longer := rig.recipient())
    with withheld(rig.host, "dot", count=2) as at_dot:
        holder, began = freeze_deliverer(usual, at_dot), time.monotonic()
        wait_for("another node to take over", lambda: len(at_dot) == 2, 0.1)
        takeover_seconds = time.monotonic() - began
        holder.daemon.process.send_signal(signal.SIGCONT)
    check_outcome(usual, copies=2)
    for node in rig.relays:
        node.settings["cluster"]["session_time"] = "40s"
        node.reload()
    for node in rig.relays:
        node.stop()
        rig.check("no call for a restart", "need a restart" not in str(node.daemon.lines))
        node.start()
        rig.wait_until_healthy()
    with withheld(rig.host, "dot", count=2) as at_dot:
        holder = freeze_deliverer(longer, at_dot)
        time.sleep(takeover_seconds + 1)
        holder.daemon.process.send_signal(signal.SIGCONT)
        rig.equal("nodes that deliver it", len(at_dot), 1)
    check_outcome(longer, copies=1)
