"""A rig whose nodes run 0.6.0, each with settings files in a folder of its own."""

import subprocess
from pathlib import Path

from kit import releases
from kit.node import Node, Table, toml
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, is_listening, wait_for
from operators.settings.settings_rig import SettingsRig, status, version

EARLIER = releases.program("0.6.0")
BAD_SETTINGS = 78


def block(*names: str) -> list[Table]:
    return [{"from": [f"*@{name}.test"], "do": "refuse"} for name in names]


def drop_in(node: Node, name: str) -> Path:
    return node.path.with_name("posthouse.d") / name


class FilesRig(SettingsRig):
    def configure(self, relay: Node) -> None:
        relay.program = EARLIER
        relay.path = self.folder / f"etc-{relay.name}" / "posthouse.toml"
        relay.path.with_name("posthouse.d").mkdir(parents=True)

    def start_cluster(self, **shared: object) -> list[Node]:
        self.cluster()
        for node in self.relays:
            node.settings.update(shared)
        self.start()
        return self.relays

    def check_config(self, node: Node) -> subprocess.CompletedProcess[str]:
        """The new release's check, as the package runs it."""
        node.path.write_text(toml(node.settings))
        return subprocess.run([self.program, "check", "config", "--config", str(node.path)],
                              text=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def launch(self, node: Node, program: str) -> None:
        node.stop()
        node.program = program
        node.launch()

    def upgrade(self, *nodes: Node) -> None:
        for node in nodes:
            self.catch_up()
            self.exits(self.check_config(node), 0)
            self.launch(node, self.program)
            self.becomes_ready(node)
            # A node waits for a peer that it cannot ask yet.
            for line in node.daemon.find("files are not stored"):
                self.check(f"no difference on {node.name}", "cannot be asked" in line, line)

    def becomes_ready(self, node: Node) -> None:
        """A node that differs has also written the line "ready"."""
        node.wait_until_ready()
        wait_for(f"{node.name} to handle mail", lambda: node.request("/readyz").status == 200)

    def go_back(self, *nodes: Node) -> None:
        for node in nodes:
            self.launch(node, EARLIER)
            node.wait_until_ready()

    def stays_unready(self, node: Node, *words: str) -> None:
        """Starts the new release on the node, which must store nothing and handle no mail."""
        before = self.leader().get("/v1/config")["version"]
        self.launch(node, self.program)
        wait_for("the admin port", lambda: is_listening(int(node.admin.rpartition(":")[2])))
        wait_for("the comparison", lambda: "differs from" in status(node).get("no_settings", ""))
        self.says(node, "no_settings", *words)
        self.equal("the readiness", node.request("/readyz").status, 503)
        self.equal("the version", self.leader().get("/v1/config")["version"], before)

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
