"""Records what happens to each recipient, and sums it up."""

import re
import statistics
from dataclasses import dataclass, field

from bad_days.report import Figures
from bad_days.scene import Kind


@dataclass
class Entry:
    kind: Kind
    sent: float
    is_bulk: bool
    queue_id: str = ""
    arrivals: list[float] = field(default_factory=list)
    is_lost: bool = False


class Ledger:
    def __init__(self) -> None:
        self.entries: dict[str, Entry] = {}
        self.waiting: dict[str, Entry] = {}
        self.wasted = 0

    def send(self, address: str, entry: Entry) -> None:
        self.entries[address] = entry
        self.waiting[address] = entry

    def arrive(self, addresses: list[str], minute: float) -> None:
        for address in self.entries.keys() & addresses:
            self.entries[address].arrivals.append(minute)
            self.waiting.pop(address, None)

    def lose(self, address: str) -> None:
        self.entries[address].is_lost = True
        self.waiting.pop(address, None)

    def read_bounce(self, body: str) -> None:
        reports = re.findall(r"(?s)Final-Recipient: rfc822; ?(\S+).*?Action: (\w+)", body)
        for address, action in reports:
            if action == "failed" and address in self.entries:
                self.lose(address)

    def transactional_waits(self, minute: float) -> list[float]:
        """Mail to a few full mailboxes is not late mail, so the user "full" is left out."""
        return [min(one.arrivals or [minute]) - one.sent for to, one in self.entries.items()
                if not one.is_bulk and not one.is_lost and not to.startswith("full")]

    def figures(self, trouble_end: float, minute: float) -> Figures:
        entries = self.entries.values()

        def waits(kind: Kind, since: float = 0) -> list[float]:
            return [max(0, min(one.arrivals or [minute]) - max(one.sent, since)) for one in entries
                    if one.kind == kind and not one.is_lost and one.sent >= 0] or [0]

        good = [one for one in entries if one.kind != "hopeless"]
        return {
            "good": len(good),
            "got": sum(bool(one.arrivals) for one in good),
            "lost": sum(one.is_lost for one in good),
            "twice": sum(len(one.arrivals) > 1 for one in good),
            "median": statistics.median(waits("good")),
            "longest": max(waits("good")),
            "after": max(waits("good", trouble_end)),
            "others": max(waits("other")),
            "wasted": self.wasted,
            "hopeless": len(entries) - len(good),
            "told": sum(one.is_lost for one in entries if one.kind == "hopeless"),
        }
