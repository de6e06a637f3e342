"""Real nodes are edited, rebuilt, stopped and promoted in a seeded random order.

FileElectionTests tries many more histories on the decision alone.
"""

import collections
import random
import shutil

import pytest

from kit.node import Node, form_cluster
from kit.system import wait_for
from operators.settings.test_inputs import InputsRig, block

STEPS = 14


def write(node: Node, number: int) -> None:
    """Each set has three entries that no other set has, so a mixture would show."""
    node.settings["access"] = block(f"set{number}", f"also{number}")
    node.settings["relay"]["max_received"] = 40 + number


def applied(node: Node) -> int:
    values = node.get("/v1/config/effective")["values"]
    number = next(int(one["value"]) for one in values if one["key"] == "relay.max_received") - 40
    senders = [one["value"] for one in values if one["key"].startswith("access")
               and one["key"].endswith(".from")]
    assert senders == [f'["*@set{number}.test"]', f'["*@also{number}.test"]']
    return number


@pytest.mark.parametrize(("size", "seed"), [
    (3, 1), *(pytest.param(size, seed, marks=pytest.mark.long)
              for size in (3, 5) for seed in range(2, 6))])
def test_random_history(rig: InputsRig, size: int, seed: int) -> None:
    dice = random.Random(seed)
    for name in "bcdef"[:size]:
        rig.add_relay(name)
    form_cluster(rig.relays, rig.folder, voters=size)
    voters, files, expected, newest = set(rig.relays[:size]), {}, 0, 1
    for node in rig.relays:
        write(node, files.setdefault(node, 0))
    rig.start()
    rig.has_source("majority")
    for _ in range(STEPS):
        stopped = [node for node in rig.relays if not node.is_running]
        node = stopped[0] if stopped and dice.random() < 0.4 else dice.choice(rig.running)
        action = dice.choice(["edit"] * 4 + ["old image", "replace", "stop", "promote"])
        # Only one node is away at a time, so the cluster keeps its quorum.
        if stopped and node not in stopped:
            action = "edit"
        if action == "stop":
            node.stop()
        elif action == "promote" and not stopped and node not in voters:
            rig.leader().command("cluster", "promote", node.name)
            voters.add(node)
        else:
            files[node] = dice.randrange(newest) if action == "old image" else newest
            write(node, files[node])
            if action == "edit" and node.is_running:
                node.reload()
            else:
                node.stop()
                if action == "replace":
                    shutil.rmtree(node.data)
                node.start()
                rig.wait_until_healthy()
        [(number, votes)] = collections.Counter(files[voter] for voter in voters).most_common(1)
        expected = number if votes * 2 > len(voters) else expected
        newest += expected == newest
        wait_for(f"the set {expected} after {action} of {node.name}",
                 lambda want=expected: all(applied(other) == want for other in rig.running))
        rig.settle()
        rig.equal("the sets of a quiet cluster", {applied(n) for n in rig.running}, {expected})
