"""Nodes that cannot apply a version, that miss one, or that have lost its secrets."""

import shutil
import signal
import socket

import pytest

from kit.messages import MESSAGE
from kit.node import Node
from kit.smtp_client import Client
from kit.system import LOOPBACK, Daemon, free_port, is_listening, run, wait_for
from operators.settings.settings_rig import (
    APPLY, ROLLBACK, SettingsRig, apply, insist, request, route, status, verdicts, version)


def start_without_cluster_settings(node: Node) -> None:
    node.daemon = Daemon(node.program, "serve", "--config", str(node.path),
                         "--without-cluster-settings")
    node.runs.append(node.daemon)
    node.is_running = True
    node.wait_until_ready()


def test_refusing(rig: SettingsRig) -> None:
    """Only c takes its listener from the cluster, since all nodes share one machine."""
    rig.cluster()
    a, _, c = rig.relays
    first = route(rig.host) | {"listener": c.settings["listener"]}
    rig.start()
    apply(a, first)
    c.settings["listener"] = []
    c.reload()
    port = free_port()
    second = route(rig.host) | {"listener": [{"address": f"{LOOPBACK}:{port}"}]}
    with socket.create_server((LOOPBACK, port)):
        with rig.case("the check"):
            answer = insist(a, APPLY, request(second))
            rig.refused(answer, 422, f"{port} is in use")
            rig.refused(answer, 422, "(on c)")
            rig.equal("the version", a.get("/v1/config")["version"], 2)
        with rig.case("forced"):
            rig.equal("the verdicts", verdicts(apply(a, second, force=True)),
                      {"a": "applied", "b": "applied", "c": "refuses"})
            for restarts in (False, True):
                if restarts:
                    c.restart()
                rig.says(a, "settings_refused", "c stays on version 2", "is in use")
                rig.equal("the metrics", [c.metric(f"settings_{name}")
                                          for name in ("version", "outdated")], [2, 1])
                rig.goes_to(rig.host, c)
    with rig.case("the port is free again"):
        wait_for("version 3", lambda: version(c) == 3)
        c.port = port
        rig.goes_to(rig.host, c)
        wait_for("no note", lambda: "settings_refused" not in status(a))
    with rig.case("without the cluster's settings"):
        c.kill()
        start_without_cluster_settings(c)
        rig.says(a, "no_settings", "c was started without")
        rig.equal("readiness", c.request("/readyz").status, 503)
        rig.equal("HTTP", c.inject(rig.recipient()).status, 503)
        rig.equal("a rollback there", insist(c, ROLLBACK, {"version": 2}).status, 200)
    with rig.case("a port of the version on the disk is taken"):
        c.kill()
        apply(a, second)
        with socket.create_server((LOOPBACK, int(first["listener"][0]["address"].split(":")[1]))):
            c.start()
            rig.goes_to(rig.host, c)


def test_a_wider_listener_meets_another_program(rig: SettingsRig) -> None:
    """The node has the port at one address, and another program has it at a second address."""
    node, port = rig.relay, free_port()
    narrow, wide = (route(rig.host) | {"listener": [{"address": f"{host}:{port}"}]}
                    for host in ("127.0.0.2", "0.0.0.0"))
    rig.start()
    apply(node, narrow)
    node.settings["listener"] = []
    node.reload()
    with socket.create_server((LOOPBACK, port)):
        rig.refused(insist(node, APPLY, request(wide)), 422, f"{LOOPBACK}:{port} is in use")
    rig.equal("the verdicts", verdicts(apply(node, wide)), {"a": "applied"})
    node.port = port
    rig.goes_to(rig.host, node)
    rig.equal("the way back", verdicts(apply(node, narrow)), {"a": "applied"})


def test_outdated(rig: SettingsRig) -> None:
    """A node without the newest version must not undo it."""
    rig.cluster()
    rig.start()
    stale = rig.leader()
    other = next(node for node in rig.relays if node is not stale)
    apply(other, route(rig.host))
    rig.goes_to(rig.host, other)
    with rig.case("a leader that refuses a version hands over"):
        own, stale.settings["listener"] = stale.settings["listener"], []
        apply(other, route(rig.host) | {"listener": own})
        stale.reload()
        with socket.create_server((LOOPBACK, 0)) as taken:
            listener = [{"address": f"{LOOPBACK}:{taken.getsockname()[1]}"}]
            found = apply(other, route(rig.other) | {"listener": listener}, force=True)
            rig.equal("its verdict", verdicts(found)[stale.name], "refuses")
            wait_for("another leader", lambda: rig.leader() is not stale)


@pytest.mark.slow
def test_returning(rig: SettingsRig) -> None:
    """Only c delivers, so each message shows the version that c has used for it."""
    rig.cluster()
    a, b, c = rig.relays
    for node in (a, b):
        node.settings["delivery"]["enabled"] = False
    rig.start()
    apply(a, route(rig.host))

    def queue() -> list[str]:
        recipients = [rig.recipient() for _ in range(5)]
        rig.claimed.update(recipients)
        for to in recipients:
            a.send(to)
        return recipients

    with rig.case("after a kill"):
        c.kill()
        rig.equal("the verdict", verdicts(apply(a, route(rig.other)))["c"], "unreached")
        waiting = queue()
        c.start()
        rig.other.wait_for(waiting)
    with rig.case("after a pause"):
        c.daemon.freeze()
        wait_for("c to be missed", lambda: "voter_unreachable" in status(a))
        apply(a, route(rig.host))
        waiting = queue()
        c.daemon.process.send_signal(signal.SIGCONT)
        rig.host.wait_for(waiting)
    with rig.case("with an empty disk, and a value that counts from a start on"):
        c.kill()
        shutil.rmtree(c.data)
        apply(a, route(rig.other) | {"history": {"enabled": False}})
        waiting = queue()
        c.start()
        rig.other.wait_for(waiting)
        rig.refused(c.request("/v1/events"), 409, "keeps no history")
    with rig.case("without a quorum"):
        wait_for("health", lambda: not a.get("/v1/cluster")["reasons"])
        rig.wait_until_empty()
        for node in rig.relays:
            node.kill()
        c.launch()
        c.daemon.wait_for_line("listening admin")
        rig.equal("the version", version(c), 5)
        rig.check("no listener yet", not is_listening(c.port))
        b.start()
        c.wait_until_ready()
        c.daemon.process.terminate()
        rig.equal("the exit code", c.daemon.process.wait(), 0)
        c.start()
        rig.goes_to(rig.other, b)


def test_lost_key(rig: SettingsRig) -> None:
    """Mail waits for the settings, and does not take the way of a node without them."""
    node = rig.relay
    rig.start()
    smart = {"domains": ["other.test"], "via": "smtp://smart.test", "user": "u", "password": "p",
             "tls": "verify"}
    settings = {"route": [smart, *route(rig.host)["route"]]}
    apply(node, settings)
    to = rig.recipient()
    rig.host.replies[to] = "451 4.3.0 Try later"
    node.send(to)
    wait_for("the deferral", lambda: to in node.last_replies("deferred"))
    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.kill()
    del rig.host.replies[to]
    shutil.rmtree(node.data)
    run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    rig.says(node, "no_settings", "lost with the seal key", "config apply")
    with Client(node.port) as client:
        rig.begins(client.greeting, "greeting: 421")
    for verb, code in (("rollback 2 --yes", 66), (f"export {rig.folder}/out", 66),
                       ("adopt --again --yes", 78)):
        ended = node.call(f"config {verb}")
        rig.check(f"the next step after {verb}",
                  ended.returncode == code and "config apply FILE" in ended.stderr, ended)
    rig.check("the text", "smart.test" in node.get("/v1/config")["text"])
    rig.equal("the verdict", verdicts(apply(node, settings)), {"a": "applied"})
    node.command("queue", "release", "--all", "--yes")
    node.retry()
    rig.arrived(to)
    rig.deliver(node.port, MESSAGE)


def test_lost_key_keeps_the_stored_routes(rig: SettingsRig) -> None:
    """The stored settings have no secret, and the node's file has a route too."""
    node, backup = rig.relay, str(rig.folder / "backup")
    node.settings |= route(rig.other)
    rig.start()
    apply(node, route(rig.host, domains=["example.test"]))
    node.command("backup", "save", backup)
    node.kill()
    shutil.rmtree(node.data)
    run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    rig.goes_to(rig.host, node)
    rig.contains("the file's route", node.command("config", "get", "route"), f":{rig.other.port}")
