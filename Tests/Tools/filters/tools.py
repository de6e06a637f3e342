"""Makes the modules of the neighbouring tools importable, and names missing packages."""

import importlib.util
import os
import shutil
import sys
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[1]
MODULES = {"cryptography": "python3-cryptography", "dkim": "python3-dkim",
           "dns": "python3-dnspython"}


def prepare(programs: dict[str, str]) -> None:
    """Ends the process unless all modules, and these programs of these packages, are there."""
    sys.path += [str(TOOLS / "tls-policy"), str(TOOLS / "bench")]
    os.environ["PATH"] += ":/usr/sbin"
    missing = {name: package for name, package in MODULES.items()
               if importlib.util.find_spec(name) is None}
    missing |= {name: package for name, package in (programs | {"setpriv": "util-linux"}).items()
                if shutil.which(name) is None}
    if missing:
        sys.exit("\n".join(f"{name} is missing: apt-get install {package}"
                           for name, package in missing.items()))
