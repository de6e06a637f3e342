"""CPU time of a relayed message with a token, a link and statistics, against one without."""

import math
import os
import statistics

import pytest

from kit.messages import FIELDS, long_text, message
from kit.node import Node
from kit.system import LOOPBACK, Daemon, free_port, is_listening, need, run, wait_for
from tenants.feedback.marks_rig import MarksRig, link, return_domain

OWED = 1.10
SESSIONS = 40


@pytest.mark.measurement
def test_cost(rig: MarksRig) -> None:
    """Both nodes deliver by MX, unsigned. They take turns, so that drift hits both alike."""
    rig.expect_mail("reader@far.test")
    need({"smtp-sink": "postfix", "smtp-source": "postfix"})
    on, off = rig.relay, rig.add_relay("off")
    if rig.options.against:
        off.program = rig.options.against
    del off.settings["feedback"], off.settings["api"]
    fields = [field.replace(b"@client.test", b"@relay.test") for field in FIELDS]
    content = message([*fields, b"Posthouse-List: news"], long_text("text", 4000))
    (path := rig.folder / "message").write_bytes(content.replace(b"\r\n", b"\n"))
    for node in (on, off):
        node.settings["account"] = [{"name": "shop", "networks": [LOOPBACK]}]
        node.settings["delivery"]["messages_per_connection"] = 1000
    rig.start()

    def burst(node: Node, count: int, to: str = "reader@far.test") -> float:
        before = node.cpu_seconds()
        run(rig.folder, "smtp-source", "-d", "-s", str(min(count, SESSIONS)), "-m", str(count),
            "-F", str(path), "-f", "ann@relay.test", "-t", to, f"{LOOPBACK}:{node.port}")
        wait_for("an empty queue", lambda: node.get("/v1/cluster")["queue"]["messages"] == 0, 0.1)
        return (node.cpu_seconds() - before) / count

    burst(on, 1, sample := rig.reader())
    rig.check("marked mail", return_domain(rig.arrived(sample)) and link(rig.arrived(sample)))
    port, user = free_port(), ["-u", "nobody"] * (os.geteuid() == 0)
    rig.callback(Daemon("env", "-C", "/", "smtp-sink", *user, f"{LOOPBACK}:{port}", "2048").kill)
    wait_for("the start of smtp-sink", lambda: is_listening(port))
    for node in (on, off):
        node.settings["delivery"]["port"] = port
        node.stop()
        node.start()
        burst(node, rig.options.messages)
    rounds = [[burst(node, rig.options.messages) for node in (on, off, off, on)]
              for _ in range(max(2, rig.options.rounds))]
    logs = [math.log((a + d) / (b + c)) for a, b, c, d in rounds]
    ratio, error = math.exp(statistics.mean(logs)), statistics.stdev(logs) / math.sqrt(len(logs))
    plain = statistics.mean(b + c for _, b, c, _ in rounds) / 2
    rig.figures.append(f"{ratio:.3f} ± {2 * error:.3f} times the {plain * 1e6:.0f} µs without")
    rig.check(f"at most {OWED} times", ratio <= OWED, ratio)
