"""Incoming mail causes no backscatter, pauses only itself, and has its own statistics."""

import socket
import threading

from delivery.pace.pace_rig import PaceRig
from kit.messages import DOMAIN, SENDER, STRANGER, message
from kit.next_host import NextHost, Session
from kit.node import Node
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

SPAM = b"Buy our watches."
LISTED = "554 5.7.1 Service unavailable; Client host [127.0.0.1] blocked using zen.spamhaus.org"
POSTMASTER = "postmaster@client.test"
PRIVATE = f"private@{DOMAIN}"


class GatewayRig(PaceRig):
    """The relay is the MX of DOMAIN, whose mailboxes are on the host `inside`."""

    def prepare(self) -> None:
        super().prepare()
        self.inside = NextHost()
        self.callback(self.inside.close)
        self.tables["alias"] = [
            {"match": f"sales@{DOMAIN}", "to": [PRIVATE]},
            {"match": "*@forward.test", "to": ["*@big.test"], "allow_outside": True}]

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["relay"] = {"allow": [LOOPBACK], "domains": [DOMAIN, "forward.test"]}
        relay.settings["route"] = [{
            "domains": [DOMAIN], "via": f"smtp://{LOOPBACK}:{self.inside.port}", "tls": "none",
            "verify": "none"}]
        relay.settings["delivery"]["delay_notice"] = "2s"

    def receive(self, sender: str, to: str, client: str = STRANGER) -> str:
        with Client(self.relay.port, client) as smtp:
            reply = smtp.submit(message(body=SPAM + b"\r\n"), to, sender=sender)
        return reply.must_be(250).queue_id


def test_no_backscatter(rig: GatewayRig) -> None:
    victims = rig.provider("mx.victim.test", "victim.test")
    victims.replies["gone@victim.test"] = "550 5.1.1 No such user"
    rig.inside.replies[PRIVATE] = f"451 4.3.0 <{PRIVATE}> is busy"
    rig.start()
    own = rig.relay.send(PRIVATE, body="An invoice.")
    spam = rig.receive("forged@victim.test", f"sales@{DOMAIN}")
    rig.receive("gone@victim.test", f"sales@{DOMAIN}")
    rig.home.wait_for([SENDER])
    # The third deferral comes well after the time of the delay notice.
    wait_for("three deferrals", lambda: len(rig.relay.events(id=spam, event="deferred")) >= 3)
    rig.inside.replies[PRIVATE] = f"550 5.2.1 <{PRIVATE}> is closed"
    victims.wait_for(["forged@victim.test"])
    lost = rig.relay.wait_for_event(to="gone@victim.test", event="returned")
    rig.wait_until_empty()

    rig.equal("reports to the forged sender", len(victims.arrivals), 1)
    bounce = victims.arrivals[0].content
    rig.check("a bounce for the alias", b"Action: failed" in bounce and b"sales@" in bounce, bounce)
    for words in (b"Subject: Undeliverable\r\n", b"Message-ID: <1@client.test>", b"5.2.1"):
        rig.check(f"{words!r} in the bounce", words in bounce, bounce)
    rig.check("no text of the sender", b"X-Tag" not in bounce and b"Folded" not in bounce, bounce)
    rig.check("no content and no target", SPAM not in bounce and b"private" not in bounce, bounce)
    reports = b"".join(mail.content for mail in rig.home.arrivals)
    rig.check("an own client gets both", b"Action: delayed" in reports and b"An invoice" in reports)
    rig.check("nothing for the postmaster", POSTMASTER not in rig.home.mails)

    rig.check("the lost bounce is an event", lost["incoming"] and lost["is_report"], lost)
    marks = {(event["incoming"], event["stream"]) for event in rig.relay.events(id=spam)}
    rig.equal("incoming events", marks, {(True, "transactional")})
    rig.equal("own events", {event["incoming"] for event in rig.relay.events(id=own)}, {False})
    stats = rig.relay.ask("stats")
    own_stats = rig.relay.ask("stats --no-incoming")["total"]
    failures = [row["returned"] for row in (stats["total"], stats["incoming"], own_stats)]
    rig.equal("all, incoming and own failures", failures, [4, 3, 1])
    rig.check("bad mailboxes of incoming mail", stats["incoming"]["bad_mailboxes"] > 0, stats)
    for member in ("answered", "bad_mailboxes", "bad_mailbox_rate"):
        rig.equal(f"{member} of all mail", stats["total"][member], own_stats[member])
    rows = rig.relay.ask("stats --incoming --by domain")["rows"]
    rig.equal("incoming failures", {row["name"]: row["returned"] for row in rows},
              {"victim.test": 2, "(reports)": 1})


def test_no_success_report(rig: GatewayRig) -> None:
    victims = rig.provider("mx.victim.test", "victim.test")
    rig.start()
    for client, sender in ((STRANGER, "forged@victim.test"), (LOOPBACK, SENDER)):
        with Client(rig.relay.port, client) as smtp:
            smtp.envelope([], sender).must_be(250)
            smtp.say(f"RCPT TO:<{PRIVATE}> NOTIFY=SUCCESS").must_be(250)
            queue_id = smtp.content(message()).must_be(250).queue_id
        rig.relay.wait_for_event(id=queue_id, to=PRIVATE, event="delivered")
    rig.inside.wait_for([PRIVATE])
    rig.home.wait_for([SENDER])
    rig.wait_until_empty()
    rig.equal("reports to the forged sender", len(victims.arrivals), 0)


def test_own_mail_goes_on(rig: GatewayRig) -> None:
    """A provider refuses forwarded spam of several strangers, and seems to block our address."""
    def refuse_spam(stage: str, session: Session) -> str | None:
        return LISTED if stage == "dot" and SPAM in session.content else None

    provider = rig.provider("mx.big.test", "big.test", script=refuse_spam)
    rig.add("provider", name="big", domains=["big.test"])
    rig.rule("blocked using", "pause 1h")
    rig.start()
    for number in range(2):
        spam = rig.receive(f"s{number}@spam.test", f"r{number}@forward.test",
                           f"127.0.{number + 8}.1")
        rig.relay.wait_for_event(id=spam, event="deferred")
    provider.wait_for(rig.send("big.test"))

    rig.receive("s@spam.test", "late@forward.test")
    reply = wait_for("the deferral",
                     lambda: rig.relay.last_replies("deferred").get("late@big.test"))
    rig.check("incoming mail waits", "not tried" in reply, reply)


def test_hanging_up_suspends_nothing(rig: GatewayRig) -> None:
    """A provider closes one connection after another on forwarded spam, while more spam waits."""
    is_queued = threading.Event()

    def hang_up(stage: str, session: Session) -> str | None:
        is_queued.wait(120)
        if stage != "dot" or SPAM not in session.content:
            return None
        session.connection.shutdown(socket.SHUT_RDWR)
        return "451 4.3.0 This reply never arrives"

    provider = rig.provider("mx.big.test", "big.test", script=hang_up)
    rig.add("provider", name="big", domains=["big.test"], connections=1)
    rig.start()
    spams = [rig.receive("s@spam.test", f"r{number}@forward.test") for number in range(8)]
    is_queued.set()
    for spam in spams:
        rig.relay.wait_for_event(id=spam, event="deferred")
    provider.wait_for(rig.send("big.test"))
    rig.equal("suspensions", rig.relay.logged("destination suspended"), [])


def test_limit_on_connections_pauses_nothing(rig: GatewayRig) -> None:
    """A provider that allows one connection answers forwarded spam by asking for fewer."""
    def refuse_spam(stage: str, session: Session) -> str | None:
        is_spam = stage == "dot" and SPAM in session.content
        return "451 4.7.0 Too many concurrent connections from your address" if is_spam else None

    provider = rig.provider("mx.big.test", "big.test", script=refuse_spam)
    rig.add("provider", name="big", domains=["big.test"], connections=1)
    rig.start()
    for number in range(2):
        spam = rig.receive("s@spam.test", f"r{number}@forward.test")
        event = rig.relay.wait_for_event(id=spam, event="deferred")
        rig.equal("the class of the reply", event["class"], "rate_limited")
    provider.wait_for(rig.send("big.test"))
    rig.equal("reactions for all mail", rig.relay.logged("a site asks us to send less"), [])


def test_utf8_subject_reaches_a_server_without_smtputf8(rig: GatewayRig) -> None:
    rig.start()
    with Client(rig.relay.port, STRANGER) as client:
        client.hello()
        client.say(f"MAIL FROM:<{SENDER}> SMTPUTF8").must_be(250)
        client.say(f"RCPT TO:<{PRIVATE}>").must_be(250)
        client.say("DATA").must_be(354)
        client.say("Subject: Grüße\r\n\r\n.").must_be(250)
    assert "Subject: Grüße".encode() in rig.inside.mail_for(PRIVATE).fields
