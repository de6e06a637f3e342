"""Every node gives the same answer to the question whether a node may be stopped."""

import json
import os
import shutil
import subprocess

from kit.dkim_key import Key
from kit.messages import DOMAIN
from kit.node import NO_QUORUM, Node
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, ROOT, wait_for, write_secret

NOBODYS_ADDRESS = "192.0.2.1"


def stoppable(asked: Node) -> str:
    """The names of the nodes that may be stopped."""
    rows = asked.get("/v1/cluster")["nodes"]
    return "".join(row["name"] for row in rows if row.get("stop", {}).get("allowed"))


def wait_for_answers(nodes: list[Node], names: str) -> None:
    wait_for(f"all nodes to allow the stop of {names}",
             lambda: all(stoppable(node) == names for node in nodes))


def drain(asked: Node, name: str) -> subprocess.CompletedProcess[str]:
    """Asks again during an election, because a node without a leader does not judge a drain."""
    def attempt() -> subprocess.CompletedProcess[str] | None:
        ended = asked.run("cluster", "drain", name)
        return None if ended.returncode == NO_QUORUM else ended

    return wait_for(f"a verdict on the drain of {name}", attempt)


def package_restarts(node: Node) -> tuple[bool, str]:
    """Runs the decision of the package's postinst against the node, with a shorter wait."""
    functions = (ROOT / "Deploy/deb/posthouse/postinst").read_text().partition('\ncase "$1"')[0]
    program = node.path.with_name("posthouse")
    # The first answer is that of a node during an election.
    election = node.path.with_name("election")
    election.write_text(json.dumps({"quorum": False}))
    program.write_text(f"#!/bin/sh\ncat {election} 2>/dev/null && exec rm {election}\n"
                       f'exec {node.program} "$@" --server {node.url}\n')
    program.chmod(0o755)
    # A busy machine must not turn a refusal into a missing answer.
    changes = 'is_running() { true; }; timeout() { shift; "$@"; }; stop_wait_seconds=1'
    ended = subprocess.run(
        ["sh", "-c", f"{functions}\n{changes}; may_stop"], capture_output=True, text=True,
        env=os.environ | {"PATH": f"{program.parent}:{os.environ['PATH']}"},
        timeout=PATIENCE_SECONDS, check=False)
    return ended.returncode == 0, ended.stderr


def test_a_rolled_back_node_does_not_count(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    wait_for_answers(rig.relays, "abc")
    rig.equal("the answer", a.command("cluster", "health", "--without", ".", "--wait", "30s"),
              "a may be stopped\n")
    rig.equal("an unknown node", a.run("cluster", "health", "--without", "x").returncode, 66)
    c.stop()
    wait_for_answers([a, b], "c")
    restarts, told = package_restarts(a)
    rig.check("the package to keep the old version",
              not restarts and "c is unreachable" in told and "keeps running" in told, told)
    refusal = drain(a, "b")
    rig.check("a refused drain", refusal.returncode == 75 and "majority" in refusal.stderr, refusal)
    snapshot = rig.folder / "snapshot"
    shutil.copytree(c.data, snapshot)
    # The old copy lacks two starts. With only one, a node that catches up from the leader's
    # snapshot could not tell an expired session of that start from a session of its own.
    c.start()
    c.stop()
    c.start()
    c.send(to := rig.recipient())
    rig.arrived(to)
    rig.wait_until_empty()
    wait_for_answers(rig.relays, "abc")
    wait_for("the package to restart a spare node", lambda: package_restarts(a)[0])
    # After a power failure, no node remembers the state of its peers' disks.
    for node in rig.relays:
        node.kill()
    shutil.rmtree(c.data)
    snapshot.rename(c.data)
    for node in a, b:
        node.launch()
    for node in a, b:
        node.wait_until_ready()
    c.launch()
    for node in a, b:
        wait_for("the alarm of c", lambda node=node: any(
            reason["node"] == "c" and reason["label"] in ("alarm_session_refused", "voter_refused")
            for reason in node.get("/v1/cluster")["reasons"]))
    wait_for_answers([a, b], "c")
    refusal = b.run("cluster", "health", "--without", "a", "-o", "json")
    health = json.loads(refusal.stdout)
    rig.equal("the refusal", [refusal.returncode, health["can_lose"], health["without"]],
              [10, 0, "a"])
    rig.check("the reason", "no connected majority" in health["stop"]["reason"], refusal.stdout)
    c.kill()


def test_a_single_node_may_be_drained(rig: Rig) -> None:
    rig.start()
    refusal = rig.relay.run("cluster", "health", "--without", "a", "-o", "json")
    rig.equal("the refusal", [refusal.returncode, json.loads(refusal.stdout)["stop"]],
              [10, {"allowed": False, "reason": "a is the only node", "always_needed": True}])
    rig.equal("the package", package_restarts(rig.relay), (True, ""))
    rig.relay.command("cluster", "drain", "a")


def test_queued_mail_needs_its_pool_but_no_key_file(rig: Rig) -> None:
    """Only a has the pool's address, and only b has the key file."""
    rig.cluster()
    a, b, c = rig.relays
    for node in rig.relays:
        node.settings["pool"] = [{"name": "default", "addresses": [NOBODYS_ADDRESS]}]
        node.settings["dkim"] = {"keys": f"{node.data}.keys/{{domain}}/{{selector}}.pem"}
    a.settings["delivery"] |= {"source": [LOOPBACK], "source_pool": "default"}
    (keys := rig.folder / "b.keys" / DOMAIN).mkdir(parents=True)
    write_secret(keys / "s.pem", Key().pem)
    rig.start()
    wait_for_answers(rig.relays, "abc")
    rig.host.replies[to := rig.recipient()] = "452 4.2.2 Mailbox is busy"
    c.send(to)
    wait_for_answers(rig.relays, "bc")
    # While another node is silent, the missing majority is the reason instead.
    answer = wait_for("the pool as the reason", lambda: "an address of the default pool" in (
        ended := c.call("cluster health --without a")).stdout and ended)
    rig.equal("the exit code", answer.returncode, 10)
    rig.equal("a drain of the pool's node", drain(c, "a").returncode, 75)
    wait_for("the deferral", lambda: to in c.last_replies("deferred"))
    del rig.host.replies[to]
    c.ask("queue retry --all --yes")
    rig.arrived(to)
    wait_for_answers(rig.relays, "abc")
