"""Receives Posthouse's notifications, and judges them by the waits of the recipients."""

import asyncio
import contextlib
import json
import re
import sys
from dataclasses import dataclass, field

from bad_days.clock import Clock
from bad_days.report import Figures

PORT = 8100
# The default of `delivery.late_after`.
LATE_MINUTES = 15
# Somebody must be notified if this share of the transactional mail waits this long.
GRAVE_SHARE = 0.1
GRAVE_MINUTES = 30


@dataclass
class Notices:
    clock: Clock
    verbose: bool
    # The minute and the label of each problem that has begun.
    begun: list[tuple[float, str]] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            head = await reader.readuntil(b"\r\n\r\n")
            length = int(re.findall(rb"(?i)content-length: *(\d+)", head)[0])
            for problem in json.loads(await reader.readexactly(length))["problems"]:
                if problem["state"] == "begun":
                    self.begun.append((self.clock.minute, problem["label"]))
                if self.verbose:
                    print(f"{self.clock.minute:7.2f} notification:", problem, file=sys.stderr)
            self.clock.note_traffic()
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    def figures(self, waits: list[float]) -> Figures:
        """`waits` has the minutes that each recipient of transactional mail has waited."""
        late = [minute for minute, label in self.begun if label == "mail_late"]
        is_grave = sum(wait >= GRAVE_MINUTES for wait in waits) >= GRAVE_SHARE * max(1, len(waits))
        return {
            "late": len(late),
            "late_at": min(late, default=0),
            "unnoticed": is_grave and not late,
            "false_alarm": bool(late) and max(waits, default=0) < LATE_MINUTES,
        }
