"""An SMTP server with STARTTLS that records what it is told."""

import dataclasses
import enum
import itertools
import socket
import ssl

from certificates import Certificate
from system import Listener

UNKNOWN_USER = "unknown"


class TLS(enum.Enum):
    WORKS = "works"
    ABSENT = "absent"
    REFUSED = "refused"
    BROKEN = "broken"


FAULTY_TLS = (TLS.ABSENT, TLS.REFUSED, TLS.BROKEN)


@dataclasses.dataclass
class Session:
    is_open: bool = True
    is_encrypted: bool = False
    sni: str | None = None
    recipients: list[str] = dataclasses.field(default_factory=list)
    # By recipient.
    messages: dict[str, bytes] = dataclasses.field(default_factory=dict)


class MailHost:
    def __init__(self, name: str, address: str, port: int, certificate: Certificate,
                 tls: TLS) -> None:
        self.name = name
        self.address = address
        self.certificate = certificate
        self.tls = tls
        self.sessions: list[Session] = []
        self.listener = Listener(address, port, self._serve)

    def _serve(self, connection: socket.socket) -> None:
        session = Session()
        self.sessions.append(session)
        try:
            connection.sendall(f"220 {self.name} ESMTP\r\n".encode())
            if self._converse(connection, session):
                self._start_tls(connection, session)
        finally:
            session.is_open = False

    def _start_tls(self, connection: socket.socket, session: Session) -> None:
        def note_name(_socket: ssl.SSLSocket, name: str | None, _context: object) -> None:
            session.sni = name

        connection.sendall(b"220 2.0.0 go ahead\r\n")
        if self.tls is TLS.BROKEN:
            connection.recv(16_384)
            connection.sendall(b"this is not a handshake\r\n")
            return
        context = self.certificate.server_context()
        context.sni_callback = note_name
        with context.wrap_socket(connection, server_side=True) as encrypted:
            session.is_encrypted = True
            self._converse(encrypted, session)

    def _converse(self, connection: socket.socket, session: Session) -> bool:
        """Answers commands. Returns whether a handshake follows."""
        offers_tls = self.tls is not TLS.ABSENT and not session.is_encrypted
        with connection.makefile("rb") as stream:
            for line in stream:
                reply = "250 2.0.0 ok"
                match line.upper().split()[0]:
                    case b"EHLO":
                        extension = "250-STARTTLS\r\n" if offers_tls else ""
                        reply = f"250-{self.name}\r\n{extension}250 8BITMIME"
                    case b"STARTTLS":
                        if offers_tls and self.tls is not TLS.REFUSED:
                            return True
                        reply = "454 4.7.0 not available"
                    case b"RCPT":
                        session.recipients.append(line.decode().split("<")[1].split(">")[0])
                        if session.recipients[-1].startswith(f"{UNKNOWN_USER}@"):
                            reply = "550 5.1.1 no such user"
                    case b"DATA":
                        connection.sendall(b"354 go ahead\r\n")
                        lines = itertools.takewhile(lambda text: text != b".\r\n", stream)
                        session.messages[session.recipients[-1]] = b"".join(lines)
                    case b"QUIT":
                        connection.sendall(b"221 2.0.0 bye\r\n")
                        break
                connection.sendall(f"{reply}\r\n".encode())
        return False
