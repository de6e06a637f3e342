"""What follows a provider's confirmed refusal for the rate. AcceptedRateTests has the rules."""

import itertools

import pytest

from delivery.pace.pace_rig import PaceRig
from delivery.pace.test_domains import LIMITED, add_domain, waiting
from delivery.pace.test_domains import send as send_signed
from delivery.pace.test_source_states import BULK, send, start
from kit.next_host import NextHost, Session
from kit.node import Node
from kit.system import wait_for

SLOW = "421 4.7.28 Gmail has detected an unusual rate of mail originating from your IP address"
QUOTA = 10
OTHER_CLIENT = "127.0.0.5"


def exceed_quota(rig: PaceRig, header: str) -> tuple[NextHost, Node]:
    """The provider takes the first messages of a mailing, and all other mail."""
    count = itertools.count(1)

    def script(stage: str, session: Session) -> str | None:
        is_news = stage == "dot" and b"Subject: News" in session.content
        return SLOW if is_news and next(count) > QUOTA else None

    provider = rig.provider("mx.big.test", "big.test", script=script)
    rig.add("provider", name="big", domains=["big.test"], rate="600/m")
    node = start(rig)
    for _ in range(QUOTA + 10):
        send(rig, node, "big.test", header=header)
    wait_for("the pause", lambda: node.notes("site_paused"))
    return provider, node


def test_newsletter_does_not_delay_a_password_reset(rig: PaceRig) -> None:
    provider, node = exceed_quota(rig, BULK)
    late = send(rig, node, "big.test", header=BULK)
    provider.wait_for([send(rig, node, "big.test", header="Subject: Your password")])
    rig.equal("attempts of bulk mail", waiting(node, [late], provider_paused=1)[0]["attempts"], 0)
    rig.check("the extent", "bulk mail" in (note := node.notes("site_paused")), note)
    rate = node.ask("why big")["sources"][0]["messages_per_hour"]["allowed"]
    rig.equal("messages per hour", rate, QUOTA * 57)


def test_flood_marked_as_transactional(rig: PaceRig) -> None:
    marked = "Subject: News\r\nPosthouse-Stream: transactional"
    provider, node = exceed_quota(rig, marked)
    late = send(rig, node, "big.test", header=marked)
    provider.wait_for(rig.send("big.test", client=OTHER_CLIENT))
    rig.equal("attempts of the flood", waiting(node, [late], provider_paused=1)[0]["attempts"], 0)


@pytest.mark.slow
def test_domain_follows_its_learnt_rate(rig: PaceRig) -> None:
    count = itertools.count(1)

    def script(stage: str, _: Session) -> str | None:
        return LIMITED if stage == "dot" and QUOTA < next(count) <= QUOTA + 2 else None

    provider = rig.provider("mx.big.test", "big.test", script=script)
    rig.add("provider", name="big", domains=["big.test"], rate="600/m")
    rig.rule("your DKIM domain", "pause 2s")
    node = start(rig)
    add_domain(rig, "loud.test")
    provider.wait_for(send_signed(rig, "loud.test", QUOTA))
    send_signed(rig, "loud.test", 2)

    def rates() -> list[int | None]:
        rows = node.get("/v1/why?domain=big.test")["sender_domains"]
        return [row["messages_per_hour"].get("allowed") for row in rows]

    wait_for("the rate", lambda: rates() == [QUOTA * 57])
    provider.wait_for(send_signed(rig, "loud.test", 1))
    late = send_signed(rig, "loud.test", 3)
    provider.wait_for(late)
    first, second = sorted(provider.times("dot"))[-2:]
    rig.check("about six seconds between two messages", second - first > 3, second - first)
