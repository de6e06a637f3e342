"""The rig of the cases for history: a next host that refuses some mail, and webhooks."""

import random

from kit.next_host import Session
from kit.node import Node
from kit.rig import Rig
from kit.system import LOOPBACK
from tenants.history.peers import Endpoint

# HTML, quotes, a control character, and a right-to-left override.
ODD_TEXT = '<b>"no" such\x1b[2J \u202euser</b>'


class HistoryRig(Rig):
    programs = {"pflogsumm": "pflogsumm"}
    defaults = {"kills": 4, "rate": 20, "events": 20_000_000, "seed": random.randrange(1 << 32)}
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.asked: set[str] = set()
        self.host.script = self._judge

    def configure(self, relay: Node) -> None:
        relay.settings["delivery"]["retry"] = ["1s"]

    def _judge(self, stage: str, session: Session) -> str | None:
        """Refuses `unknown…` for good, `busy…` for now, and `later…` once."""
        if stage == "dot":
            return f"250 2.0.0 queued as Q-{session.recipients[0].partition('@')[0]}"
        if stage != "rcpt":
            return None
        address = session.recipient
        is_first = address not in self.asked
        self.asked.add(address)
        if address.startswith("unknown"):
            return f"550 5.1.1 {ODD_TEXT}"
        if address.startswith("busy") or address.startswith("later") and is_first:
            return "451-4.7.1 not now,\r\n451 4.7.1 try later"
        return None

    def add_webhook(self, **settings: object) -> Endpoint:
        endpoint, secret = Endpoint(), self.folder / "webhook.secret"
        self.callback(endpoint.listener.close)
        secret.write_text(endpoint.secret_line)
        for relay in self.relays:
            relay.settings["webhook"] = [{
                "url": f"http://{LOOPBACK}:{endpoint.port}/hooks?x=1", "secret_file": str(secret),
                **settings}]
        return endpoint
