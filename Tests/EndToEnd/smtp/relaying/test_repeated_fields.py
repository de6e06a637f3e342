"""A header that large providers would refuse is repaired, unless that would choose an author."""

from kit.messages import SENDER, message
from kit.rig import Rig
from kit.smtp_client import Client, Reply

FLAWED = [
    b'From: "Scanner" <>',
    b"To: a@far.test",
    b"Subject: First",
    b"Message-ID: <1@client.test>",
    b"MIME-Version: 1.0",
    b"To: b@far.test",
    b"Subject: Second",
    b"Message-ID: <2@client.test>",
    b"MIME-Version: 1.0",
]


def test_repairs(rig: Rig) -> None:
    rig.start()
    node, content = rig.relay, message(FLAWED)
    node.command("send", "-f", SENDER, by_command := rig.recipient(), content=content.decode())
    by_http = rig.recipient()
    node.request("/v1/messages", {"from": SENDER, "to": [by_http], "message": content.decode()})
    for mail in rig.deliver(node.port, content), rig.arrived(by_command), rig.arrived(by_http):
        rig.equal("From", mail.values("From"), [f"Scanner <{SENDER}>"])
        rig.equal("To", [to.split() for to in mail.values("To")], [["a@far.test,", "b@far.test"]])
        kept = [mail.values(name) for name in ("Subject", "Message-ID", "MIME-Version")]
        rig.equal("the first fields", kept, [["First"], ["<1@client.test>"], ["1.0"]])
    node.wait_for_log('"repaired":"repeated field, From without an address"')
    for fields in (
        [b"DKIM-Signature: v=1", *FLAWED],
        [b"From: a@client.test", b"From: b@client.test"],
    ):
        content = message(fields)
        rig.check("no change", rig.deliver(node.port, content).content.endswith(content), fields)
    node.wait_for_log('"unrepaired":"repeated field: a repair would change its meaning"')


def test_an_account_gains_no_author(rig: Rig) -> None:
    rig.relay.add_api()
    port = rig.relay.add_submission()
    rig.start()
    shop, own = rig.customer("shop"), "app@shop.test"

    def submit(sender: str, header: str, to: str) -> Reply:
        with Client(port) as client:
            client.sign_in(shop.id, shop.secret)
            return client.submit(f"{header}\r\n\r\nHi.\r\n".encode(), to, sender=sender)

    rig.accepted(submit(own, "From: Order Desk", to := rig.recipient()))
    rig.equal("From", rig.arrived(to).values("From"), [f"Order Desk <{own}>"])
    for sender, header in (("", "From: Order Desk"), (own, f"From: {own}\r\nFrom: a@bank.test")):
        rig.begins(submit(sender, header, rig.recipient()), ".: 550 5.7.1")
