"""soak - a node's memory over a long run: at the end it must be what it was after the first fifth.

Clients sign in over STARTTLS. The node signs each message and delivers it by MX, with STARTTLS and
through libunbound, to 1,000 domains of which a few get most mail. Deferred mail is retried within
the run. Caches of a fixed size fill during the first 100,000 messages, so a short run may fail.
"""

import base64
import itertools
import random
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS
from kit.system import run as run_command
from soak_world import DOMAINS, World
from systems import Posthouse, memory

GROWTH_MAX = 0.10
CLIENTS = 8
MESSAGES_PER_SESSION = 100
# Clients wait while this many messages are on their way, so that the queue needs no more memory.
BACKLOG_MAX = 1000
# Bytes of a body, and how many of 100 messages have it.
SIZES = {2000: 80, 20_000: 19, 300_000: 1}


class Load:
    def __init__(self, port: int, world: World, messages: int) -> None:
        self.port, self.world, self.messages = port, world, messages
        self.sessions = itertools.count()
        self.is_over = False
        dice = random.Random(1)
        self.bodies = [base64.encodebytes(dice.randbytes(size * 3 // 4)).replace(b"\n", b"\r\n")
                       for size in SIZES]
        self.popularity = list(itertools.accumulate(1 / rank for rank in range(1, DOMAINS + 1)))

    def run(self) -> None:
        while (first := next(self.sessions) * MESSAGES_PER_SESSION) < self.messages:
            while first - self.world.arrived.value > BACKLOG_MAX and not self.is_over:
                time.sleep(0.02)
            if self.is_over:
                return
            self.session(range(first, min(first + MESSAGES_PER_SESSION, self.messages)))

    def session(self, numbers: range) -> None:
        dice = random.Random(numbers.start)
        domains = dice.choices(range(DOMAINS), cum_weights=self.popularity, k=len(numbers))
        bodies = dice.choices(self.bodies, list(SIZES.values()), k=len(numbers))
        with Client(self.port, helo="client.example") as client:
            client.sign_in()
            for number, domain, body in zip(numbers, domains, bodies, strict=True):
                client.send_lines("MAIL FROM:<news@client.example>",
                                  f"RCPT TO:<r{number}@d{domain}.example>", "DATA")
                for code in (250, 250, 354):
                    client.read().must_be(code)
                client.send(b"From: news@client.example\r\nTo: r%d@d%d.example\r\n"
                            b"Subject: Number %d\r\n\r\n%b.\r\n" % (number, domain, number, body))
                client.read().must_be(250)


def start(bench: Any) -> tuple[Posthouse, World]:
    keys = Path(bench.base, "keys")
    run_command(bench.base, bench.options.binary, "dkim", "new", "client.example", "--selector",
                "s", "--keys", str(keys))
    public = run_command(keys, "openssl", "pkey", "-in", "client.example/s.pem", "-pubout")
    world = World("v=DKIM1; p=" + re.sub(r"-----.*|\n", "", public))
    bench.running.append(world)
    node = bench.system("posthouse")
    node.port = node.add_submission()
    del node.settings["relay"]["allow"]
    node.settings["relay"]["max_messages_per_user_per_hour"] = 10_000_000
    node.settings["delivery"] |= {"enabled": True, "port": world.smtp_port, "retry": ["1s"]}
    node.settings["dkim"] = {"keys": f"{keys}/{{domain}}/{{selector}}.pem"}
    node.settings["dns"] = {"servers": [f"127.0.0.1@{world.dns_port}"], "dnssec": True,
                            "unsigned_zones": ["example"]}
    node.start()
    return node, world


def watch(node: Posthouse, load: Load) -> list[tuple[int, int]]:
    """Sends all mail. Gives samples of the messages that had arrived, and the bytes of memory."""
    samples, moved = [(0, 0)], time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(load.run) for _ in range(CLIENTS)]
        try:
            while samples[-1][0] < load.messages:
                time.sleep(0.2)
                for client in clients:
                    if client.done():
                        client.result()
                if (arrived := load.world.arrived.value) > samples[-1][0]:
                    moved = time.monotonic()
                    samples.append((arrived, memory(node.process.pid, "RssAnon")))
                if time.monotonic() > moved + PATIENCE_SECONDS:
                    raise RuntimeError(f"only {arrived:,} messages have arrived")
        finally:
            load.is_over = True
    return samples[1:]


def memory_at(samples: list[tuple[int, int]], messages: int, span: int) -> float:
    """The median while the last `span` messages arrived, since memory varies with the backlog."""
    near = [size for arrived, size in samples if messages - span <= arrived <= messages]
    return statistics.median(near or [min(samples, key=lambda s: abs(s[0] - messages))[1]])


def run(bench: Any) -> None:
    messages = bench.options.soak
    node, world = start(bench)
    begin = time.monotonic()
    samples = watch(node, Load(node.port, world, messages))
    print(f"{messages:,} messages in {time.monotonic() - begin:.0f} s, "
          f"{node.cpu() / messages * 1e6:.0f} us of CPU each")
    if world.faulty.value:
        sys.exit(f"soak: {world.faulty.value} messages came without TLS or without a signature")
    sizes = [memory_at(samples, messages * tenth // 10, messages // 20) for tenth in range(1, 11)]
    print("MB after each tenth:", *(f"{size / 1e6:.1f}" for size in sizes))
    bench.results["soak"] = {"messages": messages, "bytes": sizes}
    growth = sizes[-1] / sizes[1] - 1
    print(f"from the first fifth to the end: {growth:+.1%} (owed at most {GROWTH_MAX:+.0%}), "
          f"{(sizes[-1] - sizes[1]) / (messages * 0.8):.0f} bytes for each message")
    if growth > GROWTH_MAX:
        sys.exit("soak: the memory grows")
