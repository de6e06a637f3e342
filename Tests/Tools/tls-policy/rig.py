"""The servers and relays of one group of cases: starts them, sends mail and collects failures."""

import contextlib
import ipaddress
import tempfile
from collections.abc import Callable
from pathlib import Path

from certificates import PUBLIC_CA, Certificate
from dns_proxy import DNSProxy
from mail_host import TLS, MailHost
from outcomes import Deferred, Outcome
from policy_server import PolicyServer
from relay import Relay, Table
from system import LOOPBACK, free_port, wait_for
from zones import Zones

FIRST_HOST = ipaddress.IPv4Address("127.0.2.1")
SHOWN_FIELDS = ("result", "host", "tls", "tls_policy", "reply")


class Rig(contextlib.ExitStack):
    def __init__(self, program: str) -> None:
        super().__init__()
        self.program = program
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="tls-policy.")))
        (self.folder / "trusted.pem").write_bytes(PUBLIC_CA.chain)
        self.zones = self.enter_context(contextlib.closing(Zones(self.folder)))
        self.dns = self.enter_context(contextlib.closing(DNSProxy()))
        self.web = PolicyServer()
        self.callback(self.web.listener.close)
        self.smtp_port = free_port()
        self.hosts: list[MailHost] = []
        self.relays: list[Relay] = []
        # The node that mail is submitted to.
        self.relay = self.add_relay("a")
        self.sent = 0
        self.failures: list[str] = []
        self.unsent: list[tuple[str, Outcome, dict[str, str]]] = []
        self.outcomes: dict[str, Outcome] = {}
        self.final_checks: list[tuple[str, Callable[[], bool]]] = []

    def add_relay(self, name: str) -> Relay:
        relay = Relay(self.program, self.folder, name, {
            "POSTHOUSE_TEST_POLICY_PORT": str(self.web.port),
            "SSL_CERT_FILE": str(self.folder / "trusted.pem")})
        relay.settings["delivery"]["port"] = self.smtp_port
        relay.settings["dns"] = {"servers": [f"{LOOPBACK}@{self.dns.port}"],
                                 "trust_anchor": str(self.zones.trust_anchor)}
        self.relays.append(relay)
        self.callback(relay.kill)
        return relay

    def add_host(self, name: str, certificate: Certificate, tls: TLS = TLS.WORKS) -> MailHost:
        host = MailHost(name, str(FIRST_HOST + len(self.hosts)), self.smtp_port, certificate, tls)
        self.hosts.append(host)
        self.callback(host.listener.close)
        self.zones.put(name, "A", host.address)
        return host

    def publish(self) -> None:
        self.dns.resolver_port = self.zones.serve()

    def start(self, has_dns: bool = True) -> None:
        self.publish()
        if has_dns:
            self.dns.listen()
        for relay in self.relays:
            relay.launch()
        for relay in self.relays:
            relay.wait_until_ready()

    def expect(self, domain: str, outcome: Outcome, **content: str) -> str:
        """Adds a message for the next `send`, and returns its unique recipient."""
        recipient = f"m{self.sent + len(self.unsent)}@{domain}"
        self.unsent.append((recipient, outcome, content))
        return recipient

    def send(self) -> None:
        """Submits the expected messages and checks the first attempt of each."""
        messages, self.unsent = self.unsent, []
        for recipient, _, content in messages:
            self.submit(recipient, **content)
        self.judge({recipient: outcome for recipient, outcome, _ in messages})

    def submit(self, recipient: str, **content: str) -> None:
        self.relay.submit(recipient, **content)
        self.sent += 1

    def attempts(self, recipient: str) -> list[Table]:
        return [attempt for relay in self.relays if relay.is_running
                for attempt in relay.attempts(recipient)]

    def judge(self, outcomes: dict[str, Outcome], after: Callable[[], None] | None = None) -> None:
        """Checks each recipient's first attempt, or the first one that follows the action."""
        earlier = {to: len(self.attempts(to)) if after else 0 for to in outcomes}
        if after:
            after()
        reasons = {}
        for to, outcome in outcomes.items():
            attempt = wait_for(f"an attempt for {to}", lambda: self.attempts(to)[earlier[to]:])[0]
            if objections := list(outcome.objections(to, attempt)):
                facts = {key: attempt[key] for key in SHOWN_FIELDS if key in attempt}
                self.failures.append(f"{to}: {'; '.join(objections)}: {facts}")
                continue
            self.outcomes[to] = outcome
            if isinstance(outcome, Deferred):
                reasons[to] = outcome.reason
        wait_for(f"these reasons in the queue: {reasons}", lambda: self._queue_shows(reasons))

    def _queue_shows(self, reasons: dict[str, str]) -> bool:
        replies = self.relay.deferred()
        return all(to in replies and reason in replies[to] for to, reason in reasons.items())

    def wait_until_idle(self) -> None:
        wait_for("connections to close", lambda: not any(
            session.is_open for host in self.hosts for session in host.sessions))

    def require(self, what: str, condition: Callable[[], bool]) -> None:
        """Adds a condition that must hold at the end of the group."""
        self.final_checks.append((what, condition))

    def forbid_connection(self, host: MailHost) -> None:
        self.require(f"no connection to {host.name}", lambda: not host.sessions)

    def forbid_query(self, question: tuple[str, str]) -> None:
        self.require(f"no query for {question}", lambda: question not in self.dns.queries)

    def finish(self) -> None:
        self.require("that all messages were sent", lambda: not self.unsent)
        self.failures += [f"expected {what}" for what, holds in self.final_checks if not holds()]
        for host in self.hosts:
            for to in (to for session in host.sessions for to in session.recipients):
                outcome = self.outcomes.get(to)
                if outcome and (isinstance(outcome, Deferred) or outcome.host is not host):
                    self.failures.append(f"{to}: must not be offered to {host.name}")

    def transcript(self) -> list[str]:
        lines = [f"{relay.name}: {line}" for relay in self.relays
                 for daemon in relay.runs for line in daemon.lines]
        return lines + [f"query: {name}. {kind}" for name, kind in self.dns.queries]
