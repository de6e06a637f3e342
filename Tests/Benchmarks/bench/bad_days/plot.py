"""Draws the waits and the refused attempts of both relays as SVG, with one row for each scene."""

import math
from dataclasses import dataclass
from typing import Any

from svg import BLUE, GRID, ORANGE, document, text

from bad_days.named import TITLES
from bad_days.report import Figures

# One element of the list that --json writes.
Result = dict[str, Any]

WIDTH, MARGIN, LEFT, RIGHT, TOP = 800, 12, 300, 630, 112
ROW_HEIGHT, LINE_HEIGHT = 26, 17
STRIPE, WARNING = "#f3f5f7", "#a40e26"
SECOND = 1 / 60
TICKS = {SECOND: "≤ 1 s", 10 * SECOND: "10 s", 1: "1 min", 10: "10 min", 60: "1 h", 600: "10 h"}
# Virtual time advances in steps, so a smaller difference between two waits means nothing.
TOLERANCE_SECONDS = 10
WAITS = {"median": "median", "longest": "longest",
         "after": "after the trouble", "others": "unrelated mail"}
FOOTNOTES = (
    "Red notes show missing or repeated mail, and each wait that is more than "
    f"{TOLERANCE_SECONDS} s longer with Posthouse.",
    "Affected mail includes mail sent shortly before and after the trouble. "
    "Waits exclude bounced mail.",
    "Mail that is still queued waits until the end of the run. "
    "Refused attempts include failed connections.")


@dataclass(frozen=True)
class Relay:
    name: str
    colour: str
    # The outline of the marker, as a path that starts at its centre.
    shape: str
    # The vertical distance from the middle of the row, so that no marker hides the other.
    offset: int
    # The right edge of the column of refused attempts.
    column: int

    def wait(self, median: float, longest: float, y: float) -> str:
        """Draws a marker at the median wait, and a line to the longest."""
        return (f'<path d="M{median:.0f} {y}H{longest:.0f}m0 -3v6" fill="none" '
                f'stroke="{self.colour}" stroke-width="1.5"/>'
                f'<path d="M{median:.0f} {y}{self.shape}" fill="{self.colour}"/>')


RELAYS = {
    "posthouse": Relay("Posthouse", BLUE, "m-5 0a5 5 0 1 0 10 0a5 5 0 1 0 -10 0", -5, 728),
    "postfix": Relay("Postfix", ORANGE, "m0 -6l6 6l-6 6l-6 -6z", 5, WIDTH - MARGIN),
}


def place(minutes: float) -> float:
    """Gives the position on the axis, which is the same for all runs."""
    low, high = min(TICKS), max(TICKS)
    share = math.log(min(max(minutes, low), high) / low) / math.log(high / low)
    return LEFT + (RIGHT - LEFT) * share


def duration(minutes: float) -> str:
    return f"{minutes * 60:.0f} s" if minutes < 2 else f"{minutes:.0f} min"


def slower(ours: Figures, theirs: Figures) -> list[str]:
    longer = [f"{name} +{duration(ours[key] - theirs[key])}" for key, name in WAITS.items()
              if ours[key] > theirs[key] + TOLERANCE_SECONDS * SECOND]
    return [f"Posthouse is slower: {', '.join(longer)}"] if longer else []


def notes(result: Result) -> list[str]:
    """Says what the markers do not show, or show too faintly."""
    if result["error"]:
        return ["The scene failed to run"]
    found = []
    for key, relay in RELAYS.items():
        if not (figures := result["figures"].get(key)):
            continue
        if figures["got"] < figures["good"]:
            found.append(f"{relay.name} delivered to only {figures['got']:,} of "
                         f"{figures['good']:,} recipients ({figures['lost']:,} bounced)")
        if figures["twice"]:
            found.append(f"{relay.name} delivered twice to {figures['twice']:,} of "
                         f"{figures['good']:,} recipients")
        if figures["told"] < figures["hopeless"]:
            found.append(f"{relay.name} had bounced {figures['told']:,} of "
                         f"{figures['hopeless']:,} undeliverable recipients by the end of the run")
    if result["figures"].keys() == RELAYS.keys():
        found += slower(result["figures"]["posthouse"], result["figures"]["postfix"])
    return found


def heading() -> list[str]:
    parts = []
    for x, relay in zip((MARGIN + 6, 150), RELAYS.values(), strict=True):
        parts += [relay.wait(x, x + 28, 22), text(x + 36, 26, relay.name, "start", relay.colour),
                  text(relay.column, TOP - 10, relay.name, "end", relay.colour)]
    return [*parts,
            text(LEFT, 26, "The marker is the median wait. The line ends at the longest.", "start"),
            text(LEFT, 44, "Further left is better.", "start"),
            '<g font-weight="bold">',
            text(MARGIN, TOP - 32, "Trouble", "start"),
            text((LEFT + RIGHT) / 2, TOP - 32, "Wait of the affected mail (logarithmic)"),
            text(WIDTH - MARGIN, TOP - 32, "Refused attempts", "end"),
            "</g>"]


def axis(y: int) -> list[str]:
    return [text(place(minutes), y, label) for minutes, label in TICKS.items()]


def row(result: Result, top: int) -> list[str]:
    middle = top + ROW_HEIGHT // 2
    scene: str = result["scene"]
    parts = [text(MARGIN, middle + 4, TITLES.get(scene, scene), "start")]
    measured: dict[str, Figures] = {} if result["error"] else result["figures"]
    if measured and not any(figures["longest"] for figures in measured.values()):
        parts.append(text(LEFT, middle + 4, "No deliverable mail waited", "start"))
    else:
        parts += [f'<path d="M{place(minutes):.0f} {top}v{ROW_HEIGHT}" stroke="{GRID}"/>'
                  for minutes in TICKS]
    for key, figures in measured.items():
        relay = RELAYS[key]
        parts.append(text(relay.column, middle + 4, f"{figures['wasted']:,}", "end", relay.colour))
        # Zero means that there is no wait to report. It must not look like a fast delivery.
        if figures["longest"]:
            parts.append(relay.wait(place(figures["median"]), place(figures["longest"]),
                                    middle + relay.offset))
    return parts


def draw(results: list[Result]) -> str:
    """Takes the results in the form that --json writes."""
    parts = heading() + axis(TOP - 10)
    top = TOP
    for index, result in enumerate(results):
        lines = notes(result)
        height = ROW_HEIGHT + LINE_HEIGHT * len(lines)
        if index % 2 == 0:
            parts.append(f'<rect y="{top}" width="{WIDTH}" height="{height}" fill="{STRIPE}"/>')
        parts += row(result, top)
        parts += [text(2 * MARGIN, top + ROW_HEIGHT + 11 + LINE_HEIGHT * number, line,
                       "start", WARNING) for number, line in enumerate(lines)]
        top += height
    parts += axis(top + 18)
    parts += [text(MARGIN, top + 46 + LINE_HEIGHT * number, line, "start")
              for number, line in enumerate(FOOTNOTES)]
    return document(WIDTH, top + 46 + LINE_HEIGHT * len(FOOTNOTES),
                    "Waits and refused attempts of Posthouse and Postfix on bad days", parts)
