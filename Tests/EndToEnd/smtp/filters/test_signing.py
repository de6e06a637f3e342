"""Signatures show any byte that differs between what a filter sees and what is delivered."""

from kit.dkim_key import Key
from kit.messages import FIELDS, TEXT, long_text, message
from kit.milter_protocol import CONTINUE, END, change_field, insert_field, replace_body
from kit.next_host import Mail
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, need
from smtp.filters.real_filters import dkim_signer

SPACED = [b"To:none@example.test", b"Cc:   three@example.test,\r\n \tmore@example.test ",
          b"Reply-To:\ttab@client.test", b"In-Reply-To:\r\n <0@client.test>", *FIELDS]


def is_signed(rig: Rig, key: Key, mail: Mail) -> None:
    signatures = [field for field in mail.fields if field.startswith(b"DKIM-Signature:")]
    rig.check("one valid signature with simple/simple", len(signatures) == 1
              and b"c=simple/simple" in signatures[0] and key.verifies(mail.content), mail.fields)


def test_opendkim(rig: Rig) -> None:
    """Several sessions, because OpenDKIM signs wrongly on a connection that is used again."""
    need({"opendkim": "opendkim"})
    key = Key()
    rig.relay.filters.append({"name": "opendkim", "timeout": f"{PATIENCE_SECONDS}s",
                              "address": rig.enter_context(dkim_signer(rig.folder, key))})
    rig.start()
    for session in range(1, 5):
        with rig.case(f"session {session}"), Client(rig.relay.port) as client:
            for content in (message(), message(SPACED, b"Spaces  \t\r\n\r\n\r\n"),
                            message(body=b""), message(SPACED, long_text("signed", 200_000))):
                is_signed(rig, key, rig.deliver(client, content))
    with rig.case("the relay supplies Date and Message-ID"):
        is_signed(rig, key, rig.deliver(rig.relay.port, message(FIELDS[:-2])))


def test_own_signature(rig: Rig) -> None:
    key, milter = Key(), rig.milter("editor")
    path = rig.folder / "client.test" / "s.pem"
    path.parent.mkdir()
    path.touch(0o600)
    path.write_bytes(key.pem)
    rig.relay.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}/{{selector}}.pem",
                                  "check_dns": False, "canonicalization": "simple/simple"}
    port = rig.behind(milter)
    rig.start()
    edits = change_field(1, "Subject", "Changed") + insert_field(0, "Cc", "new@example.test")
    for old in (TEXT, long_text("old", 200_000)):
        for new in (None, b"New.\r\n", long_text("new", 300_000)):
            with rig.case(f"body of {len(old)} bytes, then {len(new or old)}"):
                milter.script = {END: edits + (replace_body(new) if new else b"") + CONTINUE}
                mail = rig.deliver(port, message(body=old))
                rig.check("the changes", b"Subject: Changed" in mail.fields
                          and mail.body == (new or old), mail.fields)
                is_signed(rig, key, mail)
