"""Runs every command that the remedy of a problem names, so that no advice is a wrong command line.

The commands are read from the sources: from the declarations, from the remedies of single
occurrences, and from the steps of `cluster problems`.
"""

import re
import subprocess

import pytest

from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, ROOT

WRONG_COMMAND_LINE, INTERNAL_FAULT = 64, 70
MENTIONS_PROBLEM = re.compile(
    r"StatusReason\(|ProblemKind\(|\[StatusReason\]|extension StatusReason|Document\.Step \{")
INTERPOLATION = re.compile(r"\\\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)")
KNOWN = {command for page in ROOT.glob("Docs/Reference/Commands/*.md")
         for command in re.findall(r"(?m)^#+ posthouse (.+)$", page.read_text())}


def advice_in(source: str) -> list[str]:
    """Returns the texts that follow the program's name, with VALUE for each interpolation."""
    text = re.sub(r"(?m)^\s*//.*", "", source).replace("'<>'", "<>")
    text = text.replace('= "\\(origin) --', '= "--account VALUE --')
    for name, options in re.findall(r'let (\w+) = "(--[^"]*)"', text):
        text = text.replace(f"\\({name})", options)
    text = re.sub(r"--client \\\([^)]*\)", "--client 192.0.2.0/24", text)
    text = re.sub(r"--stream \\\([^)]*\)", "--stream bulk", text)
    text = re.sub(r'\\\(self\.filter\)|"\s*\+ self\.filter', "--domain DOMAIN;", text)
    text = re.sub(r'"\s*\+\s*"|\\\n\s*', "", INTERPOLATION.sub("VALUE", text))
    steps = re.findall(r'Self\(\s*"[^"]*",\s*"([^"]*)"', text)
    return steps + re.findall(r'posthouse (?=([a-z][^"`;,:()\n]*))', text)


def command_of(advice: str) -> tuple[str, ...]:
    """Cuts off the prose that follows a command and its arguments."""
    words = advice.split()
    start = int(words[0] == "help")
    ends = [end for end in range(len(words) + 1) if " ".join(words[start:end]) in KNOWN]
    assert ends, f"there is no command `posthouse {advice}`"
    has_setting = re.match(r"config (set|add \w+\.)", advice)
    end = max(ends) + (2 if has_setting else 0)
    while end < len(words) and (words[end].startswith("--") or words[end].isupper()
                                or words[end - 1].startswith("--")):
        end += 1
    return tuple(words[:end])


def named_commands() -> list[tuple[str, ...]]:
    sources = [path.read_text() for path in (ROOT / "Sources").rglob("*.swift")]
    return sorted({command_of(advice) for source in sources if MENTIONS_PROBLEM.search(source)
                   for advice in advice_in(source)})


def run(rig: Rig, command: tuple[str, ...]) -> subprocess.CompletedProcess[str]:
    """Fills in the placeholders, and points the command at the rig's node."""
    usual = "1" if command[0] == "config" else "shop.test"
    values = {"FILE": str(rig.folder / "seal.key"), "ADDRESS": "jo@shop.test", "ROLE": "read",
              "RATE": "100/h", "KEY": "relay.max_errors"}
    if "--public-address" in command:
        values["ADDRESS"] = "203.0.113.5"
    words = [values.get(word, usual) if re.fullmatch("[A-Z_]+", word) else word
             for word in command]
    if command[0] != "help":
        usage = execute(rig, [*words, "--help"]).stdout
        for option, value in (("--server", rig.relay.url), ("--config", str(rig.relay.path))):
            if f"{option} <" in usage:
                words += [option, value]
    ended = execute(rig, words)
    return execute(rig, [*words, "--yes"]) if "add --yes" in ended.stderr else ended


def execute(rig: Rig, words: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run([rig.program, *words], input="", capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS)


@pytest.mark.slow
def test_every_command_of_a_remedy_runs(rig: Rig) -> None:
    commands = named_commands()
    for expected in ("cluster undrain NODE", "queue retry --all", "cluster finalize --dry-run"):
        rig.check(f"the search to find `{expected}`", tuple(expected.split()) in commands)
    rig.start()
    rig.equal("an incomplete command:", run(rig, ("key", "create")).returncode, WRONG_COMMAND_LINE)
    for command in commands:
        ended = run(rig, command)
        # The node has none of the problems, so a command may well answer that it finds nothing.
        is_understood = ended.returncode >= 0 and ended.returncode not in (
            WRONG_COMMAND_LINE, INTERNAL_FAULT)
        rig.check(f"`posthouse {' '.join(command)}` to run",
                  is_understood or "no terminal for an editor" in ended.stderr, ended.stderr)
