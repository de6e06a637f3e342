"""scenes - what more nodes gain: each node's share of the deliveries, and what it costs.

Each node has its own public address. A node's costs are divided by the messages of the whole
cluster. With perfect scaling, the busiest of nine nodes has a third of the CPU of the busiest of
three.
"""

import contextlib
import re
import smtplib
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from kit.node import Table
from kit.system import run
from real_mail import report, world
from real_mail.relays import ANYBODY, PASSWORD, USER, VOTERS, Posthouse, read
from real_mail.trial import COUNTERS, Trial

SCENES = ("addresses", "even", "one-node", "newsletter", "backlog", "pool", "idle")
# Messages a second that the provider of the scene `pool` allows each address.
POOL_RATE = 4
# The messages a second that one address can send to the far provider, with a margin.
FAR_RATE = 50
SETTLING_SECONDS, STALL_SECONDS, LIST_RECIPIENTS = 5, 120, 1000
Usage = defaultdict[str, float]


def sizes(scene: str, nodes: list[int]) -> list[int]:
    """Of the wanted sizes, those that the scene needs."""
    if scene in ("addresses", "even"):
        return nodes
    needs_single = scene in ("newsletter", "backlog")
    return [size for size in nodes if size == max(nodes) or size == 1 and needs_single]


class Cluster(Posthouse):
    """BDAT is off, since releases differ in their default."""

    def settings(self, base: Path, node: int, delivers: bool) -> Table:
        settings = super().settings(base, node, delivers)
        settings["delivery"] |= {"chunking": False, "public_address": [self.addresses[node]]}
        return settings

    def command(self, *words: str) -> None:
        run(self.folder, self.program, *words, "--server", f"https://{self.addresses[0]}:8680",
            "--token-file", "token", "--ca", f"{self.base}/root.pem")

    def usage(self, node: int) -> Usage:
        """Its metrics, without their labels; its CPU seconds; how often its threads have slept."""
        usage: Usage = defaultdict(float)
        metrics = self.get(self.addresses[node], "/metrics")
        for name, value in re.findall(r"(?m)^posthouse_(\w+).* (\S+)$", metrics):
            usage[name] += float(value)
        # The id that clock_getcpuclockid(3) would give; /proc counts only whole ticks.
        usage["cpu"] = time.clock_gettime(~self.processes[node].pid << 3 | 2)
        for task in Path(f"/proc/{self.processes[node].pid}/task").iterdir():
            for count in re.findall(r"(?m)^voluntary_ctxt_switches:(.*)", read(task / "status")):
                usage[f"sleeps {task.name}"] = int(count)
        return usage


class PooledCluster(Cluster):
    """Each node has one address of a pool. All share this machine's addresses, so a node knows
    those of the others by numbers that the machine lacks."""

    def settings(self, base: Path, node: int, delivers: bool) -> Table:
        pool = [address if n == node else f"198.51.100.{n + 1}"
                for n, address in enumerate(self.addresses)]
        return super().settings(base, node, delivers) | {
            "pool": [{"name": "default", "addresses": pool}],
            "provider": [
                {"name": "large", "mx": list(world.hosts(0)), "rate": f"{60 * POOL_RATE}/m"}]}


@dataclass
class Scene:
    """One scene on a new cluster. n0 leads, and a client of a single node uses n1."""

    name: str
    nodes: int
    messages: int
    sessions: int
    seconds: int
    note: Callable[[str, float], None]

    @contextlib.contextmanager
    def staged(self, base: Path, resolver: world.Resolver, program: str,
               settings: str) -> Iterator[Trial]:
        def start(delivers: bool) -> Cluster:
            kind = PooledCluster if self.name == "pool" else Cluster
            size = min(self.nodes, VOTERS) if self.name == "backlog" else self.nodes
            self.cluster = kind(base, delivers, program, size, settings)
            if size > 1:
                self.cluster.command("cluster", "transfer-leader", "n0")
            return self.cluster

        if self.name == "pool":
            self.messages = POOL_RATE * self.nodes * 2 * (self.seconds + SETTLING_SECONDS)
        if self.name == "addresses":
            self.messages = FAR_RATE * self.nodes * (3 * self.seconds + 2 * SETTLING_SECONDS)
        if self.name == "even":
            self.messages, self.sessions = self.messages * self.nodes, self.sessions * self.nodes
        self.trial = Trial(base, self.messages)
        with self.trial.running(resolver, start, True):
            self.batch = self.trial.messages[self.trial.sent:]
            self.entrance = self.cluster.addresses[:2][-1]
            if self.name == "backlog":
                self.cluster.command("queue", "hold", "--all", "--for", "1h", "--yes")
                self.submit(self.cluster.addresses, self.sessions)
                self.cluster.grow(self.nodes)
            time.sleep(SETTLING_SECONDS)
            yield self.trial

    def play(self) -> None:
        match self.name:
            case "addresses":
                self.measure_far_provider()
            case "even":
                self.measure(lambda: self.submit(self.cluster.addresses, self.sessions))
            case "one-node":
                self.measure(lambda: self.submit([self.entrance], self.sessions))
            case "newsletter":
                self.measure(self.submit_newsletter)
            case "backlog":
                self.measure(lambda: self.cluster.command("queue", "release", "--all", "--yes"))
            case "pool":
                self.measure_allowance()
            case _:
                self.measure_idling()

    def submit(self, addresses: list[str], sessions: int) -> None:
        """Each node gets the same number of messages and sessions."""
        parts = len(addresses)
        clients = [self.trial.start_clients("kept", (self.messages + n) // parts,
                                            max(1, sessions // parts), 0, [address])
                   for n, address in enumerate(addresses)]
        if sum(client.wait() != 0 for client in clients):
            raise RuntimeError(f"the clients have failed\n{self.cluster.logs()}")

    def submit_newsletter(self) -> None:
        """Each of the ledger's messages is a recipient."""
        sender = f"news@{world.SENDER_DOMAIN}"
        text = f"From: <{sender}>\r\n".encode() + (self.trial.base / "bodies/30.eml").read_bytes()
        readers = [f"r{number}@d{message.domain}.example"
                   for number, message in enumerate(self.batch, self.trial.sent)]
        self.trial.sent += len(readers)
        with smtplib.SMTP(self.entrance, 587, "app.shop.example", STALL_SECONDS) as client:
            client.starttls(context=ANYBODY)
            client.login(USER, PASSWORD)
            for first in range(0, len(readers), LIST_RECIPIENTS):
                client.sendmail(sender, readers[first:first + LIST_RECIPIENTS], text)

    def wait_for_arrivals(self) -> None:
        ledger, ended, deadline = self.trial.ledger, -1, 0.0
        while ledger.ended < self.trial.sent:
            if ledger.ended != ended:
                ended, deadline = ledger.ended, time.monotonic() + STALL_SECONDS
            if time.monotonic() > deadline:
                raise RuntimeError(f"{ended} of {self.trial.sent} arrived\n{self.cluster.logs()}")
            time.sleep(0.05)
        time.sleep(0.3)  # for the last replies, and for the relay to record them

    @contextlib.contextmanager
    def counting(self) -> Iterator[list[Usage]]:
        """Afterwards, the list has what each node has used meanwhile."""
        used: list[Usage] = []
        earlier = [self.cluster.usage(node) for node in range(self.nodes)]
        yield used
        for node, before in enumerate(earlier):
            used.append(defaultdict(float))
            for name, value in self.cluster.usage(node).items():
                used[-1][name.split()[0]] += value - before[name]

    def measure(self, send: Callable[[], None]) -> None:
        note, count, ledger = self.note, self.messages, self.trial.ledger
        before = {name: getattr(ledger, name) for name in COUNTERS}
        with self.counting() as used:
            threads, began = self.cluster.threads(), time.monotonic()
            send()
            self.wait_for_arrivals()
            threads = self.cluster.threads() - threads
        each = {name: (getattr(ledger, name) - before[name]) / count for name in COUNTERS}
        wrong = sum(message.copies != (not message.refusal) for message in self.batch)
        if wrong or each["faulty"]:
            raise RuntimeError(f"{wrong} messages did not arrive once; "
                               f"{each['faulty']:.1%} came unsigned or without TLS")
        delivered = [node["delivered_total"] for node in used]
        note(report.RATE, count / (max(message.ended for message in self.batch) / 1e9 - began))
        note(report.LARGEST_SHARE, 100 * max(delivered) / sum(delivered))
        note(report.WORKERS_SHARE, 100 * sum(delivered[VOTERS:]) / sum(delivered))
        note(report.CPU, 1e6 * sum(node["cpu"] for node in used) / count)
        note(report.BUSIEST_NODE, 1e6 * max(node["cpu"] for node in used) / count)
        note(report.BUSIEST_THREAD, 1e6 * max(threads.values()) / count)
        self.note_roles(used, count, "per message")
        note("connections per message", each["connections"])
        note(report.HANDSHAKES, each["full"])
        note(report.QUERIES, each["queries"])
        note("elections, which spoil the round", used[0]["term"])

    def note_roles(self, used: list[Usage], divisor: int, unit: str) -> None:
        roles = {"leader": used[:1], "a voter": used[1:VOTERS], "a worker": used[VOTERS:]}
        for row, name, factor in (("µs", "cpu", 1e6), ("syncs", "journal_sync_seconds_count", 1),
                                  ("wake-ups", "sleeps", 1)):
            for role, nodes in roles.items():
                if nodes:
                    mean = sum(node[name] for node in nodes) / len(nodes)
                    self.note(f"{role}: {row} {unit}", factor * mean / divisor)

    def measure_idling(self) -> None:
        with self.counting() as used:
            time.sleep(self.seconds)
        self.note_roles(used, self.seconds, "per second")

    def measure_far_provider(self) -> None:
        """Counts arrivals while a backlog waits for the connections of all addresses."""
        notice = min(range(world.BODIES),
                     key=lambda body: (self.trial.base / f"bodies/{body}.eml").stat().st_size)
        for message in self.batch:
            message.body, message.domain, message.refusal = notice, world.FAR_DOMAIN, 0
        self.cluster.command("queue", "hold", "--all", "--for", "1h", "--yes")
        self.submit(self.cluster.addresses, self.sessions)
        start = time.monotonic() + 2 * SETTLING_SECONDS
        end = start + 3 * self.seconds
        self.cluster.command("queue", "release", "--all", "--yes")
        time.sleep(max(0, end - time.monotonic()))
        arrived = sum(start <= message.ended / 1e9 < end for message in self.batch)
        self.note(report.FAR_RATE, arrived / (end - start))

    def measure_allowance(self) -> None:
        """Counts arrivals while mail waits. The rest of the mail is not waited for."""
        for message in self.batch:
            message.domain = message.refusal = 0
        start = time.monotonic() + SETTLING_SECONDS
        end = start + 2 * self.seconds
        self.submit([self.entrance], 1)
        time.sleep(max(0, end - time.monotonic()))
        arrived = sum(start <= message.ended / 1e9 < end for message in self.batch)
        self.note(report.ALLOWANCE, 100 * arrived / (POOL_RATE * self.nodes * (end - start)))
