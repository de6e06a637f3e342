"""Three nodes: the status note, and changes that outlive the node that accepted the message."""

from kit.messages import FIELDS, OURS, TEXT, long_text, message
from kit.milter_protocol import (
    CONTINUE, END, add_field, change_field, change_sender, insert_field, quarantine, replace_body)
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

EDITS = (insert_field(0, "X-First", "a") + change_field(1, "Subject", "Changed")
         + add_field("X-Last", "a") + change_sender("<new@client.test>"))
EDITED = [b"X-First: a", OURS, *FIELDS[:3], b"Subject: Changed", *FIELDS[4:], b"X-Last: a"]


def queue(rig: Rig, content: bytes) -> str:
    """Sends until the message is accepted, since a node refuses mail during an election."""
    def attempt() -> str | None:
        recipient = rig.recipient()
        rig.claimed.add(recipient)
        with Client(rig.relay.port) as client:
            return recipient if client.submit(content, recipient).code == 250 else None

    return wait_for("the message to be accepted", attempt)


def test_cluster_status(rig: Rig) -> None:
    rig.cluster()
    milter = rig.milter("scanner", listens=False)
    rig.add_filter(milter, on_failure="accept")
    rig.start()
    queue(rig, message())
    for relay in rig.relays:
        wait_for(f"the note at {relay.name}", lambda: milter.name in relay.notes("filter_failing"))
    milter.listen()
    queue(rig, message())
    for relay in rig.relays:
        wait_for(f"the note to go at {relay.name}", lambda: not relay.notes("filter_failing"))


def test_cluster_crash(rig: Rig) -> None:
    """No node delivers until the accepting one is dead, so only copies can be delivered."""
    rig.cluster()
    milter = rig.milter("editor")
    rig.add_filter(milter)
    for relay in rig.relays:
        relay.settings["delivery"]["enabled"] = False
    rig.start()
    old, new = long_text("old", 2_000_000), long_text("new", 3_000_000)
    expected = {}
    for before, after in ((TEXT, None), (TEXT, b"New.\r\n"), (old, None), (old, new), (TEXT, new),
                          (old, b"New.\r\n")):
        milter.script = {END: EDITS + (replace_body(after) if after else b"") + CONTINUE}
        expected[queue(rig, message(body=before))] = after or before
    milter.script = {END: EDITS + quarantine("Looks odd") + CONTINUE}
    held = queue(rig, message())
    accepting, rig.relay, _ = rig.relays
    accepting.kill()
    rig.relay.kill()
    rig.relay.settings["delivery"]["enabled"] = True
    rig.relay.start()
    for recipient, body in expected.items():
        mail = rig.arrived(recipient)
        rig.equal("sender and header", (mail.sender, mail.fields), ("new@client.test", EDITED))
        rig.equal("the body", mail.body, body)
    reason = rig.relay.held().get(held, "")
    rig.check("the reason of the hold", "editor" in reason and "Looks odd" in reason, reason)
    rig.relay.command("queue", "release", "--all", "--yes")
    rig.equal("the released header", rig.arrived(held).fields, EDITED)
