"""An SMTP client that reports each reply instead of raising an error."""

import dataclasses
import re
import smtplib
import socket
import ssl
from collections.abc import Sequence

from system import LOOPBACK, PATIENCE_SECONDS

DOMAIN = "example.test"
HELO = "client.test"
SENDER = "sender@client.test"
# Not in relay.allow.
STRANGER = "127.0.0.2"
USER, PASSWORD = "alice@client.test", "a password for tests"


@dataclasses.dataclass(frozen=True)
class Reply:
    # What it answers: "greeting", a command's verb, or "." for the content.
    stage: str
    code: int
    # Lines are joined with LF.
    text: str

    def __str__(self) -> str:
        return f"{self.stage}: {self.code} {self.text}"

    @property
    def queue_id(self) -> str:
        return self.text.split()[-1].removeprefix("id=")


def stuffed(content: bytes) -> bytes:
    return (b"\n" + content).replace(b"\n.", b"\n..")[1:] + b".\r\n"


class Client(smtplib.SMTP):
    def __init__(self, port: int, source: str = LOOPBACK, proxy_header: bytes = b"") -> None:
        super().__init__(local_hostname=HELO)
        self._host = LOOPBACK
        self.sock = socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS, (source, 0))
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.port = self.sock.getsockname()[1]
        self.sock.sendall(proxy_header)
        self.greeting = self.read("greeting")
        self.has_greeted = False

    def __exit__(self, *_: object) -> None:
        try:
            self.say("QUIT")
        except OSError:
            pass  # Many cases end with a closed connection.
        self.close()

    def read(self, stage: str) -> Reply:
        code, text = self.getreply()
        return Reply(stage, code, text.decode(errors="replace"))

    def say(self, line: str) -> Reply:
        self.send(f"{line}\r\n".encode())
        verb = re.split("[ :]", line)[0]
        self.has_greeted = verb in ("EHLO", "HELO") or self.has_greeted and verb != "XCLIENT"
        return self.read(verb)

    def is_closed(self) -> bool:
        """Whether the server closes the connection instead of answering another command."""
        try:
            self.say("NOOP")
        except smtplib.SMTPServerDisconnected as error:
            return "timed out" not in str(error)
        return False

    def sign_in(self) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.starttls(context=context)
        self.ehlo()
        self.user, self.password = USER, PASSWORD
        self.auth("PLAIN", self.auth_plain)
        self.has_greeted = True

    def envelope(self, recipients: Sequence[str], sender: str = SENDER) -> Reply:
        """The first refusal, or the reply to the last recipient."""
        reply = self.greeting
        lines = [] if self.has_greeted else [f"EHLO {HELO}"]
        for line in [*lines, f"MAIL FROM:<{sender}>", *(f"RCPT TO:<{to}>" for to in recipients)]:
            if reply.code < 400:
                reply = self.say(line)
        return reply

    def content(self, content: bytes) -> Reply:
        if (reply := self.say("DATA")).code != 354:
            return reply
        self.send(stuffed(content))
        return self.read(".")

    def submit(self, content: bytes, *recipients: str, sender: str = SENDER) -> Reply:
        """The first refusal, or the reply to the content."""
        reply = self.envelope(recipients, sender)
        return reply if reply.code >= 400 else self.content(content)
