"""A test key sees test mail, and neither sees nor changes anything of real mail."""

import re

from kit.application import Application
from kit.http_client import request
from kit.system import wait_for
from tenants.api import amazon
from tenants.api.test_confinement import (
    belongings, comparable, everything, operations, send, variants)
from tenants.roles.role_rig import RoleRig

# Their answers differ from request to request, or they make something new.
CHANGING = {"createKey", "getMetrics", "getOpenAPI"}
MOVING = r'\d\d:\d\d:[\d.]+Z|"(dns|problem|checked\w*)":("[^"]*"|null)|<RequestId>\w+'


def view(trial: Application) -> dict[str, str]:
    """All that the key can read without naming anything, also through the SES API."""
    answers = {path: trial.request(path) for method, path, one in operations(trial.node.api)
               if method == "GET" and "{" not in path and one["operationId"] not in CHANGING}
    answers["dry run"] = trial.request("/v1/queue/drop", {"filter": {"all": True}, "dry_run": True})
    answers["trace"] = trial.request("/v1/trace?q=reader@rival.test")
    for name, method, path, body in amazon.requests("shop"):
        if name.removeprefix("v2").startswith(("Get", "List")):
            answers[f"{name} {path}"] = amazon.call(trial, method, path, body)
    # The time of the oldest event is that of the whole history.
    return {name: re.sub(f'{MOVING}|"oldest":[^,}}]*', "", comparable(answer, "", "")[1])
            for name, answer in answers.items()}


def data(app: Application) -> list[str]:
    """The backlog of a webhook is saved with a delay."""
    return [re.sub(r'"waiting_since":[^,]*', "", text) for text in everything(app)]


def test_every_endpoint(rig: RoleRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    trial = Application(node, "shop", "manage", "--test")
    before = view(trial)
    ids = belongings(rig, shop)
    del ids["rival.test"]
    shop.request("/v1/suppressions/add", {"addresses": ["gone@shop.test"]})
    rig.host.replies["gone@real.test"] = "550 5.1.1 No such user"
    rig.expect_mail("app@shop.test")
    node.wait_for_event(id=send(shop, "gone@real.test"), event="report_sent")
    wait_for("the statistics", lambda: shop.get("/v1/stats")["total"]["returned"])
    Application(node, "shop", "send")
    for name, shown in view(trial).items():
        rig.equal(f"{name} after real mail", shown, before[name])

    owned = data(shop)
    schemas = node.get("/v1/openapi.json")["components"]["schemas"]
    for method, path, operation in operations(node.admin):
        if not operation["security"] or operation["operationId"] in CHANGING:
            continue
        for real in ids:
            for target, body, _ in variants(method, path.replace("{part}", "0"), operation, real,
                                            "shop", schemas):
                answer = request(node.admin, target, body, trial.credentials, method)
                shown = comparable(answer, real, "")[1]
                rig.check(f"nothing real in {method} {target}",
                          not any(word in shown for word in ("rival.test", "gone@", *ids)), shown)
                if real in target.partition("?")[0]:
                    rig.check(f"a refusal of {method} {target}", answer.status >= 400, shown)
    for _, *asked in amazon.requests("shop"):
        if "Send" not in str(asked) and "outbound" not in str(asked):
            amazon.call(trial, *asked)
    rig.refused(trial.request("/v1/keys", {"name": "live", "role": "send", "test": False}), 400,
                "only test keys")
    rig.equal("the account's data", data(shop), owned)


def test_own_mail(rig: RoleRig) -> None:
    """A test suite follows the mail that it sends, also with another test key."""
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    trial, sender = (Application(node, "shop", role, "--test") for role in ("manage", "send"))
    to = "complained@simulator.posthouse.test"
    send(shop, to)
    sent = send(sender, to)
    node.wait_for_event(id=sent, event="complained")
    rig.equal("the events",
              [(one["id"], one["event"]) for one in trial.get("/v1/events")["events"]],
              [(sent, kind) for kind in ("accepted", "delivered", "complained")])
    rig.equal("the search",
              {row["event"]["id"] for row in trial.get(f"/v1/search?q={to}")["rows"]}, {sent})
    rig.equal("the trace",
              [one["id"] for one in trial.get(f"/v1/trace?q={to}")["messages"]], [sent])
    rig.equal("the record", trial.get(f"/v1/messages/{sent}")["recipients"][0]["status"],
              "complained")
    node.command("account", "pause", "shop")
    send(shop, "real@far.test")
    waiting = send(sender, "ann@far.test")
    rig.equal("the queue", [one["id"] for one in trial.get("/v1/queue")["messages"]], [waiting])
    rig.equal("its content", trial.request(f"/v1/queue/{waiting}/body").status, 200)
    rig.refused(trial.request("/v1/queue?stream=transactional"), 403, "test key")
    rig.equal("the keys", {key["id"] for key in trial.get("/v1/keys")["keys"]},
              {trial.id, sender.id})
