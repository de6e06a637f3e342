"""trial - sends mail through one relay, and counts what that costs."""

import contextlib
import ctypes
import itertools
import math
import mmap
import multiprocessing
import os
import resource
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from real_mail import world
from real_mail.relays import Relay, cpu_of

WARM_UP = 20
COUNTERS = ("count", "ended", "connections", "full", "resumed", "trips", "deferrals", "faulty",
            "most_open", "most_at_one", "queries", "used")
Start = Callable[[bool], Relay]


class Message(ctypes.Structure):
    _fields_ = [(name, ctypes.c_uint64) for name in
                ("body", "domain", "refusal", "began", "accepted", "ended", "copies")]


class Ledger(ctypes.Structure):
    """The layout of ledger.h."""

    _fields_ = [(name, ctypes.c_uint64) for name in COUNTERS]


class Trial:
    """One relay with its clients, hosts and resolver."""

    def __init__(self, base: Path, count: int) -> None:
        self.base, self.sent, self.peak = base, 0, 0
        count += WARM_UP
        (base / "ledger").unlink(missing_ok=True)
        with open(base / "ledger", "w+b") as file:
            file.truncate(ctypes.sizeof(Ledger) + count * ctypes.sizeof(Message))
            memory = mmap.mmap(file.fileno(), 0)
        self.ledger = Ledger.from_buffer(memory)
        self.ledger.count = count
        self.messages = (Message * count).from_buffer(memory, ctypes.sizeof(Ledger))
        warm_up = [(60 + n, n, 0) for n in range(WARM_UP)]
        plans = itertools.chain(warm_up, world.messages())
        for message, plan in zip(self.messages, plans, strict=False):
            message.body, message.domain, message.refusal = plan

    def count_query(self) -> None:
        self.ledger.queries += 1

    @contextlib.contextmanager
    def running(self, resolver: world.Resolver, start: Start, delivers: bool) -> Iterator["Trial"]:
        self.delivers = delivers
        with contextlib.ExitStack() as stack:
            with (socket.socket(type=socket.SOCK_DGRAM) as door,
                  socket.create_server((world.DNS_ADDRESS, 53)) as listener):
                door.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
                door.bind((world.DNS_ADDRESS, 53))
                self.dns = multiprocessing.get_context("fork").Process(
                    target=resolver.serve, args=(door, listener, self.count_query))
                self.dns.start()
            stack.callback(self.dns.join)
            stack.callback(self.dns.kill)
            self.hosts = stack.enter_context(subprocess.Popen(
                [self.base / n for n in ("hosts", "ledger", "chain.pem", "server.key")],
                stdout=subprocess.PIPE))
            stack.callback(self.hosts.kill)
            if not self.hosts.stdout or not self.hosts.stdout.readline():
                raise RuntimeError("the mail hosts do not start")
            self.relay = start(delivers)
            stack.callback(self.relay.stop)
            # A relay that has just started may not have checked its DKIM record yet.
            self.send("kept", WARM_UP, len(self.relay.addresses), is_checked=False)
            if "DANE is off" in self.relay.logs(whole=True):
                raise RuntimeError("the resolver's signatures are refused\n" + self.relay.logs())
            yield self
        if not os.environ.get("REAL_MAIL_KEEP"):
            shutil.rmtree(self.relay.folder)

    def start_clients(self, manner: str, count: int, sessions: int, rate: int,
                      addresses: list[str]) -> "subprocess.Popen[bytes]":
        """They send the ledger's next messages."""
        first, self.sent = self.sent, self.sent + count
        return subprocess.Popen(list(map(str, [
            self.base / "clients", self.base / "ledger", self.base / "bodies", manner, first, count,
            sessions, rate, *addresses])))

    def send(self, manner: str, count: int, sessions: int, rate: int = 0,
             is_checked: bool = True) -> list[Message]:
        """Sends, and waits for the hosts. Sets the costs per message; returns the messages."""
        relay, ledger, first = self.relay, self.ledger, self.sent
        counted = {name: getattr(ledger, name) for name in COUNTERS}
        cpu, threads, rig = relay.cpu(), relay.threads(), self.rig_cpu()
        clients = self.start_clients(manner, count, sessions, rate, relay.addresses)
        progress, moved, sampled = -1, time.monotonic(), time.monotonic()
        while clients.poll() is None or self.delivers and ledger.ended < self.sent:
            if ledger.ended != progress or clients.returncode is None:
                progress, moved = ledger.ended, time.monotonic()
            if clients.returncode or time.monotonic() > moved + 45:
                raise RuntimeError(f"{ledger.ended} of {self.sent} arrived\n{relay.logs()}")
            if self.delivers and not rate and time.monotonic() > sampled + 5:
                self.peak, sampled = max(self.peak, relay.memory()), time.monotonic()
            time.sleep(0.02)
        if clients.returncode:
            raise RuntimeError(f"the clients have failed\n{relay.logs()}")
        if self.delivers:
            time.sleep(0.3)  # for the last replies, and for the relay to record them
        used = [after - before for after, before in zip(relay.cpu(), cpu, strict=True)]
        self.cpu = sum(used) / count
        self.busiest_node = max(used) / count
        self.thread = max((relay.threads() - threads).values(), default=math.nan) / count
        self.rig = (self.rig_cpu() - rig) / count
        self.peak = max(self.peak, relay.memory())
        self.each = {name: (getattr(ledger, name) - counted[name]) / count for name in COUNTERS}
        batch = self.messages[first:self.sent]
        wrong = sum(m.copies != (0 if m.refusal else 1) for m in batch) if self.delivers else 0
        if is_checked and (wrong or self.each["faulty"]):
            raise RuntimeError(f"{wrong} messages did not arrive once; "
                               f"{self.each['faulty']:.1%} came unsigned or without TLS")
        return batch

    def rig_cpu(self) -> float:
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        return ended.ru_utime + ended.ru_stime + cpu_of(self.hosts.pid) + cpu_of(self.dns.pid or 0)
