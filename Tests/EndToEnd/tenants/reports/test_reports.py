"""Checks the bounces and complaints that come by mail, against real nodes."""

import shutil
import time

from kit.system import run, wait_for, write_secret
from tenants.reports.report_rig import (
    COMPLAINTS, Receiver, ReportRig, bounce, complaint, entries, letter)


def test_bounces(rig: ReportRig) -> None:
    rig.cluster()
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    mail = rig.sent(shop, meta={"order": 7}, tags={"kind": "receipt"})
    first = bounce(mail)
    for node, content in zip(rig.relays[::-1], (first, first, bounce(mail)), strict=True):
        rig.accepted(rig.bring(content, mail.sender, node))
    (event,) = rig.late(mail)
    delivered = rig.relay.wait_for_event(to=mail.recipients[0], event="delivered")
    rig.equal("the attempt's own address", delivered["source"].pop("local_ip"), "127.0.0.1")
    same = ("id", "message_id", "from", "to", "account", "meta", "tags", "site", "source", "client")
    rig.equal("the message", [event[name] for name in same], [delivered[name] for name in same])
    rig.equal("the event", [event[name] for name in ("event", "seq", "final", "class", "smtp")],
              ["bounced", 3, False, "bad_mailbox",
               {"code": 550, "enhanced": "5.1.1", "text": "No such user"}])
    rig.check("it in the trace", "late bounce" in rig.relay.command("trace", event["id"]))
    for app, count in ((shop, 1), (club, 0)):
        rig.equal(f"the events of {app.account}",
                  len(app.get("/v1/events?event=bounced")["events"]), count)
    (passed,) = rig.passed_on(shop)
    rig.check("the bounce as it came", passed.sender == "" and passed.content.endswith(first))
    rig.check("the sender's own address", b"\r\nX-Forwarded-To: app@shop.example.com\r\n"
              in passed.content.removesuffix(first))
    rig.check("no signature", b"DKIM-Signature" not in passed.content.removesuffix(first))
    with rig.case("what is no failure"):
        quiet = rig.sent(shop)
        for content in (bounce(quiet, "delayed", "4.4.1", "451 4.4.1 No answer"),
                        bounce(quiet, "delivered", "2.0.0", "250 2.0.0 Ok"),
                        letter("I am away.", "Auto-Submitted: auto-replied")):
            rig.accepted(rig.bring(content, quiet.sender))
        rig.equal("events, mails and doubts",
                  (rig.late(quiet), len(rig.passed_on(shop)), rig.kept()), ([], 4, []))
    with rig.case("the second bounce suppresses"):
        rig.equal("entries after one", entries(shop), [])
        for _ in range(2):
            full = rig.sent(shop, "full@far.test")
            content = bounce(full, status="5.2.2", reply="552 5.2.2 Mailbox full")
            rig.accepted(rig.bring(content, full.sender))
        time.sleep(1)  # suppression.interval
        again = rig.sent(shop, mail.recipients[0])
        rig.accepted(rig.bring(bounce(again), again.sender))
        rig.equal("entries", (entries(shop), entries(club)),
                  ([(mail.recipients[0], None, "bounce")], []))
    with rig.case("declined, and never answered"):
        rig.relay.command("account", "update", "club", "--no-forward-bounces")
        rig.host.replies["app@shop.example.com"] = "550 5.1.1 No such user"
        for app in (club, shop):
            lost = rig.sent(app)
            count = len(rig.host.arrivals)
            rig.accepted(rig.bring(bounce(lost), lost.sender))
            rig.wait_until_empty()
            rig.equal("events and mails", (len(rig.late(lost)), len(rig.host.arrivals)), (1, count))
    with rig.case("without a quorum"):
        mail = rig.sent(club)
        rig.wait_until_empty()
        for node in rig.relays[1:]:
            node.kill()
        rig.equal("the reply", rig.bring(bounce(mail), mail.sender).code // 100, 4)


def test_complaints(rig: ReportRig) -> None:
    milter = rig.milter("scanner")
    rig.add_filter(milter)
    hook = Receiver()
    rig.callback(hook.listener.close)
    secret = write_secret(rig.folder / "secret", b"whsec_" + b"A" * 32 + b"\n")
    rig.relay.settings["webhook"] = [
        {"name": "all", "url": f"{hook.url}/all", "secret_file": secret, "all_mail": True}]
    rig.relay.settings["account_webhooks"] = {"allow": [Receiver.address]}
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    made = shop.request("/v1/webhooks", {"url": f"{hook.url}/shop", "events": ["complained"]})
    rig.check("a webhook", made.status < 300, made.text)
    news, plain = rig.sent(shop, list="news", meta={"issue": 3}), rig.sent(shop)
    for kind in ("not-spam", "auth-failure"):
        rig.accepted(rig.bring(complaint(news, kind), COMPLAINTS))
    rig.equal("events of other feedback", rig.late(news), [])
    for mail, to in ((news, COMPLAINTS), (news, news.sender), (plain, plain.sender)):
        rig.accepted(rig.bring(complaint(mail), to))
    rig.equal("the event", [(one["event"], one["reason"], one["meta"]) for one in rig.late(news)],
              [("complained", "abuse", {"issue": 3})])
    rig.equal("entries", (entries(shop), entries(club)), (
        [(news.recipients[0], "news", "complaint"), (plain.recipients[0], "**", "complaint")], []))
    rig.equal("mail passed on", rig.passed_on(shop), [])
    rig.post(shop, news.recipients[0], list="news")
    rig.equal("the next issue", rig.relay.wait_for_event(event="suppressed")["reason"], "complaint")
    rig.sent(shop, plain.recipients[0], stream="transactional")
    rig.sent(club, news.recipients[0], list="news")
    with rig.case("an old complaint does not return"):
        shop.request("/v1/suppressions/remove", {"addresses": news.recipients, "list": "news"})
        rig.accepted(rig.bring(complaint(news), COMPLAINTS))
        rig.equal("entries", len(entries(shop)), 1)
    with rig.case("the simulator"):
        rig.post(shop, to := "complained@simulator.posthouse.test")
        event = rig.relay.wait_for_event(event="complained", to=to)
        rig.equal("a test, and entries", (event["test"], len(entries(shop))), (True, 1))
    with rig.case("a bounce passes the filters"):
        rig.accepted(rig.bring(content := bounce(plain), plain.sender))
        rig.check("it arrives", rig.passed_on(shop)[0].content.endswith(content))
    wait_for("the account's webhook", lambda: hook.late("/shop") == ["complained"] * 3)
    wait_for("the operator's", lambda: hook.late("/all") == ["complained"] * 3 + ["bounced"])
    with rig.case("Microsoft's bare copy"):
        mail = rig.sent(club)
        rig.accepted(rig.bring(mail.content, COMPLAINTS))
        rig.equal("events without its field", rig.late(mail), [])
        field = f"X-HmXmrOriginalRecipient: {mail.recipients[0]}\r\n".encode()
        rig.accepted(rig.bring(field + mail.content, COMPLAINTS))
        rig.equal("entries", entries(club), [(mail.recipients[0], "**", "complaint")])


def test_forgotten(rig: ReportRig) -> None:
    """A restored cluster has the secret and the receipts, no history, and the same queue ids."""
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    old = [rig.sent(shop, list="news", meta={"old": True}) for _ in range(5)]
    rig.accepted(rig.bring(bounce(old[0]), old[0].sender))
    rig.wait_until_empty()
    node.command("backup", "save", backup := str(rig.folder / "backup"))
    node.command("seal", "export", key := str(rig.folder / "seal"))
    node.kill()
    shutil.rmtree(node.data)
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes",
        "--seal-key", key)
    node.start()
    new = [rig.sent(shop, meta={"old": False}) for _ in range(5)]
    for mail, content in ((old[0], bounce(old[0])), (old[1], bounce(old[1])),
                          (old[2], bounce(old[2], returned=b"")),
                          (old[3], bounce(old[3], to="other@far.test", returned=b""))):
        rig.accepted(rig.bring(content, mail.sender))
    rig.accepted(rig.bring(complaint(old[4]), COMPLAINTS))
    rig.equal("the events", [(one["event"], one["to"], one["account"], one["meta"]) for one in
                             shop.get("/v1/events?event=bounced,complained")["events"]],
              [("bounced", old[1].recipients[0], "shop", None),
               ("bounced", old[2].recipients[0], "shop", None), ("bounced", None, "shop", None),
               ("complained", old[4].recipients[0], "shop", None)])
    rig.equal("the events of new mail", [rig.late(mail) for mail in new], [[]] * 5)
    rig.equal("entries", entries(shop), [(old[4].recipients[0], "news", "complaint")])
    rig.equal("bounces passed on", len(rig.passed_on(shop)), 2)
    rig.equal("doubts", [one["cause"] for one in rig.kept()], ["unknown_message"] * 2)
    with rig.case("a later account of the name"):
        node.command("account", "delete", "shop", "--yes", "--no-keep-suppressions")
        shop = rig.customer("shop")
        rig.accepted(rig.bring(complaint(new[0]), COMPLAINTS))
        rig.equal("entries and events", (entries(shop), rig.late(new[0])), ([], []))
