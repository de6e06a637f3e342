"""An upgrade from 0.6.0 keeps the effective settings, and so does going back."""

import contextlib
import itertools
import os
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.node import Node, toml
from kit.smtp_client import Client
from kit.system import run, wait_for, write_secret
from operators.enrollment.machines import Machine
from operators.settings.settings_rig import apply, route

from .files_rig import EARLIER, FilesRig, block, drop_in
from .test_rolling import MESSAGES_PER_STEP, PAUSE_SECONDS, Sender

pytestmark = pytest.mark.release("0.6.0")

# Copies the data directory to a disk on which a file leaves 12 MiB free.
SMALL_DISK = """mount -t tmpfs -o size=4g,mode=700 small "$0" && cp -a "$0.old/." "$0" &&
    mount -o remount,size=$(($(du -sm "$0" | cut -f1) + 412))m "$0" &&
    fallocate -l 400MiB "$0/filler" && exec "$@" """


def effective(node: Node) -> dict[str, str]:
    return {one["key"]: one["value"] for one in node.get("/v1/config/effective")["values"]}


def test_single_node_keeps_every_value(rig: FilesRig) -> None:
    node = rig.relay
    node.settings["relay"] |= {"max_received": 31, "max_recipients": 141}
    # The default of 0.6.0 must stay in force if it is stated.
    node.settings["delivery"]["messages_per_connection"] = 10
    rig.start()
    node.command("config", "adopt", "--yes")
    for key, value in {"relay.max_received": "32", "relay.max_recipients": "142",
                       "delivery.expire": "3d"}.items():
        node.command("config", "set", key, value, "--yes")
    node.command("config", "add", "-", "--yes", content=toml({"access": block("stored")}))
    node.settings["access"] = block("filed")
    node.settings["delivery"]["expire"] = "4d"
    drop_in(node, "override.toml").write_text("relay.max_recipients = 141\n")
    node.restart()
    before = effective(node)
    rig.equal("an adopted line, override.toml, and a setting of the leader", [
        before[key] for key in ("relay.max_received", "relay.max_recipients", "delivery.expire")],
        ["32", "141", '"3d"'])
    for step in rig.upgrade, lambda node: node.restart(), rig.go_back, rig.upgrade:
        step(node)
        after = effective(node)
        rig.equal("changed values", {key for key in before if after.get(key) != before[key]}, set())
        rig.blocks("filed")


def test_hidden_rules_stay_off(rig: FilesRig) -> None:
    a, b, c = rig.start_cluster(access=block("filed"))
    apply(a, {"access": block("stored")} | route(rig.other))
    for node in b, a, c:
        rig.upgrade(node)
        rig.blocks("filed")
    rig.goes_to(rig.host, a, b, c)


def test_commands_of_old_node_keep_the_parts(rig: FilesRig) -> None:
    a, b, c = rig.start_cluster(access=block("filed"))
    b.command("config", "set", "relay.max_received", "31", "--yes")
    rig.upgrade(a)
    for words, value in ((("set", "relay.max_received", "32"), "32"), (("rollback", "1"), "31")):
        rig.catch_up()
        b.command("config", *words, "--yes")
        wait_for("the change", lambda v=value: effective(a)["relay.max_received"] == v)
        rig.blocks("filed")
        rig.goes_to(rig.host, a)
    a.restart()
    rig.blocks("filed")
    rig.upgrade(b, c)
    rig.blocks("filed")


@pytest.mark.slow
@pytest.mark.parametrize("order", ["abc", "cba"])
def test_copies_of_join(rig: FilesRig, order: str) -> None:
    machines = {name: Machine(EARLIER, rig.folder / f"machine-{name}", name, rig.dns.port)
                for name in "abc"}
    rig.relays[:] = machines.values()
    for machine in machines.values():
        rig.callback(machine.kill)
    a, b, c = machines.values()
    a.settings |= route(rig.host)
    a.settings["route"].insert(0, {
        "domains": ["login.test"], "via": "smtp://next.test", "user": "app",
        "password_file": write_secret(a.folder / "password", b"secret\n")})
    a.settings["delivery"]["delay_notice"] = "2h"
    a.found()
    for machine in b, c:
        machine.enter(a)
    a.reaches("healthy a:voter b:voter c:voter")
    rig.upgrade(*(machines[name] for name in order))
    rig.goes_to(rig.host, a, b, c)
    a.settings["route"][1:] = route(rig.other)["route"]
    a.settings["delivery"] |= {"delay_notice": "1h", "expire": "3d"}
    a.reload()
    rig.catch_up()
    rig.goes_to(rig.other, a, b, c)
    rig.equal("the edits", [effective(c)[f"delivery.{key}"] for key in ("delay_notice", "expire")],
              ['"1h"', '"3d"'])


def test_full_disk(rig: FilesRig) -> None:
    """The node cannot store its files, and must deliver with them to regain space."""
    if os.geteuid() != 0:
        pytest.skip("mounting a small disk needs root")
    node = rig.relay
    node.settings["access"] = block("filed")
    rig.start()
    apply(node, {"access": block("stored")} | route(rig.other))
    node.settings["delivery"]["enabled"] = False
    node.restart()
    node.send(to := rig.recipient())
    node.settings["delivery"]["enabled"] = True
    node.stop()
    node.data.rename(node.data.with_suffix(".old"))
    node.data.mkdir()
    node.launcher = ["unshare", "--mount", "sh", "-c", SMALL_DISK, str(node.data)]
    rig.launch(node, rig.program)
    rig.arrived(to)
    run(rig.folder, "nsenter", "-m", "-t", str(node.daemon.process.pid), "rm",
        str(node.data / "filler"))
    wait_for("the converted version", lambda: node.get("/v1/config")["version"] == 2)
    rig.blocks("filed")


def test_adopt_before_going_back(rig: FilesRig) -> None:
    """0.6.0 would let a's rule hide the stored one, and would not give it to the other nodes."""
    a, b, c = rig.start_cluster()
    rig.upgrade(a, b, c)
    a.settings["access"] = block("filed")
    a.reload()
    b.command("config", "add", "-", "--yes", content=toml({"access": block("stored")}))
    rig.blocks("filed", "stored")
    a.command("config", "adopt", "--yes")
    rig.catch_up()
    rig.go_back(a, b, c)
    rig.blocks("filed", "stored")
    rig.goes_to(rig.host, a, b, c)
    rig.upgrade(a, b, c)
    rig.blocks("filed", "stored")


@pytest.mark.slow
def test_there_and_back_under_load(rig: FilesRig) -> None:
    nodes = rig.start_cluster(access=block("filed"))
    apply(nodes[0], {"access": block("stored")} | route(rig.other))
    stop = threading.Event()
    senders = [Sender(rig, node, stop) for node in nodes]
    blocked = ["filed"]

    def offend() -> None:
        for node in itertools.cycle(nodes):
            if stop.wait(PAUSE_SECONDS):
                return
            sender = f"app@{blocked[-1]}.test"
            with contextlib.suppress(OSError), Client(node.port) as client:
                reply = client.envelope([rig.recipient()], sender=sender)
                rig.check(f"{node.name} to refuse {sender}", reply.code >= 400, str(reply))

    def each(step: Callable[[Node], None]) -> None:
        for node in nodes:
            step(node)
            goals = {sender: len(sender.accepted) + MESSAGES_PER_STEP for sender in senders}
            wait_for("mail", lambda goals=goals: all(
                len(sender.accepted) >= goal for sender, goal in goals.items()), 0.1)

    def edit(node: Node) -> None:
        node.settings["access"] = block("filed", "edited")
        node.reload()

    with ThreadPoolExecutor(len(senders) + 1) as pool:
        runs = [pool.submit(work) for work in (offend, *(sender.run for sender in senders))]
        try:
            each(rig.upgrade)
            each(rig.go_back)
            each(edit)
            blocked.append("edited")
            each(rig.upgrade)
        finally:
            stop.set()
        for work in runs:
            work.result()
    rig.host.wait_for([to for sender in senders for to in sender.accepted])
    rig.equal("misrouted mail", list(rig.other.mails), [])
    rig.blocks("filed", "edited")
