"""One node: `GET /v1/search`, and `posthouse trace` with patterns and filters."""

import json
import re
from urllib.parse import quote

from history_rig import HistoryRig


def search(rig: HistoryRig) -> None:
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
    rig.ends(node.run("trace", "jo@a.te"), 66, "jo@a.te*")
    rig.ends(node.run("trace", "zz*"), 66, "no mail")
    rig.ends(node.run("trace"), 64, "filter")
    page = node.run("trace", "jo*", "--limit", "1", "-o", "json")
    cursor = json.loads(page.stdout)["next"]
    rig.check("how to go on", f"--after {cursor}" in page.stderr, page.stderr)
    rest = node.command("trace", "jo*", "--after", cursor, "-o", "json")
    rig.equal("both pages", sorted(json.loads(one)["rows"][0]["event"]["to"]
                                   for one in (page.stdout, rest)), both)
