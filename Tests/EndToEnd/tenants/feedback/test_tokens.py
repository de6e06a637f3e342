"""Which mail gets a token and a return address, and what a token can do."""

import itertools
import threading

from kit.certificates import Certificate
from kit.messages import DOMAIN, MESSAGE, STRANGER, long_text
from kit.next_host import Mail, Session
from kit.node import Table
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for, write_secret
from tenants.feedback.marks_rig import RETURN_DOMAIN, ROUTED, MarksRig, link, return_domain, values

ALIGNED = "From: Ann <ann@www.relay.test>"


def test_envelopes(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["copy"] = [{"bcc": [f"archive@{ROUTED}"], "from": ["copied@shop.test"]}]
    rig.start()
    shop = rig.customer()
    with rig.case("several recipients"):
        readers = [rig.reader() for _ in range(5)]
        rig.post(shop, *readers)
        mails = [rig.arrived(to) for to in readers]
        rig.equal("the transactions", [m.recipients for m in mails], [[to] for to in readers])
        rig.equal("the domains", {return_domain(mail) for mail in mails}, {RETURN_DOMAIN})
        rig.equal("different senders", len({mail.sender for mail in mails}), 5)
        rig.equal("Feedback-ID", values(mails[0], "Feedback-ID"), ["shop/-:shop:other:posthouse"])
        rig.check("a signature for it", all("feedback-id" in rig.signed(mail) for mail in mails))
        rig.equal("signatures that were made", node.metric("dkim_signatures_total"), 1)
        rig.equal("the events' sender", set(rig.told("accepted", "from")), {("ann@shop.test",)})
    with rig.case("without a signature"):
        for header, body in [(ALIGNED, "Hi."), (ALIGNED, long_text("big", 1_500_000).decode()),
                             ("X: y\r\nFROM :\r\n Ann\r\n <ann@Relay.Test>", "From: a@b.test")]:
            mail = rig.submit(header, "app@client.test", body=body)
            rig.equal(f"the domain for {header!r}", return_domain(mail), RETURN_DOMAIN)
    node.command("account", "update", "shop", "--no-replace-sender")
    opted_out = rig.send(shop)
    node.command("account", "update", "shop", "--replace-sender")
    node.ask("domain add own.test --verified")
    node.settings["dkim"] = {"own": "own.test"}
    node.reload()
    unaligned = rig.submit("From: ann@other.test", "app@client.test")
    rig.check("the relay's signature", "d=own.test;" in values(unaligned, "DKIM-Signature")[0])
    for name, mail, sender in [
        ("an opt-out", opted_out, "ann@shop.test"),
        ("nothing aligns", unaligned, "app@client.test"),
        ("two authors", rig.submit(f"{ALIGNED}, b@other.test", "a@client.test"), "a@client.test"),
        ("an empty sender", rig.submit(ALIGNED, ""), ""),
        ("a route", rig.send(shop, rig.reader(ROUTED)), "ann@shop.test"),
        ("a stated path", rig.send(shop, return_path="back@shop.test"), "back@shop.test"),
    ]:
        rig.equal(f"{name}: sender and tokens",
                  (mail.sender, len(values(mail, "Posthouse-Token"))), (sender, 1))
    with rig.case("the operator's copy"):
        rig.send(shop, list="news", **{"from": "copied@shop.test"})
        copy = rig.arrived(f"archive@{ROUTED}")
        rig.equal("its marks", values(copy, "Posthouse-Token") + values(copy, "List-Unsubscribe"),
                  [])
        rig.check("a valid signature", rig.signed(copy))
    with rig.case("a second attempt"):
        senders: list[str] = []
        rig.host.script = lambda stage, session: (
            senders.append(session.sender) or "451 4.2.0 Greylisted" if stage == "rcpt" else None)
        rig.post(shop, to := rig.reader())
        wait_for("the deferral", lambda: node.last_replies("deferred"))
        rig.host.script = lambda *_: None
        node.retry()
        rig.equal("its sender", rig.arrived(to).sender, senders[0])
    with rig.case("a refusal"):
        rig.host.replies[to := rig.reader()] = "550 5.1.1 No such user"
        rig.post(shop, to)
        rig.equal("tokens of the report", values(rig.arrived("ann@shop.test"), "Posthouse-Token"),
                  [])
    unchanged(rig)


def unchanged(rig: MarksRig) -> None:
    for name, source in (("a stranger", STRANGER), ("without [feedback]", "127.0.0.1")):
        with rig.case(name), Client(rig.relay.port, source) as client:
            both = [rig.reader(DOMAIN), rig.reader(DOMAIN)]
            rig.claimed.update(both)
            rig.accepted(client.submit(MESSAGE, *both))
            rig.has_content(rig.arrived(both[0]))
            rig.equal("the transaction", rig.arrived(both[0]).recipients, both)
        rig.relay.settings.pop("feedback", None)
        rig.relay.settings.pop("dkim", None)
        rig.relay.reload()


def test_own_domain(rig: MarksRig) -> None:
    rig.start()
    shop, name = rig.customer(), "ph-bounces.shop.test"

    def record() -> Table:
        domain = shop.request("/v1/domains/shop.test/verify", method="POST").json
        return next(one for one in domain["records"] if one["purpose"] == "return_path")

    asked = record()
    rig.equal("the record", [asked[member] for member in ("name", "type", "value", "dns")],
              [name, "CNAME", RETURN_DOMAIN, "missing"])
    rig.dns.put(name, "CNAME", "elsewhere.test.")
    rig.equal("another target", record()["dns"], "differs")
    rig.equal("the domain meanwhile", return_domain(rig.send(shop)), RETURN_DOMAIN)
    printed = rig.relay.command("domain", "add", "shop.test", "--account", "shop")
    rig.dns.publish(next(line for line in printed.splitlines() if "CNAME" in line))
    rig.equal("the printed record", record()["state"], "active")
    mail = rig.send(shop, **{"from": "ann@mail.shop.test"})
    rig.equal("the domain of a subdomain's mail", return_domain(mail), name)
    rig.accepted(rig.bounce(mail.sender, mail.recipients[0]))
    rig.equal("its bounce", rig.told("late_bounce", "to"), [(mail.recipients[0],)])
    rig.arrived("ann@mail.shop.test")
    stray = rig.submit("From: ann@shop.test", "app@client.test")
    rig.equal("the sender of mail that is not the account's", stray.sender, "app@client.test")
    del rig.dns.records[name]
    rig.equal("after its removal", (record()["dns"], return_domain(rig.send(shop))),
              ("missing", RETURN_DOMAIN))


def test_forgotten(rig: MarksRig) -> None:
    """A token alone decides, since there is no history to look in."""
    node = rig.relay
    node.settings["history"] = {"enabled": False}
    rig.start()
    shop, rival = rig.customer(), rig.customer("rival")
    with rig.case("a brought token"):
        theirs = rig.send(rival, list="news")
        brought = values(theirs, "Posthouse-Token")[0]
        ours = rig.send(shop, list="offers", headers={"Posthouse-Token": brought})
        rig.equal("the tokens", len(values(ours, "Posthouse-Token")), 2)
        rig.accepted(rig.complain(ours))
        rig.equal("the entries", (rig.entries(shop), rig.entries(rival)),
                  ([(ours.recipients[0], "offers", "complaint")], []))
    with rig.case("the sender"):
        mail = rig.send(shop)
        rig.accepted(rig.bounce(mail.sender.upper(), mail.recipients[0], mail.content))
        rig.arrived("ann@shop.test")
    with rig.case("damaged tokens"):
        local, _, domain = mail.sender.partition("@")
        for damaged in (local[:-1], local[:-8], local + "a", local[:9] + "a7" + local[11:]):
            rig.begins(rig.bounce(f"{damaged}@{domain}", mail.recipients[0]), "RCPT: 5")
    with rig.case("a later account of the name"):
        node.command("account", "delete", "rival", "--yes")
        wait_for("the name", lambda: node.run("account", "create", "rival").returncode == 0)
        successor = rig.customer("rival")
        rig.complain(theirs)
        rig.equal("its link", rig.click(values(theirs, "List-Unsubscribe")[0][1:-1]).status, 410)
        rig.equal("its entries", rig.entries(successor), [])
    with rig.case("mail that has waited"):
        node.settings["feedback"]["token_lifetime"] = "8s"
        node.reload()
        node.command("account", "pause", "shop")
        rig.post(shop, to := rig.reader())
        early = rig.submit(ALIGNED, "app@client.test").sender
        wait_for("a token's end", lambda: offer(rig, early) == 5)
        node.command("account", "resume", "shop")
        rig.equal("its token", offer(rig, rig.arrived(to).sender), 2)


def test_rotated(rig: MarksRig) -> None:
    """A new secret ends the tokens of earlier mail, and its links only on request."""
    node = rig.relay
    node.settings["history"] = {"enabled": False}
    rig.start()
    shop = rig.customer()
    old = rig.send(shop, list="news")
    rig.equal("without --yes", (node.run("bounce", "rotate").returncode, offer(rig, old.sender)),
              (77, 2))
    rig.check("that no account may", shop.request("/v1/feedback/rotate", {}).status in (403, 404))
    node.command("bounce", "rotate", "--yes")
    node.stop()
    node.start()
    rig.equal("the old token", offer(rig, old.sender), 5)
    rig.accepted(rig.complain(old))
    rig.equal("its complaint", rig.entries(shop), [])
    rig.equal("the old link", rig.click(link(old)).status, 200)
    new = rig.send(shop, list="news")
    rig.accepted(rig.bounce(new.sender, new.recipients[0], new.content))
    rig.arrived("ann@shop.test")
    node.command("bounce", "rotate", "--links", "--yes")
    links = [link(mail) for mail in (old, new, rig.send(shop, list="news"))]
    rig.equal("the links", [rig.click(url).status for url in links], [404, 404, 200])
    rig.equal("audit entries", node.command("audit").count("secret of tokens replaced"), 2)


def test_feedback_id(rig: MarksRig) -> None:
    """A customer cannot write another's Feedback-ID. The operator's clients keep their own."""
    pem = write_secret(rig.folder / "smtp.pem", Certificate("relay.test").pem())
    port = rig.relay.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)
    rig.start()
    shop, own = rig.customer(), "rival/news:rival:list:posthouse"

    def by_smtp() -> Mail:
        content = f"From: ann@shop.test\r\nfeedback-id :\r\n {own}\r\n\r\nHi.\r\n".encode()
        with Client(port) as client:
            client.sign_in(shop.id, shop.secret)
            rig.accepted(client.submit(content, to := rig.reader(), sender="ann@shop.test"))
        return rig.arrived(to)

    mail = rig.send(shop, list="news", headers={"Feedback-ID": own})
    rig.equal("by HTTP", values(mail, "Feedback-ID"), ["shop/news:shop:list:posthouse"])
    rig.check("its signature", "feedback-id" in rig.signed(mail))
    mail = by_smtp()
    rig.equal("by SMTP", (values(mail, "Feedback-ID"), b"rival" in mail.content),
              (["shop/-:shop:other:posthouse"], False))
    mail = rig.submit(f"{ALIGNED}\r\nFeedback-ID: {own}", "app@client.test")
    rig.equal("of the operator's client", values(mail, "Feedback-ID"), [own])
    del rig.relay.settings["feedback"]
    rig.relay.reload()
    mail = rig.send(shop, headers={"Feedback-ID": own})
    rig.equal("without [feedback]", values(mail, "Feedback-ID"), [own])


def offer(rig: MarksRig, address: str) -> int:
    """The class of the reply to RCPT."""
    with Client(rig.relay.port, STRANGER) as client:
        return client.envelope([address], sender="").code // 100


def test_paced(rig: MarksRig) -> None:
    """Each copy counts as a message for the site's rate."""
    rig.relay.settings["provider"] = [{"name": "far", "domains": ["far.test"], "rate": "4/s"}]
    rig.start()
    readers = [rig.reader() for _ in range(17)]
    rig.post(rig.customer(), *readers)
    times = sorted(rig.arrived(to).time for to in readers)
    rig.check("three seconds for 17 copies", times[-1] - times[0] > 3, times[-1] - times[0])
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_killed(rig: MarksRig) -> None:
    """A kill in the middle of a lease repeats only the transaction that was under way."""
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    dots, is_stuck, is_over = itertools.count(1), threading.Event(), threading.Event()

    def script(stage: str, _: Session) -> None:
        if stage == "dot" and next(dots) == 21:
            is_stuck.set()
            is_over.wait(PATIENCE_SECONDS)

    rig.host.script = script
    readers = [rig.reader() for _ in range(40)]
    rig.claimed.update(readers)
    rig.post(rig.customer(), *readers, list="news")
    rig.check("the 21st copy", is_stuck.wait(PATIENCE_SECONDS))
    wait_for("20 outcomes", lambda: len(rig.told("delivered", "to")) == 20)
    rig.relay.kill()
    is_over.set()
    rig.relay.start()
    rig.host.wait_for(readers)
    rig.wait_until_empty()
    twice = [mail for mail in rig.host.arrivals if rig.host.copies[mail.recipients[0]] > 1]
    rig.equal("duplicates", rig.host.duplicates, 1)
    rig.equal("their forms", len({(mail.sender, mail.content) for mail in twice}), 1)
