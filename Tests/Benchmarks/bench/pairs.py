"""pairs - two builds take turns in short bursts, so that a machine's drift hits both alike."""

import math
import statistics
import time
from typing import Any

import cluster
from systems import SESSIONS, Posthouse, Sink

# Bursts for each build in one round; each round has new processes and empty queues.
BURSTS = 4
# Name, messages of a burst, whether it relays, whether connections are kept.
WORK = (
    ("accept 4 KB, new connections", 2000, False, False),
    ("accept 4 KB, kept connections", 4000, False, True),
    ("relay 4 KB, new connections", 2000, True, False),
    ("relay 4 KB, kept connections", 3000, True, True),
    ("accept 100 KB, random", 600, False, False),
)


def one_round(bench: Any, work: tuple[str, int, bool, bool], first: int) -> tuple[float, ...]:
    """Rate, CPU per message and CPU of the leader's process of this build, as ratios to the other."""
    name, count, relay, kept = work
    file = bench.random_file if "random" in name else None
    sink = Sink()
    bench.running.append(sink)
    kind = cluster.Cluster if bench.options.cluster else Posthouse
    systems = [kind(binary, bench.base, sink.port if relay else None)
               for binary in (bench.options.binary, bench.options.against or bench.options.binary)]
    if bench.options.history:
        for node in getattr(systems[1], "nodes", systems[1:]):
            node.settings["history"] = {"enabled": False}
    bench.running += systems
    for side in (first, 1 - first):
        systems[side].start()
        bench.send(systems[side], 10 * SESSIONS, kept, None)
        bench.drain(systems[side], relay)
    measured = systems + [s.leader() if bench.options.cluster else s for s in systems]
    before, seconds = [system.cpu() for system in measured], [0.0, 0.0]
    for side in (first, 1 - first, 1 - first, first) * (BURSTS // 2):
        begin = time.monotonic()
        bench.send(systems[side], count, kept, file)
        bench.drain(systems[side], relay)
        seconds[side] += time.monotonic() - begin
    cpu = [system.cpu() - start for system, start in zip(measured, before)]
    for system in systems + [sink]:
        bench.end(system)
    return seconds[1] / seconds[0], cpu[0] / cpu[1], cpu[2] / cpu[3]


def summary(ratios: tuple[float, ...]) -> str:
    """The geometric mean, and two standard errors."""
    logs = [math.log(ratio) for ratio in ratios]
    error = 2 * statistics.stdev(logs) / math.sqrt(len(logs))
    return f"{math.exp(statistics.mean(logs)):.3f} ± {error:.3f}"


def run(bench: Any) -> None:
    title = "history on / off" if bench.options.history else "this build / the other"
    print(f"{title:34}{'rate':16}{'CPU per message':17}of the leader")
    for work in WORK:
        name, _, _, kept = work
        if (bench.options.only or "") not in name or bench.options.cluster and not kept:
            continue
        rounds = range(max(2, bench.options.rounds))
        rates, cpus, leaders = zip(*(one_round(bench, work, number % 2) for number in rounds))
        bench.results[name] = {"rate": rates, "cpu": cpus, "leader": leaders}
        print(f"{name:34}{summary(rates):16}{summary(cpus):17}{summary(leaders)}", flush=True)
