"""Mail goes into a Maildir or to LMTP, and a sender who asked is told (RFC 3464 §2.3.3)."""

from kit.messages import MESSAGE, SENDER
from kit.node import toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for


def test_maildir_from_an_added_file(rig: Rig) -> None:
    def inbox(user: str) -> str:
        return "".join(path.read_bytes().decode() for path in mail.glob(f"{user}/new/*"))

    node, mail = rig.relay, rig.folder / "mail"
    node.path = rig.folder / "posthouse.toml"
    del node.settings["route"]
    rig.expect_mail("ann@shop.test", "bob@shop.test")
    rig.start()
    (mail / "ann/new").mkdir(parents=True)
    (rig.folder / "posthouse.d").mkdir()
    (rig.folder / "posthouse.d/shop.toml").write_text(toml({
        "relay": {"remove": ["X-Originating-IP"]},
        "route": [{"domains": ["shop.test"], "via": f"maildir:{mail}/{{user}}"}]}))
    node.reload()
    with Client(node.port) as client:
        client.envelope([], "ann@shop.test").must_be(250)
        for user in "bob", '".."', "ann/new":
            rig.begins(client.say(f"RCPT TO:<{user}@shop.test>"), "RCPT: 550")
        (mail / "bob").mkdir()
        rig.accepted(client.say("RCPT TO:<bob@shop.test> NOTIFY=SUCCESS"))
        rig.accepted(client.content(b"X-Originating-IP: [192.0.2.9]\r\n\r\nHi.\r\n"))
    wait_for("the report", lambda: "\nAction: delivered\n" in inbox("ann"))
    text = inbox("bob")
    rig.check("the envelope in front, and no removed field",
              text.startswith("Return-Path: <ann@shop.test>\nDelivered-To: bob@shop.test\n")
              and text.endswith("\n\nHi.\n") and "192.0.2.9" not in text, text)


def test_lmtp_reports_success_only_on_request(rig: Rig) -> None:
    """test_dovecot in test_routes.py has a real server."""
    rig.relay.settings["route"][0]["via"] = f"lmtp://{LOOPBACK}:{rig.host.port}"
    rig.start()
    with Client(rig.relay.port) as client:
        rig.deliver(client, b"Subject: Quiet\r\n\r\nHello.\r\n")
        client.offer().must_be(250)
        client.say("RCPT TO:<box@far.test> NOTIFY=SUCCESS").must_be(250)
        rig.accepted(client.content(MESSAGE))
    rig.equal("parameters", rig.arrived("box@far.test").session.parameters["box@far.test"], "")
    report = rig.arrived(SENDER)
    rig.contains("the report", report.content, "\r\nAction: delivered\r\n", "\r\nStatus: 2.0.0\r\n",
                 "\r\nFinal-Recipient: rfc822; box@far.test\r\n", "<1@client.test>")
    rig.wait_until_empty()
    rig.equal("its sender, and all mail", (report.sender, len(rig.host.arrivals)), ("", 3))
