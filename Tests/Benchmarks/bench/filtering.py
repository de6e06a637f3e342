"""filtering - accepting mail through a milter: Posthouse and Postfix with the same one."""

import os
import shutil
import socketserver
import statistics
import struct
import subprocess
import sys
import threading
from typing import Any

from kit.system import TICKS, stat_fields
from systems import SESSIONS, memory, source

MODES = {"all": "every stage", "end": "only the end"}
CONNECTIONS = {"kept": True, "new": False}
# How long the first message may wait at the milter for the last one.
GATHER_SECONDS = 600


class Milter:
    """accept.c, on a Unix socket: over TCP, delayed acknowledgements would slow Postfix down."""

    def __init__(self, base: str, mode: str) -> None:
        self.address = f"unix:{base}/milter.socket"
        self.process = subprocess.Popen([f"{base}/accept", self.address, mode], bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.messages()  # It answers once it listens.

    def messages(self) -> int:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(b"?")
        return int(self.process.stdout.readline())

    def cpu(self) -> float:
        return sum(map(int, stat_fields(self.process.pid)[11:13])) / TICKS

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


class GatheringMilter(socketserver.ThreadingUnixStreamServer):
    """Gives no last answer until all messages have reached their end.

    This cannot use libmilter: once a few of its threads wait, it serves no other connection.
    """

    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, path: str, barrier: threading.Barrier) -> None:
        super().__init__(path, socketserver.BaseRequestHandler)
        self.barrier = barrier
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: Any, client_address: Any) -> None:
        with request.makefile("rb") as stream:
            while packet := stream.read(int.from_bytes(stream.read(4), "big")):
                command = chr(packet[0])
                if command == "O":
                    request.sendall(struct.pack(">IcIII", 13, b"O", 6, 0, 0))
                if command == "E":
                    self.barrier.wait(GATHER_SECONDS)
                if command in "CHMRTLNBE":
                    request.sendall(struct.pack(">Ic", 1, b"c"))

    def stop(self) -> None:
        self.shutdown()
        self.server_close()


def build(base: str) -> None:
    if shutil.which("gcc") is None:
        sys.exit("bench: gcc is missing: apt-get install gcc")
    if not os.path.exists("/usr/include/libmilter/mfapi.h"):
        sys.exit("bench: libmilter is missing: apt-get install libmilter-dev")
    subprocess.run(["gcc", "-O2", "-Wall", "-Werror", "-o", f"{base}/accept",
                    f"{os.path.dirname(__file__)}/accept.c", "-lmilter", "-pthread"], check=True)


def start(bench: Any, name: str, address: str) -> Any:
    system = bench.system(name)
    if name == "postfix":
        with open(f"{system.config}/main.cf", "a") as f:
            f.write(f"smtpd_milters = {address}\n")
    else:
        system.filters.append({"name": "accept", "address": address, "timeout": "2m"})
    system.start()
    return system


def measure(bench: Any, work: str, name: str, mode: str, kept: bool) -> None:
    milter = Milter(bench.base, mode)
    bench.running.append(milter)
    system = start(bench, name, milter.address)
    source(system.port, SESSIONS, kept=kept)
    count, before = bench.counts(name, 3000), system.cpu()
    bench.note(work, name, count / source(system.port, count, kept=kept))
    bench.note(work, name + " cpu", (system.cpu() - before) / count)
    bench.note(work, name + " milter", milter.cpu() / (SESSIONS + count))
    if milter.messages() != SESSIONS + count:
        raise RuntimeError(f"{name}: the milter saw {milter.messages()} of {SESSIONS + count}")
    bench.end(system)
    bench.end(milter)


def throughput(bench: Any, work: str, mode: str, kept: bool) -> None:
    names = bench.options.systems
    for number in range(bench.options.rounds):
        for name in names if number % 2 == 0 else names[::-1]:
            measure(bench, work, name, mode, kept)
    found = {name: statistics.median(values) for name, values in bench.results[work].items()}
    cells = [f"{name} {found[name]:.0f}/s, {found[name + ' cpu'] * 1e6:.0f} us and "
             f"{found[name + ' milter'] * 1e6:.0f} in the milter" for name in names]
    if len(names) == 2:
        cells.append(f"{found['posthouse'] / found['postfix']:.1f} x (owed 4)")
    print(f"{work}: {'; '.join(cells)}", flush=True)


def waiting(bench: Any) -> None:
    count, size = (20, 2_000_000) if bench.options.quick else (200, 49_000_000)
    work = f"{count} x {size // 1_000_000} MB at once"
    system = bench.system("posthouse")
    system.start()
    source(system.port, count, size=size, sessions=count)
    plain = memory(system.process.pid, "VmHWM")
    bench.end(system)

    samples: list[int] = []
    barrier = threading.Barrier(count, lambda: samples.append(memory(system.process.pid, "VmRSS")))
    milter = GatheringMilter(f"{bench.base}/gathering.socket", barrier)
    bench.running.append(milter)
    system = start(bench, "posthouse", f"unix:{bench.base}/gathering.socket")
    source(system.port, count, size=size, sessions=count)
    if not samples:
        raise RuntimeError("the messages did not all wait at the milter")
    resident = samples[0]
    peak = memory(system.process.pid, "VmHWM")
    bench.end(system)
    bench.end(milter)
    for name, value in (("peak without filter", plain), ("peak", peak), ("waiting", resident)):
        bench.note(work, name, value)
    print(f"memory, {work}: peak {plain / 1e6:.1f} MB without a filter, {peak / 1e6:.1f} MB with "
          f"it, {resident / 1e6:.1f} MB while all wait: "
          f"{(peak - plain) / count / 1e3:+.0f} KB each (owed +64)")


def run(bench: Any) -> None:
    build(bench.base)
    only = bench.options.only or ""
    for mode, wish in MODES.items():
        for kind, kept in CONNECTIONS.items():
            if only in (work := f"accept 4 KB, {kind} connections, {wish}"):
                throughput(bench, work, mode, kept)
    if only in "memory" and "posthouse" in bench.options.systems:
        waiting(bench)
