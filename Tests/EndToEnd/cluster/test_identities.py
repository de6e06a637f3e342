"""Who is not a member, or not who it says, is refused, logged and counted (invariant 8)."""

import socket
import subprocess

from kit.node import Node
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, run, wait_for

MISCONFIGURED = 78


class IdentityRig(Rig):
    programs = {"openssl": "openssl"}
    leaves_mail_queued = True

    def configure(self, relay: Node) -> None:
        relay.settings["delivery"]["enabled"] = False

    def outsider(self, name: str) -> Node:
        (folder := self.folder / "outside").mkdir()
        node = Node(self.program, folder, name, self.host.port, self.dns.port)
        self.configure(node)
        self.callback(node.kill)
        return node

    def claim_membership(self, node: Node) -> None:
        """Gives it the cluster's settings, with the certificate for its name and a new port."""
        node.settings["cluster"] = self.relay.settings["cluster"] | {
            "listen": f"{LOOPBACK}:{free_port()}", "key": f"{self.folder}/ca/{node.name}.key",
            "certificate": f"{self.folder}/ca/{node.name}.pem"}

    def stays_out(self, node: Node) -> None:
        self.check("no start", "ready" not in node.daemon.lines)
        node.daemon.expected_codes.add(MISCONFIGURED)
        node.kill()


def refusals(nodes: list[Node], *causes: str) -> float:
    return sum(node.metric(f'peer_refusals_total{{cause="{cause}"}}', may_be_unused=True)
               for node in nodes for cause in causes)


def test_strangers(rig: IdentityRig) -> None:
    rig.cluster()
    rig.start()
    a, address = rig.relay, rig.relay.settings["cluster"]["listen"]
    run(rig.folder, rig.program, "ca", "init", "other")
    run(rig.folder, rig.program, "ca", "issue", "other", "--node", "b", "--address", LOOPBACK)
    foreign = ["-cert", "other/b.pem", "-key", "other/b.key"]
    for cause, options in ("certificate_missing", []), ("certificate_untrusted", foreign):
        # In TLS 1.3, the client learns of the refusal after its own handshake.
        subprocess.run(["openssl", "s_client", "-connect", address, *options], cwd=rig.folder,
                       input=b"hello\n", capture_output=True, timeout=PATIENCE_SECONDS)
        wait_for(cause, lambda cause=cause: refusals([a], cause))
    a.daemon.wait_for_line("certificate_missing")
    with socket.create_connection(address.split(":")) as plain:
        plain.sendall(b"EHLO stranger.test\r\n")
        wait_for("the refusal of plain text", lambda: refusals([a], "tls"))
    with rig.case("a node of another cluster, with a certificate of the same authority"):
        run(rig.folder, rig.program, "ca", "issue", "ca", "--node", "d", "--address", LOOPBACK)
        d = rig.outsider("d")
        d.start()
        d.stop()
        rig.claim_membership(d)
        d.launch()
        wait_for("the refusal", lambda: refusals(rig.relays, "other_cluster"))
        wait_for("its own report", lambda: any(
            "cluster" in line and "refuse" in line for line in d.daemon.lines))
        rig.stays_out(d)
    rig.wait_until_healthy()
    rig.equal("the members", [len(n.get("/v1/cluster")["nodes"]) for n in rig.relays], [3] * 3)
    a.send(rig.recipient())


def test_a_copied_disk(rig: IdentityRig) -> None:
    rig.cluster()
    rig.start()
    a, *others = rig.relays
    a.send(rig.recipient())
    rig.wait_until_healthy()
    a.stop()
    twin = rig.outsider("a")
    rig.claim_membership(twin)
    run(rig.folder, "cp", "-a", str(a.data), str(twin.data))
    a.start()
    rig.wait_until_healthy()
    with rig.case("while the original runs"):
        twin.launch()
        wait_for("the refusal", lambda: refusals(others, "rolled_back", "same_name"))
        for _ in range(5):
            rig.accepted(rig.attempt(others[0].port))
        rig.stays_out(twin)
        rig.wait_until_healthy()
    with rig.case("after the original has gone on and stopped"):
        applied = a.get("/v1/cluster")["local"]["applied"]
        wait_for("the others to hear how far its log goes", lambda: all(
            node.get("/v1/cluster")["nodes"][0]["applied"] >= applied for node in others))
        a.stop()
        before = refusals(others, "rolled_back")
        twin.launch()
        wait_for("the refusal", lambda: refusals(others, "rolled_back") > before
                 or "rolled back or copied" in str(twin.daemon.lines))
        wait_for("the cause", lambda: any(n.daemon.find("rolled back or copied") for n in others))
        rig.stays_out(twin)
    a.start()
    rig.wait_until_healthy()
    a.send(rig.recipient())
    rig.settle()
    rig.equal("the messages", [n.get("/v1/queue")["total"] for n in rig.relays], [7] * 3)
