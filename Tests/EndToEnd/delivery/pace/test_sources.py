"""Pools: which address mail leaves from, under which name, and how much of it."""

import datetime
import time

import dns.reversename

from delivery.pace.pace_rig import PaceRig, observe_until
from kit.next_host import Session
from kit.system import wait_for

POOL = ["127.0.0.21", "127.0.0.22", "127.0.0.23"]
# No interface has it. Nothing is sent there.
ABSENT = "192.0.2.10"


def test_greylisting(rig: PaceRig) -> None:
    wait_seconds = 3
    first: dict[tuple[str, str], float] = {}

    def script(stage: str, session: Session) -> str | None:
        if stage != "rcpt":
            return None
        seen = first.setdefault((session.source, session.recipient), time.monotonic())
        if time.monotonic() - seen < wait_seconds:
            return f"450 4.2.0 Recipient address rejected: Greylisted for {wait_seconds} seconds"
        return None

    rig.cluster()
    provider = rig.provider("mx.grey.test", "grey.test", script=script)
    rig.add("pool", name="main", addresses=POOL)
    for relay in rig.relays:
        relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    recipients = rig.send("grey.test", 30)
    provider.wait_for(recipients)
    rig.equal("pairs of address and recipient:", len(first), len(recipients))
    rig.equal("refusals:", len(provider.refusals), len(recipients))


def test_names(rig: PaceRig) -> None:
    """One address has a name that points back, one a name that does not, one none."""
    for address, name, back in zip(POOL, ("out1.test", "out2.test"), (POOL[0], "127.0.0.99")):
        rig.dns.put(dns.reversename.from_address(address).to_text(True), "PTR", f"{name}.")
        rig.dns.put(name, "A", back)
    provider = rig.provider("mx.any.test", "any.test")
    rig.relay.settings["delivery"]["helo"] = "usual.test"
    rig.add("pool", name="main", addresses=POOL)
    rig.start()

    def has_seen_all() -> bool:
        provider.wait_for(rig.send("any.test", 16))
        return {event.session.source for event in provider.mails.values()} == set(POOL)

    wait_for("mail from each address", has_seen_all)
    rig.equal("the names", {(s.source, s.helo) for s in provider.sessions if s.helo},
              set(zip(POOL, ("out1.test", "usual.test", "usual.test"))))


def test_absent(rig: PaceRig) -> None:
    """Mail of a pool that no node can use waits, until a reload gives it an address."""
    client = "127.0.0.5"
    provider = rig.provider("mx.any.test", "any.test")
    rig.add("pool", name="default", addresses=[ABSENT, POOL[0]])
    rig.add("pool", name="far", addresses=(far := [ABSENT]))
    rig.add("account", name="far", networks=[f"{client}/32"], pool="far")
    rig.start()
    waiting = rig.send("any.test", 3, client)
    provider.wait_for(rig.send("any.test", 20))
    rig.equal("the sources", {session.source for session in provider.sessions}, {POOL[0]})
    rig.check("a warning that names the pool", rig.relay.daemon.find("warning", '"pool":"far"'))
    far.append(POOL[1])
    rig.relay.reload()
    provider.wait_for(waiting)
    rig.equal("the sources", {provider.mails[to].session.source for to in waiting}, {POOL[1]})
    rig.no_reports()


def test_warm_up(rig: PaceRig) -> None:
    """On its first day a pool sends little; one without warm_up sends all."""
    client, count = "127.0.0.5", 300
    provider = rig.provider("mx.big.test", "big.test")
    today = datetime.datetime.now(datetime.UTC).date()
    rig.add("provider", name="big", domains=["big.test"])
    rig.add("pool", name="default", addresses=POOL[:1])
    rig.add("pool", name="new", addresses=POOL[1:2], warm_up=today.isoformat())
    rig.add("account", name="new", networks=[f"{client}/32"], pool="new")
    rig.start()
    fresh = rig.send("big.test", count, client)
    provider.wait_for(rig.send("big.test", count))
    wait_for("mail of the new pool", lambda: any(to in provider.mails for to in fresh))
    observe_until(time.monotonic() + 5)
    sources = [provider.mails[to].session.source for to in fresh if to in provider.mails]
    rig.equal("the sources", set(sources), {POOL[1]})
    rig.check("at most 200 messages on the first day", len(sources) <= 200, len(sources))
    rig.figures.append(f"{len(sources)} of {count} messages left the new pool")
