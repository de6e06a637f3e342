"""Accepting and delivering a message copies no part of a deep queue.

MailQueue and NodeMachine are structs. If a copy of one is alive during a change, Swift copies each
array that the change touches. In a deep queue, every message then causes a large allocation.
"""

import statistics
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.messages import MESSAGE
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import ROOT, run

# The arrays of so many messages are well above the 64 KiB from which an allocation counts as large.
DEPTH = 3000
CLIENTS = 10
HELD_SENDER = "list@client.test"
SAMPLES = 30


class CountingRig(Rig):
    programs = {"cc": "gcc"}
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.library = str(self.folder / "count.so")
        run(ROOT / "Tests/Process/Preloads", "cc", "-O2", "-shared", "-fPIC", "-o", self.library,
            "count.c")

    def configure(self, relay: Node) -> None:
        counters = relay.path.with_suffix(".counters")
        counters.write_bytes(bytes(16))
        relay.environment |= {"LD_PRELOAD": self.library, "POSTHOUSE_ALLOCATIONS": str(counters)}

    def send_held_mail(self, messages: int) -> None:
        with Client(self.relay.port) as client:
            for _ in range(messages):
                client.submit(MESSAGE, self.recipient(), sender=HELD_SENDER).must_be(250)

    def large_allocations(self) -> int:
        return sum(struct.unpack("QQ", relay.path.with_suffix(".counters").read_bytes())[1]
                   for relay in self.relays)

    def large_allocations_per_message(self, node: Node) -> float:
        """Takes the lower quartile, since timers and new connections add to some samples."""
        samples = []
        with Client(node.port) as client:
            for _ in range(SAMPLES):
                before = self.large_allocations()
                self.deliver(client)
                samples.append(self.large_allocations() - before)
        return statistics.quantiles(samples)[0]


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_message_copies_no_queue(rig: CountingRig, nodes: int) -> None:
    if nodes > 1:
        rig.cluster()
    rig.start()
    rig.relay.command("queue", "hold", "--from", HELD_SENDER, "--for", "1h", "--yes")
    before = rig.large_allocations()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(rig.send_held_mail, [DEPTH // CLIENTS] * CLIENTS))
    rig.equal("the depth", rig.relay.get("/v1/queue?state=held&limit=1")["total"], DEPTH)
    rig.check("large allocations while the queue grew", rig.large_allocations() > before)
    for node in rig.relays:
        rig.equal(f"large allocations for a message through {node.name}",
                  rig.large_allocations_per_message(node), 0)
