"""Bad addresses, bad reports, floods, and the reports that are kept for a person."""

import base64
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.messages import STRANGER, long_text
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for
from tenants.reports.report_rig import (
    COMPLAINTS, DOMAIN, ReportRig, bounce, complaint, entries, letter)

CONFIRMATION = "\r\n".join([
    "Subject: =?utf-8?Q?Best=C3=A4tigen?=", "Content-Type: multipart/mixed; boundary=b", "",
    "--b", "Content-Transfer-Encoding: base64", "",
    base64.b64encode(b"Code 123456 \x1b[2J").decode(),
    "--b", "Content-Type: text/html", "Content-Transfer-Encoding: quoted-printable", "",
    "https://far.test/?a=3D1&=", "b=3D2",
    "--b", "Content-Type: image/png", "Content-Transfer-Encoding: base64", "", "iVBORw0KGgo=",
    "--b--", ""]).encode()


def test_addresses(rig: ReportRig) -> None:
    rig.start()
    shop = rig.customer("shop")
    mail, other = rig.sent(shop), rig.sent(shop)
    token = mail.sender.partition("@")[0]
    changed = token[:9] + ("b" if token[9] == "a" else "a") + token[10:]
    for source in (STRANGER, LOOPBACK):
        for local in (token[:-1], token[:20], f"{token}a", changed, "b", "jo"):
            with rig.case(f"{local} from {source}"):
                rig.begins(rig.bring(bounce(mail), f"{local}@{DOMAIN}", source=source),
                           "RCPT: 550 5.1.1")
    rig.begins(rig.bring(bounce(mail), f"{token}@far.test"), "RCPT: 5")
    for first, second in ((mail.sender, other.sender), (mail.sender, "jo@example.test"),
                          ("postmaster", mail.sender), (COMPLAINTS, f"postmaster@{DOMAIN}")):
        with rig.case(f"{first} and {second}"), Client(rig.relay.port, STRANGER) as client:
            rig.accepted(client.envelope([first], ""))
            rig.begins(client.say(f"RCPT TO:<{second}>"), "RCPT: 452")
    rig.equal("events so far", rig.late(mail), [])
    with rig.case("capitals"):
        rig.accepted(rig.bring(bounce(mail), mail.sender.upper()))
        rig.equal("events", len(rig.late(mail)), 1)
    with rig.case("a trusted client, and its next message"), Client(rig.relay.port) as client:
        rig.accepted(client.submit(bounce(other), other.sender, sender="daemon@client.test"))
        rig.equal("events", len(rig.late(other)), 1)
        rig.accepted(client.submit(letter("Hi."), "next@far.test"))
        rig.arrived("next@far.test")
        rig.equal("the senders", [one.sender for one in rig.passed_on(shop)], ["", ""])
    with rig.case("the postmaster"):
        for local in ("Postmaster", "abuse"):
            rig.accepted(rig.bring(letter("Your code is 7."), f"{local}@{DOMAIN}"))
        wait_for("two mails", lambda: len(rig.mail_to("postmaster@client.test")) == 2)
        rig.expect_mail("postmaster@client.test")
    with rig.case("expired"):
        rig.relay.settings["feedback"]["token_lifetime"] = "1s"
        rig.relay.reload()
        wait_for("the refusal", lambda: "expired" in str(rig.bring(bounce(mail), mail.sender)))


def test_contents(rig: ReportRig) -> None:
    rig.start()
    shop = rig.customer("shop")
    with rig.case("just below 50 MB"):
        mail = rig.sent(shop)
        large = bounce(mail, returned=mail.content + long_text("x", 49_000_000))
        rig.accepted(rig.bring(large, mail.sender))
        rig.equal("events", len(rig.late(mail)), 1)
        rig.check("all of it passed on", rig.passed_on(shop)[0].content.endswith(large))
        rig.accepted(rig.bring(letter("") + large, COMPLAINTS))
        rig.begins(rig.bring(large + long_text("y", 2_000_000), mail.sender), ".: 552")
    nested = b"".join(b"Content-Type: multipart/mixed; boundary=%d\r\n\r\n--%d\r\n" % (n, n)
                      for n in range(1000))
    for name in ("nested", "UTF-16", "empty", "another's bounce"):
        with rig.case(name):
            mail, victim = rig.sent(shop), rig.sent(shop)
            content = {"nested": nested + bounce(mail), "empty": b"",
                       "UTF-16": bounce(mail).decode().encode("utf-16") + b"\r\n",
                       "another's bounce": bounce(victim)}[name]
            rig.check("an answer", rig.bring(content, mail.sender).code in (250, 550, 554))
            rig.equal("the other's events", rig.late(victim), [])
    rig.equal("the last one's class", [one["class"] for one in rig.late(mail)], ["unknown"])
    rig.equal("entries", entries(shop), [])


def test_doubts(rig: ReportRig) -> None:
    rig.start()
    node, shop = rig.relay, rig.customer("shop")
    mail = rig.sent(shop)
    for number in range(6):
        rig.accepted(rig.bring(letter(f"Who are you? \x1b[2J{number}"), mail.sender))
    rig.equal("letters passed on", len(rig.passed_on(shop)), 4)
    rig.accepted(rig.bring(bounce(mail), mail.sender))
    rig.equal("and then a bounce", len(rig.passed_on(shop)), 5)
    (kept,) = rig.kept()
    rig.equal("what is kept", [kept[name] for name in ("cause", "account", "recipient", "client")],
              ["not_a_report", "shop", mail.recipients[0], STRANGER])
    shown = node.command("bounce", "show", kept["id"])
    rig.check("its text, without control characters", "Who are" in shown and "\x1b" not in shown)
    rig.check("a line", kept["id"] in node.command("bounce", "list", "--account", "shop"))
    rig.equal("a mistyped account", node.run("bounce", "list", "--account", "shpo").returncode, 66)
    rig.equal("an account's key", shop.request("/v1/reports").status, 404)
    with rig.case("strangers"), Client(node.port, STRANGER) as client:
        begin, text = time.monotonic(), long_text("z", 40_000).decode()
        codes = [client.submit(letter(f"{n}\r\n{text}"), COMPLAINTS).code for n in (0, *range(130))]
        minutes = 1 + int((time.monotonic() - begin) / 60)
        rig.check("60 in a minute", 61 <= codes.count(250) <= 1 + 60 * minutes, codes.count(250))
        rig.equal("kept", len(rig.kept()), codes.count(250))
        rig.check("the others deferred", set(codes) <= {250, 451})
        rig.accepted(client.submit(complaint(mail), COMPLAINTS))
        stray = node.get(f"/v1/reports/{rig.kept()[0]['id']}")
        wait_for("the read in the audit log", lambda: stray["id"] in node.command("audit"))
        rig.equal("the cause", stray["cause"], "no_token")
        rig.equal("the size", len(base64.b64decode(stray["content"])), 32_768)
    with rig.case("dropping"):
        rig.equal("one", node.ask(f"bounce drop {stray['id']}")["dropped"], 1)
        rig.equal("again", node.run("bounce", "show", stray["id"]).returncode, 66)
        rig.equal("all, unasked", node.run("bounce", "drop", "all").returncode, 77)
        node.restart()
        node.command("account", "delete", "shop", "--yes", "--no-keep-suppressions")
        rig.equal("the accounts", {one["account"] for one in rig.kept()}, {None})
        node.command("bounce", "drop", "all", "--yes")
        rig.equal("left", rig.kept(), [])
    with rig.case("a provider's confirmation"):
        rig.accepted(rig.bring(CONFIRMATION, COMPLAINTS))
        shown = node.command("bounce", "show", rig.kept()[0]["id"])
        for text in ("subject: Bestätigen", "Code 123456 ?[2J", "https://far.test/?a=1&b=2",
                     "content-type: image/png\n\n(no text"):
            rig.check(repr(text), text in shown, shown)


def test_flood(rig: ReportRig, messages: int = 20, repeats: int = 10) -> None:
    """Eight clients bring the same bounces at the same time, again and again."""
    rig.start()
    shop = rig.customer("shop")
    everyone = [rig.recipient("far.test") for _ in range(messages)]
    rig.expect_mail(*everyone)
    for start in range(0, messages, 50):
        rig.post(shop, *everyone[start:start + 50])
    rig.wait_until_empty()
    reports = [(bounce(mail), mail.sender) for mail in rig.host.arrivals]

    def bring(_client: int) -> list[int]:
        codes = []
        for _ in range(repeats):
            with Client(rig.relay.port, STRANGER) as client:
                codes += [client.submit(content, to, sender="").code for content, to in reports]
        return codes

    begin = time.monotonic()
    with ThreadPoolExecutor(8) as pool:
        codes = [code for some in pool.map(bring, range(8)) for code in some]
    rig.figures.append(f"{len(codes) / (time.monotonic() - begin):.0f} reports a second")
    rig.equal("the replies", set(codes), {250})
    rig.equal("events", sorted(one["to"] for one in rig.relay.events(event="late_bounce")),
              sorted(everyone))
    rig.equal("bounces passed on", len(rig.passed_on(shop)), messages)


@pytest.mark.long
def test_million(rig: ReportRig) -> None:
    test_flood(rig, messages=1000, repeats=125)
