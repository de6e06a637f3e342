"""A cluster is upgraded node by node while a client at each node sends message after message."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit import releases
from kit.messages import long_text, message
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

pytestmark = pytest.mark.slow

# The second text is sent to peers as a stream.
TEXTS = [long_text("small", 1000), long_text("large", 100_000)]
MESSAGES_PER_STEP = 6
PAUSE_SECONDS = 0.1


class Sender:
    """Sends on one connection, and connects again after a failure."""

    def __init__(self, rig: Rig, node: Node, stop: threading.Event) -> None:
        self.rig, self.node, self.stop = rig, node, stop
        # The text of each message that got 250, by its recipient.
        self.accepted: dict[str, bytes] = {}

    def run(self) -> None:
        while not self.stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError), Client(self.node.port) as client:
                while self._send(client) and not self.stop.wait(PAUSE_SECONDS):
                    pass

    def _send(self, client: Client) -> bool:
        to, text = self.rig.recipient(), TEXTS[len(self.accepted) % len(TEXTS)]
        # A message whose reply is lost may arrive too.
        self.rig.expect_mail(to)
        reply = client.submit(message(body=text), to)
        self.rig.check("no permanent refusal", reply.code < 500, str(reply))
        if reply.code == 250:
            self.accepted[to] = text
        return reply.code == 250


@pytest.mark.release("0.7.0")
def test_upgrade_under_load(rig: Rig) -> None:
    last = releases.program("0.7.0")
    rig.cluster()
    for node in rig.relays:
        node.program = last
    rig.start()
    stop = threading.Event()
    senders = [Sender(rig, node, stop) for node in rig.relays]

    def all_accept_mail(step: str) -> None:
        goals = {sender: len(sender.accepted) + MESSAGES_PER_STEP for sender in senders}
        wait_for(f"mail {step}", lambda: all(
            len(sender.accepted) >= goal for sender, goal in goals.items()), 0.1)

    def switch(node: Node, program: str) -> None:
        node.stop()
        node.program = program
        node.start()
        all_accept_mail(f"after {node.name} has started {program}")

    a, b, c = rig.relays
    with ThreadPoolExecutor(len(senders)) as pool:
        runs = [pool.submit(sender.run) for sender in senders]
        try:
            all_accept_mail("before the upgrade")
            for node in rig.relays:
                switch(node, rig.program)
            # Until the upgrade is finalized, a node can go back.
            switch(b, last)
            switch(b, rig.program)
            wait_for("the raise", lambda: a.run("cluster", "finalize", "--yes").returncode == 0)
            all_accept_mail("after the raise")
            c.restart()
            all_accept_mail("after a crash")
        finally:
            stop.set()
        for run in runs:
            run.result()
    accepted = {to: text for sender in senders for to, text in sender.accepted.items()}
    rig.host.wait_for(accepted)
    rig.equal("damaged mail",
              [to for to, text in accepted.items() if rig.host.mails[to].body != text], [])
    status = a.get("/v1/cluster")
    rig.equal("the feature level", status["feature_level"], status["feature_level_newest"])
