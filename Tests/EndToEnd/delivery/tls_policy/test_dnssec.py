"""When the relay validates DNS answers, and what it does if it cannot."""

from delivery.tls_policy.domain import Domain, failing_dane, failing_sts
from delivery.tls_policy.outcomes import DANE_FAILS, DNS_FAILS, STS_FAILS, Deferred, Delivered
from delivery.tls_policy.policy_rig import PolicyRig
from kit.system import wait_for

DANE_ON = "DANE is on: DNS answers are validated"
DANE_OFF = "DANE is off: DNS answers cannot be validated"


def has_note(rig: PolicyRig) -> bool:
    return "dnssec_unavailable" in str(rig.relay.get("/v1/cluster")["notes"])


def require_dane_on(rig: PolicyRig) -> None:
    rig.require(f"{DANE_ON!r} in the log", lambda: bool(rig.relay.daemon.find(DANE_ON)))
    rig.require("no note about DNSSEC", lambda: not has_note(rig))


def send_without_dane(rig: PolicyRig) -> None:
    failing_dane(rig).expect_delivery()
    failing_sts(rig).expect(STS_FAILS)
    rig.start()
    rig.send()


def send_with_warning(rig: PolicyRig) -> None:
    send_without_dane(rig)
    wait_for("the note dnssec_unavailable", lambda: has_note(rig))
    rig.require(f"one warning {DANE_OFF!r}",
                lambda: len(rig.relay.daemon.find(DANE_OFF, '"level":"warning"')) == 1)


def test_dnssec_true(rig: PolicyRig) -> None:
    rig.relay.settings["dns"] |= {"dnssec": True, "unsigned_zones": ["private.test"]}
    rig.relay.settings["delivery"]["tls"] = "policy"
    failing_dane(rig).expect(DANE_FAILS)
    domain = Domain(rig, "listed", "private.test")
    domain.wrong_tlsa()
    domain.expect_delivery()
    rig.start()
    rig.send()


def test_dnssec_false(rig: PolicyRig) -> None:
    rig.relay.settings["dns"]["dnssec"] = False
    send_without_dane(rig)
    rig.require("no note about DNSSEC", lambda: not has_note(rig))


def test_dnssec_other_root(rig: PolicyRig) -> None:
    """The built-in keys are those of the real root."""
    del rig.relay.settings["dns"]["trust_anchor"]
    send_with_warning(rig)


def test_dnssec_stripped(rig: PolicyRig) -> None:
    rig.dns.strips_signatures = True
    send_with_warning(rig)


def test_dnssec_without_tcp(rig: PolicyRig) -> None:
    rig.dns.close_tcp()
    send_with_warning(rig)
    rig.require("the cause in the log", lambda: bool(rig.relay.daemon.find(DANE_OFF, "over TCP")))


def test_dnssec_private_zones(rig: PolicyRig) -> None:
    Domain(rig, "not-listed", "private.test").expect(Deferred())
    for zone in ("internal", "corp", "lan"):
        Domain(rig, "listed-by-default", zone).expect_delivery()
    rig.start()
    rig.send()
    require_dane_on(rig)


def test_dnssec_stripped_later(rig: PolicyRig) -> None:
    """Neither a retry nor a reload may turn DANE off."""
    waiting = failing_dane(rig, "before").expect(DANE_FAILS)
    later = failing_dane(rig, "after")
    rig.start()
    rig.send()
    rig.dns.strips_signatures = True
    recipient = later.expect(DNS_FAILS)
    rig.send()
    for action in (rig.relay.retry, rig.relay.reload):
        rig.judge({waiting: Deferred(), recipient: DNS_FAILS}, after=action)
    require_dane_on(rig)


def test_dnssec_damaged_anchor(rig: PolicyRig) -> None:
    """A reload with a half-written trust anchor is refused, and DANE stays on."""
    recipient = failing_dane(rig).expect(DANE_FAILS)
    rig.start()
    rig.send()
    damaged = rig.zones.trust_anchor.with_suffix(".half")
    damaged.write_text(". IN DNSKEY 25x\n")
    rig.relay.settings["dns"]["trust_anchor"] = str(damaged)
    rig.judge({recipient: DANE_FAILS}, after=rig.relay.reload)
    rig.require("the refusal in the log", lambda: bool(
        rig.relay.daemon.find("dns settings not reloaded", "dns.trust_anchor")))
    require_dane_on(rig)


def test_dnssec_late_server(rig: PolicyRig) -> None:
    right, first = Domain(rig, "dane-passes"), failing_dane(rig, "first-mail")
    right.right_tlsa()
    passes, fails = right.expect(DNS_FAILS), failing_dane(rig).expect(DNS_FAILS)
    rig.start(has_dns=False)
    rig.send()
    rig.dns.listen()
    # The reason may still be a cached DNS failure.
    recipient = first.expect(Deferred())
    rig.send()
    rig.judge({passes: Delivered(right.host, "dane"), fails: DANE_FAILS, recipient: DANE_FAILS},
              after=rig.relay.retry)
    require_dane_on(rig)
