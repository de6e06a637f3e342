"""Each condition selects the same mail in the queue, the history, standing rules and routes."""

import dataclasses
import ipaddress
import random
from collections.abc import Callable
from urllib.parse import urlencode

from delivery.pace.pace_rig import PaceRig
from kit.messages import FIELDS, USER, long_text, message
from kit.name_server import Fault
from kit.next_host import Mail
from kit.node import Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

PROVIDERS = {"one.test": "big", "two.test": "big", "own.test": "own.test"}
POOLS = {"default": "127.0.0.11", "news": "127.0.0.12", "spare": "127.0.0.13"}
OFFICE, SHOP, LAPTOP, OUTSIDE = "127.0.2.1", "127.0.2.2", "127.0.3.1", "127.0.3.2"
HOUR_MS = 3_600_000
CONDITIONS: list[Table] = [
    {"user": USER}, {"client": "127.0.2.0/24"}, {"provider": "big"}, {"provider": "own.test"},
    {"pool": "news"}, {"pool": "default"}, {"source": POOLS["news"]}, {"larger": 5000},
    {"stream": "bulk"}, {"list": "weekly"}, {"tag": "campaign=spring"}, {"tag": "campaign"},
    {"incoming": True}]


@dataclasses.dataclass
class Sample:
    client: str
    campaign: str
    list_name: str
    size: int
    domains: list[str]

    @property
    def content(self) -> bytes:
        fields = {"X-Campaign": self.campaign, "Posthouse-List": self.list_name}
        lines = [f"{name}: {value}".encode() for name, value in fields.items() if value]
        return message([*FIELDS, *lines], long_text("text", self.size))

    def meets(self, selector: Table, domain: str) -> bool:
        pool = "news" if self.client == SHOP else "default"
        tests: dict[str, Callable[..., bool]] = {
            "user": lambda _: self.client == LAPTOP,
            "client": lambda net: ipaddress.ip_address(self.client) in ipaddress.ip_network(net),
            "provider": lambda name: PROVIDERS[domain] == name,
            "pool": lambda name: pool == name,
            "source": lambda address: POOLS[pool] == address,
            "larger": lambda size: self.size > size,
            "stream": lambda _: bool(self.list_name),
            "list": lambda name: self.list_name == name,
            "tag": lambda tag: (bool(self.campaign)
                                and tag in ("campaign", f"campaign={self.campaign}")),
            "incoming": lambda _: self.client == OUTSIDE}
        return all(tests[name](value) for name, value in selector.items())


class SelectorRig(PaceRig):
    def begin(self) -> None:
        dice = random.Random(self.options.seed)
        self.samples = [
            Sample(client, campaign,
                   "" if client == OUTSIDE else dice.choice(["", "weekly", "daily"]),
                   dice.choice([100, 9000]), dice.sample(sorted(PROVIDERS), dice.randint(1, 2)))
            for client in (OFFICE, SHOP, LAPTOP, OUTSIDE) for campaign in ("", "spring", "springs")]
        self.samples[0] = Sample(OFFICE, "", "weekly", 9000, sorted(PROVIDERS))
        pairs = [dice.sample(CONDITIONS, 2) for _ in range(4)]
        self.selectors = CONDITIONS + [one | other for one, other in pairs]
        self.provider("mx.big.test", "one.test", "two.test")
        self.provider("mx.own.test", "own.test")
        self.add("provider", name="big", mx=["mx.big.test"])
        self.add("account", name="shop", networks=[SHOP], pool="news")
        for name, address in POOLS.items():
            self.add("pool", name=name, addresses=[address])
        node = self.relay
        node.settings["relay"] = {"allow": ["127.0.2.0/24"], "domains": sorted(PROVIDERS)}
        node.settings["tag"] = [{"header": "x-campaign", "name": "campaign"}]
        submission = node.add_submission()
        self.ports = {OFFICE: node.port, SHOP: node.port, OUTSIDE: node.port, LAPTOP: submission}
        self.start()
        wait_for("the pools", lambda: node.request("/v1/queue?pool=news").status == 200)

    def send_samples(self) -> dict[str, Sample]:
        sent: dict[str, Sample] = {}
        for address, port in self.ports.items():
            with Client(port, address) as client:
                if address == LAPTOP:
                    client.sign_in()
                for sample in (one for one in self.samples if one.client == address):
                    recipients = [self.recipient(domain) for domain in sample.domains]
                    client.submit(sample.content, *recipients).must_be(250)
                    sent |= dict.fromkeys(recipients, sample)
        return sent

    def act(self, verb: str, selector: Table, **members: object) -> Table:
        return self.relay.request(f"/v1/queue/{verb}", {"filter": selector, **members}).json

    def cancel(self, rule: str) -> None:
        self.equal("the end of a rule", self.relay.request("/v1/rules/cancel", {"id": rule}).status,
                   200)

    def mail_for(self, to: str) -> Mail:
        return self.serving[to.partition("@")[2]][0].mail_for(to)

    def has_left(self, to: str) -> bool:
        return to in self.serving[to.partition("@")[2]][0].mails


def chosen(sent: dict[str, Sample], selector: Table) -> set[str]:
    return {to for to, sample in sent.items() if sample.meets(selector, to.partition("@")[2])}


def steered(sent: dict[str, Sample], selector: Table) -> set[str]:
    """Routes and moves take incoming mail only if they say so."""
    spared = set() if "incoming" in selector else chosen(sent, {"incoming": True})
    return chosen(sent, selector) - spared


def test_queue_and_history(rig: SelectorRig) -> None:
    rig.begin()
    node = rig.relay
    rig.act("hold", {"all": True}, for_ms=HOUR_MS)
    sent = rig.send_samples()
    wait_for("the events of the holds", lambda: len(node.events(event="held")) == len(sent))

    def compare_history(selector: Table, kind: str) -> None:
        query = {name: "true" if value is True else value for name, value in selector.items()}
        found = {"events": node.events(event=kind, **query),
                 "search": [row["event"] for row in
                            node.get(f"/v1/search?{urlencode(query)}")["rows"]]}
        for place, events in found.items():
            rig.equal(f"{place} of {kind} mail, {selector}", {one["to"] for one in events},
                      chosen(sent, selector))

    for selector in rig.selectors:
        if selector in CONDITIONS:
            rig.check(f"{selector} divides the mail", 0 < len(chosen(sent, selector)) < len(sent))
        named = rig.act("drop", selector | {"all": True}, dry_run=True)["named"]
        rig.equal(f"the queue, {selector}", {to for one in named for to in one["recipients"]},
                  chosen(sent, selector))
        # In the history, only an attempt has a source address.
        if "source" not in selector:
            compare_history(selector, "held")
    rig.act("release", {"all": True})
    for to in sent:
        rig.mail_for(to)
    wait_for("the deliveries' events", lambda: len(node.events(event="delivered")) == len(sent))
    for selector in rig.selectors:
        compare_history(selector, "delivered")
    rows = node.ask("trace --provider big --larger 5KB")["rows"]
    rig.equal("the command", {row["event"]["to"] for row in rows},
              chosen(sent, {"provider": "big", "larger": 5000}))


def test_standing_rules(rig: SelectorRig) -> None:
    rig.begin()
    node = rig.relay

    def compare(selector: Table) -> None:
        rule = rig.act("hold", selector, for_ms=HOUR_MS)["rule"]
        sent = rig.send_samples()
        wait_for("all mail to be held or delivered",
                 lambda: all(map(rig.has_left, sent.keys() - node.held())))
        rig.equal(f"a rule, {selector}", set(node.held()), chosen(sent, selector))
        # Released mail must leave while the rule is still in force.
        rig.act("release", rule["filter"])
        for to in sent:
            rig.mail_for(to)
        rig.cancel(rule["id"])
        rig.wait_until_empty()

    for selector in rig.selectors:
        if "source" not in selector:
            compare(selector)
    options = ("--user app --client ::1/128 --provider big --pool news --larger 9 --stream bulk "
               "--list weekly --tag a --no-incoming")
    rule = node.ask(f"queue hold {options} --for 1h --yes")["rule"]
    listed = node.call("queue rule list").stdout
    rig.check("the command's options", f"{rule['id']}: hold {options} " in listed, listed)


def test_moves_limits_and_transcripts(rig: SelectorRig) -> None:
    rig.begin()
    node = rig.relay

    def transcribed(rule: str) -> set[str]:
        return {to for one in node.get(f"/v1/transcripts?rule={rule}")["transcripts"]
                if one["kind"] == "attempt" for to in one["to"]}

    selectors = [one for one in CONDITIONS if "source" not in one]
    limits = [rig.act("limit", one, rate="100000/s", for_ms=HOUR_MS)["rule"]["id"]
              for one in selectors]
    records = [rig.act("transcribe", one, for_ms=HOUR_MS)["rules"][0]["id"] for one in CONDITIONS]
    sent = rig.send_samples()
    for to in sent:
        rig.mail_for(to)
    counts = {rule["id"]: rule["recipients"] for rule in node.get("/v1/rules")["rules"]}
    rig.equal("the limits' recipients", [counts[rule] for rule in limits],
              [len(chosen(sent, one)) for one in selectors])
    wait_for("the selected transcripts", lambda: all(
        transcribed(rule) == chosen(sent, one)
        for rule, one in zip(records, CONDITIONS, strict=True)))
    for rule in counts:
        rig.cancel(rule)
    for selector in selectors:
        rig.wait_until_empty()
        move = rig.act("move", selector, to_pool="spare", for_ms=HOUR_MS)["rule"]
        sent = rig.send_samples()
        moved = {to for to in sent if rig.mail_for(to).session.source == POOLS["spare"]}
        rig.equal(f"a move, {selector}", moved, steered(sent, selector))
        rig.cancel(move["id"])


def test_a_key_name_needs_its_account(rig: Rig) -> None:
    node = rig.relay
    node.add_api()
    rig.start()
    customers = {name: rig.customer(name) for name in ("shop", "other")}
    for selector in {"user": "other manage"}, {"user": "shop manage", "account": "shop"}:
        answer = node.request("/v1/queue/drop", {"filter": selector, "for_ms": HOUR_MS})
        rig.equal("the rule's filter", answer.json["rule"]["filter"], selector)
    for name, customer in customers.items():
        customer.request("/v1/messages",
                         {"from": f"a@{name}.test", "to": [f"{name}@far.test"], "text": "Hi."})
    rig.arrived("other@far.test")
    node.wait_for_event(to="shop@far.test", event="dropped")


def test_routes(rig: SelectorRig) -> None:
    rig.begin()
    for selector in rig.selectors:
        if selector.keys() & {"pool", "source"}:
            continue
        # The settings refuse such a route, since it could match nothing.
        if selector.get("incoming") and selector.keys() & {"from", "account", "user"}:
            continue
        route: Table = {"via": "mx", "add_headers": {"X-Routed": "yes"}}
        for name, value in selector.items():
            route |= ({name: value} if name == "incoming"
                      else {name: f"{value}B"} if name == "larger" else {f"{name}s": [value]})
        rig.relay.settings["route"] = [route]
        rig.relay.reload()
        sent = rig.send_samples()
        routed = {to for to in sent if b"X-Routed" in rig.mail_for(to).content}
        rig.equal(f"a route, {selector}", routed, steered(sent, selector))


def test_a_failed_lookup(rig: SelectorRig) -> None:
    rig.dns.faults["one.test", "MX"] = Fault.SERVFAIL
    rig.begin()
    node = rig.relay
    line = "queue hold --provider big --for 1h --yes"
    node.ask(line)
    with Client(node.port, OFFICE) as client:
        client.submit(message(), "jo@one.test").must_be(250)
    rig.equal("what a renewal leaves out", node.ask(line).get("unresolved_domains"), 1)
    rig.dns.faults.clear()
    wait_for("the hold", lambda: node.retry() or "jo@one.test" in node.held())


def test_providers_behind_a_smart_host(rig: Rig) -> None:
    rig.cluster()
    for node in rig.relays:
        # A recipient whose return has cost an attempt would not arrive.
        node.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    rule = rig.relay.ask("queue hold --provider gmail --for 1h --yes")["rule"]
    held = set()
    for node in rig.relays:
        node.send(caught := rig.recipient("gmail.com"), other := rig.recipient())
        rig.arrived(other)
        held.add(caught)
    rig.relay.restart()
    wait_for("the held mail", lambda: set(rig.relay.held()) == held)
    rig.relay.ask(f"{rule['release']} --yes")
    for to in held:
        rig.arrived(to)


def test_refusals(rig: Rig) -> None:
    node = rig.relay
    node.add_api()
    rig.start()
    for line, words in (("--source 192.0.2.1 --for 1h", "source pause"),
                        ("--state held --for 1h", "by state"), ("--client x", "client takes"),
                        ("--pool a --pool b", "one value")):
        ended = node.call(f"queue hold {line} --yes")
        rig.check(f"only a refusal of {line}", words in ended.stderr
                  and "Holding" not in ended.stderr, ended)
        rig.equal("the exit code", ended.returncode, 64 if "--pool" in line else 65)
    for wrong, words in (({"provider": "gogle"}, "google"), ({"provider": "gmail.com"}, "google"),
                         ({"pool": "new"}, "no pool"), ({"source": "::1"}, "by source")):
        rig.refused(node.request("/v1/queue/hold", {"filter": wrong, "for_ms": 9000}), 400, words)
    rig.equal("rules", node.get("/v1/rules")["rules"], [])
    rig.refused(node.request("/v1/search?provider=gogle"), 400, "google")
    shop = rig.customer()
    for path in "queue", "events", "search":
        for query in "provider=google", "pool=a", "source=192.0.2.1":
            rig.refused(shop.request(f"/v1/{path}?{query}"), 400, "only an operator")
