"""A platform or an account shows and erases an address in its own data, and nowhere else."""

import pytest

from kit.node import Node, Table
from kit.system import wait_for
from tenants.api.test_confinement import LATER, deferred, send
from tenants.roles.role_rig import Key, RoleRig

DANA, ERASE = "dana@far.test", "/v1/address/erase"
SHOW = f"/v1/address?address={DANA}"


def erase(key: Key, address: str = DANA, account: str = "") -> Table:
    answer = key.call("POST", ERASE, {"address": address}, account)
    assert answer.status == 200, answer.text
    wait_for("the erasure", lambda: key.node.get(
        f"/v1/address?address={address}").get("erasing") is False)
    return answer.json


def owners(shown: Table, kind: str) -> set[str]:
    return {one["account"] for one in shown[kind]}


def granted(node: Node, account: str = "shop") -> Key:
    node.command("account", "update", account, "--personal-data")
    return Key(node, "privacy", "manage", account=account)


def test_who_may(rig: RoleRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    keys = {role: Key(node, role, role) for role in ("metrics", "read", "operate", "support")}
    keys |= {f"own {role}": Key(node, role, role, account="shop")
             for role in ("send", "support", "manage")}
    keys |= {"platform": mall, "test": Key(node, "trial", "manage", account="shop", test=True)}
    grant = {"personal_data": True}
    for key in keys.values():
        for asked in (("PATCH", "/v1/accounts/shop", grant), ("PATCH", "/v1/platforms/mall", grant),
                      ("POST", "/v1/accounts", grant | {"name": "new"})):
            rig.equal(f"the status of {asked}", key.call(*asked).status, 403)
    for line, allowed in (("platform list", []),
                          ("platform update mall --personal-data", ["platform"]),
                          ("account update shop --personal-data", ["platform", "own manage"]),
                          ("platform update mall --no-personal-data", ["own manage"])):
        node.ask(line)
        for name, key in keys.items():
            rig.equal(f"{name} after {line}",
                      [key.call("GET", SHOW).status,
                       key.call("POST", ERASE, {"address": DANA}).status],
                      [200 if name in (*allowed, "operate", "support") else 403,
                       200 if name in allowed else 403])


def test_only_own_accounts(rig: RoleRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    fair = Key(node, "fair", "platform")
    node.command("platform", "update", "mall", "--personal-data")
    apps, complaint = {}, {"address": DANA, "cause": "complaint", "list": "*"}
    for key, name in ((mall, "shop"), (mall, "cafe"), (fair, "rival")):
        key.call("POST", "/v1/accounts", {"name": name})
        apps[name] = rig.customer(name)
        node.wait_for_event(id=send(apps[name], DANA), event="delivered")
    rig.expect_mail(DANA)
    for app in apps.values():
        deferred(rig, app, DANA)
        app.request("/v1/suppressions/add", {"entries": [complaint]})
    node.ask(f"queue hold --to {DANA} --for 1h --yes")
    mall.address, audit = node.api, node.get("/v1/audit")["entries"]
    before, shown = node.get(f"{SHOW}&account=rival"), mall.call("GET", SHOW).json
    for kind in ("queued", "events", "suppressions"):
        rig.equal(kind, owners(shown, kind), {"shop", "cafe"})
    rig.equal("the rest", (len(shown["kept"]), shown["rules"], shown["audit"]), (2, [], []))
    rig.check("no node's name", not any(one["node"] for one in shown["events"]))
    rig.refused(mall.call("POST", ERASE, {"address": DANA}, "rival"), 404, "no_such_account")
    for account, left in (("shop", {"cafe", "rival"}), ("", {"rival"})):
        rig.equal("the operator's rules", erase(mall, account=account)["rules"], [])
        shown = node.get(SHOW)
        rig.equal("what is left", (owners(shown, "queued"), owners(shown, "events"),
                                   len(shown["kept"])), (left, left, len(left)))
    rig.equal("the rival's data", node.get(f"{SHOW}&account=rival"), before)
    rig.equal("the complaints", [(one["cause"], one["hashed"]) for one in mall.call(
        "GET", SHOW).json["suppressions"]], [("complaint", True)] * 2)
    mailing = {"from": "app@shop.test", "to": DANA, "text": "News.", "list": "news"}
    answer = apps["shop"].request("/v1/messages", mailing)
    rig.check("the complaint to stop mail", "suppressed" in answer.text, answer.text)
    entries = node.get("/v1/audit")["entries"]
    rig.check("the audit log to stay", all(one in entries for one in audit))
    rig.equal("the audited erasures", sum(one["action"] == "eraseAddress" for one in entries), 2)


def test_operators_recipients_and_former_account(rig: RoleRig) -> None:
    node, vault, target = rig.relay, "vault@secret.test", "target@secret.test"
    node.settings["copy"] = [{"bcc": [vault]}]
    node.settings["alias"] = [{"match": "team@far.test", "to": [target]}]
    rig.host.replies |= {vault: LATER, target: LATER}
    rig.start()
    former = deferred(rig, rig.customer(), DANA)
    node.command("account", "delete", "shop", "--yes", "--drop-mail")
    wait_for("a free name", lambda: node.run("account", "create", "shop").returncode == 0)
    shop, key = rig.customer(), granted(node)
    for address in (DANA, vault, target):
        sent = send(shop, "team@far.test")
        node.wait_for_event(id=sent, event="accepted")
        shown = key.call("GET", f"/v1/address?address={address}").json
        rig.equal(f"the mail of {address}", shown["events"] + shown["queued"], [])
        # Reply-To makes the erasure change this message, but its recipients must stay.
        sent = send(shop, "team@far.test", reply_to=address)
        erase(key, address)
        rig.equal("the recipients", {to for one in node.get(f"/v1/queue/{sent}")["deliveries"]
                                     for to in one["recipients"]}, {vault, target})
        rig.equal("their events", {one["to"] for one in node.events(id=sent)}, {vault, target})
    rig.check("the former account's events", node.events(id=former, to=DANA))
    erase(key, "team@far.test")
    rig.equal("the events of the alias", {one["to"] for one in node.events(id=sent)}, {vault})


def test_whole_platform_and_former_account(rig: RoleRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    node.command("platform", "update", "mall", "--personal-data")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    sent = deferred(rig, rig.customer(), DANA)
    rig.equal("the content without an account", mall.run(f"message cat {sent}"), 0)
    rig.check("no former account", "former_accounts" not in mall.call("GET", SHOW).text)
    node.command("account", "delete", "shop", "--yes", "--drop-mail")
    wait_for("a free name", lambda: node.run("account", "create", "shop").returncode == 0)
    answer = erase(mall)
    rig.equal("the result", (answer["complete"], answer["unchecked"]["former_accounts"]),
              (True, True))
    rig.check("the scope", "ask the operator" in answer["scope"])


def test_null_account(rig: RoleRig) -> None:
    rig.start()
    null: Table = {"account": None}
    mall = Key(rig.relay, "mall", "platform")
    for path, body in ((ERASE, null | {"address": DANA}),
                       ("/v1/domains", null | {"domain": "mall.test"}),
                       ("/v1/webhooks", null | {"url": "https://a.test/", "enabled": False})):
        rig.refused(mall.call("POST", path, body), 400, "account is null")
    answer = Key(rig.relay, "boss", "admin").call("POST", ERASE, null | {"address": DANA})
    rig.equal("an operator's null", answer.status, 200)


def test_removal_beyond_one_batch(rig: RoleRig) -> None:
    """With two keys of hashes, these addresses leave a batch no room for the key's condition."""
    rig.start()
    shop = rig.customer()
    imported = [f"{'0' * 32}@{digit * 32}.erased.invalid" for digit in "12"]
    shop.request("/v1/suppressions/add", {"addresses": [*imported, DANA]})
    addresses = [*(f"r{number}@far.test" for number in range(1999)), DANA]
    answer = shop.request("/v1/suppressions/remove", {"addresses": addresses})
    rig.equal("the removal", answer.json.get("changed"), 1)


@pytest.mark.long
def test_node_that_was_down(rig: RoleRig) -> None:
    rig.cluster()
    rig.start()
    node, last, mall = rig.relay, rig.relays[2], Key(rig.relay, "mall", "platform")
    node.command("platform", "update", "mall", "--personal-data")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    for name in ("shop", "rival"):
        last.wait_for_event(id=deferred(rig, rig.customer(name), DANA), event="deferred")
    last.stop()
    rig.equal("the nodes", erase(mall)["nodes_behind"], ["(hidden)"])
    last.start()
    wait_for("only the rival's events", lambda: all(
        {one["account"] for one in relay.events(to=DANA)} == {"rival"} for relay in rig.relays))


@pytest.mark.long
def test_limit(rig: RoleRig) -> None:
    rig.start()
    shop, rival = (granted(rig.relay, rig.customer(name).account) for name in ("shop", "rival"))
    for _ in range(120):
        erase(shop)
    rig.refused(shop.call("POST", ERASE, {"address": DANA}), 429, "120 erasures in an hour")
    erase(rival)
