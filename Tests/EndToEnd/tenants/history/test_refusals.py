"""Refusals reach the history through an outage, and beside a flood."""

import signal
import time

import pytest

from cluster.small.backlog_rig import memory_bytes
from kit.application import Application
from kit.smtp_client import Client
from kit.system import wait_for
from tenants.history.history_rig import HistoryRig
from tenants.history.test_record import DANA, SHOP, found, start


def test_lost_session(rig: HistoryRig) -> None:
    """The node refuses while it is alone, and does not know that its session has expired."""
    rig.cluster()
    rig.start()
    lone = next(relay for relay in rig.relays if relay is not rig.leader())
    others = [relay for relay in rig.relays if relay is not lone]

    def has_expired() -> bool:
        """A session lasts 4 s."""
        nodes = others[0].get("/v1/cluster")["nodes"]
        return next(one for one in nodes if one["name"] == lone.name)["seen_ms"] > 6000

    def in_transaction() -> Client | None:
        client = rig.enter_context(Client(lone.port))
        return client if client.envelope([DANA]).code == 250 else None

    client = wait_for("a transaction", in_transaction)
    lone.daemon.freeze()
    wait_for("the end of its session", has_expired)
    for relay in others:
        relay.daemon.freeze()
    lone.daemon.process.send_signal(signal.SIGCONT)
    client.say("RCPT TO:<first@.far.test>").must_be(501)
    for relay in others:
        relay.daemon.process.send_signal(signal.SIGCONT)
    lone.wait_for_event(event="refused")
    client.say("RCPT TO:<last@.far.test>").must_be(501)
    wait_for("the next refusal", lambda: found(lone, q="last"))
    rig.equal("recorded once", len(found(lone, q="first")), 1)


@pytest.mark.long
def test_a_million(rig: HistoryRig) -> None:
    node = rig.relay
    port = node.add_submission()
    shop = start(rig)
    loud = Application(node, "shop", "send")
    crowd = [f"r{number}@crowd.test" for number in range(500)]
    node.command("suppress", "add", DANA, *crowd, "--account", "shop")
    began, sizes = time.monotonic(), []
    for _ in range(20):
        with Client(port) as client, Client(port) as quiet:
            client.sign_in(loud.id, loud.secret)
            quiet.sign_in(shop.id, shop.secret)
            for number in range(100):
                client.say(f"MAIL FROM:<{SHOP}>").must_be(250)
                client.send_lines(*(f"RCPT TO:<{to}>" for to in crowd))
                if number == 50:
                    quiet.offer(DANA, sender=SHOP).must_be(550)
                for _ in crowd:
                    client.read().must_be(550)
                client.say("RSET")
        sizes.append((memory_bytes(node.daemon)["RssAnon"],
                      sum(file.stat().st_blocks * 512 for file in node.data.rglob("*")),
                      sum(map(len, node.daemon.lines))))
    allowance = 1001 + time.monotonic() - began
    wait_for("each refusal of the other key", lambda: len(found(shop, to=DANA)) == len(sizes))
    recorded = len(found(shop, domain="crowd.test"))
    rig.check("the loud key's events", 1000 <= recorded <= allowance, recorded)
    rig.figures.append(f"{recorded} recorded, of {allowance:.0f} that were allowed")
    for what, first, last in zip(("memory", "disk", "log"), sizes[0], sizes[-1], strict=True):
        rig.check(f"{what}: under 8 bytes for each", last - first < 8_000_000, (first, last))
        rig.figures.append(f"{what}: {first} bytes after 50,000 refusals, {last} at the end")
