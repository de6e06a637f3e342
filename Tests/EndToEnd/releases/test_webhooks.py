"""A `[[webhook]]` keeps its waiting events through an upgrade, a way back and finalize."""

import math

import pytest

from kit import releases
from kit.node import Node
from kit.system import LOOPBACK, wait_for
from releases.archives import unpack
from tenants.history.history_rig import HistoryRig
from tenants.history.peers import status

EARLIER = releases.program("0.7.0")


def switch(rig: HistoryRig, relay: Node, program: str) -> None:
    relay.stop()
    relay.program = program
    relay.start()
    rig.leader()


def deliver(rig: HistoryRig) -> None:
    rig.expect_mail(to := rig.recipient())
    node = rig.leader()
    node.wait_for_event(id=node.send(to), event="delivered")


@pytest.mark.release("0.7.0")
def test_waiting_events(rig: HistoryRig) -> None:
    node, endpoint = rig.relay, rig.add_webhook(events=["delivered"])
    node.program = EARLIER
    rig.start()

    def let_one_wait() -> None:
        endpoint.answers, before = [status(503)] * 1000, len(endpoint.requests)
        deliver(rig)
        wait_for("a retry", lambda: len(endpoint.requests) > before + 1)

    def receive_all() -> None:
        endpoint.answers = []
        deliver(rig)
        wait_for("all events", lambda: list(endpoint.events) == [
            event["event_id"] for event in node.events(event="delivered")])

    wait_for("the start of the webhook", lambda: deliver(rig) or endpoint.events)
    receive_all()
    for program in (rig.program, EARLIER, rig.program):
        let_one_wait()
        switch(rig, node, program)
        receive_all()
    let_one_wait()
    rig.equal("repeats before finalize", endpoint.repeats, 0)
    node.command("cluster", "finalize", "--yes")
    receive_all()
    rig.equal("repeats and gaps", (endpoint.repeats, endpoint.gaps), (0, []))


@pytest.mark.release("0.7.0")
def test_either_release_leads(rig: HistoryRig) -> None:
    """After a 403, a new leader asks another node to post, which 0.7.0 cannot do."""
    rig.cluster()
    endpoint = rig.add_webhook(events=["delivered"])
    for relay in rig.relays:
        relay.program = EARLIER
    rig.start()
    wait_for("the start of the webhook", lambda: deliver(rig) or endpoint.events)
    old = rig.leader()
    upgraded = [relay for relay in rig.relays if relay is not old]
    for relay in upgraded:
        switch(rig, relay, rig.program)

    def lead(relay: Node) -> None:
        wait_for(f"{relay.name} to lead", lambda: rig.leader() is relay
                 or relay.run("cluster", "transfer-leader", relay.name) is None)

    lead(old)
    for relay in (old, upgraded[0], old):
        lead(relay)
        endpoint.answers = [status(403)] * 3
        deliver(rig)
        last = relay.events(event="delivered")[-1]["event_id"]
        wait_for(f"the event from {relay.name}", lambda last=last: last in endpoint.events)
    rig.equal("gaps and false signatures", (endpoint.gaps, endpoint.forged), ([], 0))


@pytest.mark.release("0.7.0")
def test_bounced_keeps_its_meaning(rig: HistoryRig) -> None:
    """In 0.7.0, it selects only late bounces."""
    node, endpoint = rig.relay, rig.add_webhook(events=["delivered", "bounced"])
    node.program = EARLIER
    rig.start()
    wait_for("the start of the webhook", lambda: deliver(rig) or endpoint.events)
    node.ask(f"webhook create http://{LOOPBACK}:{endpoint.port}/made --events bounced")

    def check(when: str) -> None:
        node.wait_for_event(id=node.send("unknown@x.test", sender=""), event="returned")
        deliver(rig)
        last = node.events(event="delivered")[-1]["event_id"]
        wait_for("the later event", lambda: last in endpoint.events)
        rig.equal(f"the events {when}", {one["event"] for one in endpoint.events.values()},
                  {"delivered"})
        rig.equal(f"the filters {when}",
                  sorted(one["events"] for one in node.get("/v1/webhooks")["webhooks"]),
                  [["bounced"], ["delivered", "bounced"]])

    for program in (rig.program, EARLIER, rig.program):
        switch(rig, node, program)
        check(f"with {program}")
    node.command("cluster", "finalize", "--yes")
    rig.settle()
    check("after finalize")
    changed = node.run("config", "set", "history.keep", "3d", "--yes")
    rig.contains("the warning", changed.stdout + changed.stderr, "add returned to its events")


def test_position_without_a_row(rig: HistoryRig) -> None:
    """The archive has only a position for the webhook logs. One event waits behind it."""
    node, endpoint = rig.relay, rig.add_webhook(name="logs", events=["delivered"])
    # The node's clock is set back.
    endpoint.TOLERANCE_SECONDS = math.inf
    waiting = unpack(rig, "0.6.0-node")["waiting_event"]
    rig.start()
    deliver(rig)
    last = node.events(event="delivered")[-1]["event_id"]
    wait_for("the new event", lambda: last in endpoint.events)
    rig.equal("the events", list(endpoint.events), [waiting, last])
    rig.equal("repeats and gaps", (endpoint.repeats, endpoint.gaps), (0, []))
