"""An account's key reaches its own mail, events and keys, and nothing else."""

import datetime
import json
import re
import subprocess
from collections.abc import Iterator
from typing import Any

from kit.application import Application
from kit.http_client import Answer, request
from kit.node import TOKEN, Table
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.api import amazon
from tenants.api.api_rig import APIRig

LATER = "451 4.2.0 Greylisted"
# What an operation needs in its body to get as far as the id in its path, or the account.
BODIES: dict[str, Table] = {
    "createKey": {"name": "new", "role": "send"}, "addDomain": {"domain": "new.test"},
    "updateKey": {"networks": ["192.0.2.0/24"]}, "eraseAddress": {"address": "gone@far.test"},
    "addSuppressions": {"addresses": ["a@far.test"]},
    "removeSuppressions": {"addresses": ["reader@rival.test"]},
    "createWebhook": {"url": "https://hook.shop.test/", "enabled": False},
    "skipWebhookEvent": {"event_id": "1.1.1-1.0.held"},
    "replayWebhook": {"since": "2020-01-01T00:00:00Z"}, "updateWebhook": {"description": "x"}}


def send(app: Application, to: str, **members: Any) -> str:
    mail = {"from": f"app@{app.account}.test", "to": [to], "subject": "Hi", "text": "Hi."}
    return app.request("/v1/messages", mail | members).id


def deferred(rig: Rig, app: Application, to: str) -> str:
    rig.host.replies[to] = LATER
    sent = send(app, to)
    rig.relay.wait_for_event(id=sent, event="deferred")
    return sent


def operations(address: str, for_platform: bool = False) -> Iterator[tuple[str, str, Table]]:
    for path, item in request(address, "/v1/openapi.json").json["paths"].items():
        for method, operation in item.items():
            if for_platform or not operation.get("x-platforms-only"):
                yield method.upper(), path, operation


def belongings(rig: Rig, app: Application) -> dict[str, str]:
    """Gives the account one of everything. Returns each id, with a like one that nobody has."""
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    ids = [deferred(rig, app, "reader@rival.test"),
           send(app, "planned@rival.test", send_at=tomorrow.isoformat())]
    app.request("/v1/suppressions/add", {"addresses": ["gone@rival.test", "gone@far.test"]})
    hook = {"url": "https://hook.rival.test/", "enabled": False}
    others = [app.id, app.request("/v1/webhooks", hook).json["id"]]
    return {"rival.test": "other.test",
            **{one: f"{one.split('-')[0]}-{900 + n}" for n, one in enumerate(ids)},
            **{one: one[:-1] + ("2" if one[-1] != "2" else "3") for one in others}}


def variants(method: str, path: str, operation: Table, value: str, account: str,
             schemas: Table) -> Iterator[tuple[str, Table | None, bool]]:
    """Requests that name the value or the account in each place where the operation takes one.

    The flag says that the request must be refused.
    """
    target = re.sub(r"\{\w+\}", value, path)
    schema = operation.get("requestBody", {}).get("content", {}).get("application/json")
    members = schemas[schema["schema"]["$ref"].split("/")[-1]]["properties"] if schema else {}
    body = BODIES.get(operation["operationId"], {}) if schema else None
    queries = {one["name"] for one in operation.get("parameters", []) if one["in"] == "query"}
    if "filter" in members:
        yield target, {"filter": {"id" if "-" in value else "domain": value}}, False
        yield target, {"filter": {"account": account}}, True
        yield target, {"filter": {"all": True}}, False
        return
    if operation["operationId"] == "showAddress":
        yield f"{target}?address=gone@far.test", None, False
        yield f"{target}?address=gone@far.test&account={account}", None, True
        return
    yield target, body, False
    if "account" in members:
        yield target, (body or {}) | {"account": account}, True
    if "account" in queries:
        yield f"{target}?account={account}{'&q=x' * ('q' in queries)}", body, True
    if method == "GET":
        for name in sorted(queries & {"id", "q", "domain"}):
            yield f"{target}?{name}={value}", body, False


def everything(app: Application) -> list[str]:
    """All that the account can list, without times and DNS checks, which move by themselves."""
    paths = [path for method, path, _ in operations(app.node.api)
             if method == "GET" and "{" not in path and path != "/v1/queue/summary"]
    moving = r'\d\d:\d\d:[\d.]+Z|"(dns|problem|checked\w*)":("[^"]*"|null)|"delivery_\w+_ms":\w+'
    return [re.sub(moving, "", comparable(app.request(path), "", "")[1]) for path in paths]


def comparable(answer: Answer, value: str, account: str) -> tuple[int, str]:
    """Without what the request has named, and without the cursor, which moves."""
    text = re.sub(r'"next":"\w+"', "", answer.text)
    for word in filter(None, (value, account)):
        text = text.replace(word, "X")
    return answer.status, text


def strangers_at_ses(rig: Rig, shop: Application, rival: Application) -> None:
    """The description lacks these operations, so the test has a list of its own."""
    real, absent = amazon.requests("rival"), amazon.requests("other")
    rig.equal("the operations of SES", {name for name, *_ in real}, amazon.served())
    for (name, *asked), (_, *twin) in zip(real, absent, strict=True):
        answer = amazon.call(shop, *asked)
        rig.check(f"the key to be let in for {name}", answer.status in (200, 400, 404), answer.text)
        rig.equal(f"{name} to be answered as for nobody's", amazon.comparable(answer, "rival"),
                  amazon.comparable(amazon.call(shop, *twin), "other"))
        if "rival" not in str(asked):
            rig.check(f"nothing of the rival in {name}", "rival" not in answer.text, answer.text)
    for path in ("identities/rival.test", "suppression/addresses/gone%40rival.test"):
        rig.equal(f"the rival's own {path}",
                  amazon.call(rival, "GET", f"/v2/email/{path}", "").status, 200)


def test_strangers(rig: APIRig) -> None:
    """Every endpoint of the port, with another account's ids and name."""
    rig.start()
    shop, rival = rig.customer("shop"), rig.customer("rival")
    ids = belongings(rig, rival)
    schemas = shop.get("/v1/openapi.json")["components"]["schemas"]
    before = everything(rival)
    for method, path, operation in operations(rig.relay.api):
        if not operation["security"]:
            continue
        statuses = set()
        for real, absent in ids.items():
            pairs = zip(variants(method, path, operation, real, "rival", schemas),
                        variants(method, path, operation, absent, "other", schemas), strict=True)
            for (target, body, is_refused), (twin, twin_body, _) in pairs:
                answer = shop.request(target, body, method=method)
                name = f"{method} {target} {body}"
                statuses.add(answer.status)
                shown = comparable(answer, real, "")[1]
                rig.check(f"nothing of the rival in {name}",
                          not any(word in shown for word in ("rival", *ids)), shown)
                if (target, body) != (twin, twin_body):
                    rig.equal(f"{name} to be answered as for nobody's",
                              comparable(answer, real, "rival"),
                              comparable(shop.request(twin, twin_body, method=method), absent,
                                         "other"))
                rig.check(f"404 for {name}", not is_refused or answer.status == 404, answer.text)
        if "{" in path:
            rig.check(f"404 from {method} {path}; does it need an entry in BODIES?",
                      404 in statuses and min(statuses) >= 400, statuses)
    strangers_at_ses(rig, shop, rival)
    for now, then in zip(everything(rival), before, strict=True):
        rig.equal("the rival's data", now.split(","), then.split(","))


def test_operators(rig: APIRig) -> None:
    """What the port does not describe, it does not serve, and no account's key gets elsewhere."""
    rig.require_token()
    rig.start()
    node, shop = rig.relay, Application(rig.relay, "shop")
    sender = Application(node, "shop", "send")
    admin = node.ask("key create boss --role admin")["token"]
    public = {(method, path) for method, path, _ in operations(node.api)}
    for method, path, operation in operations(node.admin):
        target, name = re.sub(r"\{\w+\}", "1-1", path), f"{method} {path}"
        if (method, path) not in public:
            answer = shop.request(target, method=method)
            rig.check(f"no {name} on the port", answer.status in (404, 405), answer.text)
            answer = request(node.admin, target, None, shop.credentials, method)
            rig.check(f"403 for {name}", answer.status == 403 and not answer.json["leader"])
        elif operation["security"]:
            for token in (TOKEN, admin, ""):
                fields = {"Authorization": f"Bearer {token}"} if token else {}
                rig.equal(name, request(node.api, target, None, fields, method).status, 401)
            may = operation["x-permission"] in ("send", "identify")
            rig.equal(f"403 for a send key at {name}",
                      sender.request(target, method=method).status == 403, not may)
    for path, status in (("/", 200), ("/operator/cluster.js", 404), ("/?Action=SendEmail", 403)):
        rig.equal(f"GET {path}", request(node.api, path).status, status)
    rig.equal("the leader in an error", shop.get("/v1/queue/1-1")["leader"], None)


def test_holds(rig: APIRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer("shop")

    def changed(verb: str, sent: str) -> int:
        return int(shop.request(f"/v1/queue/{verb}", {"filter": {"id": sent}}).json["changed"])

    def state(sent: str) -> str:
        return str(shop.get(f"/v1/queue/{sent}")["deliveries"][0]["state"])

    own, taken, both = (deferred(rig, shop, f"{name}@far.test") for name in ("a", "b", "c"))
    rig.equal("the holds", [changed("hold", own), changed("hold", both)], [1, 1])
    for sent in (taken, both):
        node.request("/v1/queue/hold", {"filter": {"id": sent}, "reason": "suspected fraud"})
    node.stop()
    node.start()
    for sent in (taken, both):
        rig.equal("changes of the operator's hold",
                  [changed(verb, sent) for verb in ("hold", "release", "retry", "bounce")], [0] * 4)
        rig.equal("its state", state(sent), "held")
    del rig.host.replies["a@far.test"]
    rig.equal("the release of its own", changed("release", own), 1)
    rig.arrived("a@far.test")
    held = shop.get("/v1/events?event=held")["events"]
    rig.equal("who has held", [(one["actor"], one["reason"]) for one in held if one["id"] == taken],
              [("operator", None)])
    rig.refused(shop.request("/v1/queue/hold", {"filter": {"all": True}, "for_ms": 60_000}),
                403, "for_ms")
    rig.equal("the drop", changed("drop", taken), 1)
    node.command("account", "pause", "shop", "--reason", "unpaid")
    paused = send(shop, "d@far.test")
    for verb in ("release", "hold", "release", "retry"):
        changed(verb, paused)
    rig.equal("paused mail", (state(paused), "d@far.test" in rig.host.mails), ("held", False))


def test_cluster(rig: APIRig) -> None:
    """A key and a hold count on every node, and an outage tells nothing about them."""
    rig.cluster()
    rig.start()
    first, second, third = rig.relays
    shop = rig.customer("shop")
    sent = deferred(rig, shop, "jo@far.test")
    for node, verb in ((second, "hold"), (third, "release")):
        shop.node = node
        answer = shop.request(f"/v1/queue/{verb}", {"filter": {"id": sent}}).json
        rig.equal(f"the {verb} at {node.name}", answer["changed"] + answer["in_flight"], 1)
    first.kill()
    second.kill()
    wait_for("the loss of the quorum", lambda: shop.request("/readyz").text == "unavailable\n")
    answer = shop.request("/v1/queue/drop", {"filter": {"id": sent}}).json
    rig.equal("the error", (answer["error"], answer["leader"]), ("unavailable", None))
    batch = {"messages": [{"from": "a@shop.test", "to": "jo@far.test", "text": "Hi."}, 7]}
    results = wait_for("a result for each message",
                       lambda: shop.request("/v1/messages/batch", batch).json.get("results"))
    rig.equal("a batch's error", (results[0]["error"], results[0]["reason"]),
              ("unavailable", answer["reason"]))


def test_views(rig: APIRig) -> None:
    node = rig.relay
    node.settings["copy"] = [{"bcc": ["vault@secret.test"]}]
    node.settings["alias"] = [{"match": "team@far.test", "to": ["boss@secret.test"]}]
    rig.start()
    shop, rival = rig.customer("shop"), rig.customer("rival")
    rig.host.replies |= {"vault@secret.test": LATER,
                         "boss@secret.test": "451 4.2.0 boss@secret.test is busy"}
    plain, aliased = deferred(rig, shop, "jo@far.test"), send(shop, "team@far.test")
    theirs = deferred(rig, rival, "jo@far.test")
    for to in ("vault@secret.test", "boss@secret.test"):
        node.wait_for_event(id=aliased, to=to, event="deferred")
    for path in ("/v1/queue", f"/v1/queue/{aliased}", "/v1/queue/summary", "/v1/events",
                 f"/v1/trace?q={aliased}", "/v1/trace?q=jo@far.test", "/v1/search",
                 "/v1/search?q=@far.test", "/v1/search?q=team"):
        text = shop.request(path).text
        rig.check(f"far.test in {path}", "far.test" in text, text)
        for word in ("secret", "smtp:", str(rig.host.port), '"node":"a"', theirs):
            rig.check(f"no {word} in {path}", word not in text, text)
    for path, member in (("events?to=", "events"), ("trace?q=", "messages"),
                         ("queue?to=", "messages"), ("search?q=", "rows"), ("search?to=", "rows")):
        for to in ("vault@secret.test", "boss@secret.test"):
            rig.equal(f"{path}{to}", shop.get(f"/v1/{path}{to}")[member], [])
    for query in ("q=boss", "q=vault*", "q=@secret.test", "q=secret", "domain=secret.test"):
        rig.equal(f"a search for {query}", shop.get(f"/v1/search?{query}")["rows"], [])
        rig.check("the operator's", node.get(f"/v1/search?{query}")["rows"] != [])
    rig.equal("its own reply", shop.get(f"/v1/queue/{plain}")["deliveries"][0]["last_reply"], LATER)
    sites = shop.get("/v1/queue/summary")["sites"]
    rig.equal("the summary", [(one["site"], one["recipients"]) for one in sites], [("far.test", 2)])
    rig.check("the content", "Subject: Hi" in shop.request(f"/v1/queue/{plain}/body").text)
    traced = node.get("/v1/trace?q=jo@far.test&account=rival")["messages"]
    rig.equal("the operator's filters",
              ({event["id"] for event in node.events(account="rival")},
               [one["id"] for one in node.get("/v1/queue?account=rival")["messages"]],
               [one["id"] for one in traced]),
              ({theirs}, [theirs], [theirs]))
    rig.equal("dropped",
              shop.request("/v1/queue/drop", {"filter": {"all": True}}).json["recipients"], 2)
    rig.equal("the copies that stay",
              node.get("/v1/queue?account=shop&to=vault@secret.test")["total"], 2)
    node.command("account", "delete", "shop", "--drop-mail", "--yes")
    rig.equal("the key of a deleted account", shop.request("/v1/whoami").status, 401)
    wait_for("the name", lambda: node.run("account", "create", "shop").returncode == 0)
    heir = Application(node, "shop")
    rig.equal("the old key", shop.request("/v1/whoami").status, 401)
    rig.equal("a later account's search", heir.get("/v1/search")["rows"], [])
    rig.equal("what a later account finds",
              (heir.get("/v1/events")["events"], heir.get(f"/v1/trace?q={plain}")["messages"],
               [key["id"] for key in heir.get("/v1/keys")["keys"]]), ([], [], [heir.id]))


def test_keys(rig: APIRig) -> None:
    rig.start()
    node, shop = rig.relay, Application(rig.relay, "shop")

    def make(app: Application, **members: Any) -> Answer:
        return app.request("/v1/keys", {"name": "new", "role": "send"} | members)

    rig.equal("exit codes", [node.call(f"key create x {options}").returncode for options in (
        "--role send", "--role read --account shop", "--role read --test",
        "--role send --account nobody")], [65, 65, 65, 66])
    rig.refused(make(shop, role="admin"), 400, "role")
    trial = Application(node, "shop", "manage", "--test", "--expires", "1h")
    made = make(trial).json
    rig.check("a test key that expires", made["test"] and made["expires"], made)
    rig.refused(make(trial, expires_in_ms=7_200_000), 400, "expires_in_ms")
    rig.refused(make(trial, test=False), 400, "test")
    rig.equal("a test key's revocation of a real one",
              trial.request(f"/v1/keys/{shop.id}", method="DELETE").status, 403)
    rig.equal("keys up to the limit", {make(shop).status for _ in range(97)}, {200})
    rig.refused(make(shop), 409, "key_limit")
    last = made["id"]
    for _ in range(3):
        shop.request(f"/v1/keys/{last}", method="DELETE")
        last = make(shop).json["id"]
    rig.equal("rows", len(node.ask("key list --all --account shop")["keys"]), 100)

    home = {"HOME": str(rig.folder)}

    def command(line: str, content: str = "") -> str:
        ended = subprocess.run([node.program, *line.split()], input=content, env=home, text=True,
                               capture_output=True, check=False, timeout=PATIENCE_SECONDS)
        rig.equal(f"the exit code of {line} ({ended.stderr})", ended.returncode, 0)
        return ended.stdout + ended.stderr

    rig.check("the login", "account shop" in command(f"login http://{node.api}", shop.token))
    shop.vouch_for("shop.test")
    sent = deferred(rig, shop, "jo@far.test")
    rig.refused(trial.request(f"/v1/queue/{sent}/body"), 404, "no_such_message")
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    tried = trial.request("/v1/messages", {
        "from": "a@shop.test", "to": "jo@far.test", "text": "Tried.",
        "send_at": tomorrow.isoformat()}).id
    rig.check("the content of test mail", "Tried." in trial.request(f"/v1/queue/{tried}/body").text)
    trial.request(f"/v1/messages/{tried}", method="DELETE")
    for line in ("queue list", f"queue show {sent}", "events", f"trace {sent}"):
        rig.check(f"the message in {line}", sent in command(line))
    for line in ("queue summary", "queue hold --all --yes", "queue release --all --yes",
                 "domain list", "suppress list", f"key revoke {last}"):
        command(line)
    rig.equal("its keys", len(json.loads(command("key list -o json"))["keys"]), 99)
