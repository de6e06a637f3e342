"""Runs the checkers of one planted bug until one of them finds it.

A checker is one of these:

    simulate, simulate-node [OPTION...]   the simulator, with one seed after the other
    explore [OPTION...]                   all states of one message's copies, with these faults
    TARGET.SUITE                          a suite of unit tests

A run finds the bug if it fails with the bug and passes without it. The second run is the control.
"""

import os
import re
import subprocess
from pathlib import Path

from planting import Bug, HuntFailure

# A seed of whole nodes takes seconds, so the next checker gets its turn after this many seeds.
FIRST_SEEDS = 5
SEEDS_MAX = {"simulate": 5000, "simulate-node": 300}
# A bug may cause an endless loop. A limit on CPU time does not depend on the machine's load.
CPU_SECONDS_MAX = 600
NO_FAULTS = ("--bodies --acceptors 1 --states-max 1500000 "
             "--crashes 0 --wipes 0 --repairs 0 --cuts 0 --leaders 0")
FINDING = re.compile(r"^(?:seed \d+.*?: )?(.*(?:VIOLATION|recorded an issue|Fatal error).*)", re.M)


def planned_runs(bug: Bug, last_finder: str | None, seeds: int | None) -> list[str]:
    """The run that has found the bug before comes first, if it still belongs to a checker."""
    first = []
    later = []
    for checker in bug.checkers:
        if last_finder and last_finder.partition(" --seed ")[0] == checker:
            first.insert(0, last_finder)
        runs = [checker]
        if usual := SEEDS_MAX.get(checker.split()[0]):
            runs = [f"{checker} --seed {seed}" for seed in range(seeds or usual)]
        first += runs[:FIRST_SEEDS]
        later += runs[FIRST_SEEDS:]
    return list(dict.fromkeys(first + later))


def execute(run: str, tools: Path, bug_name: str) -> subprocess.CompletedProcess[str]:
    program, *options = run.split()
    if program == "explore":
        options = NO_FAULTS.split() + options
    elif program not in SEEDS_MAX:
        program = "posthousePackageTests.xctest"
        options = ["--testing-library", "swift-testing", "--filter", f"^{re.escape(run)}/"]
    return subprocess.run(
        ["prlimit", f"--cpu={CPU_SECONDS_MAX}", "--core=0", tools / program, *options],
        env=os.environ | {"PLANTED_BUG": bug_name, "SWIFT_BACKTRACE": "enable=no"},
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")


def summary(ended: subprocess.CompletedProcess[str]) -> str:
    finding = FINDING.search(ended.stdout)
    line = finding[1] if finding else ended.stdout.strip().rpartition("\n")[2]
    return f"status {ended.returncode}: {line[:160]}"


def find(bug: Bug, runs: list[str], tools: Path) -> tuple[str, str]:
    """Returns the run that has found the bug, and what that run has reported."""
    for run in runs:
        if (ended := execute(run, tools, bug.name)).returncode == 0:
            continue
        control = run
        if run.startswith("explore"):
            # The control needs to search only as deep as the violation lay.
            control += f" --depth {ended.stdout.count(' in all') + 1}"
        if (clean := execute(control, tools, "")).returncode != 0:
            raise HuntFailure(f"`{control}` also fails without the bug, with {summary(clean)}")
        return run, summary(ended)
    raise HuntFailure(f"none of {len(runs)} runs has found it")
