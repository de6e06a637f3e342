"""A platform signs customers up, and stays within what the operator has given it."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

from kit.application import Application
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for
from tenants.feedback.marks_rig import RETURN_DOMAIN, MarksRig, link, return_domain
from tenants.roles.role_rig import Key, RoleRig
from tenants.statistics.stats_rig import StatsRig
from tenants.statistics.test_brake import start
from tenants.suppression.test_wishes import SENDER, WEEKLY, is_stopped

SHOP = "/v1/accounts/shop"


def test_sign_up(rig: RoleRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform", expires_in_ms=3_600_000)
    mall.address = node.api
    for line, code in (("account create shop", 0), ("domain add new.test --account shop", 0),
                       ("key create app --role send --account shop", 0), ("platform list", 0),
                       ("domain add shop.test --account shop --verified", 77),
                       ("key create boss --role admin", 65), ("key list", 0),
                       ("key create fair --role platform --account shop", 65)):
        rig.equal(f"the exit code of {line}", mall.run(line), code)
    (made,) = mall.call("GET", "/v1/keys?account=shop").json["keys"]
    rig.equal("the end of a customer's key", made["expires"], None)
    rig.equal("its revocation", mall.run("key revoke app", POSTHOUSE_ACCOUNT="shop"), 0)
    rig.refused(mall.call("DELETE", f"/v1/keys/{mall.id}", None, "shop"), 404, "no_such_key")

    mail = {"from": "app@shop.test", "to": (to := rig.recipient()), "text": "Hi."}
    rig.refused(mall.call("POST", "/v1/messages", mail, "shop"), 403, "shop.test")
    rig.customer("shop")
    rig.refused(mall.call("POST", "/v1/messages", mail), 400, "Posthouse-Account")
    rig.refused(node.request("/v1/messages", mail, {"Posthouse-Account": "shop"}), 400, "platform")
    # A later key of the name is the same platform.
    sent = Key(node, "mall", "platform").call("POST", "/v1/messages?account=shop", mail).id
    rig.check("the customer's signature", b"d=shop.test" in rig.arrived(to).content)
    rig.equal("the account", node.wait_for_event(id=sent)["account"], "shop")

    node.ask("account create old")
    rig.equal("an assignment by operate",
              Key(node, "op", "operate").run("account update old --platform mall"), 77)
    rig.equal("an unknown platform", node.call("account update old --platform mal").returncode, 66)
    node.ask("account update old --platform mall")
    node.ask("account update shop --platform ''")
    listed = mall.call("GET", "/v1/accounts").json
    rig.equal("its accounts", ([one["name"] for one in listed["accounts"]], listed["in_settings"]),
              (["old"], []))


def test_name_passes_during_a_request(rig: RoleRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    body = json.dumps({"from": "app@shop.test", "to": rig.recipient(), "text": "Hi."}).encode()
    port = int(node.admin.split(":")[1])
    with socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS) as connection:
        connection.sendall(
            f"POST /v1/messages?account=shop HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
            f"Authorization: Bearer {mall.token}\r\nContent-Type: application/json\r\n"
            f"Content-Length: {len(body)}\r\nExpect: 100-continue\r\n\r\n".encode())
        with connection.makefile("rb") as answers:
            assert b" 100 " in answers.readline()
            mall.call("DELETE", SHOP)
            node.ask("account create shop")
            rig.customer("shop")
            connection.sendall(body)
            rig.check("no mail for the later account", b"no_such_account" in answers.read())


def test_name_of_a_removed_account(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["history"] = {"subjects": True, "keep_content": "1d"}
    node.settings["account"] = [{"name": "shop", "networks": [LOOPBACK]}]
    rig.start()
    readers = [rig.reader() for _ in range(3)]
    left, angry, dead = (rig.submit(WEEKLY, SENDER, to) for to in readers)
    rig.wait_until_empty()
    letters = {"name": "letters", "networks": [LOOPBACK]}
    for accounts in ([{"name": "shop"}, letters], [letters]):
        node.settings["account"] = accounts
        node.reload()
    mall = Key(node, "mall", "platform")
    wait_for("a disabled account", lambda: node.ask("account show shop")["state"] == "disabled")
    rig.equal("the creation before a deletion", mall.run("account create shop"), 65)
    node.command("account", "delete", "shop", "--yes")
    rig.equal("the creation", mall.run("account create shop"), 0)
    rig.equal("the old link", rig.click(link(left)).status, 200)
    rig.accepted(rig.complain(angry))
    rig.accepted(rig.bounce(f"complaints@{RETURN_DOMAIN}", readers[2], dead.content))
    sent = node.wait_for_event(event="late_bounce")["id"]
    for path in ("events", "search", "messages", "stats?by=list", "suppressions"):
        answer = mall.call("GET", f"/v1/{path}", None, "shop")
        rig.equal(f"what {path} tells", (answer.status, [
            word for word in (*readers, "weekly") if word in answer.text]), (200, []))
    rig.equal("content", mall.call("GET", f"/v1/messages/{sent}/raw", None, "shop").status, 404)
    rig.check("the wishes to hold", all(is_stopped(rig, to, WEEKLY) for to in readers[:2]))


def test_feedback_at_a_shared_domain(rig: MarksRig) -> None:
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    domain = SENDER.partition("@")[2]
    records = node.ask(f"domain add {domain} --account platform:mall --verified")["records"]
    (alias,) = (record for record in records if record["type"] == "CNAME")
    rig.dns.put(alias["name"], "CNAME", f"{alias['value']}.")
    mall.call("POST", f"/v1/domains/{domain}/verify")
    mall.call("POST", "/v1/accounts", {"name": "cafe", "senders": [f"cafe@{domain}"]})
    app, to = Application(node, "cafe"), rig.reader()
    letter = {"from": f"cafe@{domain}", "list": "weekly"}
    mail = rig.send(app, to, **letter)
    rig.equal("the platform's return domain", return_domain(mail), alias["name"])
    rig.click(link(mail))
    rig.check("that the customer's mail stops", rig.is_stopped(app, to, **letter))
    late = rig.send(app, **letter)
    mall.call("PATCH", "/v1/accounts/cafe", {"senders": []})
    rig.click(link(late))
    rig.check("that the operator's mail from the domain goes on", not is_stopped(rig, to, WEEKLY))


def test_limits(rig: RoleRig) -> None:
    rig.relay.settings["route"].insert(0, {"accounts": ["vip"], "domains": ["*"], "via": "discard"})
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    rig.refused(mall.call("POST", "/v1/accounts", {"name": "vip"}), 409, "taken")
    for name, value in (("pool", "gold"), ("pool", "unknown"), ("priority", "high"),
                        ("max_queued_messages", 10**7), ("max_queued_bytes", 10**13),
                        ("platform", ""), ("replace_sender", False), ("keep_content", "30d")):
        rig.refused(mall.call("PATCH", SHOP, {name: value}), 403, name)
        rig.refused(mall.call("POST", "/v1/accounts", {"name": "new", name: value}), 403, name)
    node.ask("platform update mall --pool gold --rate 600/h --max-queued-messages 50")
    node.restart()
    for account in (node.get(SHOP), mall.call("POST", "/v1/accounts", {"name": "new"}).json):
        rig.equal("the limits", [account[name] for name in ("pool", "rate", "max_queued_messages")],
                  ["gold", "600/h", 50])
    for change in ({"rate": ""}, {"rate": "11/m"}, {"pool": ""}, {"default_quota": True},
                   {"max_queued_messages": 51}):
        rig.refused(mall.call("PATCH", SHOP, change), 403, "limits")
    rig.equal("the same rate", mall.call("PATCH", SHOP, {"rate": "10/m"}).status, 200)
    node.ask("account update shop --rate 1/h")
    rig.refused(mall.call("PATCH", SHOP, {"rate": "2/h"}), 403, "the operator has set")
    rig.equal("an option", mall.call("PATCH", SHOP, {"reports": "events"}).status, 200)
    node.ask("account update shop --platform mall")
    rig.equal("a limit that is free again", mall.call("PATCH", SHOP, {"rate": "2/h"}).status, 200)


def test_last_places(rig: RoleRig) -> None:
    """Requests at all nodes at once make no more accounts than the limit."""
    rig.cluster()
    rig.start()
    rig.relay.ask("key create mall --role platform")
    rig.relay.ask("platform update mall --max-accounts 4")
    keys = [Key(node, "mall", "platform") for node in rig.relays]
    with ThreadPoolExecutor(9) as pool:
        list(pool.map(lambda n: keys[n % 3].call("POST", "/v1/accounts", {"name": f"shop-{n}"}),
                      range(9)))
    rig.equal("accounts", rig.relay.ask("platform update mall --max-accounts 4")["accounts"], 4)


def test_pauses(rig: StatsRig) -> None:
    start(rig, pause_bad_mailboxes="20%")
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    shop = rig.customer("shop")

    def check_pause_holds() -> None:
        for method, path in (("POST", "/pause"), ("POST", "/resume"), ("DELETE", "")):
            rig.refused(mall.call(method, SHOP + path), 403, "only the operator")

    mall.call("POST", f"{SHOP}/pause")
    node.ask("account pause shop")
    check_pause_holds()
    node.ask("account resume shop")
    rig.send(shop, *["ok"] * 20, "gone", "gone")
    rig.equal("its own pause", mall.call("POST", f"{SHOP}/pause").json["state"], "paused")
    resumed = mall.call("POST", f"{SHOP}/resume").json
    rig.equal("the brake's count after it",
              (resumed["state"], resumed["results"]["bad_mailboxes"]["count"]), ("active", 2))
    rig.send(shop, *["ok", "gone"] * 8)
    rig.equal("who has paused", node.get(SHOP)["pause"]["by"], "brake")
    rig.refused(mall.call("POST", f"{SHOP}/resume"), 403, "only the operator")
    rig.equal("the paused stream", node.get(SHOP)["pause"]["stream"], "transactional")
    rig.equal("the pause after the platform has stopped the other stream too",
              mall.call("POST", f"{SHOP}/pause").json["pause"]["stream"], None)
    check_pause_holds()
