"""The relays, filters and servers of one group of cases, and the failures that it found."""

import contextlib
import itertools
import reprlib
import tempfile
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from client import DOMAIN, Client, Reply
from milter import Milter
from node import Node
from servers import DNSServer, Mail, NextHost
from system import LOOPBACK, PATIENCE_SECONDS, Failure, wait_for

# Complete, so that the relay adds nothing but its Received field.
FIELDS = [b"Received: from a.test by b.test; Mon, 4 Jan 2027 10:00:00 +0000",
          b"From: sender@client.test", b"X-Tag: one", b"Subject: Folded\r\n\tsubject",
          b"x-tag: two", b"Date: Mon, 4 Jan 2027 10:00:00 +0000", b"Message-ID: <1@client.test>"]
TEXT = b"Hello.\r\n.\r\n..two dots\r\n\r\nBye.\r\n"
OURS = b"Received"
SHORT = reprlib.Repr()
SHORT.maxlist = SHORT.maxdict = 20
SHORT.maxstring = SHORT.maxother = 200


def message(fields: list[bytes] = FIELDS, body: bytes = TEXT) -> bytes:
    return b"\r\n".join([*fields, b"", body])


def long_text(word: str, size_bytes: int) -> bytes:
    """Each line is different, and begins with a dot."""
    return "".join(f".{word} {line:09}".ljust(98, "x") + "\r\n"
                   for line in range(size_bytes // 100)).encode()


class Rig(contextlib.ExitStack):
    def __init__(self, program: str) -> None:
        super().__init__()
        self.program = program
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="filters.")))
        self.dns, self.host = DNSServer(), NextHost()
        self.callback(self.dns.socket.close)
        self.callback(self.host.listener.close)
        self.relays: list[Node] = []
        # The node that mail is submitted to.
        self.relay = self.add_relay("a")
        self.numbers = itertools.count()
        self.claimed: set[str] = set()
        self.checks = 0
        self.failures: list[str] = []
        self.current_case = ""

    def add_relay(self, name: str) -> Node:
        relay = Node(self.program, self.folder, name, self.host.port, self.dns.port)
        self.relays.append(relay)
        self.callback(relay.kill)
        return relay

    def milter(self, name: str, listens: bool = True, **options: Any) -> Milter:
        milter = Milter(name, **options)
        self.callback(milter.close)
        if listens:
            milter.listen()
        return milter

    def add_filter(self, milter: Milter, *ports: int, **settings: object) -> None:
        """On all nodes; without ports, for all listeners."""
        for relay in self.relays:
            relay.filters.append({
                "name": milter.name, "address": milter.address, "timeout": f"{PATIENCE_SECONDS}s",
                "listeners": [f"{LOOPBACK}:{port}" for port in ports], **settings})

    def behind(self, *milters: Milter, **settings: object) -> int:
        """The port of a new listener with these filters."""
        port = self.relay.add_listener()
        for milter in milters:
            self.add_filter(milter, port, **settings)
        return port

    def start(self) -> None:
        for relay in self.relays:
            relay.launch()
        for relay in self.relays:
            relay.wait_until_ready()

    @contextlib.contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Names the failures within. The next case runs even if this one cannot go on."""
        self.current_case = f"{name}: "
        try:
            yield
        except (Failure, OSError, LookupError) as error:
            place = [frame for frame in traceback.extract_tb(error.__traceback__)
                     if "cases_" in frame.filename][-1]
            self.failures.append(f"{name}: {Path(place.filename).name}:{place.lineno}: {error!r}")
        self.current_case = ""

    def check(self, what: str, holds: object, found: object = None) -> None:
        self.checks += 1
        if not holds:
            facts = "" if found is None else f", found {SHORT.repr(found)}"
            self.failures.append(f"{self.current_case}expected {what}{facts}")

    def equal(self, what: str, found: object, expected: object) -> None:
        if found != expected and isinstance(found, list | bytes) and isinstance(
                expected, list | bytes):
            same = next((n for n, (a, b) in enumerate(zip(found, expected)) if a != b),
                        min(len(found), len(expected)))
            what, found, expected = f"{what} from item {same} on:", found[same:], expected[same:]
        self.check(f"{what} {SHORT.repr(expected)}", found == expected, found)

    def begins(self, reply: Reply, *starts: str) -> None:
        """Checks a reply's stage, code and text, as in "RCPT: 550 5.7.1"."""
        self.check(" or ".join(map(repr, starts)), str(reply).startswith(starts), str(reply))

    def recipient(self) -> str:
        return f"m{next(self.numbers)}@{DOMAIN}"

    def arrived(self, recipient: str) -> Mail:
        self.claimed.add(recipient)
        return self.host.wait_for(recipient)

    def accepted(self, reply: Reply) -> None:
        self.checks += 1
        if reply.code != 250:
            raise Failure(f"expected 250, found {reply}")

    def deliver(self, through: int | Client, content: bytes = message()) -> Mail:
        """Sends in a new session to a port, or in an open session. The message must arrive."""
        if isinstance(through, int):
            with Client(through) as client:
                return self.deliver(client, content)
        recipient = self.recipient()
        self.accepted(through.submit(content, recipient))
        return self.arrived(recipient)

    def attempt(self, port: int, content: bytes = message()) -> Reply:
        """Sends a message that must not arrive."""
        with Client(port) as client:
            return client.submit(content, self.recipient())

    def has_content(self, mail: Mail, fields: list[bytes] = FIELDS, body: bytes = TEXT) -> None:
        self.equal("the header", mail.fields, [OURS, *fields])
        self.equal("the body", mail.body, body)

    def finish(self) -> None:
        """With an empty queue, all mail that was wrongly accepted has arrived."""
        wait_for("an empty queue", lambda: self.relay.get("/v1/queue").get("total") == 0)
        self.equal("other mail for", sorted(self.host.mails.keys() - self.claimed), [])

    def transcript(self) -> list[str]:
        return [f"{relay.name}: {line[:400]}" for relay in self.relays
                for daemon in relay.runs for line in daemon.lines]
