"""A cluster whose nodes are named after their zones, and a next host that can make mail wait."""

import json
import shutil
import threading
from collections.abc import Callable, Sequence

from kit.messages import MESSAGE
from kit.next_host import Session
from kit.node import Node, Table, form_cluster
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, Failure, wait_for


class ZoneRig(Rig):
    """The node "b2" is in the zone "b". The first node, "a", is in the zone "a"."""

    leaves_mail_queued = True

    def prepare(self) -> None:
        self.is_open = threading.Event()
        self.callback(self.is_open.set)
        self.host.script = self.stall

    def stall(self, stage: str, _session: Session) -> None:
        """Until `is_open` is set, mail stays queued, and the nodes hold leases for it."""
        if stage == "mail":
            self.is_open.wait(10 * PATIENCE_SECONDS)

    def form(self, names: str, has_zones: bool = True) -> None:
        """Adds these nodes. The first three of all are the seeds."""
        for name in names.split():
            self.add_relay(name)
        form_cluster(self.relays, self.folder, voters=3)
        for relay in self.relays if has_zones else []:
            relay.settings["node"]["zone"] = relay.name[0]

    def zone(self, name: str) -> list[Node]:
        return [relay for relay in self.relays if relay.name[0] == name]

    def fill(self, nodes: Sequence[Node], each: int) -> list[str]:
        """Returns the recipients."""
        recipients = []
        for node in nodes:
            with Client(node.port) as client:
                for _ in range(each):
                    recipients.append(self.recipient())
                    self.accepted(client.submit(MESSAGE, recipients[-1]))
        self.expect_mail(*recipients)
        return recipients

    def until(self, what: str, holds: Callable[[Table], object], node: Node | None = None) -> Table:
        """The first status for which it holds."""
        asked = node or self.running[0]
        try:
            return wait_for(what, lambda: status if holds(status := asked.get("/v1/cluster"))
                            else None, 0.2)
        except Failure as failure:
            raise Failure(f"{failure}: {json.dumps(asked.get('/v1/cluster'))}") from None

    def until_safe(self) -> Table:
        """Every node must say so, since each speaks of its own links."""
        return [self.until("a zone to spare", lambda status: status.get("can_lose_zone")
                           and status["status"] == "healthy"
                           and len(status["nodes"]) == len(self.running), node)
                for node in self.running][0]

    def copies_made(self) -> float:
        return sum(node.metric("body_repairs_total", may_be_unused=True) for node in self.running)


def voters(status: Table) -> list[str]:
    return [node["name"] for node in status["nodes"] if node["role"] == "voter"]


def said(status: Table, label: str) -> str:
    return " ".join(f"{line['sentence']}; {line['remedy']}"
                    for line in status["reasons"] + status["notes"] if line["label"] == label)


def wipe(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.data)
