"""What support staff do in a day, and when keys were last used."""

import smtplib

import pytest

from kit.application import Application
from kit.node import Node
from kit.system import LOOPBACK, wait_for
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
    raw = shop.request(f"/v1/messages/{again}/raw").text
    rig.check("no staff in the header", "Invoice" in raw and LOOPBACK not in raw, raw)


def test_dropped_mail(rig: RoleRig) -> None:
    rig.start()
    node, shop, to = rig.relay, rig.customer("shop"), rig.recipient()
    node.command("queue", "hold", "--to", to, "--for", "1h", "--yes")
    sent = send(shop, to)
    node.command("queue", "drop", "--id", sent, "--yes")
    node.wait_for_event(id=sent, event="dropped")
    path = f"/v1/messages/{sent}/resend"
    rig.refused(Key(node, "anna", "support").call("POST", path, {}), 403, "was dropped")
    rig.equal("an operator", Key(node, "otto", "operate").call("POST", path, {}).status, 202)


def test_who_decides_what_is_kept(rig: RoleRig) -> None:
    rig.start()
    rig.customer("shop")
    keys = [Key(rig.relay, role, role) for role in ("operate", "admin")]
    for change in ({"keep_content": "400d"}, {"keep_content_bytes": 10**6}, {"subjects": True},
                   {"default_history": True}, {"priority": "low"}):
        rig.equal(f"the answers to {change}",
                  [key.call("PATCH", "/v1/accounts/shop", change).status for key in keys],
                  [200 if "priority" in change else 403, 200])


def test_last_use(rig: RoleRig) -> None:
    rig.cluster()
    port = rig.relay.add_submission()
    rig.start()
    by_http, by_smtp, guessed = (Application(rig.relay, "shop", "send") for _ in range(3))
    staff = Application(rig.relay, "shop", "support")

    def sign_in(app: Application, secret: str) -> None:
        with smtplib.SMTP(LOOPBACK, port, "client.test") as client:
            client.starttls()
            client.login(app.id, secret)

    def used(node: Node) -> set[str]:
        return {key["id"] for key in node.ask("key list")["keys"] if key["last_used"]}

    for app, secret in ((guessed, "wrong"), (staff, staff.secret)):
        with pytest.raises(smtplib.SMTPAuthenticationError):
            sign_in(app, secret)
    guessed.request("/v1/whoami", None,
                    {"Authorization": f"Bearer phk_{guessed.id}_{staff.secret}"})
    by_http.get("/v1/whoami")
    sign_in(by_smtp, by_smtp.secret)
    for node in rig.relays:
        wait_for("the two uses", lambda node=node: used(node) == {by_http.id, by_smtp.id})
