"""report - the tables of real-mail, and its summary."""

import math
import statistics

# By table, row and relay: a value for each round.
Results = dict[str, dict[str, dict[str, list[float]]]]
CPU = "CPU per message, µs"
RATE = "messages/s end to end"
BUSIEST_NODE, BUSIEST_THREAD = "CPU of the busiest node, µs", "CPU of the busiest thread, µs"
LARGEST_SHARE, WORKERS_SHARE = "largest share of deliveries, %", "workers' share of deliveries, %"
HANDSHAKES, QUERIES = "full handshakes per message", "DNS queries per message"
FAR_RATE = "messages/s to one provider"
ALLOWANCE = "allowance that is used, %"


def title(part: str, nodes: int) -> str:
    return f"{part}, {nodes} node{'s' * (nodes > 1)}"


def median(results: Results, table: str, row: str, name: str = "Posthouse") -> float:
    """Not a number if the run has left it out."""
    return statistics.median(results.get(table, {}).get(row, {}).get(name, [math.nan]))


def ratio(above: float, below: float) -> float:
    return above / below if below else math.nan


def lead(results: Results, table: str, row: str, rival: str) -> float:
    """Above 1 if Posthouse is better."""
    ours, theirs = median(results, table, row), median(results, table, row, rival)
    is_gain = "messages/s" in row or row in (WORKERS_SHARE, ALLOWANCE)
    return ratio(ours, theirs) if is_gain else ratio(theirs, ours)


def cell(value: float) -> str:
    if math.isnan(value):
        return f"{'-':>11}"
    digits = 0 if value >= 100 or value == int(value) else 1 if value >= 10 else 2
    return f"{value:11,.{digits}f}"


def tables(results: Results) -> None:
    for table, rows in results.items():
        names = list(next(iter(rows.values())))
        heads = names + ["ratio"] * (len(names) - 1)
        print(f"\n{table:<44}" + "".join(f"{head:>11}" for head in heads))
        for row in rows:
            values = [median(results, table, row, name) for name in names]
            values += [lead(results, table, row, rival) for rival in names[1:]]
            print(f"  {row:<42}" + "".join(map(cell, values)))


def summary(results: Results, rival: str) -> None:
    one, three, nine = (title("burst", nodes) for nodes in (1, 3, 9))
    steady, submit = title("steady", 1), title("submit", 1)
    floor = median(results, "floor", "a message, with a tenth of a handshake", "µs")
    busiest = [median(results, table, BUSIEST_NODE) for table in (nine, three)]
    rows = {
        "burst, one node: CPU per message in floors": median(results, one, CPU) / floor,
        f"its rate against {rival}": lead(results, one, "messages/s end to end", rival),
        "burst, three nodes: CPU in floors": median(results, three, CPU) / floor,
        "the busiest node's CPU per message, nine nodes against three": ratio(*busiest),
        f"steady: CPU, {rival} against ours": lead(results, steady, CPU, rival),
        f"steady: 250 until arrival, p99, {rival} against ours":
            lead(results, steady, "250 until arrival, p99, ms", rival),
        f"TLS and AUTH for each message: rate against {rival}":
            lead(results, submit, "SMTP, TLS and AUTH for each: messages/s", rival),
        "round trips per message in a burst": median(results, one, "round trips per message"),
        "connections that carry no message, %":
            median(results, one, "connections that carried nothing, %"),
    }
    print("\nsummary (--nodes 1 3 9 fills all rows)")
    for row, value in rows.items():
        print(f"  {row:<64}{cell(value)}")


def scale_figures(results: Results, nodes: int, name: str) -> dict[str, float]:
    def figure(scene: str, row: str, size: int = nodes, relay: str = name) -> float:
        return median(results, title(scene, size), row, relay)

    def busiest(scene: str, other_scene: str, size: int) -> float:
        return ratio(figure(scene, BUSIEST_NODE), figure(other_scene, BUSIEST_NODE, size))

    return {
        **{f"one provider: the rate of {size} nodes against one":
           ratio(figure("addresses", FAR_RATE, size), figure("addresses", FAR_RATE, 1))
           for size in (3, nodes)},
        f"all mail through one node: {LARGEST_SHARE}": figure("one-node", LARGEST_SHARE),
        "there, the busiest node's CPU against a single node's": busiest("one-node", "even", 1),
        f"one newsletter: {LARGEST_SHARE}": figure("newsletter", LARGEST_SHARE),
        "there, the busiest node's CPU against that of a single node":
            busiest("newsletter", "newsletter", 1),
        "a backlog: the share of the added nodes, %": figure("backlog", WORKERS_SHARE),
        "a backlog on one node: connections against new mail's":
            ratio(*(figure(scene, "connections per message", 1) for scene in ("backlog", "even"))),
        f"a pool, one client connection: {ALLOWANCE}": figure("pool", ALLOWANCE),
        f"even load: {QUERIES}": figure("even", QUERIES),
        f"even load: {HANDSHAKES}": figure("even", HANDSHAKES),
        "even load: the busiest node against the busiest of three": busiest("even", "even", 3),
        **{f"{title('even load', size)}: CPU against the other program":
           ratio(figure("even", CPU, size), figure("even", CPU, size, "other")) for size in (1, 3)},
    }


def scale_summary(results: Results, nodes: int, names: list[str]) -> None:
    columns = [scale_figures(results, nodes, name) for name in names]
    print(f"\n{title('summary of scale', nodes):<66}" + "".join(f"{name:>11}" for name in names))
    for row in columns[0]:
        print(f"  {row:<64}" + "".join(cell(column[row]) for column in columns))
