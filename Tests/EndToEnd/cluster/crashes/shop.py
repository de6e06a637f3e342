"""The application: it repeats each request until a node answers, and keeps books."""

import collections
import dataclasses
import datetime
import itertools
import random
import threading
import time
from typing import Any

import boto3
import botocore.config

from cluster.crashes.crash_rig import SUPPRESSED, CrashRig
from kit.http_client import Answer, request
from kit.node import Node, Table
from kit.system import PATIENCE_SECONDS, Failure, wait_for
from tenants.ses.ses_rig import SHOP

SENDERS = 6
MESSAGES_PER_SECOND = 5
# The share of good answers that the application ignores, as if a balancer had lost them.
LOST_SHARE = 0.1
# The final event, by the first word of an address.
FATES = {"good": "delivered", "full": "delivered", "unknown": "returned", "stopped": "suppressed"}


def fate(to: str) -> str:
    return FATES[to.partition("@")[0].rstrip("0123456789-")]


@dataclasses.dataclass
class Order:
    """One message. Its sender, and each recipient that is not suppressed, is its own."""

    number: int
    to: list[str]
    # In seconds since 1970; 0 for at once.
    send_at: int = 0
    # The queue id, from the answer.
    id: str = ""

    @property
    def sender(self) -> str:
        return f"order{self.number}@{SHOP}"

    @property
    def text(self) -> str:
        return f"Order {self.number} is on its way."

    @property
    def json(self) -> Table:
        members = {"from": self.sender, "to": self.to, "subject": "Your order", "text": self.text}
        due = datetime.datetime.fromtimestamp(self.send_at, datetime.UTC)
        return members | ({"send_at": due.isoformat()} if self.send_at else {})


class Shop:
    def __init__(self, rig: CrashRig) -> None:
        self.rig = rig
        self.books: list[Order] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self.closing = threading.Event()
        # By node: set whenever a request to it begins.
        self.calling = {relay.name: threading.Event() for relay in rig.relays}
        self._numbers = itertools.count()
        self._session = boto3.session.Session()
        self._lock = threading.Lock()

    def keep_sending(self, seed: str) -> None:
        """One of the SENDERS. Its failure ends all."""
        dice = random.Random(seed)
        ways = itertools.cycle(dice.sample([self.single, self.single, self.ses, self.batch], 4))
        try:
            while not self.closing.is_set():
                orders = next(ways)(dice)
                self.books += orders
                self.closing.wait(dice.uniform(0, 2) * len(orders) * SENDERS / MESSAGES_PER_SECOND)
        finally:
            self.closing.set()

    def single(self, dice: random.Random) -> list[Order]:
        return [self.send(self._order(dice, may_wait=True))]

    def last(self) -> Order:
        number = next(self._numbers)
        self.books.append(self.send(Order(number, [f"good{number}@far.test"])))
        return self.books[-1]

    def send(self, order: Order) -> Order:
        answer = self._post("/v1/messages", order.json, f"order-{order.number}")
        order.id = answer.id
        self.rig.equal(
            f"the answer for {order.id}",
            [(one["to"], one["status"]) for one in answer.json["messages"]],
            [(to, "suppressed" if to in SUPPRESSED else "accepted") for to in order.to])
        self._count("single")
        return order

    def batch(self, dice: random.Random) -> list[Order]:
        """Some batches end with a message that must be refused."""
        orders = [self._order(dice, may_wait=True) for _ in range(dice.randint(2, 6))]
        bad = [orders[0].json | {"to": "no address"}] * (dice.random() < 0.3)
        body = {"messages": [order.json for order in orders] + bad}
        answer = self._post("/v1/messages/batch", body, f"batch-{orders[0].number}")
        results = answer.json["results"]
        self.rig.equal("a batch's results", [one["status"] for one in results],
                       [202] * len(orders) + [400] * len(bad))
        for order, result in zip(orders, results, strict=False):
            order.id = result["id"]
            self._count("in batches")
        return orders

    def ses(self, dice: random.Random) -> list[Order]:
        """Only boto3 retries. A new client has a full budget of retries."""
        order = self._order(dice, may_wait=False)
        key, endpoint = self.rig.sender, self.rig.relay.api
        config = botocore.config.Config(retries={"mode": "standard", "total_max_attempts": 30},
                                        read_timeout=PATIENCE_SECONDS)
        with self._lock:
            client = self._session.client(
                "sesv2", endpoint_url=f"http://{endpoint}", region_name="eu-central-1",
                aws_access_key_id=key["id"], aws_secret_access_key=key["secret"], config=config)

        def balance(request: Any, **_: object) -> None:
            request.headers["Host"] = endpoint
            request.url = request.url.replace(endpoint, self._choose_node().api)

        def lose(response: Any, **_: object) -> int | None:
            """Gives the seconds until the next attempt, or leaves the decision to boto3."""
            if not response or "MessageId" not in response[1]:
                self._count("failed attempts")
                return None
            return 0 if self._is_lost() else None

        client.meta.events.register("before-send", balance)
        client.meta.events.register_first("needs-retry.sesv2", lose)
        content = {"Subject": {"Data": "Your order"}, "Body": {"Text": {"Data": order.text}}}
        order.id = client.send_email(
            FromEmailAddress=order.sender, Destination={"ToAddresses": order.to},
            Content={"Simple": content})["MessageId"]
        # The checks use the queue id, with which an outward id begins.
        order.id = "-".join(order.id.split("-")[:2])
        client.close()
        self._count("by SES")
        return [order]

    def _order(self, dice: random.Random, may_wait: bool) -> Order:
        number = next(self._numbers)
        kinds = dice.choice([["good"]] * 10 + [
            ["good", "good"], ["full"], ["unknown"], ["stopped"], ["good", "full"],
            ["stopped", "good", "unknown"]])
        to = [dice.choice(SUPPRESSED) if kind == "stopped" else f"{kind}{number}-{place}@far.test"
              for place, kind in enumerate(kinds)]
        waits = may_wait and dice.random() < 0.25
        return Order(number, to, int(time.time()) + dice.randint(2, 8) if waits else 0)

    def _post(self, path: str, body: Table, key: str) -> Answer:
        fields = {"Authorization": f"Bearer {self.rig.sender['token']}"}
        fields |= {} if self.rig.options.without_keys else {"Idempotency-Key": key}
        has_answer = False

        def attempt() -> Answer | None:
            nonlocal has_answer
            try:
                answer = request(self._choose_node().api, path, body, fields)
            except OSError:
                answer = None
            if answer and answer.status not in (202, 207, 503):
                raise Failure(f"{key}: {answer.status} {answer.text}")
            if not answer or answer.status == 503 or any(
                    one["status"] == 503 for one in answer.json.get("results", [])):
                self._count("failed attempts")
                return None
            if answer.headers["Idempotent-Replayed"] and not has_answer:
                self._count("replays after a failed attempt")
            has_answer = True
            return None if self._is_lost() else answer

        return wait_for(f"an answer for {key}", attempt)

    def _choose_node(self) -> Node:
        """As a balancer without health checks."""
        node = random.choice(self.rig.relays)
        self.calling[node.name].set()
        return node

    def _is_lost(self) -> bool:
        if is_lost := random.random() < LOST_SHARE:
            self._count("ignored answers")
        return is_lost

    def _count(self, what: str) -> None:
        with self._lock:
            self.counts[what] += 1
