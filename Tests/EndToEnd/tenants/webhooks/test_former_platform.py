"""When an account leaves a platform, the operator keeps or ends what the platform has set up."""

import copy

from kit.application import Application
from kit.node import Node
from releases.archives import unpack
from tenants.api.api_rig import APIRig
from tenants.roles.role_rig import Key
from tenants.webhooks.test_stolen_keys import HOOK, created_by, disabled, hook_of
from tenants.webhooks.webhook_rig import WebhookRig, change, send, succeeded

SHOP = "/v1/accounts/shop"


def key_from(platform: Key, like: Application) -> Application:
    """Returns a `manage` key of the account shop, which the platform has created."""
    creator = copy.copy(like)
    creator.credentials = {"Authorization": f"Bearer {platform.token}", "Posthouse-Account": "shop"}
    return created_by(creator)


def revoked(node: Node) -> set[str]:
    return {key["id"] for key in node.get("/v1/keys?account=shop")["keys"] if key["revoked"]}


def test_ending(rig: WebhookRig) -> None:
    rig.expect_mail("later@far.test")
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    mall = Key(node, "Mall", "platform")
    node.ask("account update shop --platform mall")
    child = key_from(mall, shop)
    grandchild = created_by(child, "send")
    own, created, redirected = rig.hook(shop), rig.hook(child), rig.hook(shop)
    succeeded(mall.call("PATCH", redirected.path, {"url": f"{redirected.url}/mall"}, "shop"))
    node.command("key", "revoke", mall.id)

    refused = node.call("account update shop --platform ''")
    rig.equal("the exit code without a choice", refused.returncode, 64)
    rig.equal("what the refusal lists", [one.id in refused.stderr for one in (
        child, grandchild, created, redirected, shop, own)], [True] * 4 + [False] * 2)
    rig.equal("the platform after the refusal", node.get(SHOP)["platform"], "mall")
    mistyped = node.call("account update shop --platform fiar --no-keep-platform-access")
    rig.equal("an unknown platform", (mistyped.returncode, revoked(node), disabled(node)),
              (66, set(), set()))

    node.ask("account update shop --platform '' --no-keep-platform-access")
    rig.equal("what has ended", (revoked(node), disabled(node)),
              ({child.id, grandchild.id}, {created.id, redirected.id}))
    rig.equal("the platform's key", child.request("/v1/events").status, 401)
    send(shop, "later@far.test")
    own.wait_for("later@far.test")
    rig.equal("the platform's events", (created.events, redirected.events), ([], []))
    change(shop, redirected, url=redirected.url, enabled=True)
    redirected.wait_for("later@far.test")


def test_keeping_and_moving(rig: APIRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    mall, fair = Key(node, "mall", "platform"), Key(node, "fair", "platform")
    hook_of(shop)
    for name in ("fair", "mall"):
        node.ask(f"account update shop --platform {name}")
    malls = key_from(mall, shop)
    hook = succeeded(mall.call("POST", "/v1/webhooks", HOOK, "shop"))["id"]
    node.ask("account update shop --platform mall")

    move, ending = {"platform": "fair"}, f"{SHOP}?keep_platform_access=false"
    refused = node.request(SHOP, move, method="PATCH")
    rig.refused(refused, 409, "access_needs_choice")
    rig.check("a masked URL", hook in refused.text and "token" not in refused.text, refused.text)
    rig.refused(mall.call("PATCH", ending, move), 403, "for the operator to set")
    rig.refused(mall.call("PATCH", ending, {"reports": "mail"}), 400, "needs platform")
    succeeded(node.request(f"{SHOP}?keep_platform_access=true", move, method="PATCH"))
    rig.equal("what has ended", (revoked(node), disabled(node)), (set(), set()))

    hook_of(key_from(fair, shop))
    succeeded(node.request(ending, move, method="PATCH"))
    rig.equal("what has ended later", (revoked(node), disabled(node)), ({malls.id}, {hook}))


def test_account_that_left_under_an_earlier_release(rig: APIRig) -> None:
    """In the archive, shop has left the platform mall, whose key and webhook it still has."""
    node, mall = rig.relay, unpack(rig, "0.6.0-node")["mall"]
    rig.start()
    node.ask("account update shop --platform '' --no-keep-platform-access")
    rig.equal("what has ended", (revoked(node), disabled(node)), ({mall["key"]}, {mall["webhook"]}))
