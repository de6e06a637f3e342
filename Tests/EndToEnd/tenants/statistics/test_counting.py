"""The statistics against the events: after kills, over days, on a late node, after a restore."""

import contextlib
import csv
import datetime
import io
import itertools
import os
import random
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.application import Application
from kit.http_client import request
from kit.messages import SENDER
from kit.node import Table, form_cluster, start_all
from kit.system import PATIENCE_SECONDS, Failure, wait_for
from tenants.statistics.stats_rig import NAMES, SOURCE, STEPS, StatsRig, counted, stats


def test_kills(rig: StatsRig, count: int = 3) -> None:
    """Mail keeps coming while nodes are killed. A fourth node joins afterwards."""
    rig.expect_mail("app@shop.example.com", "app@club.example.com", SENDER)
    for name in "bcd":
        rig.add_relay(name)
    form_cluster(rig.relays, rig.folder, voters=3)
    *voters, late = rig.relays
    start_all(voters)
    apps = [rig.customer("shop"), rig.customer("club")]
    is_over = threading.Event()

    def keep_sending() -> None:
        dice = random.Random(1)
        while not is_over.wait(0.1):
            app, node = dice.choice(apps), dice.choice(voters)
            to = rig.addresses(*dice.choices(("ok", "gone", "later", "full"), (9, 1, 1, 1), k=2),
                               domain=dice.choice(("far.test", "near.test")))
            mail = {"from": f"app@{app.account}.example.com", "to": to, "text": "Hi."}
            with contextlib.suppress(OSError):
                request(node.api, "/v1/messages", mail, app.credentials)

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(keep_sending)
        try:
            for number in range(count):
                wanted = len(rig.host.arrivals) + 5
                wait_for("more mail", lambda: len(rig.host.arrivals) >= wanted)  # noqa: B023
                victims = ([rig.leader()], [voters[number // 3 % 3]], voters)[number % 3]
                for node in victims:
                    node.kill()
                start_all(victims)
        finally:
            is_over.set()
        sending.result()
    rig.relay.send(*rig.addresses("ok", "gone"))
    late.start()
    wait_for("the last mail's end", lambda: rig.relay.call("queue drop --all --yes")
             and rig.relay.get("/v1/queue?limit=1").get("total") == 0)
    rig.wait_until_empty()
    events = rig.relay.events()
    rig.figures.append(f"{count} kills, {len(events)} events")
    kinds = {event["event"] for event in events}
    rig.check("events of all usual kinds", kinds >= {"delivered", "deferred", "returned"}, kinds)
    for node in rig.relays:
        for by, step in itertools.product(("", *NAMES), ("", *STEPS)):
            query = {"by": by, "step": step, "since": "12h"}
            rig.check_equal(node, events, **{key: value for key, value in query.items() if value})
        for by in ("site", "domain"):
            rig.check_equal(node, events, account="shop", by=by)
        rig.equal(f"the brake's numbers at {node.name}", node.ask("account show shop")["results"],
                  rig.relay.ask("account show shop")["results"])
        rig.equal(f"alarms at {node.name}", node.daemon.find("state_differs"), [])


@pytest.mark.long
def test_many_kills(rig: StatsRig) -> None:
    test_kills(rig, rig.options.kills)


@pytest.mark.slow
def test_periods(rig: StatsRig) -> None:
    """The clock passes minutes, hours and days, and goes back once."""
    node = rig.relay
    start = datetime.datetime.now(datetime.UTC).replace(hour=22, minute=57, second=5)
    start -= datetime.timedelta(days=45)
    rig.start_at(start)
    shop = rig.customer("shop")
    for number, minutes in enumerate((1, 4, 64, 4, 66, 1500, 1501)):
        rig.start_at(start + datetime.timedelta(minutes=minutes), after_kill=number % 3 == 1)
        rig.send(shop, *["ok"] * (number + 1), domain=("far.test", "near.test")[number % 2])
    events = node.events()

    def check_all() -> None:
        for by, step in itertools.product(
                ({}, {"by": "site"}, {"by": "account", "account": "shop"}),
                ({}, *({"step": step} for step in STEPS))):
            rig.check_equal(node, events, since="47h", **by, **step)
        for first, last in ((1, 5), (4, 66), (0, 1501), (65, 2000), (2, 2)):
            since, until = ((start + datetime.timedelta(minutes=n)).strftime("%Y-%m-%dT%H:%M:00Z")
                            for n in (first, last))
            rig.check_equal(node, [one for one in events if since[:16] <= one["time"] < until[:16]],
                            since=since, until=until, by="domain")

    check_all()
    rig.equal("the rows of an hour's chart", len(stats(node, step="minute")["rows"]), 61)
    with rig.case("a restore"):
        node.command("backup", "save", backup := str(rig.folder / "backup"))
        node.command("seal", "export", seal := str(rig.folder / "seal"))
        results = node.ask("account show shop")["results"]
        node.stop()
        node.data.rename(rig.folder / "former")
        # In the first process that loads it, libfaketime hides the arguments from Swift.
        subprocess.run(["env", node.program, "backup", "restore", backup, "--yes", "--seal-key",
                        seal, "--config", str(node.path)], capture_output=True, check=True,
                       env=os.environ | node.environment, timeout=PATIENCE_SECONDS)
        node.start()
        check_all()
        rig.equal("the brake's numbers", node.ask("account show shop")["results"], results)
        rig.start_at(start + datetime.timedelta(minutes=1600))
        rig.send(shop, "ok")
        events += node.events()
        check_all()
    with rig.case("a month later"):
        rig.start_at(start + datetime.timedelta(days=40))
        rig.check_equal(node, events, since="45d", by="site")
        rig.check_equal(node, events, since="400d", step="day")
        rig.equal("the last day", counted(node), {})


def test_own_view(rig: StatsRig) -> None:
    rig.expect_mail("ok-archive@near.test")
    node = rig.relay
    node.settings["copy"] = [{"from": ["*@club.example.com"], "bcc": ["ok-archive@near.test"]}]
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    rig.send(shop, "ok", "ok", "ok", "gone")
    rig.send(shop, "ok", domain="provider.test")
    rig.send(club, "ok")
    rig.post(Application(node, "shop", "send", "--test"), ["bounced@simulator.posthouse.test"])
    rig.wait_until_empty()
    total = shop.get("/v1/stats")["total"]
    names = ("accepted", "test", "returned", "answered", "bad_mailboxes", "bad_mailbox_rate",
             "complaint_rate")
    rig.equal("its numbers", [total[name] for name in names], [6, 1, 2, 5, 1, 0.2, None])
    rig.check("its time to delivery", 0 <= total["delivery_mean_ms"] <= total["delivery_p95_ms"])
    rig.equal("the same on the admin port",
              request(node.admin, "/v1/stats", None, shop.credentials).json["total"], total)
    for by, expected in (("account", ["shop"]), ("domain", ["shop.example.com"]),
                         ("site", ["(none)", "(other)", "yahoo"])):
        rows = shop.get(f"/v1/stats?by={by}&sort=name")["rows"]
        rig.equal(f"its rows by {by}", [row["name"] for row in rows], expected)
    rig.equal("another's row", shop.get("/v1/stats?by=account&name=club")["rows"], [])
    rig.equal("no copy of the operator's", club.get("/v1/stats")["total"]["delivered"], 1)
    rig.refused(shop.request("/v1/stats?account=club"), 404, "no_such_account")
    rig.refused(shop.request("/v1/stats?by=source"), 400, "source")
    rig.refused(Application(node, "shop", "send").request("/v1/stats"), 403, "forbidden")
    node.ask("account delete shop --drop-mail --yes")
    rig.equal("a deleted account's mail", stats(node, account="shop")["total"], total)
    heir = rig.customer("shop")
    rig.equal("its heir's rows", heir.get("/v1/stats?by=account")["rows"], [])
    rig.send(heir, "ok")
    rig.equal("its heir's mail", heir.get("/v1/stats")["total"]["accepted"], 1)
    rig.equal("the operator's rows", [
        (row["name"], row["accepted"]) for row in stats(node, by="account", sort="name")["rows"]
    ][1:], [("club", 1), ("shop", 1), ("shop (former)", 6)])


def test_queries(rig: StatsRig) -> None:
    node = rig.relay
    rig.start()
    rig.equal("no mail", stats(node)["total"]["accepted"], 0)
    rig.send(rig.customer("shop"), "ok", "ok", "gone")
    rig.send(rig.customer("club"), "ok", "ok", "ok", "ok", domain="near.test")
    rig.wait_until_empty()
    by_rate = stats(node, by="account", sort="bad_mailbox_rate", limit=1)
    rig.equal("the worst account", (by_rate["rows"][0]["name"], by_rate["names"], by_rate["next"]),
              ("shop", 3, 1))
    rig.check_equal(node, node.events(), by="account", limit=1, step="minute")
    one = stats(node, by="source", name=SOURCE, step="hour")
    rig.equal("one name", {row["name"] for row in one["rows"]}, {SOURCE})
    for query, word in (("by=user", "by takes"), ("step=week", "step takes"),
                        ("since=soon", "since takes"), ("until=", "until takes"),
                        ("since=1h&until=2h", "before until"), ("sort=size", "sort takes"),
                        ("step=minute&since=49h", "2 days"), ("step=hour&since=36d", "35 days"),
                        ("format=xml", "format takes"), ("limit=1501", "limit"),
                        ("account=", "account takes"), ("name=x", "needs by")):
        rig.refused(node.request(f"/v1/stats?{query}"), 400, word)
    for query in ("step=minute&since=2d", "step=hour&since=35d", "step=day&since=1970-01-01",
                  "limit=1500", "by=site&offset=99", "until=9999-12-31T23:59:59Z"):
        rig.equal(f"the status for {query}", node.request(f"/v1/stats?{query}").status, 200)
    rig.equal("an unknown account", node.call("stats --account nobody").returncode, 66)
    told = node.call("stats --since 2026-01-05 --until 2026-01-05").stderr
    rig.check("a word on an empty span", "--until the next day" in told, told)
    rig.equal("a bad option", node.call("stats --by user").returncode, 64)
    rig.equal("the command's JSON", node.ask("stats --by provider --since 7d")["rows"],
              stats(node, by="site", since="7d")["rows"])
    lines = node.command("stats", "--by", "account").splitlines()
    rig.check("a table", any(line.startswith("shop") and "33.33%" in line and "unknown" in line
                             for line in lines), lines)
    rig.equal("a table of the total", len(node.command("stats").splitlines()), 2)
    with rig.case("CSV"):
        rig.check("an account", node.request("/v1/accounts", {"name": "-2-3"}).status < 300)
        key = node.request("/v1/keys", {"name": "k", "role": "send", "account": "-2-3",
                                        "test": True}).json
        mail = {"from": "a@b.test", "to": ["x@far.test"], "text": "Hi."}
        request(node.api, "/v1/messages", mail, {"Authorization": f"Bearer {key['token']}"})
        rig.wait_until_empty()
        answer = node.request("/v1/stats?by=account&format=csv")
        rig.equal("the type", answer.headers["Content-Type"], "text/csv; charset=utf-8")
        rows = {row["account"]: row for row in csv.DictReader(io.StringIO(answer.text))}
        rig.equal("the names", sorted(rows), ["'-2-3", "(none)", "club", "shop"])
        rig.equal("a row", [rows["shop"][name] for name in ("accepted", "complaint_rate")],
                  ["3", ""])
        rig.equal("the command's", node.command("stats", "--by", "account", "-o", "csv").split(),
                  answer.text.split())


@pytest.mark.measurement
def test_many_accounts(rig: StatsRig) -> None:
    """The size and the time of the console's requests."""
    node, total = rig.relay, rig.options.accounts
    rig.start()

    def use(number: int) -> None:
        name = f"customer-{number}"
        node.request("/v1/accounts", {"name": name})
        key: Table = node.request(
            "/v1/keys", {"name": name, "role": "send", "account": name, "test": True}).json
        mail = {"from": f"app@{name}.test", "to": ["x@far.test"], "text": "Hi."}
        answer = request(node.api, "/v1/messages", mail,
                         {"Authorization": f"Bearer {key['token']}"})
        if answer.status != 202:
            raise Failure(f"{answer.status}: {answer.text}")

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(use, range(total)))
    rig.wait_until_empty()
    rig.equal("the accounts with mail", stats(node, by="account")["names"], total)
    for query in ("step=minute&since=24h", "step=hour&since=30d", "by=account&limit=1500",
                  "by=account&since=30d&sort=bad_mailbox_rate", "by=domain&step=hour&limit=1500",
                  "account=customer-1&step=minute"):
        start = time.monotonic()
        size = len(node.request(f"/v1/stats?{query}").text)
        rig.figures.append(f"{query}: {size} bytes, {(time.monotonic() - start) * 1000:.0f} ms")
        rig.check(f"less than 1 MB for {query}", size < 1_000_000, size)
