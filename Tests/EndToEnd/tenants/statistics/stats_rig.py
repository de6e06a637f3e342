"""The rig of the cases for statistics and the brake: customers, sites, and the events' own sums."""

import collections
import datetime
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

from kit.application import Application
from kit.clock import shifted_clock
from kit.next_host import Mail, Session
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, Failure, wait_for

KINDS = ("accepted", "delivered", "deferred", "returned", "expired", "dropped", "suppressed",
         "bounced", "complained", "unsubscribed")
FEEDBACK = "bounces.example.com"
SOURCE = "127.0.0.9"
GONE = "550 5.1.1 No such user"
NAMES: dict[str, Callable[[Table], str | None]] = {
    "account": lambda event: event["account"],
    "domain": lambda event: (event["from"] or "").rpartition("@")[2].lower(),
    "site": lambda event: event["site"],
    "source": lambda event: event["source"]["ip"],
}
# Characters of a time that name its period.
STEPS = {"minute": 16, "hour": 13, "day": 10}


def by_name(stage: str, session: Session) -> str | None:
    """The next host's script: an address says what becomes of it."""
    replies = {"gone": GONE, "later": "450 4.2.1 Try later", "full": "552 5.2.2 Mailbox full"}
    return replies.get(session.recipient.partition("-")[0]) if stage == "rcpt" else None


def stats(node: Node, **query: object) -> Table:
    answer = node.request(f"/v1/stats?{urlencode(query)}")
    if answer.status != 200:
        raise Failure(f"{query}: {answer.status} {answer.text}")
    return answer.json


def counted(node: Node, **query: Any) -> dict[tuple[str, str, str], int]:
    """The numbers of all pages that are not 0, by name, period and kind."""
    found = {}
    while True:
        page = stats(node, **query)
        for row in page["rows"]:
            period = (row["time"] or "")[:STEPS.get(query.get("step", ""), 0)]
            found |= {(row["name"] or "", period, kind): row[kind] for kind in KINDS if row[kind]}
        if page["next"] is None:
            return found
        query["offset"] = page["next"]


def summed(events: list[Table], by: str = "", step: str = "", account: str = "",
           **_: object) -> dict[tuple[str, str, str], int]:
    """What `counted` must give."""
    return dict(collections.Counter(
        ((NAMES[by](event) or "(none)") if by else "", event["time"][:STEPS.get(step, 0)],
         event["event"])
        for event in events if event["event"] in KINDS and account in ("", event["account"])))


class StatsRig(Rig):
    """All mail goes by MX to `host`, which stands for three sites."""

    defaults = {"kills": 100, "accounts": 10_000}
    leaves_mail_queued = True
    customers_domain = "example.com"

    def prepare(self) -> None:
        self.host.script = by_name
        for domain, host in (("far.test", "mx.far.test"), ("near.test", "mx.near.test"),
                             ("provider.test", "mx.test.yahoodns.net")):
            self.dns.put(domain, "MX", f"10 {host}.")
            self.dns.put(host, "A", LOOPBACK)
        self.dns.put("client.test", "MX", "10 mx.near.test.")

    def configure(self, relay: Node) -> None:
        relay.add_api()
        del relay.settings["route"]
        relay.settings["delivery"] |= {"port": self.host.port}
        relay.settings["pool"] = [{"name": "default", "addresses": [SOURCE]}]

    def customer(self, name: str) -> Application:
        app = super().customer(name)
        self.dns.put(f"{name}.example.com", "MX", "10 mx.near.test.")
        return app

    def addresses(self, *kinds: str, domain: str = "far.test") -> list[str]:
        """Mail is expected for those of the kind "ok"."""
        made = [f"{kind}-{next(self.numbers)}@{domain}" for kind in kinds]
        self.expect_mail(*(to for to in made if to.startswith("ok-")))
        return made

    def post(self, app: Application, to: list[str], **members: Any) -> str:
        mail = {"from": f"app@{app.account}.example.com", "to": to, "text": "Hi."}
        if any(one.startswith(("gone-", "full-")) for one in to):
            self.expect_mail(mail["from"])
        answer = app.request("/v1/messages", mail | members)
        if answer.status != 202:
            raise Failure(f"{answer.status}: {answer.text}")
        return answer.id

    def send(self, app: Application, *kinds: str, domain: str = "far.test") -> list[str]:
        """One message. Returns its recipients when each has had an attempt."""
        queue_id = self.post(app, to := self.addresses(*kinds, domain=domain))
        wait_for(f"an attempt for {to[0]} and the others", lambda: set(to) <= {
            event["to"] for event in self.relay.events(id=queue_id) if event["attempt"]})
        return to

    def complain(self, mail: Mail) -> None:
        header = mail.content.partition(b"\r\n\r\n")[0]
        report = (f"From: loop@provider.test\r\nMessage-ID: <{next(self.numbers)}@far.test>\r\n"
                  "Content-Type: multipart/report; report-type=feedback-report; boundary=b\r\n\r\n"
                  "--b\r\n\r\nA complaint.\r\n--b\r\nContent-Type: message/feedback-report\r\n\r\n"
                  "Feedback-Type: abuse\r\nUser-Agent: Tests/1\r\nVersion: 1\r\n\r\n"
                  "--b\r\nContent-Type: text/rfc822-headers\r\n\r\n").encode()
        with Client(self.relay.port) as client:
            self.accepted(client.submit(report + header + b"\r\n\r\n--b--\r\n",
                                        f"complaints@{FEEDBACK}", sender=""))

    def check_equal(self, node: Node, events: list[Table], **query: Any) -> None:
        found, expected = counted(node, **query), summed(events, **query)
        self.equal(f"no difference from the events at {node.name} for {query}:",
                   {key: (found.get(key), expected.get(key)) for key in found.keys() | expected
                    if found.get(key) != expected.get(key)}, {})

    def start_at(self, time: datetime.datetime, after_kill: bool = False) -> None:
        """Starts the node anew, with its wall clock set. A stop writes a checkpoint."""
        if after_kill:
            self.relay.kill()
        self.relay.stop()
        offset = (time - datetime.datetime.now(datetime.UTC)).total_seconds()
        self.relay.environment |= shifted_clock(offset)
        self.relay.start()
