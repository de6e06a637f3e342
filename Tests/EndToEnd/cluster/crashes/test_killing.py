"""Kills and restarts nodes while the application sends."""

import collections
import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster.crashes.comparison import compare
from cluster.crashes.crash_rig import CrashRig
from cluster.crashes.shop import SENDERS, Shop
from kit.node import start_all

# Every run has these rounds, however slow the machine is. Then they are drawn by their weights.
WEIGHTS = {"a follower": 4, "the leader": 4, "two nodes": 1, "all nodes": 1}
FIRST_ROUNDS = ["a follower", "the leader", "all nodes"]
PROGRESS_SECONDS = 300


def kill_once(rig: CrashRig, shop: Shop, whom: str, dice: random.Random) -> None:
    leader = rig.leader()
    followers = dice.sample([relay for relay in rig.relays if relay is not leader], 2)
    victims = {"a follower": followers[:1], "the leader": [leader],
               "two nodes": dice.sample(rig.relays, 2), "all nodes": [leader, *followers]}[whom]
    # At this rate of mail, a kill at any moment would seldom meet a request.
    # So it comes 3 to 120 ms after one has begun.
    calling = shop.calling[victims[0].name]
    calling.clear()
    calling.wait(2)
    time.sleep(0.003 * 40 ** dice.random())
    rig.check_nodes_run()
    for victim in victims:
        victim.kill()
    for victim in victims:
        rig.save_log(victim)
    # Some return before their session has expired, and some after the others have taken over.
    time.sleep(dice.choice([0, 0, 1, 2, 7]))
    start_all(victims)


def listed(counts: collections.Counter[str]) -> str:
    return ", ".join(f"{what} {count}" for what, count in sorted(counts.items()))


@pytest.mark.slow
def test_kills(rig: CrashRig) -> None:
    seed = rig.options.seed
    rig.figures.append(f"seed {seed}")
    rig.open_shop()
    shop, dice, rounds = Shop(rig), random.Random(seed), collections.Counter[str]()
    began = reported = time.monotonic()
    with ThreadPoolExecutor(SENDERS) as pool:
        senders = [pool.submit(shop.keep_sending, f"{seed} {n}") for n in range(SENDERS)]
        try:
            for number in itertools.count():
                is_first = number < len(FIRST_ROUNDS)
                is_over = not is_first and time.monotonic() > began + rig.options.minutes * 60
                if shop.closing.wait(dice.uniform(1, 5)) or is_over:
                    break
                whom = (FIRST_ROUNDS[number] if is_first
                        else dice.choices(list(WEIGHTS), list(WEIGHTS.values()))[0])
                kill_once(rig, shop, whom, dice)
                rounds[whom] += 1
                rig.read_webhook()
                if time.monotonic() > reported + PROGRESS_SECONDS:
                    reported = time.monotonic()
                    print(f"{(reported - began) / 60:.0f} min: {rounds.total()} rounds, "
                          f"{len(shop.books)} messages", flush=True)
        finally:
            shop.closing.set()
    rig.figures += [f"killed: {listed(rounds)}",
                    f"{len(shop.books)} messages: {listed(shop.counts)}"]
    for sender in senders:
        sender.result()
    compare(rig, shop)
