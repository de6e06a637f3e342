"""Transactional, bulk and test mail: how each is told, its order, its limits and its reports."""

import contextlib
import threading
import time

import pytest

from kit.application import Application
from kit.http_client import Answer
from kit.next_host import Session
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

AUTHOR = "news@shop.test"
UNKNOWN = "550 5.1.1 No such user"
LATER = "451 4.3.0 Try later"


class StreamRig(Rig):
    defaults = {"backlog": 100_000}
    leaves_mail_queued = True

    def configure(self, relay: Node) -> None:
        relay.add_api()

    def shop(self, options: str) -> Application:
        self.relay.ask(f"account create shop {options}")
        return self.customer()

    def readers(self, count: int) -> list[str]:
        readers = [self.recipient() for _ in range(count)]
        self.expect_mail(*readers)
        return readers


def mail(to: str, **members: object) -> Table:
    return {"from": AUTHOR, "to": [to], "text": "Hello.", **members}


def send(client: Application | Node, to: str, **members: object) -> Answer:
    return client.request("/v1/messages", mail(to, **members))


def batch(client: Application | Node, readers: list[str], **members: object) -> Answer:
    return client.request("/v1/messages/batch",
                          {"messages": [mail(to, **members) for to in readers]})


def stream_of(rig: Rig, to: str) -> tuple[str, str | None]:
    rig.check("no field of ours", b"posthouse-stream" not in rig.arrived(to).content.lower())
    event = rig.relay.wait_for_event(to=to, event="delivered")
    return event["stream"], event["list"]


def test_classification(rig: StreamRig) -> None:
    node = rig.relay
    rig.start()
    for header, expected in (
            ("X-List-Id: a\r\nList-Unsubscribe-Post: b", ("transactional", None)),
            ("Precedence: not-bulk", ("transactional", None)),
            ("PRECEDENCE:\r\n Bulk (weekly)", ("bulk", None)),
            ("List-ID: <news.shop.test>", ("bulk", None)),
            ("List-Unsubscribe: <https://shop.test/u>", ("bulk", None)),
            ("Posthouse-Stream: Bulk", ("bulk", None)),
            ("Posthouse-List: news", ("bulk", "news")),
            ("Posthouse-List: news\r\nPosthouse-Stream: transactional", ("transactional", "news"))):
        by_smtp, by_http = rig.readers(2)
        node.send(by_smtp, header=header, body="List-Id: in the text")
        send(node, by_http, text="", message=f"{header}\r\n\r\nHello.\r\n")
        rig.equal(header, [stream_of(rig, by_smtp), stream_of(rig, by_http)], [expected] * 2)
    rig.begins(rig.attempt(node.port, b"Posthouse-Stream: test\r\n\r\nHi.\r\n"), ".: 554 5.6.0")
    rig.refused(send(node, "x@far.test", stream="test"), 400, "transactional or bulk")
    rig.refused(send(node, "x@far.test", stream="bulk", text="",
                     message="Posthouse-Stream: transactional\r\n\r\nHi."), 400, "another stream")
    for by, counts in (("stream", {"bulk": 10, "transactional": 6}),
                       ("list", {"news": 4, "(none)": 12})):
        rows = node.ask(f"stats --by {by}")["rows"]
        rig.equal(f"by {by}", {row["name"]: row["delivered"] for row in rows}, counts)
    rig.equal("filtered events", len(node.events(stream="bulk", list="News", event="delivered")), 2)
    rig.equal("an unknown stream", node.page(stream="news")[0], 400)


def test_key_with_a_stream(rig: StreamRig) -> None:
    port = rig.relay.add_submission()
    rig.start()
    rig.customer()
    bulk, single = (Application(rig.relay, "shop", "send", "--stream", stream)
                    for stream in ("bulk", "transactional"))
    readers = rig.readers(4)
    with contextlib.closing(Client(port)) as client:
        client.sign_in(bulk.id, bulk.secret)
        rig.accepted(client.submit(b"Subject: Hi\r\n\r\nHi.\r\n", readers[0], sender=AUTHOR))
    send(bulk, readers[1])
    send(bulk, readers[2], stream="transactional")
    send(single, readers[3], list="news")
    rig.equal("the streams", [stream_of(rig, to)[0] for to in readers],
              ["bulk", "bulk", "transactional", "transactional"])


@pytest.mark.parametrize("has_account", [True, False])
def test_code_passes_leased_newsletter(rig: StreamRig, has_account: bool) -> None:
    gate = threading.Event()
    rig.callback(gate.set)

    def hold(stage: str, _session: Session) -> None:
        if stage == "dot":
            gate.wait()

    rig.host.script = hold
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    client = rig.customer() if has_account else rig.relay
    *readers, code = rig.readers(41)
    batch(client, readers, list="news")
    wait_for("bulk on the node", lambda: len(rig.relay.last_replies("leased")) >= 6)
    send(client, code)
    wait_for("the code's lease", lambda: code in rig.relay.last_replies("leased"))
    gate.set()
    rig.host.wait_for([*readers, code])
    rig.check("the code among the first", code in list(rig.host.mails)[:3], list(rig.host.mails))


def test_quota_and_rate_of_each_stream(rig: StreamRig) -> None:
    node = rig.relay
    rig.start()
    shop = rig.shop("--rate 1/h --max-queued-messages 10")
    trial = Application(node, "shop", "send", "--test")
    send(trial, "first@far.test")
    node.wait_for_event(stream="test", event="delivered")
    batch(trial, [f"t{n}@far.test" for n in range(10)])
    rig.refused(send(trial, "last@far.test"), 429, "account_quota")
    send(shop, real := rig.recipient())
    rig.equal("real mail after the tests", stream_of(rig, real)[0], "transactional")
    batch(shop, [f"r{n}@far.test" for n in range(9)], list="news")
    rig.refused(send(shop, "more@far.test", list="news"), 429, "account_quota")
    rig.equal("a code", send(shop, "code@far.test").status, 202)
    rig.equal("the queue", [shop.get(f"/v1/queue?stream={stream}")["total"]
                            for stream in ("test", "bulk", "transactional")], [10, 9, 1])
    rule = node.ask("queue hold --stream bulk --for 1h --dry-run")["rule"]
    rig.equal("a rule's filter", rule["filter"], {"stream": "bulk"})
    node.ask("queue drop --list news --yes")
    rig.equal("what is left", shop.get("/v1/account")["queued_messages"], 1)


def test_rate_counts_each_recipient(rig: StreamRig) -> None:
    rig.start()
    shop = rig.shop("--rate 1/h")
    first, *blind = rig.readers(50)
    send(shop, first, bcc=blind)
    rig.equal("the first transaction", rig.arrived(first).recipients, [first])
    rig.equal("who waits", set(rig.relay.last_replies("queued")), set(blind))
    rig.relay.ask("account update shop --rate none")
    rig.host.wait_for(blind)
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_no_needless_delay_notice(rig: StreamRig) -> None:
    rig.relay.settings["delivery"]["delay_notice"] = "1s"
    rig.start()
    shop = rig.shop("--rate 1/h")
    rig.host.replies |= {"reader@far.test": LATER, "control@far.test": LATER}
    send(shop, "reader@far.test", list="news")
    rig.relay.wait_for_event(event="deferred")
    send(shop, "waiting@far.test")
    rig.relay.send("control@far.test", sender=(person := rig.recipient()))
    rig.arrived(person)
    rig.equal("the account's notices", rig.relay.events(account="shop", event="report_sent"), [])


def test_events_instead_of_bounces(rig: StreamRig) -> None:
    rig.relay.settings["account"] = [{"name": "filed", "networks": [LOOPBACK], "reports": "events"}]
    rig.start()
    rig.host.replies["gone@far.test"] = UNKNOWN
    send(rig.shop("--reports events"), "gone@far.test")
    rig.relay.send("gone@far.test")
    for account in ("shop", "filed"):
        rig.relay.wait_for_event(account=account, event="returned")
    rig.wait_until_empty()
    rig.equal("mail", list(rig.host.mails), [])


def test_waiting_bounces_leave_the_quota_free(rig: StreamRig) -> None:
    rig.start()
    shop = rig.shop("--max-queued-messages 1")
    rig.host.replies |= {"gone@far.test": UNKNOWN, AUTHOR: LATER}
    send(shop, "gone@far.test")
    rig.relay.wait_for_event(to=AUTHOR, event="deferred")
    rig.equal("the next message", send(shop, to := rig.recipient()).status, 202)
    rig.arrived(to)


@pytest.mark.measurement
@pytest.mark.parametrize("limit", [
    "connections", "one_connection", "provider_rate", "account_rate", "no_account"])
def test_code_behind_newsletter(rig: StreamRig, limit: str) -> None:
    """On three nodes. Each limit gives several turns a second."""
    attempted: dict[str, float] = {}

    def note(stage: str, session: Session) -> None:
        if stage == "rcpt":
            attempted.setdefault(session.recipient, time.monotonic())
        elif stage == "dot" and "connection" in limit:
            time.sleep(0.1 if limit == "one_connection" else 1)

    rig.host.script = note
    rig.cluster()
    for node in rig.relays:
        node.settings["node"]["log"] = "notice"
        if limit == "one_connection":
            node.settings["delivery"]["connections_per_destination"] = 1
        if limit in ("provider_rate", "no_account"):
            node.settings["provider"] = [
                {"name": "big", "domains": ["example.test"], "rate": "600/m"}]
    rig.start()
    backlog = rig.options.backlog
    rate = "600/m" if limit == "account_rate" else "none"
    shop = rig.shop(f"--rate {rate} --max-queued-messages {2 * backlog}")
    for _ in range(backlog // 500):
        answer = batch(rig.relay if limit == "no_account" else shop, rig.readers(500), list="news")
        rig.equal("a batch", answer.status, 202)
    wait_for("the newsletter's start", lambda: len(attempted) > 30)
    seconds = []
    for node, code in zip(rig.relays * 10, rig.readers(30), strict=True):
        shop.node = node
        began = time.monotonic()
        send(node if limit == "no_account" else shop, code)
        seconds.append(wait_for("the code", lambda to=code: attempted.get(to), 0.05) - began)
    waiting = rig.relay.get("/v1/queue?stream=bulk&limit=1")["total"]
    rig.figures.append(f"{limit}: behind {waiting}, a code is attempted after "
                       f"{sorted(seconds)[15]:.2f} s, at most {max(seconds):.2f} s")
    rig.check("a newsletter that still waits", waiting > backlog // 2, waiting)
    rig.check("each code within 2 s", max(seconds) < 2, [round(one, 1) for one in seconds])
