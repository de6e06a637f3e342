"""The nodes, providers and DNS of one group of cases."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

from cases_cluster import three_nodes
from client import SENDER, Client
from filter_rig import Rig, message
from node import Node
from provider import Provider, Script
from relay import Table
from system import LOOPBACK, free_port, wait_for

SESSIONS = 8


class PacedNode(Node):
    # Repeated tables, the same on all nodes.
    shared: list[tuple[str, Table]]

    def _write_settings(self) -> None:
        super()._write_settings()
        with self.path.open("a") as file:
            for name, table in self.shared:
                file.write(f"[[{name}]]\n")
                file.writelines(f"{key} = {json.dumps(value)}\n" for key, value in table.items())


class PaceRig(Rig):
    def __init__(self, program: str) -> None:
        self.port = free_port()
        self.tables: list[tuple[str, Table]] = []
        self.providers: list[Provider] = []
        self.figures: list[str] = []
        super().__init__(program)
        # Gets the reports to the sender.
        self.home = self.provider("mx.client.test", "client.test")

    def add_relay(self, name: str) -> Node:
        relay = PacedNode(self.program, self.folder, name, 0, self.dns.port)
        relay.shared = self.tables
        del relay.settings["[route]"]
        relay.settings["relay"] = {"allow": ["127.0.0.0/8"]}
        relay.settings["delivery"] |= {"port": self.port, "retry": ["2s"], "ipv6": False}
        self.relays.append(relay)
        self.callback(relay.kill)
        return relay

    def cluster(self) -> None:
        three_nodes(self)

    def add(self, table: str, **values: object) -> None:
        self.tables.append((table, values))

    def rule(self, reply: str, do: str) -> None:
        """For the site that was added last."""
        self.add("site.on", reply=reply, do=do)

    def provider(self, host: str, *domains: str, script: Script | None = None) -> Provider:
        provider = Provider(f"127.0.1.{len(self.providers) + 1}", self.port)
        self.callback(provider.listener.close)
        provider.script = script or provider.script
        self.providers.append(provider)
        self.dns.put(host, "A", provider.address)
        for domain in domains:
            self.dns.put(domain, "MX", f"10 {host}.")
        return provider

    def recipients(self, domain: str, count: int) -> list[str]:
        return [f"m{next(self.numbers)}@{domain}" for _ in range(count)]

    def send(self, domain: str, count: int = 1, client: str = LOOPBACK) -> list[str]:
        """One message for each new recipient."""
        recipients = self.recipients(domain, count)
        self.submit([[to] for to in recipients], client)
        return recipients

    def spread(self, domains: list[str], count: int) -> list[str]:
        """Messages to all domains. Each domain takes a transaction, so few make a long backlog."""
        envelopes = [[self.recipients(domain, 1)[0] for domain in domains] for _ in range(count)]
        self.submit(envelopes)
        return [to for envelope in envelopes for to in envelope]

    def submit(self, envelopes: list[list[str]], client: str = LOOPBACK) -> None:
        """Through all running nodes; repeats what is refused during an election."""
        ports = [relay.port for relay in self.relays if relay.is_running]

        def work(number: int) -> None:
            rest = envelopes[number::SESSIONS][::-1]
            while rest:
                wait_for("a message to be accepted", lambda: session(number, rest))

        def session(number: int, rest: list[list[str]]) -> bool:
            count = len(rest)
            with Client(ports[number % len(ports)], client) as smtp:
                while rest and smtp.submit(message(), *rest[-1], sender=SENDER).code == 250:
                    rest.pop()
            return len(rest) < count

        with ThreadPoolExecutor(SESSIONS) as pool:
            list(pool.map(work, range(SESSIONS)))

    def running(self) -> Node:
        return next(relay for relay in self.relays if relay.is_running)

    def leader(self) -> Node:
        def find() -> Node | None:
            name = self.running().get("/v1/cluster").get("leader")
            return next((r for r in self.relays if r.name == name and r.is_running), None)

        return wait_for("a leader", find)

    def wait_until_empty(self) -> None:
        wait_for("an empty queue",
                 lambda: self.running().get("/v1/queue?limit=1").get("total") == 0)

    def no_reports(self) -> None:
        self.wait_until_empty()
        self.equal("reports to the sender:", len(self.home.times("dot")), 0)

    def finish(self) -> None:
        """Many groups leave mail waiting. No node may have ended by itself."""
        for relay in self.relays:
            if relay.is_running:
                relay.daemon.find()


def observe_until(moment: float) -> None:
    """Lets a span of time pass over which the providers count."""
    time.sleep(max(0.0, moment - time.monotonic()))
