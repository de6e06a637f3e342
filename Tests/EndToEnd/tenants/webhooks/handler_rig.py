"""A rig with django-anymail, as a sender and as the handler of SES's and Postmark's events."""

import json
from pathlib import Path
from urllib.parse import quote

from kit.application import Application
from kit.node import Node, Table
from kit.system import Daemon, free_port
from tenants.reports.report_rig import Receiver, ReportRig
from tenants.ses.ses_rig import ISOLATION, TOOLS
from tenants.webhooks.webhook_rig import succeeded

# Anymail's names of the formats, in its URLs and in its events.
PATHS = {"ses": "amazon_ses", "postmark": "postmark"}
FORMATS = {"Amazon SES": "ses", "Postmark": "postmark"}
SECRET = "hidden-user:hidden/p@ss"


class HandlerRig(ReportRig):
    programs = {"ip": "iproute2"}

    def prepare(self) -> None:
        super().prepare()
        self.site_port = free_port()
        self.site = self._anymail("serve", Receiver.address, str(self.site_port), SECRET)
        self.site.wait_for_line("listening")
        self._handled: dict[str, list[Table]] = {name: [] for name in PATHS}
        self._lines_read = 0

    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["account_webhooks"] = {"allow": [Receiver.address]}

    def _anymail(self, *words: str, **variables: str) -> Daemon:
        daemon = Daemon(
            "env", "-i", *(f"{name}={text}" for name, text in (ISOLATION | variables).items()),
            str(TOOLS / "python3"), str(Path(__file__).with_name("anymail_site.py")), *words)
        self.callback(daemon.kill)
        return daemon

    def handler_url(self, name: str) -> str:
        server = f"{quote(SECRET, safe=':')}@{Receiver.address}:{self.site_port}"
        return f"http://{server}/{PATHS[name]}/tracking/"

    def subscribe(self, app: Application, name: str, *events: str) -> Table:
        return succeeded(app.request("/v1/webhooks", {
            "url": self.handler_url(name), "format": name, "events": events}))

    def handled(self, name: str) -> list[Table]:
        """What Anymail has told the application of the requests in this format."""
        for line in self.site.find()[self._lines_read:]:
            self._lines_read += 1
            if line.startswith("{"):
                event = json.loads(line)
                self._handled[FORMATS[event["esp"]]].append(event)
        return self._handled[name]

    def send_by_anymail(self, app: Application, messages: list[Table]) -> Daemon:
        """Starts the sender, which ends when all messages are accepted."""
        file = self.folder / f"messages{next(self.numbers)}.json"
        file.write_text(json.dumps(messages))
        return self._anymail(
            "send", str(file), *(f"http://{relay.api}" for relay in self.relays),
            AWS_ACCESS_KEY_ID=app.id, AWS_SECRET_ACCESS_KEY=app.secret,
            AWS_DEFAULT_REGION="eu-west-1")
