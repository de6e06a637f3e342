"""Addresses that never answer hold mail up only briefly, and a slow host keeps its mail.

The simulator's AddressScenes have the cases that take minutes.
"""

import contextlib
import socket

import pytest

from kit.next_host import NextHost, withheld
from kit.node import Node
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for

FIRST = [f"127.0.0.{number}" for number in range(31, 35)]


class SilentRig(Rig):
    """`rig.host` is the backup MX of direct.test, and the fallback for routed.test."""

    def prepare(self) -> None:
        self.dns.put("first.test", "A", *FIRST)
        self.dns.put("second.test", "A", LOOPBACK)
        self.dns.put("direct.test", "MX", "10 first.test.", "20 second.test.")

    def configure(self, relay: Node) -> None:
        port = self.host.port
        del relay.settings["dns"]["dnssec"]
        relay.settings["delivery"] |= {"port": port, "ipv6": False}
        relay.settings["route"] = [{
            "domains": ["routed.test"], "via": f"smtp://first.test:{port}",
            "fallback": [{"via": f"smtp://{LOOPBACK}:{port}"}]}]

    def drop_connections(self, address: str) -> None:
        """The kernel drops connections to a port whose backlog is full, as a firewall does."""
        endpoint = (address, self.host.port)
        self.enter_context(socket.create_server(endpoint, backlog=0))
        self.enter_context(socket.create_connection(endpoint))
        with pytest.raises(TimeoutError):
            socket.create_connection(endpoint, 0.2)


@pytest.mark.slow
def test_backup_and_fallback(rig: SilentRig) -> None:
    for address in FIRST:
        rig.drop_connections(address)
    rig.start()
    recipients = [rig.recipient("direct.test"), rig.recipient("routed.test")]
    for to in recipients:
        rig.relay.send(to)
    rig.host.wait_for(recipients)


@pytest.mark.parametrize("domain", ["direct.test", "routed.test"])
def test_slow_addresses(rig: SilentRig, domain: str) -> None:
    hosts = [rig.enter_context(contextlib.closing(NextHost(address, rig.host.port)))
             for address in FIRST]
    rig.start()
    # The status probes a host while its mail hangs, so more than one greeting is withheld.
    with contextlib.ExitStack() as silence:
        for host in hosts[1:]:
            silence.enter_context(withheld(host, "connect", count=10))
        with withheld(hosts[0], "connect", count=10):
            rig.relay.send(to := rig.recipient(domain))
            wait_for("a connection to each address", lambda: all(host.sessions for host in hosts))
        hosts[0].mail_for(to)
    rig.equal("mail at the second host", rig.host.arrivals, [])
