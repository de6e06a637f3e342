"""Roles that may not see secrets see none in URLs or in added header fields."""

import json

from kit.application import Application
from kit.http_client import request
from kit.next_host import NextHost
from kit.system import LOOPBACK, wait_for, write_secret
from tenants.api.test_confinement import operations
from tenants.roles.role_rig import Key
from tenants.webhooks.webhook_rig import WebhookRig, change, send, status

SECRET = "s3cret"
ROUTES = f"""
[[route]]
domains = ["posted.test"]
via = "http://user:{SECRET}@POSTED/{SECRET}?token={SECRET}"

[[route]]
domains = ["relayed.test"]
via = "smtp://HOST"
add_headers = {{ "X-Token" = "{SECRET}-NUMBER" }}

[[route.fallback]]
via = "smtp://SPARE"
add_headers.X-Other = "{SECRET}"

[[route]]
add_headers = {{ "X-First" = "{SECRET}" }}
domains = ["inline.test"]
via = "smtp://HOST"
fallback = [{{ add_headers = {{ "X-Inline" = "{SECRET}" }}, via = "smtp://SPARE" }}]

[[webhook]]
url = "http://POSTED/{SECRET}?token={SECRET}"
name = "operator"
secret_file = "SIGNING"
"""


def test_every_endpoint(rig: WebhookRig) -> None:
    rig.expect_mail("ann@far.test")
    node = rig.relay
    node.settings["route"][0]["add_headers"] = {"X-Own": SECRET}
    rig.start()
    spare = NextHost()
    rig.callback(spare.close)
    signing = write_secret(rig.folder / "signing", b"whsec_" + b"A" * 32)
    routes = (ROUTES.replace("POSTED", f"{LOOPBACK}:{rig.endpoint(LOOPBACK).port}")
              .replace("HOST", f"{LOOPBACK}:{rig.host.port}")
              .replace("SPARE", f"{LOOPBACK}:{spare.port}").replace("SIGNING", str(signing)))
    for number in "12":
        (file := rig.folder / "routes.toml").write_text(routes.replace("NUMBER", number))
        node.command("config", "apply", str(file), "--yes")
    shop = rig.customer("shop")
    hook = rig.hook(shop)
    hook.usual = status(404, f"Cannot POST /hook/{SECRET}")
    url = f"{hook.url}/{SECRET}?token={SECRET}"
    change(shop, hook, url=url.replace("//", f"//user:{SECRET}@"))
    send(shop, "ann@far.test")
    wait_for("a failure", lambda: shop.get(hook.path)["failure"])

    paths = [path.replace("{id}", hook.id) for method, path, _ in operations(node.admin)
             if method == "GET" and ("{" not in path or "webhooks" in path)]
    paths += ["/v1/config?version=1", "/v1/config/changes?version=1"]
    keys = {role: Key(node, role, role) for role in ("read", "support", "operate")}
    tokens = {role: key.token for role, key in keys.items()}
    tokens["own support"] = Application(node, "shop", "support").token
    for who, token in tokens.items():
        for path in paths:
            text = request(node.admin, path, None, {"Authorization": f"Bearer {token}"}).text
            rig.check(f"no secret for {who} in {path}", SECRET not in text, text)
    for method, path, body in (("POST", f"{hook.path}/test", None),
                               ("PATCH", hook.path, {"description": "x"})):
        answer = keys["operate"].call(method, path, body)
        rig.check(f"no secret in {path}", answer.status == 200 and SECRET not in answer.text,
                  answer.text)
    reader = keys["read"]
    rig.equal("the masked URL", reader.call("GET", hook.path).json["url"],
              hook.url.replace("/hook", "/…"))
    rig.equal("the masked change", [(one["old"], one["new"]) for one in reader.call(
        "GET", "/v1/config/changes").json["changes"]], [('{ X-Token = "…" }',) * 2])
    rig.equal("a reader's commands", [reader.run(f"config {line}") for line in (
        "show", "show --effective", "diff 2", "get route")], [0] * 4)

    for who, shown in (("the owner", shop.get(hook.path)), ("root", node.get(hook.path))):
        rig.equal(f"the URL for {who}", shown["url"], url)
    rig.check("the owner's attempts", SECRET in json.dumps(shop.get(f"{hook.path}/attempts")))
    rig.check("the settings for root", f"{SECRET}-2" in node.command("config", "show"))
