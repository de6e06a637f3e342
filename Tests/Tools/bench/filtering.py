"""filtering - accepting mail through a milter: Posthouse and Postfix with the same one."""

import os
import shutil
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from systems import SESSIONS, memory, source

MODES = {"all": "every stage", "end": "only the end"}
CONNECTIONS = {"kept": True, "new": False}


class Milter:
    """accept.c, on a Unix socket: over TCP, delayed acknowledgements would slow Postfix down."""

    def __init__(self, base: str, mode: str) -> None:
        self.address = f"unix:{base}/milter.socket"
        self.process = subprocess.Popen([f"{base}/accept", self.address, mode], bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.messages()  # It answers once it listens.

    def messages(self, releases: bool = False) -> int:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(b"rc" if releases else b"c")
        return int(self.process.stdout.readline())

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


def build(base: str) -> None:
    if shutil.which("gcc") is None:
        sys.exit("bench: gcc is missing: apt-get install gcc")
    if not os.path.exists("/usr/include/libmilter/mfapi.h"):
        sys.exit("bench: libmilter is missing: apt-get install libmilter-dev")
    subprocess.run(["gcc", "-O2", "-Wall", "-Werror", "-o", f"{base}/accept",
                    f"{os.path.dirname(__file__)}/accept.c", "-lmilter", "-pthread"], check=True)


def start(bench: Any, name: str, mode: str) -> tuple[Any, Milter]:
    milter = Milter(bench.base, mode)
    bench.running.append(milter)
    system = bench.system(name)
    if name == "postfix":
        with open(f"{system.config}/main.cf", "a") as f:
            f.write(f"smtpd_milters = {milter.address}\n")
    else:
        with open(f"{system.folder}/posthouse.toml", "a") as f:
            f.write(f'[[filter]]\nname = "accept"\naddress = "{milter.address}"\ntimeout = "1m"\n')
    system.start()
    return system, milter


def measure(bench: Any, work: str, name: str, mode: str, kept: bool) -> None:
    system, milter = start(bench, name, mode)
    source(system.port, SESSIONS, kept=kept)
    count, before = bench.counts(name, 3000), system.cpu()
    bench.note(work, name, count / source(system.port, count, kept=kept))
    bench.note(work, name + " cpu", (system.cpu() - before) / count)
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
    cells = [f"{name} {found[name]:.0f}/s, {found[name + ' cpu'] * 1e6:.0f} us" for name in names]
    if len(names) == 2:
        cells.append(f"{found['posthouse'] / found['postfix']:.1f} x (owed 4)")
    print(f"{work}: {'; '.join(cells)}", flush=True)


def waiting(bench: Any) -> None:
    """The milter answers only when all messages have reached their end."""
    count, size = (20, 2_000_000) if bench.options.quick else (200, 49_000_000)
    work = f"{count} x {size // 1_000_000} MB at once"
    system = bench.system("posthouse")
    system.start()
    source(system.port, count, size=size, sessions=count)
    plain = memory(system.process.pid, "VmHWM")
    bench.end(system)

    system, milter = start(bench, "posthouse", "hold")
    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(source, system.port, count, size=size, sessions=count)
        # smtp-source gives up if a reply takes five minutes.
        while milter.messages() < count and not sending.done():
            time.sleep(0.05)
        resident = memory(system.process.pid, "VmRSS")
        seen = milter.messages(releases=True)
        sending.result()
    if seen != count:
        raise RuntimeError(f"only {seen} of {count} messages waited at the milter")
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
