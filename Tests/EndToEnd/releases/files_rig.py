"""A rig whose nodes have settings files in folders of their own, and the data of release 0.6.0."""

from pathlib import Path

from kit.node import Node, Table
from kit.smtp_client import Client
from kit.system import wait_for
from operators.settings.settings_rig import SettingsRig, version


def block(*names: str) -> list[Table]:
    return [{"from": [f"*@{name}.test"], "do": "refuse"} for name in names]


def drop_in(node: Node, name: str) -> Path:
    return node.path.with_name("posthouse.d") / name


class FilesRig(SettingsRig):
    def configure(self, relay: Node) -> None:
        relay.path = self.folder / f"etc-{relay.name}" / "posthouse.toml"
        relay.path.with_name("posthouse.d").mkdir(parents=True)
        relay.settings["access"] = block("filed")

    def upgrade(self, *nodes: Node) -> None:
        """Starts these nodes together. Each must handle mail."""
        for node in nodes:
            node.launch()
        for node in nodes:
            self.becomes_ready(node)
            self.equal(f"differences on {node.name}", node.daemon.find("files are not stored"), [])

    def becomes_ready(self, node: Node) -> None:
        node.wait_until_ready()
        wait_for(f"{node.name} to handle mail", lambda: node.request("/readyz").status == 200)

    def catch_up(self) -> None:
        """Waits until all running nodes are connected, and use the newest version."""
        names = {node.name for node in self.running}
        for node in self.running:
            wait_for(f"the peers of {node.name}", lambda n=node: names <= {
                peer["name"] for peer in n.get("/v1/cluster")["nodes"] if peer["state"] == "ready"})
        newest = self.leader().get("/v1/config")["version"]
        wait_for(f"version {newest}", lambda: all(version(n) >= newest for n in self.running))

    def blocks(self, *names: str) -> None:
        """Every running node refuses exactly these senders."""
        def refused(node: Node) -> list[set[str]] | None:
            codes = {}
            for name in ("filed", "stored", "edited"):
                with Client(node.port) as client:
                    reply = client.envelope([self.recipient()], sender=f"app@{name}.test")
                    codes[name] = reply.code // 100
            return None if 4 in codes.values() else [{n for n in codes if codes[n] == 5}]

        self.catch_up()
        for node in self.running:
            found = wait_for("a ready node", lambda n=node: refused(n))
            self.equal(f"the senders that {node.name} refuses", found[0], set(names))
