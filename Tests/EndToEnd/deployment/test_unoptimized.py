"""An unoptimized program says so, and neither a package nor a benchmark accepts it."""

import subprocess

import pytest

from kit.builds import is_optimized
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, ROOT

BENCHMARKS = "Tests/Benchmarks/bench"


def test_the_program_names_its_build(rig: Rig) -> None:
    folders = {"unoptimized": False, "debug": False, "release": True, "production": True}
    folder = rig.program.partition("/.build/")[2].partition("/")[0]
    optimized = is_optimized(rig.program)
    if folder in folders:
        rig.equal("an optimized program", optimized, folders[folder])
    rig.relay.settings["node"]["log"] = "error"
    rig.start()
    rig.equal("the log's warning", "unoptimized" in rig.relay.daemon.lines[0], not optimized)
    checks = rig.relay.ask("doctor")["checks"]
    rig.equal("the doctor's findings",
              [check["level"] for check in checks if "unoptimized" in check["text"]],
              [] if optimized else ["warning"])


@pytest.mark.parametrize("command", [
    "Deploy/deb/build --binary", f"{BENCHMARKS}/bench --binary", f"{BENCHMARKS}/neighbours",
    f"{BENCHMARKS}/one-connection", f"{BENCHMARKS}/real-mail", f"{BENCHMARKS}/sick-node",
    f"{BENCHMARKS}/large-settings", "Tests/Benchmarks/corpus/corpus"])
def test_refusal(tmp_path, command: str) -> None:
    program = tmp_path / "posthouse"
    program.write_text("#!/bin/sh\necho 'posthouse 0.8.0 (unoptimized)'\n")
    program.chmod(0o755)
    ended = subprocess.run([*command.split(), program], cwd=ROOT, capture_output=True, text=True,
                           timeout=PATIENCE_SECONDS)
    assert ended.returncode != 0
    assert f"{program} is unoptimized" in ended.stderr
