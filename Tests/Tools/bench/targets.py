"""targets - every figure that has a target, in one run and one table, with Postfix beside it."""

import statistics
from typing import Any

import cluster
from systems import SESSIONS

# Ratios to Postfix, at least: the target, and the aim beyond it.
ONE_NODE = {
    "accept 4 KB, new connections": (6, 7),
    "accept 4 KB, kept connections": (10, 14),
    "relay 4 KB, new connections": (8, 10),
    "relay 4 KB, kept connections": (13, 16),
    "accept 100 KB, random": (3.5, 4.5),
}
THREE_NODES = {
    "accept 4 KB, kept connections": (4.5, 6),
    "relay 4 KB, kept connections": (6, 8),
}
LOOP = "the leader's loop for mail of others"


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


def run(bench: Any) -> None:
    bench.rates()
    for work, how in cluster.WORK:
        for number in range(bench.options.rounds):
            for name in ("cluster", "postfix")[::-1 if number % 2 else 1]:
                bench.one(f"three nodes: {work}", name, bench.counts(name, 3000),
                          how.get("relay", False), True, None)
    leaders_loop(bench)
    cluster.peer_traffic(bench)
    cluster.leader_deaths(bench, bench.options.kills)
    cluster.node_deaths(bench, bench.options.kills)


def line(work: str, cells: tuple[str, ...], verdict: str) -> None:
    print(f"{work:56}" + "".join(f"{cell:>11}" for cell in cells) + f"  {verdict}".rstrip())


def table(results: dict[str, dict[str, list[float]]]) -> None:
    def median(work: str, name: str) -> float:
        return statistics.median(results[work][name])

    def cost(work: str, value: float, unit: str, most: float, aim: float) -> None:
        cells = (f"{value:.3g} {unit}", "", "", "", "", f"{most}", f"{aim}")
        line(work, cells, "met" if value <= most else "missed")

    print()
    line("work", ("Posthouse", "Postfix", "ratio", "CPU", "of Postfix", "target", "aim"), "")
    for prefix, ours, targets in (("", "posthouse", ONE_NODE),
                                  ("three nodes: ", "cluster", THREE_NODES)):
        for name, (least, aim) in targets.items():
            work = prefix + name
            rates = [median(work, system) for system in (ours, "postfix")]
            cpus = [f"{median(work, f'{system} cpu') * 1e6:.0f} us" for system in (ours, "postfix")]
            ratio = rates[0] / rates[1]
            line(work, (*(f"{rate:.0f}/s" for rate in rates), f"{ratio:.1f}", *cpus,
                        f"{least}", f"{aim}"), "met" if ratio >= least else "missed")
    cpu = median("three nodes: accept 4 KB, kept connections", "cluster cpu")
    cost("three nodes: CPU to accept a message", cpu * 1e6, "us", 180, 120)
    for sessions in results[LOOP]:
        cost(f"{LOOP}, 8 x {sessions} sessions", median(LOOP, sessions) * 1e6, "us", 60, 30)
    for work, most, aim in ((cluster.DEATHS[0], 0.6, 0.4), (cluster.DEATHS[2], 7, 5)):
        cost(f"{work}, p99", cluster.quantile(results[work]["seconds"], 0.99), "s", most, aim)
    cost(cluster.TRAFFIC, median(cluster.TRAFFIC, "bytes") / cluster.TEXT_BYTES * 100, "%", 60, 50)
