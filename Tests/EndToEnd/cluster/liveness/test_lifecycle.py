"""Nodes that move, start, drain and stop."""

import contextlib
import os
import subprocess
import threading

import pytest

from kit.next_host import Session
from kit.node import Node, form_cluster, stop_all, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, wait_for


def form(rig: Rig, voters: int) -> None:
    rig.add_relay("b")
    rig.add_relay("c")
    form_cluster(rig.relays, rig.folder, voters)
    rig.start()


def move(*nodes: Node) -> None:
    for node in nodes:
        node.settings["cluster"]["listen"] = f"{LOOPBACK}:{free_port()}"


def wait_for_all_links(rig: Rig) -> None:
    for node in rig.relays:
        node.wait_for_metric('peer_links{link="bulk"}', 2)


def is_ready(node: Node) -> bool:
    with contextlib.suppress(ConnectionError):
        return node.request("/readyz").status == 200
    return False


def test_all_members_move(rig: Rig) -> None:
    form(rig, voters=1)
    a, b, c = rig.relays
    for node in b, c:
        a.ask(f"cluster promote {node.name}")
    stop_all(rig.relays)
    move(a, b, c)
    for node in rig.relays:
        node.settings["cluster"]["seeds"] = [f"a@{a.settings['cluster']['listen']}"]
    rig.start()
    wait_for_all_links(rig)
    wait_for("the new rows", lambda: {"b", "c"} == {
        line["peer"] for node in rig.relays for line in node.logged("a member has a new address")})
    for node in b, c:
        node.send(to := rig.recipient())
        rig.arrived(to)
    # Without the seed, only the rows tell where the other is.
    stop_all(rig.relays)
    b.launch()
    c.start()
    b.wait_until_ready()


def test_two_seeds_move_and_no_list_is_changed(rig: Rig) -> None:
    form(rig, voters=3)
    stop_all(rig.relays)
    move(*rig.relays[:2])
    rig.start()
    wait_for_all_links(rig)


def test_drain_of_the_last_voter_ends(rig: Rig) -> None:
    form(rig, voters=1)
    rig.relay.command("cluster", "drain", "a")
    rig.relays[1].send(to := rig.recipient())
    rig.arrived(to)


@pytest.mark.parametrize(("verb", "nodes"), [("drain", 3), ("remove", 3), ("drain", 1)])
def test_a_paced_list_does_not_keep_a_node(rig: Rig, verb: str, nodes: int) -> None:
    """At its rate, the list takes much longer than the command waits."""
    if nodes > 1:
        rig.cluster()
    rig.dns.put("paced.test", "MX", "1 mx.paced.test.")
    rig.dns.put("mx.paced.test", "A", LOOPBACK)
    for node in rig.relays:
        del node.settings["route"], node.settings["relay"]["domains"]
        node.settings["delivery"] |= {"port": rig.host.port, "recipients_per_transaction": 1}
        node.settings["provider"] = [{"name": "paced", "domains": ["paced.test"], "rate": "60/m"}]
    rig.start()
    readers = [rig.recipient("paced.test") for _ in range(300)]
    rig.expect_mail(*readers)
    rig.relay.send(*readers)
    holder = wait_for("a begun list", lambda: [one for one in rig.relays if one.delivered()])[0]
    other = next((node for node in rig.relays if node is not holder), holder)
    options = ["--force", "--timeout", "30s", *(["--yes"] if verb == "remove" else [])]
    wait_for(f"the end of {verb}", lambda: other.run(
        "cluster", verb, holder.name, *options).returncode == 0)
    if other is holder:
        holder.ask("cluster undrain a")
    else:
        holder.stop()
    for node in rig.running:
        del node.settings["provider"][0]["rate"]
        node.reload()
    rig.host.wait_for(readers)
    rig.wait_until_empty()
    rig.equal("duplicates", rig.host.duplicates, 0)
    rig.equal("the attempts", {
        int(line["attempt"]) for node in rig.running for line in node.logged("delivery attempt")},
        {1})


def test_a_drain_during_a_transaction_costs_no_attempt(rig: Rig) -> None:
    """The rest of a list is recalled while its first recipient is under way."""
    begun, recalled = threading.Event(), threading.Event()
    rig.callback(recalled.set)

    def script(stage: str, _: Session) -> None:
        if stage == "dot":
            begun.set()
            recalled.wait(PATIENCE_SECONDS)

    rig.host.script = script
    rig.dns.put("narrow.test", "MX", "1 mx.narrow.test.")
    rig.dns.put("mx.narrow.test", "A", LOOPBACK)
    node = rig.relay
    del node.settings["route"], node.settings["relay"]["domains"]
    node.settings["delivery"] |= {"port": rig.host.port, "recipients_per_transaction": 1}
    node.settings["provider"] = [{"name": "narrow", "domains": ["narrow.test"], "connections": 1}]
    rig.start()
    *readers, witness = (rig.recipient("narrow.test") for _ in range(4))
    node.send(*readers)
    wait_for("a transaction", begun.is_set)

    def is_leased() -> bool:
        return witness in node.run("queue", "list", "--state", "leased").stdout

    # The lease of this message ends at once, which shows that the recall has happened.
    node.send(witness)
    wait_for("a second lease", is_leased)
    node.run("cluster", "drain", "a", "--force", "--timeout", "1s")
    wait_for("the recall", lambda: not is_leased())
    recalled.set()
    node.ask("cluster drain a --force")
    node.ask("cluster undrain a")
    rig.host.wait_for([*readers, witness])
    rig.wait_until_empty()
    rig.equal("the attempts", {int(one["attempt"]) for one in node.logged("delivery attempt")}, {1})


def test_a_ready_node_greets(rig: Rig) -> None:
    # Opening many listeners takes a while.
    ports = [rig.relay.add_listener() for _ in range(30)]
    rig.relay.launch()
    wait_for("/readyz", lambda: is_ready(rig.relay), pause_seconds=0)
    Client(ports[-1]).close()


def test_sigterm_with_a_full_log_pipe(rig: Rig) -> None:
    reader, writer = os.pipe2(os.O_NONBLOCK)
    rig.callback(os.close, reader)
    rig.callback(os.close, writer)
    os.write(writer, bytes(4 << 20))
    os.set_blocking(writer, True)
    node = rig.relay
    node.path.write_text(toml(node.settings))
    process = subprocess.Popen([rig.program, "serve", "--config", node.path], stderr=writer)
    rig.callback(process.kill)
    wait_for("/readyz", lambda: is_ready(node))
    rig.deliver(node.port)
    process.terminate()
    rig.equal("the exit code", process.wait(PATIENCE_SECONDS), 0)


def test_the_cause_of_a_failed_start_is_the_last_line(rig: Rig) -> None:
    """Another thread writes the log, and may be late with the warning about open files."""
    node = rig.relay
    node.settings["node"]["data"] = str(node.path / "data")
    node.path.write_text(toml(node.settings))
    command = ["prlimit", "--nofile=4096", rig.program, "serve", "--config", str(node.path)]
    for _ in range(20):
        ended = subprocess.run(command, text=True, capture_output=True, timeout=PATIENCE_SECONDS,
                               check=False)
        lines = ended.stderr.splitlines()
        rig.check("the warning", "open files leave room" in ended.stderr, lines)
        rig.check("the cause at the end", "Not a directory" in lines[-1], lines)
