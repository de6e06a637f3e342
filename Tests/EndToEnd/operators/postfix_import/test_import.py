"""A real Postfix and its import answer and route alike, but for what a grave note announces.

Without --postfix=FOLDER, the configurations in `relays` are compared. Each of their grave notes
must announce one kind of difference, and that must occur. -v -rP also lists those differences.
"""

import collections
import json
from pathlib import Path

import pytest

from kit.node import Table
from kit.system import need, run_isolated

RELAYS = Path(__file__).resolve().with_name("relays")
LINES_SHOWN = 8


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    folders = metafunc.config.getoption("postfix") or sorted(RELAYS.iterdir())
    metafunc.parametrize("folder", [one.resolve() for one in folders], ids=lambda one: one.name)


def grouped(differences: list[list[str]]) -> list[str]:
    groups = collections.defaultdict(list)
    for probe, outcome in differences:
        groups[outcome].append(probe)
    return [f"{found[0]} (and {len(found) - 1} more) - {outcome}"
            for outcome, found in groups.items()]


def report(result: Table, is_verbose: bool) -> str:
    lines = [f"{result['probes']} probes, "
             f"{result['delivered']} of {result['messages']} messages delivered by Postfix, "
             f"{result['bounced']} bounced, {len(result['grave'])} grave notes, "
             f"differences: {len(result['noted'])} noted, {len(result['unnoted'])} not"]
    lines += grouped(result["unnoted"])[:None if is_verbose else LINES_SHOWN]
    lines += [f"note{' (not proven)' * (note in result['unproven'])}: {note}"
              for note in result["grave"]]
    lines += [f"Posthouse's mail waits: {reason}" for reason in result["reasons"]]
    if is_verbose:
        lines += [f"noted: {line}" for line in grouped(result["noted"])]
    return "\n".join(lines)


@pytest.mark.own_network
@pytest.mark.slow
def test_relay(program: str, folder: Path, pytestconfig: pytest.Config) -> None:
    need({"postfix": "postfix"})
    result = json.loads(run_isolated("operators.postfix_import.comparison", program, str(folder)))
    print(report(result, pytestconfig.option.verbose > 0))
    assert not result["unnoted"]
    if folder.parent == RELAYS:
        assert not result["unproven"]
        assert result["delivered"]
        assert result["bounced"]
