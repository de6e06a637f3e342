"""No report tells an account where an alias leads."""

import email

from kit.messages import PASSWORD, USER
from kit.smtp_client import Client
from kit.system import wait_for
from tenants.api.api_rig import APIRig
from tenants.reports.report_rig import ReportRig, bounce

SENDER = "app@shop.test"
REPLIES = {"gone": "550 5.1.1 <{}> is unknown", "busy": "451 4.2.0 <{}> is busy"}


def start(rig: APIRig) -> int:
    """Returns the port for submission."""
    node = rig.relay
    node.settings["alias"] = [{"match": f"{name}@alias.test", "to": [f"private-{name}@far.test"]}
                              for name in ("ok", *REPLIES)]
    node.settings["delivery"] |= {"delay_notice": "1s", "retry": ["1s"]}
    node.settings["account"] = [{"name": "filed", "users": [USER]}]
    for name, reply in REPLIES.items():
        for to in (f"private-{name}@far.test", f"{name}@far.test"):
            rig.host.replies[to] = reply.format(to)
    rig.expect_mail(SENDER, "private-ok@far.test")
    port = node.add_submission()
    rig.start()
    return port


def report(rig: APIRig, port: int, login: tuple[str, str] | None, to: str, options: str) -> str:
    """Sends a message, and returns the report about it."""
    def reports() -> list[bytes]:
        return [mail.content for mail in list(rig.host.arrivals) if SENDER in mail.recipients]

    count = len(reports())
    with Client(port) as client:
        if login:
            client.sign_in(*login)
        else:
            client.hello()
        client.say(f"MAIL FROM:<{SENDER}>").must_be(250)
        client.say(f"RCPT TO:<{to}> {options}").must_be(250)
        client.content(f"From: {SENDER}\r\nSubject: Hi\r\n\r\nHi.\r\n".encode()).must_be(250)
    return str(email.message_from_bytes(wait_for("the report", lambda: reports()[count:])[0]))


def test_own_reports(rig: APIRig) -> None:
    port = start(rig)
    shop = rig.customer("shop")
    for login in ((shop.id, shop.secret), (USER, PASSWORD)):
        for name, options, action in (
                ("ok", "NOTIFY=SUCCESS", "relayed"), ("gone", "NOTIFY=FAILURE", "failed"),
                ("busy", "NOTIFY=DELAY", "delayed"),
                ("ok", "NOTIFY=SUCCESS ORCPT=rfc822;other@shop.test", "relayed")):
            text = report(rig, port, login, f"{name}@alias.test", options)
            rig.check(f"only the alias for {login[0]} with {options}",
                      f"Final-Recipient: rfc822; {name}@alias.test" in text
                      and f"Action: {action}" in text
                      and not any(word in text for word in ("private", "Remote-MTA")), text)
        text = report(rig, port, login, "gone@far.test", "ORCPT=rfc822;other@shop.test")
        rig.check("the reply for a named recipient", "<gone@far.test> is unknown" in text, text)
    text = report(rig, rig.relay.port, None, "gone@alias.test", "NOTIFY=FAILURE")
    rig.check("the target for the operator", "<private-gone@far.test> is unknown" in text, text)


def test_next_host_with_dsn(rig: APIRig) -> None:
    """The next host's report of success would name the target, so the relay makes that report."""
    rig.host.extensions = ("8BITMIME", "DSN")
    port = start(rig)
    text = report(rig, port, (USER, PASSWORD), "ok@alias.test", "NOTIFY=SUCCESS,DELAY,FAILURE")
    rig.check("the relay's report", "Action: relayed" in text and "private" not in text, text)
    rig.equal("what the next host is asked for",
              rig.host.mail_for("private-ok@far.test").session.parameters["private-ok@far.test"],
              "NOTIFY=FAILURE ORCPT=rfc822;ok@alias.test")


def test_late_bounce_for_static_account(rig: ReportRig) -> None:
    node, sender = rig.relay, "app@shop.example.com"
    node.settings["alias"] = [{"match": "jo@alias.test", "to": ["private@far.test"]}]
    node.settings["account"] = [{"name": "filed", "users": [USER], "replace_sender": True}]
    port = node.add_submission()
    rig.start()
    with Client(port) as client:
        client.sign_in()
        rig.accepted(client.submit(f"From: {sender}\r\n\r\nHi.\r\n".encode(), "jo@alias.test",
                                   sender=sender))
    mail = rig.host.mail_for("private@far.test")
    rig.accepted(rig.bring(bounce(mail), mail.sender))
    text = rig.host.mail_for(sender).content.decode()
    rig.check("only the alias", "Final-Recipient: rfc822; jo@alias.test" in text
              and "far.test" not in text, text)
