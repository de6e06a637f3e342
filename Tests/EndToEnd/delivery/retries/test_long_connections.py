"""A refusal after a connection's tenth message is confirmed on a new connection."""

from kit.messages import SENDER
from kit.next_host import Session
from kit.node import Node
from kit.rig import Rig


class LongRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.settings["delivery"]["connections_per_destination"] = 1

    def carry(self, count: int) -> list[Session]:
        """Returns the session of each message."""
        recipients = [self.recipient("far.test") for _ in range(count)]
        for to in recipients:
            self.relay.send(to)
        return [self.arrived(to).session for to in recipients]


def test_a_limit_of_the_session_bounces_nothing(rig: LongRig) -> None:
    def limit(stage: str, session: Session) -> str | None:
        is_full = stage == "dot" and session.messages >= 12
        return "552 4.3.1 Session size exceeds fixed maximum session size" if is_full else None

    rig.host.script = limit
    rig.start()
    sessions = rig.carry(40)
    rig.equal("messages on each connection", [sessions.count(one) for one in rig.host.sessions],
              [12, 10, 10, 8])


def test_a_confirmed_refusal_is_final_and_keeps_connections_long(rig: LongRig) -> None:
    rig.host.replies["gone@far.test"] = "550 5.1.2 No such domain"
    rig.start()
    first = rig.carry(10)[0]
    rig.relay.send("gone@far.test")
    rig.contains("the report", rig.arrived(SENDER).content, "gone@far.test")
    refusing = [event.session for event in rig.host.events if event.is_refusal]
    rig.equal("refusals, on the first connection", [one is first for one in refusing],
              [True, False])
    rig.equal("connections for further mail", len(set(rig.carry(15))), 1)
