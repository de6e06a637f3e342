"""Three nodes behind HAProxy: all get mail, and no client notices one that drains or stops."""

import json
import smtplib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.messages import HELO, MESSAGE, SENDER
from kit.node import Node, start_all
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for
from smtp.access.balancer_rig import ALLOWED, BalancerRig

PAUSE_BETWEEN_MESSAGES_SECONDS = 0.05


def becomes(rig: BalancerRig, node: Node, state: str) -> None:
    wait_for(f"{node.name} to be {state}", lambda: rig.column("status", node.name) == [state] * 3
             and (state == "DOWN" or rig.column("check_status", node.name)[0] == "L7OK"), 0.2)


def start(rig: BalancerRig) -> None:
    rig.cluster()
    start_all(rig.relays)
    rig.start_haproxy({})
    for node in rig.relays:
        becomes(rig, node, "UP")


def send(rig: BalancerRig) -> str:
    """In a session of its own, and without a second try. Returns the recipient."""
    with smtplib.SMTP(LOOPBACK, rig.front[25], HELO, PATIENCE_SECONDS, (ALLOWED, 0)) as client:
        client.sendmail(SENDER, [to := rig.recipient()], MESSAGE)
    return to


def test_nodes_that_die_or_stop_leave_the_pool(rig: BalancerRig) -> None:
    start(rig)
    for to in [send(rig) for _ in range(9)]:
        content = rig.arrived(to).content
        rig.check("the client's address",
                  f"Received: from {HELO} ([{ALLOWED}])".encode() in content, content)
    rig.equal("duplicates", rig.host.duplicates, 0)
    for node in rig.relays:
        rig.check(f"sessions at {node.name}", int(rig.column("stot", node.name)[0]) >= 2)
        rig.equal("lines about checks", [
            line for word in ("probe", "proxy", "readyz") for line in node.daemon.find(word)], [])
    name = wait_for("a leader", lambda: json.loads(
        rig.relay.run("cluster", "status", "-o", "json", "--ca", rig.pem).stdout)["leader"])
    leader, other, _ = sorted(rig.relays, key=lambda node: node.name != name)
    leader.kill()
    becomes(rig, leader, "DOWN")
    after_the_kill = send(rig)
    leader.start()
    becomes(rig, leader, "UP")
    other.stop()
    after_the_stop = send(rig)
    becomes(rig, other, "DOWN")
    rig.host.wait_for([after_the_kill, after_the_stop])


@pytest.mark.slow
def test_no_client_notices_a_drain_or_a_stop(rig: BalancerRig) -> None:
    def send_until_done() -> list[str]:
        sent = []
        while not done.wait(PAUSE_BETWEEN_MESSAGES_SECONDS):
            sent.append(send(rig))
        return sent

    start(rig)
    a, b, _ = rig.relays
    done, header = threading.Event(), f"PROXY TCP4 {ALLOWED} {LOOPBACK} 4000 25\r\n".encode()
    with ThreadPoolExecutor(1) as pool, Client(rig.back["b"][25], proxy_header=header) as idle:
        load = pool.submit(send_until_done)
        try:
            rig.equal("the greeting", idle.greeting.code, 220)
            a.command("cluster", "drain", "b", "--timeout", "60s", "--ca", rig.pem)
            rig.equal("the last reply to an idle client", idle.read().code, 421)
            becomes(rig, b, "DOWN")
            a.command("cluster", "undrain", "b", "--ca", rig.pem)
            becomes(rig, b, "UP")
            for node in rig.relays:
                node.stop()
                node.start()
                for one in rig.relays:
                    becomes(rig, one, "UP")
        finally:
            done.set()
    rig.check("some load", len(load.result()) > 50, len(load.result()))
    rig.host.wait_for(load.result())
    rig.equal("duplicates", rig.host.duplicates, 0)
