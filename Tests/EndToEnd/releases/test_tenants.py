"""Tenants that release 0.3.0 has stored work in this release, before and after finalize."""

import dkim

from kit.http_client import Answer, request
from kit.node import Table
from kit.rig import Rig
from kit.system import run
from releases.archives import unpack
from releases.switching import stored, switch

URL = "https://mail.relay.test"
LISTINGS = [
    ("accounts", "accounts", "name rate"), ("keys", "keys", "id name role account"),
    ("users", "users", "name"), ("webhooks", "webhooks", "id url account"),
    ("config/history", "versions", "version time"), ("audit", "entries", "time"),
    ("suppressions?account=first", "suppressions", "address list"),
]


class Tenant:
    """Has a domain, a webhook, a reader who has left, and paused and scheduled mail."""

    def __init__(self, rig: Rig, facts: Table) -> None:
        self.rig = rig
        self.name = facts["name"]
        self.token = facts["token"]
        self.records = facts["records"]
        self.link = facts["link"]

    def address(self, who: str) -> str:
        return f"{who}@readers-{self.name}.test"

    def get(self, path: str) -> Answer:
        return request(self.rig.relay.api, path, None, {"Authorization": f"Bearer {self.token}"})

    def check_use(self) -> None:
        rig = self.rig
        rig.check("a pause that lasts", self.address("paused") not in rig.host.mails)
        rig.relay.command("account", "resume", self.name)
        rig.check("a signature by the stored key", dkim.verify(
            rig.arrived(self.address("paused")).content,
            dnsfunc=lambda name, **_: self.records[name.decode()].encode()))
        answer = request(rig.relay.api, self.link, b"List-Unsubscribe=One-Click",
                         {"Content-Type": "application/x-www-form-urlencoded"})
        rig.equal("an unsubscribe", answer.status, 200)
        rows = self.get("/v1/suppressions").json["suppressions"]
        rig.equal("who has left", sorted(row["address"] for row in rows),
                  [self.address("gone"), self.address("reader")])
        rig.check("scheduled mail", self.address("later") in rig.relay.last_replies("scheduled"))


def test_tenants(rig: Rig) -> None:
    """The archive has the first tenant in a checkpoint, and the second one only in the log."""
    node = rig.relay
    node.add_api(url=URL)
    node.settings |= {"dkim": {"check_dns": False}, "account_webhooks": {"allow": ["127.0.0.0/8"]}}
    facts = unpack(rig, "0.3.0-tenants")
    first, second = (Tenant(rig, one) for one in facts["tenants"])
    run(rig.folder, rig.program, "backup", "verify", "backup")
    node.start()
    rig.equal("the missing rows", sorted(set(facts["rows"]) - stored(rig, LISTINGS)), [])
    rig.equal("the level before finalize", node.get("/v1/cluster")["feature_level"], 7)
    # That release has hashed `meta` in the order of the request.
    repeated = node.inject("keyed@one.test", "key", meta={"b": "1", "a": "2"})
    rig.equal("a repeated request", repeated.id, facts["keyed"])
    first.check_use()
    node.command("cluster", "finalize")
    switch(rig, LISTINGS, rig.program, kills=True)
    second.check_use()
    node.send("team@one.test")
    rig.arrived("ann@one.test")
    node.command("queue", "drop", "--all", "--yes")
