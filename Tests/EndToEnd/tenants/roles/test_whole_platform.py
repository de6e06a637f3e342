"""A platform has one webhook, one view and one domain for all its accounts."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kit.node import Node, Table
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for
from tenants.roles.role_rig import Key
from tenants.ses.ses_rig import APP, SHOP, SESRig, simple
from tenants.webhooks.webhook_rig import Endpoint, succeeded


class PlatformRig(SESRig):
    leaves_mail_queued = True

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["history"] = {"subjects": True}
        relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}


class Platform(Key):
    """It has a webhook, and has verified its domain in the DNS."""

    def __init__(self, rig: PlatformRig, name: str, domain: str = "") -> None:
        super().__init__(rig.relay, name, "platform")
        self.rig, self.address, self.domain = rig, rig.relay.api, domain or f"{name}.test"
        self.hook = Endpoint(LOOPBACK)
        rig.callback(self.hook.listener.close)
        made = self.post("/v1/webhooks", url=self.hook.url,
                         events=["delivered", "returned", "domain_verified"])
        self.hook.id, self.hook.secret = made["id"], made["secret"]
        rig.publish(self.post("/v1/domains", domain=self.domain))
        wait_for("a verified domain", lambda: self.get(f"/v1/domains/{self.domain}")["verified"])

    def get(self, path: str) -> Table:
        return succeeded(self.call("GET", path))

    def post(self, path: str, **members: Any) -> Table:
        return succeeded(self.call("POST", path, members))

    def sign_up(self, account: str) -> str:
        """Creates an account and sends one message from it. Returns the recipient."""
        sender, to = f"{account}@{self.domain}", self.rig.recipient()
        self.post("/v1/accounts", name=account, senders=[sender])
        self.post(f"/v1/messages?account={account}", to=to, text="Hi.", subject="Welcome",
                  **{"from": sender})
        self.rig.expect_mail(to)
        return to

    def check_sees(self, mail: dict[str, str]) -> None:
        """Every view has exactly these recipients, by account."""
        for to in mail.values():
            self.hook.wait_for(to)
        views = {"events": self.get("/v1/events?event=delivered")["events"],
                 "search": [row["event"] for row in self.get("/v1/search?subject=welcome")["rows"]]}
        for name, events in views.items():
            self.rig.equal(name, sorted((one["account"], one["to"]) for one in events),
                           sorted(mail.items()))
            self.rig.equal("the nodes' names", {one.get("node") for one in events}, {None})
        for query in ("", "?by=site", "?by=domain", "?step=hour"):
            self.rig.equal(f"stats{query}", self.get(f"/v1/stats{query}")["total"]["accepted"],
                           len(mail))
        self.rig.equal("the counted accounts", set(mail),
                       {row["name"] for row in self.get("/v1/stats?by=account")["rows"]})

    def recipients(self) -> set[str]:
        return {event["to"] for event in self.hook.distinct if event["to"]}


def test_strict_alignment(rig: PlatformRig) -> None:
    rig.start()
    mall = Platform(rig, "mall")
    mall.post("/v1/accounts", name="cafe", senders=["*@cafe.mall.test"])
    rig.dns.put("_dmarc.mall.test", "TXT", "v=DMARC1; p=reject; adkim=s")

    def plan() -> str:
        return str(rig.relay.get("/v1/dns?account=platform:mall"))

    wait_for("the finding", lambda: "cafe.mall.test is signed as mall.test" in plan())
    rig.check("readable advice", "operator of that" not in plan())
    rig.publish(mall.post("/v1/domains", domain="cafe.mall.test"))
    wait_for("a verified domain", lambda: mall.get("/v1/domains/cafe.mall.test")["verified"])
    rig.check("the remedy to work", "is signed as" not in plan())


def test_views(rig: PlatformRig) -> None:
    rig.start()
    node, mall, fair = rig.relay, Platform(rig, "mall"), Platform(rig, "fair")
    rig.deliver(node.port)
    start = mall.get("/v1/events?after=now")["next"]
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(mall.get, f"/v1/events?after={start}&wait=60s")
        theirs = {"rival": fair.sign_up("rival")}
        ours = {name: mall.sign_up(name) for name in ("shop", "cafe")}
        first = poll.result()["events"][0]
    rig.equal("the first event of an account created during the wait",
              (first["event"], first["to"]), ("accepted", ours["shop"]))
    mall.check_sees(ours)
    fair.check_sees(theirs)
    rig.check("a signed request", mall.hook.is_signed(mall.hook.secret))
    rig.equal("the domain's event", [(one["account"], one["domain"]) for one in mall.hook.distinct
                                     if one["event"] == "domain_verified"],
              [("platform:mall", "mall.test")])
    for line in ("events", "stats --by account", f"trace {ours['cafe']}", "webhook list",
                 f"webhook test {mall.hook.id}", "domain show mall.test"):
        rig.equal(f"the exit code of {line}", mall.run(line), 0)
    page = node.get("/v1/webhooks?limit=1")
    rig.equal("the operator's second page",
              node.get(f"/v1/webhooks?after={page['next']}")["webhooks"][0]["id"], mall.hook.id)

    # A webhook that is behind still gets the last events of a deleted account.
    succeeded(mall.call("PATCH", mall.hook.path, {"enabled": False}))
    ours["kiosk"] = mall.sign_up("kiosk")
    rig.wait_until_empty()
    for name in ("kiosk", "shop"):
        succeeded(mall.call("DELETE", f"/v1/accounts/{name}"))
    node.restart()
    succeeded(mall.call("PATCH", mall.hook.path, {"enabled": True}))
    mall.check_sees(ours)

    # The name passes to another platform.
    old = ours.pop("shop")
    theirs["shop"] = fair.sign_up("shop")
    fair.check_sees(theirs)
    mall.check_sees(ours)
    rig.equal("a trace of the old mail", fair.get(f"/v1/trace?q={old}")["messages"], [])
    rig.equal("the first webhook", mall.recipients(), {old, *ours.values()})
    rig.equal("the second webhook", fair.recipients(), set(theirs.values()))
    fair.hook.events.clear()
    fair.post(f"{fair.hook.path}/replay", since="1h")
    fair.hook.wait_for(theirs["shop"])
    rig.equal("the replay", fair.recipients(), set(theirs.values()))


def test_addresses(rig: PlatformRig) -> None:
    node, port = rig.relay, rig.relay.add_submission()
    rig.open_shop()
    mall = Platform(rig, "mall", SHOP)
    made = mall.post("/v1/accounts", name="cafe",
                     senders=[f" {APP.upper()} ", f"app+*@{SHOP}", f"*@café.{SHOP}"])
    own = f"xn--caf-dma.{SHOP}"
    rig.equal("the stored entries", made["senders"], [APP, f"app+*@{SHOP}", f"*@{own}"])
    key = mall.post("/v1/keys", name="app", role="manage", account="cafe")
    ses, boss = rig.client("sesv2", key), f"boss@{SHOP}"

    def submit(header: str, to: str, sender: str = APP) -> Any:
        with Client(port) as client:
            client.sign_in(key["id"], key["secret"])
            return client.submit(f"{header}\r\n\r\nHi.\r\n".encode(), to, sender=sender)

    def post(author: str, to: str) -> Any:
        return mall.call("POST", "/v1/messages", {"from": author, "to": to, "text": "Hi."}, "cafe")

    for author in (APP, f'"Cafe, Inc." <App+7@{SHOP}>', f"anybody@{own}"):
        recipients = [rig.recipient() for _ in range(3)]
        succeeded(post(author, recipients[0]))
        ses.send_email(**simple(recipients[1], FromEmailAddress=author))
        rig.accepted(submit(f"From: {author}", recipients[2]))
        for to in recipients:
            rig.message(to)
    to = rig.recipient()
    for author in (boss, f"apple@{SHOP}", f"app@sub.{SHOP}", f"app@sub.{own}"):
        rig.refused(post(author, to), 403, "its platform allows")
        rig.fails("400 MessageRejected", "its platform allows", ses.send_email,
                  **simple(to, FromEmailAddress=author))
        rig.begins(submit(f"From: {APP}", to, author), "MAIL: 550 5.7.1 Sender address")
    for value in (boss, f"{APP}, {boss}", f"{APP}\r\nSender: {boss}", f"{boss} <{APP}>",
                  f'"<{boss}>" <{APP}>', f"my- {APP}", f"{APP}, my- {APP}",
                  f"=?utf-8?q?boss=40{SHOP}?= <{APP}>"):
        with rig.case(value):
            rig.begins(submit(f"From: {value}", to), ".: 550 5.7.1 Header")

    path, many = "/v1/accounts/cafe", [f"a{number}@{SHOP}" for number in range(21)]
    for senders, words in (([SHOP], "NAME@DOMAIN"), ([f"a*b@{SHOP}"], "NAME@DOMAIN"),
                           (["a@other.test"], "has not added"), (many, "at most 20"),
                           ([f"@{SHOP}".rjust(1001, "a")], "1000 bytes")):
        rig.refused(mall.call("PATCH", path, {"senders": senders}), 400, words)
    for senders in (many[:20], [f"@{SHOP}".rjust(1000, "a")]):
        succeeded(mall.call("PATCH", path, {"senders": senders}))
    rig.refused(post(APP, to), 403, "its platform allows")
    line = f"account update cafe --senders {APP}"
    rig.equal("the role operate", Key(node, "op", "operate").run(line), 77)
    rig.equal("the account itself", Key(node, "own", "manage", account="cafe").run(line), 77)
    rig.equal("the platform", mall.run(line), 0)
    node.restart()
    succeeded(post(APP, to))
    rig.message(to)

    mall.post("/v1/domains", domain="new.test")
    succeeded(mall.call("PATCH", path, {"senders": ["cafe@new.test"]}))
    rig.refused(post("cafe@new.test", to), 403, "its platform must publish")
    rig.refused(post(APP, to), 403, "not verified")
    Key(node, "fair", "platform")
    rig.equal("the addresses at another platform",
              node.ask("account update cafe --platform fair --keep-platform-access")["senders"], [])


def test_queued_mail(rig: PlatformRig) -> None:
    """It survives a change of the account's address, and fails when the domain is withdrawn."""
    rig.start()
    mall, fair = Platform(rig, "mall", SHOP), Key(rig.relay, "fair", "platform")
    for name, senders, outcome in (("cafe", [f"new@{SHOP}"], "delivered"), ("bar", [], "returned")):
        path, to = f"/v1/accounts/{name}", rig.recipient()
        mall.post("/v1/accounts", name=name, senders=[APP], reports="events")
        mall.post(f"{path}/pause")
        sent = mall.call("POST", "/v1/messages", {"from": APP, "to": to, "text": "Hi."}, name).id
        (recipient,) = mall.get(f"/v1/messages/{sent}")["recipients"]
        rig.equal("the state in the queue", recipient["waiting"]["state"], "held")
        rig.refused(fair.call("GET", f"/v1/messages/{sent}"), 404, "no_such_message")
        succeeded(mall.call("PATCH", path, {"senders": senders}))
        mall.post(f"{path}/resume")
        mall.hook.wait_for(to, outcome)
        if senders:
            rig.message(to)


def test_own_rows_are_private(rig: PlatformRig) -> None:
    rig.start()
    node, mall = rig.relay, Platform(rig, "mall")
    mall.post("/v1/accounts", name="mall", senders=["*@mall.test"])
    keys = [Key(node, "fair", "platform"),
            *(Key(node, role, role, account="mall") for role in ("manage", "support", "send"))]
    hook, domain = mall.hook.path, "/v1/domains/mall.test"
    requests = [("GET", hook), ("GET", f"{hook}/attempts"), ("POST", f"{hook}/rotate"),
                ("POST", f"{hook}/test"), ("DELETE", hook), ("GET", domain),
                ("POST", f"{domain}/rotate"), ("DELETE", domain)]
    requests += [("GET", f"/v1/{name}?account=platform:mall")
                 for name in ("events", "search", "stats", "webhooks", "domains", "dns")]
    for key in keys:
        for method, path in requests:
            for account in ("", "platform:mall"):
                answer = key.call(method, path, None, account)
                rig.check(f"a refusal of {method} {path}", answer.status in (403, 404), answer.text)
    # An unset variable in a script must not give one customer everybody's events.
    rig.refused(mall.call("POST", "/v1/webhooks", {"url": mall.hook.url, "account": ""}),
                404, "no_such_account")
    rig.refused(mall.call("GET", "/v1/keys?account=platform:mall"), 404, "no_such_account")
    rig.equal("an unknown platform",
              node.call("domain add a.test --account platform:mal").returncode, 66)


@pytest.mark.parametrize("count", [20, pytest.param(3000, marks=pytest.mark.long)])
def test_many_accounts(rig: PlatformRig, count: int) -> None:
    rig.start()
    mall = Platform(rig, "mall")
    rig.relay.ask(f"platform update mall --max-accounts {count}")
    recipients = [mall.sign_up(f"shop{number}") for number in range(count)]
    wait_for("each account's events", lambda: mall.recipients() == set(recipients))
    stats = mall.get("/v1/stats?by=account")
    rig.equal("the statistics", (stats["names"], stats["total"]["accepted"]), (count, count))
    (row,) = mall.get(f"/v1/search?q={recipients[0]}")["rows"]
    rig.equal("the account of the oldest message", row["event"]["account"], "shop0")
