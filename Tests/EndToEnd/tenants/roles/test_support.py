"""What support staff do in a day, and when keys were last used."""

from kit.http_client import request
from kit.system import LOOPBACK, wait_for
from releases.archives import unpack
from tenants.api.test_confinement import send
from tenants.roles.role_rig import Key, RoleRig


def test_a_ticket(rig: RoleRig) -> None:
    rig.start()
    node, shop, to = rig.relay, rig.customer("shop"), rig.recipient()
    anna, reader = Key(node, "anna", "support"), Key(node, "rita", "read")
    sent = send(shop, to, subject="Invoice", text="Please pay.")
    rig.arrived(to)
    node.wait_for_event(id=sent, event="delivered")
    for path in (f"search?q={to}", "search?subject=invoice", f"messages/{sent}",
                 f"messages/{sent}/raw"):
        rig.equal(f"who sees the subject in {path}", [
            "Invoice" in key.call("GET", f"/v1/{path}").text for key in (anna, reader)],
            [True, False])
    wait_for("the read in the audit log", lambda: sent in node.command("audit", "--by", "anna"))
    for cause, address in (("bounce", to), ("complaint", "angry@far.test")):
        shop.request("/v1/suppressions/add", {"addresses": [address], "cause": cause})
    rig.check("a hint at the owner", "--account" in node.run("suppress", "remove", to).stderr)
    for members, status in (({"addresses": ["angry@far.test"]}, 403), ({"since_ms": 10**6}, 403),
                            ({"addresses": [to]}, 200)):
        answer = anna.call("POST", "/v1/suppressions/remove", members | {"account": "shop"})
        rig.equal(f"the removal of {members}", answer.status, status)
    left = shop.get("/v1/suppressions")["suppressions"]
    rig.equal("the entries", [one["cause"] for one in left], ["complaint"])
    again = anna.call("POST", f"/v1/messages/{sent}/resend", {}).id
    rig.equal("the account", node.wait_for_event(id=again, event="delivered")["account"], "shop")
    client = shop.get(f"/v1/events?id={again}")["events"][0]["client"]
    rig.equal("the staff, as the shop sees it", (client["user"], client["ip"]), ("operator", None))
    raw = anna.call("GET", f"/v1/messages/{again}/raw").text
    rig.check("no staff in the header", "Invoice" in raw and LOOPBACK not in raw, raw)


def test_only_the_queue_for_operate_and_manage(rig: RoleRig) -> None:
    rig.start()
    node, shop, to, held = rig.relay, rig.customer("shop"), rig.recipient(), rig.recipient()
    node.command("queue", "hold", "--to", held, "--for", "1h", "--yes")
    gone = send(shop, to, subject="Diagnosis", **{"from": "Diagnosis Clinic <app@shop.test>"})
    queued = send(shop, held, subject="Reminder")
    rig.arrived(to)
    wait_for("the kept message", lambda: node.get("/v1/messages")["messages"])
    manager = Key(node, "max", "manage", account="shop")
    for key, may in ((Key(node, "otto", "operate"), False), (manager, False),
                     (Key(node, "anna", "support"), True)):
        for path in ("search", "events", f"trace?q={to}", f"address?address={to}", "messages",
                     *(f"messages/{gone}{last}" for last in ("", "/content", "/raw"))):
            for form in ("application/json", "text/csv"):
                answer = request(node.admin, f"/v1/{path}", None,
                                 {"Authorization": f"Bearer {key.token}", "Accept": form})
                rig.equal(f"the subject in {path}", "Diagnosis" in answer.text, may)
        for path in ("search?q=diagnosis", "search?subject=diag", "messages?subject=diag"):
            rig.equal(f"a match of {path}", to in key.call("GET", f"/v1/{path}").text, may)
        for method, last in (("GET", "parts/0"), ("POST", "resend")):
            rig.equal(last, key.call(method, f"/v1/messages/{gone}/{last}").status < 300, may)
        for path in ("queue", f"messages/{queued}", f"messages/{queued}/content"):
            rig.check(f"queued mail in {path}", "Reminder" in key.call("GET", f"/v1/{path}").text)
    rig.refused(manager.call("POST", "/v1/keys", {"name": "own", "role": "support"}), 403,
                "may do more")
    node.command("queue", "drop", "--id", queued, "--yes")


def test_subjects_are_audited(rig: RoleRig) -> None:
    rig.start()
    node, shop, to = rig.relay, rig.customer("shop"), rig.recipient()
    node.command("queue", "hold", "--to", to, "--for", "1h", "--yes")
    sent, dropped = (send(shop, to, subject="Diagnosis") for _ in range(2))
    node.command("queue", "drop", "--id", dropped, "--yes")
    node.wait_for_event(id=dropped, event="dropped")
    paths = {"searchMail": "search", "listEvents": "events", "traceMessages": f"trace?q={to}",
             "showAddress": f"address?address={to}", "listKeptMessages": "messages",
             "getMessage": f"messages/{sent}", "listQueue": "queue", "showMessage": f"queue/{sent}"}
    for name, role, asked, noted in (
            ("anna", "support", [*paths.values()], sorted(paths)),
            ("rita", "read", [*paths.values()], []),
            ("ben", "support", ["search?q=cancer", "events?after=now"], ["searchMail"])):
        key = Key(node, name, role)
        for path in asked * 3:
            key.call("GET", f"/v1/{path}")
        entries = node.get(f"/v1/audit?by={name}")["entries"]
        rig.equal(f"the entries of {name}", sorted(one["action"] for one in entries), noted)
    node.command("queue", "drop", "--id", sent, "--yes")


def test_ended_mail_without_events(rig: RoleRig) -> None:
    """Support may resend what a host has refused, but nothing that an operator has ended."""
    rig.relay.settings["history"]["enabled"] = False
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    ended = {}
    for verb in ("drop", "bounce"):
        to = rig.recipient()
        node.command("queue", "hold", "--to", to, "--for", "1h", "--yes")
        ended[verb] = send(shop, to)
        node.command("queue", verb, "--id", ended[verb], "--yes")
        to = rig.recipient()
        node.command("queue", verb, "--to", to, "--for", "1h", "--yes")
        ended[f"a rule to {verb}"] = send(shop, to)
    rig.host.replies[to := rig.recipient()] = "550 5.1.1 No such user"
    refused = send(shop, to)
    rig.expect_mail("app@shop.test")
    rig.wait_until_empty()
    node.restart()
    check_resends(rig, ended, refused)


def check_resends(rig: RoleRig, ended: dict[str, str], refused: str) -> None:
    node = rig.relay
    anna, ada = Key(node, "anna", "support"), Key(node, "ada", "admin")
    for way, sent in ended.items():
        with rig.case(way):
            path = f"/v1/messages/{sent}/resend"
            rig.refused(anna.call("POST", path, {}), 403, "by an operator")
            rig.equal("an administrator", ada.call("POST", path, {}).status, 202)
    rig.equal("a host's refusal",
              anna.call("POST", f"/v1/messages/{refused}/resend", {}).status, 202)
    node.command("queue", "drop", "--state", "held", "--yes")


def test_mail_that_an_earlier_release_has_ended(rig: RoleRig) -> None:
    """Its kept messages do not say who has ended them. Only the events do."""
    facts = unpack(rig, "0.4.0-ended")
    rig.host.replies[facts["unknown"]] = "550 5.1.1 No such user"
    rig.expect_mail("app@shop.test")
    rig.start()
    check_resends(rig, facts["ended"], facts["refused"])
