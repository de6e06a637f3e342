"""Postfix and Exim accept and then bounce our mail, while nodes are killed."""

import collections
import contextlib

import pytest

from kit.application import Application
from kit.node import Node
from kit.system import Failure, wait_for
from tenants.reports.real_hosts import BouncingExim, BouncingPostfix
from tenants.reports.report_rig import ReportRig


def post(app: Application, node: Node, to: list[str], number: int) -> None:
    def attempt() -> bool:
        mail = {"from": "app@shop.example.com", "to": to, "text": "Hi.", "meta": {"n": number}}
        return app.request("/v1/messages", mail, {"Idempotency-Key": str(number)}).status < 300

    app.node = node
    wait_for(f"{node.name} to accept message {number}", attempt)


def test_kills(rig: ReportRig, rounds: int = 3, messages: int = 10) -> None:
    rig.cluster()
    for node in rig.relays:
        node.settings["cluster"] |= {"session_time": "3s"}
        node.settings["delivery"] |= {"retry": ["1s"]}
    ports = [node.port for node in rig.relays]
    hosts = [rig.enter_context(contextlib.closing(kind(rig.host.port, ports)))
             for kind in (BouncingPostfix, BouncingExim)]
    for host in hosts:
        rig.dns.put(host.domain, "MX", f"10 mx.{host.domain}.")
        rig.dns.put(f"mx.{host.domain}", "A", host.address)
    rig.start()
    shop = rig.customer("shop")
    expected = {}
    for turn in range(rounds):
        victim = rig.leader() if turn % 2 == 0 else rig.relays[turn % 3]
        others = [node for node in rig.relays if node is not victim]
        for step, number in enumerate(range(turn * messages, (turn + 1) * messages)):
            to = [f"{name}{number}@{host.domain}" for host in hosts for name in ("ok", "gone")]
            rig.expect_mail(*to)
            expected |= {to[place]: (number, place) for place in (1, 3)}
            post(shop, victim if step <= messages // 2 else others[step % 2], to, number)
            # Mail and bounces are on their way now.
            if step == messages // 2:
                victim.kill()
        victim.start()
    try:
        for _ in range(2):
            rig.wait_until_empty()
            wait_for("the hosts' queues to empty", lambda: not any(one.queued() for one in hosts))
    except Failure:
        for host in hosts:
            lines = [line for line in host.log.splitlines() if "queue run" not in line]
            rig.figures += [f"{host.domain} has {host.queued()}:", *lines[-20:]]
        raise
    check_books(rig, shop, expected)


def check_books(rig: ReportRig, shop: Application, expected: dict[str, tuple[int, int]]) -> None:
    for node in rig.relays:
        node.get("/v1/reports")  # makes it catch up
    books = [node.events(event="late_bounce") for node in rig.relays]
    rig.check("the same events on all nodes", books[0] == books[1] == books[2])
    rig.equal("one event for each recipient without a mailbox",
              sorted((one["to"], (one["meta"]["n"], one["recipient"])) for one in books[0]),
              sorted(expected.items()))
    rig.equal("the accounts", {one["account"] for one in books[0]}, {"shop"})
    rig.equal("the classes", {(one["domain"], one["class"]) for one in books[0]},
              {("postfix.test", "bad_mailbox"), ("exim.test", "bad_mailbox")})
    told = collections.Counter(
        to for mail in rig.passed_on(shop) for to in expected
        if f"rfc822;{to}".encode() in mail.content.replace(b"; ", b";"))
    rig.equal("the bounces that the sender got", sorted(told), sorted(expected))
    queued = [one for one in rig.relay.events(event="accepted") if one["is_report"]]
    rig.equal("the bounces queued for the sender", len(queued), len(expected))
    rig.equal("kept reports", rig.kept(), [])


@pytest.mark.long
def test_many_kills(rig: ReportRig) -> None:
    test_kills(rig, rounds=30, messages=30)
