"""DANE: lookups, matching and aliases (RFC 7672, RFC 7671)."""

from delivery.tls_policy.domain import Domain, failing_dane
from delivery.tls_policy.outcomes import DANE_FAILS, DNS_FAILS, Delivered
from delivery.tls_policy.policy_rig import FAULTY_TLS, PolicyRig
from delivery.tls_policy.zones import SIGNED, STALE, UNSIGNED
from kit.certificates import PRIVATE_CA, PUBLIC_CA, UNRELATED, Certificate
from kit.name_server import Fault
from kit.next_host import TLS

UNUSABLE = {
    "pkix-ta": UNRELATED.tlsa("0 0 1"),
    "pkix-ee": UNRELATED.tlsa("1 1 1"),
    "usage": UNRELATED.tlsa("255 1 1"),
    "selector": UNRELATED.tlsa("3 2 1"),
    "matching": UNRELATED.tlsa("3 1 3"),
    "short": UNRELATED.tlsa()[:-2],
    "long": UNRELATED.tlsa() + "00",
    "garbage-certificate": "3 0 0 " + "ab" * 40,
    "garbage-key": "3 1 0 " + "ab" * 40,
}


def test_dane(rig: PolicyRig) -> None:
    for fault in (Fault.SERVFAIL, Fault.NOTIMP, None):
        failed_lookups(rig, fault)
    for add in (partial_failures, no_secure_records, end_entity, trust_anchor, trust_anchor_names,
                record_sets, mandatory_tls, several_hosts, secure_aliases, other_aliases):
        add(rig)
    rig.start()
    rig.send()


def test_dane_timeouts(rig: PolicyRig) -> None:
    failed_lookups(rig, Fault.TIMEOUT)
    rig.start()
    rig.send()


def test_dane_corrected(rig: PolicyRig) -> None:
    """An operator's retry does not use cached answers, although their TTL has not ended."""
    tlsa, mx = failing_dane(rig, "tlsa-corrected"), failing_dane(rig, "mx-corrected")
    signature = Domain(rig, "signature-corrected")
    rig.zones.bogus.add(signature.right_tlsa())
    waiting = {domain: domain.expect(DANE_FAILS) for domain in (tlsa, mx, signature)}
    rig.start()
    rig.send()
    tlsa.right_tlsa()
    backup = mx.backup()
    rig.zones.bogus.clear()
    rig.publish()
    rig.judge({waiting[tlsa]: Delivered(tlsa.host, "dane"), waiting[mx]: Delivered(backup),
               waiting[signature]: Delivered(signature.host, "dane")}, after=rig.relay.retry)


def failed_lookups(rig: PolicyRig, fault: Fault | None) -> None:
    """§2.1.2. Without a fault, the answer has a damaged signature."""
    for kind, outcome in (("MX", DNS_FAILS), ("A", DNS_FAILS), ("TLSA", DANE_FAILS)):
        domain = Domain(rig, f"{kind}-{fault.name if fault else 'bogus'}".lower())
        tlsa = domain.right_tlsa()
        name = {"MX": domain.name, "A": domain.host.name, "TLSA": tlsa[0]}[kind]
        if fault:
            rig.dns.faults[name, kind] = fault
        else:
            rig.zones.bogus.add((name, kind))
        if kind != "TLSA":
            rig.forbid_query(tlsa)
        rig.forbid_connection(domain.host)
        domain.expect(outcome)


def partial_failures(rig: PolicyRig) -> None:
    Domain(rig, "signatures-expired", STALE).expect(DNS_FAILS)

    right, wrong = Domain(rig, "aaaa-fails-right"), failing_dane(rig, "aaaa-fails-wrong")
    right.right_tlsa()
    for domain in (right, wrong):
        # The record exists, or a cached NSEC record could answer the query (RFC 8198).
        rig.zones.put(domain.host.name, "AAAA", "::1")
        rig.dns.faults[domain.host.name, "AAAA"] = Fault.SERVFAIL
    right.expect_delivery("dane")
    wrong.expect(DANE_FAILS)

    domain = Domain(rig, "tlsa-denial-bogus")
    name, _ = domain.tlsa()
    rig.zones.put(name, "TXT", '"other"')
    rig.zones.bogus.add((name, "NSEC"))
    # Keeps the damaged NSEC record out of the proofs for other names.
    rig.zones.put(f"next.{name}", "TXT", '"other"')
    rig.forbid_connection(domain.host)
    domain.expect(DANE_FAILS)


def no_secure_records(rig: PolicyRig) -> None:
    """§2.2: TLS is opportunistic."""
    for domain in (Domain(rig, "all-insecure", UNSIGNED),
                   Domain(rig, "mx-insecure", UNSIGNED, host_zone=SIGNED),
                   Domain(rig, "address-insecure", host_zone=UNSIGNED)):
        # Some large providers' name servers fail on TLSA queries.
        question = domain.wrong_tlsa()
        rig.dns.faults[question] = Fault.SERVFAIL
        rig.forbid_query(question)
        domain.expect_delivery()

    for tls in TLS:
        Domain(rig, f"tlsa-nxdomain-tls-{tls.value}", tls=tls).expect_delivery()

    domain = Domain(rig, "tlsa-nodata")
    rig.zones.put(domain.tlsa()[0], "TXT", '"other"')
    domain.expect_delivery()

    domain = Domain(rig, "tlsa-other-port")
    rig.zones.put(f"_25._tcp.{domain.host.name}", "TLSA", UNRELATED.tlsa())
    domain.expect_delivery()

    domain = Domain(rig, "tlsa-at-domain")
    domain.wrong_tlsa(at=domain.name)
    domain.expect_delivery()

    domain = failing_dane(rig, "address-literal")
    rig.expect(f"[{domain.host.address}]", Delivered(domain.host))


def end_entity(rig: PolicyRig) -> None:
    """§3.1.1: only the leaf's key or certificate counts."""
    for parameters in ("3 0 0", "3 0 1", "3 0 2", "3 1 0", "3 1 1", "3 1 2"):
        label = "ee-" + parameters.replace(" ", "")
        domain = Domain(rig, label)
        domain.tlsa(domain.host.certificate.tlsa(parameters))
        domain.expect_delivery("dane", sni=domain.host.name)

        domain = Domain(rig, f"{label}-wrong", issuer=PUBLIC_CA)
        domain.tlsa(UNRELATED.tlsa(parameters))
        domain.expect(DANE_FAILS)

    domain = Domain(rig, "ee-expired-other-name")
    domain.host.certificate = Certificate("other.test", is_expired=True)
    domain.right_tlsa()
    domain.expect_delivery("dane")

    domain = Domain(rig, "ee-matches-issuer")
    domain.tlsa(PRIVATE_CA.tlsa("3 1 1"))
    domain.expect(DANE_FAILS)

    right, wrong = Domain(rig, "no-mx-right"), Domain(rig, "no-mx-wrong")
    for domain in (right, wrong):
        domain.mx()
        rig.zones.put(domain.name, "A", domain.host.address)
    right.right_tlsa(at=right.name)
    right.expect_delivery("dane", sni=right.name)
    wrong.wrong_tlsa(at=wrong.name)
    wrong.expect(DANE_FAILS)


def trust_anchor(rig: PolicyRig) -> None:
    """§3.1.2: a valid chain must lead to an anchor that the host sends."""
    intermediate = Certificate("Intermediate CA", PRIVATE_CA, is_ca=True)
    for label, record in (("root", PRIVATE_CA.tlsa("2 0 1")), ("key", PRIVATE_CA.tlsa("2 1 2")),
                          ("intermediate", intermediate.tlsa("2 1 1"))):
        domain = Domain(rig, f"ta-{label}", issuer=intermediate)
        domain.tlsa(record)
        domain.expect_delivery("dane", sni=domain.host.name)

    for label, issuer, flaw in (("expired", PRIVATE_CA, {"is_expired": True}),
                                ("not-sent", PRIVATE_CA, {"sends_chain": False}),
                                ("only-in-system-list", PUBLIC_CA, {"sends_chain": False})):
        domain = Domain(rig, f"ta-{label}")
        domain.host.certificate = Certificate(domain.host.name, issuer, **flaw)
        domain.tlsa(issuer.tlsa("2 0 1"))
        domain.expect(DANE_FAILS)

    domain = Domain(rig, "ta-sent-but-not-issuer", issuer=PUBLIC_CA)
    domain.host.certificate.chain += PRIVATE_CA.chain
    domain.tlsa(PRIVATE_CA.tlsa("2 0 1"))
    domain.expect(DANE_FAILS)


def trust_anchor_names(rig: PolicyRig) -> None:
    """§3.2.2, §3.2.3."""
    def presenting(label: str, name: str) -> Domain:
        domain = Domain(rig, f"ta-name-{label}")
        domain.host.certificate = Certificate(name.format(domain.name), PRIVATE_CA)
        domain.tlsa(PRIVATE_CA.tlsa("2 0 1"))
        return domain

    presenting("domain", "{}").expect_delivery("dane")
    presenting("wildcard", "*.{}").expect_delivery("dane")
    presenting("wrong", "other.{}").expect(DANE_FAILS)

    for domain in (presenting("expanded-domain", "{}"), presenting("alias-domain", "alias.{}")):
        rig.zones.put(f"alias.{domain.name}", "CNAME", f"{domain.name}.")
        rig.expect(f"alias.{domain.name}", Delivered(domain.host, "dane"))

    domain = presenting("alias-host", "alias.{}")
    domain.alias()
    domain.expect(DANE_FAILS)


def record_sets(rig: PolicyRig) -> None:
    for label, record in UNUSABLE.items():
        domain = Domain(rig, f"unusable-{label}")
        domain.tlsa(record)
        domain.expect_delivery("dane_unusable")

    domain = Domain(rig, "unusable-and-wrong", issuer=PUBLIC_CA)
    domain.tlsa(domain.host.certificate.tlsa("1 1 1"), UNRELATED.tlsa())
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "one-of-many")
    domain.tlsa(*UNUSABLE.values(), UNRELATED.tlsa(), domain.host.certificate.tlsa())
    domain.expect_delivery("dane")

    # RFC 7671 §9: only the strongest digest of a usage and selector counts.
    for label, right, wrong in (("stronger", "3 1 2", "3 1 1"), ("weaker", "3 1 1", "3 1 2"),
                                ("other-selector", "3 1 1", "3 0 2")):
        domain = Domain(rig, f"digest-{label}")
        domain.tlsa(domain.host.certificate.tlsa(right), UNRELATED.tlsa(wrong))
        domain.expect(DANE_FAILS if label == "weaker" else Delivered(domain.host, "dane"))

    domain = Domain(rig, "too-large-for-udp")
    others = [Certificate(domain.host.name).tlsa("3 0 0") for _ in range(12)]
    question = domain.tlsa(*others, domain.host.certificate.tlsa())
    rig.require(f"a TCP query for {question}", lambda: question in rig.dns.tcp_queries)
    domain.expect_delivery("dane")


def mandatory_tls(rig: PolicyRig) -> None:
    """§2.2: any secure record forbids clear text."""
    for tls in FAULTY_TLS:
        domain = Domain(rig, f"usable-tls-{tls.value}", tls=tls)
        domain.right_tlsa()
        domain.expect(DANE_FAILS)

        domain = Domain(rig, f"unusable-tls-{tls.value}", tls=tls)
        domain.tlsa(UNUSABLE["pkix-ee"])
        domain.expect(DANE_FAILS)


def several_hosts(rig: PolicyRig) -> None:
    """§2.2.1: a failing host is skipped, but security does not change the order."""
    no_address, no_tlsa = Domain(rig, "first-a-fails"), Domain(rig, "first-tlsa-fails")
    rig.dns.faults[no_address.host.name, "A"] = Fault.SERVFAIL
    rig.dns.faults[no_tlsa.right_tlsa()] = Fault.SERVFAIL
    rig.forbid_connection(no_tlsa.host)
    for domain in (no_address, no_tlsa, failing_dane(rig, "first-wrong"),
                   failing_dane(rig, "first-clear", TLS.ABSENT)):
        backup = domain.backup()
        domain.tlsa(backup.certificate.tlsa(), at=backup.name)
        domain.expect(Delivered(backup, "dane"))

    domain = Domain(rig, "first-without-tlsa")
    backup = domain.backup()
    domain.tlsa(backup.certificate.tlsa(), at=backup.name)
    domain.expect_delivery()

    domain = failing_dane(rig, "second-without-tlsa")
    domain.expect(Delivered(domain.backup()))

    domain = failing_dane(rig, "two-names-one-address")
    second = f"second.{domain.name}"
    rig.zones.put(second, "A", domain.host.address)
    domain.mx(domain.host.name, second)
    domain.right_tlsa(at=second)
    domain.expect_delivery("dane", sni=second)


def secure_aliases(rig: PolicyRig) -> None:
    """§2.2.2: first the expanded name, then the original one."""
    domain = Domain(rig, "alias-expanded-right")
    domain.wrong_tlsa(at=domain.alias())
    domain.right_tlsa()
    domain.expect_delivery("dane", sni=domain.host.name)

    domain = failing_dane(rig, "alias-expanded-wrong")
    domain.right_tlsa(at=domain.alias())
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "alias-expanded-unusable")
    domain.wrong_tlsa(at=domain.alias())
    domain.tlsa(UNUSABLE["pkix-ee"])
    domain.expect_delivery("dane_unusable")

    domain = Domain(rig, "alias-expanded-fails")
    domain.right_tlsa(at=domain.alias())
    rig.dns.faults[domain.right_tlsa()] = Fault.SERVFAIL
    rig.forbid_connection(domain.host)
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "alias-original")
    alias = domain.alias()
    domain.right_tlsa(at=alias)
    domain.expect_delivery("dane", sni=alias)

    domain = Domain(rig, "alias-between")
    between = domain.alias(f"between.{domain.name}")
    domain.alias(target=between)
    rig.forbid_query(domain.wrong_tlsa(at=between))
    domain.expect_delivery()


def other_aliases(rig: PolicyRig) -> None:
    """§2.2.2, §2.2.3: aliases that are not secure throughout, and aliases of the TLSA name."""
    domain = Domain(rig, "alias-to-unsigned", host_zone=UNSIGNED)
    alias = domain.alias()
    domain.right_tlsa(at=alias)
    rig.forbid_query(domain.wrong_tlsa())
    domain.expect_delivery("dane", sni=alias)

    domain = Domain(rig, "alias-to-unsigned-wrong", host_zone=UNSIGNED)
    domain.wrong_tlsa(at=domain.alias())
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "alias-insecure")
    rig.forbid_query(domain.wrong_tlsa(at=domain.alias(f"alias.{UNSIGNED}")))
    rig.forbid_query(domain.wrong_tlsa())
    domain.expect_delivery()

    domain = Domain(rig, "tlsa-alias")
    target, _ = domain.tlsa(PRIVATE_CA.tlsa("2 0 1"), at=f"central.{SIGNED}")
    rig.zones.put(domain.tlsa()[0], "CNAME", f"{target}.")
    domain.expect_delivery("dane", sni=domain.host.name)

    domain = Domain(rig, "tlsa-alias-name-of-target")
    domain.host.certificate = Certificate(f"central.{SIGNED}", PRIVATE_CA)
    rig.zones.put(domain.tlsa()[0], "CNAME", f"{target}.")
    domain.expect(DANE_FAILS)

    domain = Domain(rig, "tlsa-alias-insecure")
    target, _ = domain.wrong_tlsa(at=f"central.{UNSIGNED}")
    rig.zones.put(domain.tlsa()[0], "CNAME", f"{target}.")
    domain.expect_delivery()
