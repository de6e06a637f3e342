"""Senders' domains at a provider, the warm-up's progress, and the causes of waiting mail."""

import datetime
import threading
from collections import Counter

from delivery.pace.pace_rig import PaceRig
from kit.clock import shifted_clock
from kit.messages import message
from kit.next_host import Session
from kit.node import Node, Table
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

LIMITED = ("421-4.7.28 Gmail has detected an unusual rate of mail from your DKIM domain\r\n"
           "421 4.7.28 [loud.test 15]. The mail has been temporarily rate limited.")
UNAUTHENTICATED = "550 5.7.26 Unauthenticated email is not accepted due to the DMARC policy"
PAUSED = "421 4.7.0 [TSS04] Messages temporarily deferred due to unexpected volume"
OLD, NEW, SPARE = "127.0.0.21", "127.0.0.22", "127.0.0.23"
OTHER_CLIENT = "127.0.0.5"


def send(rig: PaceRig, author: str, count: int, client: str = LOOPBACK,
         fields: tuple[bytes, ...] = ()) -> list[str]:
    """All authors share one envelope sender, as the customers of a service do."""
    recipients = rig.recipients("big.test", count)
    rig.expect_mail(*recipients)
    content = message([f"From: news@{author}".encode(), b"Subject: Hello", *fields])
    with Client(rig.relay.port, client) as smtp:
        for to in recipients:
            rig.equal("the reply", smtp.submit(content, to).code, 250)
    return recipients


def add_domain(rig: PaceRig, domain: str) -> Table:
    records = rig.relay.ask(f"domain add {domain} --verified")["records"]
    record = next(one for one in records if "_domainkey" in one["name"])
    rig.dns.put(record["name"], "TXT", record["value"])
    return record


def waiting(node: Node, recipients: list[str], **counts: int) -> list[Table]:
    """Waits until the deliveries to these recipients have these causes, and returns them."""
    def attempt() -> list[Table] | None:
        found = [delivery for mail in node.get("/v1/queue?limit=1000").get("messages", [])
                 for delivery in mail["deliveries"] if delivery["recipients"][0] in recipients]
        return found if Counter(one["cause"] for one in found) == counts else None

    return wait_for(f"the causes {counts} on {node.name}", attempt)


def seconds_until(text: str) -> float:
    then = datetime.datetime.fromisoformat(text)
    return (then - datetime.datetime.now(datetime.UTC)).total_seconds()


def test_domain_limit(rig: PaceRig) -> None:
    """A provider refuses one signing domain from all addresses, and accepts the others."""
    is_over = threading.Event()

    def script(stage: str, session: Session) -> str | None:
        is_loud = stage == "dot" and b"d=loud.test;" in session.content
        return LIMITED if is_loud and not is_over.is_set() else None

    rig.cluster()
    provider = rig.provider("mx.big.test", "big.test", script=script)
    rig.provider("mx.slow.test", "slow.test")
    rig.add("provider", name="big", domains=["big.test"])
    rig.rule("your DKIM domain", "pause 10m")
    rig.add("provider", name="slow", domains=["slow.test"], rate="1/h", connections=1)
    rig.add("pool", name="default", addresses=[OLD, NEW])
    for node in rig.relays:
        # With so few leases for a provider, some of its mail stays in the queue.
        node.settings["delivery"]["connections_per_destination"] = 2
    rig.start()
    for domain in ("loud.test", "quiet.test"):
        add_domain(rig, domain)
    for node in rig.relays:
        wait_for("the keys", lambda node=node: len(node.get("/v1/domains")["domains"]) == 2)
    refused = send(rig, "loud.test", 2)
    for node in rig.relays:
        wait_for("the pause", lambda node=node: [
            row["source"] for row in node.get("/v1/why?domain=big.test")["sender_domains"]
        ] == ["loud.test"])
    late = send(rig, "loud.test", 6)
    provider.wait_for(send(rig, "quiet.test", 6))
    with rig.case("during the pause"):
        for delivery in waiting(rig.relays[1], late, domain_limited=6):
            rig.equal("attempts", delivery["attempts"], 0)
            rig.check("the pause's end", 60 < seconds_until(delivery["next_attempt"]) <= 600,
                      delivery)
        offered = {to for event in provider.refusals for to in event.recipients}
        rig.equal("late mail that was offered", offered & set(late), set())
    with rig.case("after the pause"):
        domains = rig.relay.get("/v1/why?domain=big.test")["sender_domains"]
        rig.check("a learnt rate", domains[0]["messages_per_hour"]["allowed"], domains)
        is_over.set()
        rig.relay.ask("provider resume big")
        provider.wait_for(late + refused)
        rig.equal("limited domains", rig.relay.get("/v1/why?domain=big.test")["sender_domains"], [])
    with rig.case("mail that waits for a rate, on a node and in the queue"):
        rig.send("slow.test", 60)

        def throttled(node: Node) -> list[Table] | None:
            mails = node.get("/v1/queue?domain=slow.test").get("messages", [])
            found = [mail["deliveries"][0] for mail in mails]
            kinds = {(one["state"], one["cause"]) for one in found}
            return found if kinds == {("leased", "throttled"), ("queued", "throttled")} else None

        for node in rig.relays:
            found = wait_for("only throttled mail", lambda node=node: throttled(node))
            last = max(seconds_until(one["next_attempt"]) for one in found)
            rig.check("a wait of many hours", last > 15 * 3600, last)
            wait_for("the same cause in why", lambda node=node: [
                one["cause"] for one in node.get("/v1/why?domain=slow.test")["causes"]
            ] == ["throttled"])
        for word in ("waiting", "sending", "leased"):
            wait_for(f"only waiting mail for --state {word}", lambda word=word: (
                {"waiting", "sending", "leased", "due"} & set(rig.relay.run(
                    "queue", "list", "--domain", "slow.test", "--state", word).stdout.split())
            ) == {"waiting"})
            wait_for(f"the name in JSON for state={word}", lambda word=word: {
                mail["deliveries"][0]["state"]
                for mail in rig.relay.get(f"/v1/queue?state={word}").get("messages", [])
            } == {"leased"})


def test_lost_record(rig: PaceRig) -> None:
    """Mail waits only while the provider refuses it and our own lookup misses the record."""
    def script(stage: str, session: Session) -> str | None:
        is_lost = b"d=lost.test;" in session.content and record["name"] not in rig.dns.records
        is_refused = is_lost or b"d=sound.test;" in session.content
        return UNAUTHENTICATED if stage == "dot" and is_refused else None

    rig.dns.ttl_seconds = 0
    provider = rig.provider("mx.big.test", "big.test", script=script)
    rig.relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    record = add_domain(rig, "lost.test")
    add_domain(rig, "sound.test")
    add_domain(rig, "other.test")
    provider.wait_for(send(rig, "lost.test", 1))
    del rig.dns.records[record["name"]]
    held = send(rig, "lost.test", 1)
    waiting(rig.relay, held, dkim_record_lost=1)
    rig.relay.restart()
    held += send(rig, "lost.test", 5)
    rig.equal("attempts", {one["attempts"] for one in waiting(rig.relay, held, dkim_record_lost=6)},
              {0})
    provider.wait_for(send(rig, "other.test", 2))
    note = wait_for("the warning", lambda: [
        one for one in rig.relay.get("/v1/cluster")["notes"] if one["label"] == "dkim_record_lost"])
    rig.equal("other remedies for the domain", [
        one for one in rig.relay.get("/v1/cluster")["notes"]
        if "check sender lost.test" in (one.get("remedy") or "")], [])
    rig.dns.publish(note[0]["remedy"].partition(": ")[2])
    provider.wait_for(held)
    rig.no_reports()
    with rig.case("the record is there"):
        bounced = send(rig, "sound.test", 1)
        rig.expect_mail("sender@client.test")
        rig.home.wait_for(["sender@client.test"])
        rig.equal("offers", sum(bounced[0] in one.recipients for one in provider.refusals), 1)


def test_warm_up_progress(rig: PaceRig) -> None:
    """The allowance follows a list, and only accepted mail moves it on."""
    is_paused = threading.Event()

    def script(stage: str, session: Session) -> str | None:
        is_new = stage == "connect" and session.source == NEW
        return PAUSED if is_new and is_paused.is_set() else None

    def day(number: int, count: int) -> int:
        """Returns how many of the day's messages have left from the new address."""
        rig.relay.stop()
        rig.relay.environment |= shifted_clock(number * 86_500)
        rig.relay.start()
        recipients = send(rig, "client.test", count, OTHER_CLIENT)
        provider.wait_for(recipients)
        rig.wait_until_empty()
        return sum(provider.mails[to].session.source == NEW for to in recipients)

    provider = rig.provider("mx.big.test", "big.test", script=script)
    today = datetime.datetime.now(datetime.UTC).date().isoformat()
    rig.add("provider", name="big", domains=["big.test"], connections=1)
    rig.add("pool", name="default", addresses=[OLD, SPARE], warm_up=today,
            warm_up_addresses=[SPARE], warm_up_daily=[2])
    rig.add("pool", name="new", addresses=[NEW], warm_up=today, warm_up_daily=[4, 8, 16],
            overflow="default")
    rig.add("account", name="new", networks=[f"{OTHER_CLIENT}/32"], pool="new")
    rig.start()
    with rig.case("one address of a pool"):
        provider.wait_for(send(rig, "client.test", 30))
        sources = Counter(mail.session.source for mail in provider.mails.values())
        rig.check("the allowance of only the new address", sources[SPARE] <= 5, sources)
    # A node may exceed an allowance by a few messages.
    days = [day(0, 1), day(1, 12), day(2, 20)]
    rig.check("1, 4 and 8 messages", days[0] == 1 and 4 <= days[1] < 8 <= days[2] < 16, days)
    with rig.case("a pause"):
        is_paused.set()
        rig.equal("mail from the paused address", day(3, 3), 0)
        bulk = send(rig, "client.test", 2, OTHER_CLIENT, (b"List-Id: <news.client.test>",
                                                          b"Precedence: bulk"))
        waiting(rig.relay, bulk, provider_paused=2)
