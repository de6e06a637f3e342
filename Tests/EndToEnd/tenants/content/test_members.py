"""No node's default deletes the kept content of the cluster."""

import pytest

from kit.node import Node, start_all, stop_all
from kit.system import wait_for
from tenants.content.content_rig import DISCARDED, ContentRig, listed


def lead(rig: ContentRig, node: Node) -> None:
    def attempt() -> bool:
        node.run("cluster", "transfer-leader", node.name)
        return rig.leader() is node

    wait_for(f"{node.name} to lead", attempt)


def start(rig: ContentRig) -> list[str]:
    """Only the node a states a time. Returns kept messages, beside one of the account shop."""
    for node in rig.relays[1:]:
        del node.settings["history"]["keep_content"]
    rig.start()
    shop = rig.customer()
    rig.relay.ask("account update shop --keep-content 1d")
    mail = {"from": "app@shop.test", "to": [DISCARDED], "text": "Hi."}
    kept = [rig.relay.send(DISCARDED) for _ in range(3)]
    rig.wait_until_kept(shop.request("/v1/messages", mail).id, *kept)
    return kept


def check_sweep(rig: ContentRig, node: Node, kept: list[str]) -> None:
    """The leader deletes the account's content, and leaves the rest.

    It deletes only rows that are in its checkpoint, so it must have been stopped before.
    """
    node.ask("account update shop --keep-content none")
    wait_for("the sweep", lambda: node.metrics().get("posthouse_kept_messages", 99) <= len(kept))
    rig.equal("the kept messages", sorted(listed(node)), sorted(kept))


@pytest.mark.slow
def test_longest_time_applies(rig: ContentRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    c.settings["history"]["keep"] = "1d"
    kept = start(rig)
    for node in rig.relays:
        wait_for(f"the notes of {node.name}", lambda node=node: all(
            words in node.notes("retention_differs")
            for words in ("history.keep_content is 7d on a, but 0s on b, c",
                          "history.keep is 7d on a, b, but 1d on c")))
    kept.append(b.send(DISCARDED))
    rig.wait_until_kept(*kept)
    with rig.case("the only node that states the time is down, and the others have restarted"):
        stop_all(rig.relays)
        start_all([b, c])
        check_sweep(rig, rig.leader(), kept)
        rig.check("the note", "7d on a" in b.notes("retention_differs"))
    with rig.case("the cluster's setting wins"):
        b.command("config", "apply", "-", "--yes", content='[history]\nkeep_content = "1s"\n')
        b.wait_for_metric("kept_messages", 0)
        a.start()
        wait_for("the end of the note", lambda: "keep_content" not in b.notes("retention_differs"))


@pytest.mark.slow
def test_time_outlives_the_member_that_states_it(rig: ContentRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    kept = start(rig)
    lead(rig, b)
    wait_for("the content on b", lambda: set(kept) <= set(listed(b)))
    del a.settings["history"]["keep_content"]
    a.reload()
    wait_for("the note", lambda: "keep_content = 7d" in b.notes("retention_unstated"))
    stop_all(rig.relays)
    start_all([b, c])
    check_sweep(rig, rig.leader(), kept)
    a.start()
    c.settings["history"]["keep_content"] = "0s"
    c.reload()
    b.wait_for_metric("kept_messages", 0)
