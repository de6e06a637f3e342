"""The rig of the cases for accounts' webhooks, and an endpoint with a record of what it got."""

import base64
import hashlib
import hmac
import http.client
import json
import socket
import ssl
from collections.abc import Callable
from typing import Any

from kit.application import Application
from kit.certificates import PUBLIC_CA
from kit.http_client import Answer
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import Failure, Listener, free_port, run, wait_for

# The rig assigns it in its own network, and the nodes' settings allow it.
ALLOWED = "10.77.0.1"
# The machine's own address, which would be public otherwise, is the last.
FORBIDDEN = ["10.77.1.1", "172.16.77.1", "192.168.77.1", "100.64.77.1", "169.254.77.1",
             "203.0.113.9"]
# Assigned by a local route, so the node does not take it for its own.
PUBLIC = "203.0.113.7"
Reply = Callable[[socket.socket], object]


def status(code: int, body: str = "", *fields: str) -> Reply:
    lines = [f"HTTP/1.1 {code} Whatever", *fields, f"Content-Length: {len(body)}", "", body]
    return lambda connection: connection.sendall("\r\n".join(lines).encode())


def hang(connection: socket.socket) -> None:
    """Until the node gives up."""
    connection.recv(1)


class Endpoint:
    """Gives `replies` first, then `usual`. Without either, it keeps the events and confirms."""

    def __init__(self, address: str, port: int = 0) -> None:
        self.port = port or free_port()
        self.url = f"http://{address}:{self.port}/hook"
        self.id, self.secret = "", ""
        self.tls: ssl.SSLContext | None = None
        self.replies: list[Reply] = []
        self.usual: Reply | None = None
        self.connections = 0
        self.request_line = b""
        self.requests: list[tuple[http.client.HTTPMessage, bytes]] = []
        # With repeats.
        self.events: list[Table] = []
        self.gaps: list[Table] = []
        self.listener = Listener(address, self.port, self._serve)

    @property
    def path(self) -> str:
        return f"/v1/webhooks/{self.id}"

    @property
    def distinct(self) -> list[Table]:
        return list({event["event_id"]: event for event in list(self.events)}.values())

    def is_signed(self, secret: str, number: int = -1) -> bool:
        fields, body = self.requests[number]
        signed = f"{fields['webhook-id']}.{fields['webhook-timestamp']}.".encode() + body
        digest = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed,
                             hashlib.sha256)
        return f"v1,{base64.b64encode(digest).decode()}" in fields["webhook-signature"].split()

    def wait_for(self, to: str, kind: str = "delivered") -> None:
        wait_for(f"{kind} for {to}", lambda: any(
            (event["to"], event["event"]) == (to, kind) for event in list(self.events)))

    def _serve(self, connection: socket.socket) -> None:
        self.connections += 1
        if self.tls:
            connection = self.tls.wrap_socket(connection, server_side=True)
        with connection, connection.makefile("rb") as stream:
            self.request_line = stream.readline()
            fields = http.client.parse_headers(stream)
            length = int(fields["Content-Length"] or -1)
            if length < 0 or len(body := stream.read(length)) < length:
                return
            self.requests.append((fields, body))
            reply = self.replies.pop(0) if self.replies else self.usual
            if not reply:
                self.gaps += json.loads(body)["gaps"]
                self.events += json.loads(body)["events"]
            (reply or status(200, "thanks"))(connection)


class WebhookRig(Rig):
    programs = {"ip": "iproute2"}
    defaults = {"accounts": 10_000}
    needs_own_network = True
    leaves_mail_queued = True

    def prepare(self) -> None:
        (self.folder / "system.pem").write_bytes(PUBLIC_CA.chain)
        for assigned in (ALLOWED, *FORBIDDEN):
            run(self.folder, "ip", "address", "add", f"{assigned}/32", "dev", "lo")
        run(self.folder, "ip", "route", "add", "local", PUBLIC, "dev", "lo")

    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["account_webhooks"] = {"allow": [ALLOWED]}
        relay.environment["SSL_CERT_FILE"] = str(self.folder / "system.pem")

    def endpoint(self, address: str = ALLOWED, port: int = 0) -> Endpoint:
        endpoint = Endpoint(address, port)
        self.callback(endpoint.listener.close)
        return endpoint

    def hook(self, app: Application, **members: Any) -> Endpoint:
        endpoint = self.endpoint()
        made = succeeded(app.request("/v1/webhooks", {"url": endpoint.url} | members))
        endpoint.id, endpoint.secret = made["id"], made["secret"]
        return endpoint


def succeeded(answer: Answer) -> Table:
    if answer.status >= 300:
        raise Failure(f"{answer.status}: {answer.text}")
    return dict(answer.json)


def send(app: Application, *to: str, **members: Any) -> None:
    mail = {"from": f"app@{app.account}.test", "to": list(to), "subject": "Hi", "text": "Hi."}
    succeeded(app.request("/v1/messages", mail | members))


def change(app: Application, endpoint: Endpoint, **members: Any) -> Table:
    return succeeded(app.request(endpoint.path, members, method="PATCH"))


def stream(app: Application) -> list[Table]:
    """The account's events, as it would fetch them."""
    events, query = [], ""
    while True:
        page = succeeded(app.request(f"/v1/events{query}"))
        events += page["events"]
        if not page["more"]:
            return events
        query = f"?after={page['next']}"
