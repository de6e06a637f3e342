"""The content view shows what a mail client would show, and downloads attachments cheaply."""

import base64
import binascii
import random

import pytest

from kit.node import Table
from tenants.content.content_rig import PDF, ContentRig, download


def part(kind: str, body: bytes, *fields: str) -> bytes:
    return "\r\n".join([f"Content-Type: {kind}", *fields, "", ""]).encode() + body


def encoded(kind: str, body: bytes) -> bytes:
    return part(kind, base64.encodebytes(body).replace(b"\n", b"\r\n"),
                "Content-Transfer-Encoding: base64")


def multi(kind: str, *parts: bytes) -> bytes:
    mark = kind[:3].encode()
    return part(f"multipart/{kind}; boundary={kind[:3]}",
                b"".join(b"--%s\r\n%s\r\n" % (mark, one) for one in parts) + b"--%s--" % mark)


def shown(rig: ContentRig, message: bytes) -> Table:
    sent = rig.keep(message + b"\r\n")
    return rig.relay.get(f"/v1/messages/{sent}/content")


def test_choice(rig: ContentRig) -> None:
    rig.start()
    text, html = part("text/plain", b"text"), part("text/html", b"html", "Content-ID: <root>")
    other, blank = part("text/html", b"other"), part("text/plain", b" \r\n")
    flowed = part("text/plain; format=flowed; delsp=yes",
                  b"a  \r\nb\r\n> c \r\n> d\r\n-- \r\n e")
    for message, expected in (
            (multi("mixed", part("text", b"text"), part("text/html,", b"html")),
             ("text", "html", 0)),
            (multi("alternative", text, other, html, blank), ("text", "html", 1)),
            (multi("alternative", text, html, part("text/plain", b"footer")),
             ("text\r\nfooter", "html", 0)),
            (multi("mixed", blank, multi("alternative", text, html), text),
             ("text\r\ntext", "html", 0)),
            (multi('related; start="<root>"', other, html), (None, "html", 1)),
            (multi("alternative", other, multi("related", html, other)), (None, "html", 2)),
            (flowed, ("a b\r\n> cd\r\n-- \r\ne\r\n", None, 0))):
        view = shown(rig, message)
        rig.equal(repr(message), (view["text"], view["html"], len(view["attachments"])), expected)


def test_charsets(rig: ContentRig) -> None:
    rig.start()
    samples = [("x-gbk", "gbk", "发票"), ("X-Mac-Roman", "mac-roman", "Größe"),
               ("x-windows-949", "cp949", "똠방"), ("iso_8859-1:1987", "cp1252", "5€"),
               ("latin5", "cp1254", "ğ€"), ("x-cp1251", "cp1251", "Счёт"),
               ("ms_kanji", "cp932", "①番"), ("x-x-big5", "big5", "發票"),
               ("unicode", "utf-16", "März"), ("ascii", "utf-8", "für")]
    parts = [encoded(f'text/plain; charset="{label}"', word.encode(codec))
             for label, codec, word in samples]
    rig.equal("the words", shown(rig, multi("mixed", *parts))["text"].split(),
              [word for *_, word in samples])


def test_names_and_uuencode(rig: ContentRig) -> None:
    rig.start()
    names = {"Invoice 03/2026.pdf": "Invoice 03_2026.pdf", "a\u202egpj.exe": "a_gpj.exe",
             "ä" * 125 + "x.pdf": "ä" * 125 + "x.pdf",
             "ä" * 126 + ".pdf": "ä" * 63 + "…" + "ä" * 61 + ".pdf"}
    lines = binascii.b2a_uu(PDF[:45]) + binascii.b2a_uu(PDF[45:50], backtick=True)
    body = (b"begin 644 x\n" + lines + b"`\nend").replace(b"\n", b"\r\n")
    view = shown(rig, multi("mixed", *(
        part(f'application/pdf; name="{name}"', body, "Content-Transfer-Encoding: x-uuencode")
        for name in names)))
    rig.equal("the files", {one["name"]: one["file"] for one in view["attachments"]}, names)
    rig.equal("the content", download(rig.relay, f"{view['id']}/parts/2")[0], PDF[:50])


def cost_of_downloads(rig: ContentRig, count: int, size: int) -> float:
    """Each node downloads all attachments in a random order. Returns the CPU seconds."""
    dice = random.Random(count)
    files = [(number + 1, dice.randbytes(size)) for number in range(count)]
    parts = [encoded("application/pdf", one) for _, one in files]
    sent = rig.keep(multi("mixed", *parts) + b"\r\n")
    before = sum(node.cpu_seconds() for node in rig.relays)
    for node in rig.relays:
        for number, content in dice.sample(files, count):
            rig.check(f"part {number}", download(node, f"{sent}/parts/{number}")[0] == content)
    return sum(node.cpu_seconds() for node in rig.relays) - before


def test_downloads_in_any_order(rig: ContentRig) -> None:
    rig.start()
    cost_of_downloads(rig, 8, 70_000)


@pytest.mark.measurement
@pytest.mark.parametrize("nodes", [1, 3])
def test_download_cost(rig: ContentRig, nodes: int) -> None:
    """Of three nodes, one has no copy of the message."""
    if nodes > 1:
        rig.cluster()
    for node in rig.relays:
        node.settings["relay"]["max_message"] = "60MB"
    rig.start()
    few, many = (cost_of_downloads(rig, count, 300_000) for count in (10, 100))
    rig.figures.append(f"{few:.2f} s of CPU for 10 attachments of 300 kB, {many:.2f} s for 100")
    rig.check("linear growth", many <= 14 * few, (few, many))
