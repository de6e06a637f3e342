"""steering - the CPU that standing rules and routes cost a message that none of them selects."""

import statistics
from typing import Any

from kit import releases
from pairs import summary
from systems import SESSIONS, Posthouse, Sink

RULES, ROUTES, BURSTS = 64, 1000, 4
NAMES = ("the other build, no rule", "this build, no rule",
         f"this build, {RULES} rules and {ROUTES:,} routes")


def condition(number: int) -> tuple[str, str, str]:
    """Returns a condition of a rule, the matching key of a route, and a value for both."""
    kinds = (("tag", "tags", f"campaign=c{number}"), ("user", "users", f"user{number}"),
             ("client", "clients", f"10.{number // 256}.{number % 256}.0/24"),
             ("list", "lists", f"list{number}"), ("from", "from", f"s{number}@shop.example"),
             ("domain", "domains", f"d{number}.example"),
             ("to", "to", f"r{number}@shop.example"))
    return kinds[number % len(kinds)]


def one_round(bench: Any) -> list[float]:
    """Returns each system's seconds of CPU for one message. The systems take turns."""
    options, sink = bench.options, Sink()
    binaries = (options.against or releases.program("0.7.0"), options.binary, options.binary)
    systems = [Posthouse(binary, bench.base, sink.port) for binary in binaries]
    bench.running += [sink, *systems]
    routes = systems[-1].settings["route"]
    routes[:0] = [{key: [value], "via": routes[0]["via"]}
                  for _, key, value in map(condition, range(ROUTES - 1))]
    for system in systems:
        system.start()
    for name, _, value in map(condition, range(RULES)):
        systems[-1].request("/v1/queue/hold", {"filter": {name: value}, "for_ms": 3_600_000})
    if len(systems[-1].get("/v1/rules")["rules"]) != RULES:
        raise RuntimeError("some rules were refused")
    count = SESSIONS if options.quick else 3000
    for system in systems:
        bench.send(system, min(count, 10 * SESSIONS), True, None)
        bench.drain(system, True)
    before = [system.cpu_seconds() for system in systems]
    for system in (systems + systems[::-1]) * (BURSTS // 2):
        bench.send(system, count, True, None)
        bench.drain(system, True)
    costs = [(system.cpu_seconds() - start) / (count * BURSTS)
             for system, start in zip(systems, before, strict=True)]
    for running in (*systems, sink):
        bench.end(running)
    return costs


def run(bench: Any) -> None:
    rounds = [one_round(bench) for _ in range(max(2, bench.options.rounds))]
    print(f"{'relay 4 KB, kept connections':42}{'CPU':9}{'/ the other':16}/ no rule")
    for place, name in enumerate(NAMES):
        bench.results[name] = {"cpu": [costs[place] for costs in rounds]}
        cpu = f"{statistics.median(bench.results[name]['cpu']) * 1e6:.0f} us"
        ratios = (summary(tuple(costs[place] / costs[base] for costs in rounds))
                  for base in range(place))
        print(f"{name:42}{cpu:9}{'   '.join(ratios)}")
