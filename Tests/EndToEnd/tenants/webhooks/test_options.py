"""Basic authentication, skipping an event, and the events of domains and accounts."""

import json
import socket

from kit.smtp_client import encoded
from kit.system import wait_for, write_secret
from tenants.webhooks.webhook_rig import Endpoint, WebhookRig, change, send, status, succeeded


def test_basic_auth(rig: WebhookRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    first, other = rig.endpoint(), rig.endpoint()
    hook = rig.hook(shop, url=first.url.replace("//", "//hush-user:hush%2F:p@ss@"))

    def sent_to(endpoint: Endpoint) -> str | None:
        succeeded(shop.request(f"{hook.path}/test", method="POST"))
        return endpoint.requests.pop()[0]["Authorization"]

    shown = shop.get(hook.path)
    rig.equal("the webhook", (shown["url"], shown["has_basic_auth"]), (first.url, True))
    node.restart()
    change(shop, hook, url=f"{first.url}/moved?to=a@b")
    rig.equal("on the same server", sent_to(first), f"Basic {encoded('hush-user:hush/:p@ss')}")
    change(shop, hook, url=other.url)
    rig.equal("on another server", sent_to(other), None)
    for file, field in ((write_secret(rig.folder / "auth", b"a:hush-word\n"),
                         f"Basic {encoded('a:hush-word')}"), ("", None)):
        node.command("webhook", "update", hook.id, "--basic-auth-file", file)
        rig.equal("after the command", sent_to(other), field)
    for member, value in (("basic_auth", "hush-word"), ("basic_auth", "a:hush-word\r\n"),
                          ("basic_auth", "a:" + "b" * 999), ("format", "mailgun")):
        rig.refused(shop.request(hook.path, {member: value}, method="PATCH"), 400, member)
    texts = [node.command("audit", "-o", "json").encode(), "".join(rig.transcript()).encode()]
    node.stop()
    texts += [path.read_bytes() for path in node.data.rglob("*") if path.is_file()]
    rig.check("nothing in the clear",
              not any(word in text for text in texts for word in (b"hush-user", b"hush-word")))


def refuse(endpoint: Endpoint, to: str) -> None:
    """From now on, it fails on each request with an event of this recipient."""
    def reply(connection: socket.socket) -> None:
        events = json.loads(endpoint.requests[-1][1])["events"]
        is_refused = any(event["to"] == to for event in events)
        endpoint.events += [] if is_refused else events
        status(500 if is_refused else 200)(connection)

    endpoint.usual = reply


def test_skip(rig: WebhookRig) -> None:
    rig.expect_mail(*(readers := [f"{number}@far.test" for number in range(9)]))
    node, static = rig.relay, rig.endpoint()
    secret = write_secret(rig.folder / "secret", b"whsec_" + b"A" * 32 + b"\n")
    node.settings["webhook"] = [
        {"url": static.url, "secret_file": secret, "events": ["accepted"], "all_mail": True}]
    rig.start()
    shop = rig.customer("shop")
    hook = rig.hook(shop, events=["accepted"])
    rig.refused(shop.request(f"{hook.path}/skip", method="POST"), 409, "has not failed")
    rig.refused(shop.request(f"{hook.path}/skip", {"event_id": "3-1"}), 400, "event_id")
    for endpoint in (hook, static):
        refuse(endpoint, readers[5])
    send(shop, *readers)
    refused = node.wait_for_event(event="accepted", to=readers[5])["event_id"]
    wait_for("the event alone", lambda: refused in shop.request(f"{hook.path}/attempts").text)
    rig.equal("the events before it", [one["to"] for one in hook.events], readers[:5])
    rig.equal("the command", node.command("webhook", "skip", hook.id), f"skipped {refused}\n")
    wait_for("its id in the log", lambda: node.logged("a webhook has failed", refused))
    node.settings["webhook"][0]["skip"] = [refused]
    node.restart()
    for endpoint in (hook, static):
        endpoint.wait_for(readers[-1], "accepted")
        rig.equal("all others", [one["to"] for one in endpoint.distinct], readers[:5] + readers[6:])
    hook.usual = None
    node.command("webhook", "replay", hook.id, "--since", "1h")
    hook.wait_for(readers[5], "accepted")


def test_account_events(rig: WebhookRig) -> None:
    rig.expect_mail("last@far.test")
    rig.dns.ttl_seconds = 0
    rig.start()
    node, shop, rival = rig.relay, rig.customer("shop"), rig.customer("rival")
    kinds, domain = ["domain_verified", "domain_lost", "account_paused"], "customer-of-tests.org"
    named, usual = rig.hook(shop, events=kinds, tags=["for-mail"]), rig.hook(shop)
    theirs = rig.hook(rival, events=[*kinds, "delivered"])
    record = succeeded(shop.request("/v1/domains", {"domain": domain}))["records"][0]
    ends = []
    for text in (record["value"], "v=DKIM1; p=", record["value"]):
        rig.dns.put(record["name"].rstrip("."), "TXT", text)
        wait_for("the event", lambda: shop.request(f"/v1/domains/{domain}/verify", method="POST")
                 and len(named.events) > len(ends))
        ends.append(shop.get(f"/v1/domains/{domain}").get("verified_until"))
    for reason in ("Unpaid", "Still unpaid"):
        node.command("account", "pause", "shop", "--reason", reason)
    node.command("account", "resume", "shop")
    for app, endpoint in ((shop, usual), (rival, theirs)):
        send(app, "last@far.test")
        endpoint.wait_for("last@far.test")
        rig.equal("events of others", [one for one in endpoint.events if not one["to"]], [])
    fetched = shop.get(f"/v1/events?event={','.join(kinds)}")["events"][1:]
    rig.equal("the events", [
        (one["event"], one["domain"], one["reason"], one.get("expires_at")) for one in fetched], [
        ("domain_verified", domain, None, None), ("domain_lost", domain, "record_gone", ends[1]),
        ("domain_verified", domain, None, None), ("account_paused", None, "Unpaid", None)])
    wait_for("the same by the webhook", lambda: named.events == fetched)
    rig.check("the command", "shop  Unpaid" in node.command("events", "--event", "account_paused"))
    rig.check("none in a search", "domain_" not in shop.request("/v1/search?since=1h").text)
