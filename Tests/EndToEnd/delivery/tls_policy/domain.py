"""A recipient domain with its mail hosts, TLSA records and MTA-STS policy."""

from delivery.tls_policy.outcomes import Delivered, Outcome
from delivery.tls_policy.policy_rig import PolicyRig
from delivery.tls_policy.policy_server import Site, policy
from delivery.tls_policy.zones import SIGNED
from kit.certificates import PRIVATE_CA, PUBLIC_CA, UNRELATED, Certificate
from kit.next_host import TLS, NextHost
from kit.system import LOOPBACK


class Domain:
    """Starts with one MX host, no policy, and a certificate that the relay does not trust."""

    def __init__(self, rig: PolicyRig, label: str, zone: str = SIGNED, *,
                 host_zone: str | None = None, issuer: Certificate = PRIVATE_CA,
                 tls: TLS = TLS.WORKS) -> None:
        self.rig = rig
        self.name = f"{label}.{zone}"
        self.sts_record = (f"_mta-sts.{self.name}", "TXT")
        host = f"mx.{label}.{host_zone or zone}"
        self.host = rig.add_host(host, Certificate(host, issuer), tls)
        self.mx(host)

    def mx(self, *names: str) -> None:
        """Replaces the MX records. The first name is preferred."""
        records = [f"{preference} {name}." for preference, name in enumerate(names, 1)]
        self.rig.zones.put(self.name, "MX", *records)

    def backup(self, issuer: Certificate = PRIVATE_CA) -> NextHost:
        name = f"backup.{self.name}"
        self.mx(self.host.name, name)
        return self.rig.add_host(name, Certificate(name, issuer))

    def alias(self, name: str | None = None, target: str | None = None) -> str:
        """Points the MX record at a new alias of the host, and returns the alias."""
        name = name or f"alias.{self.name}"
        self.rig.zones.put(name, "CNAME", f"{target or self.host.name}.")
        self.mx(name)
        return name

    def tlsa(self, *records: str, at: str | None = None) -> tuple[str, str]:
        """Replaces the TLSA records of the host or of `at`, and returns their name and type."""
        name = f"_{self.rig.smtp_port}._tcp.{at or self.host.name}"
        self.rig.zones.put(name, "TLSA", *records)
        return name, "TLSA"

    def right_tlsa(self, at: str | None = None) -> tuple[str, str]:
        return self.tlsa(self.host.certificate.tlsa(), at=at)

    def wrong_tlsa(self, at: str | None = None) -> tuple[str, str]:
        return self.tlsa(UNRELATED.tlsa(), at=at)

    def sts(self, *patterns: str, mode: str = "enforce", policy_id: int = 1) -> Site:
        """Replaces the MTA-STS policy. Without patterns, it names the host."""
        name = f"mta-sts.{self.name}"
        body = policy(*(patterns or [self.host.name]), mode=mode)
        site = self.rig.web.sites[name] = Site(name, Certificate(name, PUBLIC_CA), body)
        self.rig.zones.put(name, "A", LOOPBACK)
        self.txt(f'"v=STSv1; id={policy_id}"')
        return site

    def txt(self, *records: str) -> None:
        self.rig.zones.put(*self.sts_record, *records)

    def expect(self, outcome: Outcome, **content: str) -> str:
        return self.rig.expect(self.name, outcome, **content)

    def expect_delivery(self, tls_policy: str | None = None, sni: str | None = None) -> str:
        return self.expect(Delivered(self.host, tls_policy, sni))

    def expect_fetches(self, count: int) -> None:
        """Counts connections for the current policy, up to the end of the group."""
        site = self.rig.web.sites[f"mta-sts.{self.name}"]
        self.rig.require(f"{count} connections to {site.name}", lambda: site.connections == count)


def failing_dane(rig: PolicyRig, label: str = "dane-fails", tls: TLS = TLS.WORKS) -> Domain:
    domain = Domain(rig, label, tls=tls)
    domain.wrong_tlsa()
    return domain


def failing_sts(rig: PolicyRig, label: str = "sts-fails", tls: TLS = TLS.WORKS) -> Domain:
    domain = Domain(rig, label, tls=tls)
    domain.sts()
    return domain
