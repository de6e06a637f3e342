"""Reads a node's metrics so that a wrong name fails the test, and is not taken for 0."""

import re

from kit.system import ROOT, Failure

REFERENCE = ROOT / "Docs/Reference/Metrics.md"


def value(series: dict[str, float], name: str, may_be_unused: bool) -> float:
    """That of one series, or for a family's bare name the sum over its labels."""
    found = [number for one, number in series.items() if name in (one, one.partition("{")[0])]
    if not found and not (may_be_unused and is_documented(name)):
        raise Failure(f"there is no metric {name}")
    return sum(found)


def is_documented(name: str) -> bool:
    """Whether the generated reference has this family with these labels."""
    family, _, labels = name.partition("{")
    row = re.search(rf"(?m)^\| `{re.escape(family)}` \| \w+ \|(.*?)\|", REFERENCE.read_text())
    return bool(row) and set(re.findall(r'(\w+)="', labels)) <= set(re.findall(r"\w+", row[1]))
