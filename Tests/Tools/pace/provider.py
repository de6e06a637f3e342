"""A mailbox provider: an SMTP server that answers by a script and counts what it sees."""

import bisect
import dataclasses
import select
import socket
import threading
import time
from collections.abc import Callable, Iterable

from system import Listener, wait_for

USUAL = {"connect": "220 provider.test ESMTP", "mail": "250 2.1.0 ok", "rcpt": "250 2.1.5 ok",
         "dot": "250 2.0.0 ok"}


@dataclasses.dataclass
class Session:
    connection: socket.socket
    source: str
    began: float
    # Sessions from this source when it began, itself included.
    concurrent: int
    ended: float | None = None
    helo: str = ""
    sender: str = ""
    # The one being asked for.
    recipient: str = ""
    recipients: list[str] = dataclasses.field(default_factory=list)
    messages: int = 0


@dataclasses.dataclass(frozen=True)
class Event:
    time: float
    session: Session
    # A key of USUAL.
    stage: str
    reply: str
    recipients: tuple[str, ...]

    @property
    def is_refusal(self) -> bool:
        return self.reply[0] in "45"


# Gives a reply instead of the usual one, or None. It may sleep.
Script = Callable[[str, Session], str | None]


def most_within(times: Iterable[float], seconds: float) -> int:
    """The largest number in any window of that length."""
    row = sorted(times)
    return max((bisect.bisect_left(row, start + seconds) - index
                for index, start in enumerate(row)), default=0)


def slow(seconds: float) -> Script:
    return lambda stage, _: time.sleep(seconds) if stage == "dot" else None


class Provider:
    def __init__(self, address: str, port: int) -> None:
        self.address = address
        self.script: Script = lambda *_: None
        self.sessions: list[Session] = []
        self.events: list[Event] = []
        # The first acceptance for each recipient.
        self.delivered: dict[str, Event] = {}
        self.duplicates = 0
        self._open: list[Session] = []
        self._lock = threading.Lock()
        self.listener = Listener(address, port, self._serve)

    @property
    def peak(self) -> int:
        return max((session.concurrent for session in self.sessions), default=0)

    @property
    def refusals(self) -> list[Event]:
        return [event for event in self.events if event.is_refusal]

    def times(self, stage: str) -> list[float]:
        return [e.time for e in self.events if e.stage == stage and not e.is_refusal]

    def wait_for(self, recipients: Iterable[str]) -> None:
        wanted = set(recipients)
        wait_for(f"{len(wanted)} mails at {self.address}",
                 lambda: all(to in self.delivered for to in wanted))

    def _begin(self, connection: socket.socket) -> Session:
        source = connection.getpeername()[0]
        with self._lock:
            # A session whose client has hung up is over, even if its thread has not yet seen it.
            for other in self._open:
                poll = select.poll()
                poll.register(other.connection, select.POLLRDHUP)
                if other.ended is None and poll.poll(0):
                    other.ended = time.monotonic()
            others = sum(other.source == source and other.ended is None for other in self._open)
            session = Session(connection, source, time.monotonic(), others + 1)
            self._open.append(session)
            self.sessions.append(session)
        return session

    def _serve(self, connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        session = self._begin(connection)
        try:
            if self._answer("connect", session).startswith("2"):
                self._talk(session)
        finally:
            with self._lock:
                session.ended = session.ended or time.monotonic()
                self._open.remove(session)

    def _talk(self, session: Session) -> None:
        with session.connection.makefile("rb") as stream:
            for line in stream:
                address = line.decode().partition("<")[2].partition(">")[0]
                reply = ""
                match line[:4].upper():
                    case b"EHLO":
                        session.helo = line[5:].decode().strip()
                        session.connection.sendall(b"250-provider.test\r\n250 8BITMIME\r\n")
                    case b"MAIL":
                        session.sender, session.recipients = address, []
                        reply = self._answer("mail", session)
                    case b"RCPT":
                        session.recipient = address
                        reply = self._answer("rcpt", session)
                    case b"DATA":
                        session.connection.sendall(b"354 go ahead\r\n")
                        if b".\r\n" not in stream:
                            return
                        reply = self._answer("dot", session)
                    case b"QUIT":
                        session.ended = time.monotonic()
                        session.connection.sendall(b"221 2.0.0 bye\r\n")
                        return
                    case _:
                        session.connection.sendall(b"250 2.0.0 ok\r\n")
                if reply.startswith("421"):
                    return

    def _answer(self, stage: str, session: Session) -> str:
        arrived = time.monotonic()
        reply = self.script(stage, session) or USUAL[stage]
        named = [session.recipient] if stage == "rcpt" else session.recipients
        event = Event(arrived, session, stage, reply, tuple(named))
        with self._lock:
            self.events.append(event)
            if stage == "rcpt" and not event.is_refusal:
                session.recipients.append(session.recipient)
            if stage == "dot" and not event.is_refusal:
                session.messages += 1
                for recipient in event.recipients:
                    self.duplicates += self.delivered.setdefault(recipient, event) is not event
            if reply.startswith("421") or stage == "connect" and event.is_refusal:
                session.ended = time.monotonic()
        session.connection.sendall(f"{reply}\r\n".encode())
        return reply
