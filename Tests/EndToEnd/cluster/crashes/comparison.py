"""Compares the application's books with the events, the webhook and the next host."""

import collections
import json
from collections.abc import Callable, Iterator
from typing import NamedTuple

import dkim

from cluster.crashes.crash_rig import CrashRig, digest
from cluster.crashes.shop import Order, Shop, fate
from kit.http_client import Answer, request
from kit.node import Table
from kit.system import Failure, wait_for
from tenants.ses.ses_rig import SHOP


class Event(NamedTuple):
    """The members that are compared."""

    event_id: str
    event: str
    id: str
    recipient: int
    to: str | None
    final: bool
    is_report: bool | None
    report_id: str | None
    account: str | None


def stream(rig: CrashRig, get: Callable[[str], Answer], last: Order) -> Iterator[Table]:
    """Up to the final event of the last message, so that all streams end at the same place."""
    query = ""

    def next_page() -> Table | None:
        nonlocal query
        answer = get(f"/v1/events?limit=1000{query}")
        if answer.status == 503:
            return None
        if answer.status != 200:
            raise Failure(f"events: {answer.status} {answer.text}")
        page = answer.json
        rig.equal("gaps in the events", page["gaps"], [])
        query = f"&after={page['next']}"
        return page if page["events"] else None

    while True:
        for event in wait_for("the events up to the last message", next_page)["events"]:
            yield event
            if event["id"] == last.id and event["final"]:
                return


def same(rig: CrashRig, what: str, found: list[object], expected: list[object]) -> None:
    """In any order, but each as often."""
    has, wants = collections.Counter(found), collections.Counter(expected)
    for word, items in (("surplus", has - wants), ("missing", wants - has)):
        rig.check(f"no {word} {what}", not items, (items.total(), list(items)))


def compare(rig: CrashRig, shop: Shop) -> None:
    rig.wait_until_empty()
    last = shop.last()
    for order in shop.books:
        rig.expect_mail(*(to for to in order.to if fate(to) == "delivered"))
        if "returned" in map(fate, order.to):
            rig.expect_mail(order.sender)
    rig.wait_until_empty()
    # The operator's stream also has the reports to senders.
    events = []
    for event in stream(rig, rig.relay.request, last):
        events.append(Event(*(event[member] for member in Event._fields)))
        if rig.options.logs:
            with (rig.options.logs / "events.json").open("a") as file:
                print(json.dumps(event), file=file)
    with rig.case("books and events"):
        compare_books(rig, shop.books, events)
    with rig.case("the account's streams"):
        compare_streams(rig, events, last)
    with rig.case("the next host"):
        compare_copies(rig, events)
        compare_content(rig, shop.books)


def compare_books(rig: CrashRig, books: list[Order], events: list[Event]) -> None:
    own = [one for one in events if not one.is_report]
    booked = [(order.id, to) for order in books for to in order.to]
    same(rig, "queued recipients", [(one.id, one.to) for one in own if one.event == "accepted"],
         booked)
    same(rig, "final events", [(one.id, one.to, one.event) for one in own if one.final],
         [(queue_id, to, fate(to)) for queue_id, to in booked])
    senders = {order.id: order.sender for order in books}
    sent = [one for one in own if one.event == "report_sent"]
    same(rig, "reports", [(one.id, one.to) for one in sent],
         [(queue_id, to) for queue_id, to in booked if fate(to) == "returned"])
    same(rig, "final events of reports",
         [(one.id, one.to, one.event) for one in events if one.is_report and one.final],
         [(one.report_id, senders.get(one.id), "delivered") for one in sent])
    kinds = collections.Counter(one.event for one in events)
    rig.figures.append("events: " + ", ".join(f"{kind} {n}" for kind, n in sorted(kinds.items())))


def compare_streams(rig: CrashRig, events: list[Event], last: Order) -> None:
    expected = [one.event_id for one in events if one.account == "shop"]
    same(rig, "events of the account", expected,
         [one.event_id for one in events if one.account or one.to and not one.is_report])
    wait_for("the webhook's last event", lambda: rig.read_webhook() or expected[-1] in rig.hooked)
    hooked = list(rig.hooked.items())[:list(rig.hooked).index(expected[-1]) + 1]
    rig.equal("the webhook's events", [event_id for event_id, _ in hooked], expected)
    rig.equal("the webhook's gaps", rig.endpoint.gaps, [])
    for relay in rig.relays:
        found = stream(rig, lambda path, api=relay.api: request(
            api, path, headers=rig.shop.credentials), last)
        rig.equal(f"the webhook's events at {relay.name}",
                  [(one["event_id"], digest(one)) for one in found], hooked)
    rig.figures.append(f"webhook: {len(hooked)} events, {rig.hooked_again} repeats")


def compare_copies(rig: CrashRig, events: list[Event]) -> None:
    """Each copy after the first needs an event `possible_duplicate`."""
    delivered = {(one.id, one.recipient): one.to for one in events if one.event == "delivered"}
    same(rig, "recipients", list(rig.host.copies), list(set(delivered.values())))
    counted = collections.Counter(delivered.get((one.id, one.recipient)) for one in events
                                  if one.event == "possible_duplicate")
    rig.equal("copies that no event announces",
              {to: n for to, n in rig.host.copies.items() if n > 1 + counted[to]}, {})
    rig.equal("attempts for suppressed recipients",
              [to for to in rig.first_attempts if to.startswith("stopped")], [])
    rig.figures.append(f"next host: {len(rig.host.copies)} recipients, {rig.host.duplicates} "
                       f"duplicates, {counted.total()} counted as possible")


def compare_content(rig: CrashRig, books: list[Order]) -> None:
    def look_up(name: bytes, **_: object) -> bytes | None:
        records = rig.dns.records.get(name.decode().rstrip("."), {}).get("TXT")
        return b"".join(records[0].strings) if records else None

    orders = {order.sender: order for order in books}
    changed, unsigned = [], []
    for mail in rig.host.arrivals:
        if not mail.sender:
            continue
        order, verifier = orders[mail.sender], dkim.DKIM(mail.content)
        if mail.body.strip() != order.text.encode() or not set(mail.recipients) <= set(order.to):
            changed.append(order.id)
        if not verifier.verify(dnsfunc=look_up) or verifier.domain != SHOP.encode():
            unsigned.append(order.id)
    rig.equal("mail with another text or recipient", changed, [])
    rig.equal("mail without the shop's signature", unsigned, [])
    scheduled = [order for order in books if order.send_at]
    rig.equal("mail that was attempted early",
              [order.id for order in scheduled for to in order.to
               if rig.first_attempts.get(to, order.send_at) < order.send_at], [])
    rig.figures.append(f"scheduled: {len(scheduled)} messages")
