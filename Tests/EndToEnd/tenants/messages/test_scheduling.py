"""Checks send_at and expires_in against real nodes."""

import datetime
import email.utils
import os
import re
import shutil
import subprocess
import time
from typing import Any

import pytest

from kit.http_client import Answer, request
from kit.messages import FIELDS, SENDER, STRANGER, message
from kit.next_host import Session
from kit.node import Node, Table, start_all
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for

DAY = 86_400
FIELD = b"Posthouse-Expires-In: "
# From the monotonic times of the next host's records to the wall clock.
EPOCH = time.time() - time.monotonic()


def rfc3339(seconds: float) -> str:
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()


def seconds_of(text: str) -> float:
    return datetime.datetime.fromisoformat(text).timestamp()


def soon(seconds: int) -> int:
    return int(time.time()) + seconds + 1


def wait_until(moment: float) -> None:
    wait_for("the time", lambda: time.time() > moment, 0.1)


def post(node: Node, to: str, key: Table | None = None, **members: Any) -> Answer:
    return use(key, node, "/v1/messages", {"from": SENDER, "to": [to], "text": "Hi.", **members})


def use(key: Table | None, node: Node, path: str, body: Any = None,
        method: str | None = None) -> Answer:
    headers = {"Authorization": f"Bearer {key['token']}"} if key else {}
    return request(node.admin, path, body, headers, method)


def cancel(node: Node, queue_id: str, key: Table | None = None) -> Answer:
    return use(key, node, f"/v1/messages/{queue_id}", method="DELETE")


def state(node: Node, queue_id: str) -> str:
    return str(node.get(f"/v1/queue/{queue_id}")["deliveries"][0]["state"])


def arrives(rig: Rig, to: str, moment: float) -> bytes:
    mail = rig.arrived(to)
    rig.check(f"{to} not early", mail.time + EPOCH > moment - 0.01, mail.time + EPOCH - moment)
    return mail.content


def expires(rig: Rig, node: Node, to: str) -> Table:
    event = node.wait_for_event(event="expired", to=to)
    rig.check(f"{to} not ended early", event["time"] >= event["expires_at"], event)
    rig.arrived(SENDER)
    return event


def account(node: Node, name: str) -> Table:
    node.ask(f"account create {name}")
    node.ask(f"domain add client.test --account {name} --verified")
    return node.ask(f"key create {name} --role send --account {name}")


def test_timed(rig: Rig) -> None:
    rig.start()
    node = rig.relay
    far = post(node, "far@far.test", send_at=rfc3339(soon(30 * DAY - 600))).id
    with rig.case("nothing sends it early"):
        for line in ("retry --all", "hold --all --for 1h", "release --all", "retry --all"):
            node.command("queue", *line.split(), "--yes")
        for rule in node.get("/v1/rules")["rules"]:
            node.request("/v1/rules/cancel", {"id": rule["id"]})
        node.settings["route"][0]["verify"] = "rcpt"
        node.reload()
        rig.equal("its state", state(node, far), "scheduled")
    with rig.case("it is shown, and is no backlog"):
        listed, = node.ask("queue list --state scheduled")["messages"]
        rig.equal("its time", listed["deliveries"][0]["next_attempt"], listed["send_at"])
        rig.check("the trace", "scheduled, next at" in node.command("trace", far))
        status = node.ask("cluster status")["queue"]
        rig.equal("the counts", [status[name] for name in (
            "scheduled", "due", "deferred", "oldest_seconds")], [1, 0, 0, None])
        rig.equal("the summary", node.get("/v1/queue/summary")["sites"], [])
    with rig.case("Date"):
        moment = soon(3)
        raw = message().decode()
        post(node, "parts@far.test", send_at=rfc3339(moment))
        post(node, "raw@far.test", send_at=rfc3339(moment), text="", message=raw)
        for to in ("parts@far.test", "raw@far.test"):
            content = arrives(rig, to, moment).decode()
            dates = map(email.utils.parsedate_to_datetime, re.findall(r"(?m)^Date: (.*)", content))
            rig.equal("the dates", [date.timestamp() for date in dates], [moment])
        event = node.wait_for_event(event="delivered", to="raw@far.test")
        rig.equal("the event's time", seconds_of(event["send_at"]), moment)
    with rig.case("a time that has passed"):
        past = post(node, "past@far.test", send_at="2020-01-01T00:00:00+01:00").id
        rig.arrived("past@far.test")
        node.wait_for_event(event="delivered", id=past)
        rig.refused(cancel(node, past), 409, "too_late")
    for bad in (rfc3339(soon(30 * DAY + 600)), "2030-01-01T09:00:00", "tomorrow"):
        rig.refused(post(node, "bad@far.test", send_at=bad), 400, "send_at")
    rig.equal("a cancel, and its repetition", [cancel(node, far).status for _ in "12"], [200] * 2)
    rig.refused(cancel(node, "1-ZZZZ"), 404, "no_such_message")


def test_limits(rig: Rig) -> None:
    rig.start()
    node = rig.relay
    with rig.case("the header field"):
        rig.has_content(rig.deliver(node.port, message([*FIELDS[:2], FIELD + b"1h", *FIELDS[2:]])))
        for fields in ([b"15"], [b""], [b"0s"], [b"31d"], [b"999ms"], [b"1h", b"2h"]):
            reply = rig.attempt(node.port, message([FIELD + one for one in fields] + FIELDS))
            rig.check(f"a refusal of {fields}",
                      "554 5.6.0 The header field Posthouse-Expires-In" in str(reply), str(reply))
        rig.deliver(node.port, message([FIELD + b"30d", *FIELDS]))
        with Client(node.port, STRANGER) as client:
            mail = rig.deliver(client, message([FIELD + b"never", *FIELDS]))
            rig.check("a stranger's field unread", FIELD + b"never" in mail.fields)
        rig.refused(post(node, "bad@far.test", headers={"Posthouse-Expires-In": "soon"}), 400,
                    "Posthouse-Expires-In")
    with rig.case("deferred mail, by each way in"):
        header = f"{FIELD.decode()}2s"
        for name in ("smtp", "json", "command"):
            rig.host.replies[f"{name}@far.test"] = "451 4.3.0 Later"
        node.send("smtp@far.test", header=header)
        post(node, "json@far.test", expires_in="2s")
        node.command("send", "--from", SENDER, "command@far.test",
                     content=f"{header}\n\nHi.\n")
        for name in ("smtp", "json", "command"):
            expires(rig, node, f"{name}@far.test")
    with rig.case("a slow host"):
        def stall(stage: str, session: Session) -> None:
            if stage == "rcpt" and session.recipient == "slow@far.test":
                wait_until(time.time() + 2)

        rig.host.script = stall
        post(node, "slow@far.test", expires_in="2s")
        expires(rig, node, "slow@far.test")
    with rig.case("held mail"):
        node.command("queue", "hold", "--to", "held@far.test", "--for", "1h", "--yes")
        held = post(node, "held@far.test", expires_in="1s").id
        wait_until(seconds_of(node.get(f"/v1/queue/{held}")["expires_at"]))
        node.command("queue", "release", "--all", "--yes")
        expires(rig, node, "held@far.test")


def test_accounts(rig: Rig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    node = rig.relay
    keys = {name: account(node, name) for name in ("shop", "paused", "gone")}
    shop = keys["shop"]
    with rig.case("who may cancel"):
        test = node.ask("key create test --role send --account shop --test")
        far = post(node, "far@far.test", shop, send_at=rfc3339(soon(DAY))).id
        unknown = cancel(node, "1-ZZZZ", keys["gone"]).json["error"]
        for _ in ("before", "after"):
            for key in (keys["gone"], test):
                rig.equal("another's answer", cancel(node, far, key).json["error"], unknown)
            rig.equal("the owner's", cancel(node, far, shop).status, 200)
    moment = soon(15)
    ids = {to: post(node, f"{to}@far.test", key, send_at=rfc3339(moment)).id for to, key in (
        ("signed", shop), ("own", shop), ("operator", None), ("paused", keys["paused"]),
        ("gone", keys["gone"]))}
    node.command("suppress", "add", "own@far.test", "--account", "shop")
    node.command("suppress", "add", "operator@far.test")
    node.command("account", "pause", "paused", "--reason", "unpaid")
    node.command("domain", "remove", "client.test", "--account", "gone", "--yes")
    rig.equal("the states before their time", {state(node, one) for one in ids.values()},
              {"scheduled"})
    post(node, "code@far.test", keys["paused"], expires_in="1s")
    expires(rig, node, "code@far.test")
    signature = re.search(rb"\bt=(\d+)", arrives(rig, "signed@far.test", moment))
    rig.equal("the signature's time", signature and int(signature[1]), moment)
    for to, event in (("own", "suppressed"), ("operator", "suppressed"), ("gone", "returned")):
        node.wait_for_event(event=event, id=ids[to])
    rig.refused(cancel(node, ids["paused"], keys["paused"]), 409, "too_late")
    rig.check("no mail of the paused account", "paused@far.test" not in rig.host.mails)
    node.command("account", "resume", "paused")
    rig.arrived("paused@far.test")


def test_kills(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    first = rig.leader()
    others = [node for node in rig.relays if node is not first]
    moment = soon(4)
    post(first, "taken@far.test", send_at=rfc3339(moment))
    far = post(first, "far@far.test", send_at=rfc3339(soon(DAY))).id
    first.kill()
    arrives(rig, "taken@far.test", moment)
    # Two nodes wait without a leader, and queue time stands still.
    rig.host.replies["code@far.test"] = "451 4.3.0 Later"
    moment = soon(5)
    post(others[0], "due@far.test", send_at=rfc3339(moment))
    post(others[0], "code@far.test", expires_in="4s")
    others[1].kill()
    wait_until(moment + 1)
    others[0].kill()
    del rig.host.replies["code@far.test"]
    start_all(rig.relays)
    first.retry()
    arrives(rig, "due@far.test", moment)
    expires(rig, first, "code@far.test")
    first.ask("cluster drain a")
    others[0].command("cluster", "undrain", "a")
    rig.equal("the far one", state(first, far), "scheduled")
    rig.equal("cancels on all nodes", [cancel(node, far).status for node in rig.relays], [200] * 3)


def test_restore(rig: Rig) -> None:
    rig.start()
    node = rig.relay
    rig.host.replies["code@far.test"] = "451 4.3.0 Later"
    moment = soon(10)
    post(node, "due@far.test", send_at=rfc3339(moment))
    far = post(node, "far@far.test", send_at=rfc3339(soon(DAY))).id
    post(node, "code@far.test", expires_in="6s")
    limit = time.time() + 6
    node.command("backup", "save", backup := str(rig.folder / "backup"))
    node.kill()
    del rig.host.replies["code@far.test"]
    shutil.rmtree(node.data)
    subprocess.run([node.program, "backup", "restore", backup, "--config", str(node.path), "--yes"],
                   capture_output=True, check=True, timeout=PATIENCE_SECONDS)
    node.start()
    wait_until(limit)
    node.command("queue", "release", "--all", "--yes")
    node.retry()
    arrives(rig, "due@far.test", moment)
    expires(rig, node, "code@far.test")
    rig.equal("the far one", state(node, far), "scheduled")
    rig.equal("its cancel", cancel(node, far).status, 200)


@pytest.mark.measurement
def test_crowd(rig: Rig) -> None:
    node, count = rig.relay, int(os.environ.get("CROWD", 1_000_000))
    node.settings["route"].insert(0, {"domains": ["crowd.test"], "via": "discard"})
    rig.start()

    def batch(moment: int) -> None:
        answer = node.request("/v1/messages/batch", {"messages": [
            {"from": SENDER, "to": [f"{n}@crowd.test"], "text": "Hi.", "send_at": rfc3339(moment)}
            for n in range(1000)]})
        rig.check("a batch", answer.status < 300, answer.text)

    began = time.time()
    batch(0)
    moment = soon(int((time.time() - began) * count / 1000 * 1.5))
    for _ in range(count // 1000):
        batch(moment)
    rig.equal("scheduled mail", node.get("/v1/cluster")["queue"]["scheduled"], count)
    time.sleep(max(0, moment - time.time()))
    waits, started = [], 0.0
    while (queue := node.get("/v1/cluster")["queue"])["messages"]:
        started = time.time() - moment if queue["scheduled"] else started
        began = time.monotonic()
        waits.append(rig.deliver(node.port).time - began)
    rig.figures.append(f"{count} messages started within {started:.1f} s; {len(waits)} others "
                       f"took at most {max(waits):.2f} s")
