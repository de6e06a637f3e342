"""The revocation of a stolen key disables the webhooks whose URLs the key has chosen."""

import copy

from kit.application import Application
from kit.node import Node
from releases.archives import unpack
from tenants.api.api_rig import APIRig
from tenants.roles.role_rig import Key
from tenants.webhooks.webhook_rig import WebhookRig, change, send, succeeded

# The rig's own DNS does not know this name.
HOOK = {"url": "https://hook.shop.test/token"}


def created_by(creator: Application, role: str = "manage") -> Application:
    key = succeeded(creator.request("/v1/keys", {"name": "app", "role": role}))
    created = copy.copy(creator)
    created.id, created.credentials = key["id"], {"Authorization": f"Bearer {key['token']}"}
    return created


def hook_of(app: Application) -> str:
    return str(succeeded(app.request("/v1/webhooks", {"url": HOOK["url"] + app.id}))["id"])


def disabled(node: Node) -> set[str]:
    return {one["id"] for one in node.get("/v1/webhooks")["webhooks"] if not one["enabled"]}


def test_created_and_redirected(rig: WebhookRig) -> None:
    rig.expect_mail("later@far.test")
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    stolen = Application(node, "shop")
    child = created_by(stolen)
    ended = created_by(child)
    own, redirected, described = (rig.hook(shop) for _ in range(3))
    thiefs = [rig.hook(key) for key in (stolen, child, ended)] + [redirected]
    change(stolen, redirected, url=f"{redirected.url}/thief")
    change(shop, redirected, url=f"{redirected.url}/thief", description="saved again")
    change(stolen, described, description="only words")
    # A change without an audit entry would make the webhook doubtful.
    succeeded(shop.request(f"{described.path}/rotate", {}))
    for action, body in (("skip", {"event_id": "1.1.1-1.0.held"}), ("test", None),
                         ("replay", {"since": "2020-01-01T00:00:00Z"})):
        succeeded(stolen.request(f"{described.path}/{action}", body, method="POST"))
    stolen.request(f"/v1/keys/{ended.id}", method="DELETE")

    told = node.run("key", "revoke", stolen.id).stderr
    rig.check("a rotation to name them", all(one.id in told for one in thiefs)
              and own.id not in told and "thief" not in told, told)
    rig.equal("the webhooks after a rotation", disabled(node), set())
    told = node.run("key", "revoke", stolen.id, "--hold").stderr
    rig.check("the report", all(one.id in told for one in thiefs) and "disabled" in told, told)
    rig.equal("the disabled webhooks", disabled(node), {one.id for one in thiefs})
    change(child, thiefs[0], enabled=True)
    node.command("key", "revoke", stolen.id, "--created-keys")

    send(shop, "later@far.test")
    for endpoint in (own, described):
        endpoint.wait_for("later@far.test")
    rig.equal("the thief's events", [one.events for one in thiefs], [[]] * 4)
    change(shop, redirected, url=redirected.url, enabled=True)
    redirected.wait_for("later@far.test")


def test_rotated_secret(rig: APIRig) -> None:
    """A thief who knows the secret can forge events."""
    rig.start()
    hook, stolen = hook_of(rig.customer("shop")), Application(rig.relay, "shop")
    succeeded(stolen.request(f"/v1/webhooks/{hook}/rotate", {}))
    told = rig.relay.run("key", "revoke", stolen.id, "--hold").stderr
    rig.equal("the disabled webhooks", disabled(rig.relay), {hook})
    rig.check("the remedy", "webhook rotate" in told, told)


def test_callers_and_platforms(rig: APIRig) -> None:
    rig.start()
    node = rig.relay
    shop, others = rig.customer("shop"), hook_of(rig.customer("rival"))
    hook = hook_of(shop)
    answer = succeeded(shop.request(f"/v1/keys/{shop.id}?stolen=true", method="DELETE"))
    rig.equal("a key that revokes itself", answer["webhooks"], [
        {"id": hook, "account": "shop", "url": "https://hook.shop.test:443/…", "certain": True,
         "enabled": False}])
    mall, operator = Key(node, "mall", "platform"), Key(node, "anna", "operate")
    mall.call("POST", "/v1/accounts", {"name": "stall"})
    hooks = {succeeded(mall.call("POST", "/v1/webhooks", HOOK | {"all_mail": not account},
                                 account))["id"] for account in ("", "stall")}
    node.command("key", "revoke", mall.id, "--hold")
    rig.equal("after a platform's key", disabled(node), {hook, *hooks})
    succeeded(operator.call("PATCH", f"/v1/webhooks/{others}", HOOK))
    node.command("key", "revoke", operator.id, "--hold")
    rig.equal("after an operator's key", disabled(node), {hook, *hooks, others})


def test_forgotten_key(rig: APIRig) -> None:
    """An account has at most 100 keys, so a thief can make the cluster forget an ended key."""
    rig.start()
    node = rig.relay
    hook_of(rig.customer("shop"))
    stolen = Application(node, "shop")
    hook, child = hook_of(stolen), created_by(stolen)
    child.request(f"/v1/keys/{stolen.id}", method="DELETE")
    for _ in range(100):
        child.request(f"/v1/keys/{created_by(child, 'send').id}", method="DELETE")
    rig.check("a forgotten key",
              all(key["id"] != stolen.id for key in node.get("/v1/keys")["keys"]))
    node.command("key", "revoke", stolen.id, "--created-keys")
    rig.equal("the disabled webhooks", disabled(node), {hook})


def test_webhooks_of_an_earlier_release(rig: APIRig) -> None:
    """The archive has two keys of the account club, and a webhook that each has created."""
    node, stolen = rig.relay, unpack(rig, "0.6.0-node")["stolen"]
    rig.start()
    node.command("key", "revoke", stolen["key"], "--hold")
    rig.equal("the disabled webhooks", disabled(node), {stolen["webhook"]})
