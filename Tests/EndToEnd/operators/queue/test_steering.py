"""`queue move` and `queue limit`, with providers, pools and smart hosts."""

import datetime
import json
import shlex
import time

import pytest

from console.browser import chromium
from delivery.pace.pace_rig import PaceRig
from kit.certificates import Certificate
from kit.messages import STRANGER, message
from kit.next_host import NextHost, Session
from kit.node import TOKEN, Node, Table, toml
from kit.smtp_client import Client
from kit.system import LOOPBACK, run, wait_for

USUAL, SPARE, NEW = "127.0.2.1", "127.0.2.2", "127.0.2.3"
SPRING = "Posthouse-Tags: campaign=spring"
TSS04 = ("421 4.7.0 [TSS04] Messages from 127.0.2.1 temporarily deferred due to unexpected volume "
         "or user complaints")


class SteeringRig(PaceRig):
    """The route `hub` leads to `host`. No deferred mail is retried by itself within a test."""

    def prepare(self) -> None:
        super().prepare()
        self.big = self.provider("mx.big.test", "big.test", "hosted.test", "late.test")
        self.add("provider", name="big", mx=["mx.big.test"])
        self.add("pool", name="default", addresses=[USUAL])
        self.add("pool", name="spare", addresses=[SPARE])
        self.tables["route"] = []
        self.add_route("hub", self.host)

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["delivery"]["retry"] = ["1h"]

    def add_route(self, name: str, host: NextHost, **keys: object) -> None:
        self.add("route", name=name, domains=[f"{name}.test"],
                 via=f"smtp://{host.address}:{host.port}", **keys)

    def post(self, node: Node, domain: str = "big.test", header: str = "Subject: Hi") -> str:
        node.send(to := self.recipient(domain), header=header)
        return to

    def sources(self, *recipients: str) -> set[str]:
        return {self.big.mail_for(to).session.source for to in recipients}


def deliveries(node: Node) -> dict[str, Table]:
    return {to: delivery for mail in node.ask("queue list")["messages"]
            for delivery in mail["deliveries"] for to in delivery["recipients"]}


def wait_until(node: Node, recipients: list[str], **expected: str) -> None:
    def holds() -> bool:
        found = deliveries(node)
        return all(expected.items() <= found.get(to, {}).items() for to in recipients)

    wait_for(f"{recipients} to have {expected}", holds)


def cancel(node: Node, rule: Table) -> None:
    """A request that an election has cut off may have ended the rule all the same."""
    wait_for("the rule to end", lambda: node.call(rule["cancel"]).returncode in (0, 66))


def test_move_to_pool(rig: SteeringRig) -> None:
    def refuse_usual(stage: str, session: Session) -> str | None:
        return TSS04 if stage == "mail" and session.source == USUAL else None

    rig.cluster()
    rig.big.script = refuse_usual
    rig.start()
    node = rig.relay
    stuck = [rig.post(node, domain) for domain in ("big.test", "hosted.test") * 3]
    wait_for("a refusal", lambda: rig.big.refusals)
    line = "queue move --provider big --to-pool spare --for 1h"
    wait_for("the dry run's count", lambda: node.ask(f"{line} --dry-run")["recipients"] >= 6)
    rig.equal("the rules after a dry run", node.ask("queue rule list")["rules"], [])
    rule = node.ask(f"{line} --yes")["rule"]
    rig.equal("the source of queued mail", rig.sources(*stuck), {SPARE})
    wait_for("the audit entry", lambda: "to pool spare" in json.dumps(node.ask("audit")))
    rig.wait_until_empty()
    rig.leader().kill()
    node = rig.leader()
    rig.equal("the source for a new domain", rig.sources(rig.post(node, "late.test")), {SPARE})
    other = rig.home.mail_for(rig.post(node, "client.test"))
    rig.equal("the source for another provider", other.session.source, USUAL)
    rig.big.script = lambda stage, session: (
        "451 4.3.0 Try later" if stage == "rcpt" and session.source == SPARE else None)
    wait_until(node, [waiting := rig.post(node)], last_reply="451 4.3.0 Try later")
    cancel(node, rule)
    wait_for("the usual group", lambda: "spare" not in str(deliveries(node).get(waiting)))
    node.ask("provider resume big")
    rig.equal("the source after the move", rig.sources(waiting), {USUAL})


def test_backup_and_warm_up(rig: SteeringRig) -> None:
    today = datetime.datetime.now(datetime.UTC).date().isoformat()
    rig.add("pool", name="new", addresses=[NEW], warm_up=today, warm_up_daily=[2, 2])
    rig.start()
    node = rig.relay
    hold = node.ask("queue hold --all --for 1h --yes")["rule"]
    moved, stays = rig.recipients("big.test", 2)
    queued = node.send(moved, stays)
    slow = [rig.post(node, header=SPRING) for _ in range(3)]
    move = node.ask(f"queue move --to {moved} --state held --to-route hub --yes")["rule"]
    limit = node.ask("queue limit --tag campaign --rate 1/d --for 1h --yes")["rule"]
    cancel(node, hold)
    node.command("backup", "save", backup := str(rig.folder / "backup"))
    node.stop()
    node.settings["node"]["data"] = str(rig.folder / "restored")
    node.path.write_text(toml(node.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    shown = node.command("queue", "show", queued)
    rig.equal("moves in queue show", shown.count(f"to route hub, by rule {move['id']}"), 1)
    rig.check("the move in why", "moves mail to route hub" in node.command("why", "big.test"))
    node.ask("queue release --all --yes")
    rig.arrived(moved)
    rig.big.wait_for([stays, slow[0]])
    wait_until(node, slow[1:], cause="limited")
    changed = node.ask("queue limit --tag campaign --rate 2/d --for 1h --yes")
    rig.check("mail with a new rate", changed["changed"] == changed["matched"] >= 2, changed)
    cancel(node, limit)
    rig.big.wait_for(slow)

    rule = node.ask("queue move --domain big.test --to-pool new --for 1h --yes")["rule"]
    warming = rig.send("big.test", 30)
    wait_for("mail from the new pool", lambda: any(to in rig.big.mails for to in warming))
    wait_for("the allowance to be used", lambda: any(
        reason["label"] == "warm_up" for reason in node.ask("why big.test")["reasons"]))
    cancel(node, rule)
    rig.equal("the sources", rig.sources(*warming), {NEW, USUAL})


def test_limit(rig: SteeringRig) -> None:
    rig.cluster()
    rig.start()
    node = rig.relay
    line = "queue limit --tag campaign=spring --for 1h --yes --rate"
    rule = node.ask(f"{line} 1/h")["rule"]
    slow = [rig.post(relay, domain, SPRING) for relay in rig.relays
            for domain in ("big.test", "hosted.test") * 4]
    rig.big.wait_for([rig.post(relay) for relay in rig.relays])
    wait_until(node, slow[-4:], cause="limited")
    rig.equal("attempts", {deliveries(node)[to]["attempts"] for to in slow[-4:]}, {0})
    labels = [reason["label"] for reason in node.ask("why big.test")["reasons"]]
    rig.check("the limit in why", "limited" in labels, labels)
    rig.check("the rule's rate", "to 1/h" in node.command("queue", "rule", "list"))
    began = time.monotonic()
    rig.equal("the rule with a new rate", node.ask(f"{line} 8/s")["rule"]["id"], rule["id"])
    rig.big.wait_for(slow)
    # A bucket on each node would take a third of the 2.7 s. Each election adds one token.
    took = max(rig.big.mails[to].time for to in slow) - began
    rig.check("the rate to hold for the cluster", took >= 1.5, took)
    node.ask("queue limit --all --rate 1/d --for 2s --yes")
    rig.big.wait_for([rig.post(node) for _ in range(3)])


def test_senders_gain_nothing(rig: SteeringRig) -> None:
    node = rig.relay
    node.settings["relay"] |= {"allow": [LOOPBACK], "domains": ["inside.test"]}
    inside = rig.provider("mx.inside.test")
    rig.add_route("inside", inside)
    node.add_api()
    rig.start()
    shop = rig.customer()

    def from_shop() -> str:
        to = rig.recipient("big.test")
        shop.request("/v1/messages", {"from": f"a@shop.{rig.customers_domain}", "to": [to],
                                      "text": "Hi.", "tags": {"campaign": "spring"}})
        return to

    def from_stranger() -> str:
        with Client(node.port, STRANGER) as client:
            rig.accepted(client.submit(message(), to := rig.recipient("inside.test")))
        return to

    for selector, consent, send, usual in (
            ("--tag campaign", "--account shop", from_shop, rig.big),
            ("--domain inside.test", "--incoming", from_stranger, inside)):
        hold = node.ask("queue hold --all --for 1h --yes")["rule"]
        queued = send()
        node.ask(f"queue move {selector} --to-route hub --for 1h --yes")
        cancel(node, hold)
        node.ask("queue release --all --yes")
        usual.wait_for([queued, send()])
        node.ask(f"queue move {selector} {consent} --to-route hub --for 1h --yes")
        rig.arrived(send())
    body = {"filter": {"all": True}, "to_pool": "spare"}
    rig.equal("an account's move",
              node.request("/v1/queue/move", body, shop.credentials).status, 403)
    for verb, members, words in (
            ("move", {"to_pool": "sparse"}, "choose from default, spare"),
            ("move", {"to_route": "hut"}, "choose from hub, inside"),
            ("move", {"to_pool": "spare", "to_route": "hub"}, "either"),
            ("limit", {"rate": "0/h", "for_ms": 9000}, "rate takes"),
            ("limit", {"rate": "1/h"}, "needs for_ms"),
            ("drop", {"to_pool": "spare"}, "only move")):
        rig.refused(node.request(f"/v1/queue/{verb}", {"filter": {"all": True}, **members}),
                    400, words)


def test_moved_mail_keeps_tls(rig: SteeringRig) -> None:
    node, secure = rig.relay, NextHost(certificate=Certificate("any.test"))
    rig.callback(secure.close)
    rig.add_route("secure", secure)
    rig.add_route("bank", rig.provider("mx.bank.test", "bank.test"), tls="encrypt")
    rig.add("route", name="direct", domains=["direct.test"], via="mx")
    node.settings["tls_override"] = [{"domains": ["hosted.test"], "tls": "verify"}]
    rig.start()
    guarded = []
    for route, host in ("hub", rig.host), ("direct", rig.big):
        node.ask(f"queue move --all --to-route {route} --for 1h --yes")
        guarded.extend(rig.post(node, domain) for domain in ("bank.test", "hosted.test"))
        wait_for("the mail to wait for TLS", lambda: all(
            "TLS is required" in str(deliveries(node).get(to)) for to in guarded))
        host.mail_for(rig.post(node))
    node.ask("queue move --all --to-route secure --for 1h --yes")
    rig.check("TLS", all(secure.mail_for(to).session.is_encrypted for to in guarded[::2]))
    wait_for("the override's mail to wait for a trusted certificate", lambda: all(
        "certificate" in str(deliveries(node).get(to)) for to in guarded[1::2]))
    wait_for("the cause in why", lambda: "certificate" in node.command("why", "hosted.test"))


def test_a_login_demands_no_tls_for_moved_mail(rig: SteeringRig) -> None:
    node = rig.relay
    # This smart host offers no TLS, so it gets no mail.
    rig.provider("smart.test")
    login: Table = {"via": f"smtp://smart.test:{rig.port}", "user": "relay", "password": "secret"}
    rig.add("route", domains=["big.test"], **login)
    rig.add("route", domains=["hosted.test"], tls="verify", **login)
    rig.add("route", name="direct", via="mx")
    rig.start()
    free, guarded = rig.post(node), rig.post(node, "hosted.test")
    wait_until(node, [free, guarded], state="deferred",
               domain=f"smtp:smart.test:{rig.port};tls=verify;user=relay")
    rig.equal("notes", node.ask("queue move --all --to-route direct --yes").get("notes"), None)
    rig.big.mail_for(free)
    wait_for("the stated demand to hold", lambda: all(
        words in str(deliveries(node).get(guarded))
        for words in ("hosted.test;", "TLS is required")))


def test_the_tls_of_a_smart_host_can_stay_behind(rig: SteeringRig) -> None:
    node = rig.relay
    rig.provider("smart.test")
    smart: Table = {"via": f"smtp://smart.test:{rig.port}", "tls": "verify"}
    del node.settings["route"]
    node.settings["tls_override"] = [{"domains": ["late.test"], "tls": "verify"}]
    rig.start()
    node.command("config", "apply", "-", "--yes", content=toml({"route": [
        {"name": "direct", "via": "mx"}, {"domains": ["hosted.test"], **smart},
        {"domains": ["*"], **smart}]}))
    free, *guarded = (rig.post(node, f"{name}.test") for name in ("big", "hosted", "late"))
    [note] = node.ask("queue move --all --to-route direct --for 1h --yes")["notes"]
    wait_for("the way out in why", lambda: "moves_keep_tls" in node.command("why", "big.test"))
    rig.equal("mail without TLS", list(rig.big.mails), [])
    node.command(*shlex.split(note["remedy"].partition(": posthouse ")[2]))
    rig.big.mail_for(free)
    for to in guarded:
        wait_until(node, [to], state="deferred", domain=f"{to.partition('@')[2]};override=verify")


def test_wrong_names_are_not_announced(rig: SteeringRig) -> None:
    rig.start()
    for line in ("drop --pool wrong --yes", "hold --provider wrong --dry-run",
                 "move --all --to-pool wrong --yes", "move --all --to-route wrong --yes"):
        ended = rig.relay.call(f"queue {line}")
        rig.check(f"only a refusal of {line}", ended.returncode == 65
                  and "wrong" in ended.stderr and ended.stderr.count("\n") == 1, ended)
    rig.refused(rig.relay.request("/v1/queue/drop", {"filter": {"all": True}, "check_only": True}),
                400, "needs dry_run")


def test_transcripts_by_provider_behind_a_smart_host(rig: SteeringRig) -> None:
    rig.tables["route"][0]["domains"] = ["*"]
    rig.start()
    node = rig.relay
    rule = node.ask("queue transcribe --provider big --for 1h")["rules"][0]["id"]
    rig.arrived(other := rig.post(node, "client.test"))
    rig.arrived(hosted := rig.post(node, "hosted.test"))
    wait_for("the transcript", lambda: hosted in node.request(f"/v1/transcripts?rule={rule}").text)
    rig.check("none for another provider", other not in node.request("/v1/transcripts").text)


@pytest.mark.parametrize("stage", ["connect", "rcpt"])
def test_the_recipe_for_a_listed_address(rig: SteeringRig, stage: str) -> None:
    rig.big.script = lambda now, _: (
        "554 5.7.1 Client host blocked using zen.spamhaus.org" if now == stage else None)
    rig.start()
    rig.post(rig.relay)
    wait_for("a deferral with the address and the list", lambda: any(
        f"from {USUAL}" in line and "spamhaus" in line
        for line in rig.relay.call("events --event deferred --since 1h").stdout.splitlines()))


def test_moved_mail_keeps_its_provider(rig: SteeringRig) -> None:
    rig.start()
    node = rig.relay
    hold = node.ask("queue hold --all --for 1h --yes")["rule"]
    node.send(hosted := rig.recipient("hosted.test"), other := rig.recipient("client.test"))
    cancel(node, hold)
    node.ask("queue move --all --to-route hub --for 1h --yes")
    wait_for("the held mail in why", lambda: all(
        node.ask(f"why {name}")["queue"]["held"] == 1 for name in ("hosted.test", "big")))
    wait_for("the release", lambda: node.ask("queue release --provider big --yes")["matched"])
    rig.arrived(hosted)
    wait_for("only the other provider's mail to stay", lambda: set(deliveries(node)) == {other})
    node.wait_for_event(event="delivered", provider="big", to=hosted)

    rule = node.ask("queue limit --provider big --rate 1/d --for 1h --yes")["rule"]
    slow = [rig.post(node, "late.test") for _ in range(9)]
    rig.host.expected.update(slow)
    wait_until(node, slow[-3:], cause="limited")
    labels = {reason["label"] for reason in node.ask("why late.test")["reasons"]}
    rig.check("the rules in why", {"limited", "moved", "other_route"} <= labels, labels)
    expected = datetime.datetime.fromisoformat(deliveries(node)[slow[-1]]["next_attempt"])
    excess = expected - datetime.datetime.fromisoformat(rule["until"])
    rig.check("a forecast at the rule's end", abs(excess.total_seconds()) < 600, excess)
    for span, warns in ("1h", False), ("30d", True):
        notes = node.ask(f"queue limit --all --rate 1/d --for {span} --dry-run").get("notes")
        rig.equal(f"a warning for {span}", "expires" in str(notes), warns)
    cancel(node, rule)
    rig.host.wait_for(slow)


def test_rules_and_routes_together(rig: SteeringRig) -> None:
    node = rig.relay
    rig.add("route", domains=["void.test"], via="discard")
    rig.tables["route"][0]["expire"] = "1h"
    rig.start()
    node.ask("queue move --all --to-route hub --for 1h --yes")
    rig.post(node, "void.test")
    node.wait_for_event(event="dropped")
    later = node.ask("queue move --tag campaign --to-pool spare --for 1h --yes")["rule"]
    hold = node.ask("queue hold --pool spare --for 1h --yes")["rule"]
    wait_until(node, [held := rig.post(node, header=SPRING)], state="held",
               domain="big.test;pool=spare")
    cancel(node, later)
    cancel(node, hold)
    # The earlier move applies again, without the expiry of its route.
    wait_until(node, [held], domain=f"smtp:{LOOPBACK}:{rig.host.port}")
    node.ask("queue release --all --yes")
    rig.equal("the source", rig.arrived(held).session.source, USUAL)
    rig.tables["route"][0]["pool"] = "spare"
    node.reload()
    rig.equal("the route's new pool", rig.arrived(rig.post(node)).session.source, SPARE)


def test_console(rig: SteeringRig) -> None:
    rig.require_token()
    rig.start()
    rig.relay.ask("queue hold --all --for 1h --yes")
    rig.post(rig.relay)
    with chromium(rig.folder, None) as page:
        page.open(f"{rig.relay.url}/", "messages/queue", TOKEN)
        for verb, name, value, shown in (("Move", "name", "spare", "to pool spare"),
                                         ("Limit", "rate", "60/h", "to 60/h")):
            page.choose(f"{verb}…")
            page.use(f"dialog input[name={name}]", value)
            page.choose("Count the mail", "dialog")
            page.shows("dialog", "1 recipient", shown)
            page.choose(verb, "dialog")
            page.shows("#news", f"{verb}: 1 delivery changed")
            page.shows("#rules", shown)
        rig.equal("errors in the browser", page.errors(), [])
