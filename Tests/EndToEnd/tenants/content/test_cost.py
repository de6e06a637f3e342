"""What kept subjects and content cost in CPU time and in memory."""

import os

import pytest

from cluster.small.backlog_rig import memory_bytes
from kit.messages import FIELDS, long_text, message
from kit.node import Node
from kit.system import LOOPBACK, Daemon, free_port, is_listening, need, run, wait_for
from tenants.content.content_rig import ContentRig

pytestmark = pytest.mark.measurement


def begin(rig: ContentRig, text_bytes: int) -> None:
    need({"smtp-sink": "postfix", "smtp-source": "postfix"})
    rig.expect_mail("reader@far.test")
    content = message(FIELDS, long_text("text", text_bytes))
    (rig.folder / "message").write_bytes(content.replace(b"\r\n", b"\n"))
    port, user = free_port(), ["-u", "nobody"] * (os.geteuid() == 0)
    rig.callback(Daemon("env", "-C", "/", "smtp-sink", *user, f"{LOOPBACK}:{port}", "2048").kill)
    wait_for("the start of smtp-sink", lambda: is_listening(port))
    for node in rig.relays:
        node.settings["route"][-1]["via"] = f"smtp://{LOOPBACK}:{port}"
        node.settings["delivery"]["messages_per_connection"] = 1000
    rig.start()


def burst(rig: ContentRig, node: Node, count: int) -> None:
    run(rig.folder, "smtp-source", "-d", "-s", "40", "-m", str(count), "-F", "message",
        "-f", "ann@relay.test", "-t", "reader@far.test", f"{LOOPBACK}:{node.port}")
    wait_for("an empty queue", lambda: node.get("/v1/cluster")["queue"]["messages"] == 0, 0.1)


def test_cpu_cost(rig: ContentRig) -> None:
    """Checkpoints, compaction and removal come late, so the whole run of each process counts."""
    on, off = rig.relay, rig.add_relay("off")
    on.settings["history"]["content_size"] = "100MB"
    del off.settings["history"]
    begin(rig, 4000)
    for node in (on, off, off, on) * 12:
        burst(rig, node, 5000)
    ratio = on.cpu_seconds() / off.cpu_seconds()
    rig.figures.append(f"{ratio:.3f} times the {off.cpu_seconds() / 0.12:.0f} µs without; "
                       f"{on.metric('kept_messages'):.0f} of 120000 are still kept")
    # Docs/Internals/Benchmarks.md#costs-of-features explains the limit.
    rig.check("at most 1.25 times", ratio <= 1.25, ratio)


def test_memory_cost(rig: ContentRig) -> None:
    """Buffers of bounded size vary by 15 MB between starts, so it takes many messages."""
    node, sizes = rig.relay, []
    node.settings["history"]["enabled"] = False
    node.settings["node"]["log"] = "notice"
    begin(rig, 200)
    for bursts in (10, 90):
        for _ in range(bursts):
            burst(rig, node, 10_000)
        node.stop()
        node.start()
        wait_for("the census", lambda: "posthouse_kept_lacking_copies" in node.metrics())
        sizes.append(memory_bytes(node.daemon)["RssAnon"])
    node.wait_for_metric("kept_messages", 1_000_000)
    each = (sizes[1] - sizes[0]) / 900_000
    rig.figures.append(f"{each:.0f} bytes for each kept message; {sizes} in all")
    rig.check("at most 100 bytes", each <= 100, each)
