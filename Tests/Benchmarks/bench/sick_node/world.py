"""A cluster with default settings behind HAProxy, and the hosts that it delivers to.

Each node has a filter. Most mail leaves by MX. A fifth goes to a smart host whose certificate is
verified, so that the trust store matters.
"""

import contextlib
import functools
import random
import re
import time

from kit.certificates import PUBLIC_CA, Certificate
from kit.next_host import NextHost, Session
from kit.node import Node, form_cluster
from kit.rig import Rig
from kit.sickness import Machine, port_of
from kit.system import LOOPBACK, ROOT, Daemon, free_port, is_listening, run, wait_for

PROVIDERS = 12
LARGE_DOMAINS = 3
DOMAINS = 200
ROUTED_DOMAIN = "partner.example"
# A resolver's fault has no effect while the answers are cached.
TTL_SECONDS = 10
# The filter asks only for the sender and the end of each message.
FILTER_STEPS = 0x27B
DEAD_KINDS = ("missing", "refusing", "silent", "hostless")
DEAD_OF_EACH_KIND = 10


def good_domain(dice: random.Random) -> str:
    large, small = (f"d{dice.randrange(count)}.example" for count in (LARGE_DOMAINS, DOMAINS))
    return dice.choices([ROUTED_DOMAIN, large, small], [2, 5, 3])[0]


def dead_domain(dice: random.Random) -> str:
    return f"{dice.choice(DEAD_KINDS)}{dice.randrange(DEAD_OF_EACH_KIND)}.example"


class World(Rig):
    programs = {"haproxy": "haproxy"}

    def prepare(self) -> None:
        self.machines: dict[Node, Machine] = {}
        self.front_port = free_port()
        self.arrivals: dict[str, list[float]] = {}
        # By a node's name, and whether the mail went to the smart host.
        self.last_deliveries: dict[tuple[str, bool], float] = {}
        self.dns.ttl_seconds, self.dns.keeps_queries = TTL_SECONDS, False
        self._add_host(f"smart.{ROUTED_DOMAIN}", "127.1.1.1")
        for number in range(PROVIDERS):
            self._add_host(f"mx.p{number}.example", f"127.1.0.{number + 1}")
        for number in range(DOMAINS):
            self.dns.put(f"d{number}.example", "MX", f"10 mx.p{number % PROVIDERS}.example.")
        self.dns.put("client.example", "MX", "10 mx.p0.example.")
        self._add_dead_domains()
        self.filter = self.milter("filter", steps=FILTER_STEPS)

    def configure(self, relay: Node) -> None:
        relay.settings |= {
            "node": {"name": relay.name, "hostname": f"{relay.name}.relay.example",
                     "data": str(relay.data)},
            "relay": {"allow": [LOOPBACK]}, "dns": {},
            "delivery": {"postmaster": "postmaster@client.example"},
            "filter": [{"name": self.filter.name, "address": self.filter.address}],
            "route": [{"domains": [ROUTED_DOMAIN], "via": f"smtp://smart.{ROUTED_DOMAIN}:25",
                       "tls": "verify"}]}
        relay.settings["listener"][0] |= {"proxy_protocol": True, "proxy_trusted": [LOOPBACK]}
        self.machines[relay] = self.enter_context(Machine(relay, self.dns))

    def open(self, nodes: int) -> None:
        for name in "bcdefghi"[:nodes - 1]:
            self.add_relay(name)
        form_cluster(self.relays, self.folder)
        self.start()
        wait_for("all nodes to be ready", lambda: all(
            relay.request("/readyz").status == 200 for relay in self.relays))
        self._start_balancer()

    def _start_balancer(self) -> None:
        shipped = (ROOT / "Deploy/haproxy/haproxy.cfg").read_text()
        lines = ["global", "nbthread 1", "maxconn 400", "log stderr local0 notice",
                 re.findall(r"(?ms)^defaults$.*?^$", shipped)[0],
                 "listen smtp", f"bind {LOOPBACK}:{self.front_port}", "option httpchk",
                 *re.findall("http-check .*", shipped),
                 *(f"server {relay.name} {LOOPBACK}:{relay.port} send-proxy-v2 "
                   f"check port {port_of(relay.admin)}" for relay in self.relays)]
        path = self.folder / "haproxy.cfg"
        path.write_text("\n".join(lines) + "\n")
        self.balancer = Daemon("haproxy", "-db", "-f", str(path))
        self.callback(self.balancer.kill)
        wait_for("HAProxy", lambda: self.balancer.check_running() or is_listening(self.front_port))

    def _add_host(self, name: str, address: str) -> None:
        certificate = Certificate(name, PUBLIC_CA)
        # Making a context takes longer than a handshake.
        certificate.server_context = functools.cache(certificate.server_context)
        self.dns.put(name, "A", address)
        self.enter_context(contextlib.closing(NextHost(
            address, 25, name=name, script=self._note, extensions=["PIPELINING", "8BITMIME"],
            certificate=certificate, keeps_records=False)))

    def _add_dead_domains(self) -> None:
        for number in range(DEAD_OF_EACH_KIND):
            for kind in DEAD_KINDS[1:]:
                self.dns.put(f"{kind}{number}.example", "MX", f"10 mx.{kind}{number}.example.")
            self.dns.put(f"mx.refusing{number}.example", "A", f"127.2.0.{number + 1}")
            self.dns.put(f"mx.silent{number}.example", "A", f"127.3.0.{number + 1}")
        run(ROOT, "iptables", "-w", "-A", "INPUT", "-d", "127.3.0.0/24", "-j", "DROP")

    def _note(self, stage: str, session: Session) -> None:
        if stage != "dot":
            return
        node, now = session.helo.partition(".")[0], time.monotonic()
        for recipient in session.recipients:
            self.arrivals.setdefault(recipient, []).append(now)
            self.last_deliveries[node, recipient.endswith(ROUTED_DOMAIN)] = now

    def queued(self, relay: Node) -> set[str]:
        """The recipients that wait, by one node's account."""
        return {to for message in relay.get("/v1/queue?limit=1000000")["messages"]
                for delivery in message["deliveries"] for to in delivery["recipients"]}
