"""The status says what limits the rate."""

import threading

from kit.node import Node, Table
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for


def verdict(node: Node, cause: str) -> Table:
    def look() -> Table | None:
        found = node.get("/v1/cluster").get("bottleneck", {})
        return found if found.get("cause") == cause else None

    return wait_for(f"the bottleneck {cause} on {node.name}", look, 1)


def test_stated_limit(rig: Rig) -> None:
    rig.cluster()
    rig.dns.put("large.test", "MX", "1 mx.large.test.")
    rig.dns.put("mx.large.test", "A", LOOPBACK)
    for node in rig.relays:
        del node.settings["route"], node.settings["relay"]["domains"]
        node.settings["delivery"]["port"] = rig.host.port
        node.settings["provider"] = [{"name": "large", "mx": ["mx.large.test"], "rate": "6/m"}]
    rig.start()
    verdict(rig.relay, "nothing")
    rig.check("no line at rest", "\nLimit " not in rig.relay.run("cluster", "status").stdout)
    for _ in range(40):
        rig.expect_mail(to := rig.recipient("large.test"))
        rig.relay.send(to)
    for node in rig.relays:
        found = verdict(node, "providers")
        rig.check("the provider and the advice",
                  "for large," in found["sentence"] and "why large" in found["remedy"], found)
    rig.relay.wait_for_metric('bottleneck{cause="providers"}', 1)
    wait_for("the line", lambda: "whole cluster" in rig.relay.run("cluster", "status").stdout)
    rig.relay.command("queue", "drop", "--all", "--yes")
    verdict(rig.relay, "nothing")


def test_node_would_help(rig: Rig) -> None:
    """The only connection that the node may open stays in use."""
    rig.relay.settings["delivery"] |= {"connections": 1, "connections_per_destination": 1}
    is_judged = threading.Event()
    rig.callback(is_judged.set)

    def stall(stage: str, _: object) -> None:
        if stage == "mail":
            is_judged.wait()

    rig.host.script = stall
    rig.start()
    rig.relay.send(to := rig.recipient())
    rig.equal("nodes that are wanted", verdict(rig.relay, "connections")["nodes_wanted"], 2)
    rig.relay.wait_for_metric("nodes_wanted_ratio", 2)
    is_judged.set()
    rig.arrived(to)
