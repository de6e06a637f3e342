"""The number of series does not grow with the number of accounts."""

import collections
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.http_client import request
from kit.rig import Rig
from kit.system import Failure, run, wait_for

SHOWN = 10


def named(rig: Rig) -> dict[str, set[str]]:
    """The accounts that each metric names."""
    found = collections.defaultdict(set)
    for series in rig.relay.metrics():
        if match := re.match(r'posthouse_account_(\w+)\{account="(.*?)"', series):
            found[match[1]].add(match[2])
    return found


def check_series(rig: Rig, total: int) -> None:
    node = rig.relay
    rig.start()
    run(rig.folder, "openssl", "genrsa", "-out", "dkim.pem", "2048")
    dkim_key = (rig.folder / "dkim.pem").read_text()

    def use(number: int) -> None:
        """The account is paused, so that its one message stays, and fills a part of its quota."""
        name = f"customer-{number:05}"
        node.request("/v1/accounts", {"name": name, "max_queued_messages": 2 if number else 1})
        node.request(f"/v1/accounts/{name}/pause", {})
        node.request("/v1/domains", {"domain": f"{name}.test", "account": name, "verified": True,
                                     "selector": "s", "private_key": dkim_key})
        key = node.request("/v1/keys", {"name": name, "role": "send", "account": name}).json
        mail = {"from": f"app@{name}.test", "to": ["x@far.test"], "text": "Hi."}
        answer = request(node.admin, "/v1/messages", mail,
                         {"Authorization": f"Bearer {key['token']}"})
        if answer.status != 202:
            raise Failure(f"{answer.status}: {answer.text}")

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(use, range(total)))
    first = {f"customer-{number:05}" for number in range(SHOWN)}
    wait_for("the gauges",
             lambda: node.metric('accounts{state="paused"}', may_be_unused=True) == total
             and named(rig)["messages"] == first and len(named(rig)["recipient_rate"]) > SHOWN)
    rig.equal("the accounts of each metric", {key: len(value) for key, value in named(rig).items()},
              {"messages": SHOWN, "quota_used_ratio": SHOWN, "recipient_rate": SHOWN + 1})
    rig.equal("a full quota", node.metric('account_quota_used_ratio{account="customer-00000"}'), 1)
    rig.equal("the omitted series", node.metric("metrics_dropped", may_be_unused=True), 0)
    rig.figures.append(f"{total} accounts: {len(node.metrics())} series")

    node.command("queue", "drop", "--account", "customer-00000", "--yes")
    wait_for("the next account to take its place", lambda: named(rig)["messages"]
             == first - {"customer-00000"} | {f"customer-{SHOWN:05}"})
    node.command("queue", "drop", "--all", "--yes")


def test_accounts(rig: Rig) -> None:
    check_series(rig, 15)


@pytest.mark.long
def test_many_accounts(rig: Rig) -> None:
    check_series(rig, 10_000)
