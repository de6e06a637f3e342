"""Deferred mail is tried again and given up, with reports that other programs understand."""

import email
import email.policy
import itertools

from flufl.bounce import all_failures

from kit.messages import MESSAGE, SENDER
from kit.next_host import Mail, Session
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

FULL, GONE, UNKNOWN = "full@far.test", "gone@far.test", "550 5.1.1 No such user"


def read(report: Mail) -> dict[str, object]:
    """What Python's parser and flufl.bounce see in a report about one recipient."""
    message = email.message_from_bytes(report.content, policy=email.policy.default)
    temporary, permanent = all_failures(email.message_from_bytes(report.content))
    groups = message.get_payload(1).get_payload()
    return {name: value for part in (message, *groups) for name, value in part.items()} | {
        "envelope": (report.sender, report.recipients),
        "type": (message.get_content_type(), message.get_param("report-type")),
        "parts": [part.get_content_type() for part in message.iter_parts()],
        "defects": [defect for part in message.walk() for defect in part.defects],
        "temporary": temporary, "permanent": permanent, "original": str(message.get_payload(2))}


def only_report(rig: Rig, expected: dict[str, object]) -> dict[str, object]:
    found = read(rig.arrived(SENDER))
    for name, value in ({"envelope": ("", [SENDER]), "defects": []} | expected).items():
        rig.equal(name, found.get(name), value)
    rig.wait_until_empty()
    rig.equal("reports", sum(not mail.sender for mail in rig.host.arrivals), 1)
    return found


def send(rig: Rig, *commands: str) -> None:
    with Client(rig.relay.port) as client:
        client.hello()
        for command in commands:
            client.say(command).must_be(250)
        rig.accepted(client.content(MESSAGE))


def test_schedule(rig: Rig) -> None:
    def refuse(stage: str, session: Session) -> str | None:
        if stage == "rcpt" and session.recipient == FULL and len(attempts(FULL, stage)) < 4:
            return "452 4.2.2 Mailbox full"
        if stage == "dot" and session.recipients == [later] and len(attempts(later, stage)) < 2:
            return "451 4.3.0 Try later"
        return None

    def attempts(to: str, stage: str) -> list[float]:
        return [one.time for one in rig.host.events if (one.stage, *one.recipients) == (stage, to)]

    later, rig.host.script = rig.recipient(), refuse
    rig.relay.settings["delivery"]["retry"] = ["1s", "2s", "3s"]
    rig.start()
    for to in FULL, later:
        rig.relay.send(to)
    rig.host.wait_for([FULL, later])
    rig.equal("attempts after refusals of the content", len(attempts(later, "dot")), 3)
    pauses = [second - first for first, second in itertools.pairwise(attempts(FULL, "rcpt"))]
    # A pause varies by a tenth, and a busy machine lengthens it. The last one repeats.
    for pause, wanted in zip(pauses, (1, 2, 3, 3), strict=True):
        rig.check(f"a pause of {wanted} s", wanted * 0.9 - 0.05 <= pause < wanted * 1.1 + 2, pause)


def test_refusal_after_a_crash(rig: Rig) -> None:
    node = rig.relay
    rig.host.replies[GONE] = "450 4.2.0 Not now"
    rig.start()
    send(rig, f"MAIL FROM:<{SENDER}> RET=HDRS ENVID=env+2B1",
         f"RCPT TO:<{GONE}> ORCPT=rfc822;gone+40far.test")
    rig.contains("the deferral", node.deferral(GONE), "4.2.0")
    node.kill()
    rig.host.replies[GONE] = UNKNOWN
    node.start()
    wait_for("the report", lambda: node.retry() or rig.host.arrivals)
    found = only_report(rig, {
        "type": ("multipart/report", "delivery-status"), "Auto-Submitted": "auto-replied",
        "permanent": {GONE.encode()}, "temporary": set(), "Action": "failed", "Status": "5.1.1",
        "Final-Recipient": f"rfc822; {GONE}", "Original-Recipient": f"rfc822; {GONE}",
        "Diagnostic-Code": f"smtp; {UNKNOWN}", "Original-Envelope-Id": "env+1",
        "Reporting-MTA": "dns; relay.test"})
    rig.contains("the returned header", found["original"], "X-Tag: one")


def test_expiry_is_reported_except_to_the_null_sender(rig: Rig) -> None:
    rig.relay.settings["delivery"] |= {"retry": ["1s"], "expire": "3s"}
    rig.host.replies[FULL] = "452 4.2.2 Mailbox full"
    rig.start()
    for sender in SENDER, "":
        rig.relay.send(FULL, sender=sender)
    status = only_report(rig, {"permanent": {FULL.encode()}})["Status"]
    rig.check("a status of class 4", status.startswith("4."), status)


def test_notify(rig: Rig) -> None:
    rig.host.replies[GONE] = UNKNOWN
    rig.start()
    send(rig, f"MAIL FROM:<{SENDER}> RET=FULL", "RCPT TO:<ann@far.test> NOTIFY=SUCCESS,FAILURE",
         f"RCPT TO:<{GONE}> NOTIFY=NEVER")
    rig.arrived("ann@far.test")
    # The host lacks DSN, so it will not report. RET=FULL is only for failures (RFC 3461 §4.3).
    only_report(rig, {"Action": "relayed", "parts": [
        "text/plain", "message/delivery-status", "text/rfc822-headers"]})


def test_a_host_that_refuses_long_lines_takes_the_report(rig: Rig) -> None:
    def as_exim(_: str, session: Session) -> str | None:
        is_long = any(len(line) > 998 for line in session.content.splitlines())
        return "550 message has lines too long" if is_long else None

    rig.host.script, rig.host.extensions = as_exim, ()
    rig.start()
    # The signature keeps the node from repairing the line.
    rig.relay.send("ann@far.test", header="DKIM-Signature: v=1\r\nSubject: lang", body="süß " * 600)
    only_report(rig, {"Subject": "Undeliverable: lang",
                      "Diagnostic-Code": "smtp; 550 message has lines too long"})
    content = rig.arrived(SENDER).content
    rig.check("only ASCII", content.isascii())
    rig.contains("the report", content, "s=C3=BC=C3=9F s=C3=BC=C3=9F")
