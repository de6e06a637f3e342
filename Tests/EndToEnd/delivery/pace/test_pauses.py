"""Trouble at one host, domain or provider delays only the mail that the trouble concerns.

Retries are an hour apart, so mail that arrives has not waited for one. PauseTests has the rules.
"""

import datetime
import itertools
import threading

import pytest

from delivery.pace.pace_rig import PaceRig
from delivery.pace.test_reactions import LISTED
from delivery.pace.test_source_states import BULK, GOOD, deliveries, send, start
from kit import releases
from kit.messages import SENDER
from kit.next_host import NextHost, Script, Session
from kit.smtp_client import Client
from kit.system import wait_for
from releases.archives import unpack

LIMITED = "451 4.7.650 The mail server has been temporarily rate limited"
OUTSIDE = "550 5.7.51 A partner connector matched the message's recipient domain"


def test_one_tenant(rig: PaceRig) -> None:
    def script(stage: str, session: Session) -> str | None:
        return LISTED if stage == "rcpt" and session.recipient.endswith("@one.test") else None

    provider = rig.provider("mx.big.test", "one.test", "two.test", script=script)
    rig.add("provider", name="big", mx=["mx.big.test"])
    rig.rule("blocked using", "pause 1h")
    node = start(rig)
    rig.send("one.test", 2)
    wait_for("the tenant's name", lambda: "one.test at big blocks" in node.notes("source_blocked"))
    provider.wait_for(rig.send("two.test", 5))
    late = send(rig, node, "one.test")
    wait_for("the mail to wait untried", lambda: ([late], "provider_paused", 0) in [
        (one["recipients"], one["cause"], one["attempts"]) for one in deliveries(node)])
    rig.equal("refusals", len(provider.refusals), 2)


@pytest.mark.parametrize("stage", ["connect", "rcpt"])
def test_one_more_host(rig: PaceRig, stage: str) -> None:
    hosts = [rig.provider(f"mx{number}.firm.test") for number in range(3)]
    rig.dns.put("firm.test", "MX", *(f"{number} mx{number}.firm.test." for number in range(3)))
    rig.serving["firm.test"] = hosts
    for host in hosts[:2]:
        host.script = lambda now, _: LIMITED if now == stage else None
    node = start(rig)
    first = send(rig, node, "firm.test")
    wait_for("the deferral", lambda: first in node.last_replies("deferred"))
    hosts[2].wait_for([send(rig, node, "firm.test")])
    rig.equal("refusals by each host", [len(host.refusals) for host in hosts], [1, 1, 0])


def start_with_backup(rig: PaceRig, backup_script: Script) -> NextHost:
    """Returns the primary MX host."""
    hosts = [rig.provider("mx1.firm.test"), rig.provider("mx2.firm.test", script=backup_script)]
    rig.dns.put("firm.test", "MX", "10 mx1.firm.test.", "20 mx2.firm.test.")
    rig.serving["firm.test"] = hosts
    start(rig)
    return hosts[0]


@pytest.mark.parametrize(("first", "second"), [
    (LIMITED, "550 5.1.1 User unknown"), (LIMITED, "554 5.7.1 Relay access denied"),
    ("451 4.3.0 Temporary lookup failure", "554 5.7.1 Relay access denied")])
def test_misconfigured_backup(rig: PaceRig, first: str, second: str) -> None:
    primary = start_with_backup(rig, lambda stage, _: second if stage == "rcpt" else None)
    primary.script = lambda stage, _: first if stage == "mail" else None
    early = send(rig, rig.relay, "firm.test")
    wait_for("the deferral", lambda: rig.relay.last_replies("deferred").get(early) == first)
    primary.script = lambda *_: None
    primary.wait_for([send(rig, rig.relay, "firm.test")])
    wait_for("the deferred mail", lambda: rig.relay.retry() or early in primary.mails)
    rig.no_reports()


def hang(rig: PaceRig) -> Script:
    end = threading.Event()
    rig.callback(end.set)
    return lambda *_: end.wait(600) and None


def test_silent_tenant(rig: PaceRig) -> None:
    rig.provider("one.big.test", "one.test", script=hang(rig))
    sound = rig.provider("two.big.test", "two.test")
    rig.add("provider", name="big", mx=["*.big.test"], rate="120/m")
    start(rig)
    rig.send("one.test", 3)
    sound.wait_for(rig.send("two.test", 2))


def test_occasional_deferrals(rig: PaceRig) -> None:
    attempts = itertools.count(1)
    provider = rig.provider("mx.big.test", "big.test", script=lambda stage, _: (
        LIMITED if stage == "mail" and next(attempts) % 10 == 0 else None))
    rig.add("provider", name="big", domains=["big.test"], rate="600/m")
    node = start(rig)

    def rate() -> int:
        return node.ask("why big")["sources"][0]["messages_per_hour"]["allowed"]

    rig.send("big.test", 99)
    wait_for("the note", lambda: "is slowed to" in node.notes("learnt_rate"))
    wait_for("nine messages in ten", lambda: len(provider.mails) == 90)
    rig.check("at least half of the rate", 18_000 <= rate() < 36_000, rate())
    node.command("provider", "resume", "big")
    rig.equal("the rate after resume", rate(), 36_000)


def test_warm_up_reserve(rig: PaceRig) -> None:
    provider = rig.provider("mx.big.test", "big.test")
    rig.add("provider", name="big", domains=["big.test"])
    rig.add("pool", name="default", addresses=[GOOD], warm_up_daily=[20],
            warm_up=datetime.datetime.now(datetime.UTC).date().isoformat())
    node = start(rig)
    news = [send(rig, node, "big.test", header=BULK) for _ in range(25)]
    wait_for("the note", lambda: "transactional mail" in node.notes("warm_up"))
    provider.wait_for(rig.send("big.test", 2))
    rig.equal("newsletters that have left", len(provider.mails.keys() & news), 18)


def test_reserve_ends_with_the_warm_up(rig: PaceRig) -> None:
    provider = rig.provider("mx.big.test", "big.test")
    rig.add("provider", name="big", domains=["big.test"])
    rig.add("pool", name="default", addresses=[GOOD], warm_up_daily=[20],
            warm_up=datetime.datetime.now(datetime.UTC).date().isoformat())
    node = start(rig)
    news = [send(rig, node, "big.test", header=BULK) for _ in range(25)]
    wait_for("the note", lambda: "transactional mail" in node.notes("warm_up"))
    news += [send(rig, node, "big.test", header=BULK) for _ in range(150)]
    node.settings["pool"] = [{"name": "default", "addresses": [GOOD]}]
    node.reload()
    provider.wait_for(news)


def test_slow_providers_leave_leases(rig: PaceRig) -> None:
    slow = [f"slow{number}.test" for number in range(16)]
    provider = rig.provider("mx.any.test", "quick.test", *slow)
    for number, domain in enumerate(slow):
        rig.add("provider", name=f"slow{number}", domains=[domain], rate="1/h")
    start(rig)
    rig.spread(slow, 150)
    provider.wait_for(rig.send("quick.test", 50))


def test_mailbox_server_refuses_us(rig: PaceRig) -> None:
    def script(stage: str, session: Session) -> str | None:
        if stage != "rcpt":
            return None
        return "550 Mailbox unavailable" if "nobody" in session.recipient else OUTSIDE

    server, node = rig.provider("mx.inside.test", script=script), rig.relay
    node.settings["relay"] = {"allow": ["127.0.0.1/32"], "domains": ["checked.test", "plain.test"]}
    route = {"via": f"smtp://{server.address}:{rig.port}", "tls": "none"}
    node.settings["route"] = [route | {"domains": ["checked.test"]},
                              route | {"domains": ["plain.test"], "verify": "none"}]
    start(rig)
    for to, kind in (("ann@checked.test", 4), ("nobody@checked.test", 5), ("ann@plain.test", 2)):
        with Client(node.port, "127.0.0.9") as smtp:
            reply = smtp.submit(b"Subject: Hello\r\n\r\n", to)
            rig.equal(f"the kind of reply for {to}", reply.code // 100, kind)
    wait_for("a deferral", lambda: node.last_replies("deferred").get("ann@plain.test") == OUTSIDE)


def test_forged_senders_are_no_outage(rig: PaceRig) -> None:
    refusal = "550 5.1.8 Sender address rejected: Domain not found"
    server, node = rig.provider(
        "mx.inside.test", script=lambda stage, _: refusal if stage == "rcpt" else None), rig.relay
    node.settings["relay"] = {"allow": ["127.0.0.1/32"], "domains": ["own.test"]}
    node.settings["route"] = [{"domains": ["own.test"], "verify": "none", "tls": "none",
                               "via": f"smtp://{server.address}:{rig.port}"}]
    rig.expect_mail(SENDER)
    start(rig)
    for number in range(4):
        with Client(node.port, "127.0.0.9") as smtp:
            smtp.submit(b"Subject: Offer\r\n\r\n", f"u{number}@own.test").must_be(250)
        node.wait_for_event(to=f"u{number}@own.test", event="failed")
    rig.equal("the problems of the host", node.notes("host_unusable"), "")


def test_smart_host_refuses_the_sender_of_incoming_mail(rig: PaceRig) -> None:
    """Unlike a mailbox server, a smart host may mean that our account may not use the sender."""
    refusal = "550 5.1.8 Sender address rejected: Domain not found"
    server, node = rig.provider(
        "smart.test", script=lambda stage, _: refusal if stage == "rcpt" else None), rig.relay
    node.settings["relay"] = {"allow": ["127.0.0.1/32"], "domains": ["own.test"]}
    node.settings["route"] = [{"domains": ["*"], "verify": "none", "tls": "none",
                               "via": f"smtp://{server.address}:{rig.port}"}]
    start(rig)
    with Client(node.port, "127.0.0.9") as smtp:
        smtp.submit(b"Subject: Hello\r\n\r\n", "ann@own.test").must_be(250)
    wait_for("the deferral", lambda: node.last_replies("deferred").get("ann@own.test") == refusal)


@pytest.mark.release("0.7.0")
@pytest.mark.parametrize("is_upgrade", [True, False])
def test_both_releases_obey_a_block(rig: PaceRig, is_upgrade: bool) -> None:
    provider = rig.provider("mx.big.test", "big.test",
                            script=lambda stage, _: LISTED if stage == "rcpt" else None)
    rig.add("provider", name="big", domains=["big.test"])
    rig.rule("blocked using", "pause 1h")
    programs = [releases.program("0.7.0"), rig.program]
    first, second = programs if is_upgrade else programs[::-1]
    # Only a cluster that the earlier release has created can go back to it.
    rig.relay.program = programs[0]
    node = start(rig)
    node.stop()
    node.program = first
    node.start()
    rig.send("big.test", 2)
    wait_for("the block", lambda: node.notes("source_blocked"))
    node.program = second
    node.restart()
    late = send(rig, node, "big.test")
    wait_for("the mail to wait", lambda: late in node.last_replies("deferred"))
    rig.equal("refusals", len(provider.refusals), 2)
    provider.script = lambda *_: None
    node.command("provider", "resume", "big")
    provider.wait_for([late])


def test_stored_block(rig: PaceRig) -> None:
    """The archive has a block of one hour at the provider big."""
    provider = rig.provider("mx.big.test", "big.test")
    rig.add("provider", name="big", domains=["big.test"])
    rig.rule("blocked using", "pause 1h")
    unpack(rig, "0.6.0-node")
    node = start(rig)
    late = send(rig, node, "big.test")
    wait_for("the mail to wait", lambda: late in node.last_replies("deferred"))
    rig.equal("the connections", provider.sessions, [])
    node.command("provider", "resume", "big")
    provider.wait_for([late])
