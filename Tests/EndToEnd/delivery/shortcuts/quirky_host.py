"""A next host with BDAT and TLS sessions, and with the faults that real servers have in them."""

import collections
import contextlib
import enum
import io
import socket
import ssl
from collections.abc import Sequence
from typing import BinaryIO

from kit.certificates import Certificate
from kit.next_host import NextHost, Script, Session, read_content, say, take_chunk

EXTENSIONS = ("8BITMIME", "PIPELINING", "CHUNKING")
# The TLS extensions session_ticket and pre_shared_key.
TICKET_EXTENSIONS = (35, 41)
UNEXPECTED_MESSAGE_ALERT = bytes([21, 3, 3, 0, 2, 2, 10])


class Quirk(enum.Enum):
    LACKS_BDAT = enum.auto()
    READS_REFUSED_CHUNK_AS_COMMANDS = enum.auto()
    ANSWERS_CHUNK_TWICE = enum.auto()
    GIVES_ONE_TICKET = enum.auto()
    IGNORES_TICKETS = enum.auto()
    ALERTS_AT_TICKET = enum.auto()
    CLOSES_WHEN_RESUMED = enum.auto()
    HANGS_AT_TICKET = enum.auto()


class HangUp(OSError):
    """A script raises it to close the connection without a reply."""


class QuirkyHost(NextHost):
    def __init__(self, address: str, port: int, name: str, certificate: Certificate, *,
                 quirk: Quirk | None = None, script: Script | None = None,
                 extensions: Sequence[str] = EXTENSIONS) -> None:
        self.quirk, self.tls_context = quirk, certificate.server_context()
        # Each is "full", "resumed", or "declined" if a ticket was offered in vain.
        self.handshakes: list[str] = []
        # DATA and BDAT, by the transaction's last recipient.
        self.verbs: dict[str, list[str]] = collections.defaultdict(list)
        super().__init__(address, port, name=name, script=script, extensions=extensions,
                         certificate=certificate)

    def limit_window(self, size_bytes: int) -> None:
        self._listener.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, size_bytes)

    def _start_tls(self, session: Session) -> None:
        say(session, "220 2.0.0 go ahead")
        has_ticket = offers_ticket(session.connection.recv(16_384, socket.MSG_PEEK))
        if has_ticket and self.quirk is Quirk.ALERTS_AT_TICKET:
            self.handshakes.append("declined")
            session.connection.sendall(UNEXPECTED_MESSAGE_ALERT)
            return
        if has_ticket and self.quirk is Quirk.HANGS_AT_TICKET:
            self.handshakes.append("declined")
            while session.connection.recv(16_384):
                pass
            return
        if self.quirk is Quirk.IGNORES_TICKETS:
            former, self.tls_context = self.tls_context, self.certificate.server_context()
            self.tls_context.maximum_version = former.maximum_version
        if self.quirk is Quirk.GIVES_ONE_TICKET:
            self.tls_context.num_tickets = 0 if has_ticket else 1
        with self._lock:
            session.connection = tls = self.tls_context.wrap_socket(
                session.connection, server_side=True, do_handshake_on_connect=False)
        tls.do_handshake()
        session.is_encrypted = True
        self.handshakes.append(
            "resumed" if tls.session_reused else "declined" if has_ticket else "full")
        if not (tls.session_reused and self.quirk is Quirk.CLOSES_WHEN_RESUMED):
            self._converse(session)

    def _converse(self, session: Session) -> bool:
        with session.connection.makefile("rb") as stream:
            for line in stream:
                if line == b"STARTTLS\r\n":
                    return True
                # Like a server that buffers its replies, it finishes what a dead client has sent.
                with contextlib.suppress(ConnectionError, ssl.SSLError):
                    if not self._obey(line.decode(errors="replace").strip(), session, stream):
                        break
        return False

    def _obey(self, line: str, session: Session, stream: BinaryIO) -> bool:
        """Returns whether the session goes on."""
        verb, _, rest = line.partition(" ")
        verb, address = verb.upper(), rest.partition("<")[2].partition(">")[0]
        if verb in ("DATA", "BDAT"):
            self.verbs[session.recipient].append(verb)
        match verb:
            case "EHLO" | "LHLO":
                session.end_transaction()
                session.helo = rest
                lines = self.name, *self.extensions, *["STARTTLS"] * (not session.is_encrypted)
                say(session, "".join(f"250-{text}\r\n" for text in lines) + "250 HELP")
            case "MAIL" if not session.is_in_transaction:
                session.sender, session.recipients = address, []
                return self._answer("mail", session)
            case "RCPT":
                session.recipient = address
                if session.is_in_transaction:
                    return self._answer("rcpt", session)
                say(session, "503 5.5.1 no sender")
            case "DATA" if session.recipients:
                say(session, "354 go ahead")
                session.content = read_content(stream)
                return self._answer("dot", session)
            case "DATA":
                say(session, "503 5.5.1 no recipient")
            case "BDAT" if self.quirk is not Quirk.LACKS_BDAT:
                return self._take_chunk(rest, session, stream)
            case "RSET":
                session.end_transaction()
                say(session, "250 2.0.0 ok")
            case "QUIT":
                say(session, "221 2.0.0 bye")
                return False
            case _:
                say(session, "500 5.5.2 unknown command")
        return True

    def _take_chunk(self, arguments: str, session: Session, stream: BinaryIO) -> bool:
        if not session.recipients and self.quirk is Quirk.READS_REFUSED_CHUNK_AS_COMMANDS:
            say(session, "503 5.5.1 no recipient")
            return True
        if not take_chunk(session, arguments, stream):
            return True
        goes_on = self._answer("dot", session)
        if self.quirk is Quirk.ANSWERS_CHUNK_TWICE:
            say(session, "250 2.0.0 ok")
        return goes_on


def offers_ticket(client_hello: bytes) -> bool:
    """RFC 8446 §4.1.2."""
    def vector(length_bytes: int) -> bytes:
        return stream.read(int.from_bytes(stream.read(length_bytes)))

    # After the headers, the version and the random bytes: session id, ciphers and compression.
    stream = io.BytesIO(client_hello[43:])
    for length_bytes in (1, 2, 1):
        vector(length_bytes)
    stream = io.BytesIO(vector(2))
    while kind := stream.read(2):
        if vector(2) and int.from_bytes(kind) in TICKET_EXTENSIONS:
            return True
    return False
