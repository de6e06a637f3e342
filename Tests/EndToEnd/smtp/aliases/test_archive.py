"""An archive copy that cannot be delivered is held, and the status says so."""

import pytest

from kit.messages import DOMAIN, MESSAGE, SENDER, STRANGER
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

ARCHIVE = "archive@vault.test"


@pytest.mark.parametrize("reply", ["552 5.2.2 The archive is full", "452 4.2.2 No room now"])
@pytest.mark.parametrize("is_incoming", [False, True])
def test_failed_copy_is_held(rig: Rig, reply: str, is_incoming: bool) -> None:
    node = rig.relay
    node.settings["copy"] = [{"bcc": [ARCHIVE]}]
    node.settings["relay"]["domains"] = [DOMAIN]
    node.settings["delivery"] |= {"retry": ["1s"], "expire": "4s"}
    rig.start()
    rig.host.replies[ARCHIVE] = reply
    to = rig.recipient()
    with Client(node.port, source=STRANGER) if is_incoming else Client(node.port) as client:
        rig.accepted(client.submit(MESSAGE, to))
    rig.arrived(to)
    wait_for("the warning", lambda: "1 archive copy is held" in node.notes("copies_held"))
    rig.equal("the held mail", node.held(), {ARCHIVE: reply})

    del rig.host.replies[ARCHIVE]
    node.ask("queue release --held-by archive --yes")
    rig.has_content(rig.arrived(ARCHIVE))
    wait_for("the end of the warning", lambda: not node.notes("copies_held"))


def test_copy_that_a_route_refuses_is_held(rig: Rig) -> None:
    node = rig.relay
    node.settings["copy"] = [{"bcc": [ARCHIVE]}]
    node.settings["route"].insert(0, {"domains": ["vault.test"], "via": "refuse"})
    rig.start()
    rig.deliver(node.port)
    wait_for("the warning", lambda: node.notes("copies_held"))
    del node.settings["route"][0]
    node.reload()
    node.ask("queue release --held-by archive --yes")
    rig.arrived(ARCHIVE)


@pytest.mark.parametrize("reply", ["552 5.2.2 The archive is full", "452 4.2.2 No room now"])
def test_copy_outlives_expires_in(rig: Rig, reply: str) -> None:
    node, late = rig.relay, "late@vault.test"
    node.settings["copy"] = [{"bcc": [ARCHIVE]}]
    node.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    rig.host.replies |= {ARCHIVE: reply, late: "451 4.2.0 Try later"}
    rig.expect_mail(SENDER)
    rig.equal("the message", node.inject(late, expires_in="2s").status, 202)
    node.wait_for_event(event="expired", to=late)
    node.restart()
    del rig.host.replies[ARCHIVE]
    node.ask("queue release --held-by archive --yes")
    node.retry()
    rig.arrived(ARCHIVE)
