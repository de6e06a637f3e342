"""What becomes of each member and field of a message, and how bad ones are refused."""

import json
from typing import Any
from urllib.parse import urlencode

from kit.http_client import request
from kit.node import Table
from tenants.ses.ses_rig import APP, EVERY_BYTE, SHOP, SESRig, files, signed, simple

BOUNCES = f"bounces@{SHOP}"
TEXTS = {"Subject": {"Data": "a+b & ü=100%"}, "Body": {"Html": {"Data": "<p>1 + 1</p>"}}}
MESSAGE_BYTES = 300_000


def accepted(rig: SESRig, answer: Table) -> Table:
    return rig.relay.wait_for_event(event="accepted", id=answer["MessageId"])


def simple_forms(rig: SESRig, v1: Any, v2: Any) -> None:
    to, cc, blind = [rig.recipient() for _ in range(12)], rig.recipient(), rig.recipient()
    answer = v1.send_email(
        Source=f"Jörg <{APP}>", ReturnPath=BOUNCES, ReplyToAddresses=["help@example.org"],
        Destination={"ToAddresses": to, "CcAddresses": [cc], "BccAddresses": [blind]},
        Message=TEXTS, Tags=[{"Name": "order", "Value": "4711"}], ConfigurationSetName="any")
    message = [rig.message(one) for one in (*to, cc, blind)][0]
    rig.equal("the fields", [message[name] for name in ("From", "To", "Cc", "Bcc", "Reply-To")],
              [f"Jörg <{APP}>", ", ".join(to), cc, None, "help@example.org"])
    rig.equal("the texts", (message["Subject"], message.get_content().strip()),
              ("a+b & ü=100%", "<p>1 + 1</p>"))
    rig.equal("the envelope's sender", rig.arrived(cc).sender, BOUNCES)
    rig.equal("the tags", accepted(rig, answer).get("tags"), {"order": "4711"})
    members = simple(one := rig.recipient(), FeedbackForwardingEmailAddress=BOUNCES,
                     ListManagementOptions={"ContactListName": "Readers", "TopicName": "news"})
    members["Content"]["Simple"] |= TEXTS | {
        "Headers": [{"Name": "X-Order", "Value": "4711"}],
        "Attachments": [{"FileName": 'a"b.png', "RawContent": EVERY_BYTE, "ContentId": "logo",
                         "ContentDisposition": "INLINE", "ContentTransferEncoding": "SEVEN_BIT"}]}
    rig.equal("the list", accepted(rig, v2.send_email(**members)).get("list"), "readers.news")
    message = rig.message(one)
    rig.equal("the picture", files(message), {'a"b.png': EVERY_BYTE})
    rig.equal("its fields", [(part["Content-ID"], part.get_content_disposition())
                             for part in message.walk() if part.get_filename()],
              [("<logo>", "inline")])
    rig.equal("field and sender", (message["X-Order"], rig.arrived(one).sender), ("4711", BOUNCES))


def raw_forms(rig: SESRig, v1: Any, v2: Any) -> None:
    to, blind = rig.recipient(), rig.recipient()
    data = (f"Return-Path: <{BOUNCES}>\nFrom: {APP}\nTo: {to}\nBcc:\n {blind}\n"
            "X-SES-MESSAGE-TAGS: a=1,\n b=2\nX-SES-CONFIGURATION-SET: any\n"
            "X-SES-LIST-MANAGEMENT-OPTIONS: readers; topic=news\n\n.\nX-SES-Text: ü").encode()
    event = accepted(rig, v1.send_raw_email(RawMessage={"Data": data}, Destinations=[]))
    rig.equal("tags and list", (event.get("tags"), event.get("list")),
              ({"a": "1", "b": "2"}, "readers.news"))
    rig.equal("the fields that are left", [name for name in rig.message(to) if name.lower()
                                           .startswith(("x-ses-", "bcc", "return-path"))], [])
    mail = rig.arrived(blind)
    rig.equal("sender and body", (mail.sender, mail.body),
              (BOUNCES, ".\r\nX-SES-Text: ü\r\n".encode()))
    answer = v2.send_email(
        Content={"Raw": {"Data": data.replace(to.encode(), b"shown@far.test")}},
        FromEmailAddress=APP, Destination={"ToAddresses": [f"Zoë <{(to := rig.recipient())}>"]},
        ReplyToAddresses=["help@example.org"], EmailTags=[{"Name": "c", "Value": "3"}])
    message = rig.message(to)
    rig.equal("what the members decide",
              (accepted(rig, answer).get("tags"), rig.arrived(to).sender, message["To"],
               message["Reply-To"]), ({"c": "3"}, APP, "shown@far.test", "help@example.org"))


def bad_input(rig: SESRig, v1: Any, v2: Any) -> None:
    to, address, path = rig.recipient(), rig.relay.api, "/v2/email/outbound-emails"
    foreign = {"Raw": {"Data": f"From: a@example.org\r\nTo: {to}\r\n\r\nHello.\r\n"}}
    for members in (simple(to, FromEmailAddress="a@example.org"), simple(to, Content=foreign),
                    simple(to, FeedbackForwardingEmailAddress="a@example.org")):
        rig.fails("400 MessageRejected", "example.org", v2.send_email, **members)
    rig.fails("400 InvalidParameterValue", 'Destination.CcAddresses has "<&"', v1.send_email,
              Source=APP, Destination={"ToAddresses": [to], "CcAddresses": ["<&"]}, Message=TEXTS)
    rig.fails("400 InvalidAction", "ListTemplates", v1.list_templates)
    rig.fails("404 UnknownOperationException", "templates", v2.list_email_templates)
    for change, words in (
            ({"Destination": {}}, "Destination has no address"),
            ({"Destination": {"BccAddresses": ["root"]}}, "Destination.BccAddresses"),
            ({"Content": {"Template": {"TemplateName": "a"}}}, "Content.Template"),
            ({"Content": {"Raw": {"Data": "not base64"}}}, "Content.Raw.Data is not base64"),
            ({"Content": {"Raw": {"Data": ""}}}, "empty"),
            ({"Content": {}}, "Simple or Raw"), ({"Priority": 1}, "Priority"),
            ({"EmailTags": [{"Name": "a"}]}, "EmailTags[0].Value is missing"),
            ({"ListManagementOptions": {"ContactListName": "a b"}}, "ContactListName"),
            (simple(to, "a\r\nX-Extra: 1"), "Subject")):
        body = json.dumps(simple(to) | change).encode()
        rig.refused(request(address, path, body, signed(rig.sender, address, "POST", path, body)),
                    400, words)
    for place, body, words in ((path, b"{", "not JSON"), ("/", b"", "Action is missing"),
                               ("/", urlencode({"Action": b"\xff"}).encode(), "not UTF-8")):
        rig.refused(request(address, place, body, signed(rig.sender, address, "POST", place, body)),
                    400, words)


def small_clients(rig: SESRig, v1: Any, v2: Any) -> None:
    for quota in (v1.get_send_quota(), v2.get_account()["SendQuota"]):
        rig.check("room in the quota", quota["Max24HourSend"] - quota["SentLast24Hours"] > 1e6)
    address, path = rig.relay.api, "/?Action=GetSendQuota"
    for service in ("email", "mail"):
        fields = signed(rig.sender, address, "GET", path, service=service)
        answer = request(address, path, None, fields)
        rig.check("the quota by GET", "<MaxSendRate>" in answer.text, answer.text)
    rig.refused(request(address, "/?Action=GetSendStatistics", None, fields), 403, "Signature")
    rig.fails("400 InvalidParameterValue", "invalid@invalid", v1.send_raw_email,
              Source="invalid@invalid", Destinations=["invalid@invalid"],
              RawMessage={"Data": b"From: invalid@invalid\r\n\r\nNodemailer tests its key so."})


def sizes(rig: SESRig, v1: Any, v2: Any) -> None:
    def message(to: str, size: int) -> bytes:
        """Its base64 is nearly all + and /, for each of which a form has three bytes."""
        head = f"From: {APP}\r\nTo: {to}\r\n\r\n".encode()
        return (head + (b"\xff" * 898 + b"\r\n") * (size // 900 + 1))[:size - 3] + b"x\r\n"

    v1.send_raw_email(RawMessage={"Data": message(to := rig.recipient(), MESSAGE_BYTES)})
    rig.arrived(to)
    v2.send_email(Content={"Raw": {"Data": message(to := rig.recipient(), MESSAGE_BYTES)}})
    rig.arrived(to)
    rig.fails("400 InvalidParameterValue", str(MESSAGE_BYTES), v1.send_raw_email,
              RawMessage={"Data": message(rig.recipient(), MESSAGE_BYTES + 1)})


def pause(rig: SESRig, v1: Any, v2: Any) -> None:
    rig.relay.command("account", "pause", "shop", "--reason", "unpaid")
    rig.equal("the account", (v2.get_account()["SendingEnabled"],
                              v1.get_account_sending_enabled()["Enabled"]), (False, False))
    v2.send_email(**simple(to := rig.recipient()))
    rig.relay.command("account", "update", "shop", "--max-queued-messages", "1")
    rig.fails("429 TooManyRequestsException", "", v2.send_email, **simple(rig.recipient()))
    rig.fails("400 Throttling", "", v1.send_email, Source=APP, Message=TEXTS,
              Destination={"ToAddresses": [rig.recipient()]})
    rig.relay.command("account", "resume", "shop")
    rig.message(to)


def test_sending(rig: SESRig) -> None:
    rig.relay.settings["relay"]["max_message"] = f"{MESSAGE_BYTES}B"
    rig.open_shop()
    v1, v2 = rig.client("ses"), rig.client("sesv2")
    for case in (simple_forms, raw_forms, bad_input, small_clients, sizes, pause):
        with rig.case(case.__name__):
            case(rig, v1, v2)
