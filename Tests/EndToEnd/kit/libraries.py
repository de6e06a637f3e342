"""Finds the Python libraries that Deploy/setup installs, and explains those that are missing."""

import importlib.machinery
import re
import sys
from collections.abc import Iterable

import pytest

from kit.system import ROOT

DEBIAN = "/usr/lib/python3/dist-packages"
FROM_PYPI = [str(path) for path in ROOT.glob(".build/ses/lib/python3*/site-packages")]


class PinnedBoto:
    """Prefers our version of boto3 to the machine's, without hiding Debian's other libraries."""

    @staticmethod
    def find_spec(name: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        if name not in ("boto3", "botocore", "s3transfer"):
            return None
        return importlib.machinery.PathFinder.find_spec(name, FROM_PYPI)


def extend_path() -> None:
    """Most of Debian's libraries also work with a Python from elsewhere."""
    sys.path += [path for path in (DEBIAN, *FROM_PYPI) if path not in sys.path]
    sys.meta_path.insert(0, PinnedBoto)


class TolerantModule(pytest.Module):
    """A missing library fails the tests of this file when they run, and not the collection."""

    def collect(self) -> Iterable[pytest.Item | pytest.Collector]:
        try:
            return super().collect()
        except self.CollectError as error:
            if not isinstance(error.__cause__, ImportError):
                raise
            message = (f"{sys.executable}: {error.__cause__}. If a library is missing, run "
                       "`sudo Deploy/setup --tests`, and use `/usr/bin/python3 -m pytest`.")
        return [Unimportable.from_parent(self, name=name, message=message)
                for name in re.findall(r"(?m)^def (test_\w+)", self.path.read_text())]


class Unimportable(pytest.Item):
    def __init__(self, *, message: str, **arguments) -> None:
        super().__init__(**arguments)
        self.message = message

    def runtest(self) -> None:
        pytest.fail(self.message, pytrace=False)

    def reportinfo(self) -> tuple[object, int, str]:
        return self.path, 0, self.name
