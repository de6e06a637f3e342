"""Records that release 0.4.0 has stored work in this release, before and after finalize."""

import hashlib
import json

from kit.http_client import Answer, request
from kit.node import Table
from kit.rig import Rig
from kit.system import run
from releases.archives import unpack
from releases.switching import stored, switch

LISTINGS = [
    ("accounts", "accounts", "name platform reports"),
    ("keys", "keys", "id name role account stream"),
    ("platforms", "platforms", "name max_accounts"),
    ("webhooks", "webhooks", "id url account format"),
    ("suppressions?account=first", "suppressions", "address list"),
    ("events?limit=5000", "events", "event_id event to stream subject"),
    ("events?event=refused", "events", "event_id to"),
]


class Shop:
    """A platform's account with kept content, a refusal, an erased reader and paused bulk mail."""

    def __init__(self, rig: Rig, facts: Table) -> None:
        self.rig = rig
        self.name = facts["name"]
        self.facts = facts

    def address(self, who: str) -> str:
        return f"{who}@readers-{self.name}.test"

    def call(self, key: str, path: str, body: Table | None = None) -> Answer:
        credentials = {"Authorization": f"Bearer {self.facts[key]}"}
        return request(self.rig.relay.api, path, body, credentials)

    def check_use(self) -> None:
        rig = self.rig
        node = rig.relay
        accounts = self.call("platform", "/v1/accounts").json["accounts"]
        rig.equal("the platform's accounts", [row["name"] for row in accounts], [self.name])
        node.command("account", "resume", self.name)
        event = node.wait_for_event(event="delivered", to=self.address("waiting"))
        rig.equal("the waiting message", (event["id"], event["stream"]),
                  (self.facts["waiting"], "bulk"))
        answer = self.call("token", "/v1/messages", {
            "from": f"news@{self.name}.test", "subject": "Hi", "text": "Hi.",
            "to": [self.address("erased"), self.address("new")]})
        rig.check("that the erased entry still applies", "suppressed" in answer.text, answer.text)
        rig.expect_mail(self.address("waiting"), self.address("new"))
        for who, queue_id in self.facts["kept"].items():
            content = node.request(f"/v1/messages/{queue_id}/raw").text
            rig.equal(f"the digest of the {who} content",
                      hashlib.sha256(content.encode()).hexdigest(), self.facts["digests"][who])
            node.command("message", "resend", queue_id)
            rig.arrived(self.address(who))


def test_records(rig: Rig) -> None:
    """The archive has the first shop in a checkpoint, and the second one only in the log."""
    node = rig.relay
    node.add_api()
    node.settings |= {
        "dkim": {"check_dns": False}, "account_webhooks": {"allow": ["127.0.0.0/8"]},
        "history": {"subjects": True, "keep_content": "7d"}}
    facts = unpack(rig, "0.4.0-records")
    first, second = (Shop(rig, one) for one in facts["shops"])
    run(rig.folder, rig.program, "backup", "verify", "backup")
    node.start()
    rig.equal("the missing rows", sorted(set(facts["rows"]) - stored(rig, LISTINGS)), [])
    rig.equal("the level before finalize", node.get("/v1/cluster")["feature_level"], 7)
    rig.check("no erased address in the history", "erased@" not in json.dumps(node.events()))
    first.check_use()
    node.command("cluster", "finalize")
    switch(rig, LISTINGS, rig.program, kills=True)
    second.check_use()
