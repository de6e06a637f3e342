"""The messages that `compare` sends: real ones, and a few that each filter must react to."""

import base64
import dataclasses
import email.utils
import re

from kit import saved_mail
from kit.dkim_key import Key
from kit.messages import SENDER
from smtp.filters.real_filters import VIRUS

# The standard test string that spam filters refuse.
GTUBE = b"XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
FORGED_RESULTS = b"Authentication-Results: relay.test; spf=pass smtp.mailfrom=forged.test"


@dataclasses.dataclass
class Sample:
    name: str
    content: bytes
    sender: str = SENDER


def letter(body: bytes, *fields: bytes, author: str = SENDER) -> bytes:
    header = (f"From: Sam Sender <{author}>\r\nTo: reader@example.test\r\n"
              f"Date: {email.utils.formatdate()}\r\nMessage-ID: <1@client.test>\r\n")
    return header.encode() + b"\r\n".join([b"Subject: Minutes", *fields, b"", body, b""])


def made_up(key: Key) -> list[Sample]:
    spaced = letter(b"Hello.  \r\n.\r\n", b"Cc:none@example.test", b"Reply-To:  a@client.test,",
                    b"\tb@client.test")
    attached = letter(base64.encodebytes(VIRUS).replace(b"\n", b"\r\n"), b"MIME-Version: 1.0",
                      b"Content-Type: application/octet-stream",
                      b"Content-Transfer-Encoding: base64")
    contents = {
        "signed, simple": key.sign(spaced, b"simple"),
        "signed, relaxed": key.sign(spaced, b"relaxed"),
        "signed, large": key.sign(letter(b"A line of the minutes.\r\n" * 20_000), b"simple"),
        "signed, then changed": key.sign(spaced, b"simple") + b"More.\r\n",
        "unsigned": spaced,
        "unsigned, doubtful domain": letter(b"Hello.", author="sender@doubtful.test"),
        "virus in the text": letter(VIRUS),
        "virus in an attachment": attached,
        "virus after 200 KB": letter(b"A line of the minutes.\r\n" * 9_000 + VIRUS),
        "forged scan results": letter(b"Hello.", b"X-Virus-Status: Clean", b"X-Spam: No"),
        "forged results": key.sign(letter(b"Hello.", FORGED_RESULTS), b"relaxed"),
        "GTUBE": letter(GTUBE),
    }
    return [Sample(name, content) for name, content in contents.items()]


def real(folder: str, limit: int | None) -> list[Sample]:
    """With line ends as both relays keep them. A limit takes from all over the folder."""
    samples = []
    for name, saved in saved_mail.messages(folder):
        content, _ = saved_mail.mended(re.sub(rb"\A(>*From [^\n]*\n)+", b"", saved))
        path = re.match(rb"Return-Path: <?([\w+-]+(\.[\w+-]+)*@([a-z\d]+[.-])+[a-z]+)>?\r", content)
        samples.append(Sample(name, content.removesuffix(b"\r\n") + b"\r\n",
                              path[1].decode() if path else SENDER))
    return samples[::max(1, len(samples) // limit)][:limit] if limit else samples
