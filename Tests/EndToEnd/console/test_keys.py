"""The console with a test key, and the revocation of a stolen key."""

from selenium.webdriver import Keys

from console.console_rig import ConsoleRig
from kit.http_client import request


def test_stolen_key_and_test_key(rig: ConsoleRig) -> None:
    node = rig.relay
    node.command("account", "create", "k-shop")
    hook = request(node.api, "/v1/webhooks", {"url": "https://hook.k-shop.test/"},
                   {"Authorization": f"Bearer {rig.token('manage', 'k-shop')}"}).json["id"]
    page = rig.open("senders/account/k-shop/keys")
    page.choose("Revoke manage")
    page.use("[name=hold]", Keys.SPACE)
    page.choose("Revoke", "footer")
    page.shows("dialog", hook, "now disabled")
    rig.equal("the webhook", node.get(f"/v1/webhooks/{hook}")["state"], "disabled")
    page.choose("Close", "footer")

    trial = node.ask("key create ci --role manage --account k-shop --test")
    page.open(rig.url, "senders", trial["token"])
    page.shows(".senders-tabs", "Domains", "API keys")
    page.lacks(".senders-tabs", "Webhooks")
    page.choose("API keys")
    page.shows("tbody", "ci")
    page.lacks("tbody", "revoked")
