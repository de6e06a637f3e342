"""Limits of a site, counted at the provider, while nodes fail."""

import collections
import random
import threading
import time

import pytest

from delivery.pace.pace_rig import PaceRig, most_within, observe_until, slow
from kit.messages import SENDER
from kit.next_host import NextHost, Session
from kit.peer_network import PeerNetwork
from kit.system import wait_for

CONNECTIONS, PER_MINUTE = 6, 900
MESSAGE_SECONDS = 0.6
RECOVERY_SECONDS = 10
USE_OWED = 0.95
Span = tuple[float, float]


def connections_used(provider: NextHost, spans: list[Span]) -> float:
    busy = sum(max(0.0, min(session.ended or end, end) - max(session.began, start))
               for session in provider.sessions for start, end in spans)
    return busy / CONNECTIONS / sum(end - start for start, end in spans)


def rate_used(provider: NextHost, spans: list[Span]) -> float:
    count = sum(start <= moment < end for moment in provider.times("dot") for start, end in spans)
    return count / (PER_MINUTE / 60) / sum(end - start for start, end in spans)


def faults(rig: PaceRig, calm_seconds: float, checks_use: bool) -> None:
    """The leader is killed and restarted; then the new leader is cut off.

    How much of a limit is used depends on a calm machine, so only the long group checks it.
    """
    rig.cluster()
    network = rig.enter_context(PeerNetwork(list(rig.relays)))
    domains = {name: [f"d{number}.{name}.test" for number in range(20)]
               for name in ("narrow", "metered")}
    narrow = rig.provider("mx.narrow.test", *domains["narrow"], script=slow(MESSAGE_SECONDS))
    metered = rig.provider("mx.metered.test", *domains["metered"])
    rig.add("provider", name="narrow", domains=["*.narrow.test"], connections=CONNECTIONS,
            messages_per_connection=20)
    rig.add("provider", name="metered", mx=["*.metered.test"], rate=f"{PER_MINUTE}/m")
    rig.start()
    seconds = 4 * calm_seconds + 3 * RECOVERY_SECONDS + 45
    rig.spread(domains["narrow"], int(seconds * CONNECTIONS / MESSAGE_SECONDS / 20))
    rig.spread(domains["metered"], int(seconds * PER_MINUTE / 60 / 20))
    spans: list[Span] = []

    def count_after(recovery_seconds: float) -> None:
        start = time.monotonic() + recovery_seconds
        spans.append((start, start + calm_seconds))
        observe_until(start + calm_seconds)

    count_after(2)
    (victim := rig.leader()).kill()
    count_after(RECOVERY_SECONDS)
    victim.start()
    count_after(0)
    network.cut(rig.leader())
    count_after(RECOVERY_SECONDS)
    network.heal()
    observe_until(time.monotonic() + RECOVERY_SECONDS)

    most = max(most_within(metered.times(stage), 60) for stage in ("mail", "dot"))
    rig.check(f"at most {CONNECTIONS} connections", narrow.peak <= CONNECTIONS, narrow.peak)
    rig.check(f"at most {PER_MINUTE} messages in any minute", most <= PER_MINUTE, most)
    longest = max(session.messages for session in narrow.sessions)
    rig.check("at most 20 messages on a connection", longest <= 20, longest)
    rig.figures.append(f"peak {narrow.peak} of {CONNECTIONS} connections, {most} of {PER_MINUTE}/m")
    for name, used, provider in (("connections", connections_used, narrow),
                                 ("rate", rate_used, metered)):
        shares = [used(provider, [span]) for span in spans]
        rig.figures.append(f"{name} used when calm, after the kill, the restart, the cut: "
                           + ", ".join(f"{share:.1%}" for share in shares))
        rig.check(f"mail at {name}'s site after each fault", all(shares), shares)
        if checks_use:
            rig.check(f"{USE_OWED:.0%} of the {name} used", used(provider, spans) >= USE_OWED)


def test_shared(rig: PaceRig) -> None:
    """Two tenants with MX hosts of their own, and two domains on one host."""
    domains = ["one.test", "two.test", "three.test"]
    provider = rig.provider("a.big.test", *domains[:2], script=slow(0.05))
    rig.dns.put("b.big.test", "A", provider.address)
    rig.dns.put(domains[2], "MX", "10 b.big.test.")
    rig.add("provider", name="big", mx=["*.big.test"], connections=2, messages_per_connection=50)
    rig.start()
    rows = list(zip(*(rig.recipients(domain, 40) for domain in domains)))
    rig.submit([[to] for row in rows for to in row])
    provider.wait_for(to for row in rows for to in row)
    rig.equal("a peak of connections of", provider.peak, 2)
    carried = collections.defaultdict(set)
    for to, event in provider.mails.items():
        carried[id(event.session)].add(to.partition("@")[2])
    rig.check("a connection with mail for two domains", max(map(len, carried.values())) > 1)


def test_moved(rig: PaceRig) -> None:
    """Mail that waits for a paused site leaves when its domain moves to another."""
    rig.dns.ttl_seconds = 1
    old = rig.provider("mx.old.test", "moving.test", script=lambda *_: "421 4.3.2 We have closed")
    new = rig.provider("mx.new.test", script=slow(0.05))
    rig.add("provider", name="old", mx=["*.old.test"])
    rig.rule("we have closed", "pause 5s")
    rig.add("provider", name="new", mx=["*.new.test"], connections=2)
    rig.start()
    recipients = rig.send("moving.test", 40)
    wait_for("a refusal", lambda: old.refusals)
    rig.dns.put("moving.test", "MX", "10 mx.new.test.")
    new.wait_for(recipients)
    rig.check("at most the new site's 2 connections", new.peak <= 2, new.peak)
    rig.no_reports()


def test_erratic(rig: PaceRig) -> None:
    """Each recipient is delivered once, or its sender is told."""
    dice = random.Random(17)
    replies = ["421 4.7.0 Too many connections", "451 4.3.0 Try again later", "450 ?",
               "452 4.2.2 Mailbox full", "550 Connection frequency limited", "499 zzz",
               "451 4.7.1 Greylisted for 1 seconds", "421 Max message per connection reached",
               "554 5.7.1 Client host [127.0.0.1] blocked using zen.spamhaus.org",
               "550 5.1.1 User unknown"]

    def script(stage: str, _: Session) -> str | None:
        choices = replies if stage == "rcpt" else replies[:-1]
        return dice.choice(choices) if dice.random() < 0.05 else None

    provider = rig.provider("mx.erratic.test", "erratic.test", script=script)
    rig.add("provider", name="*")
    rig.rule("spamhaus", "pause 1s")
    rig.start()
    recipients = set(rig.send("erratic.test", 60))

    def is_empty() -> bool:
        rig.relay.retry()
        return rig.relay.get("/v1/queue?limit=1").get("total") == 0

    wait_for("an empty queue", is_empty)
    unknown = {e.recipients[0] for e in provider.refusals if e.reply == replies[-1]}
    if unknown:
        rig.home.expected.add(SENDER)
    rig.equal("delivered:", sorted(provider.mails), sorted(recipients - unknown))
    rig.equal("reports:", len(rig.home.times("dot")), len(unknown))
    rig.equal("duplicates:", provider.duplicates, 0)


class Throttle:
    """Defers what exceeds `allowed` in a second; above `punished` it defers all for a while."""

    def __init__(self, allowed: int, punished: int, reply: str, penalty_seconds: float) -> None:
        self.allowed, self.punished = allowed, punished
        self.reply, self.penalty_seconds = reply, penalty_seconds
        self.attempts: collections.deque[tuple[float, bool]] = collections.deque()
        self.penalty_ends = 0.0
        self.lock = threading.Lock()

    def __call__(self, stage: str, _: Session) -> str | None:
        if stage != "mail":
            return None
        with self.lock:
            now = time.monotonic()
            while self.attempts and self.attempts[0][0] < now - 1:
                self.attempts.popleft()
            if len(self.attempts) >= self.punished:
                self.penalty_ends = now + self.penalty_seconds
            passes = now >= self.penalty_ends and sum(ok for _, ok in self.attempts) < self.allowed
            self.attempts.append((now, passes))
        return None if passes else self.reply


@pytest.mark.measurement
def test_speed(rig: PaceRig) -> None:
    """With no settings at all, at a built-in site."""
    allowed, window_seconds, owed_seconds, later_seconds = 40, 10, 600, 180
    rig.cluster()
    domains = [f"tenant{number}.test" for number in range(20)]
    provider = rig.provider("mx.l.google.com", *domains, script=Throttle(
        allowed, 60, "421 4.7.28 Gmail has detected an unusual rate of mail from your IP", 30))
    rig.start()
    start, sent, reached = time.monotonic(), 0, 0.0
    end = start + owed_seconds
    while (now := time.monotonic()) < end:
        if sent - len(provider.mails) < 2_000:
            sent += len(rig.spread(domains, 20))
        recent = sum(moment > now - window_seconds for moment in provider.times("dot"))
        if not reached and recent >= 0.9 * allowed * window_seconds:
            reached, end = now, now + later_seconds
        observe_until(now + 1)
    rig.check(f"90 % of {allowed}/s within {owed_seconds} s", reached)
    later = [e.is_refusal for e in provider.events if e.stage == "mail" and e.time > reached]
    share = sum(later) / len(later)
    rig.check("under 1 % deferrals after that", share < 0.01, share)
    rig.figures.append(f"90 % after {reached - start:.0f} s; then {share:.2%} deferrals and "
                       f"{later.count(False) / later_seconds:.1f} messages/s")


@pytest.mark.slow
def test_faults(rig: PaceRig) -> None:
    faults(rig, calm_seconds=9, checks_use=False)


@pytest.mark.measurement
def test_use(rig: PaceRig) -> None:
    faults(rig, calm_seconds=30, checks_use=True)
