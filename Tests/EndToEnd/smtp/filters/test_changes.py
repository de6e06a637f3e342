"""What filters change, alone and in a row, and the limits of that."""

from kit.messages import FIELDS, OURS, SENDER, TEXT, long_text, message
from kit.milter import Milter
from kit.milter_protocol import (
    ACCEPT, CONTINUE, END, HEADER, MAIL, NO_REPLY, REJECT, add_field, add_recipient, change_field,
    change_sender, delete_recipient, insert_field, replace_body)
from kit.rig import Rig
from kit.smtp_client import Client

NEW = b"X-New: a"
HEADERS = {
    "add": (add_field("X-New", "a") + add_field("X-New", "b"), [OURS, *FIELDS, NEW, b"X-New: b"]),
    "add, folded": (add_field("X-New", "a\n\tb\r\n c"), [OURS, *FIELDS, NEW + b"\r\n\tb\r\n c"]),
    "insert at 0": (insert_field(0, "X-New", "a"), [NEW, OURS, *FIELDS]),
    "insert at 1": (insert_field(1, "X-New", "a"), [OURS, NEW, *FIELDS]),
    "insert after a folded field": (insert_field(5, "X-New", "a"),
                                    [OURS, *FIELDS[:4], NEW, *FIELDS[4:]]),
    "insert beyond the end": (insert_field(99, "X-New", "a"), [OURS, *FIELDS, NEW]),
    "insert twice": (insert_field(0, "X-New", "a") + insert_field(1, "X-New", "b"),
                     [NEW, b"X-New: b", OURS, *FIELDS]),
    "change the first": (change_field(1, "X-Tag", "a"),
                         [OURS, *FIELDS[:2], b"X-Tag: a", *FIELDS[3:]]),
    "change the second": (change_field(2, "X-TAG", "a"),
                          [OURS, *FIELDS[:4], b"X-TAG: a", *FIELDS[5:]]),
    "change a folded field": (change_field(1, "Subject", "a"),
                              [OURS, *FIELDS[:3], b"Subject: a", *FIELDS[4:]]),
    "change a missing field": (change_field(1, "X-New", "a"), [OURS, *FIELDS, NEW]),
    "change an added field": (add_field("X-New", "b") + change_field(1, "X-New", "a"),
                              [OURS, *FIELDS, NEW]),
    "change Received": (change_field(1, "Received", "a"), [OURS, b"Received: a", *FIELDS[1:]]),
    "delete Received": (change_field(1, "Received", ""), [OURS, *FIELDS[1:]]),
    "delete a missing field": (change_field(3, "X-Tag", ""), [OURS, *FIELDS]),
    "delete both": (change_field(2, "X-Tag", "") + change_field(1, "X-Tag", ""),
                    [OURS, *FIELDS[:2], FIELDS[3], *FIELDS[5:]]),
}
BODIES = {
    "short": (replace_body(b"New.\r\n"), b"New.\r\n"),
    "empty": (replace_body(b""), b""),
    "without a last line end": (replace_body(b"New."), b"New.\r\n"),
    "with bare LF and dots": (replace_body(b"a\n.\nb\r\n.\r\n"), b"a\r\n.\r\nb\r\n.\r\n"),
    "in chunks of one byte": (replace_body(b"a\r\n\r\n.b\r\n", 1), b"a\r\n\r\n.b\r\n"),
    "long": (replace_body(long_text("new", 300_000)), long_text("new", 300_000)),
}


def test_changes(rig: Rig) -> None:
    milter = rig.milter("editor")
    port = rig.behind(milter)
    rig.start()
    for body in (TEXT, long_text("old", 200_000)):
        for name, (answer, fields) in HEADERS.items():
            with rig.case(f"{name}, body of {len(body)} bytes"):
                milter.script = {END: answer + CONTINUE}
                mail = rig.deliver(port, message(body=body))
                rig.equal("the header", mail.fields, fields)
                rig.equal("the body", mail.body, body)
        for name, (answer, new) in BODIES.items():
            with rig.case(f"new body {name}, old body of {len(body)} bytes"):
                milter.script = {END: answer + add_field("X-New", "a") + ACCEPT}
                rig.has_content(rig.deliver(port, message(body=body)), [*FIELDS, NEW], new)
    for value in ("a\r\nBcc: b", "a\nBcc: b", "a\rBcc: b", "a\r\n\r\nb", "a\n\nb", "a\r\n.\r\nb",
                  "a\r\n", "\r\n\r\na"):
        with rig.case(f"the value {value!r}"):
            milter.script = {END: insert_field(1, "X-New", value) + CONTINUE}
            mail = rig.deliver(port)
            _, field, *rest = mail.fields
            rig.equal("the rest", (rest, mail.body), (FIELDS, TEXT))
            rig.equal("the words", field.split(), [b"X-New:", *value.encode().split()])
            lines = field.split(b"\r\n")
            rig.check("no bare line end and no blank line", field.splitlines() == lines
                      and all(line.strip() for line in lines), field)
    with rig.case("envelope"):
        envelope(rig, milter, port)


def envelope(rig: Rig, milter: Milter, port: int) -> None:
    for words, sender in ((["<new@client.test>"], "new@client.test"), (["<>"], ""),
                          (["bare@client.test"], "bare@client.test"),
                          (["<new@client.test>", "RET=HDRS ENVID=a"], "new@client.test")):
        milter.script = {END: change_sender(*words) + CONTINUE}
        rig.equal("the sender", rig.deliver(port).sender, sender)
    kept, deleted, added, bare, optioned, replacement = (rig.recipient() for _ in range(6))
    milter.script = {END: b"".join([
        delete_recipient(f"<{deleted}>"), delete_recipient("<absent@example.test>"),
        add_recipient(f"<{added}>"), add_recipient(bare), add_recipient(f"<{kept}>"),
        add_recipient(f"<{optioned}>", "NOTIFY=NEVER"), add_recipient("<far@elsewhere.test>"),
        CONTINUE])}
    with Client(port) as client:
        rig.accepted(client.submit(message(), kept, deleted))
        for recipient in (kept, added, bare, optioned, "far@elsewhere.test"):
            mail = rig.arrived(recipient)
            rig.equal("sender and copies", (mail.sender, mail.recipients.count(recipient)),
                      (SENDER, 1))
        milter.script = {END: delete_recipient(deleted) + add_recipient(replacement) + CONTINUE}
        rig.accepted(client.submit(message(), deleted))
        rig.has_content(rig.arrived(replacement))


def test_in_a_row(rig: Rig) -> None:
    first, second = rig.milter("z-first"), rig.milter("a-second")
    port = rig.behind(first, second)
    rig.start()
    with rig.case("header"):
        first.script = {END: insert_field(0, "X-New", "a") + change_field(1, "X-Tag", "")
                        + add_field("X-Last", "a") + ACCEPT}
        second.script = {END: change_field(1, "X-Last", "b") + change_field(1, "X-Tag", "")
                         + insert_field(2, "X-Second", "b") + CONTINUE}
        mail = rig.deliver(port)
        rig.equal("the fields at the second filter", second.take().fields,
                  [NEW, *FIELDS[:2], *FIELDS[3:], b"X-Last: a"])
        rig.equal("the header", mail.fields, [NEW, OURS, b"X-Second: b", *FIELDS[:2], FIELDS[3],
                                              *FIELDS[5:], b"X-Last: b"])
    old, new, newer = (long_text(word, size) for word, size in
                       (("old", 1_000_000), ("new", 3_000_000), ("newer", 2_000_000)))
    for name, answer, body in (("once", b"", new), ("twice", replace_body(newer), newer)):
        with rig.case(f"body replaced {name}"):
            first.script = {END: replace_body(new) + CONTINUE}
            second.script = {END: answer + add_field("X-New", "a") + CONTINUE}
            rig.has_content(rig.deliver(port, message(body=old)), [*FIELDS, NEW], body)
            rig.equal("the body at the second filter", second.take().body, new)
    for stage, place in ((MAIL, "MAIL"), (END, ".")):
        for refusing, other in ((first, second), (second, first)):
            with rig.case(f"{refusing.name} refuses {place!r}"), Client(port) as client:
                refusing.script = {stage: REJECT}
                other.script = {END: add_field("X-New", "a") + replace_body(b"a\r\n") + CONTINUE}
                rig.begins(client.submit(message(), rig.recipient()), f"{place}: 550 5.7.1")
                first.script, second.script = {}, {}
                rig.has_content(rig.deliver(client))


def test_limits(rig: Rig) -> None:
    milter = rig.milter("editor", steps=NO_REPLY[HEADER])
    port = rig.behind(milter)
    rig.relay.settings["relay"]["max_message"] = "2MB"
    rig.start()
    with rig.case("10,000 changes"):
        milter.script = {END: b"".join(add_field("X-N", str(n)) for n in range(10_000)) + CONTINUE}
        rig.has_content(rig.deliver(port), FIELDS + [b"X-N: %d" % n for n in range(10_000)])
    idle = change_sender(f"<{SENDER}>")
    with rig.case("30,000 changes"):
        milter.script = {END: idle * 30_000 + CONTINUE}
        rig.has_content(rig.deliver(port))
    for name, answer, start in (
            ("30,001 changes", idle * 30_001, "451 4.7.1"),
            ("a header of 1 MB", add_field("X-N", "x" * 995) * 1_000, "451 4.7.1"),
            ("5,001 recipients", b"".join(add_recipient(f"<r{n}@example.test>")
                                          for n in range(5_001)), "451 4.7.1"),
            ("a packet above 1 MiB", replace_body(b"a\r\n" * 350_000, 1_050_000), "451 4.7.1"),
            ("a body above max_message", replace_body(long_text("new", 2_100_000)), "552 5.3.4")):
        with rig.case(name), Client(port) as client:
            milter.script = {END: answer + CONTINUE}
            rig.begins(client.submit(message(), rig.recipient()), f".: {start}")
            milter.script = {}
            rig.has_content(rig.deliver(client))
    for name, fields in (("10,001 fields", [b"X-N: a"] * (10_001 - len(FIELDS))),
                         ("a header above 512 KiB", [b"X-N: " + b"x" * 900] * 600)):
        with rig.case(name):
            rig.begins(rig.attempt(port, message(FIELDS + fields)), ".: 552 5.3.4")
    with rig.case("9,990 fields"):
        fields = FIELDS + [b"X-N: a"] * (9_990 - len(FIELDS))
        rig.has_content(rig.deliver(port, message(fields)), fields)
