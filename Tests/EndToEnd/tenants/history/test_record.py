"""What is recorded of a message, who may see it, and how it is found."""

import csv
import io
import json
import time
from email.header import Header
from urllib.parse import quote, urlencode

from kit.application import Application
from kit.http_client import request
from kit.node import Node, Table
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for
from tenants.history.history_rig import HistoryRig

DANA, SHOP = "dana.whitfield@far.test", "billing@shop.test"
AS_CSV = {"Accept": "text/csv"}


def start(rig: HistoryRig) -> Application:
    for relay in rig.relays:
        relay.add_api()
        relay.settings["dkim"] = {"check_dns": False}
        relay.settings["history"] = {"subjects": True}
        relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    return rig.customer()


def mail(*to: str, **members: object) -> Table:
    return {"from": SHOP, "to": list(to), "text": "Hi.", **members}


def found(reader: Node | Application, **query: str) -> list[Table]:
    events, after = [], ""
    while after is not None:
        page = reader.get(f"/v1/search?limit=200&after={after}&{urlencode(query)}")
        events, after = events + [row["event"] for row in page["rows"]], page["next"]
    return events


def column(text: str, name: str) -> list[str]:
    return [row[name] for row in csv.DictReader(io.StringIO(text))]


def test_finding(rig: HistoryRig) -> None:
    node = rig.relay
    node.settings["rewrite"] = [{"from": "cron@box.test", "to": "ops@client.test"}]
    filtered = rig.behind(rig.milter("plain"))
    shop = start(rig)
    staff = Application(node, "shop", "support")
    rig.expect_mail(DANA, "jordana@far.test", "odd@far.test")
    invoice = shop.request("/v1/messages", mail(
        DANA, return_path="b-17@shop.test", subject="=1+1, \"Rechnung\" für März",
        tags={"kind": "reminder"}, meta={"order": 4711, "city": "Köln"})).id
    cron = node.send("jordana@far.test", sender="cron@box.test")
    for sent in (invoice, cron):
        node.wait_for_event(id=sent, event="delivered")
    for text in (SHOP, "billing", "whitfield", "dana", "MÄRZ", "ma\u0308rz", "reminder", "köln",
                 "order=4711", "kind=reminder", f"{DANA} rechnung", "rechnung @far.test",
                 "dana für"):
        rig.equal(f"the search for {text}", [one["id"] for one in found(node, q=text)], [invoice])
    for query, wanted in (({"from": SHOP}, 1), ({"subject": "märz rechn", "to": DANA}, 1),
                          ({"subject": "reminder"}, 0), ({"q": f"{DANA} hello"}, 0),
                          ({"meta": "order=4711"}, 1), ({"meta": "order=471"}, 0),
                          ({"meta": "city"}, 1), ({"stream": "bulk"}, 0)):
        rig.equal(f"the account's {query}", len(found(staff, **query)), wanted)
    rig.equal("before a rewrite", [one["id"] for one in found(node, q="cron@box.test")], [cron])
    for words in ([SHOP], [DANA, "--subject", "märz"], [f"{DANA} märz"], ["--meta", "order=4711"]):
        rig.check(f"trace {words}", "für März" in node.command("trace", *words))
    record = staff.get(f"/v1/messages/{invoice}")
    rig.equal("the record", (record["from"], record["header_from"], [
        (one["to"], one["status"], len(one["events"])) for one in record["recipients"]]),
              ("b-17@shop.test", SHOP, [(DANA, "delivered", 2)]))
    rig.equal("another's record", shop.request(f"/v1/messages/{cron}").status, 404)
    for text in (node.command("trace", DANA, "-o", "csv"),
                 node.command("events", "--to", DANA, "--event", "accepted", "-o", "csv"),
                 staff.request("/v1/search", headers=AS_CSV).text):
        rig.equal("a formula as text", column(text, "subject"), ["'" + record["subject"]])

    subjects = {Header(text, charset).encode().encode(): text for charset, text in (
        ("koi8-r", "Счёт"), ("iso-2022-jp", "請求書"), ("euc-kr", "청구서"),
        ("utf-8", "\u202eשלום"))}
    subjects |= {b"caf\xe9": "café", b"=?utf-8?Q?=ZZ?=": "=?utf-8?Q?=ZZ?=",
                 b"=?big5?B?tW+yvA==?=": "發票", b"x" * 10_000: "x" * 297 + "…"}
    for port in (node.port, filtered):
        with Client(port) as client:
            for raw, text in subjects.items():
                sent = client.submit(b"From: A <a@b.test>\r\nSubject: " + raw + b"\r\n\r\nHi.\r\n",
                                     "odd@far.test").must_be(250).queue_id
                record = node.get(f"/v1/messages/{sent}")
                rig.equal("at once", (record["header_from"], record["subject"]), ("a@b.test", text))
    for form in ("table", "csv"):
        rig.check("no override", "\u202e" not in node.command("trace", "odd@far.test", "-o", form))


def test_words_as_typed(rig: HistoryRig) -> None:
    node = rig.relay
    start(rig)
    rig.expect_mail(DANA)
    subject = Header("You\u2019re in: Straße 5\u20137, İPTAL", "utf-8").encode()
    sent = node.send(DANA, header=f"From: =?utf-8?Q?M=C3=BCller?= Books <{SHOP}>\r\n"
                                  f"Subject: {subject}")
    rig.equal("the name", node.wait_for_event(id=sent, event="delivered")["from_name"],
              "Müller Books")
    for text in ("you're", "STRASSE", "straße", "5-7", "iptal", f"{DANA} stra*", "müller books"):
        rig.equal(f"the search for {text}", [one["id"] for one in found(node, q=text)], [sent])
    rig.equal("a name is no subject", found(node, subject="books"), [])


def test_spellings(rig: HistoryRig) -> None:
    node = rig.relay
    node.settings["relay"]["default_domain"] = "office.test"
    start(rig)
    tomorrow = time.strftime("%FT%TZ", time.gmtime(time.time() + 86_400))
    stored = ["JÖRG@far.test", "jo\u0308rg+A@far.test", "ann@far.test", "Ann+x@far.test",
              "ann+y@far.test", "anna@far.test", "ann+x@near.test", "joe@localhost",
              "bo-x@far.test"]
    ids = [node.request("/v1/messages", mail(
        to, send_at=tomorrow, return_path=f"b+{number}@shop.test")).id
           for number, to in enumerate(stored)]
    node.wait_for_event(id=ids[-1])
    for index in ("in memory", "on the disk"):
        for text, wanted in (("jörg@far.test", ids[:2]), ("JÖRG+a@far.test", ids[1:2]),
                             ("ann@far.test", ids[2:5]), ("ann+X@far.test", ids[3:4]),
                             ("joe@localhost", ids[7:8])):
            lists = (found(node, q=text), node.ask(f"trace {text}")["messages"],
                     found(node, to=text), node.get(f"/v1/events?to={quote(text)}")["events"])
            # The filter `to` takes no other tag.
            rig.equal(f"{text} with the index {index}",
                      [{one["id"] for one in each} for each in lists],
                      [set(wanted)] * 2 + [{wanted[0]}] * 2)
        node.stop()
        node.start()
    rig.equal("a start", len(found(node, q="jör*")), 2)
    rig.equal("senders", [len(found(node, **{name: "b@shop.test"})) for name in ("q", "from")],
              [len(ids), 0])
    hint = node.run("trace", "bo@far.test").stderr.partition("addresses: ")[2]
    rig.check("the hint finds it", "bo-x@far.test" in node.call(hint).stdout, hint)


def test_words_in_a_query(rig: HistoryRig) -> None:
    node, ann = rig.relay, "ann+x@far.test"
    node.settings["history"] = {"subjects": True, "keep_content": "1d"}
    rig.expect_mail(ann)
    rig.start()
    sent = node.inject(ann, subject="Reset your ΟΔΟΣ İSTANBUL Straße").id
    node.inject(ann, subject="Reset")
    rig.wait_until_empty()
    for query in (f"to={ann}&subject=Reset+your", f"subject={quote('οδος istanbul STRASSE')}"):
        rig.equal(query, [one["id"] for one in node.get(f"/v1/messages?{query}")["messages"]],
                  [sent])
    for query in (f"to={ann}&subject=Reset+your", "q=your+ann%2Bx%40far.test",
                  f"q={ann}+your&since=2020-01-01T10:00:00+01:00"):
        wait_for(query, lambda query=query: [
            row["event"]["id"] for row in node.get(f"/v1/search?{query}")["rows"]] == [sent])


def test_subject_is_content(rig: HistoryRig) -> None:
    node, hook = rig.relay, rig.add_webhook(all_mail=True)
    node.require_token()
    shop = start(rig)
    tester = Application(node, "shop", "manage", "--test")
    sent = shop.request("/v1/messages", mail("busy@far.test", subject="Diagnosis")
                        | {"from": f"Diagnosis Clinic <{SHOP}>"}).id
    tried = tester.request("/v1/messages", mail(DANA, subject="Rehearsal")).id
    deferred = node.wait_for_event(id=sent, event="deferred")
    tokens = {role: node.request("/v1/keys", {"name": role, "role": role}).json["token"]
              for role in ("read", "support")}
    tokens |= {"own": Application(node, "shop", "support").token, "test": tester.token,
               "rival": Application(node, "rival", "support").token}
    for who, token in tokens.items():
        headers, may = {"Authorization": f"Bearer {token}"}, who in ("support", "own")
        for path in ("search", "events", f"trace?q={sent}", f"messages/{sent}", "queue",
                     f"queue/{sent}"):
            for form in ({}, AS_CSV):
                text = request(node.admin, f"/v1/{path}", None, headers | form).text
                rig.equal(f"{who} in {path}", ("busy@" in text, "Diagnosis" in text),
                          (who not in ("rival", "test"), may))
        for query in ("q=diagnosis", "q=clinic", "q=busy@far.test%20diag", "subject=diag"):
            answer = request(node.admin, f"/v1/search?{query}", None, headers)
            rig.equal(f"{who} with {query}", ("busy@" in answer.text, answer.status),
                      (may, 403 if (who, query) == ("read", "subject=diag") else 200))
    rig.equal("test mail", [one["id"] for one in found(tester, subject="rehearsal")], [tried])
    wait_for("the webhook", lambda: deferred["event_id"] in hook.events)
    rig.check("none in the webhook", "Diagnosis" not in json.dumps(hook.events.copy()))
    rig.equal("log lines with it", node.daemon.find("Diagnosis"), [])
    node.settings["history"] = {}
    node.reload()
    rig.check("none by default", "subject" not in node.get(
        f"/v1/messages/{node.send('busy@far.test')}"))
    node.request("/v1/accounts/shop", {"subjects": True}, method="PATCH")
    again = shop.request("/v1/messages", mail("busy@far.test", subject="Again")).id
    rig.equal("by the account's option", shop.get(f"/v1/messages/{again}")["subject"], "Again")


def test_refusals(rig: HistoryRig) -> None:
    node, hook = rig.relay, rig.add_webhook(all_mail=True)
    submission = node.add_submission()
    node.settings["relay"]["max_recipients"] = 5000
    shop = start(rig)
    loud, staff = Application(node, "shop", "send"), Application(node, "shop", "support")
    node.command("suppress", "add", DANA, "--account", "shop")
    crowd = mail(*(f"r{number}@crowd.test" for number in range(1500)), subject="Sale")
    rig.equal("the flood",
              loud.request("/v1/messages", crowd | {"from": "a@other.test"}).status, 403)
    with Client(node.port, "127.0.0.2") as stranger:
        stranger.envelope(["stranger@nowhere.test"]).must_be(550)
    with Client(submission) as client:
        client.sign_in(shop.id, shop.secret)
        told = client.offer(DANA, sender=SHOP).must_be(550)
        client.say("RSET")
        client.submit(b"From: a@other.test\r\nSubject: Reset\r\n\r\nHi.\r\n", "a@far.test",
                      "b@far.test", sender=SHOP).must_be(550)
    # They are recorded in their order.
    node.wait_for_event(to="b@far.test", event="refused")
    [event] = found(shop, q=DANA)
    rig.check("what the client was told", event["smtp"]["text"] in told.text, event)
    rig.equal("its record", [one["status"] for one in
                             shop.get(f"/v1/messages/{event['id']}")["recipients"]], ["refused"])
    rig.equal("a whole message",
              [(one["to"], one["header_from"]) for one in found(staff, q="reset")],
              [("b@far.test", "a@other.test"), ("a@far.test", "a@other.test")])
    rig.equal("a stranger's", found(node, q="stranger@nowhere.test"), [])
    rig.equal("another account's", found(rig.customer("rival")), [])
    reasons = column(node.command("trace", "--subject", "sale", "-o", "csv"), "reason")
    rig.equal("the bound", reasons, ["Refusals of this client that are not recorded: 500"] * 1000)
    last = node.wait_for_event(id=node.send("busy@far.test"))
    wait_for("the webhook", lambda: last["event_id"] in hook.events)
    for events in (list(hook.events.values()), node.events()):
        rig.check("only for those who name it", all(one["event"] != "refused" for one in events))
    node.restart()
    rig.equal("after a crash", found(shop, q=DANA), [event])


def test_refusal_in_cluster(rig: HistoryRig) -> None:
    rig.cluster()
    hook = rig.add_webhook(events=["refused"], all_mail=True)
    rig.start()

    def is_posted() -> bool:
        """An election may lose a refusal, and a webhook begins only with the leader's term."""
        with Client(rig.relay.port) as client:
            client.envelope(["dana@.far.test"])
        return bool(hook.events)

    wait_for("the webhook", is_posted)
    event = list(hook.events.values())[0]
    for relay in rig.relays:
        rig.equal(f"on {relay.name}", relay.wait_for_event(id=event["id"], event="refused"), event)


def test_hosts_reply(rig: HistoryRig) -> None:
    """An account reads the words of its recipient's host, but not those of a smart host."""
    node = rig.relay
    node.settings["route"][0]["domains"] = ["routed.test", "shop.test"]
    node.settings["delivery"]["port"] = rig.host.port
    rig.dns.put("direct.test", "MX", "10 mx.direct.test.")
    rig.dns.put("mx.direct.test", "A", LOOPBACK)
    shop = start(rig)
    rig.expect_mail("jo@direct.test", "jo@routed.test", SHOP)
    for domain in ("direct.test", "routed.test"):
        rig.host.replies |= {f"gone@{domain}": "550 5.4.1 Recipient address rejected",
                             f"moved@{domain}": "450 4.3.0 Mailbox is being moved"}
        for name, words in (("jo", "Q-jo"), ("gone", "rejected"), ("moved", "being moved")):
            sent = shop.request("/v1/messages", mail(f"{name}@{domain}")).id
            node.wait_for_event(id=sent, event="delivered,returned,deferred")
            for path in [f"messages/{sent}"] + [f"queue/{sent}"] * (name == "moved"):
                rig.equal(f"the words for {name}@{domain} in {path}",
                          words in shop.request(f"/v1/{path}").text, domain == "direct.test")


def test_queue(rig: HistoryRig) -> None:
    node, shop = rig.relay, start(rig)
    first = shop.request("/v1/messages", mail("busy@far.test")).id

    def cause(sent: str) -> str:
        return shop.get(f"/v1/messages/{sent}")["recipients"][0]["waiting"]["cause"]

    wait_for("the deferral", lambda: cause(first) == "retry")
    node.command("account", "pause", "shop")
    ids = [first] + [shop.request("/v1/messages", mail(DANA)).id for _ in range(4)]
    node.command("queue", "hold", "--id", ids[2], "--yes")
    rig.equal("the causes", [cause(one) for one in ids[:3]], ["account_paused"] * 2 + ["held"])
    for text in (node.command("queue", "list", "-o", "csv"),
                 shop.request("/v1/queue", headers=AS_CSV).text):
        rig.equal("as CSV", column(text, "id"), ids)
    cursor = shop.get("/v1/queue?limit=2")["next"]
    rig.check("the hint", f"--after {cursor}" in node.run("queue", "list", "--limit", "2").stderr)
    node.command("queue", "drop", "--id", ids[1], "--yes")
    node.settings["history"]["enabled"] = False
    node.restart()
    page = node.ask(f"queue list --limit 3 --after {cursor}")
    rig.equal("the last page", ([one["id"] for one in page["messages"]], page.get("next")),
              (ids[2:], None))
    rig.refused(shop.request("/v1/queue?after=%21"), 400, "cursor")
    rig.equal("a record without a history", cause(first), "account_paused")
