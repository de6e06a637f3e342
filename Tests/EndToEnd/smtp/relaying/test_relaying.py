"""Mail goes in and comes out unchanged, and odd addresses and messages are mended on the way."""

import re
import smtplib

from kit.messages import DOMAIN, FIELDS, HELO, MESSAGE, SENDER, STRANGER, TEXT, long_text, message
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

POSTMASTER = "postmaster@client.test"
CRONS_MAIL = (b'From root Mon Jan  5 03:10:00 2026\nFrom: "(Cron Daemon)" <root>\n'
              b"To: admins@db1.corp.internal, b@far.test\nSubject: backup\n\n"
              b"10 %\r20 %\n.profile\n.\n")


def test_sessions(rig: Rig) -> None:
    rig.start()
    client = rig.enter_context(Client(rig.relay.port))
    with rig.case("what EHLO offers"):
        rig.begins(client.greeting, "greeting: 220 relay.test ESMTP")
        client.hello()
        rig.equal("SIZE", client.extensions.pop("SIZE"), ["50000000"])
        rig.equal("the other extensions", sorted(client.extensions), [
            "8BITMIME", "CHUNKING", "DSN", "ENHANCEDSTATUSCODES", "HELP", "PIPELINING", "SMTPUTF8"])
        rig.equal("the codes", [client.say(line).code for line in
                                ("VRFY x", "HELP", "NOOP", "RSET")], [252, 214, 250, 250])
    with rig.case("one Received field is the only change"):
        body = long_text("word", 4_096) + TEXT
        reply = client.submit(message(body=body), to := rig.recipient())
        rig.equal("the reply", str(reply), f".: 250 2.0.0 Ok id={reply.queue_id}")
        rig.has_content(mail := rig.arrived(to), FIELDS, body)
        rig.equal("the envelope", (mail.sender, mail.recipients), (SENDER, [to]))
        rig.contains("Received", mail.values("Received")[0], f"from {HELO} ",
                     f"with ESMTP id {reply.queue_id}")
    with rig.case("100 messages on one connection"):
        recipients = [rig.recipient() for _ in range(100)]
        ids = {client.submit(MESSAGE, to).must_be(250).queue_id for to in recipients}
        rig.equal("distinct ids", sum(bool(re.fullmatch("[0-9A-Za-z-]{1,40}", one))
                                      for one in ids), 100)
        rig.host.wait_for(recipients)
    with rig.case("recipients of two domains"):
        rig.relay.send(*(recipients := ["a@one.test", "b@one.test", "c@two.test"]))
        rig.host.wait_for(recipients)
    with rig.case("three transactions in one packet"):
        recipients = [rig.recipient() for _ in range(3)]
        client.send(b"".join(
            f"MAIL FROM:<{SENDER}>\r\nRCPT TO:<{to}>\r\nBDAT {len(MESSAGE)} LAST\r\n".encode()
            + MESSAGE for to in recipients) + b"NOOP\r\nQUIT\r\n")
        rig.equal("the codes", [client.read().code for _ in range(11)], [250] * 10 + [221])
        rig.check("the end of the session", client.is_closed())
        rig.host.wait_for(recipients)
    with rig.case("a stranger"), Client(rig.relay.port, STRANGER) as stranger:
        rig.begins(stranger.envelope(["b@far.test"]), "RCPT: 5")
        rig.accepted(stranger.say("RCPT TO:<postmaster>"))
        rig.accepted(stranger.say(f"RCPT TO:<b@{DOMAIN}>"))
    rig.wait_until_empty()
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_odd_addresses(rig: Rig) -> None:
    node, long = rig.relay, "bounces+" + "0123456789abcdef" * 12 + "@d.test"
    node.settings["relay"]["default_domain"] = "own.test"
    rig.start()
    node.send(long, "a..b@d.test", "x@d.test.", "x@D.test", sender="root")
    node.command("send", "-f", "cron@localhost", "ops", "ops@localhost", '"j d"@d.test',
                 content="Hello.\n")
    for sender, recipients in (("root@own.test", [long, '"a..b"@d.test', "x@d.test"]),
                               ("cron@own.test", ["ops@own.test", '"j d"@d.test'])):
        rig.expect_mail(*recipients, "a..b@d.test", "j d@d.test")
        mail = rig.arrived(recipients[0])
        rig.equal("the envelope", (mail.sender, mail.recipients), (sender, recipients))
    with rig.case("UTF-8 that the next host cannot take"), Client(node.port) as client:
        client.hello()
        client.say(f"MAIL FROM:<{SENDER}> SMTPUTF8").must_be(250)
        client.say("RCPT TO:<jörg@bücher.test>").must_be(250)
        rig.accepted(client.content(MESSAGE))
        node.wait_for_log("delivery attempt", "jörg@xn--bcher-kva.test", "5.6.7")
        rig.contains("the report", rig.arrived(SENDER).content, "5.6.7")


def test_postmaster(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    with rig.case("the machine's own users get one message"):
        rig.expect_mail("root@localhost", "postmaster@relay.test")
        node.send("root", "root@localhost", "postmaster@relay.test")
        rig.arrived(POSTMASTER)
        rig.wait_until_empty()
        rig.equal("the recipients", [mail.recipients for mail in rig.host.arrivals], [[POSTMASTER]])
    with rig.case("mail waits until the postmaster has a mailbox"):
        rig.host.replies["postmaster@relay.test"] = "550 5.1.1 No such user"
        node.settings["delivery"]["postmaster"] = ""
        node.reload()
        node.send("postmaster", sender="")
        node.wait_for_log("mail for the postmaster waits")
        wait_for("the advice",
                 lambda: "delivery.postmaster leads" in str(node.last_replies("deferred")))
        node.settings["delivery"]["postmaster"] = "ops@far.test"
        node.reload()
        node.retry()
        rig.equal("the recipients", rig.arrived("ops@far.test").recipients, ["ops@far.test"])


def test_two_relays_mend_crons_mail_once(rig: Rig) -> None:
    first, second = rig.relay, rig.add_relay("b")
    first.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{second.port}"
    first.settings["relay"]["default_domain"] = "own.test"
    first.settings["rewrite"] = [{"from": "*@*.corp.internal", "to": "*@own.test"}]
    rig.start()
    with smtplib.SMTP(LOOPBACK, first.port, "db1") as client:
        client.sendmail("root@db1.corp.internal", ["b@far.test"], CRONS_MAIL)
    mail = rig.arrived("b@far.test")
    rig.equal("the sender", mail.sender, "root@own.test")
    rig.equal("the added fields", [field.partition(b":")[0] for field in mail.fields[:4]],
              [b"Received", b"Received", b"Date", b"Message-ID"])
    rig.check("our domain in the id", re.fullmatch(r"<.+@own\.test>", *mail.values("Message-ID")))
    rig.equal("the other fields", mail.fields[4:], [
        b"X-Mailbox-Line: From root Mon Jan  5 03:10:00 2026",
        b'From: "(Cron Daemon)" <root@own.test>', b"To: admins@own.test, b@far.test",
        b"Subject: backup"])
    rig.equal("the body", mail.body, b"10 %\r\n20 %\r\n.profile\r\n.\r\n\r\n")


def test_send_completes_the_header(rig: Rig) -> None:
    rig.start()
    for text in "Subject: hello\n\nHello.\n", "Hello.\n":
        rig.relay.command("send", "-f", SENDER, to := rig.recipient(), content=text)
        mail = rig.arrived(to)
        rig.equal("From and the body", (mail.values("From"), mail.body), ([SENDER], b"Hello.\r\n"))
        rig.check("Date and Message-ID", mail.values("Date") and mail.values("Message-ID"))
