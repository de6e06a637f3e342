"""Attachments shrink, except that a single node saves the work on those without repetitions."""

import base64
import random

import pytest

from kit.messages import MESSAGE
from kit.rig import Rig
from kit.smtp_client import Client


class HoldingRig(Rig):
    leaves_mail_queued = True


@pytest.mark.parametrize(("nodes", "content", "least", "most"), [
    (3, "picture", 0.7, 0.8), (1, "table", 0, 0.5), (1, "picture", 0.95, 1.05)])
def test_stored_share(rig: HoldingRig, nodes: int, content: str, least: float, most: float) -> None:
    if nodes > 1:
        rig.cluster()
    rig.start()
    rig.relay.command("queue", "hold", "--all", "--for", "1h", "--yes")
    rows = "".join(f"{number},invoice,paid,EUR,{number % 97}.00\n" for number in range(10_000))
    data = random.Random(1).randbytes(300_000) if content == "picture" else rows.encode()
    attachment = base64.encodebytes(data).replace(b"\n", b"\r\n")
    with Client(rig.relay.port) as client:
        client.submit(MESSAGE + attachment, rig.recipient()).must_be(250)
    share = rig.relay.get("/v1/cluster")["queue"]["stored_bytes"] / len(attachment)
    rig.check(f"the stored share of {share:.2f} is from {least} to {most}", least < share < most)
