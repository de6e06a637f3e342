"""What a node does at the limits of its queue, its files and its memory, and at a user's limits."""

import base64
import os

import pytest

from kit import sasl
from kit.builds import is_optimized
from kit.messages import MESSAGE, SENDER, USER
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK, Daemon, free_port, is_listening, wait_for

LATER = "451 4.3.0 Try later"


def mail(node: Node) -> Reply:
    with Client(node.port) as client:
        return client.envelope([])


def test_quota_of_messages(rig: Rig) -> None:
    node, recipients = rig.relay, [rig.recipient() for _ in range(3)]
    node.settings["relay"]["max_queued_messages"] = 3
    rig.host.replies = dict.fromkeys(recipients, LATER)
    rig.start()
    for to in recipients:
        rig.equal("the alarms", node.get("/v1/cluster")["alarms"], [])
        node.send(to)
    rig.equal("the reply", str(mail(node)), "MAIL: 452 4.3.1 The queue is full, try again later")
    rig.equal("the alarms", node.get("/v1/cluster")["alarms"], ["quota"])
    node.wait_for_log("the queue is full", '"level":"error"')
    rig.equal("/readyz", node.request("/readyz").status, 200)
    node.wait_for_metric("queue_quota_used_ratio", 1)
    rig.check("send to fail", node.run("send", "x@far.test", content="Hello.\n").returncode)
    for to in recipients:
        node.deferral(to)
    rig.host.replies.clear()
    node.retry()
    rig.host.wait_for(recipients)
    wait_for("room", lambda: mail(node).code == 250 and not node.get("/v1/cluster")["alarms"])


def test_quota_of_bytes(rig: Rig) -> None:
    node, to = rig.relay, rig.recipient()
    node.settings["relay"]["max_queued_bytes"] = "1MB"
    rig.host.replies[to], rig.leaves_mail_queued = LATER, True
    rig.start()
    # Compression cannot make this fit.
    node.send(to, body=base64.encodebytes(os.urandom(1_200_000)).decode().replace("\n", "\r\n"))
    rig.begins(mail(node), "MAIL: 452")
    node.stop()
    node.start()
    rig.begins(mail(node), "MAIL: 452")
    node.settings["relay"]["max_queued_bytes"] = "1GB"
    node.reload()
    wait_for("room", lambda: mail(node).code == 250)


def test_out_of_files(rig: Rig) -> None:
    node = rig.relay
    node.launcher = ["prlimit", "--nofile=256"]
    rig.start()
    with Client(node.port) as first:
        crowd = [Client(node.port) for _ in range(200)]
        codes = [client.greeting.code for client in crowd]
        rig.check("over 20 greetings, then 421", set(codes) == {220, 421} and codes.count(220) > 20)
        node.wait_for_log("connection refused", "open files")
        rig.equal("/readyz", node.request("/readyz").status, 200)
        rig.deliver(first)
    for client in crowd:
        client.close()
    wait_for("room", lambda: mail(node).code == 250)


class LargeMailRig(Rig):
    programs = {"smtp-sink": "postfix", "smtp-source": "postfix"}
    reads_ca_bundle = True


@pytest.mark.slow
def test_large_mail_needs_little_memory(rig: LargeMailRig) -> None:
    node, port, to = rig.relay, free_port(), rig.recipient()
    # Both sizes add up to more than the node may have resident.
    size = 49_000_000 if is_optimized(rig.program) else 12_000_000
    user = ["-u", "nobody"] * (os.getuid() == 0)
    # The sink reads nothing for 20 s after DATA, so that the deliveries overlap.
    sink = Daemon("env", "-C", "/", "smtp-sink", *user, "-H", "20", f"{LOOPBACK}:{port}", "1024")
    rig.callback(sink.kill)
    wait_for("the start of smtp-sink", lambda: is_listening(port))
    node.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{port}"
    del node.settings["node"]["loops"]
    rig.expect_mail(to)
    rig.start()
    source = Daemon("smtp-source", "-s", "20", "-m", "20", "-l", str(size), "-f", SENDER, "-t", to,
                    f"{LOOPBACK}:{node.port}")
    rig.callback(source.kill)
    wait_for("over 10 deliveries at once",
             lambda: node.get("/v1/cluster")["nodes"][0]["sessions"]["out"] > 10)
    wait_for("the end of smtp-source", lambda: source.process.poll() is not None)
    rig.equal("its exit code", source.process.returncode, 0)
    rig.wait_until_empty()
    rig.check("less than 150 MB", node.peak_bytes() < 150e6, node.peak_bytes())


def test_a_users_limits_hold_for_the_whole_cluster(rig: Rig) -> None:
    def signed_in(node: Node) -> Client:
        client = rig.enter_context(Client(node.port))
        client.say("XCLIENT LOGIN=app").must_be(220)
        return client

    def guess(number: int, password: str) -> Reply:
        with Client(ports[number]) as client:
            client.start_tls()
            return sasl.plain(client, USER, password)

    rig.cluster()
    ports = [node.add_submission() for node in rig.relays]
    for node in rig.relays:
        node.settings["relay"]["max_messages_per_user_per_hour"] = 4
        node.settings["listener"][0]["xclient_trusted"] = [LOOPBACK]
    rig.start()
    rig.relay.command("cluster", "health", "--wait", "60s")
    with rig.case("wrong passwords"):
        for number in range(10):
            guess(number % 2, f"guess {number}").must_be(535)
        # The third node has seen none of them, and a repeated guess does not count.
        wait_for("421", lambda: guess(2, "guess 0").code == 421)
    with rig.case("messages that all pass MAIL before the first ends"):
        clients = [signed_in(node) for node in rig.relays * 2]
        recipients = [rig.recipient() for _ in clients]
        for client, to in zip(clients, recipients, strict=True):
            client.envelope([to]).must_be(250)
            client.say("DATA").must_be(354)
        rig.equal("the codes", [client.say("Subject: Hello\r\n\r\nHello.\r\n.").code
                                for client in clients], [250] * 4 + [450] * 2)
        rig.host.wait_for(recipients[:4])
        rig.wait_until_empty()
    with rig.case("after a crash of the leader"):
        rig.leader().restart()
        rig.relay.command("cluster", "health", "--wait", "60s")
        for node in rig.relays:
            rig.begins(signed_in(node).submit(MESSAGE, rig.recipient()),
                       "MAIL: 450 4.7.1 Too many messages of this user")
