"""Turns between accounts, and an account's rate."""

import time

import pytest

from delivery.pace.pace_rig import PaceRig, most_within, slow
from kit.system import wait_for

NEWS, SHOP = "127.0.0.5", "127.0.0.6"
OWED_SECONDS = 2


def reset(rig: PaceRig, messages: int, recipients: int, checks_time: bool) -> None:
    """A password reset behind a newsletter to the same slow site.

    The quick group counts the messages that went first, which does not depend on the machine.
    """
    connections = 4
    rig.cluster()
    provider = rig.provider("mx.slow.test", "slow.test", script=slow(0.5))
    rig.add("provider", name="slow", domains=["slow.test"], connections=connections)
    rig.add("account", name="news", networks=[f"{NEWS}/32"])
    rig.add("account", name="shop", networks=[f"{SHOP}/32"])
    rig.start()
    rig.submit([rig.recipients("slow.test", recipients) for _ in range(messages)], NEWS)
    wait_for("the newsletter to begin", lambda: provider.mails)
    delays, ahead = [], []
    for _ in range(5):
        [to] = rig.send("slow.test", 1, SHOP)
        accepted = time.monotonic()
        provider.wait_for([to])
        asked = next(e.time for e in provider.events if to in e.recipients)
        delays.append(asked - accepted)
        ahead.append(sum(accepted < moment < asked for moment in provider.times("mail")))
    rig.check("the newsletter to wait still", len(provider.mails) < messages * recipients)
    rig.check(f"at most {4 * connections} messages first", max(ahead) <= 4 * connections, ahead)
    if checks_time:
        rig.check(f"an attempt within {OWED_SECONDS} s", max(delays) <= OWED_SECONDS, delays)
    rig.figures.append(f"behind {messages * recipients:,} recipients: attempted after at most "
                       f"{max(delays):.2f} s and {max(ahead)} messages")


def test_account_rate(rig: PaceRig) -> None:
    """The rate holds over all nodes and sites, and does not hold up other mail."""
    rig.cluster()
    providers = [rig.provider(f"mx.{name}.test", f"{name}.test") for name in ("one", "two")]
    rig.add("account", name="news", networks=[f"{NEWS}/32"], rate="20/5s")
    rig.start()
    limited = [rig.send(f"{name}.test", 40, NEWS) for name in ("one", "two")]
    providers[0].wait_for(rig.send("one.test", 40, SHOP))
    times = []
    for provider, recipients in zip(providers, limited):
        provider.wait_for(recipients)
        times += [provider.mails[to].time for to in recipients]
    # A burst of one period's worth is allowed.
    rig.check("80 messages to take 14 s or more", max(times) - min(times) >= 14,
              max(times) - min(times))
    rig.figures.append(f"at most {most_within(times, 5)} messages in 5 s, at a rate of 20")
    rig.no_reports()


def test_reset(rig: PaceRig) -> None:
    reset(rig, messages=200, recipients=5, checks_time=False)


@pytest.mark.measurement
def test_million(rig: PaceRig) -> None:
    reset(rig, messages=1_000, recipients=1_000, checks_time=True)
