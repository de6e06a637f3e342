"""The program under test: its settings, its process, its log, and its SMTP, HTTP and commands."""

import contextlib
import ctypes
import datetime
import json
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import urlencode

from kit import metrics
from kit.certificates import Certificate
from kit.http_client import Answer, request
from kit.messages import DOMAIN, PASSWORD, SENDER, USER
from kit.smtp_client import Client
from kit.system import (
    LOOPBACK, PATIENCE_SECONDS, Daemon, Failure, free_port, run, wait_for, write_secret)

Table = dict[str, Any]
TOKEN = "a-token-for-tests-0123456789abcdef"
NO_QUORUM, TRY_AGAIN = 11, 75
PASSING_EXIT_CODES = (NO_QUORUM, TRY_AGAIN)
# The load of other tests can cause notes on slowness, and some of them stay for 15 minutes.
# Nodes on the loopback interface also have no public address of their own.
AMBIENT_LABELS = ("node_starved", "disk_slower", "peer_slower", "shared_address")
MACHINE_TABLES = {"node", "admin", "listener", "dns", "dkim", "cluster"}


def toml(table: Table, path: str = "") -> str:
    """A dictionary is a table, and a list of them an array of tables."""
    values, tables = "", ""
    for key, value in table.items():
        if isinstance(value, dict):
            tables += f"[{path}{key}]\n{toml(value, f'{path}{key}.')}"
        elif isinstance(value, list) and (not path or value and isinstance(value[0], dict)):
            tables += "".join(f"[[{path}{key}]]\n{toml(one, f'{path}{key}.')}" for one in value)
        else:
            text = value if isinstance(value, datetime.date) else json.dumps(value)
            values += f"{key} = {text}\n"
    return values + tables


class Node:
    """Its ports stay the same after a restart. `settings` is written at each start and reload.

    With `next_port`, all mail goes to that port of loopback.
    """

    # All since the current rig began, whoever made them. The rig checks that none crashes.
    instances: ClassVar[list["Node"]] = []
    # The current process, or the last one.
    daemon: Daemon
    # Set by `add_api`.
    api: str

    def __init__(self, program: str, folder: Path, name: str = "a", next_port: int = 0,
                 dns_port: int = 0) -> None:
        self.program, self.name = program, name
        self.path, self.data = folder / f"{name}.toml", folder / name
        self.admin = f"{LOOPBACK}:{free_port()}"
        self.url = f"http://{self.admin}"
        self.environment: dict[str, str] = {}
        # A command that executes the program.
        self.launcher: list[str] = []
        self.settings: Table = {
            # As on a server with four cores: the queue has a thread of its own, beside these loops.
            "node": {"name": name, "hostname": "relay.test", "data": str(self.data), "loops": 3},
            "relay": {"allow": [LOOPBACK], "domains": [DOMAIN], "max_errors": 1_000},
            "delivery": {"postmaster": "postmaster@client.test"},
            "admin": {"listen": self.admin}, "listener": [], "filter": []}
        if next_port:
            self.settings["route"] = [{"domains": ["*"], "via": f"smtp://{LOOPBACK}:{next_port}",
                                       "tls": "none", "verify": "none"}]
        if dns_port:
            self.settings["dns"] = {"servers": [f"{LOOPBACK}@{dns_port}"], "dnssec": False}
        self.port = self.add_listener()
        self.is_running = False
        self.runs: list[Daemon] = []
        Node.instances.append(self)

    # Settings

    @property
    def filters(self) -> list[Table]:
        return self.settings["filter"]

    def add_listener(self, **settings: object) -> int:
        port = free_port()
        self.settings["listener"].append({"address": f"{LOOPBACK}:{port}", **settings})
        return port

    def drop_shared_settings(self) -> None:
        """Leaves only the machine's keys, as on a node that has joined a cluster."""
        for name in self.settings.keys() - MACHINE_TABLES:
            del self.settings[name]

    def add_user(self, name: str = USER, password: str = PASSWORD, *options: str) -> None:
        users = self.settings["relay"]["users"] = str(self.path.with_name("users"))
        run(self.path.parent, self.program, "user", "add", name, "--file", users, *options,
            content=f"{password}\n")

    def add_submission(self) -> int:
        """A listener with STARTTLS, where `Client.sign_in` succeeds."""
        self.add_user()
        pem = write_secret(self.path.with_suffix(".pem"), Certificate("relay.test").pem())
        return self.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)

    def add_api(self, **settings: object) -> str:
        """Opens the port for applications, and returns its address."""
        self.api = f"{LOOPBACK}:{free_port()}"
        self.settings["api"] = {"listen": self.api, **settings}
        return self.api

    def require_token(self) -> None:
        """From now on, requests and commands bring it."""
        self.settings["admin"]["token_file"] = write_secret(
            self.path.with_suffix(".token"), f"{TOKEN}\n".encode())

    # The process

    def launch(self) -> None:
        self.path.write_text(toml(self.settings))
        self.daemon = Daemon(*self.launcher, self.program, "serve", "--config", str(self.path),
                             **self.environment)
        self.runs.append(self.daemon)
        self.is_running = True

    def wait_until_ready(self, pause_seconds: float = 0.1) -> None:
        wait_for(f"the start of {self.name}", lambda: "ready" in self.daemon.find("ready"),
                 pause_seconds)

    def start(self) -> None:
        self.launch()
        self.wait_until_ready()

    def reload(self, outcome: str = "settings reloaded") -> None:
        """Waits for a new line of the log with these words."""
        count = len(self.daemon.find(outcome))
        self.path.write_text(toml(self.settings))
        self.daemon.process.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda: len(self.daemon.find(outcome)) > count)

    def submit(self) -> None:
        """Makes this node's files apply on all nodes, whatever files the others have."""
        self.path.write_text(toml(self.settings))
        self.command("config", "submit", "--yes")
        self.reload()

    def stop(self) -> None:
        """With SIGTERM. Fails if that does not end it."""
        try:
            if self.is_running:
                self.daemon.process.terminate()
                self.daemon.process.wait(PATIENCE_SECONDS)
        finally:
            self.kill()

    def kill(self) -> None:
        if self.is_running:
            self.daemon.kill()
        self.is_running = False

    def restart(self) -> None:
        """As after a crash."""
        self.kill()
        self.start()

    def cpu_seconds(self) -> float:
        """Of the current process, to the nanosecond."""
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(self.daemon.process.pid, ctypes.byref(clock)):
            raise Failure(f"{self.name} does not run")
        return time.clock_gettime(clock.value)

    def peak_bytes(self) -> int:
        """The most memory that the current process has had resident."""
        status = Path(f"/proc/{self.daemon.process.pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) * 1024

    def wait_for_log(self, *parts: str) -> None:
        wait_for(f"a line with {parts} from {self.name}", lambda: self.daemon.find(*parts))

    def logged(self, message: str, *parts: str) -> list[Table]:
        return [json.loads(line) for line in self.daemon.find(f'"msg":"{message}"', *parts)]

    def attempts(self, recipient: str) -> list[Table]:
        return self.logged("delivery attempt", f'"to":"{recipient}"')

    def delivered(self) -> set[str]:
        """The recipients whose mail has left in any of its runs, as the log says."""
        attempts = (json.loads(line) for daemon in self.runs for line in daemon.lines
                    if '"msg":"delivery attempt"' in line)
        return {one["to"] for one in attempts if one["result"] in ("delivered", "stored")}

    # Mail

    def send(self, *recipients: str, header: str = "Subject: Hello", body: str = "Hello.",
             sender: str = SENDER) -> str:
        """Returns the queue id. Tries again, since a node refuses mail during an election."""
        def attempt() -> str | None:
            self.daemon.check_running()
            with contextlib.suppress(ConnectionResetError), Client(self.port) as client:
                reply = client.submit(f"{header}\r\n\r\n{body}\r\n".encode(), *recipients,
                                      sender=sender)
                return reply.must_be(250).queue_id if reply.code // 100 != 4 else None
            return None

        return wait_for(f"{self.name} to accept mail for {recipients[0]}", attempt)

    def inject(self, to: str, key: str = "", **members: Any) -> Answer:
        return self.request("/v1/messages", {"from": SENDER, "to": [to], "text": "Hi.", **members},
                            {"Idempotency-Key": key} if key else {})

    # HTTP

    def request(self, path: str, body: Any = None, headers: dict[str, str] | None = None,
                method: str | None = None) -> Answer:
        has_token = "token_file" in self.settings["admin"]
        credentials = {"Authorization": f"Bearer {TOKEN}"} if has_token else {}
        return request(self.admin, path, body, credentials | (headers or {}), method)

    def get(self, path: str) -> Table:
        return self.request(path).json

    def metrics(self) -> dict[str, float]:
        """Every series, by its name and labels."""
        lines = self.request("/metrics").text.splitlines()
        pairs = (line.rpartition(" ") for line in lines if line and not line.startswith("#"))
        return {series: float(value) for series, _, value in pairs}

    def metric(self, name: str, may_be_unused: bool = False) -> float:
        """Fails if it is absent. With `may_be_unused`, a documented one is 0 until it appears."""
        return metrics.value(self.metrics(), f"posthouse_{name}", may_be_unused)

    def wait_for_metric(self, name: str, value: float) -> None:
        """Also for 0, the series must appear."""
        wait_for(f"{name} to be {value}", lambda: self.metrics().get(f"posthouse_{name}") == value)

    def last_replies(self, state: str) -> dict[str, str]:
        """For each recipient in this state."""
        return {recipient: delivery["last_reply"] or ""
                for message in self.get(f"/v1/queue?state={state}&limit=1000")["messages"]
                for delivery in message["deliveries"] if delivery["state"] == state
                for recipient in delivery["recipients"]}

    def deferral(self, recipient: str) -> str:
        """Waits until the queue has deferred this recipient, and returns the reply."""
        return wait_for(f"a deferral of {recipient}",
                        lambda: self.last_replies("deferred").get(recipient))

    def held(self) -> dict[str, str]:
        return self.last_replies("held")

    def page(self, **query: object) -> tuple[int, Any]:
        """The status and the JSON of one page of events."""
        answer = self.request(f"/v1/events?{urlencode(query)}")
        return answer.status, answer.json

    def pages(self, **query: object) -> Iterator[Table]:
        """Up to the end. Waits while the node fetches events."""
        def next_page() -> Table | None:
            status, page = self.page(**query)
            if status not in (200, 503):
                raise Failure(f"events of {self.name}: {status} {page}")
            return page if status == 200 else None

        while True:
            yield (page := wait_for(f"the events of {self.name}", next_page))
            if not page["more"]:
                return
            query["after"] = page["next"]

    def events(self, **query: object) -> list[Table]:
        return [event for page in self.pages(**query) for event in page["events"]]

    def wait_for_event(self, **query: object) -> Table:
        return wait_for(f"an event with {query}", lambda: self.events(**query))[0]

    # Commands

    def run(self, *words: str, content: str = "") -> subprocess.CompletedProcess[str]:
        """A command against this node, which may fail."""
        token = self.settings["admin"].get("token_file")
        options = ["--server", self.url, *(["--token-file", token] if token else [])]
        return subprocess.run([self.program, *words, *options], input=content, text=True,
                              capture_output=True, timeout=PATIENCE_SECONDS)

    def offline(self, *words: str) -> subprocess.CompletedProcess[str]:
        """A command on this node's settings and files, which may fail."""
        self.path.write_text(toml(self.settings))
        return subprocess.run([self.program, *words, "--config", str(self.path)], input="",
                              text=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        """As `run`, with a line that the program itself may have printed as advice."""
        return self.run(*shlex.split(line.removeprefix("posthouse ")))

    def command(self, *words: str, content: str = "") -> str:
        """What a command prints. It is repeated during an election, and must then succeed."""
        def attempt() -> subprocess.CompletedProcess[str] | None:
            ended = self.run(*words, content=content)
            return None if ended.returncode == NO_QUORUM else ended

        ended = wait_for(f"a quorum for {' '.join(words)}", attempt)
        if ended.returncode != 0:
            raise Failure(f"{' '.join(words)}: exit code {ended.returncode}: {ended.stderr}")
        return ended.stdout

    def ask(self, line: str) -> Table:
        """The JSON of a command that is safe to repeat. It fails during an election."""
        def attempt() -> str | None:
            ended = self.call(f"{line} -o json")
            return None if ended.returncode in PASSING_EXIT_CODES else ended.stdout or ended.stderr

        return json.loads(wait_for(line, attempt))

    def notes(self, label: str) -> str:
        """The sentences of the notes with this label in `cluster status`."""
        notes = json.loads(self.run("cluster", "status", "-o", "json").stdout)["notes"]
        return " ".join(note["sentence"] for note in notes if note["label"] == label)

    def retry(self) -> None:
        self.command("queue", "retry", "--all", "--yes")


def form_cluster(nodes: Sequence[Node], folder: Path, voters: int | None = None) -> None:
    """Gives the nodes the settings of one cluster. Those after the first `voters` are workers."""
    addresses = {node.name: f"{LOOPBACK}:{free_port()}" for node in nodes}
    seeds = [f"{name}@{address}" for name, address in addresses.items()][:voters]
    program, ca = nodes[0].program, str(folder / "ca")
    run(folder, program, "ca", "init", ca)
    for node in nodes:
        run(folder, program, "ca", "issue", ca, "--node", node.name, "--address", LOOPBACK)
        node.settings["cluster"] = {
            "name": "test", "listen": addresses[node.name], "seeds": seeds, "ca": f"{ca}/ca.pem",
            "certificate": f"{ca}/{node.name}.pem", "key": f"{ca}/{node.name}.key"}


def start_all(nodes: Sequence[Node]) -> None:
    """The members of a cluster get ready only together."""
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_ready()


def reload_all(nodes: Sequence[Node]) -> None:
    """An edit of shared settings applies only when most voters have it."""
    for node in nodes:
        node.reload()


def stop_all(nodes: Sequence[Node]) -> None:
    """With SIGTERM, and side by side."""
    with ThreadPoolExecutor(max(1, len(nodes))) as pool:
        list(pool.map(Node.stop, nodes))
