"""The servers and relays of one group of cases: starts them, sends mail and collects failures."""

import contextlib
import ipaddress
from collections.abc import Callable

from delivery.tls_policy.outcomes import Deferred, Outcome
from delivery.tls_policy.policy_server import PolicyServer
from delivery.tls_policy.zones import Zones
from kit.certificates import PUBLIC_CA, Certificate
from kit.messages import SENDER
from kit.next_host import TLS, NextHost, Session
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import free_port, wait_for

FIRST_HOST = ipaddress.IPv4Address("127.0.2.1")
SHOWN_FIELDS = ("result", "host", "tls", "tls_policy", "reply")
FAULTY_TLS = (TLS.ABSENT, TLS.REFUSED, TLS.BROKEN)
UNKNOWN_USER = "unknown"


def refuse_unknown_user(stage: str, session: Session) -> str | None:
    is_unknown = stage == "rcpt" and session.recipient.startswith(f"{UNKNOWN_USER}@")
    return "550 5.1.1 no such user" if is_unknown else None


class PolicyRig(Rig):
    programs = {"unbound": "unbound", "ldns-keygen": "ldnsutils", "ldns-signzone": "ldnsutils"}
    leaves_mail_queued = True

    def prepare(self) -> None:
        (self.folder / "trusted.pem").write_bytes(PUBLIC_CA.chain)
        self.zones = self.enter_context(contextlib.closing(Zones(self.folder)))
        self.web = PolicyServer()
        self.callback(self.web.listener.close)
        self.smtp_port = free_port()
        self.hosts: list[NextHost] = []
        self.unsent: list[tuple[str, Outcome, dict[str, str]]] = []
        self.outcomes: dict[str, Outcome] = {}
        self.final_checks: list[tuple[str, Callable[[], bool]]] = []

    def configure(self, relay: Node) -> None:
        relay.environment = {"POSTHOUSE_TEST_POLICY_PORT": str(self.web.port),
                             "SSL_CERT_FILE": str(self.folder / "trusted.pem")}
        del relay.settings["route"], relay.settings["dns"]["dnssec"]
        relay.settings |= {"relay": {"allow": ["127.0.0.0/8"]}, "tls_override": []}
        relay.settings["delivery"]["port"] = self.smtp_port
        relay.settings["dns"]["trust_anchor"] = str(self.zones.trust_anchor)

    def add_host(self, name: str, certificate: Certificate, tls: TLS = TLS.WORKS) -> NextHost:
        host = NextHost(str(FIRST_HOST + len(self.hosts)), self.smtp_port, name=name,
                        script=refuse_unknown_user, certificate=certificate, tls=tls)
        self.hosts.append(host)
        self.callback(host.close)
        self.zones.put(name, "A", host.address)
        return host

    def publish(self) -> None:
        self.dns.resolver_port = self.zones.serve()

    def start(self, has_dns: bool = True) -> None:
        self.publish()
        if not has_dns:
            self.dns.close()
        super().start()

    def expect(self, domain: str, outcome: Outcome, **content: str) -> str:
        """Adds a message for the next `send`, and returns its unique recipient."""
        recipient = self.recipient(domain)
        self.unsent.append((recipient, outcome, content))
        return recipient

    def send(self) -> None:
        """Submits the expected messages and checks the first attempt of each."""
        messages, self.unsent = self.unsent, []
        for recipient, _, content in messages:
            self.submit(recipient, **content)
        self.judge({recipient: outcome for recipient, outcome, _ in messages})

    def submit(self, recipient: str, header: str = "", body: str = "Hello.",
               sender: str = SENDER) -> None:
        fields = filter(None, [f"From: {sender}", header, f"To: {recipient}"])
        self.relay.send(recipient, header="\r\n".join(fields), body=body, sender=sender)

    def attempts(self, recipient: str) -> list[Table]:
        return [attempt for relay in self.running for attempt in relay.attempts(recipient)]

    def judge(self, outcomes: dict[str, Outcome], after: Callable[[], None] | None = None) -> None:
        """Checks each recipient's first attempt, or the first one that follows the action."""
        earlier = {to: len(self.attempts(to)) if after else 0 for to in outcomes}
        if after:
            after()
        reasons = {}
        for to, outcome in outcomes.items():
            if not isinstance(outcome, Deferred):
                outcome.host.expected.add(to)
            attempt = wait_for(f"an attempt for {to}", lambda: self.attempts(to)[earlier[to]:])[0]
            self.checks += 1
            if objections := list(outcome.objections(to, attempt)):
                facts = {key: attempt[key] for key in SHOWN_FIELDS if key in attempt}
                self.failures.append(f"{to}: {'; '.join(objections)}: {facts}")
                continue
            self.outcomes[to] = outcome
            if isinstance(outcome, Deferred):
                reasons[to] = outcome.reason
        wait_for(f"these reasons in the queue: {reasons}", lambda: self._queue_shows(reasons))

    def _queue_shows(self, reasons: dict[str, str]) -> bool:
        replies = self.relay.last_replies("deferred")
        return all(to in replies and reason in replies[to] for to, reason in reasons.items())

    def wait_until_idle(self) -> None:
        wait_for("connections to close", lambda: not any(
            session.ended is None for host in self.hosts for session in host.sessions))

    def require(self, what: str, condition: Callable[[], bool]) -> None:
        """Adds a condition that must hold at the end of the group."""
        self.final_checks.append((what, condition))

    def forbid_connection(self, host: NextHost) -> None:
        self.require(f"no connection to {host.name}", lambda: not host.sessions)

    def forbid_query(self, question: tuple[str, str]) -> None:
        self.require(f"no query for {question}", lambda: question not in self.dns.queries)

    def finish(self) -> None:
        self.require("that all messages were sent", lambda: not self.unsent)
        for what, holds in self.final_checks:
            self.check(what, holds())
        for host in self.hosts:
            for to in (event.recipients[0] for event in host.events if event.stage == "rcpt"):
                outcome = self.outcomes.get(to)
                if outcome and (isinstance(outcome, Deferred) or outcome.host is not host):
                    self.failures.append(f"{to}: must not be offered to {host.name}")

    def transcript(self) -> list[str]:
        return [f"query: {name}. {kind}" for name, kind in self.dns.queries] + super().transcript()
