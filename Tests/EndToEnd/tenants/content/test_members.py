"""Only "0s" deletes kept content at once: not a removed line, an election or an upgrade."""

import pytest

from kit.node import Node, start_all, stop_all
from kit.system import wait_for
from releases.archives import unpack
from tenants.content.content_rig import DISCARDED, ContentRig, listed


def lead(rig: ContentRig, node: Node) -> None:
    def attempt() -> bool:
        node.run("cluster", "transfer-leader", node.name)
        return rig.leader() is node

    wait_for(f"{node.name} to lead", attempt)


def start(rig: ContentRig) -> list[str]:
    """Returns kept messages, beside one of the account shop."""
    rig.start()
    shop = rig.customer()
    rig.relay.ask("account update shop --keep-content 1d")
    mail = {"from": "app@shop.test", "to": [DISCARDED], "text": "Hi."}
    kept = [rig.relay.send(DISCARDED) for _ in range(3)]
    rig.wait_until_kept(shop.request("/v1/messages", mail).id, *kept)
    rig.settle()
    return kept


def remove_time(*nodes: Node) -> None:
    for node in nodes:
        del node.settings["history"]["keep_content"]


def check_sweep(rig: ContentRig, node: Node, kept: list[str]) -> None:
    """The leader deletes the account's content, and leaves the rest.

    It deletes only rows that are in its checkpoint, so it must have been stopped before.
    """
    node.ask("account update shop --keep-content none")
    node.wait_for_metric("kept_messages", len(kept))
    rig.settle()
    rig.equal("the number of kept messages", node.metric("kept_messages"), len(kept))


def test_removed_time_on_a_single_node(rig: ContentRig) -> None:
    node = rig.relay
    kept = start(rig)
    node.stop()
    remove_time(node)
    node.start()
    check_sweep(rig, node, kept)
    rig.equal("the kept messages", sorted(listed(node)), sorted(kept))
    rig.check("the note", "keep_content = 7d" in node.notes("retention_unstated"))
    node.command("config", "set", "history.keep_content", "0s", "--yes")
    node.wait_for_metric("kept_messages", 0)


@pytest.mark.slow
def test_removed_time_outlasts_restarts_and_elections(rig: ContentRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    kept = start(rig)
    c.stop()
    remove_time(a, b, c)
    a.reload()
    b.reload()
    wait_for("the note", lambda: "keep_content = 7d" in b.notes("retention_unstated"))
    b.send(DISCARDED)
    rig.wait_until_empty()
    stop_all([a, b])
    start_all([b, c])
    lead(rig, c)
    check_sweep(rig, c, kept)
    rig.equal("the kept messages", sorted(listed(c)), sorted(kept))
    c.settings["history"]["keep_content"] = "0s"
    c.submit()
    b.wait_for_metric("kept_messages", 0)


def test_upgrade_keeps_a_removed_time(rig: ContentRig) -> None:
    """The archive has kept messages, and its nodes have reloaded their files without the time."""
    rig.cluster()
    kept = unpack(rig, "0.6.0-edited")["kept"]
    remove_time(*rig.relays)
    start_all(rig.relays)
    check_sweep(rig, rig.leader(), kept)
    rig.equal("the kept messages", sorted(listed(rig.relay)), sorted(kept))


def test_longer_time_of_a_member_that_is_down(rig: ContentRig) -> None:
    """Release 0.6.0 applied the longest time of any member. In the archive, only c has 7 days."""
    rig.cluster()
    a, b, _ = rig.relays
    for node in a, b:
        node.settings["history"]["keep_content"] = "1ms"
    kept = unpack(rig, "0.6.0-cluster")["kept"]
    start_all([a, b])
    check_sweep(rig, rig.leader(), kept)
