"""The generated reference and `posthouse help` say what the program declares."""

import re
import subprocess

import pytest

from kit.system import PATIENCE_SECONDS, ROOT


def ask_for_help(program: str, name: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([program, "help", name], capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS)


def test_the_generated_pages_are_fresh(program: str) -> None:
    subprocess.run([ROOT / "Deploy/site/reference", "--check", program], check=True)


@pytest.mark.parametrize(("name", "texts"), [
    ("relay.allow", ["relay.allow\n", "without authenticating", '"127.0.0.0/8"', "reload"]),
    ("max_message", ["relay.max_message\n"]),
    ("relay", ["relay.allow\n", "relay.domains\n"]),
    ("[cluster]", ["cluster.copies\n"]),
    ("route.fallback.via", ["route.fallback.via\n"]),
    ("no_quorum", ["critical", "start the voters", "(Docs/Guides/Backup.md#without-a-quorum)"]),
    ("source_blocked", ["(Docs/Reference/Status.md#problems-that-a-sender-can-cause)"]),
    ("cluster", ["USAGE: posthouse cluster"]),
    ("user", ["USAGE: posthouse user"]),
    ("status", ["USAGE: posthouse cluster status"]),
])
def test_help_prints_the_entry(program: str, name: str, texts: list[str]) -> None:
    ended = ask_for_help(program, name)
    assert (ended.returncode, ended.stderr) == (0, "")
    assert [text for text in texts if text not in ended.stdout] == []


@pytest.mark.parametrize(("name", "hint"), [
    ("relay.alow", "Did you mean 'relay.allow'?"),
    ("site.rate", "Did you mean 'provider.rate'?"),
    ("site", "Did you mean 'posthouse provider'?"),
    ("no_qourum", "Did you mean 'no_quorum'?"),
    ("qeue", "Did you mean 'posthouse queue'?"),
    ("something.quite_different", "Docs/Reference/Settings.md"),
])
def test_help_gives_a_hint_for_an_unknown_name(program: str, name: str, hint: str) -> None:
    ended = ask_for_help(program, name)
    assert (ended.returncode, ended.stdout) == (64, "")
    assert hint in ended.stderr


def test_no_command_hides_the_help_of_a_problem() -> None:
    reference = ROOT / "Docs/Reference"
    labels = re.findall(r"\[`(\w+)`\]", (reference / "Problems.md").read_text())
    assert labels
    assert [label for label in labels if (reference / f"Commands/{label}.md").exists()] == []
