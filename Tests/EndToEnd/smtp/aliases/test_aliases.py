"""Checks aliases, copies and the fixed sender on a running relay, by every way in.

MailPolicyTests has the rules of the expansion, and SettingsTests its faults.
"""

import json
import os
import subprocess
import time
from pathlib import Path

import pytest

from kit.dkim_key import Key
from kit.messages import DOMAIN, MESSAGE, SENDER, STRANGER, message
from kit.milter_protocol import CONTINUE, END, add_recipient
from kit.node import Table, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, run, wait_for, write_secret

INFO, ANN, BOB = (f"{name}@{DOMAIN}" for name in ("info", "ann", "bob"))
STAGING, ARCHIVE = "staging@team.test", "archive@vault.test"
UNKNOWN = "550 5.1.1 No such user"


def start(rig: Rig, **tables: list[Table]) -> None:
    (rig.folder / "drop").mkdir()
    rig.relay.settings["relay"]["drop_folder"] = str(rig.folder / "drop")
    rig.relay.settings |= tables
    rig.start()


def sendmail(rig: Rig, *words: str, content: bytes = MESSAGE) -> None:
    places = {"POSTHOUSE_DROP_FOLDER": str(rig.folder / "drop"),
              "POSTHOUSE_ALIASES": str(rig.folder / "own-aliases")}
    count = len(rig.relay.logged("accepted", '"sendmail"'))
    subprocess.run([rig.program, "sendmail", "-f", SENDER, *words], input=content, check=True,
                   env=os.environ | places, timeout=PATIENCE_SECONDS)
    wait_for("the file's message", lambda: len(rig.relay.logged("accepted", '"sendmail"')) > count)


def received(rig: Rig, expected: dict[str, int]) -> None:
    """Compares all that has arrived since the last call."""
    rig.wait_until_empty()
    rig.equal("copies", dict(rig.host.copies), expected)
    rig.host.copies.clear()
    rig.claimed |= expected.keys()


def check_relay(rig: Rig, *words: str) -> Table:
    ended = subprocess.run(
        [rig.program, "check", "relay", "--config", str(rig.relay.path), "-o", "json", *words],
        capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    return json.loads(ended.stdout)


def test_ways(rig: Rig) -> None:
    names = rig.folder / "names"
    names.write_text(f"root: {INFO}\nnobody: /dev/null\n")
    (rig.folder / "own-aliases").write_text("cron: root\n")
    start(rig, alias=[{"match": INFO, "to": [ANN, BOB]}, {"file": str(names)},
                      {"match": "*@old.test", "to": [f"*@{DOMAIN}"]}])
    with rig.case("SMTP, with duplicates"):
        rig.relay.send(INFO, ANN, "info@old.test", f"Info+news@{DOMAIN}")
        received(rig, {ANN: 1, BOB: 1})
    with rig.case("HTTP"):
        rig.equal("the status", rig.relay.inject("root@relay.test").status, 202)
        received(rig, {ANN: 1, BOB: 1})
    with rig.case("sendmail, with its own file"):
        sendmail(rig, "nobody", "cron")
        received(rig, {ANN: 1, BOB: 1})
        rig.equal("the original", rig.relay.events(to=BOB)[-1]["original_to"], "cron")
    with rig.case("discarded"):
        queue_id = rig.relay.send("nobody")
        line = wait_for("the log", lambda: rig.relay.logged("discarded", queue_id))[0]
        rig.equal("the log's recipient", line["discarded"], "nobody")
        rig.equal("over HTTP", rig.relay.inject("nobody@relay.test").status, 202)
        rig.relay.send("nobody", "www", "root", "cron")
        received(rig, {ANN: 1, BOB: 1, "postmaster@client.test": 1})
        rig.relay.send(ANN)
        received(rig, {ANN: 1})
        rig.equal("an original without an alias", rig.relay.events(to=ANN)[-1]["original_to"], None)
    with rig.case("a report, and a trace"):
        rig.host.replies[BOB] = UNKNOWN
        queue_id = rig.relay.send("bob@old.test")
        report = rig.arrived(SENDER).content
        for words in (b"Original-Recipient: rfc822; bob@old.test", b"addressed to bob@old.test"):
            rig.check(f"{words!r}", words in report, report)
        received(rig, {SENDER: 1})
        rig.check("the trace", queue_id in rig.relay.command("trace", "bob@old.test"))
        rig.equal("events", [(e["event"], e["to"]) for e in rig.relay.events(to="bob@old.test")],
                  [("accepted", BOB), ("returned", BOB), ("report_sent", BOB)])
    with rig.case("a reload reads the file again"):
        names.write_text(f"root: {ANN}\n")
        rig.relay.reload()
        rig.relay.send("root")
        received(rig, {ANN: 1})


def test_staging(rig: Rig) -> None:
    milter = rig.milter("adder")
    milter.script = {END: add_recipient("<added@customer.test>") + CONTINUE}
    port = rig.behind(milter)
    start(rig, alias=[{"match": "*@team.test", "to": ["*@*"]}, {"match": "*@*", "to": [STAGING]}],
          copy=[{"bcc": [ARCHIVE]}])
    with rig.case("customers, literals, the postmaster and the archive"):
        rig.relay.send("a@customer.test", '"b c"@customer.test', "d@[127.0.0.9]", "root",
                       "postmaster")
        received(rig, {STAGING: 1})
    with rig.case("Bcc"):
        sendmail(rig, "-t", content=message([b"To: dev@team.test", b"Bcc: e@customer.test"]))
        received(rig, {STAGING: 1, "dev@team.test": 1})
    with rig.case("a filter's recipient"), Client(port) as client:
        rig.accepted(client.submit(MESSAGE, "dev@team.test"))
        received(rig, {STAGING: 1, "dev@team.test": 1})
    with rig.case("a report to a customer"):
        rig.host.replies["gone@team.test"] = UNKNOWN
        rig.relay.send("gone@team.test", sender="f@customer.test")
        received(rig, {STAGING: 2})
    with rig.case("a report that fails goes to the postmaster"):
        rig.relay.send(STAGING, "gone@team.test", sender="gone@team.test")
        received(rig, {STAGING: 2})
    with rig.case("no relaying"), Client(rig.relay.port, STRANGER) as client:
        rig.begins(client.envelope(["g@customer.test"]), "RCPT: 550 5.7.1 Relaying denied")


def test_strangers(rig: Rig) -> None:
    rig.relay.settings["route"].insert(0, {"domains": ["names.test"], "via": "refuse"})
    rig.relay.settings["relay"]["domains"].append("names.test")
    start(rig, alias=[
        {"match": [INFO, "info@names.test", "info@far.test"], "to": [ANN]},
        {"match": f"away@{DOMAIN}", "to": [ANN, "jo@far.test"]},
        {"match": f"gone@{DOMAIN}", "to": ["jo@far.test"], "allow_outside": True},
        {"match": f"/^(.*)-list@{DOMAIN}$/", "to": [f"$1-list-list@{DOMAIN}", BOB]},
        {"match": f"/^(.*)\\.x@{DOMAIN}$/", "to": [f"$1.y@{DOMAIN}"]},
        {"match": f"/^(.*)\\.y@{DOMAIN}$/", "to": [f"$1.x@{DOMAIN}"]}])
    for to, answer in {
            INFO: ".: 250", "info@names.test": ".: 250", f"gone@{DOMAIN}": ".: 250",
            "other@names.test": "RCPT: 550", "info@far.test": "RCPT: 550 5.7.1 Relaying denied",
            f"away@{DOMAIN}": "RCPT: 550 5.7.1 Mail for this address is not forwarded",
            f"a.x@{DOMAIN}": "RCPT: 451 4.3.5"}.items():
        with rig.case(to), Client(rig.relay.port, STRANGER) as client:
            reply = client.submit(MESSAGE, to)
            rig.begins(reply, answer)
            told = check_relay(rig, SENDER, to)["recipients"][0]
            rig.equal("check relay", told["code"], reply.code)
    received(rig, {ANN: 2, "jo@far.test": 1})
    rig.relay.send(f"away@{DOMAIN}", f"a-list@{DOMAIN}")
    received(rig, {ANN: 1, "jo@far.test": 1, f"a-list-list@{DOMAIN}": 1, BOB: 1})


def test_copies(rig: Rig) -> None:
    start(rig, copy=[{"from": ["*@shop.test"], "bcc": [ARCHIVE]},
                     {"to": [f"*@{DOMAIN}"], "bcc": [ARCHIVE]}])
    rig.relay.send("a@far.test", "root", "www")
    received(rig, {"a@far.test": 1, "postmaster@client.test": 1})
    rig.relay.send(ANN, BOB, sender="orders@shop.test")
    received(rig, {ANN: 1, BOB: 1, ARCHIVE: 1})
    rig.check("no trace of the archive", b"vault" not in rig.arrived(ANN).content)
    rig.host.replies[ARCHIVE] = UNKNOWN
    rig.relay.send(ANN)
    rig.relay.wait_for_event(to=ARCHIVE, event="held")
    del rig.host.replies[ARCHIVE]
    rig.relay.command("queue", "release", "--held-by", "archive", "--yes")
    received(rig, {ANN: 1, ARCHIVE: 1})


def test_suppression(rig: Rig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.relay.settings["relay"]["max_recipients"] = 100
    lists = {f"{name}@{DOMAIN}": [f"{name}{number}@{DOMAIN}" for number in range(60)]
             for name in ("left", "right")}
    start(rig, alias=[{"match": INFO, "to": [ANN, BOB]},
                      *({"match": name, "to": to} for name, to in lists.items())])
    rig.relay.command("suppress", "add", BOB)
    rig.relay.send(INFO)
    received(rig, {ANN: 1})
    accepted = wait_for("the log", lambda: rig.relay.logged("accepted"))
    rig.equal("the log", accepted[-1]["suppressed"], BOB)
    rig.relay.command("suppress", "add", ANN)
    with Client(rig.relay.port) as client:
        rig.begins(client.envelope([INFO]), "RCPT: 550 5.7.1 Recipient is on the suppression")
    with rig.case("too many targets"), Client(rig.relay.port) as client:
        rig.begins(client.envelope(list(lists)), "RCPT: 452")
        rig.accepted(client.content(MESSAGE))
        received(rig, dict.fromkeys(lists[f"left@{DOMAIN}"], 1))


def test_sender(rig: Rig) -> None:
    key, fixed = Key(), "relay@client.test"
    (rig.folder / "keys" / "client.test").mkdir(parents=True)
    write_secret(rig.folder / "keys" / "client.test" / "s.key", key.pem)
    rig.relay.settings["dkim"] = {"keys": f"{rig.folder}/keys/{{domain}}/{{selector}}.key",
                                  "check_dns": False}
    start(rig, rewrite=[{"from": "*@*", "to": fixed}])
    to = b"To: jo@far.test"
    for name, (fields, expected) in {
            "usual": ([b"From: Scanner <scan@office.test>", to],
                      [b"From: Scanner <relay@client.test>", to,
                       b"Reply-To: Scanner <scan@office.test>"]),
            "own Reply-To": ([b"From: a@office.test", b"Reply-To: b@office.test"],
                             [b"From: relay@client.test", b"Reply-To: b@office.test"]),
            "no From": ([to], [b"From: relay@client.test", b"Reply-To: sender@client.test", to]),
            "only a name": ([b"From: Copier 3"], [b"From: Copier 3 <relay@client.test>"]),
            "an empty address": ([b'From: "Copier" <>'], [b"From: Copier <relay@client.test>"]),
            "a quoted address": ([b'From: "a@office.test"'],
                                 [b'From: "a@office.test" <relay@client.test>']),
            "an open quote": ([b'From: "NAS <a@office.test>'],
                              [b'From: "NAS a@office.test" <relay@client.test>']),
            "two authors": ([b"From: a@office.test, b@office.test"],
                            [b"From: relay@client.test",
                             b"Reply-To: a@office.test, b@office.test"]),
            "Return-Path": ([b"Return-Path: <a@office.test>", b"From: relay@client.test"],
                            [b"From: relay@client.test"]),
            "already fixed": ([b"From: relay@client.test"], [b"From: relay@client.test"])}.items():
        with rig.case(name):
            mail = rig.deliver(rig.relay.port, message(fields))
            rig.equal("the envelope", mail.sender, fixed)
            rig.equal("the fields", [field for field in mail.fields
                                     if field.startswith((b"From", b"To", b"Reply", b"Return"))],
                      expected)
            rig.check("a valid signature", key.verifies(mail.content))
    with rig.case("HTTP"):
        rig.relay.inject(address := rig.recipient())
        rig.check("Reply-To", b"Reply-To: sender@client.test" in rig.arrived(address).fields)
    with rig.case("a stranger"), Client(rig.relay.port, STRANGER) as client:
        rig.has_content(rig.deliver(client))
    told = check_relay(rig, "--from", LOOPBACK, "scan@office.test", "jo@far.test")
    rig.equal("check relay", (told["sent_as"], told["recipients"][0]["targets"][0]["keys"]),
              (fixed, ["client.test/s"]))


def test_maildir(rig: Rig) -> None:
    rig.expect_mail(f"Ann+news@{DOMAIN}", f"ann+own@{DOMAIN}")
    for name in ("ann", "ann+own"):
        (rig.folder / "mail" / name).mkdir(parents=True)
    rig.relay.settings["route"].insert(
        0, {"domains": [DOMAIN], "via": f"maildir:{rig.folder}/mail/{{user}}"})
    start(rig, alias=[{"match": INFO, "to": [ANN], "keep_tag": True},
                      {"match": f"stale@{DOMAIN}", "to": [BOB]}])
    for name, answer in {"Ann+news": ".: 250", "ann+own": ".: 250", "info+own": ".: 250",
                         "bob+news": "RCPT: 550 5.1.1", "stale": "RCPT: 550 5.1.1"}.items():
        with rig.case(name), Client(rig.relay.port, STRANGER) as client:
            rig.begins(client.submit(MESSAGE, f"{name}@{DOMAIN}"), answer)
    rig.wait_until_empty()
    rig.equal("the files", sorted(path.parts[-3] for path in rig.folder.glob("mail/*/new/*")),
              ["ann", "ann+own", "ann+own"])


def test_cluster(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    names, applied = rig.folder / "names", rig.folder / "applied.toml"
    applied.write_text(toml({"alias": [{"file": "names", "domains": [DOMAIN]}]}))
    leader = rig.leader()
    for text, words in {"a: b@example.test\nb: a@example.test\n": "names:1: aliases loop",
                        "*: b@example.test\n": "names:1: the line is no alias; write it like *@",
                        "@a.test b@a.test\n": "names:1: the line is no alias; write it like *@",
                        f"a: :include:{applied}\n": "names:1: a file that a command"}.items():
        names.write_text(text)
        ended = leader.run("config", "apply", str(applied), "--yes")
        rig.check(f"78 with {words}", ended.returncode == 78 and words in ended.stderr, ended)
    names.write_text(f"info: {ANN}\n")
    leader.command("config", "apply", str(applied), "--yes")
    names.unlink()
    for relay in rig.relays:
        relay.send(INFO)
    received(rig, {ANN: 3})
    for relay in rig.relays:
        wait_for("three deliveries",
                 lambda node=relay: len(node.events(to=INFO, event="delivered")) == 3)
    told = check_relay(rig, SENDER, INFO)["recipients"][0]["targets"]
    rig.equal("check relay", [(t["address"], t["aliases"]) for t in told], [(ANN, ["names:1"])])
    applied.write_text(toml({"alias": [
        {"match": INFO, "to": ["jo@far.test"], "allow_outside": True}]}))
    ended = leader.run("config", "apply", str(applied), "--dry-run")
    rig.check("that it opens relaying", "to outside domains" in ended.stdout + ended.stderr, ended)


@pytest.mark.measurement
def test_cost(rig: Rig) -> None:
    """CPU for a message, and for the check of the settings, by the number of aliases."""
    rig.expect_mail(f"n7@{DOMAIN}", f"m7@{DOMAIN}")
    messages, names = 5_000, rig.folder / "names"
    rig.host.keeps_records = False
    rig.start()
    for count in (0, 10, 100_000):
        names.write_text("".join(f"n{n}: m{n}@{DOMAIN}\n" for n in range(count)))
        rig.relay.settings["alias"] = [{"file": str(names), "domains": [DOMAIN]}]
        rig.relay.reload()
        began = time.monotonic()
        run(rig.folder, rig.program, "check", "config", "--config", str(rig.relay.path))
        seconds, before = time.monotonic() - began, rig.relay.cpu_seconds()
        with Client(rig.relay.port) as client:
            for _ in range(messages):
                rig.accepted(client.submit(MESSAGE, f"n7@{DOMAIN}"))
        rig.wait_until_empty()
        spent = (rig.relay.cpu_seconds() - before) / messages
        status = Path(f"/proc/{rig.relay.daemon.process.pid}/status").read_text()
        memory = status.split("VmRSS:")[1].split("\n")[0].strip()
        rig.figures.append(f"{count:7} aliases: {spent * 1e6:.0f} µs a message, "
                           f"checked in {seconds:.2f} s, {memory}")
