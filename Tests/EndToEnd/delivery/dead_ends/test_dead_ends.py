"""Checks that reports which reach nobody are held, and that new routes free mail.

MailQueueTests has the limits of held reports, and the races of rerouting.
"""

import contextlib

from kit.messages import SENDER
from kit.next_host import NextHost
from kit.node import Node, Table, toml
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, run, wait_for

POSTMASTER, GONE, SHOP = "postmaster@client.test", "gone@far.test", "orders@shop.test"
UNKNOWN = "550 5.1.1 No such user"
BLOCKED = "554 5.7.1 Client host [127.0.0.1] blocked using zen.spamhaus.org"
HELD_REPORTS = ("--state", "held-report")


def via(port: int, **conditions: object) -> Table:
    return {"via": f"smtp://{LOOPBACK}:{port}", "tls": "none", **conditions}


def refuse_everybody(rig: Rig) -> None:
    rig.host.replies = dict.fromkeys((GONE, SENDER, POSTMASTER), UNKNOWN)


def held_reports(node: Node, count: int) -> list[Table]:
    path = "/v1/queue?state=held-report"
    wait_for(f"{count} held reports", lambda: node.get(path).get("total") == count)
    return node.get(path)["messages"]


def release_reports(rig: Rig, count: int) -> None:
    del rig.host.replies[POSTMASTER]
    rig.relay.command("queue", "release", *HELD_REPORTS, "--yes")
    rig.arrived(POSTMASTER)
    rig.wait_until_empty()
    rig.equal("reports for the postmaster", rig.host.copies[POSTMASTER], count)
    rig.equal("the warning", rig.relay.notes("reports_held"), "")


def test_causes(rig: Rig) -> None:
    node, drop = rig.relay, rig.folder / "drop"
    drop.mkdir()
    node.settings["relay"]["drop_folder"] = str(drop)
    node.settings["route"][:0] = [{"domains": ["closed.test"], "via": "refuse"},
                                  {"domains": ["trash.test"], "via": "discard"}]
    node.settings["alias"] = [{"match": "/^(loop.*)@far\\.test$/", "to": ["$1@near.test"]},
                              {"match": "/^(loop.*)@near\\.test$/", "to": ["$1@far.test"]}]
    refuse_everybody(rig)
    rig.host.replies["root@relay.test"] = UNKNOWN
    rig.start()

    def check_held(recipient: str) -> None:
        text = node.command("message", "cat", held_reports(node, 1)[0]["id"])
        rig.check("the failed recipient in the report", recipient in text, text)
        node.command("queue", "drop", *HELD_REPORTS, "--yes")
        rig.wait_until_empty()

    for name, postmaster, sender in [
            ("unknown users", POSTMASTER, SENDER), ("no postmaster", "", SENDER),
            ("no postmaster for a local sender", "", "root"),
            ("a route refuses", "ops@closed.test", SENDER),
            ("the sender's alias loops", POSTMASTER, "loop@far.test"),
            ("the postmaster is the sender", POSTMASTER, POSTMASTER)]:
        with rig.case(name):
            rig.host.replies["postmaster@relay.test"] = UNKNOWN
            node.settings["delivery"]["postmaster"] = postmaster
            node.reload()
            node.send(GONE, sender=sender)
            check_held(GONE)
    with rig.case("a report of the drop folder"):
        run(rig.folder, "env", f"POSTHOUSE_DROP_FOLDER={drop}", rig.program, "sendmail",
            "-f", SENDER, "jo@closed.test", content="Subject: Hello\n\nHello.\n")
        check_held("jo@closed.test")
    with rig.case("a route discards"):
        node.settings["delivery"]["postmaster"] = "ops@trash.test"
        node.reload()
        node.send(GONE)
        rig.wait_until_empty()


def test_keeping(rig: Rig) -> None:
    """More reports than the queue may have messages, through a crash and a backup."""
    node, backup = rig.relay, str(rig.folder / "backup")
    node.settings["relay"]["max_queued_messages"] = 3
    refuse_everybody(rig)
    rig.start()
    for count in range(1, 6):
        node.send(GONE)
        held_reports(node, count)
    node.restart()
    rig.deliver(node.port)
    status = node.command("cluster", "status")
    rig.check("a warning", "5 failure reports are held" in status, status)
    rig.check("a problem", "held-report" in node.run("cluster", "problems").stdout)
    node.wait_for_metric("held_reports", 5)
    rig.host.replies["later@far.test"] = "450 4.2.0 Try later"
    other = node.send("later@far.test", sender="")
    node.command("backup", "save", backup)
    node.stop()
    node.settings["node"]["data"] = str(rig.folder / "restored")
    node.path.write_text(toml(node.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    rig.check("other held mail apart", other not in [one["id"] for one in held_reports(node, 5)])
    node.command("queue", "drop", "--id", other, "--yes")
    release_reports(rig, 5)


def use(rig: Rig, *routes: Table) -> None:
    for relay in rig.relays:
        relay.settings["route"] = list(routes)
        relay.reload()


def reasons(rig: Rig) -> list[str]:
    return [reason["label"] for reason in rig.relay.ask("why far.test")["reasons"]]


def test_paused(rig: Rig) -> None:
    node = rig.relay
    site = rig.enter_context(contextlib.closing(NextHost(
        script=lambda stage, _: BLOCKED if stage == "rcpt" else None)))
    rig.dns.publish(f"far.test. IN A {LOOPBACK}")
    for relay in rig.relays:
        relay.settings["delivery"] |= {"port": site.port, "retry": ["1h"]}
        relay.settings["route"] = []
        relay.settings["provider"] = [
            {"name": "*", "on": [{"reply": BLOCKED[4:], "do": "pause 1h"}]}]
        relay.settings["account"] = [{"name": "office", "networks": [LOOPBACK]}]
    rig.start()
    others = [f"r{number}@far.test" for number in range(5)]
    for number, to in enumerate(others):
        node.send(to, sender=f"app@shop{number}.test")
    wait_for("the block", lambda: all(relay.notes("source_blocked") for relay in rig.relays))
    node.send("ann@far.test", "bob@far.test")
    node.send("buyer@far.test", sender=SHOP)
    wait_for("all mail to wait", lambda: len(node.last_replies("deferred")) == 8)
    with rig.case("routes by recipient and by sender"):
        use(rig, via(rig.host.port, to=["ann@far.test"]), via(rig.host.port, **{"from": [SHOP]}))
        rig.equal("recipients", rig.arrived("ann@far.test").recipients, ["ann@far.test"])
        rig.arrived("buyer@far.test")
        rig.check("the block in why", "source_blocked" in reasons(rig), reasons(rig))
    with rig.case("a route that is removed leads back into the pause"):
        use(rig, via(free_port(), domains=["far.test"]))
        wait_for("a suspension", lambda: "suspended" in reasons(rig))
        use(rig)
        wait_for("the backlog", lambda: node.ask("why far.test")["queue"]["deferred"] == 6)
    with rig.case("a route by account, after a crash"):
        for relay in rig.relays:
            relay.kill()
            relay.settings["route"] = [via(rig.host.port, accounts=["office"], to=["bob@*"])]
        rig.start()
        rig.arrived("bob@far.test")
        use(rig)
    with rig.case("a route in the cluster's settings"):
        path = rig.folder / "all.toml"
        path.write_text(toml({"route": [via(rig.host.port, domains=["*"])]}))
        rig.leader().command("config", "apply", str(path), "--yes")
        for to in others:
            rig.arrived(to)
    asked = {to for event in site.events for to in event.recipients}
    rig.check("only mail from before the pause at the site", asked and asked <= {*others}, asked)


def test_paused_cluster(rig: Rig) -> None:
    rig.cluster()
    test_paused(rig)
