"""How pytest runs any test: its program, selection, order, isolation, time limit and summary."""

import contextlib
import os
import signal
import threading
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from kit import releases
from kit.builds import is_optimized
from kit.network import SKIP_REASON, can_isolate, own_network
from kit.system import ROOT

BUILDS = [ROOT / ".build" / folder / "posthouse"
          for folder in ("debug", "unoptimized/release", "release")]
# It only ends a test that hangs: none needs a fifth of it.
TIME_LIMIT_SECONDS = 1200


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("posthouse")
    group.addoption("--program", metavar="PATH", default=os.environ.get("POSTHOUSE_BINARY"),
                    help="the program to test; write --program=PATH. Default: POSTHOUSE_BINARY, "
                         "or the newest of the debug, unoptimized and release builds")
    group.addoption("--without-program", action="store_true",
                    help="do not look for the program, since only unit tests run")
    group.addoption("--long", action="store_true", help="also run the long tests")
    group.addoption("--measure", action="store_true",
                    help="run only the measurements of cost and speed, one at a time")
    group.addoption("--progress", metavar="FILE", type=Path,
                    help="omit the tests that this file lists, and add those that pass; "
                         "write --progress=FILE")
    group.addoption("--conftest-in", help="see .pytest.ini")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.progress:
        config.pluginmanager.register(Progress(config))
    if config.option.durations is not None:
        config.pluginmanager.register(CPUTimes())


class CPUTimes:
    """With --durations, lists the tests that have used the most CPU time.

    The time includes each process that its parent has waited for.
    """

    def __init__(self) -> None:
        self.seconds_before = 0.0
        self.seconds_by_test: Counter[str] = Counter()

    @staticmethod
    def seconds_so_far() -> float:
        times = os.times()
        return times.user + times.system + times.children_user + times.children_system

    def pytest_runtest_logstart(self) -> None:
        self.seconds_before = self.seconds_so_far()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo) -> None:
        if call.when == "teardown":
            item.user_properties.append(("CPU", self.seconds_so_far() - self.seconds_before))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.seconds_by_test[report.nodeid] += dict(report.user_properties).get("CPU", 0)

    def pytest_terminal_summary(self, terminalreporter, config: pytest.Config) -> None:
        terminalreporter.section(f"most CPU time, of {self.seconds_by_test.total():.0f} s")
        for test, seconds in self.seconds_by_test.most_common(config.option.durations or None):
            terminalreporter.write_line(f"{seconds:.2f}s CPU      {test}")


class Progress:
    """Records the tests that pass, so that an interrupted run can continue."""

    def __init__(self, config: pytest.Config) -> None:
        self.path = config.option.progress.resolve()
        # A worker of xdist sends its reports to the main process, which records them.
        self.records = not hasattr(config, "workerinput")
        self.earlier = set(self.path.read_text().splitlines()) if self.path.exists() else set()
        self.unsuccessful: set[str] = set()

    def pytest_report_header(self) -> str:
        return f"omitted: {len(self.earlier)} tests that have passed earlier"

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if item.nodeid not in self.earlier]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed:
            self.unsuccessful.add(report.nodeid)
        if self.records and report.when == "teardown" and report.nodeid not in self.unsuccessful:
            with self.path.open("a") as file:
                file.write(f"{report.nodeid}\n")

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self.earlier and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK


def program(config: pytest.Config) -> str:
    """The absolute path of the program under test."""
    if given := config.getoption("program"):
        if not os.path.isfile(given) or not os.access(given, os.X_OK):
            raise pytest.UsageError(f"{given} is not a program")
        return os.path.abspath(given)
    if built := [path for path in BUILDS if path.exists()]:
        return str(max(built, key=os.path.getmtime))
    raise pytest.UsageError("There is no program to test. Build one with "
                            "`Deploy/swift unoptimized`, or give --program=PATH.")


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    options = session.config.option
    if options.measure and getattr(options, "numprocesses", None):
        raise pytest.UsageError("Measurements run alone: leave out -n.")
    if not options.collectonly and not options.without_program:
        options.program = program(session.config)
        if options.measure and not is_optimized(options.program):
            raise pytest.UsageError(f"{options.program} is unoptimized, so it cannot be measured.")


def pytest_report_header(config: pytest.Config) -> list[str]:
    return [f"program: {config.option.program}"] if config.option.program else []


def is_named(item: pytest.Item) -> bool:
    """Whether the command line has its node id, with or without the parameters."""
    ids = (argument.partition("::") for argument in item.config.args)
    return any(name in (item.name, item.name.partition("[")[0])
               and Path(path).resolve() == item.path.resolve() for path, _, name in ids)


def is_wanted(item: pytest.Item) -> bool:
    options = item.config.option
    if is_named(item):
        return True
    if item.get_closest_marker("measurement"):
        return options.measure
    return not options.measure and (options.long or not item.get_closest_marker("long"))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = sorted(filter(is_wanted, items), key=lambda item: (
        not item.get_closest_marker("long"), not item.get_closest_marker("slow")))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> object:
    """Deals out single tests. The default would give one worker a row of the slowest."""
    from xdist.scheduler import LoadGroupScheduling

    return LoadGroupScheduling(config, log) if config.option.dist == "load" else None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol() -> Iterator[None]:
    with own_network() if can_isolate() else contextlib.nullcontext():
        yield


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    if item.get_closest_marker("own_network") and not can_isolate():
        pytest.skip(SKIP_REASON)
    for marker in item.iter_markers("release"):
        if not os.access(releases.program(marker.args[0]), os.X_OK):
            pytest.skip(f"needs release {marker.args[0]} from Tests/EndToEnd/releases/build")


def time_limit_seconds(item: pytest.Item) -> int:
    """0 stands for no limit."""
    if marker := item.get_closest_marker("time_limit"):
        return marker.args[0]
    is_long = item.get_closest_marker("long") or item.get_closest_marker("measurement")
    return 0 if is_long else TIME_LIMIT_SECONDS


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    seconds = time_limit_seconds(item)
    # Only the main thread gets signals, and xdist before 3.6 does not promise to use that one.
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"still running after {seconds} s"))
        signal.alarm(seconds)
    yield
    signal.alarm(0)


def pytest_terminal_summary(terminalreporter, exitstatus: int) -> None:
    """Names what was skipped, and prints the properties "figure" and "checks" of the tests."""
    write = terminalreporter.write_line
    stats = terminalreporter.stats
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        write("No test was selected. With -n, pytest does not report a wrong path or name.")
        write("Swift tests need Tests/run --all, long tests --long, and measurements --measure.")
    for report in stats.get("skipped", []):
        write(f"skipped: {report.nodeid}: {report.longrepr[2].removeprefix('Skipped: ')}")
    checks = 0
    # The reports of setups and teardowns have no category.
    for report in stats.get("", []):
        if report.when != "teardown":
            continue
        lines = [line for line in report.capstdout.splitlines() if line.startswith("skipped part:")]
        lines += [value for name, value in report.user_properties if name == "figure"]
        if lines:
            write("\n    ".join([report.nodeid, *lines]))
        checks += sum(value for name, value in report.user_properties if name == "checks")
    if checks:
        write(f"{checks} checks were made by the end-to-end tests")
