"""Runs groups of cases side by side, each on a rig of its own."""

import argparse
import os
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from filter_rig import Rig

PARALLEL_GROUPS = 5
LOG_LINES_AFTER_ERROR = 30
Group = Callable[[Rig], None]


def run_group(name: str, group: Group, program: str, is_verbose: bool) -> bool:
    start = time.monotonic()
    with Rig(program) as rig:
        try:
            group(rig)
            rig.finish()
        except Exception:
            rig.failures += [traceback.format_exc(), *rig.transcript()[-LOG_LINES_AFTER_ERROR:]]
        result = "FAILED" if rig.failures else "ok"
        lines = [f"{result:6} {time.monotonic() - start:3.0f} s  {name}: {rig.checks} checks"]
        lines += rig.failures + (rig.transcript() if is_verbose else [])
    print("\n    ".join(lines) + "\n", end="", flush=True)
    return not rig.failures


def main(description: str, groups: dict[str, Group]) -> int:
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("group", nargs="?", choices=groups)
    parser.add_argument("--verbose", action="store_true")
    arguments = parser.parse_args()
    with ThreadPoolExecutor(PARALLEL_GROUPS) as pool:
        runs = [pool.submit(run_group, name, groups[name], arguments.program, arguments.verbose)
                for name in ([arguments.group] if arguments.group else groups)]
    return 0 if all(run.result() for run in runs) else 1
