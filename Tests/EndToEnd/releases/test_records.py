"""What feature level 5 stores: in this release, back in release 0.4.0, and after finalize.

Both programs store records in turn, so the test also fails if this release writes anything at
level 5 that release 0.4.0 cannot read.
"""

import hashlib
import json

import pytest

from kit import releases
from kit.application import Application
from kit.http_client import request
from kit.rig import Rig
from kit.system import run, wait_for
from releases.switching import switch

LISTINGS = [
    ("accounts", "accounts", "name platform reports"),
    ("keys", "keys", "id name role account stream"),
    ("platforms", "platforms", "name max_accounts"),
    ("webhooks", "webhooks", "id url account format"),
    ("suppressions?account=first", "suppressions", "address list"),
    ("events?limit=5000", "events", "event_id event to stream subject"),
    ("events?event=refused", "events", "event_id to"),
]
# A body of several chunks that hardly compresses.
LARGE = "\n".join(hashlib.sha256(b"%d" % number).hexdigest() for number in range(3000))


class Shop:
    """A platform's account with kept content, a refusal, an erased reader and paused bulk mail."""

    def __init__(self, rig: Rig, name: str) -> None:
        self.rig = rig
        self.name = name
        node = rig.relay
        token = node.ask(f"key create saas-{name} --role platform")["token"]
        self.platform = {"Authorization": f"Bearer {token}"}
        node.command("platform", "update", f"saas-{name}", "--max-accounts", "7")
        made = request(node.api, "/v1/accounts", {"name": name, "reports": "events"}, self.platform)
        rig.check("the platform's account", made.status // 100 == 2, made.text)
        self.application = rig.customer(name)
        node.command("webhook", "create", "http://127.0.0.1:9/", "--account", name,
                     "--format", "ses")
        self.kept = {who: self.deliver(who, text)
                     for who, text in [("small", "Hi."), ("large", LARGE)]}
        self.deliver("erased", "Hi.")
        self.content = {who: self.raw(who) for who in self.kept}
        rig.equal("a refusal", self.send(self.application, "jo@refused.test").status // 100, 4)
        node.command("suppress", "add", self.address("erased"), "--account", name)
        # Before finalize, events cannot be searched for a Reply-To, so the exit code may be 10.
        erasure = node.ask(f"address erase {self.address('erased')} --yes")
        rig.check("the erasure", erasure.get("all_found_erased", erasure["finished"]), erasure)
        node.command("account", "pause", name, "--reason", "unpaid")
        newsletter = Application(node, name, "send", "--stream", "bulk")
        self.waiting = self.send(newsletter, self.address("waiting")).id

    def address(self, who: str) -> str:
        return f"{who}@readers-{self.name}.test"

    def send(self, application: Application, *to: str, text: str = "Hi."):
        return application.request("/v1/messages", {
            "from": f"news@{self.name}.test", "to": to, "subject": "Rechnung für Mai",
            "reply_to": f"help@{self.name}.test", "text": text})

    def deliver(self, who: str, text: str) -> str:
        queue_id = self.send(self.application, self.address(who), text=text).id
        self.rig.arrived(self.address(who))
        self.rig.relay.wait_for_event(event="delivered", to=self.address(who))
        return queue_id

    def raw(self, who: str) -> str:
        answer = self.rig.relay.request(f"/v1/messages/{self.kept[who]}/raw")
        self.rig.equal(f"the status of the {who} content", answer.status, 200)
        return answer.text

    def check_use(self) -> None:
        rig = self.rig
        node = rig.relay
        accounts = request(node.api, "/v1/accounts", None, self.platform).json["accounts"]
        rig.equal("the platform's accounts", [row["name"] for row in accounts], [self.name])
        node.command("account", "resume", self.name)
        event = node.wait_for_event(event="delivered", to=self.address("waiting"))
        rig.equal("the waiting message", (event["id"], event["stream"]), (self.waiting, "bulk"))
        answer = self.send(self.application, self.address("erased"), self.address("new"))
        rig.check("that the erased entry still applies", "suppressed" in answer.text, answer.text)
        rig.expect_mail(self.address("waiting"), self.address("new"))
        for who, queue_id in self.kept.items():
            rig.check(f"the same {who} content", self.raw(who) == self.content[who])
            node.command("message", "resend", queue_id)
        wait_for("the resends", lambda: all(
            rig.host.copies[self.address(who)] == 2 for who in self.kept))


@pytest.mark.slow
@pytest.mark.release("0.4.0")
def test_records(rig: Rig) -> None:
    node = rig.relay
    released = releases.program("0.4.0")
    node.program = released
    node.add_api()
    node.settings |= {
        "dkim": {"check_dns": False}, "account_webhooks": {"allow": ["127.0.0.0/8"]},
        "history": {"subjects": True, "keep_content": "7d"},
        "access": [{"to": ["*@refused.test"], "do": "refuse"}]}
    node.start()
    shops = []
    for name, program, kills in [("first", released, False), ("second", rig.program, True),
                                 ("third", rig.program, False), ("fourth", released, True)]:
        shops.append(Shop(rig, name))
        node.command("backup", "save", str(rig.folder / name))
        run(rig.folder, program, "backup", "verify", name)
        switch(rig, LISTINGS, program, kills)
    switch(rig, LISTINGS, rig.program, kills=False)
    rig.equal("the level before finalize", node.get("/v1/cluster")["feature_level"], 5)
    shared = {"/v1/domains": {"domain": "saas.test"},
              "/v1/webhooks": {"url": "http://127.0.0.1:9/", "enabled": False}}
    for path, body in shared.items():
        rig.refused(request(node.api, path, body, shops[0].platform), 409, "finalize")
    node.command("cluster", "finalize")
    for path, body in shared.items():
        rig.equal(path, request(node.api, path, body, shops[0].platform).status, 200)
    switch(rig, LISTINGS, rig.program, kills=True)
    rig.check("a higher level", node.get("/v1/cluster")["feature_level"] > 5)
    rig.check("no erased address in the history", "erased@" not in json.dumps(node.events()))
    for shop in shops:
        with rig.case(shop.name):
            shop.check_use()
