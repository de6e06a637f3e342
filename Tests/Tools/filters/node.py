"""The program under test, with filters, a next host and listeners that filters can name."""

import json
import subprocess
from pathlib import Path

from certificates import Certificate
from client import DOMAIN, PASSWORD, USER
from relay import Relay, Table
from system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port


class Node(Relay):
    def __init__(self, program: str, folder: Path, name: str, next_port: int,
                 dns_port: int) -> None:
        super().__init__(program, folder, name, {})
        del self.settings["[listener]"]
        self.settings["node"]["loops"] = 1
        self.settings["relay"] = {"allow": [LOOPBACK], "domains": [DOMAIN], "max_errors": 1_000}
        self.settings["dns"] = {"servers": [f"{LOOPBACK}@{dns_port}"], "dnssec": False}
        self.settings["[route]"] = {"domains": ["*"], "via": f"smtp://{LOOPBACK}:{next_port}",
                                    "tls": "none", "verify": "none"}
        self.listeners: list[Table] = []
        self.filters: list[Table] = []
        # Further arrays of tables, by name.
        self.arrays: dict[str, list[Table]] = {}
        self.port = self.add_listener()

    def add_listener(self, **settings: object) -> int:
        port = free_port()
        self.listeners.append({"address": f"{LOOPBACK}:{port}", **settings})
        return port

    def add_submission(self) -> int:
        """A listener with STARTTLS, where USER can sign in."""
        pem, users = self.path.with_suffix(".pem"), self.path.with_suffix(".users")
        pem.touch(0o600)
        pem.write_bytes(Certificate("relay.test").pem())
        subprocess.run([self.program, "user", "add", USER, "--file", users], input=PASSWORD + "\n",
                       text=True, capture_output=True, check=True, timeout=PATIENCE_SECONDS)
        self.settings["relay"]["users"] = str(users)
        return self.add_listener(mode="submission", tls="starttls", certificate=str(pem),
                                 key=str(pem))

    def _write_settings(self) -> None:
        lines = []
        for name, tables in {"listener": self.listeners, "filter": self.filters,
                             **self.arrays}.items():
            for table in tables:
                lines.append(f"[[{name}]]")
                lines += [f"{key} = {json.dumps(value)}" for key, value in table.items()]
        self.more_settings = "\n".join([*lines, ""])
        super()._write_settings()

    def logged(self, message: str, *parts: str) -> list[Table]:
        return [json.loads(line) for line in self.daemon.find(f'"msg":"{message}"', *parts)]

    @property
    def url(self) -> str:
        return f"http://{self._address('admin')}"

    def command(self, *words: str, content: str = "") -> str:
        """What it prints. `cluster status` has an exit code other than 0 if it has notes."""
        ended = subprocess.run(
            [self.program, *words, "--server", self.url], input=content,
            capture_output=True, text=True, timeout=PATIENCE_SECONDS)
        if ended.returncode != 0 and not ended.stdout:
            raise Failure(f"{' '.join(words)}: exit code {ended.returncode}: {ended.stderr}")
        return ended.stdout

    def failing_filters(self) -> str:
        """The text of the status notes about filters."""
        notes = json.loads(self.command("cluster", "status", "-o", "json"))["notes"]
        return " ".join(note["sentence"] for note in notes if note["label"] == "filter_failing")

    def held(self) -> dict[str, str]:
        """The reason for each recipient that is on hold."""
        return {recipient: delivery["last_reply"] or ""
                for message in self.get("/v1/queue?state=held&limit=1000")["messages"]
                for delivery in message["deliveries"] if delivery["state"] == "held"
                for recipient in delivery["recipients"]}
