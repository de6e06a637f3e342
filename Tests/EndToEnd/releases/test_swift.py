"""The build scripts with other versions of Swift, for which small scripts stand in."""

import os
import re
import subprocess

from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, ROOT, run

TESTED = (ROOT / ".swift-version").read_text().strip()
# A call of SwiftPM outside a comment.
DIRECT_CALL = re.compile(r"""(?m)^[^#\n]*(?<![\w/.-])swift["', ]+(build|test|run)\b""")


def stand_in(rig: Rig, name: str, script: str) -> None:
    (rig.folder / name).write_text(f"#!/bin/sh\ncd {rig.folder}\n{script}\n")
    (rig.folder / name).chmod(0o755)


def call(rig: Rig, *command: str) -> str:
    return run(ROOT, "env", f"PATH={rig.folder}:{os.environ['PATH']}", *command)


def test_engine(rig: Rig) -> None:
    series = TESTED.rpartition(".")[0]
    lenient = " -Xswiftc -no-warnings-as-errors"
    for version, more in (TESTED, ""), (series, ""), (f"{series}0", lenient), ("9.0.1", lenient):
        stand_in(rig, "swift", f'[ $1 = --version ] && echo "Swift version {version} " || echo $*')
        rig.equal(f"with Swift {version}", call(rig, "Deploy/swift", "run", "tidy", "."),
                  f"run --build-system native{more} tidy .")
    texts = {str(path.relative_to(ROOT)): path.read_text(errors="replace")
             for pattern in (".ci/*", ".github/*/*", "Deploy/**/*", "Tests/**/*")
             for path in ROOT.glob(pattern)
             if path.is_file() and path.suffix not in (".swift", ".pyc", ".xz", ".bin")}
    rig.equal("scripts that build without Deploy/swift",
              [name for name, text in texts.items() if DIRECT_CALL.search(text)], [])
    rig.equal("the versions of Swift's images",
              set(re.findall(r"[ /]swift:([\d.]+)-", "".join(texts.values()))), {TESTED})
    rig.check("that version in the README", TESTED in (ROOT / "README.md").read_text())
    rig.check("exact versions of packages", "from:" not in (ROOT / "Package.swift").read_text())


def test_only_our_own_warnings_are_shown(rig: Rig) -> None:
    stray = "found 2 file(s) which are unhandled; explicitly declare them as resources"
    ours = ["[1/2] Compiling SMTP Reply.swift", f"warning: 'posthouse': {stray}",
            "    /src/Sources/a.txt", "    /src/Sources/b.txt", "/src/A.swift:1:1: error: no type"]
    others = [f"warning: 'swift-log': {stray}", "    /src/.build/checkouts/swift-log/a.txt",
              "    /src/.build/checkouts/swift-log/b.txt",
              "/lib/libFoundationEssentials.a(Data.o):f: warning: the use of `mktemp' is dangerous"]
    (rig.folder / "output").write_text("\n".join([*others, *ours, ""]))
    stand_in(rig, "swift", "cat output; exit 3")
    ended = subprocess.run(
        ["env", f"PATH={rig.folder}:{os.environ['PATH']}", "Deploy/swift", "unoptimized"],
        cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    rig.equal("the messages", ended.stderr.splitlines(), ours)
    rig.equal("the result", (ended.returncode, ended.stdout), (3, ""))


def test_swiftly(rig: Rig) -> None:
    """Its `swift` fails in this repository until the version of .swift-version is installed."""
    stand_in(rig, "swift", f"test -e installed && echo Swift version {TESTED}")
    stand_in(rig, "swiftly", "echo $* >>installed")
    for _ in range(2):
        call(rig, "Deploy/setup")
    rig.equal("one installation", (rig.folder / "installed").read_text(),
              f"install --assume-yes {TESTED}\n")
