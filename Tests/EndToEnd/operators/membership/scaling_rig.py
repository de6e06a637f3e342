"""Nodes that have only a secret and the addresses of a, b and c."""

import shutil
import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from kit.node import Node, start_all
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for, write_secret

SECRET = b"a-secret-for-tests-0123456789\n"


class ScalingRig(Rig):
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.addresses = {name: f"{LOOPBACK}:{free_port()}" for name in "abcdefghi"}

    def configure(self, relay: Node) -> None:
        relay.settings["cluster"] = {
            "name": "test", "listen": self.addresses[relay.name],
            "join": [self.addresses[name] for name in "abc"],
            "join_secret_file": write_secret(self.folder / f"{relay.name}.secret", SECRET)}

    def add(self, names: str) -> list[Node]:
        return [self.add_relay(name) for name in names]

    def grow(self, nodes: Sequence[Node]) -> None:
        start_all(nodes)
        self.wait_for_members(self.running)

    def roles(self, asked: Node) -> dict[str, str]:
        return {node["name"]: node["role"] for node in asked.get("/v1/cluster")["nodes"]}

    def wait_for_members(self, nodes: Sequence[Node]) -> None:
        """They are the whole cluster, and three of them vote."""
        def is_whole() -> bool:
            roles = self.roles(nodes[0])
            return (sorted(roles) == sorted(node.name for node in nodes)
                    and list(roles.values()).count("voter") == 3
                    and nodes[0].get("/v1/cluster")["status"] == "healthy")

        wait_for(f"the members {[node.name for node in nodes]}", is_whole, 0.3)

    def hold_mail(self, nodes: Sequence[Node], count: int) -> list[str]:
        """Mail through each node, which the next host defers until `release`."""
        recipients = [self.recipient() for _ in range(count)]
        self.host.replies |= dict.fromkeys(recipients, "450 4.2.0 later")
        for number, recipient in enumerate(recipients):
            nodes[number % len(nodes)].send(recipient)
        return recipients

    def release(self, recipients: Sequence[str]) -> None:
        self.expect_mail(*recipients)
        self.host.replies.clear()

        def have_arrived() -> bool:
            self.running[0].run("queue", "retry", "--all", "--yes")
            return all(recipient in self.host.mails for recipient in recipients)

        wait_for("the held mail", have_arrived)
        self.checks += 1

    def leave(self, nodes: Sequence[Node]) -> list[subprocess.CompletedProcess[str]]:
        """All at once. Each is killed as soon as its command has allowed that."""
        def leave(node: Node) -> subprocess.CompletedProcess[str]:
            ended = node.run("cluster", "leave", "--timeout", "100s")
            if ended.returncode == 0:
                node.kill()
            return ended

        with ThreadPoolExecutor(len(nodes)) as pool:
            return list(pool.map(leave, nodes))


def wipe(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.data)


def cluster_id(node: Node) -> str:
    return node.get("/v1/cluster")["cluster_id"]


def waits(node: Node, *words: str) -> None:
    wait_for(f"{node.name} to wait with {words}",
             lambda: node.daemon.find("waiting for the cluster", *words), 0.2)
