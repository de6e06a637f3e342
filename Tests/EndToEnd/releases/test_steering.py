"""Steering at feature level 7: in this release, back in release 0.7.0, and after finalize.

Each program reads the other's log and checkpoint, and delivers the mail that the other has queued.
So the test also fails if this release writes anything at level 7 that release 0.7.0 cannot read.
Certificates from ACME are not covered.
"""

import base64
import contextlib
import datetime
import hmac
import http.client
import socket

import pytest

from kit import releases
from kit.application import Application, dkim_key
from kit.http_client import Answer, request
from kit.next_host import NextHost
from kit.node import Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, Listener, free_port, run, wait_for, write_secret
from releases.switching import switch

LISTINGS = [
    ("tables", "tables", "name loaded rows"),
    ("rules", "rules", "id action filter reason"),
    ("transcripts", "transcripts", "kind id node to failed"),
    ("platforms", "platforms", "name personal_data"),
    ("accounts", "accounts", "name platform senders personal_data"),
    ("webhooks", "webhooks", "id url account"),
    ("events?limit=5000", "events", "event_id event to"),
]
SPARE_SOURCE, STRANGER = "127.0.0.2", "127.0.0.9"
RETURN_DOMAIN = "bounces.relay.test"
SECRET = b"the secret that signs posted mail"
FULL = "452 4.2.2 The mailbox is full"
ROWS = 2000
ALLOWANCE = 2
MESSAGE = "From: ann@stranger.test\r\nSubject: Hi\r\n\r\nHi.\r\n"
BOUNCE = """\
From: mailer-daemon@outside.test
Content-Type: multipart/report; report-type=delivery-status; boundary=part

--part
Content-Type: message/delivery-status

Reporting-MTA: dns; outside.test

Final-Recipient: rfc822; {}
Action: failed
Status: 5.1.1

--part--
""".replace("\n", "\r\n")


class Endpoint:
    """A web server that records each post, and answers it with `status`."""

    def __init__(self, rig: Rig, status: int) -> None:
        port = free_port()
        self.url, self.status = f"http://{LOOPBACK}:{port}/", status
        self.posts: list[tuple[http.client.HTTPMessage, bytes]] = []
        rig.callback(Listener(LOOPBACK, port, self.serve).close)

    def serve(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            stream.readline()
            fields = http.client.parse_headers(stream)
            self.posts.append((fields, stream.read(int(fields.get("Content-Length", 0)))))
        connection.sendall(
            b"HTTP/1.1 %d Noted\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % self.status)


class Feature:
    """One program's records of one feature. They have their own domain and next host."""

    def __init__(self, rig: Rig, writer: str) -> None:
        self.rig, self.node = rig, rig.relay
        self.name = f"{type(self).__name__.lower()}-{writer}"
        self.domain = f"{self.name}.test"
        self.to = f"jo@{self.domain}"
        self.host = rig.enter_context(contextlib.closing(NextHost()))
        self.route: Table = {
            "domains": [self.domain], "via": f"smtp://{LOOPBACK}:{self.host.port}", "tls": "none"}
        self.node.settings["route"].insert(0, self.route)

    def configure(self) -> None:
        """Adds the feature's settings."""

    def store(self) -> None:
        """Returns when the records can survive a kill."""

    def check(self) -> None:
        """Checks the records after each restart, and leaves them in force."""

    def use_up(self) -> None:
        """Makes the checks that can be made only once, and lets the waiting mail leave."""

    def add_pool(self, **settings: object) -> str:
        """Gives the route a pool, and returns the pool's only address."""
        pools = self.node.settings["pool"]
        source = f"127.0.0.{20 + len(pools)}"
        pools.append({"name": self.name, "addresses": [source], **settings})
        self.route["pool"] = self.name
        return source

    def source_of_new_mail(self) -> str:
        to = self.rig.recipient(self.domain)
        self.node.send(to)
        return self.host.mail_for(to).session.source

    def receive(self, to: str, sender: str, content: str = MESSAGE) -> str:
        """Sends as a client that may not relay, and returns the queue id."""
        with Client(self.node.port, STRANGER) as client:
            return client.submit(content.encode(), to, sender=sender).must_be(250).queue_id

    def deliveries(self) -> list[Table]:
        messages = self.node.get(f"/v1/queue?domain={self.domain}")["messages"]
        return [delivery for message in messages for delivery in message["deliveries"]]

    def retry(self) -> None:
        self.host.replies.clear()
        self.node.command("queue", "retry", "--domain", self.domain, "--yes")


class KnownRecipients(Feature):
    """This feature is stored first, while no other feature changes the used memory."""

    def configure(self) -> None:
        self.node.settings["relay"]["domains"].append(self.domain)

    def answer(self, name: str) -> int:
        with Client(self.node.port, STRANGER) as client:
            client.hello()
            return client.offer(f"{name}@{self.domain}", sender="ann@stranger.test").code

    def store(self) -> None:
        self.host.replies[f"gone@{self.domain}"] = "550 5.1.1 No such user"
        self.learn("gone", 550)
        self.learn("jo", 250)
        self.host.script = lambda *_: "421 4.3.2 Down"
        wait_for("the deferral of a new name", lambda: self.answer("new") == 450)

    def learn(self, name: str, code: int) -> None:
        """An answer is stored in the background, and its row then takes memory."""
        before = self.node.metric("queue_memory_used_ratio")
        self.rig.equal("the server's answer", self.answer(name), code)
        wait_for("the stored answer", lambda: self.node.metric("queue_memory_used_ratio") > before)

    def check(self) -> None:
        self.rig.equal("the answers while the server is down",
                       [self.answer(name) for name in ("jo", "gone", "new")], [250, 550, 450])


class Lookup(Feature):
    def configure(self) -> None:
        rows = [f"row{number}@{self.domain} box{number}@{self.domain}\n" for number in range(ROWS)]
        rows.append(f"/^team-(.*)@{self.name}\\.test$/ $1@{self.domain}\n")
        self.node.command("table", "load", self.name, "-", content="".join(rows))
        self.node.settings["alias"].append({"table": self.name})

    def check(self) -> None:
        number = ROWS - len(self.node.runs)
        self.node.send(f"row{number}@{self.domain}", f"team-red{number}@{self.domain}")
        self.host.wait_for([f"box{number}@{self.domain}", f"red{number}@{self.domain}"])


class MovedMail(Feature):
    def store(self) -> None:
        self.host.replies[self.to] = self.rig.host.replies[self.to] = FULL
        self.node.send(self.to)
        self.node.wait_for_event(event="deferred", to=self.to)
        self.node.command("queue", "move", "--to", self.to, "--to-route", "spare", "--yes")

    def use_up(self) -> None:
        del self.rig.host.replies[self.to]
        self.retry()
        self.rig.expect_mail(self.to)
        self.node.wait_for_event(event="delivered", to=self.to)
        self.rig.equal("the copies on the old and the new route",
                       (self.host.copies[self.to], self.rig.host.copies[self.to]), (0, 1))


class StandingMove(Feature):
    def store(self) -> None:
        self.node.ask(f"queue move --domain {self.domain} --to-pool spare --for 1d --yes")

    def check(self) -> None:
        self.rig.equal("the source", self.source_of_new_mail(), SPARE_SOURCE)


class Limit(Feature):
    def store(self) -> None:
        self.rule = self.node.ask(f"queue limit --domain {self.domain} --rate 1/d --for 1d "
                                  "--reason complaints --yes")["rule"]["id"]
        # Each start of the node may let one more message pass.
        self.waiting = [self.rig.recipient(self.domain) for _ in range(12)]
        for to in self.waiting:
            self.node.send(to)

    def check(self) -> None:
        rates = {rule["id"]: rule.get("rate") for rule in self.node.get("/v1/rules")["rules"]}
        self.rig.equal("the rate", rates[self.rule], "1/d")
        wait_for("limited mail", lambda: any(
            delivery["cause"] == "limited" for delivery in self.deliveries()))
        self.rig.check("at most one message for each start",
                       len(self.host.mails) <= len(self.node.runs), list(self.host.mails))

    def use_up(self) -> None:
        self.node.command("queue", "rule", "cancel", self.rule)
        self.host.wait_for(self.waiting)


class PausedSource(Feature):
    def configure(self) -> None:
        self.source = self.add_pool()

    def store(self) -> None:
        self.node.command("source", "pause", self.source)
        self.node.send(self.to)

    def check(self) -> None:
        states = {row["source"]: row["state"] for row in self.node.get("/v1/sources")["sources"]}
        self.rig.equal("the state", states[self.source], "paused")
        self.rig.equal("the mail during the pause", list(self.host.mails), [])

    def use_up(self) -> None:
        self.node.command("source", "resume", self.source)
        self.rig.equal("the source", self.host.mail_for(self.to).session.source, self.source)


class WarmUp(Feature):
    def configure(self) -> None:
        self.source = self.add_pool(warm_up=str(datetime.datetime.now(datetime.UTC).date()),
                                    warm_up_daily=[ALLOWANCE, 100], overflow="spare")
        self.node.settings["provider"].append({"name": self.name, "domains": [self.domain]})

    def progress(self) -> list[tuple[int, int]]:
        return [(row["warm_up"]["used"], row["warm_up"]["allowed"])
                for row in self.node.get(f"/v1/why?domain={self.domain}")["sources"]
                if row["source"] == self.source and row["warm_up"]]

    def store(self) -> None:
        for _ in range(ALLOWANCE):
            self.rig.equal("the source within the limit", self.source_of_new_mail(), self.source)
        wait_for("a spent allowance", lambda: self.progress() == [(ALLOWANCE, ALLOWANCE)])

    def check(self) -> None:
        self.rig.equal("the source beyond the limit", self.source_of_new_mail(), SPARE_SOURCE)
        self.rig.equal("the progress", self.progress(), [(ALLOWANCE, ALLOWANCE)])


class Transcript(Feature):
    def lines(self) -> list[str]:
        transcripts = self.node.get(f"/v1/transcripts?id={self.id}")["transcripts"]
        return [line["text"] for transcript in transcripts for line in transcript["lines"]]

    def store(self) -> None:
        self.host.replies[self.to] = FULL
        self.id = self.node.send(self.to)
        self.node.wait_for_event(event="deferred", to=self.to)
        self.recorded = wait_for("the transcript", self.lines)
        self.rig.check("the refusal in the transcript", FULL in self.recorded, self.recorded)

    def check(self) -> None:
        self.rig.equal("the lines", self.lines(), self.recorded)

    def use_up(self) -> None:
        self.retry()
        self.host.mail_for(self.to)


class Post(Feature):
    def configure(self) -> None:
        self.endpoint = Endpoint(self.rig, 500)
        self.node.settings["relay"]["domains"].append(self.domain)
        del self.route["tls"]
        self.route |= {"via": self.endpoint.url, "secret_file": write_secret(
            self.rig.folder / self.name, b"whsec_" + base64.b64encode(SECRET))}

    def store(self) -> None:
        self.receive(self.to, "ann@stranger.test")
        self.node.wait_for_event(event="deferred", to=self.to)

    def use_up(self) -> None:
        self.endpoint.status = 200
        self.retry()
        self.rig.expect_mail(self.to)
        self.node.wait_for_event(event="delivered", to=self.to)
        (first_fields, first_body), *_, (fields, body) = self.endpoint.posts
        self.rig.equal("the id", fields["webhook-id"], first_fields["webhook-id"])
        self.rig.equal("the message", body, first_body)
        self.rig.check("the text", body.endswith(b"\r\nHi.\r\n"), body)
        signed = f"{fields['webhook-id']}.{fields['webhook-timestamp']}.".encode() + body
        signature = base64.b64encode(hmac.digest(SECRET, signed, "sha256")).decode()
        self.rig.equal("the signature", fields["webhook-signature"], f"v1,{signature}")


class Forwarding(Feature):
    def configure(self) -> None:
        self.own, self.author = f"own-{self.domain}", f"{self.name}@stranger.test"
        self.gone = f"gone@{self.domain}"
        self.node.settings["relay"]["domains"].append(self.own)
        self.node.settings["alias"] += [
            {"match": f"{name}@{self.own}", "to": [to], "allow_outside": True}
            for name, to in [("queued", self.to), ("sent", self.gone)]]

    def store(self) -> None:
        self.id = self.receive(f"sent@{self.own}", self.author)
        self.return_address = self.host.mail_for(self.gone).sender
        self.host.replies[self.to] = FULL
        self.receive(f"queued@{self.own}", self.author)
        self.node.wait_for_event(event="deferred", to=self.to)

    def use_up(self) -> None:
        self.retry()
        sender = self.host.mail_for(self.to).sender
        self.rig.equal("the return domain", sender.partition("@")[2], RETURN_DOMAIN)
        self.receive(self.return_address, "", BOUNCE.format(self.gone))
        event = self.node.wait_for_event(event="bounced", to=self.gone)
        self.rig.equal("the message of the late bounce", event["id"], self.id)
        report = self.rig.arrived(self.author).content.decode()
        self.rig.check("a report that names only the alias",
                       f"sent@{self.own}" in report and self.gone not in report, report)


class Platform(Feature):
    def call(self, path: str, body: Table | None = None) -> Answer:
        return request(self.node.api, path, body, {"Authorization": f"Bearer {self.token}"})

    def send(self, name: str, to: str) -> Answer:
        return self.cafe.request(
            "/v1/messages", {"from": f"{name}@{self.domain}", "to": [to], "text": "Hi."})

    def store(self) -> None:
        node, account = self.node, f"cafe-{self.name}"
        self.token = node.ask(f"key create {self.name} --role platform")["token"]
        node.command("platform", "update", self.name, "--personal-data")
        self.selector, key = dkim_key(self.name, self.domain)
        node.command("domain", "add", self.domain, "--account", f"platform:{self.name}",
                     "--verified", "--selector", self.selector,
                     "--key", write_secret(self.rig.folder / self.name, key.encode()))
        self.webhook = Endpoint(self.rig, 200)
        for path, body in [("/v1/webhooks", {"url": self.webhook.url}),
                           ("/v1/accounts", {"name": account, "senders": [f"cafe@{self.domain}"]})]:
            answer = self.call(path, body)
            self.rig.check(f"success at {path}", answer.status // 100 == 2, answer.text)
        node.command("account", "update", account, "--personal-data")
        self.cafe = Application(node, account)

    def check(self) -> None:
        self.guest = self.rig.recipient(self.domain)
        self.rig.equal("another sender's status", self.send("bakery", self.to).status, 403)
        self.node.wait_for_event(event="delivered", id=self.send("cafe", self.guest).id)
        content = self.host.mail_for(self.guest).content.decode()
        self.rig.check("the platform's signature",
                       f"d={self.domain}" in content and f"s={self.selector}" in content, content)
        path = f"/v1/address?address={self.guest}"
        self.rig.equal("the access to personal data",
                       [self.call(path).status, self.cafe.request(path).status], [200, 200])

    def use_up(self) -> None:
        wait_for("the platform's webhook", lambda: any(
            self.guest.encode() in body for _, body in self.webhook.posts))


def store(rig: Rig, writer: str) -> list[Feature]:
    features = [kind(rig, writer) for kind in Feature.__subclasses__()]
    for feature in features:
        feature.configure()
    rig.relay.reload()
    for feature in features:
        feature.store()
    return features


def reopen(rig: Rig, features: list[Feature], program: str, kills: bool) -> None:
    switch(rig, LISTINGS, program, kills)
    for feature in features:
        with rig.case(f"{feature.name} after start {len(rig.relay.runs)}"):
            feature.check()


def use_up(rig: Rig, features: list[Feature]) -> None:
    for feature in features:
        with rig.case(feature.name):
            feature.use_up()


@pytest.mark.release("0.7.0")
def test_steering(rig: Rig) -> None:
    node = rig.relay
    released = node.program = releases.program("0.7.0")
    node.add_api()
    node.settings["delivery"]["retry"] = ["1h"]
    node.settings["route"].insert(
        0, {"name": "spare", "via": f"smtp://{LOOPBACK}:{rig.host.port}", "tls": "none"})
    node.settings |= {
        "dkim": {"check_dns": False}, "account_webhooks": {"allow": ["127.0.0.0/8"]},
        "feedback": {"domain": RETURN_DOMAIN}, "alias": [], "provider": [],
        "pool": [{"name": "default", "addresses": [LOOPBACK]},
                 {"name": "spare", "addresses": [SPARE_SOURCE]}]}
    node.start()
    wait_for("level 7", lambda: node.get("/v1/cluster")["feature_level"] == 7)
    old = store(rig, "released")
    node.command("backup", "save", str(rig.folder / "old"))
    run(rig.folder, rig.program, "backup", "verify", "old")
    reopen(rig, old, rig.program, kills=True)
    new = store(rig, "current")
    node.command("backup", "save", str(rig.folder / "new"))
    run(rig.folder, released, "backup", "verify", "new")
    for program, kills in [(released, True), (rig.program, False), (released, False)]:
        reopen(rig, old + new, program, kills)
    use_up(rig, new)
    reopen(rig, old, rig.program, kills=True)
    rig.equal("the level before finalize", node.get("/v1/cluster")["feature_level"], 7)
    node.command("cluster", "finalize")
    reopen(rig, old, rig.program, kills=True)
    status = node.get("/v1/cluster")
    rig.equal("the level after finalize", status["feature_level"], status["feature_level_newest"])
    use_up(rig, old)
