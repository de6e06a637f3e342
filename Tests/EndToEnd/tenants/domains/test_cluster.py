"""Rotation and adoption in a cluster, while mail flows and nodes die."""

import datetime
import os

import pytest

from kit.dkim_key import Key
from kit.name_server import Fault
from kit.node import Node
from kit.system import wait_for
from tenants.domains.domain_rig import DomainRig

DOMAIN = "a.example"
# Lookups after which a check has certainly ended.
LOOKUPS = 2


def selectors(relay: Node) -> list[str]:
    """As the node has them. A list asks no DNS server, so it cannot end a rotation."""
    domains = relay.get(f"/v1/domains?domain={DOMAIN}").get("domains") or [{"records": []}]
    return [record["selector"] for record in domains[0]["records"]]


def wait_for_checks(rig: DomainRig, name: str) -> None:
    count = rig.dns.queries.count((name, "TXT"))
    wait_for("the leader's checks", lambda: rig.dns.queries.count((name, "TXT")) >= count + LOOKUPS)


@pytest.mark.parametrize("checks_dns", [True, False])
def test_rotation(rig: DomainRig, checks_dns: bool) -> None:
    rig.cluster()
    for relay in rig.relays:
        # A node that may not look at the DNS must not switch early either.
        relay.settings["dkim"]["check_dns"] = checks_dns
        relay.settings["cluster"]["hold_down"] = "1s"
    rig.start()
    rig.publish(rig.relay.ask(f"domain add {DOMAIN} --selector old")["records"][0])
    for relay in rig.relays:
        rig.equal("signatures", rig.signed(relay, DOMAIN), [f"{DOMAIN}/old"])
    leader = rig.leader()
    sender, other = (relay for relay in rig.relays if relay is not leader)
    with rig.traffic(sender, DOMAIN) as before:
        record = other.ask(f"domain rotate {DOMAIN}")["records"][0]
        rig.equal("a repeat", leader.ask(f"domain rotate {DOMAIN}")["records"][0]["value"],
                  record["value"])
        wait_for_checks(rig, record["name"])
        leader.kill()
        rig.dns.faults[record["name"], "TXT"] = Fault.SERVFAIL
        rig.publish(record)
        wait_for_checks(rig, record["name"])
    leader.start()
    rig.equal("signatures before the record is seen", rig.all_signers(before), {f"{DOMAIN}/old"})
    new = f"{DOMAIN}/{record['selector']}"
    with rig.traffic(sender, DOMAIN) as during:
        rig.dns.faults.clear()
        wait_for("the switch", lambda: all(
            selectors(relay) == [record["selector"]] for relay in rig.relays), 0.1)
    rig.equal("signatures", rig.all_signers(during) | {f"{DOMAIN}/old"}, {f"{DOMAIN}/old", new})
    retired = other.ask(f"domain show {DOMAIN}")["retired"][0]
    left = datetime.datetime.fromisoformat(retired["delete_after"]) - datetime.datetime.now(
        datetime.UTC)
    rig.equal("the old record", (retired["name"], left.days), (f"old._domainkey.{DOMAIN}", 6))
    rig.ends(other.call("audit"), 0, "DKIM key switched")
    with rig.case("all nodes start while the DNS is away"):
        rig.dns.close()
        for relay in rig.relays:
            relay.stop()
        rig.start()
        with rig.traffic(rig.relay, DOMAIN) as after:
            after += [rig.send(relay, DOMAIN) for relay in rig.relays]
        rig.equal("signatures", rig.all_signers(after), {new})
        rig.dns.listen()


def test_adoption(rig: DomainRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    key = Key()
    os.utime(rig.add_file(a, DOMAIN, "z", Key()), (1, 1))
    paths = [rig.add_file(a, DOMAIN, "s", key)]
    sole = rig.add_file(a, "b.example", "s", Key())
    for relay in b, c:
        relay.drop_shared_settings()
    rig.start()
    paths.append(rig.add_file(b, DOMAIN, "s", key))
    rig.ends(c.call("domain add b.example"), 77, "b.example/s on another node")
    with rig.case("one key"):
        a.ask(f"domain add b.example --key {sole} --selector s")
        rig.ends(a.call("domain show b.example"), 0, f"{sole}; adopted")
    with rig.traffic(c, DOMAIN) as recipients:
        a.command("config", "adopt", "--yes")
        wait_for("the check", lambda: c.ask(f"domain show {DOMAIN}") and selectors(c) == ["s"])
    rig.equal("signatures", rig.all_signers(recipients), {f"{DOMAIN}/s"})
    with rig.case("an adopted file is deleted"):
        os.remove(paths[0])
        a.reload()
        rig.all_sign(rig.relays, DOMAIN, "s")
    with rig.case("adopted files hide no change"):
        rig.publish(c.ask(f"domain rotate {DOMAIN} --selector t --verified")["records"][0])
        b.restart()
        for relay in rig.relays:
            rig.equal("signatures", rig.signed(relay, DOMAIN), [f"{DOMAIN}/t"])
        rig.ends(b.call(f"domain show {DOMAIN}"), 0, f"{paths[1]}; adopted")
        c.ask("domain remove b.example --yes")
        rig.equal("signatures", rig.signed(b, "b.example"), [])
        rig.ends(rig.local(a, "domain", "check", "b.example"), 66, "domain add")
    with rig.case("a new file wins"):
        path = rig.add_file(a, DOMAIN, "u", Key())
        os.utime(path, (1, 1))
        a.reload()
        rig.all_sign(rig.relays, DOMAIN, "u")
        rig.ends(a.call(f"domain show {DOMAIN}"), 0, path)
        rig.ends(a.call(f"domain rotate {DOMAIN}"), 77, path)
        os.remove(path)
        a.submit()
        rig.all_sign(rig.relays, DOMAIN, "t")
