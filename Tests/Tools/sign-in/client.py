"""An SMTP client that sends exactly what a case tells it to."""

import base64
import socket
import ssl
from dataclasses import dataclass

from system import LOOPBACK, PATIENCE_SECONDS, Failure

HELO = "client.test"
SENDER = "sender@client.test"


def encoded(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def tls_context(version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
    """The relay's own certificate is not under test, so any is accepted."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = context.maximum_version = version
    return context


@dataclass
class Reply:
    code: int
    lines: list[str]

    @property
    def challenge(self) -> str:
        self.must_be(334)
        return base64.b64decode(self.lines[0], validate=True).decode()

    def must_be(self, *codes: int) -> "Reply":
        if self.code not in codes:
            raise Failure(f"expected {' or '.join(map(str, codes))}, got {self}")
        return self


class Client:
    def __init__(self, port: int, address: str, dialogue: list[str]) -> None:
        self.address = address
        self.dialogue = dialogue
        self.socket = socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS, (address, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.unread = b""
        # The keywords of the last reply to EHLO, with their parameters.
        self.extensions: dict[str, list[str]] = {}

    def close(self) -> None:
        self.socket.close()

    def send(self, *lines: str) -> None:
        self.dialogue += [f"{self.address} > {line}" for line in lines]
        self.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def _read_line(self) -> str:
        while b"\r\n" not in self.unread:
            if not (data := self.socket.recv(65_536)):
                raise Failure("the server closed the connection")
            self.unread += data
        line, self.unread = self.unread.split(b"\r\n", 1)
        self.dialogue.append(f"{self.address} < {line.decode()}")
        return line.decode()

    def read(self) -> Reply:
        lines = [self._read_line()]
        while lines[-1][3:4] == "-":
            lines.append(self._read_line())
        return Reply(int(lines[-1][:3]), [line[4:] for line in lines])

    def ask(self, line: str) -> Reply:
        self.send(line)
        return self.read()

    def hello(self) -> None:
        offers = [line.split() for line in self.ask(f"EHLO {HELO}").must_be(250).lines[1:]]
        self.extensions = {words[0]: words[1:] for words in offers}

    @property
    def mechanisms(self) -> set[str]:
        return set(self.extensions.get("AUTH", []))

    def shake_hands(self, context: ssl.SSLContext, session: ssl.SSLSession | None = None) -> None:
        self.socket = context.wrap_socket(self.socket, session=session)

    def start_tls(self, context: ssl.SSLContext, session: ssl.SSLSession | None = None) -> None:
        self.ask("STARTTLS").must_be(220)
        self.shake_hands(context, session)
        self.hello()

    @property
    def tls(self) -> ssl.SSLSocket:
        if not isinstance(self.socket, ssl.SSLSocket):
            raise Failure("the connection has no TLS")
        return self.socket

    def offer(self, recipient: str) -> Reply:
        """Begins a transaction. Returns the refusal of MAIL, or the reply to RCPT."""
        reply = self.ask(f"MAIL FROM:<{SENDER}>")
        return self.ask(f"RCPT TO:<{recipient}>") if reply.code == 250 else reply

    def send_content(self) -> None:
        self.ask("DATA").must_be(354)
        self.send(f"From: {SENDER}", "", "Hello.", ".")
        self.read().must_be(250)
