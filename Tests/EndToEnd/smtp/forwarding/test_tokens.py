"""Which forwarded mail gets a token, what its holder can do, and whose results are removed."""

import pytest

from kit.messages import DOMAIN
from kit.node import toml
from kit.system import run, wait_for
from smtp.forwarding.forwarding_rig import MAILBOX, OWN, RETURN, ForwardingRig, letter
from tenants.reports.report_rig import bounce, complaint

JO = "jo@none-example.org"
ALIAS, TARGET = f"ann@{OWN}", f"ann@{MAILBOX}"


@pytest.mark.parametrize("has_history", [True, False])
def test_late_bounce(rig: ForwardingRig, has_history: bool) -> None:
    rig.relay.settings["history"] = {"enabled": has_history}
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    rig.accepted(rig.receive(letter(JO, ALIAS), JO, ALIAS))
    mail = rig.arrived(TARGET)
    rig.wait_until_empty()
    rig.relay.restart()
    token = mail.sender
    away = letter(TARGET, token, "Auto-Submitted: auto-replied")
    for content in (away, letter(TARGET, token), complaint(mail), bounce(mail, "delayed", "4.2.2")):
        rig.accepted(rig.receive(content, "", token))
    rig.wait_until_empty()
    rig.equal("mail for the sender without a failure", rig.host.copies[JO], 0)
    for status in ("5.1.1", "5.2.2"):
        content = bounce(mail, status=status, reply=f"550 {status} No {TARGET}; buy watches",
                         returned=b"" if has_history else None)
        rig.accepted(rig.receive(content, "", token))
    rig.begins(rig.receive(away, "", token[:5] + token[6:]), "RCPT: 550 5.1.1")
    report = rig.arrived(JO)
    rig.wait_until_empty()
    rig.equal("reports", (rig.host.copies[JO], report.sender), (1, ""))
    for words in (f"Final-Recipient: rfc822; {ALIAS}", "Status: 5.1.1"):
        rig.check(f"{words} in the report", words.encode() in report.content, report.content)
    for words in (MAILBOX, "far.test", "watches", "Minutes", "mail.example.net ("):
        rig.check(f"no {words} in the report", words.encode() not in report.content)
    rig.check("a signed report", rig.key.verifies(report.content))
    rig.check("no suppression", MAILBOX not in rig.relay.command("suppress", "list"))
    rig.host.script = lambda *_: None
    rig.relay.send(TARGET, header=f"From: {JO}\r\nPosthouse-Stream: bulk", sender=JO)
    wait_for("own bulk mail for the target", lambda: rig.host.copies[TARGET] == 2)
    if has_history:
        rig.check("the Message-ID", b"<ann@mail.example.net>" in report.content)
        for kind in ("late_bounce", "complained"):
            rig.check(f"{kind} is incoming", rig.relay.wait_for_event(event=kind)["incoming"])


def test_who_gets_a_token(rig: ForwardingRig) -> None:
    """Without a filter, nothing proves an author, whatever results the message brings."""
    rig.host.script = lambda *_: None
    rig.start()
    claim = f"Authentication-Results: other.test; dmarc=pass header.from={OWN}"
    for number, (author, sender, has_token) in enumerate([
            ("jo@example.net", JO, True), (f'"{ALIAS}" <{JO}>', JO, True), (JO, "", False),
            (f"boss@{OWN}", JO, False), (f"forwarded@{RETURN}", JO, False),
            (f"boss@{OWN} <{JO}>", JO, False), (f"{JO}\r\nFrom: boss@{OWN}", JO, False)]):
        with rig.case(author):
            content = letter(author, ALIAS, claim)
            rig.accepted(rig.receive(content, sender, f"m{number}@{OWN}"))
            mail = rig.arrived(f"m{number}@{MAILBOX}")
            rig.equal("a token", mail.sender != sender, has_token)
            rig.check("the same message", mail.content.endswith(content))
            rig.check("no signature", b"DKIM-Signature" not in mail.content)
    rig.relay.send(ALIAS, sender=JO)
    rig.equal("the sender of an own client", rig.arrived(TARGET).sender, JO)


def test_restore(rig: ForwardingRig) -> None:
    """A backup leaves out the delivered recipient, so the outside target gets another position."""
    node, inside, backup = rig.relay, rig.recipient(DOMAIN), str(rig.folder / "backup")
    rig.host.script = lambda stage, session: (
        "451 4.2.0 Later" if stage == "dot" and TARGET in session.recipients else None)
    rig.start()
    rig.accepted(rig.receive(letter(JO, ALIAS), JO, ALIAS, inside))
    rig.arrived(inside)
    node.wait_for_event(event="delivered", to=inside)
    node.command("backup", "save", backup)
    node.stop()
    node.settings["node"]["data"] = str(rig.folder / "restored")
    node.path.write_text(toml(node.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    rig.host.script = lambda *_: None
    node.start()
    node.command("queue", "release", "--all", "--yes")
    # The backup may have been made after the target's deferral.
    node.retry()
    rig.equal("the sender's domain", rig.arrived(TARGET).sender.rpartition("@")[2], RETURN)


def test_results_of_a_dead_node(rig: ForwardingRig) -> None:
    rig.cluster()
    rig.start()
    names = [f"{name}.{OWN}" for name in "abcd"]

    def kept() -> list[str]:
        to = rig.recipient(DOMAIN)
        fields = [f"Authentication-Results: {name}; dmarc=pass" for name in names]
        rig.accepted(rig.receive(letter(JO, to, *fields), JO, to))
        return [name for name in names if f"Results: {name}".encode() in rig.arrived(to).content]

    wait_for("all names", lambda: kept() == names[3:])
    rig.wait_until_empty()
    rig.relays[2].kill()
    rig.relay.restart()
    wait_for("the dead node's name after a restart", lambda: kept() == names[3:])


def test_smart_host_of_one_domain(rig: ForwardingRig) -> None:
    settings = rig.relay.settings
    settings["route"][0]["domains"].append("routed.test")
    settings["alias"] = [
        {"match": ALIAS, "to": ["ann@routed.test"], "allow_outside": True},
        {"match": f"bob@{OWN}", "to": ["bob@routed.test"]}]
    rig.start()
    rig.accepted(rig.receive(letter(JO, ALIAS), JO, ALIAS, f"bob@{OWN}"))
    rig.equal("the domain", rig.arrived("ann@routed.test").sender.partition("@")[2], RETURN)
    rig.equal("the sender inside", rig.arrived("bob@routed.test").sender, JO)
