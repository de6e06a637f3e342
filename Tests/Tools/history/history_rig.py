"""The nodes and servers of one group of cases."""

import contextlib
import http.client
import json
import subprocess
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import filter_rig
from cases_cache import form_cluster
from client import Client
from node import Node
from peers import Endpoint, Sink
from system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port, wait_for

Event = dict[str, Any]


class HistoryNode(Node):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # The same after each restart.
        self.admin = f"{LOOPBACK}:{free_port()}"
        self.settings["admin"]["listen"] = self.admin
        self.settings["delivery"]["retry"] = ["1s"]
        self.history = self.path.with_suffix("") / "history"

    def request(self, path: str, body: bytes | None = None,
                fields: dict[str, str] | None = None) -> tuple[int, Any]:
        """Status 0: no answer."""
        client = http.client.HTTPConnection(self.admin, timeout=PATIENCE_SECONDS)
        try:
            client.request("GET" if body is None else "POST", path, body, fields or {})
            answer = client.getresponse()
            return answer.status, json.load(answer)
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            client.close()

    def page(self, **query: object) -> tuple[int, Any]:
        return self.request(f"/v1/events?{urlencode(query)}")

    def pages(self, **query: object) -> Iterator[Any]:
        """Up to the end. Waits while the node fetches events."""
        def next_page() -> Any:
            code, page = self.page(**query)
            if code not in (200, 503):
                raise Failure(f"events of {self.name}: {code} {page}")
            return page if code == 200 else None

        while True:
            yield (page := wait_for(f"the events of {self.name}", next_page))
            if not page["more"]:
                return
            query["after"] = page["next"]

    def events(self, **query: object) -> list[Event]:
        return [event for page in self.pages(**query) for event in page["events"]]

    def wait_for_event(self, **query: object) -> Event:
        return wait_for(f"an event with {query}", lambda: self.events(**query))[0]

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.program, *words, "--server", f"http://{self.admin}"],
                              capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    def send(self, *recipients: str, header: str = "Subject: Hello") -> str:
        """Returns the queue id. Tries again, since a node refuses mail during an election."""
        def attempt() -> str | None:
            with Client(self.port) as client:
                reply = client.submit(f"{header}\r\n\r\nHello.\r\n".encode(), *recipients)
            return reply.queue_id if reply.code == 250 else None

        return wait_for(f"{self.name} to accept mail", attempt)

    def start(self) -> None:
        self.launch()
        self.wait_until_ready()

    def stop(self) -> None:
        self.daemon.process.terminate()
        self.daemon.process.wait(PATIENCE_SECONDS)
        self.is_running = False

    def metric(self, name: str) -> float:
        """The sum over its labels."""
        client = http.client.HTTPConnection(self.admin, timeout=PATIENCE_SECONDS)
        with contextlib.closing(client):
            client.request("GET", "/metrics")
            lines = client.getresponse().read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines
                   if line.startswith(f"posthouse_{name}"))


class Rig(filter_rig.Rig):
    relay: HistoryNode
    relays: list[HistoryNode]  # type: ignore[assignment]

    def __init__(self, program: str) -> None:
        self.sink = Sink()
        super().__init__(program)
        self.callback(self.sink.listener.close)

    def add_relay(self, name: str) -> HistoryNode:
        relay = HistoryNode(self.program, self.folder, name, self.sink.port, self.dns.port)
        self.relays.append(relay)
        self.callback(relay.kill)
        return relay

    def three_nodes(self: Any) -> None:
        form_cluster(self)

    def add_webhook(self, **settings: object) -> Endpoint:
        endpoint, secret = Endpoint(), self.folder / "webhook.secret"
        self.callback(endpoint.listener.close)
        secret.write_text(endpoint.secret_line)
        for relay in self.relays:
            relay.settings["[webhook]"] = {
                "url": f"http://{LOOPBACK}:{endpoint.port}/hooks?x=1", "secret_file": str(secret),
                **settings}
        return endpoint

    def leader(self) -> HistoryNode:
        def find() -> HistoryNode | None:
            return next((relay for relay in self.relays if relay.is_running
                         and relay.request("/v1/cluster")[1].get("leader") == relay.name), None)

        return wait_for("a leader", find)

    def wait_until_empty(self) -> None:
        wait_for("an empty queue", lambda: all(
            relay.request("/v1/queue?limit=1")[1].get("total") == 0
            for relay in self.relays if relay.is_running))
