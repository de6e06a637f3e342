"""Handlers that were written for SES and Postmark get their events."""

from kit.node import Table
from kit.system import wait_for, write_secret
from tenants.reports.report_rig import COMPLAINTS, bounce, complaint
from tenants.webhooks.handler_rig import PATHS, HandlerRig
from tenants.webhooks.webhook_rig import succeeded

APP = "app@shop.example.com"


def handled(rig: HandlerRig, name: str, to: str, kind: str) -> Table:
    return wait_for(f"{kind} for {to} as {name}", lambda: [
        one for one in rig.handled(name) if (one["recipient"], one["event_type"]) == (to, kind)])[0]


def test_anymail(rig: HandlerRig) -> None:
    rig.expect_mail(APP)
    rig.dns.put("nomail.test", "MX", "0 .")
    rig.host.replies |= {"gone@far.test": "550 5.1.1 No such user",
                         "full@far.test": "552 5.2.2 Mailbox full",
                         "spam@far.test": "550 5.7.1 Message rejected as spam"}
    is_hard = {"gone@far.test": True, "late@far.test": True, "jo@nomail.test": True,
               "full@far.test": False, "spam@far.test": False}
    tags, metadata = ["März", "a=b", "weekly news"], {"order": 7, "note": "long  ö " * 30}
    rig.start()
    shop = rig.customer("shop")
    hooks = {name: rig.subscribe(shop, name) for name in PATHS}
    rig.send_by_anymail(shop, [{"from_email": APP, "to": [*is_hard, "angry@far.test"],
                                "body": "Hi.", "tags": tags, "metadata": metadata}])
    late, angry = rig.arrived("late@far.test"), rig.arrived("angry@far.test")
    rig.accepted(rig.bring(bounce(late), late.sender))
    rig.accepted(rig.bring(complaint(angry), COMPLAINTS))
    own = rig.relay.wait_for_event(event="complained")
    rig.equal("our own meta", own["meta"], metadata)
    for to, hard in is_hard.items():
        ses, postmark = (handled(rig, name, to, "bounced")["esp_event"] for name in PATHS)
        rig.equal(f"the types for {to}", (ses["bounce"]["bounceType"], postmark["Type"]),
                  ("Permanent", "HardBounce") if hard else ("Transient", "SoftBounce"))
    for name, labels in (("ses", [tags, metadata]),
                         ("postmark", [tags[:1], metadata | {"order": "7"}])):
        for to, kind in (("angry", "delivered"), ("angry", "complained"), ("late", "bounced")):
            event = handled(rig, name, f"{to}@far.test", kind)
            rig.equal(f"the labels of {kind} as {name}",
                      [event["message_id"], event["tags"], event["metadata"]],
                      [own["outward_id"], *labels])
        rig.check("the reply", "550 5.1.1 No such user" in event["mta_response"], event)
        handled(rig, name, "late@far.test", "delivered")
        rig.equal("the number of events", len(rig.handled(name)), 8)
        path = f"/v1/webhooks/{hooks[name]['id']}"
        rig.equal("the test", shop.request(f"{path}/test", method="POST").json["status"], 200)
        rig.refused(shop.request(path, {"events": ["held"]}, method="PATCH"), 400, "no event for")
        succeeded(shop.request(path, {"events": ["suppressed"]}, method="PATCH"))
    succeeded(shop.request("/v1/suppressions/add", {"addresses": ["left@far.test"]}))
    rig.post(shop, "left@far.test", "delivered@simulator.posthouse.test")
    handled(rig, "ses", "left@far.test", "rejected")
    handled(rig, "postmark", "left@far.test", "unsubscribed")


def test_newsletter_programs(rig: HandlerRig) -> None:
    """With webhooks of the settings. listmonk and Mautic look for these exact names."""
    rig.expect_mail(APP)
    secret = write_secret(rig.folder / "secret", b"whsec_" + b"A" * 32 + b"\n")
    rig.relay.settings["webhook"] = [
        {"url": rig.handler_url(name), "format": name, "secret_file": secret} for name in PATHS]
    rig.host.replies["gone@far.test"] = "550 5.1.1 No such user"
    rig.start()
    rig.relay.command("config", "apply", str(rig.relay.path), "--yes")
    rig.relay.restart()
    rig.relay.send("gone@far.test", "jo@far.test", sender=APP, header="\r\n".join([
        "x-listmonk-campaign: c-1", "X-Email-Id: 12", "X-PM-Tag: news", "X-PM-Metadata-Color: red",
        "X-Metadata: not JSON", "X-Tag: " + "x" * 257]))
    rig.check("the fields in the mail", b"X-Email-Id: 12" in rig.arrived("jo@far.test").content)
    ses, postmark = (handled(rig, name, "gone@far.test", "bounced")["esp_event"] for name in PATHS)
    rig.equal("Postmark's labels", (postmark["Tag"], postmark["Metadata"]),
              ("news", {"X-Listmonk-Campaign": "c-1", "X-EMAIL-ID": "12", "Color": "red"}))
    rig.equal("SES's notification", (ses["notificationType"], ses["mail"]["destination"]),
              ("Bounce", ["gone@far.test"]))
    rig.check("Mautic's id", {"name": "X-EMAIL-ID", "value": "12"} in ses["mail"]["headers"])
    shown = rig.relay.command("config", "show") + "".join(rig.transcript())
    rig.check("no password", "hidden-user" not in shown)
