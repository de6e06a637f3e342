"""What ten domains cost, and what many: a message, a change, a start, and lookups."""

import os
import time

import pytest

from kit.many_keys import keys
from kit.smtp_client import Client
from kit.system import stat_fields
from tenants.domains.domain_rig import DomainRig

CHANGES = 50
IDLE_SECONDS = 10


def use(rig: DomainRig) -> tuple[float, int]:
    """The node's CPU seconds and resident bytes."""
    fields = stat_fields(rig.relay.daemon.process.pid) or []
    return rig.relay.cpu_seconds(), int(fields[21]) * os.sysconf("SC_PAGESIZE")


def relay_mail(rig: DomainRig, domains: int, count: int) -> float:
    """CPU seconds for each message. The domains take turns."""
    before, recipients = use(rig)[0], [rig.recipient() for _ in range(count)]
    with Client(rig.relay.port) as client:
        for number, recipient in enumerate(recipients):
            content = f"From: ann@d{number % domains}.example\r\n\r\nHello.\r\n"
            rig.accepted(client.submit(content.encode(), recipient))
    rig.claimed.update(recipients)
    rig.wait_until_empty()
    seconds = use(rig)[0] - before
    rig.equal("unsigned mail", sum(
        not rig.arrived(to).content.startswith(b"DKIM-Signature") for to in recipients), 0)
    rig.equal("signatures", rig.signers(recipients[-1]), [f"d{(count - 1) % domains}.example/s"])
    return seconds / count


def measure(rig: DomainRig, domains: int, messages: int, spare: str) -> None:
    relay = rig.relay
    relay.stop()
    begin = time.monotonic()
    relay.start()
    start, (start_cpu, start_bytes) = time.monotonic() - begin, use(rig)
    first, later = (relay_mail(rig, domains, messages) for _ in range(2))
    before, memory = use(rig)
    for _ in range(CHANGES):
        relay.request("/v1/domains", {"domain": "x.example", "selector": "s", "private_key": spare})
        rig.equal("the status", relay.request("/v1/domains/x.example", method="DELETE").status, 200)
    change, lookups = (use(rig)[0] - before) / CHANGES / 2, len(rig.dns.queries)
    time.sleep(IDLE_SECONDS)
    rig.figures.append(
        f"{domains} domains: start {start:.1f} s ({start_cpu:.2f} s CPU, {start_bytes >> 20} MiB); "
        f"CPU a message {first * 1e6:.0f} us at first, then {later * 1e6:.0f} us "
        f"({memory >> 20} MiB); a change {change * 1e3:.1f} ms; "
        f"{(len(rig.dns.queries) - lookups) / IDLE_SECONDS:.1f} lookups/s when idle")


@pytest.mark.measurement
def test_many(rig: DomainRig) -> None:
    count = rig.options.domains
    rig.start()
    for number, (private, record) in enumerate(keys(count)):
        rig.dns.put(f"s._domainkey.d{number}.example", "TXT", record)
        body = {"domain": f"d{number}.example", "selector": "s", "private_key": private}
        added = rig.relay.request("/v1/domains", body)
        rig.equal("verified", added.json.get("verified"), True)
        if number + 1 in (10, count):
            measure(rig, number + 1, count, private)
    rig.equal("listed domains", len(rig.relay.ask("domain list")["domains"]), count)
