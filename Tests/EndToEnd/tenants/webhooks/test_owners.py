"""A webhook gets other customers' events only if it asks for them, and its name is its owner's."""

import subprocess

import pytest

from kit import releases
from kit.application import Application
from kit.node import Table, toml
from kit.system import LOOPBACK, wait_for, write_secret
from tenants.roles.role_rig import Key
from tenants.webhooks.test_declared import (
    BAD_DATA, BAD_SETTINGS, SECRET, declare, listed, recipients, settings_file)
from tenants.webhooks.webhook_rig import WebhookRig, send, status, succeeded

REFUSAL = "would get the events of all customers"


def deliver(rig: WebhookRig, app: Application) -> str:
    rig.expect_mail(to := rig.recipient("far.test"))
    send(app, to)
    rig.relay.wait_for_event(to=to, event="delivered")
    return to


def table(rig: WebhookRig, **keys: object) -> Table:
    secret = str(write_secret(rig.folder / "webhook.secret", SECRET.encode()))
    return {"secret_file": secret, "events": ["delivered"], **keys}


def add(rig: WebhookRig, **keys: object) -> subprocess.CompletedProcess[str]:
    (file := rig.folder / "fragment.toml").write_text(toml({"webhook": [table(rig, **keys)]}))
    return rig.relay.run("config", "add", str(file), "--yes")


def test_commands(rig: WebhookRig) -> None:
    rig.start()
    node, url = rig.relay, rig.endpoint().url
    node.command("account", "create", "billing", "--own")
    rig.exits(node.call(f"webhook create {url}/early"), 0)
    shop = rig.customer("shop")
    rig.exits(node.call(f"webhook create {url}"), BAD_DATA, REFUSAL, "--account", "--all-mail")
    rig.refused(node.request("/v1/webhooks", {"url": url, "all_mail": False}), 400, REFUSAL)
    rig.exits(node.call(f"webhook create {url} --account shop --all-mail"), BAD_DATA, "all_mail")
    everything = {"url": url, "all_mail": True}
    rig.refused(shop.request("/v1/webhooks", everything), 400, "all_mail")
    rig.refused(Key(node, "anna", "operate").call("POST", "/v1/webhooks", everything), 403, "admin")
    rig.equal("the webhooks so far", len(listed(node)), 1)
    rig.equal("the owner", node.ask(f"webhook create {url} --all-mail")["account"], "")

    mall = Key(node, "mall", "platform")
    succeeded(mall.call("POST", "/v1/webhooks", {"url": f"{url}/early"}))
    succeeded(mall.call("POST", "/v1/accounts", {"name": "stall"}))
    rig.refused(mall.call("POST", "/v1/webhooks", {"url": url}), 400, REFUSAL)
    rig.refused(mall.call("POST", "/v1/webhooks", everything, "stall"), 400, "all_mail")
    rig.equal("the platform's owners", [
        succeeded(mall.call("POST", "/v1/webhooks", body, account))["account"]
        for body, account in ((everything, ""), ({"url": url}, "stall"))],
        ["platform:mall", "stall"])


def test_a_table_without_an_account(rig: WebhookRig) -> None:
    rig.start()
    node, shop, endpoint = rig.relay, rig.customer("shop"), rig.endpoint()
    hook = {"name": "events", "url": endpoint.url}
    declare(rig, hook | {"account": "shop"})
    for wrong, words in (({}, REFUSAL), ({"account": "shop", "all_mail": True}, "both given")):
        rig.exits(node.run("config", "apply", settings_file(rig, hook | wrong), "--yes"),
                  BAD_SETTINGS, words)
    rig.exits(add(rig, url=endpoint.url), BAD_SETTINGS, REFUSAL)
    node.settings["webhook"] = [table(rig, url=endpoint.url)]
    node.reload("settings not reloaded")
    rig.equal("the owners", [one["account"] for one in listed(node)], ["shop"])
    logs = rig.endpoint(LOOPBACK)
    node.settings["webhook"] = [table(rig, url=logs.url, all_mail=True)]
    node.reload()
    logs.wait_for(deliver(rig, shop))


def test_the_first_files_lack_an_account(rig: WebhookRig) -> None:
    node = rig.relay
    node.settings |= {"account": [{"name": "shop"}],
                      "webhook": [table(rig, url=rig.endpoint().url)]}
    rig.exits(node.offline("check", "config"), 0, "has no account")
    rig.start()
    wait_for("the warning", lambda: REFUSAL in node.notes("declaration_failed"))
    rig.equal("the webhooks", listed(node), [])


def test_names_are_for_each_account(rig: WebhookRig) -> None:
    rig.start()
    apps = [rig.customer("shop"), rig.customer("cafe")]
    first, second, corrected, *unnamed = (rig.endpoint() for _ in range(5))
    for app, endpoint in zip(apps, (first, second), strict=True):
        rig.exits(add(rig, name="events", account=app.account, url=endpoint.url), 0)
    rig.exits(add(rig, name="events", url=corrected.url), BAD_SETTINGS, REFUSAL)
    rig.exits(add(rig, name="events", account="cafe", url=corrected.url), 0)
    for endpoint in unnamed:
        rig.exits(add(rig, account="shop", url=endpoint.url), 0)
    shops, cafes = (deliver(rig, app) for app in apps)
    for endpoint, to in ((corrected, cafes), *((one, shops) for one in (first, *unnamed))):
        endpoint.wait_for(to)
        rig.equal("the events", recipients(endpoint), [to])
    rig.equal("the requests to the replaced URL", second.requests, [])
    twin = {"name": "events", "account": "shop", "url": first.url}
    rig.exits(rig.relay.run("config", "apply", settings_file(rig, twin, twin | {"batch": 1}),
                            "--yes"), BAD_SETTINGS, "two webhooks are named shop/events")


def test_another_owner_gets_no_waiting_events(rig: WebhookRig) -> None:
    rig.start()
    shop, cafe = rig.customer("shop"), rig.customer("cafe")
    owners: list[tuple[Table, Application]] = [
        ({"account": "shop"}, shop), ({"account": "cafe"}, cafe), ({"all_mail": True}, shop),
        ({"account": "club"}, rig.customer("club"))]
    for owner, app in owners:
        with rig.case(str(owner)):
            endpoint = rig.endpoint()
            declare(rig, {"name": "events", "url": endpoint.url} | owner)
            endpoint.wait_for(to := deliver(rig, app))
            rig.equal("the events", recipients(endpoint), [to])
            endpoint.usual = status(503)
            for _, sender in owners:
                deliver(rig, sender)
            wait_for("waiting events", lambda: listed(rig.relay)[0]["state"] == "failing")


@pytest.mark.release("0.7.0")
def test_an_upgrade(rig: WebhookRig) -> None:
    node = rig.relay
    node.program = releases.program("0.7.0")
    rig.start()
    shop = rig.customer("shop")
    named, unnamed, corrected, commanded, later = (rig.endpoint() for _ in range(5))
    old = {"name": "events", "url": named.url}
    declare(rig, old, {"url": unnamed.url})
    node.stop()
    node.program = rig.program
    node.start()
    unnamed.wait_for(deliver(rig, shop))
    declare(rig, old, {"url": corrected.url})
    rig.exits(add(rig, name="new", url=later.url), BAD_SETTINGS, REFUSAL, "--all-mail")
    node.command("webhook", "create", commanded.url, "--all-mail")
    additions: list[Table] = [{"name": "new", "url": later.url, "all_mail": True},
                              {"name": "events", "url": later.url, "account": "shop"}]
    for keys in additions:
        rig.exits(add(rig, **keys), BAD_SETTINGS, "finalize")
    node.command("cluster", "finalize", "--yes")
    for keys in additions:
        rig.exits(add(rig, **keys), 0)
    to = deliver(rig, shop)
    for endpoint in (named, corrected, commanded, later):
        endpoint.wait_for(to)
    ids = [one["id"] for one in listed(node)]
    rig.exits(add(rig, name="events", url=named.url, all_mail=True), 0)
    rig.equal("the webhooks after all_mail", [one["id"] for one in listed(node)], ids)
