"""What 100,000 entries or rules cost: to load, in memory, and for each recipient."""

import os
import re
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from kit.node import Table
from kit.rig import Rig
from kit.smtp_client import Client

SIZES = (10, int(os.environ.get("POSTHOUSE_ACCESS_SIZE", "100000")))
TRANSACTIONS, RECIPIENTS = int(os.environ.get("POSTHOUSE_ACCESS_TRANSACTIONS", "2000")), 100


def measure(rig: Rig, name: str, access: list[Table]) -> float:
    """Returns the CPU time for each recipient. No rule matches, so none ends the search early."""
    node = rig.relay
    node.settings["access"] = access
    node.start()
    began, loading = time.monotonic(), node.cpu_seconds()
    commands = ["MAIL FROM:<shop@client.test>",
                *(f"RCPT TO:<r{number}@a.b.outside.test>" for number in range(RECIPIENTS)), "RSET"]
    with Client(node.port) as client:
        client.hello()
        for _ in range(TRANSACTIONS):
            client.send_lines(*commands)
            for _ in commands:
                client.read().must_be(250)
    each = (node.cpu_seconds() - loading) / TRANSACTIONS / RECIPIENTS
    status = Path(f"/proc/{node.daemon.process.pid}/status").read_text()
    now, peak = (int(re.findall(rf"{key}:\s+(\d+)", status)[0]) >> 10 for key in ("VmRSS", "VmHWM"))
    rig.figures.append(
        f"{name}: start {loading:.2f} s of CPU, {now} MiB (peak {peak}), "
        f"{each * 1e6:.2f} us for each recipient, over {time.monotonic() - began:.0f} s")
    node.stop()
    return each


@pytest.mark.measurement
def test_figures(rig: Rig) -> None:
    def in_files(count: int) -> list[Table]:
        addresses, networks = rig.folder / "addresses", rig.folder / "networks"
        addresses.write_text("".join(
            f"{('*@', '*@*.', 'jo@')[n % 3]}spam{n}.example\n" for n in range(count)))
        networks.write_text("".join(
            f"{10 + (n >> 16)}.{n >> 8 & 255}.{n & 255}.0/24\n" for n in range(count)))
        return [{"to_file": str(addresses), "do": "refuse"},
                {"clients_file": str(networks), "do": "refuse"}]

    def as_rules(count: int) -> list[Table]:
        """Each shares one of its conditions with the test's mail."""
        return [{"from": ["shop@client.test" if n % 2 else f"s{n}@client.test"],
                 "to": [f"r{n}@other.test" if n % 2 else "*@*.outside.test"],
                 "do": "refuse", "reply": f"Case {n}"} for n in range(count)]

    measure(rig, "no rules", [])
    shapes: dict[str, Callable[[int], list[Table]]] = {
        "addresses and as many networks": in_files, "rules": as_rules}
    for name, make in shapes.items():
        few, many = (measure(rig, f"{count} {name}", make(count)) for count in SIZES)
        rig.check(f"at most 1.5 times the cost of ten {name}", many <= 1.5 * few, many / few)
