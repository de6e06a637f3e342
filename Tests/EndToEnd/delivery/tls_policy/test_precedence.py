"""Which rule wins: an override, then "TLS-Required: No", then DANE, then MTA-STS."""

import datetime
import email

from delivery.tls_policy.domain import Domain, failing_dane, failing_sts
from delivery.tls_policy.outcomes import DANE_FAILS, STS_FAILS, Deferred, Delivered
from delivery.tls_policy.policy_rig import FAULTY_TLS, UNKNOWN_USER, PolicyRig
from delivery.tls_policy.zones import SIGNED, UNSIGNED
from kit.certificates import PUBLIC_CA, UNRELATED
from kit.name_server import Fault
from kit.next_host import TLS

WAIVER = "TLS-Required: No"
FAR_AWAY = datetime.date(2099, 1, 31)


def test_precedence(rig: PolicyRig) -> None:
    both_policies(rig)
    lax = Domain(rig, "shared-host", UNSIGNED, host_zone=SIGNED)
    before, after = (Domain(rig, f"shared-sts-{when}", UNSIGNED) for when in ("before", "after"))
    for domain in (before, after):
        domain.mx(lax.host.name)
        domain.sts(lax.host.name)
    # The host's TLSA record applies only to the signed domain.
    signed = Domain(rig, "shared-dane")
    signed.mx(lax.host.name)
    lax.wrong_tlsa()
    before.expect(STS_FAILS)
    rig.start()
    rig.send()
    # A failed check must not block the host for other domains.
    lax.expect_delivery()
    rig.send()
    # The open connection must not serve domains that need a check.
    after.expect(STS_FAILS)
    signed.expect(DANE_FAILS)
    lax.expect_delivery()
    rig.send()


def both_policies(rig: PolicyRig) -> None:
    """RFC 8461 §2."""
    domain = failing_sts(rig, "dane-passes-sts-fails")
    domain.right_tlsa()
    domain.expect_delivery("dane")

    domain = Domain(rig, "dane-fails-sts-passes", issuer=PUBLIC_CA)
    domain.sts()
    domain.wrong_tlsa()
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "tlsa-servfail-sts-passes", issuer=PUBLIC_CA)
    domain.sts()
    rig.dns.faults[domain.right_tlsa()] = Fault.SERVFAIL
    rig.forbid_connection(domain.host)
    domain.expect(DANE_FAILS)

    domain = failing_dane(rig, "dane-fails-sts-testing")
    domain.sts(mode="testing")
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "sts-narrows-dane")
    backup = domain.backup()
    domain.right_tlsa()
    domain.tlsa(backup.certificate.tlsa(), at=backup.name)
    domain.sts(backup.name)
    rig.forbid_connection(domain.host)
    domain.expect(Delivered(backup, "dane"))

    domain = Domain(rig, "unusable-sts-passes", issuer=PUBLIC_CA)
    domain.sts()
    domain.tlsa(UNRELATED.tlsa("1 1 1"))
    domain.expect_delivery("sts")

    domain = failing_sts(rig, "unusable-sts-fails")
    domain.tlsa(UNRELATED.tlsa("1 1 1"))
    domain.expect(STS_FAILS)


def test_may(rig: PolicyRig) -> None:
    rig.relay.settings["delivery"]["tls"] = "may"
    for tls in (TLS.WORKS, TLS.ABSENT):
        domain = failing_sts(rig, f"both-fail-tls-{tls.value}", tls)
        rig.forbid_query(domain.wrong_tlsa())
        rig.forbid_query(domain.sts_record)
        domain.expect_delivery()
    rig.start()
    rig.send()


def test_header(rig: PolicyRig) -> None:
    """RFC 8689 §4.2.2."""
    header_forms(rig)
    suspended = {failing_dane(rig, "suspended-dane"): DANE_FAILS,
                 failing_sts(rig, "suspended-sts"): STS_FAILS}
    connected = {failing_dane(rig, "connected-dane"): DANE_FAILS,
                 failing_sts(rig, "connected-sts"): STS_FAILS}
    origin, target = failing_dane(rig, "bounce-origin"), failing_sts(rig, "bounce-target")
    waiting = {domain.expect(outcome): outcome for domain, outcome in suspended.items()}
    rig.start()
    rig.send()

    for domain in suspended | connected:
        domain.expect(Delivered(domain.host, "waived"), header=WAIVER)
    rig.send()
    if any(len(rig.attempts(to)) > 1 for to in waiting):
        rig.failures.append("expected waived mail to leave while other mail stays suspended")
    # The unchecked connections are still open.
    waiting |= {domain.expect(outcome): outcome for domain, outcome in connected.items()}
    rig.send()
    rig.judge({**waiting}, after=rig.relay.retry)

    sender = f"sender@{origin.name}"
    rig.submit(f"{UNKNOWN_USER}@{target.name}", header=WAIVER, sender=sender)
    rig.judge({sender: Delivered(origin.host, "waived")})
    rig.require("the field in the bounce's own header", lambda: any(
        email.message_from_bytes(bounce.content).get_all("TLS-Required") == ["No"]
        for bounce in origin.host.arrivals))


def header_forms(rig: PolicyRig) -> None:
    for label, field in (("case", "tls-REQUIRED: nO"), ("folded", "TLS-Required:\r\n\tNo"),
                         ("no-space", "TLS-Required:No")):
        domain = failing_dane(rig, f"field-{label}")
        domain.expect(Delivered(domain.host, "waived"), header=field)
    for label, field in (("yes", "TLS-Required: Yes"), ("longer", "TLS-Required: Not"),
                         ("other-name", f"X-{WAIVER}"), ("in-subject", f"Subject: a\r\n {WAIVER}")):
        failing_dane(rig, f"field-{label}").expect(DANE_FAILS, header=field)
    failing_dane(rig, "field-in-body").expect(DANE_FAILS, body=WAIVER)

    unlisted, servfail = Domain(rig, "waived-not-listed"), Domain(rig, "waived-tlsa-servfail")
    unlisted.sts("other.test")
    rig.dns.faults[servfail.right_tlsa()] = Fault.SERVFAIL
    clear = [failing_dane(rig, f"waived-tls-{tls.value}", tls) for tls in FAULTY_TLS]
    for domain in (unlisted, servfail, *clear):
        domain.expect(Delivered(domain.host, "waived"), header=WAIVER)


def override(rig: PolicyRig, pattern: str, tls: str, until: object = None) -> None:
    end = {"until": until} if until else {}
    rig.relay.settings["tls_override"].append(
        {"domains": ["other.test", pattern], "tls": tls, **end})


def test_override(rig: PolicyRig) -> None:
    override_levels(rig)
    override_scope(rig)
    added, removed = failing_dane(rig, "added"), failing_dane(rig, "removed")
    others = list(rig.relay.settings["tls_override"])
    override(rig, removed.name, "may", FAR_AWAY)
    waiting = added.expect(DANE_FAILS)
    removed.expect_delivery("override")
    rig.start()
    rig.send()

    rig.relay.settings["tls_override"] = others
    override(rig, added.name, "may", FAR_AWAY)
    rig.judge({waiting: Delivered(added.host, "override")}, after=rig.relay.reload)
    removed.expect(DANE_FAILS)
    rig.send()


def override_levels(rig: PolicyRig) -> None:
    for level, accepted in (("none", ["trusted", "untrusted", "clear"]),
                            ("may", ["trusted", "untrusted", "clear"]),
                            ("encrypt", ["trusted", "untrusted"]), ("verify", ["trusted"])):
        override(rig, f"*.{level}.{SIGNED}", level, FAR_AWAY if "clear" in accepted else None)
        for label, field in (("plain", ""), ("waived", WAIVER)):
            domains = {"trusted": Domain(rig, f"trusted-{label}.{level}", issuer=PUBLIC_CA),
                       "untrusted": Domain(rig, f"untrusted-{label}.{level}"),
                       "clear": Domain(rig, f"clear-{label}.{level}", tls=TLS.ABSENT)}
            for kind, domain in domains.items():
                if kind in accepted:
                    domain.wrong_tlsa()
                    domain.sts("other.test")
                    delivered = Delivered(domain.host, "override", is_clear=level == "none")
                    domain.expect(delivered, header=field)
                else:
                    domain.expect(Deferred(), header=field)

    domain = Domain(rig, "dane-passes.verify")
    domain.right_tlsa()
    domain.expect(Deferred())


def override_scope(rig: PolicyRig) -> None:
    now = datetime.datetime.now(datetime.timezone.utc)
    # Shortly before midnight this is tomorrow, so that the day cannot end during the run.
    today = (now + datetime.timedelta(minutes=15)).date()
    yesterday = (now - datetime.timedelta(days=1)).date()
    for label, until in (("string", "2099-01-31"), ("today", today), ("yesterday", yesterday)):
        domain = failing_dane(rig, f"until-{label}")
        override(rig, domain.name, "may", until)
        domain.expect(DANE_FAILS if until == yesterday else Delivered(domain.host, "override"))
    failing_dane(rig, "child.until-string").expect(DANE_FAILS)
    failing_dane(rig, "ends-with-may").expect(DANE_FAILS)
