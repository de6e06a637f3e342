"""A message that asks not to be kept is delivered, but staff can read it at no time."""

import json

from kit.smtp_client import Client
from kit.system import wait_for
from tenants.api import amazon
from tenants.api.test_confinement import LATER, send
from tenants.content.content_rig import listed
from tenants.roles.role_rig import Key, RoleRig

TO = "dana@far.test"
RESET = b"From: app@shop.test\r\nSubject: Code SESAME\r\nPosthouse-Keep: No \r\n\r\nThe link.\r\n"


def test_all_submission_methods(rig: RoleRig) -> None:
    rig.host.replies[TO] = LATER
    rig.expect_mail(TO)
    rig.start()
    node, mall = rig.relay, Key(rig.relay, "mall", "platform")
    mall.call("POST", "/v1/accounts", {"name": "shop"})
    shop = rig.customer()
    send(shop, TO, subject="Code SESAME", keep=False)
    shop.request("/v1/messages", {"from": "app@shop.test", "each": [{"to": TO}], "text": "Hi.",
                                  "subject": "Code SESAME", "keep": False})
    shop.request(f"/v1/messages?from=app@shop.test&to={TO}&keep=false",
                 RESET.replace(b"Posthouse-Keep", b"Comments"), {"Content-Type": "message/rfc822"})
    amazon.call(shop, "POST", "/v2/email/outbound-emails", json.dumps({
        "FromEmailAddress": "app@shop.test", "Destination": {"ToAddresses": [TO]},
        "Content": {"Simple": {"Subject": {"Data": "Code SESAME"}, "Body": {"Text": {"Data": "Hi"}},
                               "Headers": [{"Name": "Posthouse-Keep", "Value": "no"}]}}}))
    with Client(node.port) as client:
        client.submit(RESET, TO).must_be(250)
    ids = [one["id"] for one in node.get("/v1/queue")["messages"]]
    rig.equal("the messages", len(ids), 5)
    usual = send(shop, TO, keep=True)
    wait_for("the deferrals", lambda: len(node.events(event="deferred")) >= 6)
    node.stop()
    node.start()
    support = Key(node, "anna", "support")
    others = [(Key(node, "ops", "operate"), ""), (mall, "shop"),
              (Key(node, "own", "manage", account="shop"), "")]
    for form in ("messages/%s/content", "messages/%s/raw", "messages/%s/parts/0", "queue/%s/body"):
        path = f"/v1/{form}"
        for sent in ids:
            rig.refused(support.call("GET", path % sent), 403, "not to keep")
        for key, account in others:
            rig.refused(key.call("GET", path % ids[0], None, account), 403, "not to keep")
        rig.equal("other mail, and the administrator",
                  (support.call("GET", path % usual).status, node.request(path % ids[0]).status),
                  (200, 200))
    for path in ("/v1/queue", "/v1/events"):
        rig.check(f"no subject in {path}", "SESAME" not in node.request(path).text)
    rig.host.replies.clear()
    wait_for("the deliveries", lambda: node.call("queue retry --all --yes")
             and not node.get("/v1/queue")["messages"])
    rig.equal("the kept messages", listed(node), [usual])
    rig.equal("the delivered codes", sum(
        b"SESAME" in one.content and b"Posthouse-Keep" not in one.content
        for one in rig.host.arrivals), 5)


def test_bounce_and_refusal(rig: RoleRig) -> None:
    node, sender = rig.relay, "app@shop.test"
    rig.host.replies |= {TO: "550 5.1.1 No such user", sender: LATER}
    rig.start()
    wrong = RESET.replace(b"No ", b"never")
    with Client(node.port) as client:
        client.submit(wrong, TO).must_be(554)
        client.submit(RESET, TO, sender=sender).must_be(250)
    rig.refused(node.request("/v1/messages", {"from": sender, "to": "other@far.test",
                                              "message": wrong.decode()}), 400, "yes or no")
    wait_for("the refusals", lambda: len(node.events(event="refused")) == 2)
    rig.equal("their subjects",
              [one.get("subject") for one in node.events(event="refused")], [None] * 2)
    path = f"/v1/messages/{node.wait_for_event(to=sender, event='deferred')['id']}/raw"
    rig.refused(Key(node, "anna", "support").call("GET", path), 403, "not to keep")
    report = node.request(path).text
    rig.check("a bounce without the body", "SESAME" in report and "The link" not in report, report)
