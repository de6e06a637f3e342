"""The webhook endpoint, with a record of what it got."""

import base64
import hashlib
import hmac
import http.client
import json
import os
import socket
import ssl
import time
from collections.abc import Callable
from typing import Any

from kit.system import LOOPBACK, Listener, free_port

Answer = Callable[[socket.socket], None]


def status(code: int, *fields: str) -> Answer:
    lines = [f"HTTP/1.1 {code} Whatever", *fields, "Content-Length: 0", "", ""]
    return lambda connection: connection.sendall("\r\n".join(lines).encode())


class Endpoint:
    """Verifies each request as Standard Webhooks says. Gives `answers` first, then 204."""

    TOLERANCE_SECONDS = 300

    def __init__(self) -> None:
        self.port = free_port()
        self.secret = os.urandom(32)
        self.tls: ssl.SSLContext | None = None
        self.answers: list[Answer] = []
        # Time, path, webhook-id and number of events.
        self.requests: list[tuple[float, str, str, int]] = []
        self.forged = 0
        # What `keep` makes of each confirmed event, by its id.
        self.events: dict[str, Any] = {}
        self.keep: Callable[[dict[str, Any]], Any] = lambda event: event
        self.repeats = 0
        self.gaps: list[object] = []
        self.listener = Listener(LOOPBACK, self.port, self._serve)

    @property
    def secret_line(self) -> str:
        return f"whsec_{base64.b64encode(self.secret).decode()}\n"

    def _is_signed(self, fields: http.client.HTTPMessage, body: bytes) -> bool:
        signed = f"{fields['webhook-id']}.{fields['webhook-timestamp']}.".encode() + body
        digest = base64.b64encode(hmac.digest(self.secret, signed, hashlib.sha256)).decode()
        return (f"v1,{digest}" in fields["webhook-signature"].split()
                and abs(time.time() - int(fields["webhook-timestamp"])) < self.TOLERANCE_SECONDS)

    def _serve(self, connection: socket.socket) -> None:
        if self.tls:
            connection = self.tls.wrap_socket(connection, server_side=True)
        with connection, connection.makefile("rb") as stream:
            words = stream.readline().decode().split()
            fields = http.client.parse_headers(stream)
            length = int(fields["Content-Length"] or -1)
            if length < 0 or len(body := stream.read(length)) < length:
                return
            if not self._is_signed(fields, body):
                self.forged += 1
                return status(401)(connection)
            batch = json.loads(body)
            self.requests.append(
                (time.monotonic(), words[1], fields["webhook-id"], len(batch["events"])))
            if self.answers:
                return self.answers.pop(0)(connection)
            self.gaps += batch["gaps"]
            for event in batch["events"]:
                self.repeats += event["event_id"] in self.events
                self.events[event["event_id"]] = self.keep(event)
            status(204)(connection)
