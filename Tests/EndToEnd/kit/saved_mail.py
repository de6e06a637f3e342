"""Real messages in folders, mailbox files and tar archives, and their line ends when relayed."""

import os
import re
import tarfile

MESSAGE_BYTES = 20_000_000

FIELD = re.compile(rb"[!-9;-~]+[ \t]*:")
USUAL = re.compile(rb"(?im)^(from|to|subject|received|date|message-id|return-path):")
SEPARATOR = re.compile(rb"(?m)(?<=\n\n)(?=From \S+ .*\d\d:\d\d)")


def messages(path):
    """Each message with its name."""
    if os.path.isdir(path):
        for folder, folders, names in os.walk(path):
            folders.sort()
            for name in sorted(names):
                yield from messages(os.path.join(folder, name))
    elif os.path.isfile(path) and os.path.getsize(path) > 0:
        if tarfile.is_tarfile(path):
            with tarfile.open(path) as archive:
                for member in archive:
                    if member.isfile() and member.size <= MESSAGE_BYTES:
                        data = archive.extractfile(member).read()
                        yield from split(f"{path}:{member.name}", data)
        elif os.path.getsize(path) <= MESSAGE_BYTES:
            with open(path, "rb") as file:
                yield from split(path, file.read())


def split(name, data):
    """The messages of a mailbox file, or the one message."""
    if not FIELD.match(data.lstrip(b"\xef\xbb\xbf")) and not data.lstrip(b">").startswith(b"From "):
        return
    if len(USUAL.findall(data[:20_000])) < 2:
        return
    parts = SEPARATOR.split(data) if data.startswith(b"From ") else [data]
    for number, part in enumerate(parts):
        yield (name if len(parts) == 1 else f"{name}#{number + 1}"), part


def mended(sent):
    """What the relay is to make of the line ends and of what stands in front of the header, and
    what that was. Told in another way than the relay does it."""
    kinds = set()
    header, empty, body = re.match(rb"(?s)(.*?)((?:\r*\n){2}|\Z)(.*)", sent).groups()
    clean = re.sub(rb"\r(?!\r*\n)", b" ", header) + empty + re.sub(rb"\r(?!\r*\n)", b"\n", body)
    clean = re.sub(rb"(?m)^\0+", b"", re.sub(rb"\r*\n", b"\r\n", clean))
    if clean != sent:
        kinds.add("line ends")
    opening = re.match(rb"(\xef\xbb\xbf)?((?:>*From [^\r]*\r\n)*)(?=[!-9;-~]+[ \t]*:)", clean)
    if opening and opening[0]:
        lines = re.sub(rb"(?m)^(?=>*From )", b"X-Mailbox-Line: ", opening[2])
        clean = lines + clean[opening.end():]
        kinds.add("mailbox line" if lines else "byte-order mark")
    return clean, kinds
