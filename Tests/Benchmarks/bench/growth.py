"""growth - ten times the work on one node: CPU and memory for each unit should stay the same."""

import resource
from collections.abc import Callable
from typing import Any

from kit.smtp_client import Client
from systems import SESSIONS, Posthouse, Sink, memory, source

CONTENT = b"Subject: growth\r\n\r\nHello.\r\n"
SENDER = "sender@client.example"
DOMAINS_PER_MESSAGE = 100
MESSAGES_WITH_MANY_RECIPIENTS = 40
MESSAGES_PER_RUN = 1_000_000


def sessions(node: Posthouse, count: int) -> int:
    """All are open at once, and each has a message accepted."""
    clients = [Client(node.port, f"127.0.0.{2 + number % 100}") for number in range(count)]
    steps = ((b"HELO client.example\r\n", 250), (f"MAIL FROM:<{SENDER}>\r\n".encode(), 250),
             (b"RCPT TO:<a@sink.example>\r\n", 250), (b"DATA\r\n", 354), (CONTENT + b".\r\n", 250))
    for client in clients:
        client.greeting.must_be(220)
    for line, code in steps:
        for client in clients:
            client.send(line)
        for client in clients:
            client.read().must_be(code)
    for client in clients:
        client.close()
    return count


def send(node: Posthouse, messages: int, each: int, address: Callable[[int], str]) -> int:
    with Client(node.port) as client:
        for first in range(0, messages * each, each):
            client.submit(CONTENT, *map(address, range(first, first + each)),
                          sender=SENDER).must_be(250)
    return messages * each


def recipients(node: Posthouse, count: int) -> int:
    return send(node, MESSAGES_WITH_MANY_RECIPIENTS, count, lambda n: f"r{n}@sink.example")


def destinations(node: Posthouse, count: int) -> int:
    send(node, count // DOMAINS_PER_MESSAGE, DOMAINS_PER_MESSAGE, lambda n: f"r@d{n}.example")
    node.command("queue", "summary")
    return count


def queued(node: Posthouse, count: int) -> int:
    for sent in range(0, count, MESSAGES_PER_RUN):
        source(node.port, min(MESSAGES_PER_RUN, count - sent), size=200, kept=True)
    return count


def measure(bench: Any, work: Callable[[Posthouse, int], int], count: int) -> tuple[float, float]:
    """CPU seconds and bytes of peak memory for each unit. Only `recipients` are delivered."""
    sink = Sink()
    bench.running.append(sink)
    relays = work is recipients
    node = bench.system("posthouse", sink.port if relays else None)
    node.settings["relay"] |= {"max_queued_messages": 20_000_000, "max_sessions": 20_000,
                               "max_recipients": 5000}
    node.start()
    source(node.port, SESSIONS)
    cpu, resident = node.cpu(), memory(node.process.pid, "VmRSS")
    units = work(node, count)
    bench.drain(node, relays)
    figures = (node.cpu() - cpu) / units, (memory(node.process.pid, "VmHWM") - resident) / units
    for system in (node, sink):
        bench.end(system)
    return figures


def run(bench: Any) -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    print(f"{'for each one of':34}{'CPU':>10}{'memory':>12}")
    for name, work, count in (("sessions", sessions, 10_000),
                              ("recipients in a message", recipients, 5000),
                              ("destinations", destinations, 100_000),
                              ("queued messages", queued, bench.options.queued)):
        for part in (count // 10, count) if (bench.options.only or "") in name else ():
            cpu, size = measure(bench, work, part)
            bench.results[f"{part} {name}"] = {"cpu": cpu, "bytes": size}
            print(f"{f'{part:,} {name}':34}{cpu * 1e6:7.1f} us{size:10,.0f} B", flush=True)
