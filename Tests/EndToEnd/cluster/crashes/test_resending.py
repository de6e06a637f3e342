"""Kills nodes under SMTP clients that resend, and counts what the readers get twice or not at all.

A second copy with another queue id was queued twice. With the same id, the cluster has repeated it.
"""

import collections
import contextlib
import email.utils
import itertools
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.messages import SENDER
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import Failure, wait_for

CLIENTS = 6
# The kill follows this many replies, so that the clients are no longer in step.
REPLIES_BEFORE_KILL = 2 * CLIENTS
# After every fifth kill, the node stays away until the others have emptied the queue.
ABSENCE_EVERY = 5
DELIBERATE_COPIES = 3


class ResendRig(Rig):
    defaults = {"kills": 100, "seed": random.randrange(1 << 32)}

    def prepare(self) -> None:
        self.promised: list[str] = []
        self.resent: list[str] = []

    def compose(self) -> tuple[str, bytes]:
        to = self.recipient()
        self.expect_mail(to)
        return to, (f"From: {SENDER}\r\nTo: {to}\r\nDate: {email.utils.formatdate()}\r\n"
                    f"Message-ID: <{to}>\r\nSubject: Hello\r\n\r\nHello.\r\n").encode()

    def queue_ids(self) -> dict[str, list[bytes]]:
        """For each recipient, the queue ids of all arrivals."""
        ids = collections.defaultdict(list)
        for mail in self.host.arrivals:
            ids[mail.recipients[0]] += re.findall(rb"\sid ([^\s;]+)", mail.content)[:1]
        return ids


def send_until_cut(rig: ResendRig, victim: Node, replies: threading.Semaphore) -> None:
    """Sends to the victim until it fails, and then sends the last message to the other nodes."""
    def is_accepted_elsewhere() -> bool:
        with contextlib.suppress(ConnectionError), Client(next(others).port) as client:
            return client.submit(content, to).code == 250
        return False

    others = itertools.cycle(relay for relay in rig.relays if relay is not victim)
    to, content = rig.compose()
    with contextlib.suppress(ConnectionError), Client(victim.port) as client:
        while client.submit(content, to).code == 250:
            rig.promised.append(to)
            replies.release()
            to, content = rig.compose()
    wait_for(f"another node to accept mail for {to}", is_accepted_elsewhere)
    rig.promised.append(to)
    rig.resent.append(to)


def kill_once(rig: ResendRig, victim: Node, delay_seconds: float, stays_away: bool) -> None:
    replies = threading.Semaphore(0)
    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(send_until_cut, rig, victim, replies) for _ in range(CLIENTS)]
        try:
            if not all(replies.acquire(timeout=60) for _ in range(REPLIES_BEFORE_KILL)):
                raise Failure(f"{victim.name} accepts no mail")
            time.sleep(delay_seconds)
            rig.check_nodes_run()
        finally:
            victim.kill()
        if stays_away:
            for client in clients:
                client.result()
            rig.wait_until_empty()
        victim.start()
    for client in clients:
        client.result()
    # Each ended process would keep a file open.
    victim.runs[:-1] = [run for run in victim.runs[:-1] if run.crash()]
    rig.wait_until_healthy()
    rig.wait_until_empty()


def repeat_on_purpose(rig: ResendRig, number: int) -> str:
    """Sends each copy after the last one's 250. Some clients change nodes, and some omit QUIT."""
    to, content = rig.compose()
    for copy in range(DELIBERATE_COPIES):
        with Client(rig.relays[number * copy % 3].port) as client:
            rig.accepted(client.submit(content, to))
            if number % 2:
                client.close()
    return to


@pytest.mark.long
def test_resending(rig: ResendRig) -> None:
    kills, dice = rig.options.kills, random.Random(rig.options.seed)
    rig.cluster()
    rig.start()
    rig.wait_until_healthy()
    for number in range(1, kills + 1):
        leader = rig.leader()
        follower = dice.choice([relay for relay in rig.relays if relay is not leader])
        kill_once(rig, leader if number % 2 else follower, dice.uniform(0, 0.02),
                  stays_away=number % ABSENCE_EVERY == 0)
    deliberate = [repeat_on_purpose(rig, number) for number in range(3 * CLIENTS)]
    rig.wait_until_empty()
    ids = rig.queue_ids()
    faults = {
        "queued twice": sum(len(set(ids[to])) > 1 for to in rig.promised),
        "lost": sum(not ids[to] for to in rig.promised),
        "deliberate repeats missing": sum(DELIBERATE_COPIES - len(set(ids[to]))
                                          for to in deliberate)}
    repeated = sum(len(found) - len(set(found)) for found in ids.values())
    rig.figures += [
        f"seed {rig.options.seed}: {kills} kills, {len(rig.promised)} messages, "
        f"{len(rig.resent)} resent, {len(deliberate) * (DELIBERATE_COPIES - 1)} deliberate repeats",
        f"repeated by the cluster: {repeated}",
        *(f"{what}: {count}" for what, count in faults.items())]
    print(*rig.figures, sep="\n")
    for what, count in faults.items():
        rig.equal(what, count, 0)
