"""A node tells systemd the result of its start. `deployment/packages` uses the real systemd."""

import socket
import subprocess

import pytest

from kit.node import Node, toml
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for


class Unit:
    """Starts a node as a unit with Type=notify does."""

    def __init__(self, rig: Rig, node: Node) -> None:
        self.rig, self.node = rig, node
        self.socket = rig.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.socket.bind(str(rig.folder / "notify"))
        self.socket.setblocking(False)
        self.log = rig.folder / "unit.log"

    def start(self) -> int | None:
        """Returns the exit code, or None once the node has reported its start."""
        variables = {"NOTIFY_SOCKET": self.socket.getsockname(),
                     "RUNTIME_DIRECTORY": self.rig.folder}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [self.rig.program, "serve", "--config", self.node.path], stderr=log, env=variables)
        self.rig.callback(self.stop)
        wait_for("the result", lambda: self.is_started() or self.process.poll() is not None)
        return self.process.returncode

    def is_started(self) -> bool:
        try:
            return self.socket.recv(100) == b"READY=1"
        except BlockingIOError:
            return False

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(60)


def test_a_single_node(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    node.stop()
    unit = Unit(rig, node)
    rig.equal("a good start", unit.start(), None)
    rig.deliver(node.port)
    unit.stop()
    with socket.create_server((LOOPBACK, node.port)):
        rig.check("a start without the port", unit.start())
        rig.contains("the reason", unit.log.read_text(), f"{node.port}", "in use")
    node.start()


@pytest.mark.parametrize("key", ["unknown", "max_received"])
def test_a_refused_file_fails_one_start(rig: Rig, key: str) -> None:
    """The second key contradicts a value that is stored while the node is down."""
    rig.cluster()
    rig.start()
    node, other = rig.relays[:2]
    node.stop()
    other.command("cluster", "health", "--without", node.name, "--wait", "60s")
    other.command("config", "set", "relay.max_received", "66")
    node.path.write_text(toml(node.settings | {"relay": node.settings["relay"] | {key: 77}}))
    unit = Unit(rig, node)
    for _ in range(2):
        rig.equal("the operator's start", unit.start(), 75)
        rig.contains("the reason", unit.log.read_text(), key)
        rig.equal("the next start", unit.start(), None)
        wait_for("the node", lambda: node.request("/readyz").status == 200)
        rig.deliver(node.port)
        unit.stop()
    node.start()


def test_no_start_waits_for_a_quorum(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    for node in rig.relays:
        node.kill()
    unit = Unit(rig, rig.relay)
    rig.equal("the start", unit.start(), None)
    rig.exits(rig.relay.run("cluster", "health"), 11)
    unit.stop()
    rig.start()
