"""Mail leaves from the nodes that can send it soonest, wherever it has come in."""

import signal
import threading

from kit.messages import MESSAGE
from kit.next_host import Session
from kit.node import Node, form_cluster, start_all
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for

NOBODYS_ADDRESS = "198.51.100.1"


def address(relay: Node) -> str:
    return f"127.0.2.{ord(relay.name)}"


class PoolRig(Rig):
    """Each node adds its own address to the pool. The host answers no RCPT until `gate` is set."""

    def prepare(self) -> None:
        self.gate = threading.Event()
        self.callback(self.gate.set)
        self.waiting: set[str] = set()
        self.host.script = self.script
        self.dns.put(self.host.name, "A", self.host.address)

    def script(self, stage: str, session: Session) -> None:
        if stage == "rcpt":
            self.waiting.add(session.source)
            self.gate.wait(3 * PATIENCE_SECONDS)

    def configure(self, relay: Node) -> None:
        relay.settings["pool"] = [{"name": "default", "addresses": [NOBODYS_ADDRESS]}]
        relay.settings["route"][0]["via"] = f"smtp://{self.host.name}:{self.host.port}"
        # A node probes a host that has kept mail waiting for 10 s. A probe has no recipient, so the
        # provider's limit covers it only if the provider names the host.
        relay.settings["provider"] = [
            {"name": "big", "domains": ["big.test"], "mx": [self.host.name], "connections": 1}]
        relay.settings["delivery"] |= {"source": [address(relay)], "source_pool": "default"}


def form(rig: Rig, others: str) -> None:
    """With sessions that outlast a slow moment, since lapsed leases would move too."""
    for name in others:
        rig.add_relay(name)
    form_cluster(rig.relays, rig.folder, voters=3)
    for relay in rig.relays:
        relay.settings["cluster"]["session_time"] = "30s"


def wait_until_known(relay: Node, count: int) -> None:
    wait_for("the nodes to know each other", lambda: count == sum(
        bool(node.get("sending")) for node in relay.get("/v1/cluster")["nodes"]))


def submit(rig: Rig, count: int) -> list[str]:
    recipients = [rig.recipient("big.test") for _ in range(count)]
    with Client(rig.relay.port) as client:
        for to in recipients:
            rig.accepted(client.submit(MESSAGE, to))
    return recipients


def test_addresses(rig: PoolRig) -> None:
    """One client's mail uses all addresses. All of it is leased when the fourth node comes."""
    form(rig, "bcd")
    *first, added = rig.relays
    start_all(first)
    recipients = submit(rig, 45)
    wait_for("mail from three addresses", lambda: rig.waiting == set(map(address, first)))
    added.start()
    wait_for("mail from the new address", lambda: address(added) in rig.waiting)
    wait_for("a part of the backlog on each node", lambda: all(
        node["leases"] >= 5 for node in added.get("/v1/cluster")["nodes"]))
    rig.gate.set()
    rig.host.wait_for(recipients)
    rig.equal("connections from one address:", rig.host.peak, 1)
    rig.equal("duplicates:", rig.host.duplicates, 0)


def test_newsletter(rig: Rig) -> None:
    form(rig, "bc")
    rig.start()
    wait_until_known(rig.relay, 3)

    def all_deliver() -> bool:
        """A node that is slow to store a copy is left out for some seconds."""
        recipients = [rig.recipient() for _ in range(300)]
        before = len(rig.host.arrivals)
        rig.relay.send(*recipients)
        rig.host.wait_for(recipients)
        rig.wait_until_empty()
        rig.equal("transactions:", len(rig.host.arrivals) - before, 3)
        return all(relay.delivered() & set(recipients) for relay in rig.relays)

    wait_for("a message that leaves from all nodes", all_deliver)


def only_sender(rig: PoolRig, sender: Node) -> None:
    rig.gate.set()
    for relay in rig.relays:
        if relay is not sender:
            del relay.settings["delivery"]["source"], relay.settings["delivery"]["source_pool"]


def test_frozen_deliverer(rig: PoolRig) -> None:
    """Mail is accepted while the only node that can send it takes no copy."""
    form(rig, "bcd")
    sender = rig.relays[3]
    only_sender(rig, sender)
    rig.start()
    rig.deliver(rig.relay.port)
    sender.daemon.process.send_signal(signal.SIGSTOP)
    recipients = submit(rig, 5)
    sender.daemon.process.send_signal(signal.SIGCONT)
    rig.host.wait_for(recipients)


def test_refused_client(rig: PoolRig) -> None:
    """A message whose client got 451 is not sent by the node that was planned for it."""
    form(rig, "bcde")
    *voters, door, sender = rig.relays
    only_sender(rig, sender)
    for node in rig.relays:
        node.settings["cluster"]["commit_timeout"] = "5s"
    rig.start()
    door.send(to := rig.recipient())
    rig.arrived(to)
    rig.wait_until_empty()
    with Client(door.port) as client:
        client.envelope([rig.recipient()], "sender@client.test")
        for voter in voters:
            voter.daemon.process.send_signal(signal.SIGSTOP)
        rig.equal("the reply", client.content(MESSAGE).code, 451)
    for voter in voters:
        voter.daemon.process.send_signal(signal.SIGCONT)
    door.send(to := rig.recipient())
    rig.arrived(to)
    rig.check_no_other_mail()
