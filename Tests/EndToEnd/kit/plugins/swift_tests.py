"""With --swift-tests, pytest also runs the suites of a Swift test program.

The suites run in many processes. In a single one, tests that compute would occupy Swift's threads,
and tests that wait for a socket would miss their time limits. A crash would hide all other results.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path

import pytest

from kit.system import PORTS, ROOT

# A start of the program costs half a second of CPU. The suites of these targets wait for nothing,
# so each target shares one process, unless -k may select among its suites.
COMPUTING_TARGETS = {
    "DKIMTests", "FeedbackTests", "MailPolicyTests", "MailQueueTests", "MilterTests",
    "PeerProtocolTests", "PrimitivesTests", "RaftSimulatorTests", "RaftTests", "ReplicationTests",
    "ReportReaderTests", "SESTests", "SMTPTests", "SettingsTests", "SpoolTests", "TablesTests",
    "ThrottleTests", "TidyTests",
}
# Each of these targets also shares one process. Some of their tests wait with a time limit, so
# the tests run one after another. In all other targets, each suite has its own process.
SERIAL_TARGETS = {
    "CLITests", "DeliveryTests", "DemoTests", "HTTPServerTests", "HistoryTests", "NetworkingTests",
    "OpenSSLTests", "OperationsTests", "ReceptionTests", "StorageTests", "TenantsTests",
}
# Targets and suites that start first.
SLOW = {
    "AllocationTests", "BodyRepairTests", "ClusterLedgerTests", "MailQueueTests", "RaftTests",
    "ReplicationTests", "SMTPTests", "SettingsTests", "SimulatedClusterTests", "StoredReleaseTests",
    "UpgradeTests",
}
# Variables that lengthen a test, such as POSTHOUSE_CLUSTER_MINUTES.
SIZE_VARIABLE = re.compile(r"POSTHOUSE_\w+_(ROUNDS|MINUTES)")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("posthouse").addoption(
        "--swift-tests", metavar="PATH", type=os.path.abspath,
        help="also run the suites of this .xctest program; write --swift-tests=PATH")


def command(config: pytest.Config) -> list[str]:
    return [config.option.swift_tests, "--testing-library", "swift-testing"]


class SwiftSuite(pytest.Item):
    """The Swift tests whose ids begin with `prefix`."""

    def __init__(self, *, prefix: str, tests: list[str], **arguments) -> None:
        super().__init__(**arguments)
        self.prefix = prefix
        self.tests = tests
        self.user_properties.append(("swift listed", len(tests)))
        if self.name.rpartition(".")[2] in SLOW:
            self.add_marker("slow")
        if self.config.option.long or any(map(SIZE_VARIABLE.fullmatch, os.environ)):
            self.add_marker(pytest.mark.time_limit(0))

    def runtest(self) -> None:
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as stream:
            if status := self.run_program(stream.name):
                pytest.fail(f"the Swift tests ended with status {status}", pytrace=False)
            events = [json.loads(line)["payload"] for line in stream]
        skipped = self.messages(events, "testSkipped")
        passed = self.messages(events, "testEnded").keys() - skipped.keys()
        if missing := set(self.tests) - passed - skipped.keys():
            pytest.fail("\n".join(["These tests did not run:", *sorted(missing)]), pytrace=False)
        self.user_properties.append(("swift passed", len(passed)))
        self.user_properties += [("swift skipped", text) for text in skipped.values()]

    def run_program(self, event_path: str) -> int:
        """Its output goes where pytest captures it. Nothing that it starts outlives it."""
        environment = os.environ | {"POSTHOUSE_BINARY": self.config.option.program or "",
                                    "POSTHOUSE_FIRST_PORT": str(PORTS.start)}
        if self.config.option.long:
            environment["POSTHOUSE_LONG"] = "1"
        arguments = ["--filter", "^" + re.escape(self.prefix),
                     "--event-stream-version", "0", "--event-stream-output-path", event_path]
        if self.name in SERIAL_TARGETS:
            arguments.append("--no-parallel")
        else:
            arguments += ["--experimental-maximum-parallelization-width", "3"]
        with subprocess.Popen(command(self.config) + arguments, cwd=ROOT, env=environment,
                              stdin=subprocess.DEVNULL, stderr=1, process_group=0) as process:
            try:
                return process.wait()
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def messages(self, events: list[dict], kind: str) -> dict[str, str]:
        """The message of each listed test that has an event of this kind."""
        found = {}
        for event in events:
            # The list has a test's place in its file only where two tests have the same name.
            whole = event.get("testID", "")
            test = whole if whole in self.tests else whole.rpartition("/")[0]
            if event["kind"] == kind and test in self.tests:
                found[test] = " ".join(message["text"] for message in event["messages"])
        return found

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.name


def tests_by_prefix(config: pytest.Config) -> dict[str, list[str]]:
    """The id of a test is Target.Suite/function(), perhaps with further suites."""
    listed = subprocess.check_output([*command(config), "--list-tests"], text=True).splitlines()
    if not listed:
        raise pytest.UsageError(f"{config.option.swift_tests} has no tests")
    groups = defaultdict(list)
    for test in sorted(listed):
        match = re.match(r"(\w+)\.(\w+/)*", test)
        is_shared = match[1] in COMPUTING_TARGETS | SERIAL_TARGETS and not config.option.keyword
        groups[f"{match[1]}." if is_shared else match[0]].append(test)
    return groups


def folder_of(target: str) -> Path:
    if target == "ProcessTests":
        return ROOT / "Tests/Process"
    return next(ROOT.glob(f"Tests/*/{target}"), ROOT / "Tests/Unit" / target)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(session: pytest.Session, items: list[pytest.Item]) -> None:
    """Adds the suites of the targets that lie in the folders on the command line."""
    if not session.config.option.swift_tests:
        return
    wanted = [Path(argument).resolve() for argument in session.config.args]
    suites = []
    for prefix, tests in tests_by_prefix(session.config).items():
        target, *names = re.findall(r"\w+", prefix)
        folder = folder_of(target)
        if any(map(folder.is_relative_to, wanted)):
            suites.append(SwiftSuite.from_parent(
                session, prefix=prefix, tests=tests, path=folder,
                name=".".join([target, *names[-1:]]),
                nodeid="::".join([str(folder.relative_to(ROOT)), *names])))
    items[:0] = suites
    session.config.hook.pytest_collectreport(
        report=pytest.CollectReport("Swift", "passed", None, suites))


def pytest_terminal_summary(terminalreporter) -> None:
    """pytest counts a whole process as one test. This counts the Swift tests in them."""
    values = defaultdict(list)
    stats = terminalreporter.stats
    for report in stats.get("passed", []) + stats.get("failed", []):
        for name, value in getattr(report, "user_properties", []):
            values[name].append(value)
            if name == "swift skipped":
                terminalreporter.write_line(f"skipped: {report.nodeid}: {value}")
    if listed := sum(values["swift listed"]):
        passed = sum(values["swift passed"])
        skipped = len(values["swift skipped"])
        terminalreporter.write_line(f"{passed} of {listed} Swift tests passed, {skipped} skipped, "
                                    f"{listed - passed - skipped} in suites that failed")
