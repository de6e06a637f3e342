"""One node: `GET /v1/search`, and `posthouse trace` with patterns and filters."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor, wait
from urllib.parse import quote

import pytest

from kit.messages import SENDER
from tenants.history.history_rig import HistoryRig

RECIPIENTS = 1000


def test_search(rig: HistoryRig) -> None:
    rig.expect_mail("Jo@a.test", "jo@a.test.example", SENDER)
    rig.relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    node = rig.relay
    first = node.send("Jo@a.test", "jo@a.test.example", "unknown@b.test")
    node.wait_for_event(id=node.wait_for_event(event="report_sent")["report_id"], event="delivered")
    tagged = node.request("/v1/messages", {"from": "billing@shop.test", "to": ["busy@bücher.test"],
                                           "text": "Hi", "tags": {"invoice": "47 11"}}).id
    deferred = node.wait_for_event(id=tagged, event="deferred")
    for to in ("Jo@a.test", "jo@a.test.example"):
        node.wait_for_event(to=to, event="delivered")
    busy = deferred["to"]

    def found(**query: str) -> list[str]:
        text = "&".join(f"{name}={quote(value)}" for name, value in query.items())
        return sorted(row["event"]["to"] for row in node.get(f"/v1/search?{text}")["rows"])

    both = ["Jo@a.test", "jo@a.test.example"]
    for text, wanted in (("jo@a.test", both[:1]), (" Jo <JO@a.test> ", both[:1]), ("jo", both),
                         ("jo@a.test*", both), ("jo@a.te", both), ("<jo@a.te>", []),
                         ("@a.test", both[:1]), ("a.test", both), ("@bücher.test", [busy]),
                         ("bill", [busy]), (first, [*both, "unknown@b.test"]), ("zz", [])):
        rig.equal(f"the search for {text}", found(q=text), wanted)
    rig.equal("by tag", (found(tag="invoice=47 11"), found(tag="invoice=47")), ([busy], []))
    rig.equal("by outcome", found(outcome="failed,waiting"), [busy, "unknown@b.test"])
    rig.equal("by domain", found(domain="B.test"), ["unknown@b.test"])
    rig.equal("by time", (found(since=deferred["time"]), found(until="1h")), ([busy], []))
    row = node.get("/v1/search?outcome=waiting")["rows"][0]
    rig.equal("what the queue says", row["waiting"]["state"], "deferred")
    traced = node.get(f"/v1/trace?q={first}&recipient=2")["messages"][0]["events"]
    rig.equal("one recipient's trace", {event["to"] for event in traced}, {"unknown@b.test"})
    for query, word in (("outcome=lost", "outcome"), ("outcome=report_sent", "outcome"),
                        ("since=yesterday", "since"), ("since=1h&until=2h", "until"),
                        ("after=x", "after"), ("limit=201", "limit"), ("q=*jo*", "*"),
                        ("q=" + "x" * 1001, "1000")):
        rig.refused(node.request(f"/v1/search?{query}"), 400, word)
    rig.equal("at the limits", node.request("/v1/search?limit=200&q=" + "x" * 1000).status, 200)

    for words in (["jo*"], ["jo"], ["@a.test"], ["--domain", "a.test", "--outcome", "delivered"]):
        text = node.command("trace", *words)
        rig.check(f"trace {words}", re.search(rf"{first} .* Jo@a.test +delivered +250", text), text)
    text = node.command("trace", "--outcome", "failed")
    rig.check("no control characters", "such" in text and not re.search("[\x1b\u202e]", text), text)
    for words, code, word in ((["jo@a.te"], 66, "trace 'jo*'"), (["zz*"], 66, "no mail"),
                              ([], 64, "filter")):
        done = node.run("trace", *words)
        rig.check(f"code {code} for {words}", done.returncode == code and word in done.stderr, done)
    page = node.run("trace", "jo*", "--limit", "1", "-o", "json")
    cursor = json.loads(page.stdout)["next"]
    rig.check("how to go on", f"--after {cursor}" in page.stderr, page.stderr)
    rest = node.command("trace", "jo*", "--after", cursor, "-o", "json")
    rig.equal("both pages", sorted(json.loads(one)["rows"][0]["event"]["to"]
                                   for one in (page.stdout, rest)), both)


@pytest.mark.measurement
def test_far_back(rig: HistoryRig) -> None:
    """The oldest of many events is found in steps, each of which keeps its bounds."""
    node = rig.relay
    node.settings["relay"]["max_recipients"] = RECIPIENTS
    rig.start()
    node.command("queue", "drop", "--all", "--for", "1d", "--yes")
    needle = node.send("needle@x.test")
    for number in range(rig.options.events // (2 * RECIPIENTS)):
        last = node.send(*(f"r{number}.{one}@x.test" for one in range(RECIPIENTS)))
    node.wait_for_event(id=last, event="dropped", limit=5000)

    def timed(path: str) -> tuple[float, int]:
        began = time.monotonic()
        size = len(node.request(path).text)
        return time.monotonic() - began, size

    found, cursor, times = [], "", []
    while cursor is not None and len(times) < 1000:
        began = time.monotonic()
        page = node.get(f"/v1/search?q=needle*&after={cursor}")
        times.append(time.monotonic() - began)
        found, cursor = found + page["rows"], page["next"]
    rig.equal("the rows", [row["event"]["id"] for row in found], [needle])
    rig.check("2 s for each request, and some slack", max(times) < 2.5, times)
    whole, newest = timed("/v1/search?q=needle@x.test"), timed("/v1/search?limit=200")
    rig.check("the largest page to be below 1 MB", newest[1] < 1_000_000, newest)
    with ThreadPoolExecutor(16) as pool:
        crowd = [pool.submit(timed, "/v1/search?q=nobody*") for _ in range(16)]
        beside = [timed("/v1/events?after=now")[0]]
        while wait(crowd, timeout=0.1).not_done:
            beside.append(timed("/v1/events?after=now")[0])
    rig.figures += [
        f"by its start: {len(times)} requests, the longest {max(times):.2f} s",
        f"by its address: {whole[0]:.2f} s; the newest 200: {newest[0]:.2f} s, {newest[1]} bytes",
        f"16 searches at once: the longest {max(one.result()[0] for one in crowd):.2f} s; "
        f"another reader meanwhile at most {max(beside):.2f} s"]
