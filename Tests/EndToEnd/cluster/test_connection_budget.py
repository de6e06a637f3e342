"""All event loops of a node share `delivery.connections`."""

import contextlib
import threading

from kit.next_host import NextHost, Script, Session
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for

LOOPS = 7
# A hash chooses the loop of a host, so this many hosts are almost surely on several loops.
HOSTS = 12


def limit(rig: Rig, connections: int) -> None:
    rig.relay.settings["node"]["loops"] = LOOPS
    rig.relay.settings["delivery"] |= {"connections": connections,
                                       "connections_per_destination": connections}


def add_host(rig: Rig, domain: str, script: Script | None = None) -> NextHost:
    host = rig.enter_context(contextlib.closing(NextHost(script=script)))
    rig.relay.settings["route"].insert(0, {
        "domains": [domain], "via": f"smtp://{LOOPBACK}:{host.port}", "tls": "none",
        "verify": "none"})
    return host


def send(rig: Rig, domain: str, count: int = 1) -> list[str]:
    recipients = [rig.recipient(domain) for _ in range(count)]
    rig.expect_mail(*recipients)
    for to in recipients:
        rig.relay.send(to)
    return recipients


class Gate:
    """Keeps each transaction waiting at its recipient."""

    def __init__(self, rig: Rig) -> None:
        self.opened = threading.Event()
        self.waiting: list[str] = []
        rig.callback(self.opened.set)

    def __call__(self, stage: str, session: Session) -> None:
        if stage == "rcpt" and not self.opened.is_set():
            self.waiting.append(session.recipient)
            self.opened.wait()


def test_one_host_gets_all_connections(rig: Rig) -> None:
    limit(rig, 10)
    host = add_host(rig, "smart.test", gate := Gate(rig))
    rig.start()
    recipients = send(rig, "smart.test", 20)
    wait_for("all connections", lambda: len(gate.waiting) >= 9)
    wait_for("the warning", lambda: rig.relay.notes("connections_short"))
    rig.equal("connections beside the reserve", len(host.sessions), 9)
    gate.opened.set()
    host.wait_for(recipients)


def test_hosts_share_the_limit(rig: Rig) -> None:
    limit(rig, 10)
    gate = Gate(rig)
    hosts = {f"d{number}.test": add_host(rig, f"d{number}.test", gate) for number in range(HOSTS)}
    rig.start()
    sent = {domain: send(rig, domain) for domain in hosts}
    wait_for("all connections", lambda: len(gate.waiting) >= 9)
    wait_for("the warning", lambda: rig.relay.notes("connections_short"))
    rig.equal("connections", sum(len(host.sessions) for host in hosts.values()), 9)
    with rig.case("a reload raises the limit"):
        limit(rig, 20)
        rig.relay.reload()
        wait_for("a connection to each host", lambda: len(gate.waiting) == HOSTS)
    gate.opened.set()
    for domain, host in hosts.items():
        host.wait_for(sent[domain])


def test_one_connection_serves_all_loops(rig: Rig) -> None:
    """Each message finds the only slot taken by the idle connection of the message before."""
    limit(rig, 1)
    hosts = {f"d{number}.test": add_host(rig, f"d{number}.test") for number in range(HOSTS)}
    rig.start()
    for domain, host in hosts.items():
        host.wait_for(send(rig, domain))
        rig.wait_until_empty()
