"""Five issues from a program that never cleans its list, while nodes are killed."""

import contextlib
import itertools
import re
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate
from functools import partial

import pytest

from kit.certificates import Certificate
from kit.http_client import request
from kit.node import Node
from kit.smtp_client import Client
from kit.system import Failure, Listener, free_port, in_background, wait_for, write_secret
from tenants.campaign.audience import ISSUES, PROVIDERS, Audience, Copy, Reader
from tenants.reports.report_rig import COMPLAINTS, bounce, complaint
from tenants.webhooks.handler_rig import PATHS, HandlerRig

NEWS = "news@shop.example.com"
# The issue's number completes it.
CAMPAIGN = "7c1f0a52-93be-4d60-8a11-00000000000"
TEXT = "<p>This is what has happened since our last issue.</p>\r\n" * 40
WORKERS = 6


def as_listmonk(to: str, issue: int) -> bytes:
    subscriber = uuid.uuid5(uuid.NAMESPACE_DNS, to)
    return "\r\n".join([
        f'From: "News" <{NEWS}>', f"To: <{to}>", f"Subject: Issue {issue}", f"Date: {formatdate()}",
        f"Message-Id: <{issue}.{subscriber}@shop.example.com>", "Mime-Version: 1.0",
        f"X-Listmonk-Campaign: {CAMPAIGN}{issue}", f"X-Listmonk-Subscriber: {subscriber}",
        f"List-Unsubscribe: <https://shop.example.com/subscription/{CAMPAIGN}{issue}/{subscriber}>",
        "List-Unsubscribe-Post: List-Unsubscribe=One-Click",
        "Content-Type: text/html; charset=UTF-8", "Content-Transfer-Encoding: quoted-printable",
        "", TEXT]).encode()


class CampaignRig(HandlerRig):
    defaults = {"readers": 2000, "seed": 1}

    def prepare(self) -> None:
        super().prepare()
        self.audience = Audience(self.options.readers, self.options.seed)
        self.expect_mail(*self.audience.readers)
        self.mx_port = free_port()
        self.submission: dict[str, int] = {}
        self.cpu_seconds = 0.0
        for number, domain in enumerate(PROVIDERS, 1):
            self.dns.put(domain, "MX", f"10 mx.{domain}.")
            self.dns.put(f"mx.{domain}", "A", f"127.0.1.{number}")
            self.callback(Listener(f"127.0.1.{number}", self.mx_port, self.audience.serve).close)

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        pem = write_secret(self.folder / f"{relay.name}.pem", Certificate("relay.test").pem())
        self.submission[relay.name] = relay.add_listener(
            mode="submission", tls="starttls", certificate=pem, key=pem)
        relay.settings["delivery"]["port"] = self.mx_port

    def open_shop(self) -> None:
        self.cluster()
        self.start()
        self.turns = itertools.cycle(self.relays)
        self.shop = self.customer("shop")
        self.relay.ask("account update shop --reports events")
        for name in PATHS:
            self.subscribe(self.shop, name, "returned", "expired", "bounced", "complained")
        for _ in range(WORKERS):
            in_background(self.pass_reactions)
            self.callback(self.audience.reactions.put, None)

    def pass_reactions(self) -> None:
        for reader, copy in iter(self.audience.reactions.get, None):
            wait_for(f"the reaction of {reader.address}", partial(self.react, reader, copy))
            if not reader.is_dead:
                reader.confirmed_at = min(reader.confirmed_at, time.monotonic())
            self.audience.reactions.task_done()

    def react(self, reader: Reader, copy: Copy) -> bool:
        node = next(self.turns)
        with contextlib.suppress(OSError):
            if reader.kind == "leaves":
                # The mail has the program's own link, so the program tells the relay.
                return request(node.api, "/v1/suppressions/add", {"addresses": [reader.address]},
                               self.shop.credentials).status == 200
            if reader.is_dead:
                return self.bring(bounce(copy), copy.sender, node).code == 250
            return self.bring(complaint(copy), COMPLAINTS, node).code == 250
        return False

    def submit(self, addresses: list[str]) -> None:
        def session() -> bool:
            count, port = len(addresses), self.submission[next(self.turns).name]
            with contextlib.suppress(OSError, Failure), Client(port) as client:
                client.sign_in(self.shop.id, self.shop.secret)
                while addresses:
                    to = addresses[-1]
                    reply = client.submit(as_listmonk(to, self.audience.issue), to, sender=NEWS)
                    if reply.must_be(250, 550).code == 550:
                        client.say("RSET")
                    addresses.pop()
            return len(addresses) < count

        while addresses:
            wait_for("a node to accept mail", session)

    def send_issue(self, way: str) -> None:
        addresses, issue = list(self.audience.readers), self.audience.issue
        if way == "listmonk":
            with ThreadPoolExecutor(WORKERS) as pool:
                list(pool.map(self.submit, [addresses[start::WORKERS] for start in range(WORKERS)]))
            return
        sender = self.send_by_anymail(self.shop, [
            {"from_email": NEWS, "to": [to], "subject": f"Issue {issue}", "body": TEXT,
             "tags": ["news"], "metadata": {"campaign": f"{CAMPAIGN}{issue}"}} for to in addresses])
        if sender.process.wait() != 0:
            raise Failure("\n".join(sender.lines[-5:]))

    def wait_patiently(self, what: str, is_done: Callable[[], object]) -> None:
        """For as long as anything moves."""
        def progress() -> tuple[int, ...]:
            return (len(self.audience.attempts), self.audience.reactions.unfinished_tasks,
                    *(len(self.handled(name)) for name in PATHS))

        while not is_done():
            before = progress()
            time.sleep(0.2)
            wait_for(what, lambda before=before: progress() != before or is_done())

    def has_settled(self) -> bool:
        if self.audience.reactions.unfinished_tasks:
            return False
        if self.relay.get("/v1/queue?state=deferred&limit=1").get("total"):
            self.relay.call("queue retry --state deferred --yes")
        is_empty = all(node.get("/v1/queue?limit=1").get("total") == 0 for node in self.relays)
        return is_empty and not self.audience.reactions.unfinished_tasks

    def publish(self, issue: int, way: str) -> None:
        """After a third of the issue, the leader or a follower dies."""
        self.audience.issue = issue
        third = len(self.audience.attempts) + len(self.audience.readers) // 3
        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(self.send_issue, way)
            self.wait_patiently("the first attempts", lambda: (
                sending.done() and sending.result()) or len(self.audience.attempts) >= third)
            leader = self.leader()
            victim = leader if issue % 2 else next(one for one in self.relays if one is not leader)
            self.cpu_seconds += victim.cpu_seconds()
            victim.restart()
            sending.result()
        self.wait_patiently(f"the end of issue {issue}", self.has_settled)
        time.sleep(1)  # suppression.interval

    def suppressed(self) -> set[str]:
        listed = self.relay.command("suppress", "export", "--account", "shop")
        return set(re.findall(r"reader\d+@provider\d+\.test", listed))

    def unheard(self, name: str) -> set[tuple[str, str, int]]:
        """An event counts only if it names its campaign."""
        events = self.handled(name)
        for event in events:
            if "issues" not in event:
                event["issues"] = re.findall(rf"{CAMPAIGN}(\d)", str(event))
        return self.audience.feedback - {(one["event_type"], one["recipient"], int(issue))
                                         for one in events for issue in one["issues"]}


@pytest.mark.long
@pytest.mark.parametrize("way", ["listmonk", "anymail"])
def test_campaign(rig: CampaignRig, way: str, request: pytest.FixtureRequest) -> None:
    def figure(text: str, holds: object = True, found: object = None) -> None:
        request.node.user_properties.append(("figure", text))
        rig.check(f"better than: {text}", holds, found)

    rig.open_shop()
    audience, began, own_seconds = rig.audience, time.monotonic(), time.process_time()
    readers = audience.readers.values()
    dead = {one.address for one in readers if one.is_dead}
    good = {one.address for one in readers if one.kind == "reads"}
    listed: set[str] = set()
    for issue in range(1, ISSUES + 1):
        rig.publish(issue, way)
        listed |= (now := rig.suppressed())
        figure(f"dead addresses suppressed after issue {issue}: {len(dead & now)} of {len(dead)}",
               issue < 3 or len(dead & now) >= 0.95 * len(dead), dead - now)
    figure(f"good addresses ever suppressed: {len(good & listed)} of {len(good)}",
           not good & listed, good & listed)
    late = [one for one, start in audience.attempts if start > one.confirmed_at]
    wishes = sum(one.confirmed_at < time.monotonic() for one in readers)
    figure(f"attempts after {wishes} confirmed complaints and unsubscriptions: {len(late)}",
           not late and wishes == len(readers) // 100, [(one.address, one.kind) for one in late])
    lost = {("bounced", one.address, issue) for one in readers if not one.is_dead
            for issue in range(1, one.last_issue + 1) if issue not in one.issues}
    lost -= audience.feedback
    figure(f"wanted copies that were neither delivered nor refused: {len(lost)}", not lost, lost)
    for name in PATHS:
        with contextlib.suppress(Failure):
            rig.wait_patiently("the events", lambda name=name: not rig.unheard(name))
        missing, count = rig.unheard(name), len(audience.feedback)
        figure(f"bounces and complaints at Anymail's handler for {name}: "
               f"{count - len(missing)} of {count}", not missing, missing)
    spent = rig.cpu_seconds + sum(node.cpu_seconds() for node in rig.relays)
    figure(f"{len(audience.attempts)} attempts and {ISSUES} kills in "
           f"{time.monotonic() - began:.0f} s; CPU of the nodes {spent:.0f} s, of this test "
           f"without Django {time.process_time() - own_seconds:.0f} s")
