"""A node that `posthouse dev` runs."""

from kit.node import Node, Table
from kit.rig import Rig
from kit.system import Daemon, wait_for


def start_dev(node: Node, *options: str, **variables: str) -> None:
    """On the node's ports, and without its settings."""
    node.api = node.admin
    node.daemon = Daemon(node.program, "dev", "--smtp", str(node.port), "--http", node.admin,
                         *options, **variables)
    node.runs.append(node.daemon)
    node.is_running = True
    node.wait_until_ready()


class DevRig(Rig):
    """If a guard failed, the node would ask the machine's DNS and deliver by it."""

    needs_own_network = True

    def prepare(self) -> None:
        self.temporary = self.folder / "tmp"
        self.temporary.mkdir()

    def dev(self, *options: str) -> Node:
        start_dev(self.relay, *options, TMPDIR=str(self.temporary))
        return self.relay

    def caught(self, to: str) -> Table:
        return wait_for(f"mail for {to}",
                        lambda: self.relay.get(f"/v1/messages?to={to}")["messages"])[0]
