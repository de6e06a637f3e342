"""Checks the webhooks of accounts against real nodes."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.application import Application
from kit.certificates import PUBLIC_CA, Certificate
from kit.node import Node
from kit.system import LOOPBACK, run, wait_for
from tenants.webhooks.webhook_rig import (
    FORBIDDEN, PUBLIC, WebhookRig, change, hang, send, status, stream, succeeded)



def test_events(rig: WebhookRig) -> None:
    rig.expect_mail("operator@far.test", "theirs@far.test", "tag@far.test", "list@far.test",
                    "from@far.test", "retry@far.test", "410@far.test", "app@shop.test",
                    *(f"waits{number}@far.test" for number in range(300)))
    rig.start()
    node, shop, rival = rig.relay, rig.customer("shop"), rig.customer("rival")
    shop.vouch_for("second.test")
    shop.vouch_for("split-second.test")
    every, theirs = rig.hook(shop), rig.hook(rival)
    filtered = {
        "gone@far.test": rig.hook(shop, events=["returned"]),
        "tag@far.test": rig.hook(shop, events=["delivered"], tags=["kind=invoice", "other"]),
        "list@far.test": rig.hook(shop, events=["delivered"], lists=["News"]),
        "from@far.test": rig.hook(shop, events=["delivered"], domains=["News.Second.test"])}
    parent = rig.hook(shop, events=["delivered"], domains=["second.test"])
    bulk = rig.hook(shop, events=["delivered"], streams=["bulk"])
    for_one = [*filtered.items(), ("from@far.test", parent), ("list@far.test", bulk)]
    rig.host.replies["gone@far.test"] = "550 5.1.1 No such user"
    node.send("operator@far.test")
    send(rival, "theirs@far.test")
    send(shop, "gone@far.test", tags={"kind": "other"})
    send(shop, "tag@far.test", tags={"kind": "invoice"})
    send(shop, "list@far.test", list="news", return_path="app@split-second.test")
    send(shop, "from@far.test", **{"from": "app@news.second.test"})
    rig.wait_until_empty()
    wait_for("the account's stream", lambda: every.events == stream(shop))
    wait_for("the rival's stream", lambda: theirs.events == stream(rival))
    rig.equal("the rival's recipients", {one["to"] for one in theirs.events}, {"theirs@far.test"})
    rig.check("signatures", every.is_signed(every.secret) and not every.is_signed(theirs.secret))
    for to, endpoint in for_one:
        wait_for(f"the event for {to}", lambda endpoint=endpoint: endpoint.events)
        rig.equal("the filtered events", [one["to"] for one in endpoint.events], [to])
    with rig.case("a retry"):
        before = len(every.requests)
        every.replies = [status(500, "x" * 5000)]
        send(shop, "retry@far.test")
        every.wait_for("retry@far.test")
        rig.equal("the same body", every.requests[before][1], every.requests[before + 1][1])
        failed = [one for one in shop.get(f"{every.path}/attempts")["attempts"] if one["failure"]]
        rig.equal("the attempt", [(one["status"], one["answer"]) for one in failed],
                  [(500, "x" * 256)])
    with rig.case("410, and enabling again"):
        every.replies = [status(410)]
        send(shop, "410@far.test")
        wait_for("the state", lambda: shop.get(every.path)["state"] == "gone")
        send(shop, *(f"waits{number}@far.test" for number in range(300)))
        rig.wait_until_empty()
        wait_for("the backlog", lambda: shop.get(every.path)["waiting_since"])
        every.replies = [status(413)]
        change(shop, every, enabled=True)
        wait_for("all events, in order and once", lambda: every.events == stream(shop))
    with rig.case("replay"):
        old, every.events = every.events, []
        first = next(number for number, one in enumerate(old) if one["to"] == "410@far.test")
        succeeded(shop.request(f"{every.path}/replay", {"since": old[first]["time"]}))
        wait_for("the events", lambda: every.events[-len(old[first:]):] == old[first:])
        rig.check("no early ones", old[0] not in every.events)
        wait_for("the end of the backlog", lambda: not shop.get(every.path)["waiting_since"])
    rig.equal("events in the metric", node.metric("account_webhook_events_total") > 1200, True)


def test_managing(rig: WebhookRig) -> None:
    rig.expect_mail("former@far.test", "later@far.test")
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    endpoint = rig.endpoint()
    made = node.ask(f"webhook create {endpoint.url} --account shop --events delivered,returned")
    endpoint.id = made["id"]
    rig.check("the answer", "thanks" in node.command("webhook", "test", endpoint.id))
    rig.equal("the test event", [one["event"] for one in endpoint.events], ["test"])
    rig.check("its signature", endpoint.is_signed(made["secret"]))
    endpoint.replies = [status(503)]
    rig.equal("a failed test", node.run("webhook", "test", endpoint.id).returncode, 75)
    rig.check("the attempts", "HTTP status 503" in node.command("webhook", "attempts", endpoint.id))
    with rig.case("characters that a request must escape"):
        change(shop, endpoint, url=endpoint.url + '/{a}?t=1|2^`"<\\>&l[]=%2F')
        succeeded(shop.request(f"{endpoint.path}/test", method="POST"))
        rig.equal("the request", endpoint.request_line,
                  b"POST /hook/%7Ba%7D?t=1%7C2%5E%60%22%3C%5C%3E&l[]=%2F HTTP/1.1\r\n")
    with rig.case("a key that is revoked while its request is served"):
        leaked = Application(node, "shop")
        endpoint.replies = [lambda connection: (
            node.command("key", "revoke", leaked.id), status(200)(connection))]
        rig.refused(leaked.request(f"{endpoint.path}/test", method="POST"), 401, "revoked")
    secrets = [made["secret"]]
    for overlap, expected in (("1d", [True, True]), ("0s", [False, False, True])):
        secrets.append(node.ask(f"webhook rotate {endpoint.id} --overlap {overlap}")["secret"])
        node.command("webhook", "test", endpoint.id)
        rig.equal("the secrets that sign", list(map(endpoint.is_signed, secrets)), expected)
    rig.check("a rotation without a body",
              "secret" in shop.request(f"{endpoint.path}/rotate", method="POST").json)
    rig.refused(shop.request(f"{endpoint.path}/rotate", b"{}"), 400, "Content-Type")
    shown = node.ask(f"webhook update {endpoint.id} --disable --events ''")
    rig.equal("a change", (shown["state"], shown["events"]), ("disabled", []))
    node.command("webhook", "replay", endpoint.id, "--since", "1h")
    shown = "".join(node.call(line).stdout for line in (
        "webhook list", f"webhook show {endpoint.id}", "audit -o json"))
    rig.check("no secret", endpoint.url in shown and "whsec_" not in shown, shown)
    for member, value in (
            ("events", ["opened"]),
            ("tags", [""]), ("tags", ["x" * 4001]), ("tags", list(map(str, range(51)))),
            ("lists", ["a b"]), ("domains", ["a b"]), ("description", "x" * 201)):
        rig.refused(shop.request("/v1/webhooks", {"url": endpoint.url, member: value}), 400, member)
    for url, words in (("ftp://a.test/", "the form"), ("https://u:p/q@a.test/", "password"),
                       ("https://ü.test/", "xn--"), ("https://a.test/" + "x" * 2000, "2000")):
        rig.refused(shop.request("/v1/webhooks", {"url": url}), 400, words)
    for since in ("2020-01-01T25:00:00", "2999-01-01T00:00:00Z"):
        rig.refused(shop.request(f"{endpoint.path}/replay", {"since": since}), 400, "since")
    trial = Application(node, "shop", "manage", "--test")
    rig.refused(trial.request(endpoint.path, method="DELETE"), 403, "test key")
    rig.equal("a deletion", [node.call(f"webhook delete {endpoint.id} {flag}").returncode
                             for flag in ("", "--yes", "--yes")], [77, 0, 66])
    with ThreadPoolExecutor(4) as pool:
        statuses = pool.map(
            lambda n: shop.request("/v1/webhooks", {"url": f"{endpoint.url}{n}"}).status,
            range(21))
    rig.equal("the limit", sorted(statuses), [200] * 20 + [409])
    page = shop.get("/v1/webhooks?limit=15")
    rig.equal("the next page", len(shop.get(f"/v1/webhooks?after={page['next']}")["webhooks"]), 5)
    with rig.case("a name that is used again"):
        send(shop, "former@far.test")
        rig.wait_until_empty()
        node.command("account", "delete", "shop", "--yes")
        rig.equal("the webhooks", node.ask("webhook list")["webhooks"], [])
        shop = rig.customer("shop")
        later = rig.hook(shop)
        succeeded(shop.request(f"{later.path}/replay", {"since": "2020-01-01T00:00:00Z"}))
        send(shop, "later@far.test")
        later.wait_for("later@far.test")
        rig.equal("the recipients", {one["to"] for one in later.events}, {"later@far.test"})


def test_guard(rig: WebhookRig) -> None:
    """Every address here is that of an endpoint of this test."""
    rig.expect_mail("public@far.test", "moved@far.test")
    rig.dns.ttl_seconds = 0
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    public = rig.endpoint(PUBLIC)
    public.tls = Certificate("hooks.test", PUBLIC_CA).server_context()
    inner = {address: rig.endpoint(address, public.port) for address in (LOOPBACK, *FORBIDDEN)}
    rig.dns.put("hooks.test", "A", PUBLIC)
    hook = rig.hook(shop, url=f"https://hooks.test:{public.port}/")

    def failure() -> str:
        return succeeded(shop.request(f"{hook.path}/test", method="POST"))["failure"] or ""

    send(shop, "public@far.test")
    public.wait_for("public@far.test")
    public.replies = [status(307, "", f"Location: {inner[LOOPBACK].url}")]
    rig.check("no redirect", "redirects are not followed" in failure())
    for number, address in enumerate(inner):
        url = f"https://{address}:{public.port}/"
        rig.refused(shop.request("/v1/webhooks", {"url": url}), 400, "no public address")
        rig.dns.put(f"inner{number}.test", "A", address)
        change(shop, hook, url=f"https://inner{number}.test:{public.port}/")
        found = failure()
        rig.check(f"a refusal of {address}", "no public" in found and address not in found, found)
    with rig.case("a name that changes its address"):
        change(shop, hook, url=f"https://hooks.test:{public.port}/")
        rig.dns.put("hooks.test", "A", LOOPBACK, PUBLIC)
        rig.equal("the public one of two", failure(), "")
        rig.dns.put("hooks.test", "A", LOOPBACK)
        wait_for("a refusal", lambda: "no public" in failure())
        send(shop, "moved@far.test")
        wait_for("the state", lambda: "no public" in (shop.get(hook.path)["failure"] or ""))
    rig.dns.put("plain.test", "A", PUBLIC)
    change(shop, hook, url=f"http://plain.test:{public.port}/")
    rig.check("no plain http", "plain http" in failure())
    rig.equal("connections", [one.connections for one in inner.values()], [0] * len(inner))
    with rig.case("the operator allows a range"):
        change(shop, hook, url=f"http://inner1.test:{public.port}/")
        node.settings["account_webhooks"] = {"allow": [f"{FORBIDDEN[0]}/24"]}
        node.reload()
        inner[FORBIDDEN[0]].wait_for("moved@far.test")


def test_dead(rig: WebhookRig) -> None:
    """The endpoints hang for longer than this test waits for the others."""
    rig.relay.settings["account_webhooks"]["timeout"] = "60s"
    rig.start()
    shop, rival = rig.customer("shop"), rig.customer("rival")
    hanging, own, theirs = [rig.hook(shop) for _ in range(19)], rig.hook(shop), rig.hook(rival)
    for endpoint in hanging:
        endpoint.usual = hang
    for number in range(3):
        for app, endpoint in ((shop, own), (rival, theirs)):
            rig.expect_mail(f"{number}@far.test")
            send(app, f"{number}@far.test")
            endpoint.wait_for(f"{number}@far.test")
    rig.equal("connections that hang", [one.connections for one in hanging], [1] * 19)
    rig.equal("their attempts", shop.get(f"{hanging[0].path}/attempts")["attempts"], [])
    rig.relay.stop()
    for endpoint in hanging:
        endpoint.usual = None
    rig.relay.start()
    wait_for("all events", lambda: all(one.events == stream(shop) for one in hanging))


def test_leader(rig: WebhookRig) -> None:
    rig.cluster()
    rig.start()
    shop = rig.customer("shop")
    healthy, failing = rig.hook(shop), rig.hook(shop)

    def post() -> str:
        rig.expect_mail(to := rig.recipient("far.test"))
        mail = {"from": "app@shop.test", "to": [to], "text": "Hi."}
        wait_for("the message to be accepted", lambda: shop.request(
            "/v1/messages", mail, {"Idempotency-Key": to}).status < 300)
        return to

    def term() -> int:
        return max(int(relay.get("/v1/cluster")["term"]) for relay in rig.relays)

    def fail_within_one_term() -> tuple[Node, str] | None:
        """Until its position is saved, a new leader may repeat what an endpoint has confirmed."""
        began, leader = term(), rig.leader()
        shop.node = next(relay for relay in rig.relays if relay is not leader)
        failing.usual = None
        failing.wait_for(confirmed := post())
        failing.usual = status(503)
        since = leader.wait_for_event(to=post(), event="accepted")["time"]
        for what, holds in (
                ("the state", lambda: shop.get(failing.path).get("failure") == "HTTP status 503"),
                ("the backlog", lambda: shop.get(failing.path).get("waiting_since") == since),
                ("the attempt at a follower", lambda: [one["status"] for one in shop.get(
                    f"{failing.path}/attempts").get("attempts", [])[:1]] == [503]),
                ("the gauge", lambda: leader.metric("account_webhooks_failing") == 1)):
            wait_for(what, lambda holds=holds: holds() or term() != began)
        return (leader, confirmed) if term() == began else None

    first, old = wait_for("a failure without an election", fail_within_one_term)
    last = post()
    first.kill()
    failing.usual = None
    rig.leader()
    rig.wait_until_empty()
    for endpoint in (healthy, failing):
        endpoint.wait_for(last)
        wait_for("all events in order", lambda endpoint=endpoint: endpoint.distinct == shop.get(
            "/v1/events").get("events"))
        rig.equal("gaps", endpoint.gaps, [])
    rig.equal("old events", [one for one in failing.events if one["to"] == old],
              [one for one in failing.distinct if one["to"] == old])
    wait_for("the recovery", lambda: shop.get(failing.path).get("state") == "active")


def test_losses(rig: WebhookRig) -> None:
    rig.expect_mail("lost@far.test", "kept@far.test", "restored@far.test")
    node, backup = rig.relay, str(rig.folder / "backup")
    node.settings["history"] = {"keep": "4s"}
    rig.start()
    shop = rig.customer("shop")
    late, idle = rig.hook(shop, enabled=False), rig.hook(shop, enabled=False, events=["held"])
    send(shop, "lost@far.test")
    wait_for("the backlog", lambda: shop.get(late.path)["waiting_since"])
    wait_for("the end of the events", lambda: not stream(shop))
    for endpoint in (late, idle):
        change(shop, endpoint, enabled=True)
    send(shop, "kept@far.test")
    late.wait_for("kept@far.test")
    rig.check("a gap only where events are lost", late.gaps and not idle.requests, idle.requests)
    wait_for("the note", lambda: shop.get(late.path)["lost_until"])
    with rig.case("a restore"):
        node.command("backup", "save", backup)
        node.stop()
        run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path),
            "--yes")
        node.settings["history"], late.gaps = {}, []
        node.start()
        send(shop, "restored@far.test")
        late.wait_for("restored@far.test")
        rig.check("a gap, and the same secret", late.gaps and late.is_signed(late.secret))


@pytest.mark.measurement
def test_cost(rig: WebhookRig) -> None:
    """The filters match no event, so that no request is counted."""
    rig.expect_mail(*(f"{number}@far.test" for number in range(1000)))
    rig.start()
    node, shop, url = rig.relay, rig.customer("shop"), rig.endpoint().url
    rig.hook(shop, events=["held"])

    def add(number: int) -> None:
        succeeded(node.request("/v1/accounts", {"name": f"n{number}"}))
        succeeded(node.request("/v1/webhooks", {"account": f"n{number}", "url": url}))

    for numbers in (range(1, 10), range(10, rig.options.accounts)):
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(add, numbers))
            node.restart()
            # The start's own work is not to be counted.
            time.sleep(3)
            before = node.cpu_seconds()
            list(pool.map(lambda number: send(shop, f"{number}@far.test"), range(1000)))
        rig.wait_until_empty()
        spent = node.cpu_seconds() - before
        rig.figures.append(f"{numbers.stop} accounts: {spent:.2f} ms a message")
    rig.equal("the webhooks", len(json.loads(node.command("webhook", "list", "-o", "json"))[
        "webhooks"]), numbers.stop)
