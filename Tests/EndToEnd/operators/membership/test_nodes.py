"""Founding, joining, leaving and vanishing."""

import os
import subprocess

import pytest

from kit.name_server import NameServer
from kit.node import Node, start_all, toml
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for, write_secret
from operators.membership.scaling_rig import SECRET, ScalingRig, cluster_id, waits, wipe


def test_founding(rig: ScalingRig) -> None:
    a, (b, c) = rig.relay, rig.add("bc")
    with rig.case("a wrong secret"):
        write_secret(rig.folder / "c.secret", b"another-secret-0123456789abcdef")
        for node in a, b, c:
            node.launch()
        waits(a, rig.addresses["c"], "another secret")
        waits(c, rig.addresses["a"], "cluster.join_secret_file")
        write_secret(rig.folder / "c.secret", SECRET)
        for node in a, b, c:
            node.wait_until_ready()
        rig.wait_for_members([a, b, c])
        rig.equal("founders", [n.name for n in (a, b, c) if n.daemon.find("founding cl")], ["a"])
        rig.check("an audit entry", "join secret" in b.command("audit"))
    known, mail = cluster_id(a), rig.hold_mail([a, b, c], 6)
    with rig.case("from zero, without the first node's disk"):
        for node in b, c:
            node.stop()
        wipe(a)
        d, e = rig.add("de")
        for node in a, d, e:
            node.launch()
        for node in a, d, e:
            waits(node, rig.addresses["b"], "no node answers")
        start_all([b, c])
        for node in a, d, e:
            node.wait_until_ready()
        rig.wait_for_members([a, b, c, d, e])
        rig.equal("clusters", {cluster_id(node) for node in rig.running}, {known})
        rig.release(mail)
    with rig.case("a name that is in use"):
        twin = rig.add_relay("f")
        twin.settings["node"]["name"] = "b"
        twin.launch()
        waits(twin, "a running node has the name b")
        twin.stop()
        rig.equal("the exit code", twin.daemon.process.returncode, 0)


def test_leaving(rig: ScalingRig) -> None:
    voters = [rig.relay, *rig.add("bc")]
    rig.grow(voters)
    with rig.case("the last three"):
        ended = rig.relay.run("cluster", "leave")
        rig.check("a refusal", ended.returncode == 75 and "keep its disk" in ended.stderr, ended)
        ended = rig.relay.run("cluster", "remove", "b")
        rig.check("a refusal", ended.returncode == 75 and "keeps 3 nodes" in ended.stderr, ended)
    mail = rig.hold_mail(voters, 12)
    workers = rig.add("def")
    rig.grow(workers)
    with rig.case("mail in the drop folder"):
        (drop := rig.folder / "drop").mkdir()
        places = os.environ | {"POSTHOUSE_DROP_FOLDER": str(drop)}
        subprocess.run([rig.program, "sendmail", "ann@example.org"], input=b"Subject: Hi\n\nHi\n",
                       env=places, check=True, timeout=PATIENCE_SECONDS)
        ended = subprocess.run(
            [rig.program, "cluster", "leave", "--timeout", "1s", "--server", workers[0].url],
            env=places, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        rig.check("a refusal", ended.returncode == 75 and str(drop) in ended.stderr, ended)
    with rig.case("all voters at once"):
        rig.equal("exit codes", [ended.returncode for ended in rig.leave(voters)], [0, 0, 0])
        rig.wait_for_members(workers)
        # Each message must have two copies among those that stayed.
        workers[2].kill()
        rig.release(mail)
    with rig.case("the disk of a removed node"):
        rig.relay.settings["cluster"]["join"] = [rig.addresses["d"]]
        start_all([workers[2], rig.relay])
        rig.wait_for_members([*workers, rig.relay])
        rig.check("the old data", (rig.relay.data / "removed/identity").exists())
        rig.deliver(rig.relay.port)


def forgetting(rig: ScalingRig, names: str) -> list[Node]:
    nodes = [rig.relay, *rig.add("bc" + names)]
    for node in nodes:
        node.settings["cluster"]["forget_after"] = "3s"
    rig.grow(nodes[:3])
    rig.grow(nodes[3:])
    return nodes


def test_vanishing(rig: ScalingRig) -> None:
    a, b, c, d, e, f = forgetting(rig, "def")
    a.command("cluster", "drain", "e", "--force")
    for node in c, e, d:
        node.kill()
    wait_for("d to be forgotten", lambda: "d" not in rig.roles(a), 0.3)
    rig.equal("the members", rig.roles(a),
              {"a": "voter", "b": "voter", "c": "voter", "e": "worker", "f": "worker"})
    with rig.case("it returns"):
        d.start()
        rig.check("a new start", d.daemon.find("this node was removed; starting again"))
        rig.equal("the cluster", cluster_id(d), cluster_id(b))
        rig.deliver(d.port)
        rig.deliver(f.port)


@pytest.mark.long
def test_last_copies(rig: ScalingRig) -> None:
    """Workers with the only copies of a message outlast one that has none."""
    nodes = forgetting(rig, "def")
    mail = rig.hold_mail(nodes[3:], 60)
    (idle,) = rig.add("g")
    rig.grow([idle])
    for node in [*nodes[3:], idle]:
        node.kill()
    wait_for("g to be forgotten", lambda: "g" not in rig.roles(rig.relay))
    rig.equal("the members", sorted(rig.roles(rig.relay)), list("abcdef"))
    start_all(nodes[3:5])
    rig.release(mail)
    rig.wait_for_members(nodes[:5])


@pytest.mark.long
def test_too_many_leave(rig: ScalingRig) -> None:
    nodes = [rig.relay, *rig.add("bcde")]
    rig.grow(nodes)
    mail = rig.hold_mail(nodes, 10)
    codes = [ended.returncode for ended in rig.leave(nodes[1:])]
    rig.check("two removals at most", set(codes) <= {0, 75} and codes.count(0) <= 2, codes)
    rig.wait_for_members(rig.running)
    for node in rig.running:
        rig.deliver(node.port)
    rig.release(mail)


@pytest.mark.long
def test_crowd(rig: ScalingRig) -> None:
    """Nine start at once, and see different parts of each other."""
    nodes = [rig.relay, *rig.add("bcdefghi")]
    for node, seen in zip(nodes, ["aei"] * 3 + ["dei"] * 3 + ["ghi"] * 3, strict=True):
        node.settings["cluster"]["join"] = [rig.addresses[name] for name in seen]
    rig.grow(nodes[::-1])
    rig.equal("the founders", sum(len(node.daemon.find("founding cl")) for node in nodes), 1)


def run_alone(rig: ScalingRig, node: Node, messages: int) -> list[str]:
    cluster = node.settings.pop("cluster")
    node.start()
    mail = rig.hold_mail([node], messages)
    node.stop()
    node.settings["cluster"] = cluster
    return mail


@pytest.mark.long
def test_single(rig: ScalingRig) -> None:
    """Of the nodes that have run alone, one with mail founds the cluster, and no other does."""
    b, c, d, e = rig.add("bcde")
    run_alone(rig, b, 0)
    mail = run_alone(rig, c, 3)
    rig.grow([rig.relay, b, c])
    c.restart()
    rig.release(mail)
    with rig.case("mail of its own"):
        run_alone(rig, d, 1)
        d.launch()
        d.daemon.expected_codes.add(78)
        rig.equal("the exit code", d.daemon.process.wait(PATIENCE_SECONDS), 78)
        rig.check("the cause", "queued mail of its own" in d.daemon.lines[-1], d.daemon.lines)
        d.kill()
    with rig.case("an image that was made after a first start"):
        e.settings["node"]["name"] = "image"
        run_alone(rig, e, 0)
        e.settings["node"]["name"] = "e"
        rig.grow([e])


def test_settings(rig: ScalingRig) -> None:
    relay = rig.relay
    good = relay.settings.pop("cluster")
    short = write_secret(rig.folder / "short", b"x" * 23)
    for change, words in [
            ({}, ""), ({"join_secret_file": write_secret(rig.folder / "long", b"x" * 24)}, ""),
            ({"join_secret_file": short}, "too easy to guess"),
            ({"join_secret_file": ""}, "add join_secret_file"), ({"join": []}, "join is empty"),
            ({"seeds": ["a@10.0.0.1:7650"]}, "cluster.seeds and cluster.join both given")]:
        relay.path.write_text(toml(relay.settings | {"cluster": good | change}))
        ended = subprocess.run([rig.program, "check", "config", "--config", relay.path],
                               capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        rig.check(f"{words!r} for {change}", ended.returncode == (78 if words else 0)
                  and words in ended.stderr, ended.stderr)
    with rig.case("needs_pool"):
        needs_pool(rig, relay, rig.dns)


def needs_pool(rig: ScalingRig, relay: Node, names: NameServer) -> None:
    names.put("by-mx.test", "MX", "0 host.by-mx.test.")
    names.put("host.by-mx.test", "A", LOOPBACK)
    relay.settings["route"][0]["domains"] = ["routed.test"]
    relay.settings["delivery"] |= {"needs_pool": True, "port": rig.host.port, "tls": "may"}
    relay.start()
    relay.send("ann@by-mx.test")
    relay.send("bob@routed.test")
    rig.arrived("bob@routed.test")
    wait_for("the reason", lambda: "needs_pool" in relay.command("queue", "list", "-o", "json"))
    rig.equal("mail for", list(rig.host.mails), ["bob@routed.test"])
    relay.settings["pool"] = [{"name": "main", "addresses": [LOOPBACK]}]
    relay.reload()
    rig.release(["ann@by-mx.test"])
