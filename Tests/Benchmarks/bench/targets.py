"""targets - small mail, a cluster's costs and failover, in one table, with Postfix beside it."""

import statistics
from typing import Any

import cluster
from systems import SESSIONS

ONE_NODE = (
    "accept 4 KB, new connections",
    "accept 4 KB, kept connections",
    "relay 4 KB, new connections",
    "relay 4 KB, kept connections",
    "accept 100 KB, random",
)
LOOP = "the leader's loop for mail of others"
RELEASE = "as a share of the other program"
BURST = 2000


def leaders_loop(bench: Any) -> None:
    """Nine nodes, and the leader has no clients. The others share SESSIONS, or each has as many."""
    nine = bench.cluster(names=cluster.ALL_NAMES, voters=3)
    nine.start()
    nine.source(SESSIONS, True)
    leader, count = nine.leader(), bench.counts("cluster", 2000)
    others = [node for node in nine.nodes if node is not leader]
    for _ in range(bench.options.rounds):
        for sessions in (SESSIONS // len(others), SESSIONS):
            before = leader.loop_cpu()
            nine.source(count, True, to=others, sessions=sessions)
            bench.note(LOOP, str(sessions), (leader.loop_cpu() - before) / count)
    if nine.leader() is not leader:
        raise RuntimeError("the leader has changed during the measurement")
    bench.end(nine)


def share_of_release(bench: Any, work: str) -> None:
    """Both programs run side by side, and take turns in short bursts."""
    shape = {"names": cluster.ALL_NAMES, "voters": 3} if work == "loop" else {}
    pair = [cluster.Cluster(binary, bench.base, **shape)
            for binary in (bench.options.binary, bench.options.against)]
    bench.running += pair
    for system in pair:
        system.start()
        system.source(10 * SESSIONS, True)

    def cost(system: cluster.Cluster) -> float:
        leader = system.leader()
        others = [node for node in system.nodes if node is not leader]
        clock, to = (leader.loop_cpu, others) if work == "loop" else (system.cpu, None)
        before = clock()
        system.source(BURST, True, to=to)
        return clock() - before

    for number in range(4 * bench.options.rounds):
        costs = {side: cost(pair[side]) for side in (number % 2, 1 - number % 2)}
        bench.note(RELEASE, work, costs[0] / costs[1])
        bench.note(RELEASE, f"{work}: release", costs[1] / BURST)
    for system in pair:
        bench.end(system)


def run(bench: Any) -> None:
    bench.rates()
    for work, how in cluster.WORK:
        for number in range(bench.options.rounds):
            for name in ("cluster", "postfix")[::-1 if number % 2 else 1]:
                bench.one(f"three nodes: {work}", name, bench.counts(name, 3000),
                          how.get("relay", False), True, None)
    leaders_loop(bench)
    for work in ("three nodes", "loop") if bench.options.against else ():
        share_of_release(bench, work)
    cluster.peer_traffic(bench)
    cluster.leader_deaths(bench, bench.options.kills)
    cluster.node_deaths(bench, bench.options.kills)


def line(work: str, cells: tuple[str, ...]) -> None:
    print(f"{work:56}" + "".join(f"{cell:>11}" for cell in cells))


def table(results: dict[str, dict[str, list[float]]]) -> None:
    def median(work: str, name: str) -> float:
        return statistics.median(results[work][name])

    def cost(work: str, value: float, unit: str) -> None:
        line(work, (f"{value:.3g} {unit}",))

    def share(work: str) -> None:
        if RELEASE in results:
            took = median(RELEASE, f"{work}: release") * 1e6
            cost(f"  {RELEASE}, which takes {took:.0f} us", median(RELEASE, work) * 100, "%")

    print()
    line("work", ("Posthouse", "Postfix", "ratio", "CPU", "of Postfix"))
    for prefix, ours, names in (("", "posthouse", ONE_NODE),
                                ("three nodes: ", "cluster", [name for name, _ in cluster.WORK])):
        for name in names:
            work = prefix + name
            rates = [median(work, system) for system in (ours, "postfix")]
            cpus = [f"{median(work, f'{system} cpu') * 1e6:.0f} us" for system in (ours, "postfix")]
            ratio = rates[0] / rates[1]
            line(work, (*(f"{rate:.0f}/s" for rate in rates), f"{ratio:.2f}", *cpus))
            if ours == "posthouse" and "new connections" in work:
                most = 1 / median(work, "posthouse source cpu")
                line("  the most that smtp-source can send, by its CPU",
                     (f"{most:.0f}/s", "", f"{most / rates[1]:.2f}"))
    cpu = median("three nodes: accept 4 KB, kept connections", "cluster cpu")
    cost("three nodes: CPU to accept a message", cpu * 1e6, "us")
    share("three nodes")
    for sessions in results[LOOP]:
        cost(f"{LOOP}, 8 x {sessions} sessions", median(LOOP, sessions) * 1e6, "us")
    share("loop")
    for work in (cluster.DEATHS[0], cluster.DEATHS[2]):
        cost(f"{work}, p99", cluster.quantile(results[work]["seconds"], 0.99), "s")
    cost(cluster.TRAFFIC, median(cluster.TRAFFIC, "bytes") / cluster.TEXT_BYTES * 100, "%")
