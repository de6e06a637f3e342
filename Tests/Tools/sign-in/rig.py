"""The relay of one group of cases: starts it, connects clients and collects failures."""

import contextlib
import email
import ipaddress
import itertools
import json
import ssl
import subprocess
import tempfile
import traceback
from collections.abc import Iterator
from pathlib import Path

from certificates import PUBLIC_CA
from client import Client, tls_context
from credentials import FOR_SERVERS, Credential
from dovecot import Dovecot
from relay import Relay, Table
from system import LOOPBACK, PATIENCE_SECONDS, Daemon, Failure, free_port, run, wait_for

# Each connection has an address of its own, so that cases do not share a limit on guesses.
FIRST_CLIENT = ipaddress.IPv4Address("127.1.0.1")
OWN_DOMAIN = "own.test"
SHOWN_LINES = 12


def check(actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"expected {expected!r}, got {actual!r}")


def check_contains(text: str, part: str) -> None:
    if part not in text:
        raise Failure(f"expected {part!r} in {text!r}")


class Rig(contextlib.ExitStack):
    """No address may relay unless a group says so. All mail goes to one Maildir."""

    def __init__(self, program: str) -> None:
        super().__init__()
        self.program = program
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="sign-in.")))
        self.inbox = self.folder / "inbox"
        (self.inbox / "new").mkdir(parents=True)
        (self.folder / "system.pem").write_bytes(PUBLIC_CA.chain)
        own = Credential("relay.test", PUBLIC_CA, ["relay.test"], usage=FOR_SERVERS)
        own.write(self.folder / "relay.pem", self.folder / "relay.key")
        self.relay = Relay(program, self.folder, "a",
                           {"SSL_CERT_FILE": str(self.folder / "system.pem")})
        self.callback(self.relay.kill)
        self.settings = self.relay.settings["relay"]
        self.settings.update(allow=[], domains=[OWN_DOMAIN])
        self.relay.settings["[route]"] = {"domains": ["*"], "via": f"maildir:{self.inbox}"}
        self.relay.settings["dns"] = {"servers": [f"{LOOPBACK}@{free_port()}"], "dnssec": False}
        self.listeners: dict[int, Table] = {}
        self.port = self.add_listener()
        self.numbers = itertools.count()
        self.clients: list[Client] = []
        self.dialogue: list[str] = []
        self.daemons: list[list[Daemon]] = [self.relay.runs]
        self.cases = 0
        self.failures: list[str] = []

    def add_listener(self, **settings: object) -> int:
        port = free_port()
        self.listeners[port] = {
            "address": f"{LOOPBACK}:{port}", "tls": "starttls",
            "certificate": f"{self.folder}/relay.pem", "key": f"{self.folder}/relay.key",
            **settings}
        self.relay.more_settings += "[[listener]]\n" + "".join(
            f"{key} = {json.dumps(value)}\n" for key, value in self.listeners[port].items())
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

    def start(self) -> None:
        self.relay.launch()
        self.relay.wait_until_ready()

    def notes(self) -> list[str]:
        server = self.relay.daemon.wait_for_line("listening admin ").split()[-1]
        ended = self.execute(self.program, "cluster", "status", "-o", "json",
                             "--server", f"http://{server}")
        return [note["label"] for note in json.loads(ended.stdout)["notes"]]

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
        self.cases += 1
        self.dialogue.clear()
        try:
            yield
        except (Failure, OSError) as error:
            places = [f"{Path(frame.filename).name}:{frame.lineno}"
                      for frame in traceback.extract_tb(error.__traceback__)
                      if Path(frame.filename).name.startswith("cases_")]
            self.failures.append(f"{name}: {error} ({', '.join(places)})")
            self.failures += [f"    {line[:160]}" for line in self.dialogue[-SHOWN_LINES:]]
        finally:
            while self.clients:
                self.clients.pop().close()

    def new_address(self) -> str:
        return str(FIRST_CLIENT + next(self.numbers))

    def new_recipient(self, domain: str = "elsewhere.test") -> str:
        return f"m{next(self.numbers)}@{domain}"

    def open(self, port: int, address: str = "") -> Client:
        self.clients.append(Client(port, address or self.new_address(), self.dialogue))
        return self.clients[-1]

    def connect_without_tls(self, port: int = 0, address: str = "", header: str = "") -> Client:
        client = self.open(port or self.port, address)
        if header:
            client.send(header)
        client.read().must_be(220)
        client.hello()
        return client

    def connect(self, port: int = 0, address: str = "", context: ssl.SSLContext | None = None,
                session: ssl.SSLSession | None = None) -> Client:
        """A client that has said EHLO over TLS."""
        if self.listeners[port or self.port]["tls"] == "starttls":
            client = self.connect_without_tls(port, address)
            client.start_tls(context or tls_context(), session)
            return client
        client = self.open(port, address)
        client.shake_hands(context or tls_context(), session)
        client.read().must_be(220)
        client.hello()
        return client

    def accepted(self, recipient: str) -> Table:
        """The log's line for the accepted message to this recipient."""
        attempt = wait_for(f"delivery to {recipient}", lambda: self.relay.attempts(recipient))[0]
        lines = wait_for(f"the log line for {recipient}", lambda: self.relay.daemon.find(
            '"msg":"accepted"', f'"id":"{attempt["id"]}"'))
        return dict(json.loads(lines[0]))

    def received(self, recipient: str) -> str:
        """The Received field of the delivered message, on one line."""
        self.accepted(recipient)
        for path in (self.inbox / "new").iterdir():
            message = email.message_from_bytes(path.read_bytes())
            if message["Delivered-To"] == recipient:
                return " ".join(message["Received"].split())
        raise Failure(f"no message for {recipient} in the Maildir")

    def send(self, client: Client, domain: str = "elsewhere.test") -> str:
        recipient = self.new_recipient(domain)
        client.offer(recipient).must_be(250)
        client.send_content()
        return recipient

    def check_relays(self, client: Client, user: str | None) -> str:
        """Relays a message, which the log must attribute to this user. Returns its recipient."""
        recipient = self.send(client)
        check(self.accepted(recipient).get("user"), user)
        return recipient

    def check_stranger(self, client: Client) -> None:
        check_contains(client.offer(self.new_recipient()).must_be(550).lines[0], "5.7.1")
        client.ask("RSET").must_be(250)

    def check_relay_survived(self) -> None:
        if self.relay.is_running:
            self.relay.daemon.find()

    def transcript(self) -> list[str]:
        return [line for runs in self.daemons for daemon in runs for line in daemon.lines]
