"""The program of the previous release, which Tests/EndToEnd/releases/build makes."""

import os
from pathlib import Path

from kit.system import ROOT

FOLDER = Path(os.environ.get("POSTHOUSE_RELEASES") or ROOT / ".build/releases")


def program(version: str) -> str:
    return str(FOLDER / version / "posthouse")
