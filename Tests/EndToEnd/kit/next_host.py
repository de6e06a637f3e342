"""The host that mail is relayed to: an SMTP server that answers by a script, and keeps records."""

import base64
import collections
import contextlib
import dataclasses
import enum
import re
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import BinaryIO, ClassVar

from kit.certificates import Certificate
from kit.messages import OURS, split
from kit.system import LOOPBACK, PATIENCE_SECONDS, Listener, free_port, wait_for

# The stages at which a script is asked, with the reply if it gives none.
USUAL = {"connect": "220 {} ESMTP", "mail": "250 2.1.0 ok", "rcpt": "250 2.1.5 ok",
         "dot": "250 2.0.0 ok"}
OUT_OF_ORDER = "503 5.5.1 bad sequence of commands"


class TLS(enum.Enum):
    """What becomes of STARTTLS."""

    WORKS = "works"
    ABSENT = "absent"
    REFUSED = "refused"
    BROKEN = "broken"


@dataclasses.dataclass(eq=False)
class Session:
    connection: socket.socket
    source: str
    began: float
    # Sessions from this source when it began, itself included.
    concurrent: int
    ended: float | None = None
    is_encrypted: bool = False
    is_resumed: bool = False
    sni: str | None = None
    helo: str = ""
    # "user:password" of AUTH PLAIN, which succeeds unless it is in `refused_logins`.
    login: str = ""
    sender: str = ""
    # The one being asked for.
    recipient: str = ""
    # Those accepted in this transaction.
    recipients: list[str] = dataclasses.field(default_factory=list)
    # What has followed the address in RCPT, by recipient.
    parameters: dict[str, str] = dataclasses.field(default_factory=dict)
    # Only at the stage "dot".
    content: bytes = b""
    # From an accepted MAIL until the end of the content, RSET or EHLO.
    is_in_transaction: bool = False
    # What BDAT has brought in this transaction.
    chunks: list[bytes] = dataclasses.field(default_factory=list)
    messages: int = 0

    def end_transaction(self) -> None:
        self.is_in_transaction, self.chunks = False, []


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


@dataclasses.dataclass(frozen=True)
class Mail:
    time: float
    session: Session
    sender: str
    recipients: list[str]
    content: bytes
    # It came by BDAT.
    is_chunked: bool = False

    @property
    def fields(self) -> list[bytes]:
        """The relay's own Received field is cut to its name."""
        return [OURS if re.match(rb"(?s)Received:.*by relay\.test", field) else field
                for field in split(self.content)[0]]

    @property
    def body(self) -> bytes:
        return split(self.content)[1]

    def values(self, name: str) -> list[str]:
        """The values of the header fields with this name, unfolded."""
        fields = (field.decode().partition(":") for field in split(self.content)[0])
        return [" ".join(text.split()) for key, _, text in fields if key.lower() == name.lower()]


# Gives a reply instead of the usual one, or None. It may wait. After 421 the host hangs up.
Script = Callable[[str, Session], str | None]


class NextHost:
    """Listens at once. Without `keeps_records`, only the script sees what arrives.

    With "CHUNKING" among the extensions, it takes BDAT and insists on the order of commands. The
    last chunk is the stage "dot". With `resumes_tls`, its session tickets are good for as long as
    it has the same certificate.
    """

    # All since the current rig began, whoever made them. The rig checks what they have received.
    instances: ClassVar[list["NextHost"]] = []

    def __init__(self, address: str = LOOPBACK, port: int = 0, *, name: str = "next.test",
                 script: Script | None = None, extensions: Sequence[str] = ("8BITMIME",),
                 certificate: Certificate | None = None, tls: TLS = TLS.WORKS,
                 keeps_records: bool = True, resumes_tls: bool = False) -> None:
        self.address, self.port, self.name = address, port or free_port(), name
        self.script: Script = script or (lambda *_: None)
        # The reply to RCPT, by address. It comes before the script.
        self.replies: dict[str, str] = {}
        self.refused_logins: set[str] = set()
        self.login_refusal = "535 5.7.8 wrong password"
        # If set, the reply to DATA in place of 354.
        self.data_refusal = ""
        self.extensions, self.keeps_records = extensions, keeps_records
        self.certificate, self.tls = certificate, tls if certificate else TLS.ABSENT
        self.resumes_tls = resumes_tls
        self._contexts: dict[Certificate, ssl.SSLContext] = {}
        self.sessions: list[Session] = []
        self.events: list[Event] = []
        self.arrivals: list[Mail] = []
        # By recipient: the first arrival, and the number of all.
        self.mails: dict[str, Mail] = {}
        self.copies: collections.Counter[str] = collections.Counter()
        # The recipients whose mail the test has waited for at this host, or has announced.
        self.expected: set[str] = set()
        self._open: list[Session] = []
        self._lock = threading.Lock()
        self._listener = Listener(address, self.port, self._serve)
        NextHost.instances.append(self)

    def close(self) -> None:
        self._listener.close()

    @property
    def duplicates(self) -> int:
        return self.copies.total() - len(self.copies)

    @property
    def peak(self) -> int:
        """The most sessions at once from one source."""
        return max((session.concurrent for session in self.sessions), default=0)

    @property
    def refusals(self) -> list[Event]:
        return [event for event in self.events if event.is_refusal]

    def times(self, stage: str) -> list[float]:
        """When it gave a positive reply at this stage."""
        return [e.time for e in self.events if e.stage == stage and not e.is_refusal]

    def mail_for(self, recipient: str) -> Mail:
        self.expected.add(recipient)
        return wait_for(f"mail for {recipient}", lambda: self.mails.get(recipient))

    def wait_for(self, recipients: Iterable[str]) -> None:
        wanted = set(recipients)
        self.expected |= wanted
        wait_for(f"{len(wanted)} mails at {self.address}",
                 lambda: all(to in self.mails for to in wanted))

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
            if self.keeps_records:
                self.sessions.append(session)
        return session

    def _serve(self, connection: socket.socket) -> None:
        session = self._begin(connection)
        try:
            if self._answer("connect", session) and self._converse(session):
                self._start_tls(session)
        finally:
            with self._lock:
                session.ended = session.ended or time.monotonic()
                self._open.remove(session)
            session.connection.close()

    def _note_name(self, connection: object, name: str | None, _context: object) -> None:
        with self._lock:
            next(one for one in self._open if one.connection is connection).sni = name

    def _start_tls(self, session: Session) -> None:
        say(session, "220 2.0.0 go ahead")
        if self.tls is TLS.BROKEN or not self.certificate:
            session.connection.recv(16_384)
            say(session, "this is not a handshake")
            return
        # Each context has its own ticket keys.
        context = self.certificate.server_context()
        context.sni_callback = self._note_name
        with self._lock:
            if self.resumes_tls:
                context = self._contexts.setdefault(self.certificate, context)
            session.connection = encrypted = context.wrap_socket(
                session.connection, server_side=True, do_handshake_on_connect=False)
        encrypted.do_handshake()
        session.is_encrypted, session.is_resumed = True, bool(encrypted.session_reused)
        self._converse(session)

    def _converse(self, session: Session) -> bool:
        """Answers commands. Returns whether a handshake follows."""
        offers_tls = self.tls is not TLS.ABSENT and not session.is_encrypted
        with session.connection.makefile("rb") as stream:
            for line in stream:
                verb, _, rest = line.decode(errors="replace").strip().partition(" ")
                address = rest.partition("<")[2].rpartition(">")[0]
                stage = None
                match verb.upper():
                    case word if "CHUNKING" in self.extensions and is_out_of_order(word, session):
                        say(session, OUT_OF_ORDER)
                    case "BDAT" if "CHUNKING" in self.extensions:
                        stage = "dot" if take_chunk(session, rest, stream) else None
                    case "BDAT":
                        say(session, "502 5.5.1 not offered")
                    case "RSET":
                        session.end_transaction()
                        say(session, "250 2.0.0 ok")
                    case "EHLO":
                        session.end_transaction()
                        session.helo = rest
                        *lines, last = self.name, *["STARTTLS"] * offers_tls, *self.extensions
                        say(session, "".join(f"250-{text}\r\n" for text in lines) + f"250 {last}")
                    case "STARTTLS" if offers_tls and self.tls is not TLS.REFUSED:
                        return True
                    case "STARTTLS":
                        say(session, "454 4.7.0 not available")
                    case "AUTH":
                        _, *parts = base64.b64decode(rest.split()[-1]).decode().split("\0")
                        session.login = ":".join(parts)
                        is_refused = session.login in self.refused_logins
                        say(session, self.login_refusal if is_refused else "235 2.7.0 ok")
                    case "MAIL":
                        stage, session.sender, session.recipients = "mail", address, []
                    case "RCPT":
                        stage, session.recipient = "rcpt", address
                        session.parameters[address] = rest.rpartition(">")[2].strip()
                    case "DATA" if not session.recipients:
                        say(session, "554 5.5.1 no valid recipients")
                    case "DATA" if self.data_refusal:
                        say(session, self.data_refusal)
                    case "DATA":
                        say(session, "354 go ahead")
                        stage, session.content = "dot", read_content(stream)
                    case "QUIT":
                        session.ended = time.monotonic()
                        say(session, "221 2.0.0 bye")
                        break
                    case _:
                        say(session, "250 2.0.0 ok")
                if stage and not self._answer(stage, session):
                    break
        return False

    def _answer(self, stage: str, session: Session) -> bool:
        """Returns whether the session goes on. The records are complete before the reply."""
        arrived = time.monotonic()
        reply = (stage == "rcpt" and self.replies.get(session.recipient)
                 or self.script(stage, session) or USUAL[stage].format(self.name))
        named = [session.recipient] if stage == "rcpt" else session.recipients
        event = Event(arrived, session, stage, reply, tuple(named))
        is_last = reply.startswith("421") or stage == "connect" and event.is_refusal
        with self._lock:
            if self.keeps_records:
                self._record(event)
            if stage == "rcpt" and not event.is_refusal:
                session.recipients.append(session.recipient)
            session.messages += stage == "dot" and not event.is_refusal
            session.content = b""
            if stage == "mail":
                session.is_in_transaction = not event.is_refusal
            if stage == "dot":
                session.end_transaction()
            if is_last:
                session.ended = time.monotonic()
        say(session, reply)
        return not is_last

    def _record(self, event: Event) -> None:
        self.events.append(event)
        if event.stage != "dot" or event.is_refusal:
            return
        session = event.session
        mail = Mail(event.time, session, session.sender, list(event.recipients), session.content,
                    bool(session.chunks))
        self.arrivals.append(mail)
        self.copies.update(mail.recipients)
        for recipient in mail.recipients:
            self.mails.setdefault(recipient, mail)


@contextlib.contextmanager
def withheld(host: NextHost, stage: str, count: int = 1) -> Iterator[list[Session]]:
    """The next `count` replies at this stage wait for the end of the block."""
    sessions: list[Session] = []
    places, released, script = threading.Semaphore(count), threading.Event(), host.script

    def wait(current: str, session: Session) -> str | None:
        if current == stage and places.acquire(blocking=False):
            sessions.append(session)
            # Longer than any wait within the block, so that one fails first.
            released.wait(2 * PATIENCE_SECONDS)
        return script(current, session)

    host.script = wait
    try:
        yield sessions
    finally:
        host.script = script
        released.set()


def say(session: Session, reply: str) -> None:
    session.connection.sendall(f"{reply}\r\n".encode())


def is_out_of_order(verb: str, session: Session) -> bool:
    if verb in ("RCPT", "DATA"):
        return not session.is_in_transaction or bool(session.chunks)
    return verb == "MAIL" and session.is_in_transaction


def take_chunk(session: Session, arguments: str, stream: BinaryIO) -> bool:
    """Replies, unless the chunk completes the content. A refused one is read too (RFC 3030 §2)."""
    if not (found := re.fullmatch(r"(?i)([0-9]+)( LAST)?", arguments)):
        say(session, "501 5.5.4 bad arguments")
        return False
    chunk = stream.read(int(found[1]))
    if len(chunk) < int(found[1]):
        raise ConnectionResetError("the client left within a chunk")
    if not session.is_in_transaction or not session.recipients:
        say(session, "554 5.5.1 no valid recipients" if session.is_in_transaction else OUT_OF_ORDER)
        return False
    session.chunks.append(chunk)
    if found[2]:
        session.content = b"".join(session.chunks)
    else:
        say(session, f"250 2.0.0 {len(chunk)} octets")
    return bool(found[2])


def read_content(stream: BinaryIO) -> bytes:
    lines = []
    for line in stream:
        if line == b".\r\n":
            return b"".join(lines)
        lines.append(line.removeprefix(b"."))
    raise ConnectionResetError("the client left before the final dot")
