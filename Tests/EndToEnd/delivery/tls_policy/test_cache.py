"""MTA-STS: cached policies change, expire, and survive crashes (RFC 8461 §3.3, §5.1)."""

import pytest

from delivery.tls_policy.domain import Domain, failing_sts
from delivery.tls_policy.outcomes import STS_FAILS, Delivered
from delivery.tls_policy.policy_rig import PolicyRig
from delivery.tls_policy.policy_server import policy
from kit.certificates import PUBLIC_CA, Certificate
from kit.name_server import Fault
from kit.system import wait_for


def test_sts_cache(rig: PolicyRig) -> None:
    labels = ("txt-gone", "txt-fails", "same-id", "new-fails", "new-hosts", "new-none")
    domains = [failing_sts(rig, label) for label in labels]
    gone, fails, same, new_fails, new_hosts, new_none = domains
    backup = new_hosts.backup(PUBLIC_CA)
    waiting = {domain: domain.expect(STS_FAILS) for domain in domains}
    failed_same, failed_new = Domain(rig, "failed-same-id"), Domain(rig, "failed-new-id")
    for domain in (failed_same, failed_new):
        domain.sts().status = 500
        domain.expect_delivery()
    rig.start()
    rig.send()

    gone.txt()
    rig.dns.faults[fails.sts_record] = Fault.SERVFAIL
    same.sts(mode="none")
    new_fails.sts(mode="none", policy_id=2).status = 500
    new_hosts.sts(backup.name, policy_id=2)
    new_none.sts(policy_id=2).body = policy(mode="none")
    failed_same.sts()
    failed_new.sts(policy_id=2)
    for domain, count in ((gone, 1), (fails, 1), (same, 0), (new_fails, 1), (failed_same, 0)):
        domain.expect_fetches(count)
    rig.publish()
    kept = {waiting[domain]: STS_FAILS for domain in (gone, fails, same, new_fails)}
    rig.judge({**kept, waiting[new_hosts]: Delivered(backup, "sts"),
               waiting[new_none]: Delivered(new_none.host)}, after=rig.relay.retry)

    # The policy that "none" replaced must not come back.
    new_none.txt()
    rig.publish()
    rig.judge({**kept}, after=rig.relay.retry)
    rig.wait_until_idle()
    new_none.expect_delivery()
    failed_same.expect_delivery()
    failed_new.expect(STS_FAILS)
    rig.send()


@pytest.mark.slow
def test_sts_next_attempt(rig: PolicyRig) -> None:
    """The attempt after a suspension of one minute notices a changed or expired policy."""
    rig.zones.ttl_seconds = 1
    changed, expired = failing_sts(rig, "changed"), Domain(rig, "max-age-over")
    expired.sts().body = policy(expired.host.name, max_age=40)
    waiting = {domain.expect(STS_FAILS): domain for domain in (changed, expired)}
    rig.start()
    rig.send()
    changed.sts(mode="testing", policy_id=2)
    expired.txt()
    rig.judge({to: Delivered(domain.host) for to, domain in waiting.items()}, after=rig.publish)


def learn_policy_and_crash(rig: PolicyRig) -> Domain:
    """Afterwards only the replicated log has the policy, and the mail host fails it."""
    domain = Domain(rig, "remembered", issuer=PUBLIC_CA)
    domain.sts()
    domain.expect_fetches(1)
    recipient = domain.expect_delivery("sts")
    rig.start()
    rig.send()
    fetcher = next(relay for relay in rig.relays if relay.attempts(recipient))
    wait_for("the delivery to be committed", lambda: fetcher.get("/v1/queue").get("total") == 0)
    fetcher.kill()
    rig.web.listener.close()
    domain.txt()
    domain.host.certificate = Certificate(domain.host.name)
    rig.publish()
    return domain


def test_sts_restart(rig: PolicyRig) -> None:
    learn_policy_and_crash(rig).expect(STS_FAILS)
    rig.relay.start()
    rig.send()


def test_sts_cluster(rig: PolicyRig) -> None:
    rig.cluster()
    learn_policy_and_crash(rig).expect(STS_FAILS)
    rig.relay = next(relay for relay in rig.relays if relay.is_running)
    rig.send()
