"""Access rules: their order, their words, held mail, and every way in."""

import os
import pwd
import random
import subprocess

import pytest

from kit.messages import DOMAIN, MESSAGE, SENDER, STRANGER, USER
from kit.node import PASSING_EXIT_CODES, Node, Table, toml
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK, Failure, run, wait_for

OUTSIDE = "jo@outside.test"


def ask(port: int, to: str, sender: str = SENDER, source: str = LOOPBACK) -> Reply:
    with Client(port, source) as client:
        return client.envelope([to], sender)


def release(rig: Rig, node: Node, to: str, *words: str) -> None:
    """The message for `to` is held, and listed with these words, until it is released."""
    wait_for(f"held mail for {to}", lambda: to in node.held())
    listed = node.command("queue", "list", "--state", "held")
    rig.check(f"{words} in the list", all(word in listed for word in words), listed)
    rig.check("no delivery yet", to not in rig.host.mails)
    for message in node.get("/v1/queue?state=held")["messages"]:
        node.command("queue", "release", message["id"], "--yes")
    rig.arrived(to)


def test_rules(rig: Rig) -> None:
    node, blocked = rig.relay, rig.folder / "blocked.txt"
    blocked.write_text("# senders\n*@spam.test\n*@*.spam.test  # and below\n!boss@spam.test\n")
    submission = node.add_submission()
    filtered = rig.behind(rig.milter("passes"))
    node.settings["rewrite"] = [{"from": "*@db.internal", "to": "*@client.test"}]
    node.settings["access"] = [
        {"from": ["friend@spam.test"], "do": "accept"},
        {"from_file": str(blocked), "do": "refuse", "reply": "554 No mail from there"},
        {"clients": ["127.0.0.3"], "do": "refuse", "reply": "450 4.7.2 Come back tomorrow"},
        {"users": [USER], "to": ["*@outside.test"], "do": "refuse"},
        {"from": ["/^[0-9]+@/", "<>", "*@db.internal"], "to": ["list@*"], "do": "refuse"},
        {"to": ["/^review/", "postmaster@relay.test"], "do": "hold", "reply": "Legal looks first"},
        {"list": "last", "to": [f"gone@{DOMAIN}"], "do": "refuse", "reply": "5.1.6 Has left"},
        {"list": "last", "listeners": [f"{LOOPBACK}:{filtered}"], "may_relay": False,
         "do": "refuse", "reply": "Use port 25"}]
    node.settings["relay"]["default_domain"] = "client.test"
    rig.start()
    ours, port = f"jo@{DOMAIN}", node.port
    with rig.case("a file's entry, however the address is written"):
        for sender in ("a@spam.test", "A@Mx.SPAM.test", '"boss "@spam.test'):
            rig.begins(ask(port, ours, sender), "RCPT: 554 5.7.1 No mail from there")
        for sender in ("boss@spam.test", "Friend+tag@spam.test", "a@nospam.test"):
            rig.begins(ask(port, ours, sender), "RCPT: 250")
        line = wait_for("the log line", lambda: node.logged("recipient refused", "a@spam.test"))[0]
        rig.check("the rule and the entry", line["rule"].startswith(f"{node.path}:")
                  and line["rule"].endswith(f", {blocked}:2"), line)
    with rig.case("accept ends its own list, and permits nothing"):
        rig.begins(ask(port, ours, "friend@spam.test", "127.0.0.3"), "RCPT: 250")
        rig.begins(ask(port, OUTSIDE, "friend@spam.test", STRANGER), "RCPT: 550", "RCPT: 554")
        rig.begins(ask(port, f'"gone"@{DOMAIN}', "friend@spam.test"), "RCPT: 550 5.1.6 Has left")
    with rig.case("client, listener and user"):
        rig.begins(ask(port, ours, source="127.0.0.3"), "RCPT: 450 4.7.2 Come back tomorrow")
        rig.begins(ask(filtered, ours, source=STRANGER), "RCPT: 550 5.7.1 Use port 25")
        rig.begins(ask(filtered, ours), "RCPT: 250")
        rig.begins(ask(port, ours, source=STRANGER), "RCPT: 250")
        with Client(submission, STRANGER) as client:
            client.sign_in()
            rig.begins(client.offer(OUTSIDE), "RCPT: 550 5.7.1 Access denied")
            rig.begins(client.say("RCPT TO:<jo@other.test>"), "RCPT: 250")
            for routed in ("jo%outside.test", f'"{OUTSIDE}"', "outside.test!jo"):
                rig.begins(client.say(f"RCPT TO:<{routed}@other.test>"), "RCPT: 55")
    with rig.case("all conditions must hold, for the sender as it was given"):
        for sender in ("123@client.test", "", "root@db.internal"):
            rig.begins(ask(port, f"list@{DOMAIN}", sender), "RCPT: 550")
            rig.begins(ask(port, ours, sender), "RCPT: 250")
    for name, through in (("without a filter", port), ("with a filter", filtered)):
        with rig.case(f"one recipient holds the whole message, {name}"), Client(through) as client:
            review, other = f"review-{rig.recipient()}", rig.recipient()
            rig.accepted(client.submit(MESSAGE, other, review))
            rig.deliver(client)
            release(rig, node, other, "Legal looks first")
            rig.arrived(review)
    with rig.case("a recipient that is refused holds nothing"), Client(port, STRANGER) as client:
        to = rig.recipient()
        rig.begins(client.envelope([to, "review@outside.test"]), "RCPT: 55")
        rig.accepted(client.content(MESSAGE))
        rig.arrived(to)
    with rig.case("the postmaster under each name"):
        for to in ("postmaster", "postmaster@relay.test"):
            queue_id = node.send(to)
            rig.equal("held", len(node.held()), 1)
            node.command("queue", "drop", queue_id, "--yes")
    with rig.case("a reload reads the file again, for open sessions too"), Client(port) as client:
        client.hello()
        blocked.write_text("*@new.test\n")
        node.reload()
        rig.begins(client.offer(ours, sender="a@new.test"), "RCPT: 554")
        rig.begins(ask(port, ours, "a@spam.test"), "RCPT: 250")


def test_ways_in(rig: Rig) -> None:
    node, drop = rig.relay, rig.folder / "drop"
    drop.mkdir()
    local_user = pwd.getpwuid(os.getuid()).pw_name
    node.settings["relay"] |= {"drop_folder": str(drop), "hide_client": True}
    node.settings["access"] = [
        {"to": ["*@outside.test"], "do": "refuse", "reply": "Staging keeps its mail"},
        {"to": ["later@*"], "do": "refuse", "reply": "451 Not now"},
        {"users": [local_user, "shop"], "to": ["/^review/"], "do": "hold", "reply": "Who is it?"},
        {"ways_in": ["http"], "to": ["no-http@*"], "do": "refuse"}]
    rig.start()

    def sendmail(to: str, sender: str = SENDER) -> None:
        run(rig.folder, "env", f"POSTHOUSE_DROP_FOLDER={drop}", rig.program, "sendmail",
            "-f", sender, to, content="Subject: Hello\n\nHello.\n")

    with rig.case("HTTP"):
        rig.refused(node.inject(OUTSIDE), 400, "Staging keeps its mail")
        rig.refused(node.inject(f"later@{DOMAIN}"), 503, "451 4.7.1 Not now")
        rig.refused(node.inject(f"no-http@{DOMAIN}"), 400, "rejected")
        node.inject(to := f"review-{rig.recipient()}")
        release(rig, node, to, "Who is it?")
        rig.check("no client", rig.arrived(to).content.startswith(b"Received: by relay.test with"))
    with rig.case("sendmail"):
        sendmail(to := f"no-http@{DOMAIN}")
        rig.check("no user", b"userid" not in rig.arrived(to).content)
        sendmail(to := f"review-{rig.recipient()}")
        release(rig, node, to, "Who is it?")
        sendmail(OUTSIDE)
        rig.check("the words", b"Staging keeps its mail" in rig.arrived(SENDER).content)
    with rig.case("a report does not take the message past a rule"):
        sendmail(OUTSIDE, sender="customer@outside.test")
        rig.arrived("postmaster@client.test")
    with rig.case("a key is known by its name"):
        token = node.ask("key create shop --role admin")["token"]
        body = {"from": SENDER, "to": [to := f"review-{rig.recipient()}"], "text": "Hi."}
        node.request("/v1/messages", body, {"Authorization": f"Bearer {token}"})
        release(rig, node, to, "Who is it?")


def test_cluster(rig: Rig, count: int = 2_000) -> None:
    """2,000 entries are enough to be compressed. 100,000 would not fit otherwise."""
    rig.cluster()
    rig.start()
    dice = random.Random(1)
    entries = "".join(f"sales.{dice.getrandbits(48):x}@mail.{dice.getrandbits(48):x}.example\n"
                      for _ in range(count))
    settings: Table = {"access": [
        {"from_file": "blocked.txt", "do": "refuse", "reply": "Blocked everywhere"},
        {"to": ["/^review/"], "do": "hold", "reply": "For all nodes"}]}

    def apply(listed: str) -> subprocess.CompletedProcess[str]:
        """With the command, which compresses the file before it sends it."""
        (rig.folder / "blocked.txt").write_text(listed)
        (path := rig.folder / "all.toml").write_text(toml(settings))
        return wait_for("an answer", lambda: [
            ended for ended in [rig.leader().run("config", "apply", str(path), "--yes")]
            if ended.returncode not in PASSING_EXIT_CODES])[0]

    with rig.case("a bad entry is named by its line"):
        said = apply("a@b.test\nspam.test\n").stderr
        rig.check("file, line and remedy", "blocked.txt:2" in said and "*@spam.test" in said, said)
    with rig.case("a long list travels to all nodes"):
        if (ended := apply(entries + "*@spam.test\n")).returncode != 0:
            raise Failure(ended.stderr)
        for node in rig.relays:
            wait_for("the version", lambda node=node: node.get("/v1/config/effective")["version"])
            rig.begins(ask(node.port, OUTSIDE, "a@spam.test"), "RCPT: 550 5.7.1 Blocked everywhere")
    with rig.case("mail that one node holds is released at another"):
        rig.relays[1].send(to := f"review-{rig.recipient()}")
        release(rig, rig.relays[2], to, "For all nodes")


@pytest.mark.long
def test_long_list(rig: Rig) -> None:
    test_cluster(rig, 100_000)
