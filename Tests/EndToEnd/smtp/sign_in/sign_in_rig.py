"""The relay of one group of cases: starts it, connects clients and collects failures."""

import contextlib
import email
import ipaddress
import os
import ssl
import subprocess
from collections.abc import Iterator
from typing import Any

from kit.certificates import PUBLIC_CA
from kit.messages import SENDER
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client, tls_context
from kit.system import PATIENCE_SECONDS, Daemon, Failure, need, run, wait_for
from smtp.sign_in.credentials import FOR_SERVERS, Credential
from smtp.sign_in.dovecot import Dovecot
from smtp.sign_in.packages import LIBRARIES, PACKAGES

# Each connection has an address of its own, so that cases do not share a limit on guesses.
FIRST_CLIENT = ipaddress.IPv4Address("127.1.0.1")
OWN_DOMAIN = "own.test"
SHOWN_LINES = 12
CONTENT = f"From: {SENDER}\r\n\r\nHello.\r\n".encode()


def check(actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"expected {expected!r}, got {actual!r}")


def check_contains(text: str, part: str) -> None:
    if part not in text:
        raise Failure(f"expected {part!r} in {text!r}")


class SignInRig(Rig):
    """No address may relay unless a group says so. All mail goes to one Maildir."""

    leaves_mail_queued = True

    def prepare(self) -> None:
        os.environ["PATH"] += ":/usr/lib/cyrus/bin"
        # GNU SASL decodes passwords by the locale.
        os.environ["LC_ALL"] = "C.UTF-8"
        need(PACKAGES | LIBRARIES)
        self.inbox = self.folder / "inbox"
        (self.inbox / "new").mkdir(parents=True)
        (self.folder / "system.pem").write_bytes(PUBLIC_CA.chain)
        own = Credential("relay.test", PUBLIC_CA, ["relay.test"], usage=FOR_SERVERS)
        own.write(self.folder / "relay.pem", self.folder / "relay.key")
        self.tls = {"tls": "starttls", "certificate": f"{self.folder}/relay.pem",
                    "key": f"{self.folder}/relay.key"}
        self.implicit_ports: set[int] = set()
        self.clients: list[Client] = []
        self.dialogue: list[str] = []
        self.daemons: list[list[Daemon]] = []

    def configure(self, relay: Node) -> None:
        relay.environment["SSL_CERT_FILE"] = str(self.folder / "system.pem")
        relay.settings["route"] = [{"domains": ["*"], "via": f"maildir:{self.inbox}"}]
        self.settings = relay.settings["relay"] = {"allow": [], "domains": [OWN_DOMAIN]}
        self.port = relay.add_listener(**self.tls)

    def add_listener(self, **settings: object) -> int:
        port = self.relay.add_listener(**self.tls | settings)
        if settings.get("tls") == "implicit":
            self.implicit_ports.add(port)
        return port

    def add_dovecot(self, mechanisms: str) -> Dovecot:
        dovecot = Dovecot(self.folder / f"dovecot{next(self.numbers)}", mechanisms)
        self.callback(dovecot.stop)
        self.daemons.append(dovecot.runs)
        return dovecot

    def add_user(self, name: str, password: str, *options: str) -> None:
        self.settings["users"] = str(self.folder / "users")
        (self.folder / "password").touch(0o600)
        (self.folder / "password").write_bytes(f"{password}\n".encode())
        run(self.folder, self.program, "user", "add", name, "--file", "users",
            "--password-file", "password", *options)

    def execute(self, *command: str, text: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a program that may fail. It finds no settings in the user's home folder."""
        ended = subprocess.run(
            ["env", f"HOME={self.folder}", *command], cwd=self.folder, input=text, text=True,
            capture_output=True, errors="replace", timeout=PATIENCE_SECONDS)
        self.dialogue += (ended.stdout + ended.stderr).splitlines()
        return ended

    @contextlib.contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Records a failure with the end of the dialogue, and lets the next case run."""
        self.checks += 1
        self.dialogue.clear()
        earlier = len(self.failures)
        with super().case(name):
            yield
        if len(self.failures) > earlier:
            self.failures += [f"    {line[:160]}" for line in self.dialogue[-SHOWN_LINES:]]
        while self.clients:
            self.clients.pop().close()

    def new_address(self) -> str:
        return str(FIRST_CLIENT + next(self.numbers))

    def new_recipient(self, domain: str = "elsewhere.test") -> str:
        return self.recipient(domain)

    def open(self, port: int, address: str = "", **options: Any) -> Client:
        """A client that has been greeted."""
        client = Client(port, address or self.new_address(), dialogue=self.dialogue, **options)
        self.clients.append(client)
        client.greeting.must_be(220)
        return client

    def connect_without_tls(self, port: int = 0, address: str = "", header: str = "") -> Client:
        client = self.open(port or self.port, address,
                           proxy_header=f"{header}\r\n".encode() if header else b"")
        client.hello()
        return client

    def connect(self, port: int = 0, address: str = "", context: ssl.SSLContext | None = None,
                session: ssl.SSLSession | None = None) -> Client:
        """A client that has said EHLO over TLS."""
        if port not in self.implicit_ports:
            client = self.connect_without_tls(port, address)
            client.start_tls(context or tls_context(), session)
            return client
        client = self.open(port, address, tls=context or tls_context(), session=session)
        client.hello()
        return client

    def log_line(self, recipient: str) -> Table:
        """The log's line for the accepted message to this recipient."""
        self.expect_mail(recipient)
        attempt = wait_for(f"delivery to {recipient}", lambda: self.relay.attempts(recipient))[0]
        return wait_for(f"the log line for {recipient}",
                        lambda: self.relay.logged("accepted", f'"id":"{attempt["id"]}"'))[0]

    def received(self, recipient: str) -> str:
        """The Received field of the delivered message, on one line."""
        self.log_line(recipient)
        for path in (self.inbox / "new").iterdir():
            message = email.message_from_bytes(path.read_bytes())
            if message["Delivered-To"] == recipient:
                return " ".join(message["Received"].split())
        raise Failure(f"no message for {recipient} in the Maildir")

    def send(self, client: Client, domain: str = "elsewhere.test") -> str:
        recipient = self.new_recipient(domain)
        self.expect_mail(recipient)
        client.offer(recipient).must_be(250)
        client.content(CONTENT).must_be(250)
        return recipient

    def check_relays(self, client: Client, user: str | None) -> str:
        """Relays a message, which the log must attribute to this user. Returns its recipient."""
        recipient = self.send(client)
        check(self.log_line(recipient).get("user"), user)
        return recipient

    def check_stranger(self, client: Client) -> None:
        check_contains(client.offer(self.new_recipient()).must_be(550).text, "5.7.1")
        client.say("RSET").must_be(250)

    def transcript(self) -> list[str]:
        others = [line for runs in self.daemons for daemon in runs for line in daemon.lines]
        return others + super().transcript()
