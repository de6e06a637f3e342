"""The nodes, providers and DNS of one group of cases."""

import bisect
import itertools
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from kit.messages import SENDER, message
from kit.next_host import NextHost, Script
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port, wait_for

SESSIONS = 8


class PaceRig(Rig):
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.port = free_port()
        # The same on all nodes.
        self.tables: dict[str, list[Table]] = {"provider": [], "pool": [], "account": []}
        self.providers: list[NextHost] = []
        # By domain. Only these may get what `submit` sends to it.
        self.serving: dict[str, list[NextHost]] = {}
        # Gets the reports to the sender.
        self.home = self.provider("mx.client.test", "client.test")

    def configure(self, relay: Node) -> None:
        del relay.settings["route"]
        relay.settings |= {"relay": {"allow": ["127.0.0.0/8"]}, **self.tables}
        relay.settings["delivery"] |= {"port": self.port, "retry": ["2s"], "ipv6": False}

    def add(self, table: str, **values: object) -> None:
        self.tables[table].append(values)

    def rule(self, reply: str, do: str) -> None:
        """For the site that was added last."""
        self.tables["provider"][-1].setdefault("on", []).append({"reply": reply, "do": do})

    def provider(self, host: str, *domains: str, script: Script | None = None) -> NextHost:
        provider = NextHost(f"127.0.1.{len(self.providers) + 1}", self.port, script=script)
        self.callback(provider.close)
        self.providers.append(provider)
        self.dns.put(host, "A", provider.address)
        for domain in domains:
            self.serving.setdefault(domain, []).append(provider)
            self.dns.put(domain, "MX", f"10 {host}.")
        return provider

    def recipients(self, domain: str, count: int) -> list[str]:
        return [self.recipient(domain) for _ in range(count)]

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
        for to in itertools.chain(*envelopes):
            for provider in self.serving.get(to.partition("@")[2], []):
                provider.expected.add(to)
        ports = [relay.port for relay in self.running]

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

    def no_reports(self) -> None:
        self.wait_until_empty()
        self.equal("reports to the sender:", len(self.home.times("dot")), 0)


def most_within(times: Iterable[float], seconds: float) -> int:
    """The largest number in any window of that length."""
    row = sorted(times)
    return max((bisect.bisect_left(row, start + seconds) - index
                for index, start in enumerate(row)), default=0)


def slow(seconds: float) -> Script:
    return lambda stage, _: time.sleep(seconds) if stage == "dot" else None


def observe_until(moment: float) -> None:
    """Lets a span of time pass over which the providers count."""
    time.sleep(max(0.0, moment - time.monotonic()))
