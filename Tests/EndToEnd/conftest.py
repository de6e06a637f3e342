"""The fixtures of the end-to-end tests, and the options that change their sizes."""

import argparse
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from kit import libraries, network
from kit.builds import measurable

pytest_plugins = ["kit.plugins.running", "kit.plugins.swift_tests", "kit.plugins.selections"]

LOG_LINES_AFTER_FAILURE = 30
# A test finds these in `rig.options`. The `defaults` of its rig have the usual values.
SIZES = {
    "accounts": (int, "of the tests with many accounts"),
    "backlog": (int, "accounts: the messages of a newsletter"),
    "domains": (int, "domains: of the tests with many"),
    "events": (int, "history, console: the length of a long history"),
    "examples": (int, "openapi: the requests for each endpoint"),
    "kills": (int, "crashes, history, statistics: how often nodes are killed"),
    "messages": (int, "feedback: of one burst; suppression: of one issue"),
    "minutes": (float, "crashes, history: how long nodes are killed"),
    "nodes": (int, "console: 1 or 3, for test_figures"),
    "objects": (int, "settings: the users and keys of test_many, the entries of large files"),
    "queued": (int, "console: the messages of test_figures"),
    "rate": (float, "history: the messages a second of test_books"),
    "readers": (int, "campaign: of each issue"),
    "rounds": (int, "recovery: of each kind of damage; feedback: of test_cost"),
    "seconds": (int, "console: of each measurement of CPU"),
}
CHOICES = {
    "seed": (int, "repeats the random choices of a test, but not its timing"),
    "against": (measurable, "feedback: another program, for test_cost"),
    "logs": (Path, "crashes: a folder for the nodes' logs and the events"),
    "pictures": (Path, "console: a folder for screenshots"),
}


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("end-to-end tests")
    for name, (kind, meaning) in (SIZES | CHOICES).items():
        group.addoption(f"--{name}", type=kind, help=meaning)
    group.addoption("--files", action="store_true",
                    help="console: serve it from this checkout, so that a change needs no build")
    group.addoption("--without-keys", action="store_true",
                    help="crashes: send JSON without idempotency keys, so that the test must fail")
    group.addoption("--postfix", action="append", type=Path, metavar="FOLDER",
                    help="postfix_import: compare this configuration; may be repeated")


def pytest_configure() -> None:
    libraries.extend_path()
    os.environ["PATH"] += ":/usr/sbin"


def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> object:
    if module_path.name == "__init__.py":
        return None
    return libraries.TolerantModule.from_parent(parent, path=module_path)


@pytest.fixture
def program(pytestconfig: pytest.Config) -> str:
    """The path of the program under test."""
    return pytestconfig.getoption("program")


@pytest.fixture(autouse=True)
def own_environment() -> Iterator[None]:
    """What a test changes in the environment ends with it."""
    with mock.patch.dict(os.environ):
        yield


@pytest.fixture
def rig(request: pytest.FixtureRequest, program: str) -> Iterator[Any]:
    """A new rig of the class that the test names, as in `def test_limit(rig: PaceRig)`."""
    kind = request.function.__annotations__["rig"]
    if kind.needs_own_network and not network.can_isolate():
        pytest.skip(network.SKIP_REASON)
    given = vars(request.config.option)
    if any(given[name] is not None for name in SIZES):
        request.applymarker(pytest.mark.time_limit(0))
    defaults = {name: value for name, value in kind.defaults.items() if given[name] is None}
    with kind(program, argparse.Namespace(**given | defaults)) as made:
        yield made
        properties = request.node.user_properties
        properties.append(("checks", made.checks))
        if given["verbose"] > 0 or request.node.get_closest_marker("measurement"):
            properties += [("figure", line) for line in made.figures]


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs when the test's function has returned. In a teardown, the test would count as passed."""
    if rig := getattr(item, "funcargs", {}).get("rig"):
        rig.conclude()
        if rig.failures:
            pytest.fail("\n".join(rig.failures), pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo) -> None:
    """Adds what the rig knows to the report of a failure. With -v, that has the whole logs."""
    rig = (getattr(item, "funcargs", None) or {}).get("rig")
    is_verbose = item.config.option.verbose > 0
    if not rig or call.when != "call" or not (call.excinfo or is_verbose):
        return
    if call.excinfo and not call.excinfo.errisinstance(pytest.fail.Exception):
        item.add_report_section("call", "failures", "\n".join(rig.failures + rig.crashes()))
    item.add_report_section("call", "figures", "\n".join(rig.figures))
    log = rig.transcript() if is_verbose else rig.transcript()[-LOG_LINES_AFTER_FAILURE:]
    item.add_report_section("call", "nodes' log", "\n".join(log))
