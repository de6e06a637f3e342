"""Selects the tests that Tests/basic.toml or Tests/ci.toml lists."""

import tomllib
from pathlib import Path

import pytest

from kit.system import ROOT


def entries_of(name: str) -> list[str]:
    groups = tomllib.loads((ROOT / f"Tests/{name}.toml").read_text())
    return [entry for group in groups.values() for entry in group]


BASIC = entries_of("basic")
BASIC_FILES = {ROOT / "Tests" / entry.partition("::")[0] for entry in BASIC}


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("posthouse")
    group.addoption("--basic", action="store_true", help="run only the tests of Tests/basic.toml")
    group.addoption("--ci", action="store_true", help="run only the tests of Tests/ci.toml")


def is_listed(item: pytest.Item, entries: list[str]) -> bool:
    name = item.nodeid.removeprefix("Tests/")
    return any(name == entry or name.startswith((f"{entry}/", f"{entry}::", f"{entry}["))
               for entry in entries)


def folders_of(items: list[pytest.Item]) -> set[str]:
    return {str(item.path.parent.relative_to(ROOT)) for item in items}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """The other files may import libraries that are not installed."""
    is_other = collection_path.match("test_*.py") and collection_path not in BASIC_FILES
    return True if config.option.basic and is_other else None


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Runs after all other selections, so that it notices a listed test that no longer runs."""
    yield
    if not config.option.basic and not config.option.ci:
        return
    name = "basic" if config.option.basic else "ci"
    entries = entries_of(name)
    faults = [f"{entry} selects no test." for entry in entries
              if not any(is_listed(item, [entry]) for item in items)]
    if config.option.ci:
        listed = BASIC + entries
        covered = folders_of([item for item in items if is_listed(item, listed)])
        faults += [f"No test of {folder} is listed; add the feature's main path."
                   for folder in sorted(folders_of(items) - covered)]
    # CI has run the basic tests already, on the same program.
    done = BASIC if config.option.ci else []
    items[:] = [item for item in items if is_listed(item, entries) and not is_listed(item, done)]
    if faults:
        config.hook.pytest_collectreport(report=pytest.CollectReport(
            f"Tests/{name}.toml", "failed", "\n".join(faults), []))
