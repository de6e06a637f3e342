"""The rig fails a test whose node crashes, whose metric is missing, or that gets other mail.

Each faulty test runs in a pytest of its own, so that the way to its verdict is tested too.
"""

import contextlib
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kit.next_host import NextHost
from kit.rig import Rig
from kit.system import LOOPBACK, ROOT

VERDICTS = {
    "crash_before_a_restart": "node a crashed with exit code -9",
    "crash_at_shutdown": "node a crashed with exit code 134",
    "prefix_of_a_metric": "there is no metric posthouse_build",
    "unused_metric": "there is no metric posthouse_api_connections_cut_total",
    "unknown_family": "there is no metric posthouse_nonsense",
    "unknown_label": 'there is no metric posthouse_warnings{color="red"}',
    "other_mail": "no other mail, found ['stray@far.test']",
    "mail_at_another_host": "no other mail, found ['stray@far.test']",
    "mail_in_a_maildir": "no other mail, found ['stray@far.test']",
}
DIES_ON_SIGTERM = """#!/bin/sh
trap 'kill $!; wait; exit 134' TERM
'{program}' "$@" &
wait
"""


class LenientRig(Rig):
    leaves_mail_queued = True

    def finish(self) -> None:
        """Checks nothing."""


def faulty_crash_before_a_restart(rig: LenientRig) -> None:
    """Only a kill by the rig itself is expected."""
    rig.start()
    rig.relay.daemon.process.send_signal(signal.SIGKILL)
    rig.relay.daemon.process.wait()
    rig.relay.restart()


def faulty_crash_at_shutdown(rig: LenientRig) -> None:
    wrapper = rig.folder / "wrapper"
    wrapper.write_text(DIES_ON_SIGTERM.format(program=rig.program))
    wrapper.chmod(0o700)
    rig.relay.program = str(wrapper)
    rig.start()


def faulty_prefix_of_a_metric(rig: Rig) -> None:
    rig.start()
    assert rig.relay.metric("build_info") == 1
    rig.relay.metric("build")


def faulty_unused_metric(rig: Rig) -> None:
    rig.start()
    rig.relay.metric("api_connections_cut_total")


def faulty_unknown_family(rig: Rig) -> None:
    rig.start()
    assert rig.relay.metric('api_connections_cut_total{reason="slow"}', may_be_unused=True) == 0
    rig.relay.metric("nonsense", may_be_unused=True)


def faulty_unknown_label(rig: Rig) -> None:
    rig.start()
    rig.relay.metric('warnings{color="red"}', may_be_unused=True)


def faulty_other_mail(rig: LenientRig) -> None:
    rig.start()
    rig.expect_mail("wanted@far.test")
    rig.relay.send("wanted@far.test", "stray@far.test")
    rig.wait_until_empty()


def faulty_mail_at_another_host(rig: Rig) -> None:
    other = rig.enter_context(contextlib.closing(NextHost()))
    rig.relay.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{other.port}"
    rig.host.expected.add("stray@far.test")
    rig.start()
    rig.relay.send("stray@far.test")


def faulty_mail_in_a_maildir(rig: Rig) -> None:
    (rig.folder / "inbox/new").mkdir(parents=True)
    rig.relay.settings["route"] = [{"domains": ["*"], "via": f"maildir:{rig.folder}/inbox"}]
    rig.start()
    rig.relay.send("stray@far.test")


def test_faulty_tests_fail(program: str, tmp_path: Path) -> None:
    ended = subprocess.run(
        [sys.executable, "-m", "pytest", __file__, f"--program={program}", "--color=no", "-rN",
         "-o", "python_functions=faulty_*", "-o", f"cache_dir={tmp_path}"],
        cwd=ROOT, capture_output=True, text=True)
    parts = re.split(r"(?m)^_+ faulty_(\w+) _+$", ended.stdout)
    reports = dict(zip(parts[1::2], parts[2::2], strict=True))
    assert reports.keys() == VERDICTS.keys(), ended.stdout + ended.stderr
    for name, verdict in VERDICTS.items():
        assert verdict in reports[name]


@pytest.mark.parametrize("guard", ["conclude", "crashes", "check_no_other_mail"])
def test_no_rig_replaces_a_guard(guard: str) -> None:
    with pytest.raises(TypeError, match=guard):
        type("CarelessRig", (Rig,), {guard: lambda _: None})
