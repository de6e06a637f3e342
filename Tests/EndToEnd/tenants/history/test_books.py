"""Nodes die at random under load. Afterwards all who kept a record must agree."""

import collections
import contextlib
import itertools
import json
import random
import shutil
import threading
import time
from typing import Any, NamedTuple

import pytest

from kit.node import Node, Table, start_all
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, Failure, wait_for
from tenants.history.history_rig import HistoryRig

INJECTORS = 6
# The rest comes by SMTP.
INJECTED_SHARE = 0.75
PROGRESS_SECONDS = 300


class Entry(NamedTuple):
    """What is kept of an event; an hour has hundreds of thousands."""

    event_id: str
    kind: str
    id: str
    to: str | None
    seq: int | None
    is_final: bool
    order: int | None
    digest: int


def entry(event: Table) -> Entry:
    return Entry(event["event_id"], event["event"], event["id"], event["to"], event["seq"],
                 event["final"], (event["meta"] or {}).get("order"), hash(json.dumps(event)))


def recipient(name: str, number: int) -> str:
    return f"{ {0: 'unknown', 1: 'later'}.get(number % 20, 'good')}-{name}{number}@x.test"


class Load:
    """An application that injects and retries, an SMTP client, and a reader that changes nodes."""

    def __init__(self, nodes: list[Node], rate: float) -> None:
        self.nodes, self.rate = nodes, rate
        self.is_ending, self.has_ended = threading.Event(), threading.Event()
        self.numbers = itertools.count()
        self.orders: dict[int, str] = {}
        self.submitted: dict[str, str] = {}
        self.read: list[Entry] = []
        self.expected: list[str] = []
        self.retries = 0
        self.faults: list[object] = []
        self.senders = [threading.Thread(target=work, daemon=True)
                        for work in [self._inject] * INJECTORS + [self._submit]]
        for thread in (*self.senders, threading.Thread(target=self._read, daemon=True)):
            thread.start()

    def _ask(self, *request: Any) -> tuple[int, Any]:
        """Of any node. Status 0: no answer."""
        try:
            answer = random.choice(self.nodes).request(*request)
        except OSError:
            return 0, {}
        return answer.status, answer.json

    def _expect(self, to: str, sender: str) -> None:
        self.expected.append(sender if to.startswith("unknown") else to)

    def _inject(self) -> None:
        while not self.is_ending.wait(random.expovariate(self.rate * INJECTED_SHARE / INJECTORS)):
            order = next(self.numbers)
            self._expect(recipient("order", order), f"app{order}@client.test")
            body = json.dumps({
                "from": f"app{order}@client.test", "to": [recipient("order", order)],
                "message": f"Subject: Order {order}\r\n\r\nThank you.\r\n", "meta": {"order": order}})
            fields = {"Content-Type": "application/json", "Idempotency-Key": f"order-{order}"}
            while not self.has_ended.is_set():
                code, answer = self._ask("/v1/messages", body.encode(), fields)
                if code == 202:
                    self.orders[order] = answer["messages"][0]["id"]
                elif code not in (0, 503):
                    self.faults.append((order, code, answer))
                else:
                    self.retries += 1
                    time.sleep(0.1)
                    continue
                break

    def _submit(self) -> None:
        while not self.is_ending.wait(random.expovariate(self.rate * (1 - INJECTED_SHARE))):
            number = next(self.numbers)
            to = recipient("smtp", number)
            self._expect(to, f"load{number}@client.test")
            with contextlib.suppress(OSError), Client(random.choice(self.nodes).port) as client:
                reply = client.submit(b"Subject: Load\r\n\r\nHello.\r\n", to,
                                      sender=f"load{number}@client.test")
                if reply.code == 250:
                    self.submitted[to] = reply.queue_id

    def _read(self) -> None:
        cursor = ""
        while not self.has_ended.wait(0.2):
            code, page = self._ask(f"/v1/events?after={cursor}&wait=1s")
            if code == 200:
                cursor = page["next"]
                self.read += map(entry, page["events"])
                self.faults += page["gaps"]
            elif code not in (0, 503):
                self.faults.append((cursor, code, page))

    def finish(self) -> None:
        self.is_ending.set()
        for thread in self.senders:
            thread.join(PATIENCE_SECONDS)
            if thread.is_alive():
                raise Failure("a sender gets no answer")


def kill_some(rig: HistoryRig, dice: random.Random) -> int:
    """Mostly one node, the leader more often than others. Sometimes c loses its history too."""
    victims = dice.sample(rig.relays, dice.choice([1] * 8 + [2, 3]))
    if len(victims) == 1 and dice.random() < 0.3:
        victims = [rig.leader()]
    for node in victims:
        node.daemon.find()  # fails if it has ended by itself
        node.kill()
        if node.name == "c" and dice.random() < 0.1:
            shutil.rmtree(node.data / "history")
    time.sleep(dice.choice([0, 0.3, 1, 6]))
    start_all(victims)
    return len(victims)


def compare(rig: HistoryRig, load: Load, entries: list[Entry]) -> None:
    by_recipient: dict[str, list[Entry]] = collections.defaultdict(list)
    for one in entries:
        if one.to:
            by_recipient[one.to].append(one)
    accepted = [one for one in entries if one.kind == "accepted"]
    rig.equal("distinct event ids", len({one.event_id for one in entries}), len(entries))
    rig.equal("the application's orders", sorted(load.orders.items()),
              sorted((one.order, one.id) for one in accepted if one.order is not None))
    rig.equal("SMTP mail without an event",
              load.submitted.items() - {(one.to, one.id) for one in accepted}, set())
    rig.equal("mail without an event", rig.host.copies.keys() - by_recipient.keys(), set())
    wrong = []
    for to, events in by_recipient.items():
        kinds = [one.kind for one in events]
        finals = [one.kind for one in events if one.is_final]
        is_owed = to in load.submitted or events[0].order is not None
        ends = [["returned" if to.startswith("unknown") else "delivered"]]
        least = kinds.count("delivered")
        if ([one.seq for one in events] != list(range(1, len(events) + 1))
                or finals not in ends + ([] if is_owed else [["dropped"]])
                or kinds.count("returned") != kinds.count("report_sent")
                or not least <= rig.host.copies[to] <= least + kinds.count("possible_duplicate")):
            wrong.append((to, " ".join(kinds), rig.host.copies[to]))
    rig.equal("recipients whose events and copies disagree", wrong, [])


@pytest.mark.slow
def test_books(rig: HistoryRig) -> None:
    options = rig.options
    rig.cluster()
    endpoint = rig.add_webhook()
    endpoint.keep = entry
    for node in rig.relays:
        node.settings["node"]["log"] = "warning"
    rig.start()
    load, dice = Load(rig.relays, options.rate), random.Random(options.seed)
    rig.callback(load.has_ended.set)
    rig.callback(load.is_ending.set)
    began = told = time.monotonic()
    kills = 0
    while (time.monotonic() - began < 60 * options.minutes if options.minutes
           else kills < options.kills):
        # Some runs outlast a checkpoint's interval.
        time.sleep(dice.uniform(0.5, 4) + (65 if options.minutes and dice.random() < 0.03 else 0))
        kills += kill_some(rig, dice)
        if time.monotonic() - told > PROGRESS_SECONDS:
            told = time.monotonic()
            print(f"books: {kills} kills, {len(load.orders)} orders, {len(load.faults)} faults",
                  flush=True)
    load.finish()
    rig.expect_mail(*load.expected)
    rig.wait_until_empty()
    streams = [[entry(event) for page in node.pages(limit=2000) for event in page["events"]]
               for node in rig.relays]
    entries = streams[0]
    with rig.case("consumers"):
        wait_for("the last event", lambda: entries[-1].event_id in endpoint.events
                 and load.read[-1:] == entries[-1:])
    for name, found in (("b", streams[1]), ("c", streams[2]), ("the reader", load.read),
                        ("the webhook", list(endpoint.events.values()))):
        rig.equal(f"the events of {name}", found, entries)
    rig.equal("faults, gaps and false signatures", (load.faults, endpoint.gaps, endpoint.forged),
              ([], [], 0))
    rig.check("orders", load.orders)
    compare(rig, load, entries)
    kinds = collections.Counter(one.kind for one in entries)
    print(f"books, seed {options.seed}: {kills} kills; {len(load.orders)} orders with "
          f"{load.retries} retries, {len(load.submitted)} messages by SMTP; {dict(kinds)}; the next "
          f"host has {len(rig.host.copies)}, {rig.host.duplicates} twice; "
          f"the webhook repeated {endpoint.repeats}", flush=True)
