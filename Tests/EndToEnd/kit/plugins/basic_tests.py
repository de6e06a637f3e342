"""Selects or omits the basic tests, which Tests/basic.toml lists."""

import tomllib
from pathlib import Path

import pytest

from kit.system import ROOT

GROUPS = tomllib.loads((ROOT / "Tests/basic.toml").read_text())
ENTRIES = [entry for group in GROUPS.values() for entry in group]
FILES = {ROOT / "Tests" / entry.partition("::")[0] for entry in ENTRIES}


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("posthouse")
    group.addoption("--basic", action="store_true", help="run only the tests of Tests/basic.toml")
    group.addoption("--after-basic", action="store_true",
                    help="omit the tests of Tests/basic.toml, except the crash tests")


def is_listed(item: pytest.Item, entries: list[str]) -> bool:
    name = item.nodeid.removeprefix("Tests/")
    return any(name == entry or name.startswith((f"{entry}::", f"{entry}[")) for entry in entries)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """The other files may import libraries that are not installed."""
    is_other = collection_path.match("test_*.py") and collection_path not in FILES
    return True if config.option.basic and is_other else None


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Runs after all other selections, so that it notices a basic test that no longer runs."""
    yield
    if config.option.basic:
        items[:] = [item for item in items if is_listed(item, ENTRIES)]
        lost = [entry for entry in ENTRIES if not any(is_listed(item, [entry]) for item in items)]
        if lost:
            config.hook.pytest_collectreport(report=pytest.CollectReport(
                "Tests/basic.toml", "failed", f"These entries select no test: {lost}", []))
    elif config.option.after_basic:
        items[:] = [item for item in items
                    if is_listed(item, GROUPS["crashes"]) or not is_listed(item, ENTRIES)]
