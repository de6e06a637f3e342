"""The operator's webhooks, the rows of `[[webhook]]`, and repeated creations."""

import base64
import os
from concurrent.futures import ThreadPoolExecutor

from kit.application import Application
from kit.node import Node, Table, toml
from kit.system import LOOPBACK, wait_for, write_secret
from tenants.roles.role_rig import Key
from tenants.webhooks.webhook_rig import Endpoint, WebhookRig, send, status, succeeded

BAD_DATA, NOT_PERMITTED, BAD_SETTINGS = 65, 77, 78
SECRET = "whsec_" + base64.b64encode(os.urandom(32)).decode()


def settings_file(rig: WebhookRig, *webhooks: Table) -> str:
    secret = str(write_secret(rig.folder / "webhook.secret", SECRET.encode()))
    tables = [{"secret_file": secret, "events": ["delivered"]} | one for one in webhooks]
    file = rig.folder / "cluster.toml"
    file.write_text(toml({"history": {"keep": "3d"}} | ({"webhook": tables} if tables else {})))
    return str(file)


def declare(rig: WebhookRig, *webhooks: Table) -> None:
    rig.relay.command("config", "apply", settings_file(rig, *webhooks), "--yes")


def listed(node: Node) -> list[Table]:
    return list(node.get("/v1/webhooks")["webhooks"])


def recipients(endpoint: Endpoint) -> list[str]:
    return [event["to"] for event in endpoint.distinct]


def deliver(rig: WebhookRig, name: str) -> str:
    rig.expect_mail(to := f"{name}@far.test")
    rig.relay.wait_for_event(id=rig.relay.send(to), event="delivered")
    return to


def test_operators_webhook(rig: WebhookRig) -> None:
    rig.expect_mail("customer@far.test")
    rig.start()
    node, shop, endpoint = rig.relay, rig.customer("shop"), rig.endpoint(LOOPBACK)
    made = node.ask(f"webhook create {endpoint.url}?token=s3cret --all-mail --events delivered")
    endpoint.id = made["id"]
    send(shop, "customer@far.test")
    endpoint.wait_for("customer@far.test")
    endpoint.wait_for(deliver(rig, "own"))
    rig.equal("the events", endpoint.distinct, node.events(event="delivered"))
    rig.check("the signature", endpoint.is_signed(made["secret"]))
    rig.equal("a test", node.ask(f"webhook test {endpoint.id}")["confirmed"], True)

    endpoint.usual = status(410)
    refused = deliver(rig, "refused")
    wait_for("the problem", lambda: endpoint.id in node.notes("webhook_failing"))
    rig.check("the log", node.daemon.find("a webhook has failed", endpoint.id))
    endpoint.usual = None
    node.command("webhook", "skip", endpoint.id)
    endpoint.wait_for(deliver(rig, "later"))
    rig.check("a skipped event", refused not in recipients(endpoint))
    wait_for("a clear status", lambda: not node.notes("webhook_failing"))
    node.command("webhook", "replay", endpoint.id, "--since", "1h")
    endpoint.wait_for(refused)
    rig.equal("gaps", endpoint.gaps, [])


def test_only_admins(rig: WebhookRig) -> None:
    rig.start()
    node, shop, endpoint = rig.relay, rig.customer("shop"), rig.endpoint(LOOPBACK)
    hook = {"url": f"{endpoint.url}?token=s3cret"}
    rig.check("an unset variable", node.run("webhook", "create", hook["url"], "--account", "")
              .returncode != 0)
    for query, body in (("", {"account": ""}), ("", {"account": None}), ("", {"acount": "shop"}),
                        ("?account=shop", {}), ("?account=shop", {"account": None})):
        rig.equal(f"{query} {body}", node.request(f"/v1/webhooks{query}", hook | body).status, 400)
    operator, mall = Key(node, "anna", "operate"), Key(node, "mall", "platform")
    rig.refused(operator.call("POST", "/v1/webhooks", hook), 403, "admin")
    rig.equal("the webhooks so far", listed(node), [])

    path = "/v1/webhooks/" + succeeded(Key(node, "boss", "admin").call(
        "POST", "/v1/webhooks", hook | {"all_mail": True}))["id"]
    for method, end, body in (
            ("PATCH", "", {"enabled": False}), ("DELETE", "", None), ("POST", "/rotate", {}),
            ("POST", "/test", None), ("POST", "/replay", {"since": "1h"}),
            ("POST", "/skip", {"event_id": "1.1.1-1.0.held"})):
        rig.equal(f"{method} {end}", [
            operator.call(method, path + end, body).status,
            mall.call(method, path + end, body).status,
            shop.request(path + end, body, method=method).status], [403, 404, 404])
    for page in ("/v1/webhooks", path):
        rig.check(f"no token in {page}", "s3cret" not in operator.call("GET", page).text)
    rig.equal("the lists of others", [shop.get("/v1/webhooks")["webhooks"],
                                      mall.call("GET", "/v1/webhooks").json["webhooks"]], [[], []])
    rig.equal("requests", endpoint.requests, [])


def test_declaration(rig: WebhookRig) -> None:
    rig.start()
    node, endpoint, commanded = rig.relay, rig.endpoint(LOOPBACK), rig.endpoint(LOOPBACK)
    own = node.ask(f"webhook create {commanded.url} --events delivered")["id"]
    deliver(rig, "before")
    hook = {"name": "logs", "url": f"{endpoint.url}?token=s3cret"}
    declare(rig, hook)
    endpoint.wait_for(first := deliver(rig, "first"))
    rig.check("the signature", endpoint.is_signed(SECRET))
    (row,) = (one for one in listed(node) if one["id"] != own)
    rig.equal("the row", (row["name"], row["url"], row["account"]), ("logs", hook["url"], ""))
    declare(rig, hook)
    rig.equal("a second run", [one["id"] for one in listed(node)], [own, row["id"]])
    for line in ("update ID --events held", "update ID --url http://x.test/", "rotate ID",
                 "delete ID --yes"):
        rig.exits(node.call("webhook " + line.replace("ID", row["id"])), NOT_PERMITTED,
                  "is declared in")
    rig.exits(node.call(f"webhook create {hook['url']} --events delivered"), BAD_DATA, row["id"])
    rig.check("no token on disk", not [
        file for file in node.data.rglob("*") if file.is_file() and b"s3cret" in file.read_bytes()])

    declare(rig)
    rig.equal("the rest", [one["id"] for one in listed(node)], [own])
    commanded.wait_for(missed := deliver(rig, "missed"))
    rig.equal("the events after the removal", recipients(endpoint), [first])
    declare(rig, hook)
    endpoint.wait_for(missed)


def test_account_and_filters(rig: WebhookRig) -> None:
    rig.expect_mail("plain@far.test", "rival@far.test", "order@far.test")
    rig.start()
    node, endpoint = rig.relay, rig.endpoint()
    shop, rival = rig.customer("shop"), rig.customer("rival")
    hook: Table = {"url": endpoint.url, "account": "shop", "tags": ["order"]}
    for wrong, words in (({"account": "nobody"}, "no account"), ({"streams": ["x"]}, "streams"),
                         ({"url": "http://10.77.1.1/"}, "account_webhooks"),
                         ({"account": ""}, "is not a name")):
        rig.exits(node.run("config", "apply", settings_file(rig, hook | wrong), "--yes"),
                  BAD_SETTINGS, words)
    declare(rig, hook)
    send(shop, "plain@far.test")
    send(rival, "rival@far.test", tags={"order": "1"})
    rig.wait_until_empty()
    send(shop, "order@far.test", tags={"order": "2"})
    endpoint.wait_for("order@far.test")
    rig.equal("the events", recipients(endpoint), ["order@far.test"])
    (row,) = shop.get("/v1/webhooks")["webhooks"]
    rig.refused(shop.request(f"/v1/webhooks/{row['id']}", method="DELETE"), 409, "declared")


def test_limit_for_each_owner(rig: WebhookRig) -> None:
    rig.start()
    Application(rig.relay, "shop")
    url = rig.endpoint().url
    own = [{"url": f"{url}{number}"} for number in range(17)]
    declare(rig, *(one | owner for one in own[:16]
                   for owner in ({"all_mail": True}, {"account": "shop"})))
    rig.equal("the rows", len(listed(rig.relay)), 32)
    rig.exits(rig.relay.run("config", "apply", settings_file(rig, *own), "--yes"), BAD_SETTINGS,
              "16 are allowed")


def test_corrected_url(rig: WebhookRig) -> None:
    rig.start()
    node, wrong = rig.relay, rig.endpoint(LOOPBACK)
    unnamed, named, renamed = (rig.endpoint(LOOPBACK) for _ in range(3))
    wrong.usual = status(404)
    declare(rig, {"url": wrong.url}, *({"url": wrong.url, "name": name} for name in "ab"))
    waiting = deliver(rig, "waiting")
    wait_for("three failures", lambda: [one["state"] for one in listed(node)] == ["failing"] * 3)
    declare(rig, {"url": unnamed.url}, {"url": named.url, "name": "a"},
            {"url": renamed.url, "name": "c"})
    later = deliver(rig, "later")
    for endpoint in (unnamed, named, renamed):
        endpoint.wait_for(later)
    rig.equal("the events", [recipients(one) for one in (unnamed, named, renamed)],
              [[waiting, later], [waiting, later], [later]])
    wait_for("a clear status", lambda: not node.notes("webhook_failing"))


def test_two_corrected_urls(rig: WebhookRig) -> None:
    """Two unnamed webhooks have failed since different events. Neither successor misses one."""
    rig.start()
    behind, ahead, *successors = (rig.endpoint(LOOPBACK) for _ in range(4))

    def wait_until_failing(endpoint: Endpoint) -> None:
        """The list shows a failure when the positions of the webhooks have been stored."""
        wait_for("a failing webhook", lambda: (endpoint.url, "failing") in [
            (one["url"], one["state"]) for one in listed(rig.relay)], 0.1)

    behind.usual = status(404)
    declare(rig, {"url": behind.url}, {"url": ahead.url})
    ahead.wait_for(first := deliver(rig, "first"))
    wait_until_failing(behind)
    ahead.usual = status(404)
    second = deliver(rig, "second")
    wait_until_failing(ahead)
    declare(rig, *({"url": one.url} for one in successors))
    for endpoint in successors:
        endpoint.wait_for(second)
        rig.equal("the events", recipients(endpoint), [first, second])


def test_stolen_admin_key(rig: WebhookRig) -> None:
    rig.start()
    node = rig.relay
    honest, declared, commanded = (rig.endpoint(LOOPBACK) for _ in range(3))
    ours, theirs = {"name": "ours", "url": honest.url}, {"url": declared.url}
    declare(rig, ours)
    stolen = Key(node, "boss", "admin")
    rig.equal("the thief's commands", [
        stolen.run(f"config apply {settings_file(rig, ours, theirs)} --yes"),
        stolen.run(f"webhook create {commanded.url}")], [0, 0])
    version = node.get("/v1/config")["version"]

    def states() -> dict[str, str]:
        return {one["url"]: one["state"] for one in listed(node)}

    node.command("key", "revoke", stolen.id, "--hold")
    expected = {honest.url: "active", declared.url: "disabled", commanded.url: "disabled"}
    rig.equal("the states", states(), expected)
    declare(rig, ours)
    node.command("config", "rollback", str(version), "--yes")
    rig.equal("the states after a rollback", states(), expected)
    honest.wait_for(deliver(rig, "later"))
    rig.equal("the thief's requests", declared.requests + commanded.requests, [])
    declare(rig, ours)
    for one in listed(node):
        if one["state"] == "disabled":
            node.command("webhook", "delete", one["id"], "--yes")
    rig.equal("the rest", states(), {honest.url: "active"})


def test_repeated_creation(rig: WebhookRig) -> None:
    rig.cluster()
    rig.start()
    node, url = rig.leader(), rig.endpoint().url
    Application(node, "shop")
    hook = {"url": url, "account": "shop", "events": ["held", "delivered"]}
    with ThreadPoolExecutor(9) as pool:
        answers = list(pool.map(lambda at: at.request("/v1/webhooks", hook), rig.relays * 3))
    (row,) = listed(node)
    rig.equal("the statuses", sorted(one.status for one in answers), [200] + [409] * 8)
    rig.check("its id in each answer", all(row["id"] in one.text for one in answers))
    line = f"webhook create {url} --account shop --events"
    rig.exits(node.call(f"{line} delivered,held"), BAD_DATA, row["id"])
    rig.exits(node.call(f"{line} delivered"), 0)
    rig.exits(node.call(f"webhook create {url} --all-mail --events delivered"), 0)
