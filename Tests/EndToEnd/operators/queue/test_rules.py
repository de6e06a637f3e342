"""Verbs that stand for future mail: `queue hold|bounce|drop FILTER --for TIME`."""

import threading
from datetime import datetime

from kit.messages import SENDER, message
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import run, wait_for

LOOPER = "o'cron@client.test"


def send(rig: Rig, node: Node, sender: str = SENDER, recipient: str = "") -> str:
    """Sends until the message is accepted, and returns its recipient."""
    def attempt() -> str | None:
        address = recipient or rig.recipient()
        with Client(node.port) as client:
            reply = client.submit(message(), address, sender=sender)
        if reply.stage == "." and reply.code // 100 == 4:
            # A commit that has timed out during an election may still succeed.
            rig.expect_mail(address)
        return address if reply.code == 250 else None

    return wait_for(f"{node.name} to accept mail", attempt)


def rules(node: Node) -> list[Table]:
    return node.get("/v1/cluster")["rules"]


def set_during_a_loop(rig: Rig) -> tuple[Table, list[str], list[str]]:
    """Returns the rule that a has set, and the mail that b has accepted before and after."""
    sent: list[str] = []
    is_over = threading.Event()

    def loop() -> None:
        while not is_over.is_set():
            sent.append(send(rig, rig.relays[1], LOOPER))

    thread = threading.Thread(target=loop, daemon=True)
    thread.start()
    try:
        wait_for("the loop's first mail", lambda: len(rig.host.mails) >= 5)
        rule = rig.relay.ask(f'queue hold --from "{LOOPER}" --for 2h --reason loops --yes')["rule"]
        # One message may have been accepted already, and not be listed yet.
        count = len(sent) + 1
        wait_for("more of the loop's mail", lambda: len(sent) >= count + 5)
    finally:
        is_over.set()
        thread.join()
    return rule, sent[:count], sent[count:]


def test_rules_cluster(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    rule, before, after = set_during_a_loop(rig)
    for node in rig.relays:
        wait_for(f"all mail to be delivered or held, as {node.name} sees it",
                 lambda: {*before, *after} == node.held().keys() | rig.host.mails.keys())
    rig.equal("later mail that has left", rig.host.mails.keys() & set(after), set())
    rig.equal("the reason", rig.relay.held()[after[0]], f"451 4.7.1 Held by rule {rule['id']}: loops")

    dead = rig.leader()
    dead.kill()
    one, other = (node for node in rig.relays if node is not dead)
    rig.relay = one
    after.append(send(rig, one, LOOPER))
    wait_for("the hold without the old leader", lambda: after[-1] in other.held())
    rig.arrived(send(rig, other))
    for node in (one, other):
        node.kill()
    rig.start()
    after.append(send(rig, dead, LOOPER))
    rig.check("a hold after a restart of all nodes", after[-1] in dead.held())

    [shown] = rules(dead)
    rig.check("its count and time", shown["messages"] >= len(after) and shown["by"]
              and 0 < shown["left_ms"] < 7_200_000, shown)
    page = dead.call("cluster status").stdout
    rig.check("both commands in the status", shown["cancel"] in page and shown["release"] in page,
              page)
    rig.equal("the cancelled rule", other.ask(shown["cancel"])["rules"][0]["id"], rule["id"])
    rig.equal("the exit code of a second cancel", one.call(shown["cancel"]).returncode, 66)
    rig.arrived(send(rig, dead, LOOPER))
    rig.equal("held mail that has left", rig.host.mails.keys() & set(after), set())
    one.ask(shown["release"] + " --yes")
    for recipient in before + after:
        rig.arrived(recipient)


def test_rules_endings(rig: Rig) -> None:
    rig.start()
    node = rig.relay
    with rig.case("dry run"):
        page = node.call("queue drop --all --for 1h --dry-run").stdout
        rig.check("the rule in the output", "not set: drop --all for 1h" in page, page)
        rig.arrived(send(rig, node))
    with rig.case("bounce"):
        rule = node.ask("queue bounce --all --for 1h --reason 'Closed today' --yes")["rule"]
        send(rig, node)
        rig.check("the reason in the report", b"Closed today" in rig.arrived(SENDER).content)
        node.ask(rule["cancel"])
    with rig.case("drop"):
        rule = node.ask("queue drop --domain BÜCHER.test --for 1h --yes")["rule"]
        send(rig, node, recipient="a@xn--bcher-kva.test")
        by = f'"by":"rule {rule["id"]} of '
        wait_for("the log line", lambda: node.logged("delivery ended", '"dropped"', by))
        node.ask("queue drop --domain bücher.test --for 1s --yes")
        wait_for("the end of the renewed rule", lambda: not rules(node))
        rig.arrived(send(rig, node, recipient="b@xn--bcher-kva.test"))
    with rig.case("refusals"):
        for options in ("--older 1h --for 1h", "--state held --for 1h", "--all --for 31d"):
            ended = node.call(f"queue hold {options} --yes")
            rig.check(f"a reason for {options}", ended.returncode == 65 and "rule" in ended.stderr,
                      ended)


def test_rules_restore(rig: Rig) -> None:
    """The time between a backup and its restore counts for rules and suppressed addresses."""
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    node = rig.relay
    backup = node.data.parent / "queue.backup"
    node.command("suppress", "add", "gone@example.test")
    node.ask("queue hold --to later@example.test --for 1h --yes")
    node.ask("queue drop --all --for 4s --yes")
    node.ask(f"backup save {backup}")
    wait_for("the end of the rule", lambda: len(rules(node)) == 1)
    before = times(node)
    node.stop()
    run(backup.parent, node.program, "backup", "restore", str(backup), "--config", str(node.path),
        "--yes")
    node.start()
    rig.equal("the rules", [rule["action"] for rule in rules(node)], ["hold"])
    moved = [abs((new - old).total_seconds()) for new, old in zip(times(node), before, strict=True)]
    rig.check("the same times", max(moved) < 2, moved)
    rig.arrived(send(rig, node))


def times(node: Node) -> list[datetime]:
    since = node.get("/v1/suppressions")["suppressions"][0]["since"]
    return [datetime.fromisoformat(text) for text in (since, rules(node)[0]["until"])]
