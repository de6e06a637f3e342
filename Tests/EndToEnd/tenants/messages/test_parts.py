"""The members of one message, as Docs/Guides/Sending.md#send-over-http describes them."""

import base64
import email
import email.policy
import json
import random
import re
from email.header import decode_header, make_header
from pathlib import Path
from typing import Any

from kit.dkim_key import Key
from kit.messages import SENDER, message
from kit.rig import Rig

PNG = b"\x89PNG\r\n\x1a\n" + bytes(range(256))


def attachment(content: bytes, filename: str | None = "a.bin", **members: str) -> dict[str, Any]:
    return {"filename": filename, "content": base64.b64encode(content).decode(), **members}


def shape(part: Any) -> Any:
    if part.get_content_maintype() != "multipart":
        return part.get_content_type()
    return {part.get_content_subtype(): [shape(inner) for inner in part.iter_parts()]}


def test_parts(rig: Rig) -> None:
    key = Key()
    path = rig.folder / "client.test" / "s.pem"
    path.parent.mkdir()
    path.touch(0o600)
    path.write_bytes(key.pem)
    rig.relay.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}/{{selector}}.pem",
                                  "check_dns": False}
    rig.start()

    def sent(**members: Any) -> tuple[Any, bytes]:
        to = rig.recipient()
        answer = rig.relay.inject(to, **members)
        if answer.status != 202:
            raise LookupError(answer.text)
        content = rig.arrived(to).content
        read = email.message_from_bytes(content, policy=email.policy.default)
        rig.equal("defects", [defect for part in read.walk() for defect in part.defects + [
            one for value in part.values() for one in value.defects
            if not (value.name == "Content-Type" and re.search("encoded.word", str(one)))]], [])
        rig.check("a signature", key.verifies(content))
        rig.check("short lines", max(map(len, content.split(b"\r\n"))) <= 998)
        return read, content

    with rig.case("copies"):
        to, cc, bcc = (rig.recipient() for _ in range(3))
        answer = rig.relay.request("/v1/messages", {
            "from": f"Shop <{SENDER}>", "to": to, "cc": [f"Müller, Jo <{cc}>", to], "bcc": bcc,
            "reply_to": ["a@b.test", "C <c@d.test>"], "return_path": "back@client.test",
            "text": "Hi."})
        rig.equal("the answer", [one["to"] for one in answer.json["messages"]], [to, cc, bcc])
        mail, _, _ = map(rig.arrived, (to, cc, bcc))
        read: Any = email.message_from_bytes(mail.content, policy=email.policy.default)
        rig.equal("the fields", (mail.sender, read["From"], read["Cc"].addresses[0].display_name,
                                 read["Reply-To"], bcc.encode() in mail.content),
                  ("back@client.test", f"Shop <{SENDER}>", "Müller, Jo",
                   "a@b.test, C <c@d.test>", False))
    picture, file = attachment(PNG, None, content_id="<logo>"), attachment(b"%PDF", "A.PDF")
    page, related = "<img src=cid:logo>", {"related": ["text/html", "image/png"]}
    shapes: list[tuple[dict[str, Any], Any]] = [
        ({"html": page, "attachments": [file, picture]},
         {"mixed": [{"alternative": ["text/plain", related]}, "application/pdf"]}),
        ({"text": None, "html": page, "attachments": [picture]}, related),
        ({"attachments": [picture]}, {"mixed": ["text/plain", "image/png"]}),
        ({"text": None, "attachments": [file]}, {"mixed": ["text/plain", "application/pdf"]})]
    for members, expected in shapes:
        with rig.case(str(expected)):
            read, _ = sent(**members)
            rig.equal("the shape", shape(read), expected)
            for part in read.walk():
                if part.get_content_type() == "image/png":
                    rig.equal("the picture", (part["Content-ID"], part.get_content_disposition(),
                                              part.get_content()), ("<logo>", "inline", PNG))
    with rig.case("a file with an id that the HTML does not use"):
        ids = ["a@b.test", "cid:Back", "logo", "invoice"]
        read, _ = sent(html='<img src="CID:a%40b.test"><p style="background:url(cid:Back)">'
                            "<img src='cid:logo2'> Your invoice",
                       attachments=[attachment(PNG, "a.png", content_id=one) for one in ids])
        rig.equal("the files", [(part["Content-ID"], part.get_content_disposition())
                                for part in read.iter_attachments()],
                  [("<logo>", "attachment"), ("<invoice>", "attachment")])
    with rig.case("names"):
        names = ['a "b" \\c;.txt', "请求书 März.pdf", "счёт" * 100, "x" * 900, "a b'c%41.pdf",
                 "=?utf-8?q?a?=", "😀" * 30, "a\r\nBcc: x@y.test"]
        read, content = sent(attachments=[attachment(b"x", name) for name in names])
        rig.equal("the names", [part.get_filename() for part in read.iter_attachments()],
                  [name.replace("\r\n", " ") for name in names])
        old: Any = email.message_from_bytes(content)
        rig.equal("the names for readers without RFC 2231", [
            str(make_header(decode_header(part.get_param("name", ""))))
            for part in old.get_payload()[1:]], [name.replace("\r\n", " ") for name in names])
    with rig.case("base64 in all its forms"):
        files = [random.Random(size).randbytes(size) for size in [*range(62), 113, 114, 115, 9000]]
        texts = [text for one in files for text in (
            base64.b64encode(one).rstrip(b"="), base64.encodebytes(one),
            base64.encodebytes(one).replace(b"\n", b"\r\n"))]
        read, _ = sent(attachments=[{"filename": "a", "content": one.decode()} for one in texts])
        rig.equal("the files", [part.get_content() for part in read.iter_attachments()],
                  [one for one in files for _ in range(3)])
    with rig.case("texts stay as they are"):
        files = ["ü\n.\r\n\r \n".encode(), "ü".encode("latin-1"), b"BEGIN"]
        read, _ = sent(attachments=[
            attachment(files[0], "a.csv"), attachment(files[1], "b.txt"),
            attachment(files[2], "c", content_type="text/calendar; method=REQUEST")])
        rig.equal("the files", [
            (part.get_payload(decode=True), part.get_content_charset(), part.get_param("method"))
            for part in read.iter_attachments()],
            [(files[0], "utf-8", None), (files[1], None, None), (files[2], "utf-8", "REQUEST")])
    with rig.case("attached messages"):
        _, ours = sent(attachments=[file])
        for inner in (ours, "Subject: a\r\n\r\nGrüße\r\n.\r\n".encode()):
            read, content = sent(attachments=[attachment(inner, "a.eml"), file])
            rig.equal("the shape", shape(read),
                      {"mixed": ["text/plain", "message/rfc822", "application/pdf"]})
            rig.check("its bytes", b"\r\n\r\n" + inner + b"\r\n--" in content)
        unix = ours.replace(b"\r\n", b"\n")
        read, _ = sent(attachments=[attachment(unix, "a.eml", content_type="message/rfc822")])
        rig.equal("one that is not fit for SMTP", next(read.iter_attachments()).get_content(), unix)
    with rig.case("any text"):
        dice = random.Random(1)
        words = [*' \t\n.=-"\\/é€😀\0\x7f', "\r\n", "--", "word", "x" * 70]
        text = "".join(dice.choices(words, k=30_000))
        read, content = sent(text=text, html="<p>")
        rig.equal("the text", next(read.iter_parts()).get_payload(decode=True),
                  re.sub("\r?\n", "\r\n", text).encode())
        lines = content.partition(b"\r\n\r\n")[2].split(b"\r\n")
        rig.equal("bad lines", [line for line in lines
                                if len(line) > 76 or line.endswith((b" ", b"\t"))], [])


def test_refusals(rig: Rig) -> None:
    rig.start()
    to = rig.recipient()
    good = attachment(b"x")
    wrong: list[tuple[dict[str, Any], str]] = [
        *[({"attachments": [good, good | {"content": text}]}, "attachments[1].content is not")
          for text in ("plain words", "QQ==QQ==", "QUJDR", "data:a/b;base64,QQ==", "QQé")],
        ({"attachments": [{"filename": "a"}]}, "attachments[0]: content is missing"),
        ({"attachments": [good | {"path": "/a"}]}, "attachments[0]: unknown member path"),
        ({"attachments": [good | {"filename": "x" * 901}]}, "attachments[0].filename"),
        ({"attachments": [good | {"content_type": "pdf"}]}, "attachments[0].content_type"),
        ({"attachments": [good | {"content_type": "a/b; c=\r\nX: y"}]}, "content_type"),
        ({"attachments": [good | {"content_id": "a>\r\nX: <y"}]}, "attachments[0].content_id"),
        ({"attachments": [good] * 1001}, "attachments takes 1000"),
        *[({name: "a b"}, f"{name}: ")
          for name in ("from", "cc", "bcc", "reply_to", "return_path")],
        ({"cc": "a@b.test, c@d.test"}, "cc: "), ({"cc": [1]}, "a list of strings, or a string"),
        ({"cc": "a@b.test", "headers": {"CC": "c@d.test"}}, "headers"),
        ({"subject": "x " * (1 << 19) + "x"}, "Subject has more"),
        ({"text": None, "message": "A: b\n\n", "attachments": [good]}, "excludes"),
        ({"tags": ["a", "a"]}, "twice"), ({"tags": {"a=b": "c"}}, "tags"),
        ({"tags": {"a": "x" * 257}}, "tags"), ({"tags": {"a": "b\nc=d"}}, "tags"),
        ({"tags": [str(n) for n in range(101)]}, "100 tags"),
        ({"tags": {chr(97 + n): "x" * (253 + (n == 0)) for n in range(16)}}, "4096 bytes"),
        ({"list": "a b"}, "list takes"), ({"send_at": "2030-01-01T10:00:00"}, "send_at takes"),
        ({"send_at": "9999-01-01T10:00:00Z"}, "send_at is more"), ({"expires_in": "soon"}, "expi"),
        ({"expires_in": 3600}, "expires_in has"), ({"expires_in": "3600"}, "such as 90s"),
        ({"headers": {"A": 1}}, "no string")]
    for members, words in wrong:
        with rig.case(str(members)[:70]):
            rig.refused(rig.relay.inject(to, **members), 400, words)
    right: list[dict[str, Any]] = [
        {"attachments": [good] * 1000}, {"tags": [str(n) for n in range(100)]},
        {"tags": {chr(97 + n): "x" * 253 for n in range(16)}}, {"tags": {"a": "x" * 256}},
        {"subject": "xx" + " x" * ((1 << 19) - 1)},
        {"send_at": "2001-01-01 10:00:00.5+01:00", "expires_in": "15m"},
        {"send_at": "2001-01-01T10:00Z"}, {"send_at": "2001-01-01T10:00:00+0100"},
        {"cc": "", "bcc": [], "reply_to": None, "return_path": "", "tags": [], "attachments": []}]
    for members in right:
        with rig.case(str(members)[:70]):
            to = rig.recipient()
            rig.equal("the status", rig.relay.inject(to, **members).status, 202)
            rig.arrived(to)
    # The object and its list are values too. At the limit, the request is parsed.
    for count, words in ((499_998, "unknown member"), (499_999, "JSON values")):
        rig.refused(rig.relay.request("/v1/messages", {"a": [0] * count}), 400, words)
    with rig.case("a byte order mark"):
        to = rig.recipient()
        marked = json.dumps({"from": SENDER, "to": to, "text": "Hi."}).encode("utf-8-sig")
        answer = rig.relay.request("/v1/messages", marked, {"Content-Type": "application/json"})
        rig.equal("the status", answer.status, 202)
        rig.arrived(to)


def test_tags(rig: Rig) -> None:
    rig.start()
    relay, expected = rig.relay, {"kind": "a=ü", "new": ""}
    relay.command("queue", "hold", "--all", "--for", "1h", "--yes")
    forms: list[Any] = [[{"name": "kind", "value": "a=ü"}, "new"], expected]
    to, other = rig.recipient(), rig.recipient()
    ids = [relay.inject(to, tags=form).id for form in forms]
    ids.append(relay.request(
        f"/v1/messages?return_path={SENDER}&to={to}&tag=kind%3Da%3D%C3%BC&tag=new&list=News"
        "&expires_in=1h", message([b"From: sender@client.test"])).id)
    relay.inject(other, tags={"kind": "b"})
    relay.inject(other)
    for queue_id in ids:
        rig.equal("in the queue", relay.get(f"/v1/queue/{queue_id}")["tags"], expected)
    rig.equal("the list of the query", relay.get(f"/v1/queue/{ids[2]}")["list"], "news")
    for command in (("queue", "show"), ("trace",)):
        rig.check(f"a tag in {command}", "kind=a=ü" in relay.command(*command, ids[0]))
    for pattern, count in (("kind", 4), ("kind=a=ü", 3), ("kind=a", 0), ("kin", 0)):
        found = json.loads(relay.command("queue", "list", "--tag", pattern, "-o", "json"))
        rig.equal(f"messages with {pattern}", found["total"], count)
    rule = relay.ask("queue drop --tag new --for 9s --dry-run")["rule"]
    rig.equal("a rule's filter", rule["filter"], {"tag": "new"})
    relay.command("queue", "release", "--tag", "new", "--yes")
    rig.arrived(to)
    for queue_id in ids:
        event = relay.wait_for_event(id=queue_id, event="delivered")
        rig.equal("in an event", event["tags"], expected)
    rig.equal("events by tag", {event["id"] for event in relay.events(tag="new")}, set(ids))
    relay.command("queue", "drop", "--all", "--yes")


def test_large(rig: Rig) -> None:
    limit = 24_000_000
    rig.relay.settings["relay"]["max_message"] = "24MB"
    rig.start()

    def peak() -> int:
        status = Path(f"/proc/{rig.relay.daemon.process.pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) * 1024

    before, to = peak(), rig.recipient()
    file = random.Random(1).randbytes((limit - 2000) * 57 // 78)
    rig.equal("just below the limit", rig.relay.inject(to, attachments=[attachment(file)]).status,
              202)
    rig.figures.append(f"memory: {(peak() - before) / limit:.1f} times the message")
    rig.check("bounded memory", peak() - before < 7 * limit, peak() - before)
    read: Any = email.message_from_bytes(rig.arrived(to).content)
    rig.check("the file", read.get_payload(1).get_payload(decode=True) == file)
    for members in ({"attachments": [attachment(file + bytes(2000))]},
                    {"text": "=" * (limit // 2)}):
        rig.refused(rig.relay.inject(to, **members), 413, str(limit))


def test_each_member_is_honoured_or_refused(rig: Rig) -> None:
    rig.start()
    to, blind, author = rig.recipient(), rig.recipient(), '[Tea] Ltd, "X" <a@büro.test>'
    for headers in ({"Bcc": "c@far..test"}, {"Bcc": "c far.test"}, {"Resent-Bcc": "c@x"},
                    {"Reply-To": "ü@far.test"}):
        rig.equal(f"the status for {headers}", rig.relay.inject(to, headers=headers).status, 400)
    headers = {"BCC": f"Lee, C <{blind}>", "Reply-To": "d@büro.test"}
    rig.relay.inject(to, html="", message="", headers=headers, **{"from": author})
    mail = rig.arrived(blind)
    rig.equal("the recipients", rig.arrived(to).recipients, [to, blind])
    rig.equal("the fields", [mail.values(name) for name in ("From", "Reply-To", "Content-Type")], [
        [r'"[Tea] Ltd, \"X\"" <a@xn--bro-hoa.test>'], ["d@xn--bro-hoa.test"],
        ["text/plain; charset=utf-8"]])
    rig.check("no blind copy in the content", blind.encode() not in mail.content)
    # PHP writes an empty map as an empty list.
    rig.relay.inject(to := rig.recipient(), headers=[], meta=[])
    rig.arrived(to)
