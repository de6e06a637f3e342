"""The programs of earlier releases, which Tests/EndToEnd/releases/build makes."""

import os
from pathlib import Path

from kit.system import ROOT

FOLDER = Path(os.environ.get("POSTHOUSE_RELEASES") or ROOT / ".build/releases")
# Only a long run includes the tests that run these programs. Every run opens their stored data.
LONG_ONLY = ("0.1.0", "0.2.0", "0.3.0")


def program(version: str) -> str:
    return str(FOLDER / version / "posthouse")
