"""Without pools, each node's public address has its own limits and its own place in SPF."""

import collections
import threading
import time

import pytest

from delivery.pace.pace_rig import PaceRig, observe_until
from kit.name_server import Fault
from kit.next_host import Session
from kit.node import Node, start_all
from kit.system import wait_for
from releases.archives import unpack

CONNECTIONS = 20
PUBLIC = ["203.0.113.11", "203.0.113.12", "203.0.113.13"]
LOCAL = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
BLOCKED = "550 5.7.1 Your IP is listed at zen.spamhaus.org"


def place_behind_nat(rig: PaceRig, public: list[str | None]) -> None:
    rig.cluster()
    for relay, local, address in zip(rig.relays, LOCAL, public, strict=True):
        relay.settings["delivery"]["source"] = [local]
        if address:
            relay.settings["delivery"]["public_address"] = [address]


class Gate:
    """Keeps each message waiting for its answer, so that every allowed connection is open."""

    def __init__(self, rig: PaceRig) -> None:
        self.opened = threading.Event()
        self.sources: list[str] = []
        rig.callback(self.opened.set)

    def __call__(self, stage: str, session: Session) -> None:
        if stage == "rcpt" and not self.opened.is_set():
            self.sources.append(session.source)
            self.opened.wait()

    def settled(self, count: int) -> collections.Counter[str]:
        """Gives the nodes time to exceed the count, and then lets the mail through."""
        wait_for(f"{count} connections", lambda: len(self.sources) >= count)
        observe_until(time.monotonic() + 2)
        found = collections.Counter(self.sources)
        self.opened.set()
        return found


def sources(node: Node, domain: str) -> dict[str | None, dict]:
    return {one["source"]: one for one in node.ask(f"why {domain}")["sources"]}


def test_each_address_has_its_limit(rig: PaceRig) -> None:
    place_behind_nat(rig, PUBLIC)
    provider = rig.provider("mx.large.test", "large.test", script=(gate := Gate(rig)))
    rig.start()
    gate.opened.set()
    provider.wait_for(rig.send("large.test", 1))
    gate.opened.clear()
    recipients = rig.send("large.test", 240)
    wait_for("the advice", lambda: "add a node" in rig.relay.call("why large.test").stdout)
    wait_for("the sources of why", lambda: list(sources(rig.relay, "large.test")) == PUBLIC)
    rig.equal("connections", gate.settled(3 * CONNECTIONS), dict.fromkeys(LOCAL, CONNECTIONS))
    provider.wait_for(recipients)
    rig.wait_until_empty()
    rig.equal("the EHLO names", {session.helo for session in provider.sessions}, {"relay.test"})
    # The history is written after the queue has let the mail go.
    wait_for("all events", lambda: len(rig.relay.events(event="delivered")) > len(recipients))
    rig.contains("the statistics", rig.relay.command("stats", "--by", "source"), *PUBLIC)
    seen = {(event["source"]["ip"], event["source"]["local_ip"])
            for event in rig.relay.events(event="delivered")}
    rig.equal("the events' addresses", seen, set(zip(PUBLIC, LOCAL, strict=True)))
    counts = [len(rig.relay.events(event="delivered", source=one)) for one in (PUBLIC[0], LOCAL[0])]
    rig.check("the same events by both addresses", counts[0] == counts[1] > 0, counts)
    rig.equal("the note", rig.relay.notes("shared_address"), "")


@pytest.mark.parametrize(("public", "note"), [
    ([PUBLIC[0]] * 3, f"a, b, c share {PUBLIC[0]}"),
    ([None] * 3, "a, b, c have no known public address")])
def test_nodes_count_as_one(rig: PaceRig, public: list[str | None], note: str) -> None:
    place_behind_nat(rig, public)
    provider = rig.provider("mx.large.test", "large.test", script=(gate := Gate(rig)))
    rig.start()
    wait_for("the note", lambda: note in rig.relay.notes("shared_address"))
    recipients = rig.send("large.test", 120)
    wait_for("the limit", lambda: "each address" in rig.relay.run("cluster", "status").stdout)
    rig.relay.wait_for_metric('bottleneck{cause="addresses"}', 1)
    rig.equal("nodes wanted", rig.relay.get("/v1/cluster")["bottleneck"]["nodes_wanted"], 3)
    rig.relay.wait_for_metric("nodes_wanted_ratio", 1)
    count = gate.settled(CONNECTIONS - 2).total()
    rig.check(f"at most {CONNECTIONS} connections", count <= CONNECTIONS, count)
    provider.wait_for(recipients)


@pytest.mark.parametrize("limit", ["smart host", "provider", "delivery"])
def test_limits_of_the_whole_cluster(rig: PaceRig, limit: str) -> None:
    place_behind_nat(rig, PUBLIC)
    provider = rig.provider("mx.large.test", "large.test", script=(gate := Gate(rig)))
    most = CONNECTIONS if limit == "smart host" else 6
    if limit == "provider":
        rig.add("provider", name="large", domains=["large.test"], connections=most)
    for relay in rig.relays:
        if limit == "delivery":
            relay.settings["delivery"]["connections_per_destination"] = most
        if limit == "smart host":
            relay.settings["route"] = [{
                "domains": ["*"], "via": f"smtp://{provider.address}:{rig.port}", "tls": "none"}]
    rig.start()
    recipients = rig.send("large.test", 120)
    count = gate.settled(most - 2).total()
    rig.check(f"at most {most} connections", count <= most, count)
    provider.wait_for(recipients)


def test_a_block_covers_the_nodes_of_its_address(rig: PaceRig) -> None:
    place_behind_nat(rig, [PUBLIC[0], PUBLIC[0], PUBLIC[2]])
    provider = rig.provider("mx.large.test", "large.test", script=lambda stage, session: (
        BLOCKED if stage == "mail" and session.source != LOCAL[2] else None))
    rig.start()
    provider.wait_for(rig.send("large.test", 30))
    wait_for("the block", lambda: PUBLIC[0] in rig.relay.notes("source_blocked"))
    refusals = len(provider.refusals)
    provider.wait_for(rig.send("large.test", 30))
    further = len(provider.refusals) - refusals
    rig.check("at most one probe", further <= 1, further)


def test_a_pause_by_name_covers_one_node(rig: PaceRig) -> None:
    place_behind_nat(rig, [PUBLIC[0]] * 3)
    provider = rig.provider("mx.large.test", "large.test")
    rig.start()
    wait_for("the pause", lambda: rig.relay.call("source pause a").returncode == 0)
    rig.contains("the note", rig.relay.notes("source_paused"), "node a")
    rig.settle()
    provider.wait_for(rig.send("large.test", 30))
    rig.check("no mail from a", LOCAL[0] not in {one.source for one in provider.sessions})


def test_an_address_ends_the_pause_of_its_node(rig: PaceRig) -> None:
    place_behind_nat(rig, PUBLIC)
    rig.start()
    wait_for("the pause", lambda: rig.relay.call("source pause a").returncode == 0)
    rig.relay.command("source", "resume", PUBLIC[0])
    states = {one["source"]: one["state"] for one in rig.relay.ask("source list")["sources"]}
    rig.equal("the sources", states, dict.fromkeys(PUBLIC, "open"))


def allowed(node: Node, domain: str) -> dict[str | None, int]:
    found = sources(node, domain)
    return {name: one["messages_per_hour"]["allowed"] for name, one in found.items()}


def test_known_addresses_divide_the_rate(rig: PaceRig) -> None:
    place_behind_nat(rig, [None] * 3)
    rig.provider("mx.slow.test", "slow.test", script=lambda stage, _: (
        "421 4.7.0 Rate limit exceeded" if stage == "mail" else None))
    rig.start()
    rig.send("slow.test", 30)
    wait_for("a learnt rate", lambda: allowed(rig.relay, "slow.test").get(None))
    rig.relay.command("queue", "hold", "--all", "--yes")
    rig.settle()
    parts = dict.fromkeys(PUBLIC, allowed(rig.relay, "slow.test")[None] // 3)
    for relay, address in zip(rig.relays, PUBLIC, strict=True):
        relay.settings["delivery"]["public_address"] = [address]
        relay.reload()
    wait_for("the parts", lambda: allowed(rig.relay, "slow.test") == parts)


def test_stored_pause_of_a_local_address(rig: PaceRig) -> None:
    """The archive has a pause of c's local address, from before nodes had public addresses."""
    def states() -> dict[str, str]:
        return {one["source"]: one["state"] for one in rig.relay.ask("source list")["sources"]}

    place_behind_nat(rig, PUBLIC)
    other = rig.provider("mx.other.test", "other.test")
    unpack(rig, "0.6.0-cluster")
    start_all(rig.relays)
    wait_for("the sources", lambda: sorted(states()) == [*PUBLIC, "node c"])
    rig.equal("the state of the paused node", states()["node c"], "paused")
    other.wait_for(rig.send("other.test", 30))
    rig.check("no mail from it", LOCAL[2] not in {one.source for one in other.sessions})


@pytest.mark.parametrize("service", ["", "include:crm.test "], ids=["plain", "macro"])
def test_accounts_mail_keeps_to_its_spf_record(rig: PaceRig, service: str) -> None:
    place_behind_nat(rig, PUBLIC)
    rig.relay.add_api()
    provider = rig.provider("mx.large.test", "large.test")
    rig.dns.put("shop.test", "TXT", f"v=spf1 ip4:{PUBLIC[0]} ip4:{PUBLIC[1]} {service}-all")
    rig.dns.put("crm.test", "TXT", "v=spf1 exists:%{i}.hosts.crm.test -all")
    # A receiver asks only for the A record.
    rig.dns.faults[f"{PUBLIC[2]}.hosts.crm.test", "AAAA"] = Fault.SERVFAIL
    rig.start()
    shop = rig.customer()
    added = rig.relays[2]
    added.stop()
    added.start()
    wait_for("the finding", lambda: "shop.test" in rig.relay.notes("source_refused"))
    recipients = rig.recipients("large.test", 40)
    for to in recipients:
        shop.request("/v1/messages", {"from": "app@shop.test", "to": [to], "text": "Hi."})
    provider.wait_for(recipients)
    used = {one.source for one in provider.sessions}
    rig.check("no mail from the new node", LOCAL[2] not in used, used)
    rig.contains("doctor", rig.relay.call("doctor").stdout,
                 f"shop.test does not allow {PUBLIC[2]}", "(account shop)")

    def proposals(*words: str) -> dict[str, str]:
        plan = rig.relay.ask(" ".join(["dns", *words]))["records"]
        return {one["name"]: one["value"] for one in plan if one["purpose"] == "spf"}

    rig.relay.command("domain", "add", "relay.test", "--ed25519")
    record = proposals()["_spf-relay.relay.test"]
    rig.contains("the operator's record", record, "ip4:203.0.113.11", "ip4:203.0.113.12/31")
    rig.dns.put("_spf-relay.relay.test", "TXT", record)
    rig.contains("the account's record", proposals("shop.test --account shop")["shop.test"],
                 "include:_spf-relay.relay.test -all")
