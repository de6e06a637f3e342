"""One node: traces, the stream and its cursors, and the lines for pflogsumm."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from kit.messages import SENDER
from kit.system import PATIENCE_SECONDS, Daemon, wait_for
from tenants.history.history_rig import HistoryRig

MESSAGE_ID = "<Invoice.7@client.test>"


def test_way(rig: HistoryRig) -> None:
    rig.expect_mail("good@x.test", "later@x.test", "odd@x.test", SENDER)
    rig.start()
    node = rig.relay
    first = node.send("good@x.test", "later@x.test", "unknown@x.test",
                      header=f"Message-ID:\r\n {MESSAGE_ID}")
    rig.wait_until_empty()
    busy = node.send("busy@x.test")
    node.wait_for_event(id=busy, event="deferred")
    node.run("queue", "hold", busy, "--yes")
    node.wait_for_event(id=busy, event="held")
    text = node.run("trace", busy).stdout
    rig.check("a hint at waiting mail", f"queue show {busy}" in text)
    rig.check("what it waits for", re.search(r"waiting +busy@x.test +held.*: 4\d\d ", text), text)
    node.run("queue", "drop", busy, "--yes", "--reason", "sent by mistake")

    def kinds(to: str) -> list[str]:
        return [event["event"] for event in node.events(to=to)]

    rig.equal("the events", kinds("later@x.test"), ["accepted", "deferred", "delivered"])
    rig.equal("the events", kinds("unknown@x.test"), ["accepted", "returned", "report_sent"])
    for word in ("hard bounce", "Hard-Bounce", "late_bounce,hard_bounce", "returned", "bounced"):
        for command in (("events", "--event", word), ("trace", "--outcome", word)):
            text = node.command(*command, "--since", "1h")
            rig.check(f"only the hard bounce for {command}",
                      "  hard bounce  " in text and "good@x.test" not in text, text)
    text = node.command("trace", "--outcome", "hard-bounce,sending,due", "-o", "csv")
    rig.check("the event's name in CSV", "returned" in text and "hard bounce" not in text, text)
    rig.equal("the last events", kinds("busy@x.test")[-2:], ["held", "dropped"])
    deferred = node.wait_for_event(to="later@x.test", event="deferred")
    rig.equal("the whole reply", deferred["smtp"],
              {"code": 451, "enhanced": "4.7.1", "text": "not now,\ntry later"})
    rig.equal("the client", deferred["client"]["ip"], "127.0.0.1")
    dropped = node.wait_for_event(event="dropped")
    rig.check("who and why", dropped["actor"] and dropped["reason"] == "sent by mistake", dropped)
    rig.check("our own Message-ID", dropped["message_id"].startswith(f"<{busy}."), dropped)
    report = node.wait_for_event(id=node.wait_for_event(event="report_sent")["report_id"])
    rig.check("a report", report["is_report"] and report["from"] == "" and report["message_id"])
    text = node.run("trace", "unknown@x.test").stdout
    rig.check("the report's kind", f"{report['id']}: it reports the mail as failed" in text, text)

    text = node.run("trace", first).stdout
    rig.check("the next host's id", "queued as Q-later" in text and MESSAGE_ID in text, text)
    rig.check("no control characters", "such" in text and not re.search("[\x1b\u202e]", text), text)
    for name in (first.lower(), f" id={first} ", MESSAGE_ID, MESSAGE_ID[1:-1].lower(),
                 f"Message-ID: {MESSAGE_ID}"):
        rig.equal(f"the trace of {name}", node.run("trace", name).stdout, text)
    for since in ("1h", "2020-01-01", "2020-01-01 08:00", "2020-01-01T08:00:00Z"):
        rig.equal(f"the trace since {since}", node.run("trace", first, "--since", since).stdout, text)
    rig.equal("a whole domain", node.events(**{"from": "*@client.test"}),
              node.events(**{"from": "@client.test"}))
    one = json.loads(node.run("trace", "<Good@X.test>", "-o", "json").stdout)
    rig.equal("a recipient's events", [e["seq"] for e in one["messages"][0]["events"]], [1, 2])
    found = node.ask("trace busy")
    rig.check("a search for a word, also in JSON", busy in json.dumps(found["rows"]), found)
    rig.equal("the exit code", node.run("trace", "nobody@x.test").returncode, 66)
    rig.equal("the exit code", node.run("trace", first, "--since", "1ms").returncode, 66)

    lines = node.run("events", "-o", "postfix").stdout
    summary = subprocess.run(["pflogsumm"], input=lines, capture_output=True, text=True,
                             check=True, timeout=PATIENCE_SECONDS)
    totals = {name: int(count) for count, name in re.findall(
        r"(?m)^ +(\d+) +(received|delivered|deferred|bounced)\b", summary.stdout)}
    rig.equal("pflogsumm's totals", totals,
              {"received": 2, "delivered": 3, "deferred": 2, "bounced": 1})
    rig.equal("pflogsumm's complaints", summary.stderr, "")
    odd = node.send("odd@x.test", header="Message-ID: <20260302-1234>")
    rig.check("a Message-ID like a queue id", odd in node.run("trace", "20260302-1234").stdout)
    rig.equal("removed messages", lines.count(": removed\n"), 3)
    rig.equal("the trace of its id", node.run("trace", lines.split()[5][:-1]).stdout, text)


def test_stream(rig: HistoryRig) -> None:
    rig.expect_mail("new@x.test", "after@x.test", "unseen@x.test", "last@x.test",
                    *(f"r{number}@{'xy'[number % 2]}.test" for number in range(7)))
    rig.start()
    node = rig.relay
    node.send(*(f"r{number}@{'xy'[number % 2]}.test" for number in range(7)))
    rig.wait_until_empty()
    events = node.events()
    rig.equal("the number of events", len(events), 14)
    rig.equal("small pages", node.events(limit=3), events)
    rig.equal("a domain's events", len(node.events(domain="Y.test", event="Delivered")), 3)
    rig.equal("the command's lines",
              [json.loads(line) for line in node.run("events", "-o", "json").stdout.splitlines()],
              events)

    cursor = node.page(after="now")[1]["next"]
    follower = Daemon(node.program, "events", "--follow", "--after", cursor, "--event", "delivered",
                      "--server", f"http://{node.admin}")
    rig.callback(follower.kill)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(node.page, after=cursor, wait="60s")
        second = node.send("new@x.test")
        rig.equal("the awaited event", waiting.result()[1]["events"][0]["id"], second)
    follower.wait_for_line("new@x.test")
    rig.wait_until_empty()
    events = node.events()
    node.kill()
    node.start()
    rig.equal("the events after a crash", node.events(), events)
    node.send("after@x.test")
    follower.wait_for_line("after@x.test")
    rig.equal("followed events", len(follower.find("delivered")), 2)

    cluster, index, _ = cursor.split("_")
    for query, code, words in (
            ({"after": f"1_{index}_0"}, 409, "another cluster"),
            ({"after": f"{cluster}_ZZZZZ_0"}, 409, "future"),
            ({"after": f"{cluster}_{'F' * 13}_1"}, 400, "cursor"),
            ({"after": "yesterday"}, 400, "cursor"), ({"wait": "61s"}, 400, "60s"),
            ({"limit": 5001}, 400, "5000"), ({"limit": 0}, 400, "5000"),
            ({"event": "rejected"}, 400, "returned"), ({"too": "a@x.test"}, 400, "unknown"),
            ({"since_ms": -1}, 400, "age"), ({"to": "x" * 1001}, 400, "1000")):
        found, answer = node.page(**query)
        rig.check(f"{code} for {query}", found == code and words in answer["reason"], answer)
    rig.equal("an empty search", node.request("/v1/trace?q=%3C%3E").status, 400)

    node.stop()
    node.settings["history"] = {"enabled": False}
    node.start()
    rig.check("a refusal", "history.enabled" in node.run("trace", second).stderr)
    node.send("unseen@x.test")
    wait_for("the delivery", lambda: rig.host.copies["unseen@x.test"])
    node.stop()
    node.settings["history"] = {}
    node.start()
    node.send("last@x.test")
    pages = list(node.pages(after=cursor))
    rig.equal("the gaps", [gap["reason"] for page in pages for gap in page["gaps"]], ["lost"])
    rig.check("a warning", "lacks events" in node.run("trace", "unseen@x.test").stderr)
    node.wait_for_metric("history_gaps", 1)
