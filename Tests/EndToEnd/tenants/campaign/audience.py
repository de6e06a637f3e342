"""A newsletter's readers, and their providers' SMTP servers, which keep no mail."""

import dataclasses
import queue
import random
import socket
import time

ISSUES = 5
PROVIDERS = [f"provider{number}.test" for number in range(50)]
# During this issue, the first provider says that none of its mailboxes exists.
OUTAGE_ISSUE = 2
OK, UNKNOWN = b"250 2.0.0 Ok", b"550 5.1.1 No such user"


@dataclasses.dataclass
class Copy:
    """What a report needs of a message."""

    sender: str
    recipients: list[str]
    content: bytes


@dataclasses.dataclass
class Reader:
    address: str
    # "reads", "refused", "bounces", "complains" or "leaves".
    kind: str = "reads"
    # The last issue before a complaint or an unsubscription.
    last_issue: int = ISSUES
    # Whether the wish comes only when the next issue already waits in the queue.
    is_slow: bool = False
    copy: Copy | None = None
    confirmed_at: float = float("inf")
    issues: set[int] = dataclasses.field(default_factory=set)

    @property
    def is_dead(self) -> bool:
        return self.kind in ("refused", "bounces")


class Audience:
    """15 % are dead, half of them with late bounces, and 1 % complain or leave."""

    def __init__(self, count: int, seed: int) -> None:
        readers = [Reader(f"reader{number}@{PROVIDERS[number % len(PROVIDERS)]}")
                   for number in range(count)]
        self.readers = {reader.address: reader for reader in readers}
        random.Random(seed).shuffle(readers)
        for number in range(count * 15 // 100):
            readers.pop().kind = ("refused", "bounces")[number % 2]
        reachable = [one for one in readers if not one.address.endswith(PROVIDERS[0])]
        for number, reader in enumerate(reachable[:count // 100]):
            reader.kind = ("complains", "leaves")[number % 2]
            reader.is_slow = number % 4 > 1
            reader.last_issue = 1 + number // 4 % (ISSUES - 1)
        # Each issue has left the queue before the next begins.
        self.issue = 0
        self.attempts: list[tuple[Reader, float]] = []
        # What the application must hear of: the kind, the address and the issue.
        self.feedback: set[tuple[str, str, int]] = set()
        self.reactions: queue.Queue[tuple[Reader, Copy] | None] = queue.Queue()

    def _answer(self, reader: Reader) -> bytes:
        if reader.kind == "refused" or (
                self.issue == OUTAGE_ISSUE and reader.address.endswith(PROVIDERS[0])):
            self.feedback.add(("bounced", reader.address, self.issue))
            return UNKNOWN
        is_undecided = time.monotonic() < reader.confirmed_at
        if reader.copy and reader.last_issue < self.issue and is_undecided:
            self.reactions.put((reader, reader.copy))
            return b"451 4.2.0 Greylisted"
        return OK

    def _receive(self, reader: Reader, sender: str, content: bytes) -> None:
        reader.issues.add(self.issue)
        if reader.kind == "bounces":
            self.feedback.add(("bounced", reader.address, self.issue))
            self.reactions.put((reader, Copy(sender, [reader.address], content)))
        elif self.issue == reader.last_issue < ISSUES:
            reader.copy = Copy(sender, [reader.address], content)
            if reader.kind == "complains":
                self.feedback.add(("complained", reader.address, self.issue))
            if not reader.is_slow:
                self.reactions.put((reader, reader.copy))

    def serve(self, connection: socket.socket) -> None:
        """One write answers all that one read has brought."""
        connection.sendall(b"220 mx.test ESMTP\r\n")
        unread, end, sender, began = b"", b"\r\n", "", 0.0
        accepted: list[Reader] = []
        while data := connection.recv(65_536):
            unread += data
            replies = b""
            while end in unread:
                text, _, unread = unread.partition(end)
                reply = OK
                if end != b"\r\n":
                    end = b"\r\n"
                    for reader in accepted:
                        self._receive(reader, sender, text)
                elif text.startswith(b"MAIL"):
                    sender, began, accepted = path(text), time.monotonic(), []
                elif text.startswith(b"RCPT"):
                    reader = self.readers[path(text)]
                    self.attempts.append((reader, began))
                    if (reply := self._answer(reader)) == OK:
                        accepted.append(reader)
                elif text == b"DATA" and accepted:
                    reply, end = b"354 Go on", b"\r\n.\r\n"
                else:
                    reply = {b"EHLO": b"250-mx.test\r\n250-8BITMIME\r\n250 PIPELINING",
                             b"DATA": b"554 5.5.1 No recipients",
                             b"QUIT": b"221 2.0.0 Bye"}.get(text[:4], OK)
                replies += reply + b"\r\n"
            connection.sendall(replies)


def path(command: bytes) -> str:
    return command.partition(b"<")[2].partition(b">")[0].decode()
