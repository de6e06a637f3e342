"""What must happen to a message, compared with the relay's log and with what the hosts saw."""

import dataclasses
from collections.abc import Iterator

from kit.next_host import TLS, NextHost
from kit.node import Table


@dataclasses.dataclass
class Delivered:
    host: NextHost
    # The log's tls_policy.
    policy: str | None = None
    sni: str | None = None
    # Clear text is expected although the host's TLS works.
    is_clear: bool = False

    def objections(self, recipient: str, attempt: Table) -> Iterator[str]:
        mail = self.host.mails.get(recipient)
        if attempt["result"] != "delivered" or not mail:
            yield f"expected delivery to {self.host.name}"
            return
        if attempt.get("tls_policy") != self.policy:
            yield f"expected tls_policy {self.policy}"
        is_encrypted = self.host.tls is TLS.WORKS and not self.is_clear
        if mail.session.is_encrypted != is_encrypted:
            yield "expected TLS" if is_encrypted else "expected clear text"
        if self.sni and mail.session.sni != self.sni:
            yield f"expected SNI {self.sni}, not {mail.session.sni}"


@dataclasses.dataclass
class Deferred:
    # Part of the reply.
    reason: str = ""

    def objections(self, _recipient: str, attempt: Table) -> Iterator[str]:
        if attempt["result"] != "deferred" or self.reason not in attempt["reply"]:
            yield f"expected a deferral with {self.reason!r}"


Outcome = Delivered | Deferred
DANE_FAILS = Deferred("DANE")
STS_FAILS = Deferred("MTA-STS")
DNS_FAILS = Deferred("4.4.3")
