"""Calls each operation of the OpenAPI description with arguments that make it do its work."""

import datetime
import json
import random
import re
from collections.abc import Callable

from kit.application import Application
from kit.http_client import Answer
from kit.node import Table
from tenants.isolation.isolation_rig import WORKING, IsolationRig

# The rig's name server does not know this host.
HOOK = {"url": "https://hook.shop.test/", "enabled": False}
VERBS = ("retryMail", "holdMail", "releaseMail", "bounceMail", "dropMail")


class Endpoints:
    """An operation with a body or a path that this class does not know raises a KeyError."""

    def __init__(self, rig: IsolationRig, app: Application, dice: random.Random) -> None:
        self.rig, self.app, self.dice = rig, app, dice
        # Only a key of this role may read and resend the account's kept content.
        self.support = Application(rig.relay, app.account, "support")
        rig.relay.command("account", "update", app.account, "--personal-data")
        self.operations = {
            operation["operationId"]: (method.upper(), path, operation)
            for path, item in app.get("/v1/openapi.json")["paths"].items()
            for method, operation in item.items() if not operation.get("x-platforms-only")}
        attachment = {"filename": "a.txt", "content": "SGku"}
        self.delivered = rig.post(app, 1, WORKING, attachments=[attachment]).id
        rig.relay.wait_for_event(id=self.delivered, event="delivered")
        self.bodies = self._bodies()

    def _name(self) -> str:
        return f"n{next(self.rig.numbers)}"

    def _bodies(self) -> dict[str, Callable[[], Table | bytes]]:
        rig, app = self.rig, self.app

        def addresses() -> Table:
            count = self.dice.choice([1, 900])
            return {"addresses": [rig.recipient("gone.test") for _ in range(count)]}

        def command() -> bytes:
            envelope = {"from": "app@shop.test", "to": [rig.recipient()]}
            return json.dumps(envelope).encode() + b"\nFrom: app@shop.test\r\n\r\nHi.\r\n"

        return {
            "sendMessage": lambda: rig.mail(app, 50), "sendFromCommand": command,
            "sendBatch": lambda: {"messages": [rig.mail(app) for _ in range(20)]},
            "resendMessage": dict, "rotateWebhook": dict, "skipWebhookEvent": dict,
            "rotateDomain": dict,
            "createWebhook": lambda: HOOK | {"tags": [self._name()]},
            "updateWebhook": lambda: {"description": self._name()},
            "replayWebhook": lambda: {"since": datetime.datetime.now(datetime.UTC).isoformat()},
            "addSuppressions": addresses, "removeSuppressions": addresses,
            "eraseAddress": lambda: {"address": rig.recipient("gone.test")},
            "addDomain": lambda: {"domain": f"{self._name()}.test"},
            "createKey": lambda: {"name": self._name(), "role": "send"},
            "updateKey": lambda: {"networks": ["192.0.2.0/24"]},
            **dict.fromkeys(VERBS, lambda: {"filter": {"id": self._planned()}})}

    def _planned(self) -> str:
        """Returns the id of a new message that stays queued, or of an old one after a refusal."""
        tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
        answer = self.rig.post(self.app, send_at=tomorrow.isoformat())
        return answer.id if answer.status == 202 else self.delivered

    def _subject(self, method: str, path: str) -> str:
        """Makes the thing that the path names."""
        kind = path.split("/")[2]
        if kind == "queue" or (kind, method) == ("messages", "DELETE"):
            return self._planned()
        if kind == "messages":
            return self.delivered
        creation, member = {"webhooks": ("createWebhook", "id"), "keys": ("createKey", "id"),
                            "domains": ("addDomain", "domain")}[kind]
        return str(self.call(creation).json.get(member, "refused"))

    def call(self, name: str) -> Answer:
        method, path, operation = self.operations[name]
        path = path.replace("{part}", "1")
        if "{" in path:
            path = re.sub(r"\{\w+\}", self._subject(method, path), path)
        value = self.rig.recipient() if name == "showAddress" else self.delivered
        required = [f"{one['name']}={value}" for one in operation.get("parameters", [])
                    if one["in"] == "query" and one.get("required")]
        if required:
            path += "?" + "&".join(required)
        body, headers = None, {}
        if "requestBody" in operation:
            body = self.bodies[name]()
            headers = {"Content-Type": next(iter(operation["requestBody"]["content"]))}
        answer = self.app.request(path, body, headers, method)
        return self.support.request(path, body, headers, method) if answer.status == 403 else answer
