"""Checks that brief outages of the network repeat no mail, and that no dot outlives its lease."""

import signal
import time

import pytest

from kit.next_host import Session, withheld
from kit.node import Node
from kit.rig import Rig
from kit.sickness import Machine, port_of
from kit.system import ROOT, run, wait_for

# Docs/Guides/HowItWorks.md promises this.
OUTAGE_SECONDS = 20
# Another node may get a lease this long after its last renewal: 1.05 T + H.
TAKEOVER_SECONDS = 6.2


class OutageRig(Rig):
    needs_own_network = True
    programs = {"ss": "iproute2"}

    def prepare(self) -> None:
        self.machines: dict[Node, Machine] = {}

    def configure(self, relay: Node) -> None:
        relay.settings["delivery"] |= {"helo": f"{relay.name}.relay.test", "retry": ["1s"]}
        self.machines[relay] = self.enter_context(Machine(relay, self.dns))

    def begin(self) -> str:
        """Returns a recipient."""
        self.cluster()
        self.start()
        self.wait_until_healthy()
        return self.recipient()

    def drop(self, match: str) -> None:
        for machine in self.machines.values():
            machine.drop(match)

    def heal(self) -> None:
        for machine in self.machines.values():
            machine.end()

    def check_once(self, to: str) -> None:
        self.arrived(to)
        self.wait_until_empty()
        self.equal("the copies", self.host.copies[to], 1)
        self.equal("possible duplicates", self.relay.events(event="possible_duplicate"), [])


@pytest.mark.slow
def test_an_outage_of_the_uplink(rig: OutageRig) -> None:
    """The host gets the final dot, but neither its acknowledgement nor its reply comes back."""
    def lose_the_way_back(stage: str, _: Session) -> None:
        if stage == "rcpt":
            rig.drop(f"--sport {rig.host.port} --tcp-flags PSH NONE")
        if stage == "dot" and not rig.host.arrivals:
            rig.drop(f"--sport {rig.host.port}")

    to = rig.begin()
    rig.host.script = lose_the_way_back
    rig.relay.send(to)
    rig.arrived(to)
    rig.host.script = lambda *_: None
    time.sleep(OUTAGE_SECONDS)
    rig.heal()
    rig.check_once(to)


@pytest.mark.slow
def test_a_frozen_node_stops_retransmitting(rig: OutageRig) -> None:
    def retransmits() -> bool:
        return " retrans:" in run(ROOT, "ss", "-Hti", "dport", "=", f":{rig.host.port}")

    to = rig.begin()
    for machine in rig.machines.values():
        machine.lose_packets("--dports", [rig.host.port])
    rig.relay.send(to, body=("x" * 70 + "\r\n") * 40)
    wait_for("a lost final write", retransmits)
    time.sleep(TAKEOVER_SECONDS)
    rig.check("renewals to extend the wait", retransmits() and len(rig.host.times("rcpt")) == 1)
    for relay in rig.relays:
        relay.daemon.freeze()
    time.sleep(TAKEOVER_SECONDS)
    rig.check("the kernel to have given up", not retransmits())
    rig.heal()
    for relay in rig.relays:
        relay.daemon.process.send_signal(signal.SIGCONT)
    rig.arrived(to)
    rig.wait_until_empty()
    rig.equal("the copies", rig.host.copies[to], 1)


@pytest.mark.slow
@pytest.mark.parametrize("leads", [False, True], ids=["follower", "leader"])
def test_a_partition(rig: OutageRig, leads: bool) -> None:
    """The host replies to the final dot while the node has lost its peers."""
    to = rig.begin()
    with withheld(rig.host, "dot") as at_dot:
        rig.relay.send(to)
        wait_for("the final dot", lambda: at_dot)
        [holder] = (node for node in rig.relays if at_dot[0].helo.startswith(f"{node.name}."))
        leader = holder if leads else next(node for node in rig.relays if node is not holder)
        if rig.leader() is not leader:
            leader.command("cluster", "transfer-leader", leader.name)
            wait_for("the new leader", lambda: rig.leader() is leader)
        ports = {node: port_of(node.settings["cluster"]["listen"]) for node in rig.relays}
        rig.drop(f"-m multiport --ports {ports[holder]}")
        rig.machines[holder].drop(f"-m multiport --ports {','.join(map(str, ports.values()))}")
    time.sleep(OUTAGE_SECONDS)
    rig.heal()
    rig.wait_until_healthy()
    rig.check("the session to have expired", holder.daemon.find("the leases were not renewed"))
    rig.check_once(to)
