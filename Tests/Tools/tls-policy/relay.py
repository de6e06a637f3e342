"""The program under test: its settings, its log and its interfaces."""

import contextlib
import http.client
import json
import signal
import smtplib
from pathlib import Path
from typing import Any

from system import LOOPBACK, PATIENCE_SECONDS, Daemon, run, wait_for

SENDER = "sender@client.test"
Table = dict[str, Any]


class Relay:
    daemon: Daemon

    def __init__(self, program: str, folder: Path, name: str, environment: dict[str, str]) -> None:
        self.program = program
        self.name = name
        self.path = folder / f"{name}.toml"
        self.environment = environment
        self.settings: dict[str, Table] = {
            "node": {"name": name, "hostname": "relay.test", "data": str(folder / name),
                     "loops": 2},
            "relay": {"allow": ["127.0.0.0/8"]},
            "delivery": {"postmaster": "postmaster@client.test"},
            "[listener]": {"address": f"{LOOPBACK}:0", "mode": "relay", "tls": "off"},
            "admin": {"listen": f"{LOOPBACK}:0"},
        }
        self.more_settings = ""
        self.is_running = False
        self.runs: list[Daemon] = []

    def _write_settings(self) -> None:
        lines = []
        for name, table in self.settings.items():
            lines.append(f"[{name}]")
            lines += [f"{key} = {json.dumps(value)}" for key, value in table.items()]
        self.path.write_text("\n".join([*lines, self.more_settings]))

    def launch(self) -> None:
        self._write_settings()
        self.daemon = Daemon(self.program, "serve", "--config", str(self.path), **self.environment)
        self.runs.append(self.daemon)
        self.is_running = True

    def wait_until_ready(self) -> None:
        wait_for(f"the start of {self.name}", lambda: "ready" in self.daemon.find("ready"))

    def reload(self) -> None:
        count = len(self.daemon.find("settings reloaded"))
        self._write_settings()
        self.daemon.process.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda: len(self.daemon.find("settings reloaded")) > count)

    def kill(self) -> None:
        if self.is_running:
            self.daemon.kill()
        self.is_running = False

    def _address(self, service: str) -> str:
        return self.daemon.wait_for_line(f"listening {service} ").split()[-1]

    def submit(self, recipient: str, header: str = "", body: str = "Hello.",
               sender: str = SENDER) -> None:
        fields = [f"From: {sender}", header, f"To: {recipient}"]
        message = "\r\n".join([*filter(None, fields), "", body, ""])

        def is_accepted() -> bool:
            # A node refuses mail during an election.
            with contextlib.suppress(smtplib.SMTPException):
                with smtplib.SMTP(self._address("smtp"), local_hostname="client.test",
                                  timeout=PATIENCE_SECONDS) as client:
                    client.sendmail(sender, recipient, message)
                return True
            return False

        wait_for(f"{self.name} to accept mail for {recipient}", is_accepted)

    def attempts(self, recipient: str) -> list[Table]:
        lines = self.daemon.find(f'"to":"{recipient}"', '"msg":"delivery attempt"')
        return [json.loads(line) for line in lines]

    def get(self, path: str) -> Table:
        client = http.client.HTTPConnection(self._address("admin"), timeout=PATIENCE_SECONDS)
        with contextlib.closing(client):
            client.request("GET", path)
            return json.load(client.getresponse())

    def deferred(self) -> dict[str, str]:
        """The queue's last reply for each deferred recipient."""
        return {delivery["recipients"][0]: delivery["last_reply"] or ""
                for message in self.get("/v1/queue").get("messages", [])
                for delivery in message["deliveries"] if delivery["state"] == "deferred"}

    def retry(self) -> None:
        run(self.path.parent, self.program, "queue", "retry", "--all", "--yes",
            "--server", f"http://{self._address('admin')}")
