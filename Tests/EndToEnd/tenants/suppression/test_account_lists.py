"""Checks accounts' suppression lists and test mail against real nodes."""

import datetime
import subprocess
from urllib.parse import urlencode

import pytest

from kit.application import Application
from kit.http_client import Answer, request
from kit.milter_protocol import CONTINUE, END, add_recipient
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import PATIENCE_SECONDS, run, wait_for, write_secret

ADD, REMOVE = "/v1/suppressions/add", "/v1/suppressions/remove"
ARCHIVE = "archive@operator.test"


class AccountRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["suppression"] = {"interval": "1s"}

    def application(self, account: str, *options: str, node: Node | None = None) -> Application:
        application = Application(node or self.relay, account, "manage", *options)
        if not options:
            application.vouch_for(f"{account}.test")
        return application

    def ends(self, queue_id: str, count: int = 1) -> dict[str, str]:
        """Waits for this many final events, and gives each recipient's with its reason."""
        def found() -> dict[str, str] | None:
            ends = {event["to"]: f"{event['event']} {event['reason'] or ''}".strip()
                    for event in self.running[-1].events()
                    if event["id"] == queue_id and event["final"]}
            return ends if len(ends) >= count else None

        ends = wait_for(f"the end of {queue_id}", found)
        self.claimed |= {to for to, end in ends.items() if end == "delivered"}
        return ends


def mail(app: Application, *to: str, **members: object) -> Table:
    return {"from": f"app@{app.account}.test", "to": list(to), "text": "Hi.", **members}


def send(app: Application, *to: str, key: str = "", **members: object) -> Answer:
    return app.request("/v1/messages", mail(app, *to, **members),
                       {"Idempotency-Key": key} if key else {})


def submit(app: Application, port: int, header: str, *to: str) -> Reply:
    sender = f"app@{app.account}.test"
    with Client(port) as client:
        client.sign_in(app.id, app.secret)
        return client.submit(f"From: {sender}\r\n{header}\r\n\r\nHi.\r\n".encode(), *to,
                             sender=sender)


def statuses(answer: Answer) -> list[str]:
    return [one["status"] for one in answer.json["messages"]]


def entries(app: Application, **query: object) -> list[tuple[str, str | None, str]]:
    page = app.get(f"/v1/suppressions?{urlencode(query)}")
    found = [(one["address"], one["list"], one["cause"]) for one in page["suppressions"]]
    return found + (entries(app, **query | {"after": page["next"]}) if page["next"] else [])


def test_cluster(rig: AccountRig) -> None:
    rig.cluster()
    port = rig.relay.add_submission()
    for node in rig.relays:
        node.settings["relay"]["users"] = rig.relay.settings["relay"]["users"]
    rig.start()
    shop, club = rig.application("shop"), rig.application("club")
    everyone = ["all@far.test", "lists@far.test", "news@far.test", "ok@far.test"]
    for address, more in zip(everyone[:3], ({}, {"list": "*", "cause": "complaint"},
                                            {"list": "News", "cause": "unsubscribe"}), strict=True):
        answer = shop.request(ADD, {"addresses": [address]} | more)
        rig.equal("new entries", answer.json["changed"], 1)
    ends = ["suppressed manual", "suppressed complaint", "suppressed unsubscribe"]
    for app, members, count in ((shop, {}, 1), (shop, {"list": "offers"}, 2),
                                (shop, {"list": "NEWS"}, 3), (club, {"list": "news"}, 0)):
        with rig.case(f"{app.account} {members}"):
            answer = send(app, *everyone, key=f"k{count}", **members)
            expected = ["suppressed"] * count + ["accepted"] * (4 - count)
            rig.equal("the answer", statuses(answer), expected)
            rig.equal("the repeated answer",
                      send(app, *everyone, key=f"k{count}", **members).json, answer.json)
            rig.equal("the ends", [rig.ends(answer.id, 4)[to] for to in everyone],
                      ends[:count] + ["delivered"] * (4 - count))
    rig.equal("the copies", [rig.host.copies[to] for to in everyone], [1, 2, 3, 4])
    rig.equal("all suppressed", rig.ends(send(shop, everyone[0]).id), {everyone[0]: ends[0]})
    with rig.case("the admin port"):
        rig.refused(request(rig.relay.admin, "/v1/messages", mail(shop, *everyone),
                            shop.credentials), 400, "suppressed")
    with rig.case("SMTP"):
        rig.begins(submit(shop, port, "Subject: a", everyone[0]), "RCPT: 550 5.7.1")
        rig.begins(submit(shop, port, "Posthouse-List: a b", "x@far.test"), ".: 554 5.6.0")
        reply = submit(shop, port, "Posthouse-List: News", "news@far.test", "smtp@far.test")
        rig.equal("the ends", rig.ends(reply.queue_id, 2),
                  {"news@far.test": ends[2], "smtp@far.test": "delivered"})
        rig.check("no field", b"Posthouse-List" not in rig.arrived("smtp@far.test").content)
        rig.equal("the list", rig.relay.wait_for_event(to="smtp@far.test")["list"], "news")
    with rig.case("queued mail, after the loss of the node that took it"):
        rig.host.replies["late@far.test"] = "451 4.3.0 later"
        queue_id = send(shop, "late@far.test", list="news").id
        rig.relay.wait_for_event(to="late@far.test", event="deferred")
        rig.check("the list in queue show", "news" in rig.relay.command("queue", "show", queue_id))
        shop.request(ADD, {"addresses": ["late@far.test"], "list": "news"})
        del rig.host.replies["late@far.test"]
        rig.relay.kill()
        rig.leader().ask("queue retry --all --yes")
        rig.equal("the end", rig.ends(queue_id), {"late@far.test": "suppressed manual"})
        rig.relay.start()
    rig.wait_until_empty()
    ids = [[event["event_id"] for event in node.events(event="suppressed")] for node in rig.relays]
    rig.check("nine events, the same on all nodes",
              len(ids[0]) == 9 and ids[0] == ids[1] == ids[2], ids)


def test_editing(rig: AccountRig) -> None:
    rig.relay.settings["suppression"]["enabled"] = True
    rig.start()
    node, shop, club = rig.relay, rig.application("shop"), rig.application("club")
    node.command("suppress", "add", "trap@far.test", "--reason", "a secret")
    node.command("suppress", "add", "Jo@far.test", "--account", "shop")
    node.command("suppress", "add", "jo@far.test", '"a,b"@far.test',
                 "--account", "shop", "--list", "news")
    node.command("suppress", "import", "-", "--account", "shop", "--list", "*",
                 content="jo@far.test\n")
    every = [('"a,b"@far.test', "news", "manual"), ("jo@far.test", None, "manual"),
             ("jo@far.test", "*", "import"), ("jo@far.test", "news", "manual")]
    for query, expected in (({}, every), ({"limit": 1}, every), ({"cause": "import"}, every[2:3]),
                            ({"list": "news", "limit": 1}, every[::3]),
                            ({"address": "JO@far.test"}, every[1:])):
        rig.equal(f"the entries for {query}", entries(shop, **query), expected)
    with rig.case("another account"):
        rig.equal("its entries", entries(club), [])
        for name in ("shop", "nobody"):
            rig.refused(club.request(f"/v1/suppressions?account={name}"), 404, "no_such_account")
            for path in (ADD, REMOVE):
                rig.refused(club.request(path, {"addresses": ["jo@far.test"], "account": name}),
                            404, "no_such_account")
        removal = club.request(REMOVE, {"addresses": ["jo@far.test", "trap@far.test"]})
        rig.equal("its removals", removal.json["changed"], 0)
        rig.equal("its mail", rig.ends(send(club, "jo@far.test", "trap@far.test").id, 2),
                  {"jo@far.test": "delivered", "trap@far.test": "suppressed operator"})
        rig.check("no words of the operator", "a secret" not in club.request("/v1/events").text)
    for member, value in (("list", "a b"), ("list", ""), ("list", "x" * 65), ("cause", "operator")):
        rig.refused(shop.request(ADD, {"addresses": ["x@far.test"], member: value}), 400, member)
    rig.equal("an unknown account",
              node.call("suppress add x@far.test --account no").returncode, 66)
    node.command("suppress", "remove", "jo@far.test", "--account", "shop")
    rig.equal("what a removal leaves", entries(shop, address="jo@far.test"), every[2:])
    with rig.case("an import with the account's key"):
        token = write_secret(rig.folder / "token", club.token.encode())
        ended = subprocess.run(
            [node.program, "suppress", "import", "-", "--server", f"http://{node.api}",
             "--token-file", token], input="".join(f"n{n}@far.test\n" for n in range(2500)),
            capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
        rig.check("success", ended.returncode == 0, ended.stderr)
        node.restart()
        rig.equal("the entries", (club.get("/v1/suppressions")["total"], len(entries(club))),
                  (2500, 2500))
    node.command("account", "delete", "club", "--yes", "--no-keep-suppressions")
    rig.equal("a new account of that name", entries(rig.application("club")), [])
    rig.equal("the other lists", (len(entries(shop)), node.ask("suppress list")["total"]), (3, 1))


def test_bounces(rig: AccountRig) -> None:
    rig.start()
    shop, club = rig.application("shop"), rig.application("club")
    rig.host.replies["gone@far.test"] = "550 5.1.1 <gone@far.test>: no such user"
    rig.claimed |= {"app@shop.test", "app@club.test"}
    wait_for("the entry", lambda: rig.ends(send(shop, "gone@far.test").id) and entries(shop), 0.5)
    rig.equal("the list", entries(shop), [("gone@far.test", None, "bounce")])
    ends = [rig.ends(send(app, "gone@far.test").id)["gone@far.test"] for app in (shop, club)]
    rig.equal("the ends", ends, ["suppressed bounce", "returned"])
    rig.equal("the other lists", (entries(club), rig.relay.ask("suppress list")["total"]), ([], 0))
    rig.equal("undone", shop.request(REMOVE, {"since_ms": 3_600_000}).json["changed"], 1)


def test_an_own_account_skips_on_the_api_port(rig: AccountRig) -> None:
    node = rig.relay
    node.settings["suppression"]["enabled"] = True
    rig.start()
    node.command("account", "create", "shop", "--own")
    shop, both = rig.application("shop"), ("real@far.test", "trap@far.test")
    node.command("suppress", "add", "trap@far.test")
    rig.refused(send(shop, *both), 400, "suppress")
    node.command("account", "update", "shop", "--suppressed", "skip")
    answer = send(shop, *both)
    rig.equal("the answer", statuses(answer), ["accepted", "suppressed"])
    rig.equal("the ends", [end.split()[0] for _, end in sorted(rig.ends(answer.id, 2).items())],
              ["delivered", "suppressed"])


@pytest.mark.parametrize("kind", ["--no-own", "--own"])
def test_simulator(rig: AccountRig, kind: str) -> None:
    node = rig.relay
    port = node.add_submission()
    node.settings["copy"] = [{"bcc": [ARCHIVE]}]
    node.settings["alias"] = [{"match": "*@simulator.amazonses.com", "to": ["alias@far.test"]}]
    rig.start()
    node.command("account", "create", "shop", kind)
    live, test = rig.application("shop"), rig.application("shop", "--test")
    expected = {"delivered+a@simulator.posthouse.test": "delivered",
                "bounced@simulator.posthouse.test": "returned",
                "deferred@simulator.posthouse.test": "delivered",
                "suppressed@simulator.posthouse.test": "suppressed bounce",
                "complained@simulator.posthouse.test": "delivered",
                "bouncd@simulator.posthouse.test": "returned",
                "success@simulator.amazonses.com": "delivered",
                "bounce+b@simulator.amazonses.com": "returned"}
    with_real = expected | {"real@far.test": "delivered"}
    sent = [(send(live, *expected).id, expected), (send(test, *with_real).id, with_real),
            (submit(test, port, "Subject: a", *with_real).queue_id, with_real)]
    for queue_id, ends in sent:
        rig.equal("the ends", rig.ends(queue_id, len(ends)), ends)
    rig.wait_until_empty()
    events = node.events()
    rig.check("only test events", all(event["test"] for event in events))
    rig.equal("deferrals and reports",
              [len(node.events(event=kind)) for kind in ("deferred", "report_sent")], [3, 0])
    rig.equal("connections to the next host", rig.host.sessions, [])
    rig.refused(test.request(ADD, {"addresses": ["x@far.test"]}), 403, "test key")
    rig.equal("the list", entries(live), [])
    with rig.case("real and simulated recipients, and a copy that the account suppresses"):
        live.request(ADD, {"addresses": [ARCHIVE]})
        send(live, "real@far.test", "bounced@simulator.posthouse.test", ARCHIVE)
        rig.wait_until_empty()
        rig.equal("the mail", dict(rig.host.copies), {"real@far.test": 1, ARCHIVE: 1})
        rig.claimed.add(ARCHIVE)
        marks = [event["test"] for event in node.events(to="real@far.test")]
        rig.equal("the marks", marks, [True] * 4 + [False] * 2)


def test_later(rig: AccountRig) -> None:
    """Mail that waits in a pause, passes a backup, and has a recipient that a filter has added."""
    node, milter = rig.relay, rig.milter("adder")
    milter.script = {END: add_recipient(f"<{ARCHIVE}>") + CONTINUE}
    rig.add_filter(milter, ways_in=["http"])
    rig.start()
    shop, test = rig.application("shop"), rig.application("shop", "--test")
    shop.request(ADD, {"addresses": ["first@far.test", ARCHIVE]})
    node.command("account", "pause", "shop", "--reason", "a test")
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=2)
    send(shop, "first@far.test", "jo@far.test", "ok@far.test", send_at=soon.isoformat())
    send(test, "never@far.test")
    shop.request(ADD, {"addresses": ["jo@far.test"], "cause": "complaint"})
    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.stop()
    former = node.data.rename(rig.folder / "former")
    run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path),
        "--seal-key", str(former / "seal.key"), "--yes")
    node.start()
    node.command("account", "resume", "shop")
    node.call("queue release --all --yes")
    rig.wait_until_empty()
    rig.equal("the mail", dict(rig.host.copies), {"ok@far.test": 1, ARCHIVE: 1})
    rig.expect_mail("ok@far.test", ARCHIVE)
    ends = [(one["to"], one["event"]) for one in shop.get("/v1/events")["events"] if one["final"]]
    rig.equal("the ends that the account sees", sorted(ends), [
        ("jo@far.test", "suppressed"), ("never@far.test", "delivered"),
        ("ok@far.test", "delivered")])
