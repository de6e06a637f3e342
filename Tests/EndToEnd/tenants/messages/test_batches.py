"""Batches, and whose idempotency keys are whose."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kit.application import Application
from kit.messages import SENDER
from kit.rig import Rig
from kit.system import wait_for

BATCH = "/v1/messages/batch"


def mail(to: Any, **members: Any) -> dict[str, Any]:
    return {"from": SENDER, "to": to, "text": "Hi.", **members}


def column(answer: Any, name: str) -> list[Any]:
    return [result[name] for result in answer.json["results"]]


def changed_batches(rig: Rig) -> None:
    def errors(key: str, *addresses: str) -> list[Any]:
        body = {"messages": [mail(to) for to in addresses]}
        return column(rig.relay.request(BATCH, body, {"Idempotency-Key": key}), "error")

    with rig.case("a repeat that moves a queued message queues nothing"):
        old, new, bad = rig.recipient(), rig.recipient(), "a b"
        invalid, queued = errors("moved", bad, old)
        rig.equal("the first request", queued, None)
        rig.equal("a longer list", errors("moved", bad, new, old),
                  [invalid, "key_reused", "key_reused"])
        rig.equal("a shorter list", errors("moved", old), ["key_reused"])
        rig.equal("a bad message in its place", errors("moved", old, bad), ["key_reused", invalid])
        rig.equal("the correction", errors("moved", new, old), [None, None])
        for to in (old, new):
            rig.arrived(to)
            rig.equal("accepted copies", len(rig.relay.events(event="accepted", to=to)), 1)


def test_batches(rig: Rig) -> None:
    rig.relay.settings["relay"]["max_message"] = "1MB"
    rig.start()
    relay = rig.relay
    with rig.case("a result for each, and a repeat that adds what is missing"):
        one, two, three = (rig.recipient() for _ in range(3))
        key = {"Idempotency-Key": "k"}
        first = relay.request(BATCH, {"messages": [mail(one), mail("a b"), 7]}, key)
        rig.equal("the answer", (first.status, column(first, "status"), first.json["refused"]),
                  (207, [202, 400, 400], 2))
        rig.check("the member", column(first, "reason")[1].startswith("to: "), first.text)
        again = relay.request(BATCH, json.dumps([mail(one), mail(two), mail(three)]).encode(),
                              key | {"Content-Type": "application/json"})
        rig.equal("the repeat", (again.status, column(again, "replayed"), column(again, "id")[0]),
                  (202, [True, False, False], column(first, "id")[0]))
        changed = relay.request(BATCH, {"messages": [mail(one, tags=["a"]), mail(two)]}, key)
        rig.equal("another message", column(changed, "error"), ["key_reused", None])
        for to in (one, two, three):
            rig.arrived(to)
    changed_batches(rig)
    with rig.case("limits"):
        to = rig.recipient()
        for count in (0, 1001):
            rig.refused(relay.request(BATCH, {"messages": [mail(to)] * count}), 400, "1 … 1000")
        rig.refused(relay.request(BATCH, {"messages": [mail(to, text="x" * 400_000)] * 3}),
                    413, "1000000")
        rig.refused(relay.request(BATCH, mail(to)), 400, "messages")
    with rig.case("1,000 messages, with a kill in their midst"), ThreadPoolExecutor(2) as pool:
        relay.command("queue", "hold", "--all", "--for", "1h", "--yes")
        body = {"messages": [mail(rig.recipient(), tags=["many"]) for _ in range(1000)]}

        def send() -> Any:
            return relay.request(BATCH, body, {"Idempotency-Key": "many"})

        def queued() -> int:
            return int(relay.get("/v1/queue?limit=1&tag=many")["total"])

        broken = pool.submit(send)
        wait_for("the first of them", queued, 0.01)
        relay.kill()
        with contextlib.suppress(OSError):
            broken.result()
        relay.restart()
        rig.figures.append(f"queued before the kill: {queued()}")
        left, right = (work.result() for work in [pool.submit(send), pool.submit(send)])
        rig.equal("two repeats at once", (left.status, column(left, "id")),
                  (202, column(right, "id")))
        rig.equal("each once", (len(set(column(left, "id"))), queued()), (1000, 1000))
        relay.command("queue", "drop", "--all", "--yes")
    rig.check_no_other_mail()
    rig.equal("arrivals", len(rig.host.arrivals), 5)


def test_accounts(rig: Rig) -> None:
    rig.relay.add_api()
    rig.relay.settings["admin"]["max_idempotency_keys"] = 3
    rig.start()
    operator = rig.relay
    rig.equal("an operator's key", operator.inject(to := rig.recipient(), "1").status, 202)
    rig.arrived(to)
    shop, blog = (Application(operator, name, "manage", "--test") for name in ("shop", "blog"))

    def send(application: Application, key: str, to: Any = "a@far.test") -> Any:
        return application.request("/v1/messages", mail(to), {"Idempotency-Key": key})

    with rig.case("each account has its own keys, and its own limit"):
        ids = [send(shop, key).id for key in "123"]
        full = send(shop, "4")
        rig.refused(full, 503, "too_many_keys")
        rig.check("a wait of a day", 80_000 < int(full.headers["Retry-After"]) <= 26 * 3600)
        rig.check("another message for another account", send(blog, "1").id not in ids)
        operator.restart()
        rig.equal("after a restart", ([send(shop, key).id for key in "123"],
                                      send(shop, "4").status), (ids, 503))
    with rig.case("a repeat names the same suppressed recipients"):
        both = ["a@far.test", "suppressed@simulator.posthouse.test"]
        first, again = send(blog, "2", both), send(blog, "2", both)
        rig.equal("the answers", ([one["status"] for one in first.json["messages"]], again.text),
                  (["accepted", "suppressed"], first.text))
    with rig.case("a batch at the limit"):
        answer = blog.request(BATCH, {"messages": [mail("a@far.test")] * 2},
                              {"Idempotency-Key": "1"})
        rig.equal("the results", (answer.status, sorted(column(answer, "status")),
                                  "Retry-After" in answer.headers), (207, [202, 503], True))
    with rig.case("a trial does not stand for the real request"):
        trial, live = Application(operator, "mall", "send", "--test"), Application(
            operator, "mall", "send")
        live.vouch_for("client.test")
        to = rig.recipient()
        rig.check("another id", send(trial, "1", to).id != send(live, "1", to).id)
        rig.arrived(to)
    with rig.case("a batch at the quota"):
        operator.command("account", "pause", "mall")
        rig.wait_until_empty()
        operator.command("account", "update", "mall", "--max-queued-messages", "1")
        body = {"messages": [mail("a@far.test")] * 2}
        some, none = trial.request(BATCH, body), trial.request(BATCH, body)
        rig.equal("the results", (some.status, sorted(column(some, "status")), none.status),
                  (207, [202, 429], 429))
        rig.equal("the waits", [one.headers["Retry-After"] for one in (some, none)], ["60"] * 2)
        operator.command("account", "resume", "mall")
