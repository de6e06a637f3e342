"""The names and messages that cases use unless they need others."""

import re

DOMAIN = "example.test"
HELO = "client.test"
SENDER = "sender@client.test"
# Not in relay.allow.
STRANGER = "127.0.0.2"
USER, PASSWORD = "alice@client.test", "a password for tests"

# Complete, so that the relay adds nothing but its Received field.
FIELDS = [b"Received: from a.test by b.test; Mon, 4 Jan 2027 10:00:00 +0000",
          b"From: sender@client.test", b"X-Tag: one", b"Subject: Folded\r\n\tsubject",
          b"x-tag: two", b"Date: Mon, 4 Jan 2027 10:00:00 +0000", b"Message-ID: <1@client.test>"]
TEXT = b"Hello.\r\n.\r\n..two dots\r\n\r\nBye.\r\n"
# Stands for the relay's own Received field in `Mail.fields`.
OURS = b"Received"
FIELD_END = re.compile(rb"\r\n(?![ \t])")


def message(fields: list[bytes] = FIELDS, body: bytes = TEXT) -> bytes:
    return b"\r\n".join([*fields, b"", body])


MESSAGE = message()


def long_text(word: str, size_bytes: int) -> bytes:
    """Each line is different, and begins with a dot."""
    return "".join(f".{word} {line:09}".ljust(98, "x") + "\r\n"
                   for line in range(size_bytes // 100)).encode()


def split(content: bytes) -> tuple[list[bytes], bytes]:
    """The header fields, each without its last line end, and the body."""
    header, _, body = content.partition(b"\r\n\r\n")
    return FIELD_END.split(header.removesuffix(b"\r\n")), body
