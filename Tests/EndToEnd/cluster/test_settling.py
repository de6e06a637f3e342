"""`Rig.settle` waits for a node that lags behind, and for the upkeep of every node."""

import signal
import threading

from kit.rig import UPKEEP_SECONDS, Rig


def test_settle(rig: Rig) -> None:
    """Only the upkeep sets the gauge, from the entries that its node has applied."""
    rig.leaves_mail_queued = True
    rig.cluster()
    rig.start()
    leader = rig.leader()
    late = next(node for node in rig.relays if node is not leader)
    leader.command("queue", "hold", "--all", "--for", "1h", "--yes")
    for count, lags in enumerate((False, False, True), 1):
        if lags:
            late.daemon.freeze()
        leader.send(rig.recipient())
        if lags:
            threading.Timer(UPKEEP_SECONDS / 4, late.daemon.process.send_signal,
                            [signal.SIGCONT]).start()
        rig.settle()
        rig.equal("held mail", [node.metric('queue_messages{state="held"}') for node in rig.relays],
                  [count] * 3)
