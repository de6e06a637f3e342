"""`[[domain]]`: declaring, rotating and removing sender domains."""

import shutil

from kit.dkim_key import Key
from kit.node import Table
from kit.system import wait_for, write_secret
from tenants.declarations.declared_rig import DeclaredRig
from tenants.domains.customer import Customer

DOMAIN = "shop.example"


def with_key(rig: DeclaredRig, selector: str, key: Key, **more: object) -> Table:
    path = write_secret(rig.folder / "dkim.pem", key.pem)
    return {"domain": [{"name": DOMAIN, "key_file": path, "selector": selector, **more}]}


def publish(rig: DeclaredRig, selector: str, key: Key) -> None:
    rig.dns.records.pop(f"{selector}._domainkey.{DOMAIN}", None)
    rig.dns.put(f"{selector}._domainkey.{DOMAIN}", "TXT", key.record)


def states(rig: DeclaredRig) -> list[tuple[str, str]]:
    return [(record["selector"], record["state"])
            for record in rig.relay.ask(f"domain show {DOMAIN}")["records"]]


def test_of_an_account(rig: DeclaredRig) -> None:
    rig.cluster()
    rig.start()
    relay, shop = rig.relay, Customer(rig, "shop")
    own = shop.prove("own.example")
    settings = {"domain": [{"name": "Shop.Example", "account": "shop"}]}
    with rig.case("the cluster makes the key once"):
        rig.apply(settings)
        record, applied = shop.listed()[DOMAIN]["records"][0], rig.applied()
        rig.apply(settings)
        rig.equal("the changes", rig.applied(), applied)
        wait_for("the first lookup", lambda: shop.post(f"ann@{DOMAIN}").status != 503)
        rig.refused(shop.post(f"ann@{DOMAIN}"), 403, "not verified")
        rig.publish(record)
        rig.equal("verified", shop.verify(DOMAIN).json["verified"], True)
    with rig.case("commands"):
        rig.refused(shop.request(f"/v1/domains/{DOMAIN}", None, "DELETE"), 409,
                    "is declared in the settings;")
        rig.exits(relay.call(f"domain remove {DOMAIN} --account shop --yes"), 77,
                  "is declared in cluster version")
        record = shop.request(f"/v1/domains/{DOMAIN}/rotate", method="POST").json["records"][0]
        rig.publish(record)
        shop.verify(DOMAIN)
        rig.apply(settings)
    key = f"{DOMAIN}/{record['selector']}"
    with rig.case("a removal refuses only new mail"):
        relay.command("account", "pause", "shop")
        queued = shop.send(DOMAIN)
        rig.apply({})
        for node in rig.relays:
            rig.refused(shop.post(f"ann@{DOMAIN}", at=node), 403, "not verified")
        rig.refused(shop.add(DOMAIN), 403, "disabled")
        rig.equal("the state", [shop.listed()[DOMAIN][name] for name in ("disabled", "verified")],
                  [True, False])
        relay.command("account", "resume", "shop")
        rig.equal("signatures", rig.signers(queued), [key])
    with rig.case("restoring, and deleting"):
        rig.apply(settings)
        rig.equal("signatures", [shop.signed(DOMAIN, node) for node in rig.relays], [[key]] * 3)
        rig.apply({})
        relay.command("domain", "remove", DOMAIN, "--account", "shop", "--yes")
        rig.equal("the domains", list(shop.listed()), ["own.example"])
    with rig.case("verified"):
        for is_verified in (True, False):
            rig.apply({"domain": [settings["domain"][0] | {"verified": is_verified}]})
            rig.equal("verified", shop.listed()[DOMAIN]["verified"], is_verified)
    rig.equal("signatures", shop.signed("own.example"), [own])


def test_rotation(rig: DeclaredRig) -> None:
    rig.cluster()
    rig.start()
    relay, (first, second, third) = rig.relay, (Key() for _ in range(3))
    publish(rig, "s1", first)
    rig.apply(with_key(rig, "s1", first, verified=True))
    version = rig.version()
    with rig.traffic(relay, DOMAIN) as recipients:
        with rig.case("a rollback ends a rotation that waits"):
            rig.apply(with_key(rig, "s2", second, verified=True))
            rig.equal("the keys", states(rig), [("s2", "next"), ("s1", "active")])
            rig.apply(with_key(rig, "s2", second, verified=True) | {"relay": {"max_received": 50}})
            relay.command("config", "rollback", str(version), "--yes")
            rig.equal("the keys", states(rig), [("s1", "active")])
        rig.apply(with_key(rig, "s2", second, verified=True))
        rig.all_sign(rig.relays, DOMAIN, "s1")
        publish(rig, "s2", second)
        rig.equal("the keys", states(rig), [("s2", "active")])
        wait_for("the new signature", lambda: rig.signed(relay, DOMAIN) == [f"{DOMAIN}/s2"], 0.2)
    rig.equal("all signatures", rig.all_signers(recipients), {f"{DOMAIN}/s1", f"{DOMAIN}/s2"})
    with rig.case("commands keep the declared key"):
        for verb in ("rotate", "add --ed25519"):
            rig.exits(relay.call(f"domain {verb} {DOMAIN}"), 77, "is declared in")
        relay.command("domain", "add", DOMAIN)
    with rig.case("another key under the same selector"):
        rig.apply(with_key(rig, "s2", third, verified=True))
        rig.all_sign([relay], DOMAIN, "s2")
        publish(rig, "s2", third)
        rig.equal("the keys", states(rig), [("s2", "active")])
        rig.settle()
    with rig.case("the operator's domain signs after its removal"):
        rig.apply({})
        rig.all_sign(rig.relays, DOMAIN, "s2")
        relay.command("domain", "remove", DOMAIN, "--yes")


def test_other_origins(rig: DeclaredRig) -> None:
    relay, key = rig.relay, Key()
    rig.add_file(relay, DOMAIN, "file", key)
    rig.start()
    made = relay.ask("domain add made.example")["records"]
    with rig.case("refusals"):
        broken = write_secret(rig.folder / "broken.pem", b"none\n")
        relay.command("account", "create", "shop")
        for tables, words in (
                ([{"name": "a.example", "key_file": broken}], "without selector"),
                ([{"name": "a.example", "key_file": broken, "selector": "s"}], "private_key"),
                ([{"name": "a.example"}, {"name": "A.example"}], "is also on"),
                ([{"name": "a.example", "account": "nobody"}], "no account nobody"),
                ([{"name": "co.uk", "account": "shop"}], "public suffix"),
                (with_key(rig, "other", Key())["domain"], "has the key file")):
            rig.exits(rig.attempt({"domain": tables}), 78, words)
    with rig.case("a declaration keeps the keys that exist"):
        rig.apply({"domain": [{"name": "made.example"}, {"name": DOMAIN}]})
        rig.equal("the record", relay.ask("domain show made.example")["records"][0]["value"],
                  made[0]["value"])
        rig.apply(with_key(rig, "file", key))
        wait_for("the record", lambda: states(rig) == [("file", "active")], 0.2)
        rig.all_sign([relay], DOMAIN, "file")


def test_lost_seal_key(rig: DeclaredRig) -> None:
    relay, key, backup = rig.relay, Key(), str(rig.folder / "backup")
    rig.start()
    publish(rig, "s1", key)
    rig.apply(with_key(rig, "s1", key, verified=True))
    relay.command("backup", "save", backup)
    relay.stop()
    shutil.rmtree(relay.data)
    rig.exits(rig.local(relay, "backup", "restore", backup, "--yes"), 0)
    relay.launch()
    wait_for("the settings", lambda: not rig.attempt(
        with_key(rig, "s1", key, verified=True)).returncode, 0.5)
    wait_for("the key", lambda: states(rig) == [("s1", "active")], 0.2)
