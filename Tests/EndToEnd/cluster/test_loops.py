"""The threads of a node: idle ones sleep, and the queue may have one to itself."""

import os
import re
import time
from pathlib import Path

from kit.node import Node, form_cluster
from kit.rig import Rig
from kit.system import stat_fields, wait_for

TICKS_PER_SECOND = 50
# Field 41 of proc_pid_stat(5).
POLICY_FIELD = 38


def sleeps_of_loops(node: Node) -> list[int]:
    return [int(re.findall(r"(?m)^voluntary_ctxt_switches:(.*)", (task / "status").read_text())[0])
            for task in Path(f"/proc/{node.daemon.process.pid}/task").iterdir()
            if (task / "comm").read_text().startswith("NIO-ELT")]


def test_idle_worker(rig: Rig) -> None:
    """A busy machine only lowers the count."""
    *_, worker = (rig.add_relay(name) for name in "bcd")
    form_cluster(rig.relays, rig.folder, voters=3)
    rig.start()

    def wake_ups_per_second() -> float:
        began, before = time.monotonic(), sum(sleeps_of_loops(worker))
        time.sleep(3)
        return (sum(sleeps_of_loops(worker)) - before) / (time.monotonic() - began)

    wait_for("fewer wake-ups than ticks", lambda: 0 < wake_ups_per_second() < TICKS_PER_SECOND)
    rig.leader().kill()
    worker.send(to := rig.recipient())
    rig.arrived(to)


def test_own_loop(rig: Rig) -> None:
    rig.cluster()
    for node, loops in zip(rig.relays, (3, 2, 1), strict=True):
        node.settings["node"]["loops"] = loops
    rig.start()
    rig.equal("loops", [len(sleeps_of_loops(node)) for node in rig.relays], [4, 2, 1])
    rig.relay.send(by_smtp := rig.recipient(), body="A long line of text.\r\n" * 50_000)
    by_http, refused, sender = (rig.recipient() for _ in range(3))
    wait_for("mail over HTTP", lambda: rig.relay.inject(by_http, key="once").status < 300)
    rig.host.replies[refused] = "550 5.1.1 No such user"
    rig.relay.send(refused, sender=sender)
    for to in by_smtp, by_http, sender:
        rig.arrived(to)


def test_all_threads_are_batch_work(rig: Rig) -> None:
    rig.start()
    threads = [stat_fields(task.name)
               for task in Path(f"/proc/{rig.relay.daemon.process.pid}/task").iterdir()]
    policies = {int(fields[POLICY_FIELD]) for fields in threads if fields}
    rig.equal("the scheduling policies", policies, {os.SCHED_BATCH})
