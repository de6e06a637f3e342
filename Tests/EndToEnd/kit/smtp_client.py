"""An SMTP client that sends exactly what it is told, and reports refusals instead of raising."""

import base64
import contextlib
import dataclasses
import re
import socket
import ssl
from collections.abc import Sequence
from typing import Self

from kit.messages import HELO, PASSWORD, SENDER, USER
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure


def encoded(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def stuffed(content: bytes) -> bytes:
    return (b"\n" + content).replace(b"\n.", b"\n..")[1:] + b".\r\n"


def tls_context(version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
    """The relay's own certificate is not under test, so any is accepted."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = context.maximum_version = version
    return context


@dataclasses.dataclass(frozen=True)
class Reply:
    # What it answers: "greeting", a command's verb, or "." for the content.
    stage: str = dataclasses.field(compare=False)
    code: int
    # Lines are joined with LF.
    text: str

    def __str__(self) -> str:
        return f"{self.stage}: {self.code} {self.text}"

    @property
    def queue_id(self) -> str:
        return self.text.split()[-1].removeprefix("id=")

    @property
    def challenge(self) -> str:
        return base64.b64decode(self.must_be(334).text, validate=True).decode()

    def must_be(self, *codes: int) -> Self:
        if self.code not in codes:
            raise Failure(f"expected {' or '.join(map(str, codes))}, found {self}")
        return self


class Client:
    """Connects from `source`, and reads the greeting. With `tls`, the handshake comes first.

    Commands and replies are appended to `dialogue`. A lost connection raises ConnectionError.
    """

    def __init__(self, port: int, source: str = LOOPBACK, proxy_header: bytes = b"", *,
                 helo: str = HELO, tls: ssl.SSLContext | None = None,
                 session: ssl.SSLSession | None = None, dialogue: list[str] | None = None) -> None:
        self.socket = socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.address, self.port = self.socket.getsockname()
        self.helo, self.dialogue = helo, dialogue
        self.has_greeted = False
        # The keywords of the last reply to `hello`, with their parameters.
        self.extensions: dict[str, list[str]] = {}
        self._unread = b""
        self.send(proxy_header)
        if tls:
            self.socket = tls.wrap_socket(self.socket, session=session)
        self.greeting = self.read("greeting")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        # Many cases end with a closed connection.
        with contextlib.suppress(OSError):
            self.say("QUIT")
        self.close()

    def close(self) -> None:
        self.socket.close()

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    def send_lines(self, *lines: str) -> None:
        for line in lines:
            self._note(">", line)
        self.send("".join(f"{line}\r\n" for line in lines).encode())

    def read(self, stage: str = "") -> Reply:
        lines = [self._read_line()]
        while lines[-1][3:4] == "-":
            lines.append(self._read_line())
        return Reply(stage, int(lines[-1][:3]), "\n".join(line[4:] for line in lines))

    def say(self, line: str) -> Reply:
        self.send_lines(line)
        reply = self.read(re.split("[ :]", line)[0])
        if reply.stage in ("EHLO", "HELO"):
            self.has_greeted = True
        elif reply.stage == "XCLIENT" and reply.code == 220:
            self.has_greeted = False
        return reply

    def is_closed(self) -> bool:
        """Whether the server closes the connection instead of answering another command."""
        try:
            self.say("NOOP")
        except ConnectionError:
            return True
        return False

    def hello(self) -> None:
        lines = self.say(f"EHLO {self.helo}").must_be(250).text.split("\n")
        self.extensions = {words[0]: words[1:] for words in map(str.split, lines[1:])}

    @property
    def mechanisms(self) -> set[str]:
        return set(self.extensions.get("AUTH", []))

    @property
    def tls(self) -> ssl.SSLSocket:
        if not isinstance(self.socket, ssl.SSLSocket):
            raise Failure("the connection has no TLS")
        return self.socket

    def start_tls(self, context: ssl.SSLContext | None = None,
                  session: ssl.SSLSession | None = None) -> None:
        if not self.has_greeted:
            self.hello()
        self.say("STARTTLS").must_be(220)
        self.socket = (context or tls_context()).wrap_socket(self.socket, session=session)
        self.hello()

    def sign_in(self, user: str = USER, password: str = PASSWORD) -> None:
        """With STARTTLS and PLAIN."""
        self.start_tls()
        self.say("AUTH PLAIN " + encoded(f"\0{user}\0{password}")).must_be(235)

    def offer(self, *recipients: str, sender: str = SENDER) -> Reply:
        """MAIL and each RCPT. Returns the first refusal, or the last reply."""
        reply = self.say(f"MAIL FROM:<{sender}>")
        for recipient in recipients:
            if reply.code < 400:
                reply = self.say(f"RCPT TO:<{recipient}>")
        return reply

    def envelope(self, recipients: Sequence[str], sender: str = SENDER) -> Reply:
        """As `offer`, after EHLO if that is due. The greeting may be the refusal."""
        reply = self.greeting
        if reply.code < 400 and not self.has_greeted:
            reply = self.say(f"EHLO {self.helo}")
        return reply if reply.code >= 400 else self.offer(*recipients, sender=sender)

    def content(self, content: bytes) -> Reply:
        if (reply := self.say("DATA")).code >= 400:
            return reply
        reply.must_be(354)
        self.send(stuffed(content))
        return self.read(".")

    def submit(self, content: bytes, *recipients: str, sender: str = SENDER) -> Reply:
        """The first refusal, or the reply to the content."""
        reply = self.envelope(recipients, sender)
        return reply if reply.code >= 400 else self.content(content)

    def _read_line(self) -> str:
        while b"\r\n" not in self._unread:
            if not (data := self.socket.recv(65_536)):
                raise ConnectionResetError("the server closed the connection")
            self._unread += data
        raw, self._unread = self._unread.split(b"\r\n", 1)
        line = raw.decode(errors="replace")
        self._note("<", line)
        return line

    def _note(self, direction: str, line: str) -> None:
        if self.dialogue is not None:
            self.dialogue.append(f"{self.address} {direction} {line}")
