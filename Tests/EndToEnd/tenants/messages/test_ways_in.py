"""The same mail means the same by SMTP, sendmail, HTTP and SES's API."""

import json
import os
import subprocess
from email import message_from_bytes, policy
from email.message import EmailMessage
from urllib.parse import urlencode

from kit.http_client import request
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for
from tenants.ses.ses_rig import APP, SESRig, simple

TAGS = {"order": "4711", "city": "Köln, Süd", "first": ""}
META = {"buyer": "Zoë", "items": list(range(40))}
OWN = {"Posthouse-Tags": 'order=4711, city="Köln, Süd", first', "Posthouse-List": "news.weekly",
       "Posthouse-Meta": json.dumps(META, ensure_ascii=False)}
AMAZONS = {"X-SES-MESSAGE-TAGS": OWN["Posthouse-Tags"], "X-SES-CONFIGURATION-SET": "any",
           "X-SES-LIST-MANAGEMENT-OPTIONS": "news; topic=weekly",
           "Posthouse-Meta": OWN["Posthouse-Meta"]}
GONE = "gone@far.test"


def written(fields, text="Hello.", encoding=None):
    """As a mail library writes it: folded, and with encoded words."""
    message = EmailMessage(policy.SMTP)
    for name, value in ({"From": APP, "Subject": "Hello"} | fields).items():
        message[name] = value
    message.set_content(text, cte=encoding)
    return bytes(message)


def signed_in(rig, port):
    client = Client(port)
    client.sign_in(rig.sender["id"], rig.sender["secret"])
    return client


def post(rig, body, query="", **fields):
    return request(rig.relay.api, "/v1/messages" + query, body,
                   {"Authorization": f"Bearer {rig.sender['token']}"} | fields)


def post_whole(rig, content, *to, **more):
    return post(rig, content, "?" + urlencode({"from": APP, "to": to} | more, doseq=True),
                **{"Content-Type": "message/rfc822"})


def test_same_events(rig: SESRig) -> None:
    node, drop = rig.relay, rig.folder / "drop"
    drop.mkdir()
    drop.chmod(0o3777)
    port = node.add_submission()
    node.settings["relay"]["drop_folder"] = str(drop)
    node.settings["suppression"] = {"enabled": True}
    node.settings["account"] = [{"name": "cron", "networks": ["127.0.0.1"],
                                 "ways_in": ["sendmail"], "suppressed": "skip"}]
    rig.open_shop()
    node.command("account", "update", "shop", "--suppressed", "skip")
    node.command("suppress", "add", GONE)
    v1, v2, session = rig.client("ses"), rig.client("sesv2"), signed_in(rig, port)
    parts = {"from": APP, "subject": "Hello", "text": "Hello."}
    ways = {
        "SMTP": lambda to: session.submit(written(OWN), *to, sender=APP).must_be(250),
        "SMTP as for SES": lambda to: session.submit(
            written(AMAZONS), *to, sender=APP).must_be(250),
        "sendmail": lambda to: subprocess.run(
            [rig.program, "sendmail", "-f", APP, *to], input=written(OWN), check=True,
            env=os.environ | {"POSTHOUSE_DROP_FOLDER": str(drop)}, timeout=PATIENCE_SECONDS),
        "HTTP with members": lambda to: post(rig, parts | {
            "to": to, "tags": TAGS | {"order": 4711}, "meta": META, "list": "news.weekly"}).id,
        "HTTP with headers": lambda to: post(rig, parts | {"to": to, "headers": AMAZONS}).id,
        "HTTP with a message": lambda to: post_whole(rig, written(OWN), *to).id,
        "SES 1": lambda to: v1.send_raw_email(
            RawMessage={"Data": written(AMAZONS)}, Destinations=to),
        "SES 2": lambda to: v2.send_email(
            Destination={"ToAddresses": to}, FromEmailAddress=APP, Content={"Simple": {
                **simple("")["Content"]["Simple"],
                "Headers": [{"Name": name, "Value": value} for name, value in OWN.items()]}})}
    for name, send in ways.items():
        with rig.case(name):
            send([GONE, to := rig.recipient()])
            rig.equal("our fields at the reader's", [
                field for field in rig.arrived(to).fields
                if field.lower().startswith((b"x-ses-", b"posthouse-"))], [])
            last = wait_for("the delivery", lambda to=to: [
                event for event in node.events(event="delivered") if event["to"] == to])[0]
            events = node.events(id=last["id"])
            rig.equal("the events", [(event["event"], event["to"]) for event in events], [
                ("accepted", GONE), ("accepted", to), ("suppressed", GONE), ("delivered", to)])
            for event in events:
                rig.equal("what they say",
                          [event[member] for member in ("from", "tags", "meta", "list", "stream")],
                          [APP, TAGS, META, "news.weekly", "bulk"])
    with rig.case("the session's next message, after the entry has gone"):
        node.command("suppress", "remove", GONE)
        rig.accepted(session.submit(written({}), GONE, sender=APP))
        rig.arrived(GONE)
    session.close()
    with rig.case("a client without a key may write to Amazon"):
        mail = rig.deliver(node.port, written(AMAZONS | {"List-Id": "<a.test>"},
                                              "{{amazonSESUnsubscribeUrl}}"))
        rig.equal("its fields", sum(field.startswith(b"X-SES-") for field in mail.fields), 3)


def test_refusals(rig: SESRig) -> None:
    port = rig.relay.add_submission()
    rig.open_shop()
    v2, link = rig.client("sesv2"), "x" * 60 + '<a href="{{amazonSESUnsubscribeUrl}}">'
    bad = [(written({name: value}), name) for name, value in (
        ("Posthouse-Tags", "a=1, a=2"), ("Posthouse-Tags", "=1"), ("Posthouse-Meta", "[1]"),
        ("Posthouse-Meta", "{"), ("X-SES-LIST-MANAGEMENT-OPTIONS", "topic=a"))]
    bad += [(written(fields, link, encoding), "amazonSESUnsubscribeUrl") for fields, encoding in (
        (AMAZONS, "7bit"), (OWN, "quoted-printable"), ({"List-Id": "<a.test>"}, "base64"))]
    with signed_in(rig, port) as session:
        for content, words in bad:
            reply = session.submit(content, GONE, sender=APP)
            rig.check(f"554 with {words}", reply.code == 554 and words in reply.text, reply)
            rig.refused(post_whole(rig, content, GONE), 400, words)
            rig.fails("400 BadRequestException", words, v2.send_email,
                      **simple(GONE, Content={"Raw": {"Data": content}}))
        with rig.case("a password reset with the newsletter's footer"):
            rig.accepted(session.submit(written({}, link), to := rig.recipient(), sender=APP))
            rig.arrived(to)
        with rig.case("many suppressed recipients do not end the session"):
            rig.relay.command("suppress", "add", GONE, "--account", "shop")
            session.offer(to := rig.recipient(), sender=APP).must_be(250)
            rig.equal("replies", {session.say(f"RCPT TO:<{GONE}>").code for _ in range(25)}, {550})
            rig.accepted(session.content(written({})))
            rig.arrived(to)


def test_as_applications_write(rig: SESRig) -> None:
    rig.open_shop()
    for name in ("Café @ Shop.io", "Jörg (jo@home.example) via Shop"):
        to = rig.recipient()
        answer = post(rig, {"from": f"{name} <{APP}> ", "to": to, "cc": to.upper(),
                            "subject": "Hello\n", "text": "Hi."})
        rig.equal("the recipients", [entry["to"] for entry in answer.json["messages"]], [to])
        message = message_from_bytes(rig.arrived(to).content, policy=policy.default)
        [author] = message["From"].addresses
        rig.equal("author and subject", (author.display_name, author.addr_spec, message["Subject"]),
                  (name, APP, "Hello"))
    for name in ("=?utf-8?q?jo=40home.example?=", '=?utf-8?q?=22?= "jo@home.example"'):
        rig.refused(post_whole(rig, f"From: {name} <{APP}>\r\n\r\nHi.\r\n".encode(), GONE),
                    403, "leave out the @")
    parts = {"from": APP, "to": (to := rig.recipient()), "text": "Hi."}
    first, again, other = (
        post(rig, parts | {"meta": {"in": values}, "tags": values}, **{"Idempotency-Key": "k"})
        for values in ({"b": 1, "a": 2}, {"a": 2, "b": 1}, {"a": 1, "b": 2}))
    rig.equal("another order, and other values", (again.id, other.status), (first.id, 409))
    rig.arrived(to)
