"""Checks that mail avoids an address which providers refuse or an operator has paused.

Retries are an hour apart, so mail that arrives has not waited for one. ThrottleTests has the rules.
"""

import threading
import time

from delivery.pace.pace_rig import PaceRig
from kit.messages import SENDER
from kit.next_host import NextHost, Session
from kit.node import Node, Table, toml
from kit.system import run, wait_for

SOURCES = {"a": "127.0.0.31", "b": "127.0.0.32", "c": "127.0.0.33"}
BAD, GOOD = "127.0.0.41", "127.0.0.42"
NOT_IN_SPF = "550 5.7.23 The message was rejected because of an SPF violation"
LISTED = f"554 5.7.1 Client host [{BAD}] blocked using zen.spamhaus.org"
BULK = "Subject: News\r\nPosthouse-Stream: bulk"


def start(rig: PaceRig) -> Node:
    for relay in rig.relays:
        relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    return rig.relay


def send(rig: PaceRig, relay: Node, domain: str, **message: str) -> str:
    recipient = rig.recipient(domain)
    for provider in rig.serving[domain]:
        provider.expected.add(recipient)
    relay.send(recipient, **message)
    return recipient


def refuse_listed(stage: str, session: Session) -> str | None:
    return LISTED if stage == "rcpt" and session.source == BAD else None


def source_of(provider: NextHost, recipient: str) -> str:
    return provider.mail_for(recipient).session.source


def listed(relay: Node, source: str) -> Table:
    return next(one for one in relay.ask("source list")["sources"] if one["source"] == source)


def deliveries(relay: Node) -> list[Table]:
    return [delivery for message in relay.get("/v1/queue?limit=1000")["messages"]
            for delivery in message["deliveries"]]


def test_node_outside_spf(rig: PaceRig) -> None:
    is_fixed = threading.Event()

    def script(stage: str, session: Session) -> str | None:
        is_outside = session.source == SOURCES["c"] and session.sender == SENDER
        return NOT_IN_SPF if stage == "rcpt" and is_outside and not is_fixed.is_set() else None

    rig.cluster()
    domains = ["one.test", "two.test", "three.test"]
    provider = rig.provider("mx.strict.test", *domains, script=script)
    for relay in rig.relays:
        relay.settings["delivery"]["source"] = [SOURCES[relay.name]]
    a = start(rig)
    _, b, c = rig.relays
    burst = [rig.recipient(domains[number % 3]) for number in range(300)]
    rig.submit([[to] for to in burst])
    provider.wait_for(burst)
    rig.no_reports()
    rig.figures.append(f"{len(provider.refusals)} of 300 messages were refused, and none bounced")
    warning = wait_for("the warning", lambda: a.notes("source_refused"))
    rig.equal("warnings about the node:", warning.count(f"{SOURCES['c']} of node c"), 1)
    rig.equal("alerts about the sender's domain:", a.notes("site_alert"), "")
    rig.check("the remedy", "SPF record of client.test" in b.run("cluster", "problems").stdout)
    wait_for("another sender domain to use the address", lambda: source_of(
        provider, send(rig, c, "one.test", sender="app@other.test")) == SOURCES["c"])
    is_fixed.set()
    b.command("source", "resume", SOURCES["c"])
    wait_for("the resumed address to send",
             lambda: source_of(provider, send(rig, c, "one.test")) == SOURCES["c"])

    # The queue knows new mail only by its domain, so a node must tell the leader the provider.
    for name in "ab":
        b.command("source", "pause", SOURCES[name], "--provider", "three.test")
    wait_for("the pauses on a", lambda: listed(a, SOURCES["b"])["state"] == "limited")
    rig.equal("the only address that is left:",
              {source_of(provider, send(rig, a, domain)) for domain in domains}, {SOURCES["c"]})
    for name in "ab":
        b.command("source", "resume", SOURCES[name], "--provider", "three.test")

    b.command("source", "pause", SOURCES["c"])
    leader = rig.leader()
    leader.kill()
    leader.start()
    c.restart()
    rig.equal("the state after an election and a restart:", listed(c, SOURCES["c"])["state"],
              "paused")
    later = [send(rig, c, "two.test", sender="app@other.test") for _ in range(10)]
    rig.check("no mail from the paused address",
              SOURCES["c"] not in {source_of(provider, to) for to in later})


def test_listed_address_of_a_pool(rig: PaceRig) -> None:
    domains = [f"firm{number}.test" for number in range(200)]
    provider = rig.provider("mx.firms.test", script=refuse_listed)
    # Domains with the same MX host would be one provider.
    for domain in domains:
        rig.serving[domain] = [provider]
        rig.dns.put(domain, "MX", f"10 mx.{domain}.")
        rig.dns.put(f"mx.{domain}", "A", provider.address)
    rig.add("pool", name="default", addresses=[BAD, GOOD])
    node, unused = start(rig), iter(domains)

    def is_refused(**message: str) -> str | None:
        to = send(rig, node, next(unused), **message)
        wait_for("an attempt", lambda: node.attempts(to), 0.02)
        return to if any(to in event.recipients for event in provider.refusals) else None

    urgent = wait_for("transactional mail to be refused", is_refused)
    rig.equal("its second address:", source_of(provider, urgent), GOOD)
    bulk = [wait_for("bulk mail to be refused", lambda: is_refused(header=BULK)) for _ in range(2)]
    warning = wait_for("the warning", lambda: node.notes("source_refused"))
    rig.check("the address and the list", BAD in warning and "spamhaus" in warning, warning)
    provider.wait_for([send(rig, node, next(unused), header=BULK) for _ in range(20)])
    rig.equal("refusals:", len(provider.refusals), 3)
    node.retry()
    wait_for("the retries of the bulk mail", lambda: len(provider.refusals) == 5)
    rig.equal("bulk mail that has moved by itself:", set(bulk) & set(provider.mails), set())
    wait_for("their deferrals", lambda: len(node.last_replies("deferred")) == 2)
    node.command("source", "pause", BAD)
    node.retry()
    rig.equal("its address after a pause:", {source_of(provider, to) for to in bulk}, {GOOD})


def test_probes_strand_nothing(rig: PaceRig) -> None:
    def script(stage: str, session: Session) -> str | None:
        # Meanwhile, connections from GOOD become ready. They must not take the probe.
        if stage == "connect" and session.source == BAD:
            time.sleep(1.5)
        return refuse_listed(stage, session)

    provider = rig.provider("mx.big.test", "big.test", script=script)
    # Only a new connection chooses an address. An open one from GOOD could carry all the mail.
    rig.add("provider", name="big", domains=["big.test"], messages_per_connection=1)
    rig.rule("spamhaus", "pause 2s")
    rig.add("pool", name="default", addresses=[BAD, GOOD])
    node = start(rig)
    wait_for("the block", lambda: send(rig, node, "big.test", header=BULK)
             and listed(node, BAD)["state"] != "open")
    node.command("queue", "drop", "--all", "--yes")
    rig.wait_until_empty()
    before, fresh = len(provider.refusals), []

    def has_probed_twice() -> bool:
        recipients = [send(rig, node, "big.test", header=BULK) for _ in range(3)]
        fresh.extend(recipients)
        return len(provider.refusals) >= before + 2

    wait_for("two refused probes", has_probed_twice)
    provider.wait_for(fresh)


def test_paused_pool(rig: PaceRig) -> None:
    provider = rig.provider("mx.big.test", "big.test", "small.test")
    rig.add("provider", name="big", domains=["big.test"])
    rig.add("pool", name="default", addresses=[BAD, GOOD])
    rig.add("pool", name="spare", addresses=["127.0.0.43"])
    node = start(rig)
    wait_for("the pools", lambda: len(node.ask("source list")["sources"]) == 3)
    for line, code, words in (("source pause 192.0.2.1", 66, "not a source address"),
                              ("source pause a", 66, "addresses of its own"),
                              (f"source pause {BAD} --provider bgi", 66, "bgi"),
                              (f"source pause [{BAD}]", 0, "is paused"),
                              (f"source pause {BAD}", 0, "already paused"),
                              (f"source pause {GOOD} --provider BIG.test", 0, "now waits")):
        ended = node.run(*line.split())
        rig.check(f"the answer to {line}", ended.returncode == code
                  and words in ended.stdout + ended.stderr, ended)
    rig.check("an audit record", "source address paused" in node.command("audit"))

    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.stop()
    node.settings["node"]["data"] = str(rig.folder / "restored")
    node.path.write_text(toml(node.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    waiting = [send(rig, node, "big.test") for _ in range(3)]
    rig.equal("the address for another provider:",
              source_of(provider, send(rig, node, "small.test")), GOOD)
    wait_for("the mail to say why it waits", lambda: sum(
        "operator has paused" in reply for reply in node.last_replies("deferred").values()) == 3)
    # The leader may wake the mail meanwhile, and a lease counts as an attempt until it ends.
    wait_for("no attempt to be counted",
             lambda: {one["attempts"] for one in deliveries(node)} == {0})
    rig.check("the cause in why", "paused all addresses of pool default"
              in node.command("why", "big.test"))
    rig.check("a warning", node.notes("pool_paused"))
    node.command("source", "resume", GOOD)
    provider.wait_for(waiting)
    rig.equal("the addresses that have connected:", {one.source for one in provider.sessions},
              {GOOD})
