"""What a message costs with ten accounts and with many, and an account's limit of domains."""

import time

import pytest

from kit.many_keys import keys
from tenants.domains.domain_rig import DomainRig
from tenants.domains.test_many import use

MADE_KEYS = 10
DOMAINS_MAX = 1_000


def add_account(rig: DomainRig, number: int, private: str, record: str) -> dict[str, str]:
    """Returns the header with its key."""
    relay, name = rig.relay, f"a{number}"
    rig.dns.put(f"s._domainkey.{name}.example", "TXT", record)
    relay.request("/v1/accounts", {"name": name})
    added = relay.request("/v1/domains", {
        "domain": f"{name}.example", "account": name, "selector": "s", "private_key": private})
    rig.equal("verified", added.json.get("verified"), True)
    key = relay.request("/v1/keys", {"name": name, "role": "send", "account": name})
    return {"Authorization": f"Bearer {key.json['token']}"}


def send_mail(rig: DomainRig, headers: list[dict[str, str]], count: int) -> float:
    """CPU seconds for each message. The accounts take turns."""
    before, recipients = use(rig)[0], [rig.recipient() for _ in range(count)]
    for turn, recipient in enumerate(recipients):
        number = turn % len(headers)
        message = {"from": f"ann@a{number}.example", "to": [recipient], "text": "Hi."}
        answer = rig.relay.request("/v1/messages", message, headers[number])
        rig.check("that the message is accepted", answer.status < 300, answer.text)
    rig.claimed.update(recipients)
    rig.wait_until_empty()
    seconds = use(rig)[0] - before
    rig.equal("signatures", rig.signers(recipients[-1]), [f"a{number}.example/s"])
    return seconds / count


@pytest.mark.measurement
def test_many_accounts(rig: DomainRig) -> None:
    count = rig.options.domains
    rig.start()
    headers = []
    for number, (private, record) in enumerate(keys(count)):
        headers.append(add_account(rig, number, private, record))
        if len(headers) in (10, count):
            first, later = (send_mail(rig, headers, count) for _ in range(2))
            rig.figures.append(f"{len(headers)} accounts: CPU a message {first * 1e6:.0f} us at "
                               f"first, then {later * 1e6:.0f} us")
    before, begin = use(rig)[0], time.monotonic()
    for number in range(MADE_KEYS):
        rig.relay.ask(f"domain add new{number}.example --account a0")
    rig.figures.append(f"a domain with a new key: {(use(rig)[0] - before) / MADE_KEYS:.2f} s CPU, "
                       f"{(time.monotonic() - begin) / MADE_KEYS:.2f} s")


@pytest.mark.long
def test_limit(rig: DomainRig) -> None:
    rig.start()
    private, record = next(keys(1))
    add_account(rig, 0, private, record)
    body = {"account": "a0", "selector": "s", "private_key": private}
    answers = [rig.relay.request("/v1/domains", body | {"domain": f"d{number}.example"})
               for number in range(DOMAINS_MAX)]
    rig.equal("the statuses", {answer.status for answer in answers[:-1]}, {200})
    rig.refused(answers[-1], 409, "too_many_domains")
    rig.equal("listed", len(rig.relay.ask("domain list --account a0")["domains"]), DOMAINS_MAX)
    add_account(rig, 1, private, record)
