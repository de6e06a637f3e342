"""MTA-STS: finding, fetching and applying a policy that is not cached (RFC 8461)."""

import pytest

from delivery.tls_policy.domain import Domain, failing_sts
from delivery.tls_policy.outcomes import STS_FAILS, Delivered
from delivery.tls_policy.policy_rig import FAULTY_TLS, PolicyRig
from delivery.tls_policy.policy_server import PATH, Site
from delivery.tls_policy.zones import UNSIGNED
from kit.certificates import PRIVATE_CA, PUBLIC_CA, Certificate
from kit.name_server import Fault
from kit.next_host import TLS
from kit.system import wait_for

POLICY_BYTES = 65_536


def test_sts(rig: PolicyRig) -> None:
    for add in (records, responses, server_certificates, syntax, patterns, host_checks, modes):
        add(rig)
    rig.start()
    rig.send()


@pytest.mark.slow
def test_sts_slow(rig: PolicyRig) -> None:
    """The fetch is given up after a minute, and does not delay other domains."""
    slow, other = Domain(rig, "byte-a-second"), Domain(rig, "meanwhile", issuer=PUBLIC_CA)
    site = slow.sts()
    site.is_slow = True
    other.sts()
    rig.start()
    recipient = f"user@{slow.name}"
    rig.submit(recipient)
    wait_for("the fetch", lambda: site.connections or rig.attempts(recipient))
    other.expect_delivery("sts")
    rig.send()
    if rig.attempts(recipient):
        rig.failures.append(f"{recipient}: expected to be tried after {other.name}")
    rig.judge({recipient: Delivered(slow.host)})


def fetched(rig: PolicyRig, label: str, is_accepted: bool) -> Site:
    """A policy that the mail host fails: mail is deferred exactly if the relay accepts it."""
    domain = Domain(rig, label, UNSIGNED)
    site = domain.sts()
    domain.expect_fetches(1)
    domain.expect(STS_FAILS if is_accepted else Delivered(domain.host))
    return site


def records(rig: PolicyRig) -> None:
    """§3.1."""
    for label, texts, is_valid in (
            ("absent", [], False),
            ("twice", ['"v=STSv1; id=1"', '"v=STSv1; id=2"'], False),
            ("other-version", ['"v=STSv2; id=1"'], False),
            ("without-id", ['"v=STSv1;"'], False),
            ("among-others", ['"v=spf1 -all"', '"v=STSv1; id=1"'], True),
            ("in-parts", ['"v=STS" "v1; id=1"'], True),
            ("extended", ['"v=STSv1;id=1; extra=2;"'], True)):
        domain = failing_sts(rig, f"txt-{label}")
        domain.txt(*texts)
        domain.expect_fetches(1 if is_valid else 0)
        domain.expect(STS_FAILS if is_valid else Delivered(domain.host))

    domain = failing_sts(rig, "txt-servfail")
    rig.dns.faults[domain.sts_record] = Fault.SERVFAIL
    domain.expect_fetches(0)
    domain.expect_delivery()

    parent = failing_sts(rig, "parent")
    parent.expect(STS_FAILS)
    Domain(rig, "child.parent").expect_delivery()

    domain = failing_sts(rig, "txt-alias")
    domain.txt()
    rig.zones.put(domain.sts_record[0], "CNAME", f"{parent.sts_record[0]}.")
    domain.expect(STS_FAILS)


def responses(rig: PolicyRig) -> None:
    """§3.3."""
    target = Domain(rig, "redirect-target")
    site = fetched(rig, "redirect", is_accepted=False)
    site.status, site.location = 301, f"https://{target.sts().name}:{rig.web.port}{PATH}"
    target.expect_fetches(0)

    for status in (206, 404, 500):
        fetched(rig, f"status-{status}", is_accepted=False).status = status
    for framing in ("length", "chunked", "close"):
        for size in (POLICY_BYTES, POLICY_BYTES + 1):
            site = fetched(rig, f"{framing}-{size}-bytes", is_accepted=size <= POLICY_BYTES)
            site.framing = framing
            site.pad(size)
        site = fetched(rig, f"{framing}-no-close-notify", is_accepted=framing != "close")
        site.framing, site.sends_close_notify = framing, False
    fetched(rig, "65-kb", is_accepted=False).pad(65 * 1024)
    fetched(rig, "shorter-than-announced", is_accepted=False).missing_bytes = 1
    fetched(rig, "html", is_accepted=False).content_type = "text/html"
    fetched(rig, "charset", is_accepted=True).content_type = "Text/Plain; charset=utf-8"

    domain = Domain(rig, "server-without-address")
    rig.zones.put(domain.sts().name, "A")
    domain.expect_delivery()


def faulty_certificate(flaw: str, name: str) -> Certificate:
    return Certificate(name.split(".", 1)[1] if flaw == "wrong-name" else name,
                       PRIVATE_CA if flaw == "untrusted" else PUBLIC_CA,
                       is_expired=flaw == "expired", has_san=flaw != "name-only-in-cn")


def server_certificates(rig: PolicyRig) -> None:
    """§3.3 for the policy server, §4.2 for the mail host."""
    for flaw in ("wrong-name", "untrusted", "expired", "name-only-in-cn"):
        site = fetched(rig, f"server-{flaw}", is_accepted=False)
        site.certificate = faulty_certificate(flaw, site.name)

        domain = failing_sts(rig, f"host-{flaw}")
        domain.host.certificate = faulty_certificate(flaw, domain.host.name)
        domain.expect(STS_FAILS)

    domain = Domain(rig, "wildcard-certificates")
    domain.sts().certificate = domain.host.certificate = Certificate(f"*.{domain.name}", PUBLIC_CA)
    domain.expect_delivery("sts")


def syntax(rig: PolicyRig) -> None:
    """§3.2."""
    for label, old, new, is_accepted in (
            ("lf", "\r\n", "\n", True),
            ("no-last-line-end", "86400\r\n", "86400", True),
            ("unknown-key", "mode:", "extra: 1\r\nmode:", True),
            ("second-mode", "max_age:", "mode: none\r\nmax_age:", True),
            ("longest-age", "86400", "31557600", True),
            ("no-age", "max_age: 86400\r\n", "", False),
            ("other-version", "STSv1", "STSv2", False),
            ("unknown-mode", "enforce", "strict", False)):
        site = fetched(rig, f"syntax-{label}", is_accepted)
        site.body = site.body.replace(old, new)


def patterns(rig: PolicyRig) -> None:
    """§4.1."""
    for label, pattern, fits in (
            ("exact", "mx.{}", True), ("upper-case", "MX.{}", True), ("one-label", "*.{}", True),
            ("two-labels", f"*.{UNSIGNED}", False), ("no-label", "*.mx.{}", False),
            ("suffix", "x.{}", False), ("parent", "{}", False)):
        domain = Domain(rig, f"pattern-{label}", UNSIGNED, issuer=PUBLIC_CA)
        domain.sts("first.test", pattern.format(domain.name), "last.test")
        if fits:
            domain.expect_delivery("sts", sni=domain.host.name)
        else:
            rig.forbid_connection(domain.host)
            domain.expect(STS_FAILS)


def host_checks(rig: PolicyRig) -> None:
    """§5.1."""
    for tls in FAULTY_TLS:
        domain = Domain(rig, f"enforce-tls-{tls.value}", issuer=PUBLIC_CA, tls=tls)
        domain.sts()
        domain.expect(STS_FAILS)

    domain = Domain(rig, "first-not-listed", issuer=PUBLIC_CA)
    backup = domain.backup(PUBLIC_CA)
    domain.sts(backup.name)
    rig.forbid_connection(domain.host)
    domain.expect(Delivered(backup, "sts"))

    domain = Domain(rig, "first-untrusted")
    domain.sts(f"*.{domain.name}")
    domain.expect(Delivered(domain.backup(PUBLIC_CA), "sts"))

    domain = Domain(rig, "two-names-one-address", issuer=PUBLIC_CA)
    rig.zones.put(f"first.{domain.name}", "A", domain.host.address)
    domain.mx(f"first.{domain.name}", domain.host.name)
    domain.sts(f"*.{domain.name}")
    domain.expect_delivery("sts", sni=domain.host.name)

    domain = Domain(rig, "certificate-of-alias-target", issuer=PUBLIC_CA)
    domain.sts(domain.alias())
    domain.expect(STS_FAILS)


def modes(rig: PolicyRig) -> None:
    """§5: only "enforce" stops mail."""
    for mode in ("testing", "none"):
        for tls in (TLS.WORKS, TLS.ABSENT):
            domain = Domain(rig, f"{mode}-tls-{tls.value}", tls=tls)
            domain.sts("other.test", mode=mode)
            domain.expect_fetches(1)
            domain.expect_delivery()
