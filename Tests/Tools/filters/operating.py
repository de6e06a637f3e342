"""What operators and their programs do to a node."""

import json
import shlex
import subprocess

from client import SENDER, Client
from filter_rig import Rig, message
from node import Node
from relay import Table
from system import PATIENCE_SECONDS, wait_for


def call(node: Node, line: str) -> subprocess.CompletedProcess[str]:
    """Runs a command as a shell would read it, with the program that the rig was given."""
    words = shlex.split(line.removeprefix("posthouse "))
    return subprocess.run([node.program, *words, "--server", node.url], capture_output=True,
                          text=True, timeout=PATIENCE_SECONDS, stdin=subprocess.DEVNULL)


def ask(node: Node, line: str) -> Table:
    """The JSON of a command that is safe to repeat. It fails during an election."""
    def attempt() -> str | None:
        ended = call(node, f"{line} -o json")
        return None if ended.returncode in (11, 75) else ended.stdout or ended.stderr

    return json.loads(wait_for(line, attempt))


def send(rig: Rig, node: Node, sender: str = SENDER, recipient: str = "") -> str:
    """Sends until the message is accepted, and returns its recipient."""
    def attempt() -> str | None:
        address = recipient or rig.recipient()
        with Client(node.port) as client:
            return address if client.submit(message(), address, sender=sender).code == 250 else None

    return wait_for(f"{node.name} to accept mail", attempt)


def leader(rig: Rig, node: Node) -> Node:
    name = wait_for("a leader", lambda: node.get("/v1/cluster")["leader"])
    return next(relay for relay in rig.relays if relay.name == name)
