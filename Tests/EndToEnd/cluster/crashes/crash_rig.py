"""Three nodes, an account with a domain and a webhook, and a next host that takes its time."""

import argparse
import hashlib
import json
import random
import time

from kit.application import Application
from kit.next_host import Session
from kit.node import Node, Table
from kit.system import LOOPBACK
from tenants.ses.ses_rig import SHOP, SESRig
from tenants.webhooks.webhook_rig import Endpoint, succeeded

SUPPRESSED = [f"stopped{number}@far.test" for number in range(20)]
# So that kills fall between the end of a message and its reply.
LONGEST_REPLY_SECONDS = 0.4


def digest(event: Table) -> bytes:
    """An hour's events are too many to keep whole."""
    return hashlib.sha256(json.dumps(event, sort_keys=True).encode()).digest()


class CrashRig(SESRig):
    defaults = {"minutes": 0.4, "seed": random.randrange(1 << 32)}
    leaves_mail_queued = True

    options: argparse.Namespace

    def prepare(self) -> None:
        self.host.script = self._reply
        # By recipient: the wall clock at its first RCPT.
        self.first_attempts: dict[str, float] = {}
        self.endpoint = Endpoint(LOOPBACK)
        self.callback(self.endpoint.listener.close)
        # The webhook's events by id, in the order in which they first came.
        self.hooked: dict[str, bytes] = {}
        self.hooked_again = 0
        if self.options.logs:
            self.options.logs.mkdir(parents=True, exist_ok=True)
            self.callback(lambda: [self.save_log(relay) for relay in self.relays])

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["account_webhooks"] = {"allow": [LOOPBACK]}
        relay.settings["delivery"]["retry"] = ["2s"]

    def open_shop(self) -> None:
        self.cluster()
        self.start()
        self.shop = Application(self.relay, "shop")
        self.sender = self.relay.ask("key create app --role send --account shop")
        self.publish(self.relay.ask(f"domain add {SHOP} --account shop --verified"))
        succeeded(self.shop.request("/v1/suppressions/add", {"addresses": SUPPRESSED}))
        hook = succeeded(self.shop.request("/v1/webhooks", {"url": self.endpoint.url}))
        self.endpoint.secret = hook["secret"]

    def _reply(self, stage: str, session: Session) -> str | None:
        if stage == "dot":
            time.sleep(random.uniform(0, LONGEST_REPLY_SECONDS))
        if stage != "rcpt":
            return None
        is_first = session.recipient not in self.first_attempts
        self.first_attempts.setdefault(session.recipient, time.time())
        if session.recipient.startswith("unknown"):
            return "550 5.1.1 No such user"
        is_full = is_first and session.recipient.startswith("full")
        return "452 4.2.2 Mailbox full" if is_full else None

    def read_webhook(self) -> None:
        """Moves what the endpoint has got to `hooked`."""
        endpoint = self.endpoint
        while endpoint.requests:
            self.check("a signed webhook request", endpoint.is_signed(endpoint.secret, 0))
            del endpoint.requests[0]
        while endpoint.events:
            event = endpoint.events.pop(0)
            self.hooked_again += event["event_id"] in self.hooked
            first = self.hooked.setdefault(event["event_id"], digest(event))
            self.check("an event to be repeated unchanged", first == digest(event), event)

    def save_log(self, relay: Node) -> None:
        """Also forgets the processes that have not crashed, since each holds a file open."""
        if self.options.logs:
            with (self.options.logs / f"{relay.name}.log").open("a") as file:
                file.writelines(f"{line}\n" for run in relay.runs for line in run.lines)
        relay.runs[:] = [run for run in relay.runs if run.crash()]
