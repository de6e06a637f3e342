"""Checks that the answer of an erasure is true: for Reply-To, lists of addresses and webhooks."""

import datetime
import json
import shutil
import threading
import time

from kit.next_host import Session
from kit.node import Node, Table
from kit.system import LOOPBACK, PATIENCE_SECONDS, ROOT, in_background, run, wait_for
from releases.archives import unpack
from tenants.erasure.test_erasure import DANA, OTHER, ErasureRig
from tenants.webhooks.webhook_rig import Endpoint, send, status

HELP = "help@far.test"
UNCONFIRMED_MAX = 20


def submit_form(node: Node, visitor: str, to: str = HELP) -> str:
    return node.inject(to, reply_to=f"A Visitor <{visitor}>", subject=f"Form of {visitor}",
                       meta={"visitor": visitor}).id


def kept(node: Node) -> set[str]:
    return {one["id"] for one in node.get("/v1/messages?limit=100")["messages"]}


def confirmed(node: Node, answer: Table, address: str, down: tuple[str, ...] = ()) -> Table:
    """Erases the address again while the answer names a running node as behind.

    A node waits only one second for its peers to apply an erasure.
    """
    def if_confirmed(one: Table) -> Table | None:
        return one if set(one["nodes_behind"]) <= set(down) else None

    return if_confirmed(answer) or wait_for(
        "every running node to confirm the erasure",
        lambda: if_confirmed(node.ask(f"address erase {address} --yes")))


def test_reply_to_is_an_author(rig: ErasureRig) -> None:
    node, desk, slow = rig.relay, "desk.zebedee@far.test", "slow@far.test"
    rig.expect_mail(HELP, slow, desk)
    rig.start()
    node.command("queue", "hold", "--to", slow, "--for", "1h", "--yes")
    waits = submit_form(node, DANA.title(), slow)
    forms = {submit_form(node, DANA) for _ in range(UNCONFIRMED_MAX - 1)}
    letters = {submit_form(node, desk) for _ in range(UNCONFIRMED_MAX + 1)}
    own = node.send(desk)
    wait_for("kept mail", lambda: kept(node) >= forms | letters | {own})

    with rig.case("up to the limit, no confirmation is needed"):
        shown = node.ask(f"address show {DANA}")
        rig.equal("what is shown", (
            set(shown["kept"]), {one["id"] for one in shown["events"]}, shown["reply_to"],
        ), (forms, forms | {waits}, UNCONFIRMED_MAX))
        answer = node.ask(f"address erase {DANA} --yes")
        rig.equal("what is left", (
            answer["finished"], answer["complete"], answer["reply_to_left"],
            [(one["id"], one["relation"]) for one in answer["still_queued"]],
        ), (True, False, 0, [(waits, "reply_to")]))
        node.ask(f"queue release --to {slow} --yes")
        node.wait_for_event(id=waits, event="delivered")
        rig.wait_until_empty()
        rig.equal("the kept mail", kept(node), letters | {own})
        rig.check("no trace in the events", "quixley" not in json.dumps(node.events()).lower())

    with rig.case("above the limit, only the rest is erased"):
        answer = node.request("/v1/address/erase", {"address": desk}).json
        rig.equal("the answer", (answer["finished"], answer["complete"], answer["reply_to_left"]),
                  (True, False, UNCONFIRMED_MAX + 1))
        ended = node.run("address", "erase", desk, "--yes")
        text = ended.stdout
        rig.equal("the exit code", ended.returncode, 10)
        rig.check("the next step", "in part" in text and "--confirm-reply-to" in text, text)
        rig.equal("the kept mail", kept(node), letters)
        rig.equal("the events", (node.events(to=desk), node.events(id=min(letters))[0]["meta"]),
                  ([], {"visitor": desk}))

    with rig.case("with a confirmation"):
        text = node.command("address", "erase", desk, "--yes", "--confirm-reply-to")
        rig.check("a complete erasure", text.startswith("Erased. "), text)
        rig.equal("the kept mail", kept(node), set())
        rig.check("no trace in the events", "zebedee" not in json.dumps(node.events()))


def test_many_addresses_on_a_follower(rig: ErasureRig) -> None:
    leavers = [f"quixley{number}@far.test" for number in range(1001)]
    known = [leavers[0], leavers[500], leavers[999], leavers[1000]]
    rig.expect_mail(OTHER, HELP, *known)
    rig.cluster()
    rig.start()
    node = next(relay for relay in rig.relays if relay is not rig.leader())
    stays = node.send(OTHER)
    sent = {node.send(to) for to in known} | {submit_form(node, leavers[7])}
    wait_for("kept mail", lambda: kept(node) == sent | {stays})
    rig.refused(node.request("/v1/address/erase", {"addresses": leavers}), 400, "1000")
    rig.refused(node.request("/v1/address/erase", {}), 400, "address")
    rig.refused(node.request("/v1/address/erase", {"addresses": [known[0], "pat"]}), 400, "pat")
    bad = node.run("address", "erase", "--file", "-", "--yes", content=f"{known[0]}\n\npat\n")
    rig.equal("a bad line", (bad.returncode, "line 3" in bad.stderr, kept(node)),
              (65, True, sent | {stays}))

    file = rig.folder / "leavers.txt"
    file.write_text("# Left in May\r\n" + " \r\n".join(leavers), encoding="utf-16")
    answer = node.ask(f"address erase --file {file} --yes")
    rig.equal("the addresses that were found", (
        confirmed(node, answer, leavers[0])["complete"], len(answer["addresses"]),
        {one["address"] for one in answer["addresses"] if not one["nothing_found"]},
    ), (True, len(leavers), {*known, leavers[7]}))
    # The answer has come, so no node may need more time.
    for relay in rig.relays:
        events = json.dumps(relay.events())
        rig.equal(f"what {relay.name} has", ("quixley" in events, OTHER in events, kept(relay)),
                  (False, True, {stays}))
    rig.equal("the audit entry", len(node.ask(f"audit {leavers[999]}")["entries"]), 1)
    file.write_text(f'Name;Manager;E-Mail\r\n"Q; P";{OTHER};"{known[0]}"\r\nNobody;;\r\n')
    rig.equal("the addresses of a CSV file", [one["address"] for one in node.ask(
        f"address erase --file {file} --yes")["addresses"]], known[:1])


def test_a_node_without_a_history_counts_for_all(rig: ErasureRig) -> None:
    desk = "desk.zebedee@far.test"
    rig.expect_mail(HELP)
    rig.cluster()
    for relay in rig.relays:
        relay.settings["history"] = {"enabled": relay is not rig.relays[2]}
    rig.start()
    *others, asked = rig.relays
    sent = [submit_form(others[0], visitor) for visitor in [DANA] + [desk] * (UNCONFIRMED_MAX + 1)]
    rig.wait_until_empty()
    for relay in others:
        wait_for("the events", lambda one=relay: len(one.events(event="delivered")) == len(sent))
    answer = asked.ask(f"address erase {DANA} {desk} --yes")
    rig.equal("what is left", [one["reply_to_left"] for one in answer["addresses"]],
              [0, UNCONFIRMED_MAX + 1])
    confirmed(asked, answer, DANA)
    for relay in others:
        rig.equal(f"the visitors on {relay.name}", [
            event["meta"] for event in relay.events(event="delivered") if event.get("meta")
        ], [{"visitor": desk}] * (UNCONFIRMED_MAX + 1))
    others[0].stop()
    # The node that is down may have older events than a running node with a history.
    for relay in asked, others[1]:
        answer = confirmed(relay, relay.ask(f"address erase {desk} --yes"), desk, (others[0].name,))
        rig.equal("a node that is down", (answer["unchecked"]["nodes"], answer["nodes_behind"]),
                  ([others[0].name], [others[0].name]))


def test_an_owed_bounce_is_listed(rig: ErasureRig) -> None:
    """The bounce for the other recipient waits for some seconds, and quotes her address."""
    node, sender = rig.relay, "wiki@far.test"
    rig.expect_mail(DANA)
    rig.host.replies[sender] = "452 4.2.2 full"
    rig.start()
    node.command("suppress", "add", OTHER, "--list", "*")
    both = node.send(DANA, OTHER, sender=sender,
                     header=f"To: {DANA}, {OTHER}\r\nList-Id: <wiki.far.test>")
    node.wait_for_event(id=both, event="delivered")
    answer = node.request("/v1/address/erase", {"address": DANA}).json
    report = node.wait_for_event(id=both, event="report_sent")["report_id"]
    rig.check("the message or its bounce to be listed", not answer["complete"] and {
        one["id"] for one in answer["still_queued"]} & {both, report}, answer)
    node.ask("queue drop --all --yes")


def test_during_an_erasure(rig: ErasureRig) -> None:
    """An attempt that is under way keeps the erasure from ending."""
    node, asked, released = rig.relay, threading.Event(), threading.Event()
    rig.callback(released.set)

    def script(stage: str, session: Session) -> str | None:
        if stage != "dot" or DANA not in session.recipients:
            return None
        asked.set()
        released.wait(PATIENCE_SECONDS)
        return "451 4.3.0 later"

    rig.host.script = script
    rig.expect_mail(HELP)
    rig.start()
    forms = [submit_form(node, DANA) for _ in range(UNCONFIRMED_MAX + 1)]
    unrelated = submit_form(node, OTHER)
    wait_for("kept mail", lambda: kept(node) >= {*forms, unrelated})
    node.send(DANA)
    wait_for("the attempt", asked.is_set)
    answers = []
    in_background(lambda: answers.append(node.request(
        "/v1/address/erase", {"address": DANA}, {"Posthouse-Progress": "true"}).text))
    wait_for("its beginning", lambda: node.get(f"/v1/address?address={DANA}")["erasing"])
    began = time.monotonic()
    rig.refused(node.request(f"/v1/messages/{forms[0]}/resend", {}), 409, "being erased")
    rig.check("a resend of other mail", node.request(f"/v1/messages/{unrelated}/resend", {}).id)
    later = node.inject(DANA, send_at=(
        datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)).isoformat()).id
    wait_for("the second after which progress is sent", lambda: time.monotonic() > began + 1.5)
    released.set()
    lines, _, answer = wait_for("the answer", lambda: answers)[0].partition(',"status":200}')
    rig.check("a count", json.loads(lines.splitlines()[-1] + "}")["done"] > len(forms), lines)
    rig.equal("the mail that has arrived meanwhile",
              [one["id"] for one in json.loads(answer)["still_queued"]], [later])
    node.ask("queue drop --all --yes")


def test_a_history_that_has_missed_an_erasure(rig: ErasureRig) -> None:
    """The node returns with its old history, which it cannot rewrite at first."""
    node, secret, endpoint = rig.relay, rig.folder / "webhook.secret", Endpoint(LOOPBACK)
    rig.callback(endpoint.listener.close)
    endpoint.usual = status(503, "down", "Retry-After: 1")
    secret.write_text("whsec_" + "A" * 32)
    node.settings["webhook"] = [{"url": endpoint.url, "secret_file": str(secret), "all_mail": True}]
    run(ROOT / "Tests/Process/Preloads", "cc", "-O2", "-shared", "-fPIC", "-o",
        str(rig.folder / "fault.so"), "fault.c")
    rig.expect_mail(DANA, OTHER)
    rig.start()
    node.send(DANA, OTHER)
    wait_for("a failed request", lambda: any(
        b"quixley" in body for _, body in list(endpoint.requests)))
    rig.wait_until_empty()
    node.stop()
    shutil.copytree(node.data / "history", rig.folder / "history")
    node.start()
    rig.check("the erasure", node.ask(f"address erase {DANA} --yes")["complete"])
    node.stop()
    shutil.rmtree(node.data / "history")
    shutil.copytree(rig.folder / "history", node.data / "history")

    start, endpoint.usual = len(endpoint.requests), None
    node.environment = {
        "LD_PRELOAD": str(rig.folder / "fault.so"), "POSTHOUSE_FAULT_CALL": "write",
        "POSTHOUSE_FAULT_AT": "1", "POSTHOUSE_FAULT_PATH": f"{node.data}/history/",
        "POSTHOUSE_FAULT_ERRNO": "5"}
    node.start()
    rig.refused(node.request(f"/v1/events?to={DANA}"), 503, "does not have these events yet")
    node.kill()
    node.environment = {}
    node.start()
    endpoint.wait_for(OTHER)
    rig.equal("her events, and later requests with her address", (node.events(to=DANA), [
        body for _, body in endpoint.requests[start:] if b"quixley" in body]), ([], []))


def test_waiting_webhooks(rig: ErasureRig) -> None:
    """Both kinds of webhook have a request with her address in memory."""
    node, secret = rig.relay, rig.folder / "webhook.secret"
    endpoints = configured, own = Endpoint(LOOPBACK), Endpoint(LOOPBACK)
    for endpoint in endpoints:
        rig.callback(endpoint.listener.close)
        endpoint.usual = status(503, f"cannot store {DANA}", "Retry-After: 1")
    secret.write_text("whsec_" + "A" * 32)
    node.settings["webhook"] = [
        {"url": configured.url, "secret_file": str(secret), "all_mail": True}]
    node.settings["account_webhooks"] = {"allow": [LOOPBACK]}
    rig.expect_mail(DANA, OTHER)
    rig.start()
    shop = rig.customer()
    own.id = shop.request("/v1/webhooks", {"url": own.url}).json["id"]
    send(shop, DANA, OTHER, meta={"user": DANA})
    wait_for("failed requests", lambda: all(
        any(b"quixley" in body for _, body in list(one.requests)) for one in endpoints))
    rig.wait_until_empty()
    wait_for("her address in the attempts",
             lambda: "quixley" in str(shop.get(f"{own.path}/attempts")))

    rig.check("a complete erasure", node.ask(f"address erase {DANA} --yes")["finished"])
    # One request of each webhook may have been under way.
    starts = [len(endpoint.requests) + 1 for endpoint in endpoints]
    for endpoint, start in zip(endpoints, starts, strict=True):
        wait_for("a retry", lambda one=endpoint, start=start: len(one.requests) >= start)
        endpoint.usual = None
    for endpoint, start in zip(endpoints, starts, strict=True):
        endpoint.wait_for(OTHER)
        rig.equal("later requests with her address", [
            body for _, body in endpoint.requests[start:] if b"quixley" in body], [])
    rig.check("no address in the attempts", "quixley" not in str(shop.get(f"{own.path}/attempts")))


def test_an_erased_sender_gets_no_report(rig: ErasureRig) -> None:
    node, gone = rig.relay, "gone@far.test"
    rig.host.replies[gone] = "550 5.1.1 no such user"
    rig.start()
    node.command("queue", "hold", "--to", gone, "--for", "1h", "--yes")
    hers = node.send(gone, sender=DANA)
    node.ask(f"address erase {DANA} --yes")
    node.ask(f"queue release --to {gone} --yes")
    node.wait_for_event(id=hers, event="failed")
    rig.wait_until_empty()
    rig.equal("mail and events for her", (DANA in rig.host.mails, node.events(to=DANA)),
              (False, []))


def test_mail_without_a_recorded_reply_to(rig: ErasureRig) -> None:
    """The archive has a delivered form of each visitor, and a held one of Dana."""
    node, slow = rig.relay, "slow@far.test"
    rig.expect_mail(slow)
    facts = unpack(rig, "0.4.0-reply-to")
    form, stays, waits = facts["form"], facts["stays"], facts["waits"]
    rig.start()
    rig.equal("what is shown", node.ask(f"address show {DANA}")["kept"], [form])
    answer = node.ask(f"address erase {DANA} --yes")
    until = datetime.datetime.fromisoformat(answer["unchecked"].pop("old_events_until"))
    rig.equal("what was not checked", (answer["finished"], answer["complete"], answer["unchecked"]),
              (True, False, {"messages": 0, "old_events": True, "nodes": []}))
    rig.check("that the old events expire in about a week",
              (until.timestamp() - facts["time"]) // 86_400 in (6, 7), until)
    node.ask(f"queue release --to {slow} --yes")
    node.wait_for_event(id=waits, event="delivered")
    rig.wait_until_empty()
    rig.equal("what is left", (kept(node), "quixley" in json.dumps(node.events())),
              ({stays}, False))
    ended = node.run("address", "erase", HELP, "--yes")
    text = ended.stdout
    rig.equal("the exit code", ended.returncode, 10)
    rig.check("a clear answer", text.startswith("Erased all mail from or to the address")
              and f"expire at about {until:%Y-%m-%d}" in text, text)
