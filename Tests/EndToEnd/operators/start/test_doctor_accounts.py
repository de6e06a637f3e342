"""`doctor` and `dns` check the path of all mail, whoever owns the domains."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.many_keys import keys
from kit.name_server import Fault
from kit.node import Table
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for


class DirectRig(Rig):
    """The node delivers directly, and has its address record but no reverse name."""

    def open(self) -> None:
        del self.relay.settings["route"]
        self.relay.settings["delivery"] |= {"port": self.host.port, "source": [LOOPBACK]}
        self.dns.ttl_seconds = 0
        self.dns.publish(f"relay.test. A {LOOPBACK}\nmx.test. A {LOOPBACK}\n"
                         "client.test. MX 1 mx.test.")
        self.start()

    def publish_plan(self) -> None:
        plan = self.relay.command("dns").splitlines()
        self.dns.publish("\n".join(line for line in plan if line[:1] not in ";"))

    def doctor(self, code: int, *words: str) -> list[Table]:
        """The checks that are not ok. On a busy machine, one can fail for a moment."""
        def attempt() -> str | None:
            ended = self.relay.run("doctor", "-o", "json", *words)
            print(ended.stdout, ended.stderr)
            return ended.stdout if ended.returncode == code else None

        checks = json.loads(wait_for(f"the exit code {code}", attempt))["checks"]
        return [one for one in checks if one["level"] != "ok"]


def errors(checks: list[Table]) -> set[tuple[str, str | None]]:
    return {(one["check"], one.get("account")) for one in checks if one["level"] == "error"}


def test_a_customers_domain(rig: DirectRig) -> None:
    rig.open()
    node = rig.relay
    node.command("account", "create", "shop")
    [record] = node.ask("domain add shop.test --account shop")["records"][:1]
    rig.equal("the errors", errors(rig.doctor(10)), {("ptr", None)})
    for words in (["dns"], ["dns", "shop.test"]):
        rig.contains("the plan", node.command(*words), "The account shop", f";   {record['name']}.")
    rig.publish_plan()
    rig.check("no customer's record among the operator's", record["name"] not in rig.dns.records)
    found = {(one["level"], one.get("account"), one["text"].partition(",")[0])
             for one in rig.doctor(0) if one["check"] == "dkim"}
    rig.equal("the findings", found, {("warning", "shop", "shop.test is not verified"),
                                      ("warning", None, "only accounts have sending domains")})
    rig.equal("the account's errors", errors(rig.doctor(10, "--account", "shop")),
              {("dkim", "shop"), ("spf", "shop")})
    rig.exits(node.call("doctor --account shoe"), 66, "shoe")

    # A customer's claim does not change the plan of the operator's domain.
    node.command("domain", "add", "shop.test")
    plan = node.ask("dns shop.test")
    rig.check("only the operator's key", record["name"] not in json.dumps(plan), plan)


def test_an_own_accounts_domain(rig: DirectRig) -> None:
    rig.relay.settings["account"] = [{"name": "website", "own": True}]
    rig.relay.settings["domain"] = [{"name": "shop.test", "account": "website"}]
    rig.open()
    wait_for("the key", lambda: "shop.test" in rig.relay.command("domain", "list"))
    rig.equal("the errors", errors(rig.doctor(10)),
              {("ptr", None), ("dkim", "website"), ("spf", "website")})
    rig.equal("the plan of one domain",
              {one.get("account") for one in rig.relay.ask("dns shop.test")["records"]},
              {"website"})
    rig.publish_plan()
    rig.doctor(0)


@pytest.mark.parametrize(("listener", "fault"), [
    ({"mode": "relay"}, ""),
    ({"mode": "submission"}, "no listener accepts bounces"),
    ({"proxy_protocol": True, "proxy_trusted": ["127.0.0.9"]}, "only with a PROXY header")])
def test_bounces_need_a_listener(rig: DirectRig, listener: Table, fault: str) -> None:
    node = rig.relay
    node.settings["feedback"] = {"domain": "bounces.test"}
    node.add_listener(tls="starttls", **listener)
    entry = node.settings["listener"][-1]
    entry["address"] = entry["address"].replace(LOOPBACK, "0.0.0.0")
    rig.dns.put("bounces.test", "MX", "10 relay.test.")
    rig.open()
    node.command("account", "create", "shop")
    node.command("domain", "add", "shop.test", "--account", "shop")
    texts = [one["text"] for one in rig.doctor(10) if "bounces for" in one["text"]]
    rig.equal("the findings", [fault in text for text in texts], [True] if fault else [])


def test_unused_pools(rig: DirectRig) -> None:
    rig.relay.settings["pool"] = [{"name": name, "addresses": [f"127.0.0.{number}"]}
                                  for number, name in enumerate(("default", "gold", "idle"), 1)]
    rig.start()
    rig.relay.command("account", "create", "shop", "--pool", "gold")
    rig.equal("the warnings", [one["text"] for one in rig.doctor(0) if "the pool" in one["text"]],
              ["no account or [[route]] uses the pool idle"])


@pytest.mark.parametrize("count", [24, pytest.param(1000, marks=pytest.mark.measurement)])
def test_many_accounts(rig: DirectRig, count: int) -> None:
    """Half of the customers are unverified, and some have name servers that do not answer."""
    rig.open()
    node, (private, record) = rig.relay, next(keys(1))

    def add_customer(number: int) -> None:
        name, domain = f"a{number}", f"d{number}.test"
        if number % 2 == 0:
            rig.dns.put(f"s._domainkey.{domain}", "TXT", record)
            rig.dns.put(domain, "TXT", f"v=spf1 ip4:{LOOPBACK} -all")
        node.request("/v1/accounts", {"name": name})
        added = node.request("/v1/domains", {"domain": domain, "account": name, "selector": "s",
                                             "private_key": private})
        rig.equal("verified", added.json["verified"], number % 2 == 0)
        if number % 50 == 0:
            rig.dns.faults[domain, "TXT"] = Fault.TIMEOUT

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(add_customer, range(count)))
    rig.dns.put("1.0.0.127.in-addr.arpa", "PTR", "relay.test.")
    begin = time.monotonic()
    found = rig.doctor(0)
    seconds = time.monotonic() - begin
    rig.equal("the named accounts", len([one for one in found if one.get("account")]), 10)
    rig.contains("the summaries", json.dumps(found), f"{count // 2} of the accounts' domains lack",
                 f"{-(-count // 50)} of the accounts' domains could not be checked")
    rig.equal("the listed domains", len(node.ask("domain list")["account_domains"]), count)
    if count == 1000:
        rig.figures.append(f"doctor with {count} accounts: {seconds:.1f} s")
        rig.check("an answer within half a minute", seconds < 30, seconds)
