"""The nodes and servers of one test, and the failures that the test has found."""

import argparse
import contextlib
import itertools
import os
import reprlib
import subprocess
import tempfile
import time
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any, ClassVar, final

from kit.application import Application
from kit.http_client import Answer
from kit.messages import DOMAIN, FIELDS, MESSAGE, OURS, TEXT
from kit.milter import Milter
from kit.name_server import NameServer
from kit.next_host import Mail, NextHost
from kit.node import Node, form_cluster, start_all, stop_all
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, need, wait_for

DUE_MAIL_SECONDS = 2
# The interval of `Node.eachSecond` in Sources/Node/Cluster/Node/NodeUpkeep.swift.
UPKEEP_SECONDS = 1
SHORT = reprlib.Repr()
SHORT.maxlist = SHORT.maxdict = 20
SHORT.maxstring = SHORT.maxother = 200


class Rig(contextlib.ExitStack):
    """Has one node, not yet started, that relays to `host` and asks `dns`. Ends all that it made.

    A suite that needs more overrides `prepare`, `configure` or `finish`.
    """

    # The programs that its tests need, each with its Debian package.
    programs: ClassVar[dict[str, str]] = {}
    # The values of `options` that the command line does not give.
    defaults: ClassVar[dict[str, object]] = {}
    # Whether its tests are skipped if they cannot have a network namespace.
    needs_own_network = False
    # Whether a test may end with mail in the queue.
    leaves_mail_queued = False
    # Whether its nodes read the system's bundle of CAs, which takes a fifth of their start.
    # Without the bundle, OpenSSL finds the same CAs on demand in the system's folder. A test of
    # a node's total memory needs the bundle, and measurements and benchmarks always have it.
    reads_ca_bundle = False
    customers_domain = "test"

    def __init_subclass__(cls) -> None:
        for name in vars(cls):
            if getattr(getattr(Rig, name, None), "__final__", False):
                raise TypeError(f"{cls.__name__} must not replace Rig.{name}")

    def __init__(self, program: str, options: argparse.Namespace | None = None) -> None:
        super().__init__()
        need({"setpriv": "util-linux"} | self.programs)
        Node.instances.clear()
        NextHost.instances.clear()
        self.program, self.options = program, options
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="rig.")))
        self.dns = self.enter_context(contextlib.closing(NameServer()))
        self.host = self.enter_context(contextlib.closing(NextHost()))
        self.relays: list[Node] = []
        self.numbers = itertools.count()
        # The recipients for whom mail may arrive at any host; see also `NextHost.expected`.
        self.claimed: set[str] = set()
        self.checks = 0
        self.failures: list[str] = []
        # Lines that are printed even if all is well.
        self.figures: list[str] = []
        self._case = ""
        self.prepare()
        # The node that mail is submitted to.
        self.relay = self.add_relay("a")

    def prepare(self) -> None:
        """Makes what the nodes' settings will name."""

    def configure(self, relay: Node) -> None:
        """Changes the settings of each new node."""

    def finish(self) -> None:
        """Makes a suite's own checks after each test, while the nodes still run."""

    # Nodes

    def add_relay(self, name: str) -> Node:
        relay = Node(self.program, self.folder, name, self.host.port, self.dns.port)
        if getattr(self.options, "measure", True):
            # Threads that outnumber the cores would distort the figures.
            relay.settings["node"]["loops"] = 1
        elif not self.reads_ca_bundle:
            relay.environment["SSL_CERT_FILE"] = os.devnull
        self.configure(relay)
        self.relays.append(relay)
        self.callback(relay.kill)
        return relay

    def cluster(self) -> None:
        """Adds the nodes b and c, and makes the three one cluster."""
        self.add_relay("b")
        self.add_relay("c")
        form_cluster(self.relays, self.folder)

    def start(self) -> None:
        is_new_cluster = len(self.relays) > 1 and all(
            "cluster" in relay.settings and not relay.runs for relay in self.relays)
        start_all(self.relays)
        if is_new_cluster and all(relay.program == self.program for relay in self.relays):
            # The nodes can be ready before the first leader has raised the level.
            wait_for("the newest feature level", lambda: all(
                status["feature_level"] == status["feature_level_newest"]
                for status in (relay.get("/v1/cluster") for relay in self.relays)))

    @property
    def running(self) -> list[Node]:
        return [relay for relay in self.relays if relay.is_running]

    def require_token(self) -> None:
        for relay in self.relays:
            relay.require_token()

    def leader(self) -> Node:
        return wait_for("a leader", lambda: [
            relay for relay in self.running
            if relay.get("/v1/cluster").get("leader") == relay.name])[0]

    def settle(self) -> None:
        """Waits until all running nodes have applied the log and have then done their upkeep.

        What the leader's upkeep writes to the log is applied too. The nodes need a quorum.
        """
        def positions(name: str) -> list[int]:
            return [relay.get("/v1/cluster")["local"][name] for relay in self.running]

        def is_settled() -> bool:
            committed = max(positions("committed"))
            wait_for("all nodes to apply the log", lambda: min(positions("applied")) >= committed)
            # One event loop answers for the status and runs the upkeep, whose timer is due after
            # this sleep. However late the loop is, it runs a due timer in the same pass as the
            # first request, or earlier. So the upkeep has ended before the second answer.
            time.sleep(UPKEEP_SECONDS)
            positions("applied")
            applied = positions("applied")
            # The upkeep samples these gauges after it has made its proposals.
            samples = [relay.metrics() for relay in self.running]
            return (len(set(applied)) == 1 and applied == positions("committed")
                    and any(sample.get("posthouse_leader") for sample in samples)
                    and all(sample.get("posthouse_commit_lag") == 0 for sample in samples))

        wait_for("the nodes to settle", is_settled, pause_seconds=0)

    def wait_until_healthy(self) -> None:
        wait_for("a healthy cluster", lambda: all(
            relay.get("/v1/cluster")["status"] == "healthy" for relay in self.running), 0.2)

    def wait_until_empty(self) -> None:
        wait_for("an empty queue", lambda: all(
            relay.get("/v1/queue?limit=1").get("total") == 0 for relay in self.running))

    def transcript(self) -> list[str]:
        return [f"{relay.name}: {line[:400]}" for relay in self.relays
                for daemon in relay.runs for line in daemon.lines]

    def customer(self, name: str = "shop") -> Application:
        """A new account with its key. It may send from its own domain below `customers_domain`."""
        app = Application(self.relay, name)
        app.vouch_for(f"{name}.{self.customers_domain}")
        return app

    # Filters

    def milter(self, name: str, listens: bool = True, **options: Any) -> Milter:
        milter = self.enter_context(contextlib.closing(Milter(name, **options)))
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

    # Mail

    def recipient(self, domain: str = DOMAIN) -> str:
        return f"m{next(self.numbers)}@{domain}"

    def expect_mail(self, *recipients: str) -> None:
        """Declares mail that the test does not wait for with `arrived` or at a host."""
        self.claimed.update(recipients)

    def arrived(self, recipient: str) -> Mail:
        return self.host.mail_for(recipient)

    def deliver(self, through: int | Client, content: bytes = MESSAGE) -> Mail:
        """Sends in a new session to a port, or in an open session. The message must arrive."""
        if isinstance(through, int):
            with Client(through) as client:
                return self.deliver(client, content)
        recipient = self.recipient()
        self.accepted(through.submit(content, recipient))
        return self.arrived(recipient)

    def attempt(self, port: int, content: bytes = MESSAGE) -> Reply:
        """Sends a message that must not arrive."""
        with Client(port) as client:
            return client.submit(content, self.recipient())

    # Checks

    @contextlib.contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Names the failures within. The next case runs even if this one cannot go on."""
        self._case = f"{name}: "
        try:
            yield
        except (Failure, OSError, LookupError) as error:
            places = [f"{Path(frame.filename).name}:{frame.lineno}"
                      for frame in traceback.extract_tb(error.__traceback__)]
            self.failures.append(f"{name}: {error!r} ({', '.join(places[1:])})")
        self._case = ""

    def check(self, what: str, holds: object, found: object = None) -> None:
        self.checks += 1
        if not holds:
            facts = "" if found is None else f", found {SHORT.repr(found)}"
            self.failures.append(f"{self._case}expected {what}{facts}")

    def equal(self, what: str, found: object, expected: object) -> None:
        if found != expected and isinstance(found, list | bytes) and type(found) is type(expected):
            pairs = enumerate(zip(found, expected, strict=False))
            same = next((n for n, (a, b) in pairs if a != b), min(len(found), len(expected)))
            what, found, expected = f"{what} from item {same} on:", found[same:], expected[same:]
        self.check(f"{what} {SHORT.repr(expected)}", found == expected, found)

    def begins(self, reply: Reply, *starts: str) -> None:
        """Checks a reply's stage, code and text, as in "RCPT: 550 5.7.1"."""
        self.check(" or ".join(map(repr, starts)), str(reply).startswith(starts), str(reply))

    def contains(self, what: str, text: str | bytes, *parts: str) -> None:
        text = text.decode(errors="replace") if isinstance(text, bytes) else text
        for part in parts:
            self.check(f"{part!r} in {what}", part in text, text)

    def accepted(self, reply: Reply) -> None:
        self.checks += 1
        reply.must_be(250)

    def refused(self, answer: Answer, status: int, words: str) -> None:
        self.check(f"{status} with {words!r}", answer.status == status and words in answer.text,
                   (answer.status, answer.text))

    def exits(self, ended: subprocess.CompletedProcess[str], status: int, *words: str) -> None:
        """Checks a command's exit code, and words of its standard error."""
        self.check(f"exit code {status} with {words}",
                   ended.returncode == status and all(word in ended.stderr for word in words),
                   (ended.returncode, ended.stderr))

    def has_content(self, mail: Mail, fields: list[bytes] = FIELDS, body: bytes = TEXT) -> None:
        self.equal("the header", mail.fields, [OURS, *fields])
        self.equal("the body", mail.body, body)

    # What holds for every test

    @final
    def conclude(self) -> None:
        """Stops the nodes. None may have crashed, and no host may have unexpected mail."""
        self.check_nodes_run()
        if self.leaves_mail_queued:
            self._let_due_mail_leave()
        else:
            self.wait_until_empty()
        self.finish()
        stop_all(Node.instances)
        self.checks += 1
        self.failures += self.crashes()
        self._check_arrivals()

    @final
    def crashes(self) -> list[str]:
        return [f"node {node.name} {crash}" for node in Node.instances for daemon in node.runs
                if (crash := daemon.crash())]

    @final
    def check_nodes_run(self) -> None:
        """No node may have ended by itself."""
        for relay in self.running:
            relay.daemon.check_running()

    @final
    def check_no_other_mail(self) -> None:
        """With an empty queue, all mail that was wrongly accepted has arrived."""
        self.wait_until_empty()
        self._check_arrivals()

    @final
    def _check_arrivals(self) -> None:
        """The nodes' logs tell of the mail at real servers and in Maildirs."""
        hosts = NextHost.instances
        # For a name without a domain, the host gets the address in `delivery.postmaster`.
        others = {to for node in Node.instances for to in node.delivered() if "@" in to}
        others.difference_update(*(host.expected for host in hosts))
        others.update(*(set(host.mails) - host.expected for host in hosts))
        others -= self.claimed
        self.check("no other mail", not others, sorted(others))

    @final
    def _let_due_mail_leave(self) -> None:
        """Gives up without a failure, since mail for a throttled or paused site stays due."""
        deadline = time.monotonic() + DUE_MAIL_SECONDS
        # An admin port with TLS hangs up on the kit's client.
        with contextlib.suppress(ConnectionError):
            wait_for("due mail to leave", lambda: time.monotonic() > deadline or not any(
                relay.get(f"/v1/queue?state={state}&limit=1").get("total")
                for relay in self.running for state in ("due", "leased")))
