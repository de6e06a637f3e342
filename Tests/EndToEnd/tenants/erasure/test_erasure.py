"""Erases an address on real nodes, and searches their files for it."""

import contextlib
import json
import shutil
import threading
from pathlib import Path

import pytest

from kit.application import Application
from kit.messages import STRANGER
from kit.next_host import Session
from kit.node import Node, start_all
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, in_background, run, wait_for
from operators.seal.search import contents
from releases.archives import unpack

DANA, OTHER = "dana.quixley@far.test", "other@far.test"
LISTS = ("queued", "kept", "events", "suppressions", "reports", "audit")
SCRUBBED = "deleted text is scrubbed from the disk"


class ErasureRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["history"] = {"subjects": True, "keep_content": "1d"}
        relay.settings["suppression"] = {"enabled": True}
        relay.settings["feedback"] = {"domain": "bounces.example.com"}


def places(node: Node, text: str = "quixley") -> set[str]:
    """The parts of the data directory that have the text, in any letter case."""
    found = set()
    for file in filter(Path.is_file, node.data.rglob("*")):
        with contextlib.suppress(FileNotFoundError):
            if any(text.encode() in part.lower() for part in contents(file.read_bytes())):
                found.add(file.relative_to(node.data).parts[0].split(".")[0])
    return found


def wait_for_scrub(*nodes: Node) -> None:
    """The second one that ends from now on has also begun after now."""
    counts = {node: len(node.logged(SCRUBBED)) for node in nodes}
    wait_for("two scrubs", lambda: all(
        len(node.logged(SCRUBBED)) >= count + 2 for node, count in counts.items()))


def kinds(node: Node, options: str = "") -> list[str]:
    shown = node.ask(f"address show {DANA} {options}")
    return [name for name in (*LISTS, "erasing") if shown[name]]


def erase(node: Node, options: str = "") -> dict:
    answer = node.ask(f"address erase {DANA.upper()} --yes {options}")
    wait_for("the erasure", lambda: set(kinds(node, options)) <= {"suppressions", "audit"})
    return answer


def test_three_nodes(rig: ErasureRig) -> None:
    """Node c misses the erasure, and returns by a snapshot."""
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    a.send(DANA, header=f"To: {DANA}\r\nSubject: For Mrs Quixley", body="Dear Quixley\r\n" * 9000)
    mail = rig.arrived(DANA)
    rig.wait_until_empty()
    with Client(a.port, STRANGER) as client:
        rig.accepted(client.submit(f"From: {DANA}\r\n\r\nPlease stop.\r\n".encode(),
                                   "complaints@bounces.example.com", sender=DANA))
    rig.host.replies |= {DANA: f"452 4.2.2 <{DANA}> is full", OTHER: "452 4.2.2 full"}
    shared = b.send(DANA, OTHER, body="For both.")
    c.send(DANA, body="Dear Quixley")
    wait_for("deferrals", lambda: len({one["id"] for one in a.events(to=DANA)
                                       if one["event"] == "deferred"}) == 2)
    a.ask(f"suppress add {DANA} --list news --reason {DANA}")
    wait_for("all kinds of data", lambda: kinds(c) == list(LISTS))
    c.stop()
    rig.equal("the places before", places(c), {"journal", "history", "queue"})
    wait_for("the address on each disk", lambda: all(
        places(node) >= {"journal", "history"} for node in (a, b)))

    answer = erase(a)
    rig.equal("the mail for others", [one["id"] for one in answer["still_queued"]], [shared])
    rig.check("c to be named", "c" in answer["nodes_behind"], answer)
    # After a restart, a and b have no log before their checkpoints.
    for node in rig.relays:
        node.settings["history"]["scrub_within"] = "4s"
    for node in (a, b):
        node.stop()
    start_all([a, b])
    c.start()
    c.daemon.wait_for_line("a snapshot of the leader is installed")
    for node in rig.relays:
        # This waits until the node has fetched the events that it lacks.
        rig.check("the other recipient's events", node.events(to=OTHER))
    wait_for("only hashes", lambda: all(
        kinds(node) == ["suppressions", "audit"] for node in rig.relays))
    wait_for_scrub(a, b, c)
    for node in rig.relays:
        node.kill()
    rig.equal("the places after", [places(node) for node in rig.relays], [set()] * 3)

    rig.host.replies.clear()
    rig.start()
    wait_for("a retry", lambda: a.call("queue retry --all --yes") and OTHER in rig.host.mails)
    rig.equal("the other's mail", rig.arrived(OTHER).body, b"For both.\r\n")
    rig.wait_until_empty()
    rig.equal("Dana's messages", {one.body for one in rig.host.arrivals if DANA in one.recipients},
              {mail.body})


def test_events_of_others(rig: ErasureRig) -> None:
    """No shared reply, resent copy or later event of her own mail names her."""
    node, slow = rig.relay, "slow@far.test"
    # With a return path for each recipient, they would share no transaction.
    del node.settings["feedback"]
    rig.host.script = lambda stage, _: f"250 2.0.0 <{DANA}> saved" if stage == "dot" else None
    rig.expect_mail(DANA, OTHER)
    rig.start()
    shared = node.send(DANA, OTHER)
    node.wait_for_event(id=shared, to=OTHER, event="delivered")
    rig.wait_until_empty()
    rig.host.script = lambda *_: None
    again = node.request(f"/v1/messages/{shared}/resend", {"to": [OTHER]}).id
    node.wait_for_event(id=again, event="delivered")
    node.command("queue", "hold", "--to", slow, "--for", "1h", "--yes")
    hers = [node.send(slow, header=f"From: D. Quixley <{DANA}>\r\nSubject: Quixley", sender=sender)
            for sender in (DANA, OTHER)]
    rig.check("a typing error", "Nothing was found" in node.command(
        "address", "erase", "dana@far.test", "--yes"))
    rig.check("her address", not node.ask(f"address erase {DANA} --yes")["nothing_found"])
    wait_for("the erasure", lambda: kinds(node) == ["queued", "audit"])
    node.ask("queue drop --all --yes")
    rig.equal("the senders", [node.wait_for_event(id=one, event="dropped")["from"] for one in hers],
              ["erased@erased.invalid", OTHER])
    events = json.dumps(node.events()).lower()
    rig.check("no trace in the events", "saved" in events and "quixley" not in events, events)
    rig.equal("what is left", (kinds(node), node.get("/v1/messages")["messages"]), (["audit"], []))


@pytest.mark.parametrize("is_managed", [False, True])
def test_all_events_of_her_mail(rig: ErasureRig, is_managed: bool) -> None:
    """Replies to her, the operator's copies, shared mail, and bounces to a VERP address."""
    node, archive, picky = rig.relay, "archive@near.test", "picky@far.test"
    verp = f"b+{DANA.replace('@', '=')}@far.test"
    del node.settings["feedback"]
    node.settings["dkim"] = {"check_dns": False}
    node.settings["copy"] = [{"bcc": [archive], "from": ["copied@shop.test"]}]
    rig.host.replies[picky] = f"550 5.1.1 no such user for <{DANA}>"
    rig.expect_mail(DANA, OTHER, archive, verp)
    rig.start()
    shop = Application(node, "shop")
    shop.vouch_for("shop.test")

    def send(subject: str, *to: str) -> str:
        return (shop if is_managed else node).request("/v1/messages", {
            "from": "copied@shop.test", "to": to, "subject": subject, "text": "Hi.",
            "meta": {"user": DANA}, "tags": {"user": DANA}}).id

    send("For Mrs Quixley", DANA)
    shared = send("For both", DANA, OTHER)
    node.send(picky, sender=DANA)
    rig.wait_until_empty()
    node.wait_for_event(id=node.request(f"/v1/messages/{shared}/resend", {"to": [OTHER]}).id)
    rig.host.replies[DANA] = "552 5.3.4 message too big"
    node.send(DANA, sender=verp)
    rig.wait_until_empty()
    del rig.host.replies[DANA]
    node.command("queue", "hold", "--to", archive, "--for", "1h", "--yes")
    waits = send("For Mrs Quixley" if is_managed else f"For {DANA}", DANA)
    node.wait_for_event(id=waits, to=DANA, event="delivered")
    erase(node)
    node.ask(f"queue release --to {archive} --yes")
    node.wait_for_event(id=waits, to=archive, event="delivered")
    events = node.events() + [row["event"] for row in node.get("/v1/search")["rows"]]
    rig.equal("events with her name", [one for one in events if "quixley" in str(one).lower()], [])
    for text in ("For both", "no such user for <xxx", "b+xxx"):
        rig.check(f"{text} to stay", text in str(events), events)


def test_reports_and_resends(rig: ErasureRig) -> None:
    """Neither has her address in its envelope. A report that is also about others stays."""
    node, sender, slow, gone = rig.relay, "app@far.test", "slow@far.test", "gone@far.test"
    rig.expect_mail(DANA, OTHER, slow)
    rig.start()

    def resend(original: str, to: str) -> str:
        node.wait_for_event(id=original, to=to, event="delivered")
        return node.request(f"/v1/messages/{original}/resend", {"to": [to]}).id

    left, unrelated = node.send(DANA, slow), node.send(slow)
    rig.wait_until_empty()
    rig.host.replies |= dict.fromkeys((DANA, gone), "552 5.3.4 message too big")
    rig.host.replies[sender] = "452 4.2.2 full"
    node.command("queue", "hold", "--to", slow, "--for", "1h", "--yes")
    hers, shared, unrelated_report = (
        node.wait_for_event(id=node.send(*to, sender=sender), event="report_sent")["report_id"]
        for to in ([DANA], [DANA, gone], [gone]))
    node.command("queue", "hold", "--to", DANA, "--for", "1h", "--yes")
    waits, stays = resend(left, slow), resend(unrelated, slow)
    kept = resend(node.send(DANA, OTHER), OTHER)
    node.wait_for_event(id=kept, event="delivered")

    def relations(mail: list[dict]) -> dict[str, str]:
        return {one["id"]: one["relation"] for one in mail if not one["recipient"]}

    expected = {waits: "resend", shared: "report"}
    shown = node.ask(f"address show {DANA}")
    rig.check("the resend of her queued mail", kept in shown["kept"], shown["kept"])
    rig.equal("what is shown", relations(shown["queued"]), expected | {hers: "report"})
    answer = node.ask(f"address erase {DANA} --yes")
    rig.equal("what stays", relations(answer["still_queued"]), expected)
    rig.equal("the queued reports", {
        one["id"] for one in node.get(f"/v1/queue?to={sender}")["messages"]
    }, {shared, unrelated_report})
    wait_for("the erasure", lambda: kinds(node) == ["queued", "audit"])
    node.ask(f"queue release --to {slow} --yes")
    for one in (waits, stays):
        node.wait_for_event(id=one, event="delivered")
    rig.equal("the resends' content", [
        node.request(f"/v1/messages/{one}/raw").status for one in (kept, waits, stays)
    ], [404, 404, 200])
    node.ask("queue drop --all --yes")


def test_similar_addresses(rig: Rig) -> None:
    node = rig.relay
    names = ["pat+news@far.test", "pat@far.test", "patty+x@far.test", "pat+x@near.test"]
    rig.expect_mail(*names)
    rig.start()
    node.send(*names)
    rig.wait_until_empty()
    # A search that runs out of time gives no hint.
    wait_for("each to name the other", lambda: [
        node.ask(f"address show {name}")["similar"] for name in names[:2]
    ] == [[names[1]], [names[0]]])
    wait_for("the hint", lambda: names[0] in node.call("address erase PAT@far.test --yes").stderr)
    rig.check("the other address's events", node.events(to=names[0]))
    with rig.case("a local name"):
        node.command("queue", "hold", "--from", OTHER, "--for", "1h", "--yes")
        node.wait_for_event(id=node.send("joe@localhost", sender=OTHER))
        rig.equal("its stored form", node.ask("address show joe@localhost")["similar"], ["joe"])
        node.ask("address erase joe --yes")
        wait_for("the erasure", lambda: not node.ask("address show joe@localhost")["similar"])
        rig.refused(node.request("/v1/address/erase", {"address": "pat"}), 400, "address")


def test_kill_in_the_midst(rig: ErasureRig) -> None:
    """An attempt under way keeps the erasure from ending before the kill."""
    asked, released = threading.Event(), threading.Event()
    rig.callback(released.set)

    def script(stage: str, _: Session) -> str | None:
        if stage != "dot":
            return None
        asked.set()
        released.wait(4 * PATIENCE_SECONDS)
        return "451 4.3.0 later"

    rig.host.script = script
    rig.cluster()
    for node in rig.relays:
        node.settings["history"]["scrub_within"] = "4s"
    rig.start()
    a, b, _ = rig.relays
    b.send(DANA)
    wait_for("the attempt", asked.is_set)
    in_background(a.call, f"address erase {DANA} --yes")
    wait_for("its beginning", lambda: "erasing" in kinds(b))
    a.kill()
    rig.check("the address on the dead node", places(a))
    released.set()
    wait_for("the leader to finish", lambda: kinds(b) == ["audit"])
    a.start()
    wait_for("the node to catch up", lambda: kinds(a) == ["audit"])
    wait_for("clean disks", lambda: not any(map(places, rig.relays)))


def test_delivered_text_leaves_an_idle_node(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    node.send(OTHER, body="Dear Quixley\r\n" * 100)
    rig.arrived(OTHER)
    rig.wait_until_empty()
    rig.equal("the places before", places(node), {"journal"})
    node.settings["history"] = {"scrub_within": "2s"}
    node.reload()
    wait_for_scrub(node)
    rig.equal("the places after", places(node), set())


@pytest.mark.root
def test_scrub_on_a_tight_disk(rig: Rig) -> None:
    """The volume's low-water mark is 16 MiB."""
    node = rig.relay
    node.data.mkdir()
    run(rig.folder, "mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "v", str(node.data))
    rig.callback(run, rig.folder, "umount", "--lazy", str(node.data))
    rig.start()
    node.command("queue", "hold", "--to", DANA, "--for", "1h", "--yes")
    node.send(OTHER, body="Dear Zebedee\r\n" * 100)
    rig.arrived(OTHER)
    rig.wait_until_empty()
    node.send(DANA, body="It waits.")

    def leave(mebibytes: int) -> None:
        size = shutil.disk_usage(node.data).used + (mebibytes << 20)
        run(rig.folder, "mount", "-o", f"remount,size={size}", str(node.data))

    leave(1)
    node.settings["history"] = {"scrub_within": "2s"}
    node.reload()
    wait_for("the warning", lambda: node.notes("scrub_late"))
    rig.equal("the places before", places(node, "zebedee"), {"journal"})
    leave(12)
    wait_for("a scrub", lambda: node.logged(SCRUBBED))
    rig.equal("the places after", places(node, "zebedee"), set())
    node.settings["history"] = {}
    node.reload()
    wait_for("no warning", lambda: not node.notes("scrub_late"))
    node.ask("queue release --all --yes")
    rig.equal("the queued mail", rig.arrived(DANA).body, b"It waits.\r\n")


def test_hashes_stop_mail(rig: ErasureRig) -> None:
    node = rig.relay
    rig.start()
    shop, club, heir = map(rig.customer, ("shop", "club", "heir"))
    rig.expect_mail(DANA)

    def is_stopped(app) -> bool:
        answer = app.request("/v1/messages", {
            "from": f"app@{app.account}.test", "to": [DANA], "text": "Hi."})
        rig.wait_until_empty()
        return "suppressed" in [one["event"] for one in node.events(id=answer.id)]

    for app in (shop, club):
        rig.check("mail at first", not is_stopped(app))
        node.command("suppress", "add", DANA, "--account", app.account)
    rig.equal("without --yes", node.run("address", "erase", DANA).returncode, 77)
    erase(node, "--account shop")
    rig.equal("the other account's data", kinds(node, "--account club"),
              ["kept", "events", "suppressions", "audit"])
    exported = node.command("suppress", "export", "--account", "shop")
    rig.check("no address in the export", "quixley" not in exported, exported)
    (rig.folder / "list.csv").write_text(exported)
    node.command("suppress", "import", str(rig.folder / "list.csv"), "--account", "heir")
    node.command("seal", "rotate")
    rig.equal("who is stopped", [is_stopped(app) for app in (shop, club, heir)], [True] * 3)
    node.command("suppress", "remove", DANA, "--account", "heir")
    rig.check("mail after a removal", not is_stopped(heir))

    node.command("suppress", "add", DANA)
    erase(node)
    backup = rig.folder / "backup"
    node.command("backup", "save", str(backup))
    rig.check("no address in a new backup",
              not any(b"quixley" in part.lower() for part in contents(backup.read_bytes())))
    node.stop()
    shutil.rmtree(node.data)
    run(rig.folder, rig.program, "backup", "restore", str(backup), "--yes", "--config",
        str(node.path))
    node.start()
    rig.refused(node.inject(DANA), 400, "suppression list")
    rig.equal("the entries after a restore", [
        (one["account"], one["hashed"]) for one in node.ask(f"address show {DANA}")["suppressions"]
    ], [(None, True), ("club", True), ("shop", True)])


def test_only_an_export_has_the_key(rig: ErasureRig) -> None:
    node, path = rig.relay, "/v1/suppressions"
    rig.start()
    shop, club = rig.customer("shop"), rig.customer("club")
    node.command("suppress", "add", DANA, "--account", "shop")
    erase(node)
    listed, exported = (shop.get(path + query)["suppressions"][0]["address"]
                        for query in ("", "?export=true"))
    rig.check("no key in a listing", exported[33:49] not in listed, listed)
    for role, cause in ((["support"], "erase"), (["manage", "--test"], "a test key")):
        rig.refused(Application(node, "shop", *role).request(f"{path}?export=true"), 403, cause)
    rig.refused(club.request(f"{path}/add", {"addresses": [listed]}), 409, "suppress export")
    club.request(f"{path}/add", {"addresses": [exported]})
    rig.equal("the copy", club.get(f"{path}?address={DANA}")["suppressions"][0]["address"], listed)
    rig.equal("removals by each name", [
        app.request(f"{path}/remove", {"addresses": [name]}).json["changed"]
        for app, name in ((shop, listed), (club, exported))], [1, 1])


def test_audit_and_lookup(rig: ErasureRig) -> None:
    node = rig.relay
    rig.start()
    node.command("suppress", "add", DANA, "--list", "weekly")
    listing = node.command("suppress", "list", DANA)
    rig.check("the entry, without naming its list", "weekly" in listing, listing)
    node.command("suppress", "remove", DANA, "--list", "weekly")
    node.command("suppress", "add", "Jörg@bücher.test")
    log = json.dumps(node.ask("audit"))
    rig.check("no address in the audit log", "@" not in log, log)
    rig.equal("entries by address", [
        len(node.ask(f"audit {text}")["entries"])
        for text in (DANA.upper(), "JÖRG@xn--bcher-kva.test", OTHER)], [2, 1, 0])
    rig.refused(node.request("/v1/address/erase", {"address": "*@far.test"}), 400, "address")
    rig.refused(node.request("/v1/address/erase", {"address": DANA, "account": ""}), 400, "account")
    rig.equal("an unknown account",
              node.call(f"address erase {DANA} --account none --yes").returncode, 66)


def test_data_of_an_earlier_release(rig: Rig) -> None:
    """The archive has the address in the suppression list, and unhashed in the audit log."""
    node = rig.relay
    node.settings |= {"suppression": {"enabled": True}, "history": {"scrub_within": "2s"}}
    unpack(rig, "0.3.0-audit")
    rig.start()
    rig.check("the old audit entry", "Quixley" in node.command("audit"))
    node.ask("address erase jörg.quixley@far.test --yes")
    wait_for("a clean disk", lambda: not places(node))
    rig.refused(node.inject("JÖRG.Quixley@far.test"), 400, "suppression list")
    rig.equal("the old entry", node.ask("audit jörg.quixley@far.test")["entries"][-1]["action"],
              "addSuppressions")
