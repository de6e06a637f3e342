"""Reads the list of bugs, and plants all of them in one copy of the sources.

A build takes many minutes, so every bug gets a switch. The switch is on while the environment
variable PLANTED_BUG names the bug. Each file in `bugs` has entries like this one:

    [vote-short-log]
    mistake = "A member votes for a log that lacks entries."
    checkers = ["simulate"]
    [[vote-short-log.edits]]
    file = "Raft/Elections.swift"
    value = "last.isUpToDate(with: self.log.last)"
    becomes = "true"

`file` is the target and the file's name. An edit replaces a `value`, a `statement`, or any `text`.
The replacement of a text must read the switch itself, as the Boolean PLANTED. The replaced code
must occur exactly once in the file, but its line breaks may differ. checking.py describes the
checkers.
"""

import json
import re
import shutil
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
COPIED = ("Sources/**/*", "Tests/**/*", "Deploy/swift", ".swift-version", "Package.swift")
FORMS = {
    "value": "(PLANTED ? {wrong} : {right})",
    "statement": "if PLANTED {{ {wrong} }} else {{ {right} }}",
    "text": "{wrong}",
}
# The name sorts last, because a target's first file decides which C module owns a type.
SWITCH_FILE = "zPlanted.swift"
SWITCH_HEADER = """import Glibc
private let plantedBug: String = getenv("PLANTED_BUG").map { String(cString: $0) } ?? ""
"""
# SwiftPM can build only all tests together, so the copy loses the targets that no checker needs.
MANIFEST_END = """
var huntedTargets = Set<String>(%s)
for _ in package.targets {
    for target in package.targets where huntedTargets.contains(target.name) {
        for case .byNameItem(let name, _) in target.dependencies { huntedTargets.insert(name) }
    }
}
package.targets.removeAll { !huntedTargets.contains($0.name) && $0.type != .plugin }
package.products = []
"""


class HuntFailure(Exception):
    """A bug cannot be planted, or its checkers do not find it."""


@dataclass
class Bug:
    area: str
    name: str
    mistake: str
    checkers: list[str]
    edits: list[dict[str, str]]


def read_bugs() -> list[Bug]:
    bugs = [Bug(path.stem, name, **entry) for path in sorted(HERE.glob("bugs/*.toml"))
            for name, entry in tomllib.loads(path.read_text()).items()]
    names = [bug.name for bug in bugs]
    if repeated := {name for name in names if names.count(name) > 1}:
        raise HuntFailure(f"Several bugs have the name {', '.join(repeated)}.")
    return bugs


def target_folder(target: str) -> Path:
    for top in ("Sources", "Tests"):
        for folder in ROOT.glob(f"{top}/*/{target}"):
            if folder.parent.name != "Process":
                return folder
    raise HuntFailure(f"there is no target {target}")


def apply_edit(source: str, edit: dict[str, str], switch: str) -> str:
    (kind,) = edit.keys() & FORMS.keys()
    places = list(re.finditer(r"\s+".join(map(re.escape, edit[kind].split())), source))
    if len(places) != 1:
        raise HuntFailure(f"`{edit[kind]}` occurs {len(places)} times in {edit['file']}")
    code = FORMS[kind].format(wrong=edit["becomes"], right=places[0][0])
    if "PLANTED" not in code:
        raise HuntFailure(f"the edit of {edit['file']} does not read the switch PLANTED")
    return source[:places[0].start()] + code.replace("PLANTED", switch) + source[places[0].end():]


def plant(bug: Bug, files: dict[Path, str]) -> None:
    switch = "planted_" + bug.name.replace("-", "_")
    declaration = f'let {switch}: Bool = plantedBug == "{bug.name}"\n'
    for edit in bug.edits:
        target, name = edit["file"].split("/")
        folder = target_folder(target)
        if not (path := next(folder.rglob(name), None)):
            raise HuntFailure(f"there is no file {edit['file']}")
        files[path] = apply_edit(files.get(path) or path.read_text(), edit, switch)
        if declaration not in files.setdefault(folder / SWITCH_FILE, SWITCH_HEADER):
            files[folder / SWITCH_FILE] += declaration


def planted_files(bugs: list[Bug]) -> dict[Path, str]:
    """Returns the text of each file that differs from the repository."""
    files: dict[Path, str] = {}
    failures = []
    for bug in bugs:
        try:
            plant(bug, files)
        except HuntFailure as failure:
            failures.append(f"Update {bug.name} in {HERE}/bugs/{bug.area}.toml: {failure}.")
    if failures:
        raise HuntFailure("\n".join(failures))
    targets = sorted({re.split("[ .]", checker)[0] for bug in bugs for checker in bug.checkers})
    manifest = ROOT / "Package.swift"
    return files | {manifest: manifest.read_text() + MANIFEST_END % json.dumps(targets)}


def package_files(root: Path) -> set[Path]:
    return {path.relative_to(root) for pattern in COPIED for path in root.glob(pattern)
            if path.is_file()}


def write_copy(planted: dict[Path, str], copy: Path) -> None:
    """Leaves unchanged files alone, so that they are not compiled again."""
    names = package_files(ROOT) | {path.relative_to(ROOT) for path in planted}
    for name in package_files(copy) - names:
        (copy / name).unlink()
    for name in names:
        original = ROOT / name
        path = copy / name
        content = planted[original].encode() if original in planted else original.read_bytes()
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            if original.exists():
                shutil.copymode(original, path)
