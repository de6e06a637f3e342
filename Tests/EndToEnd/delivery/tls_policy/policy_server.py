"""An HTTPS server for MTA-STS policies. SNI selects the site."""

import dataclasses
import http.client
import socket
import ssl
import time

from kit.certificates import Certificate
from kit.system import LOOPBACK, Listener, free_port

PATH = "/.well-known/mta-sts.txt"
CHUNK_BYTES = 50


def policy(*patterns: str, mode: str = "enforce", max_age: int = 86_400) -> str:
    hosts = "".join(f"mx: {pattern}\r\n" for pattern in patterns)
    return f"version: STSv1\r\nmode: {mode}\r\n{hosts}max_age: {max_age}\r\n"


@dataclasses.dataclass
class Site:
    name: str
    certificate: Certificate
    body: str
    status: int = 200
    content_type: str = "text/plain"
    location: str | None = None
    # "length", "chunked", or "close": the body ends with the connection.
    framing: str = "length"
    # Announced in Content-Length, but never sent.
    missing_bytes: int = 0
    sends_close_notify: bool = True
    is_slow: bool = False
    connections: int = 0

    def pad(self, size_bytes: int) -> None:
        """Adds unknown fields, which a client must ignore."""
        line = "padding: " + "x" * 53 + "\r\n"
        count, rest = divmod(size_bytes - len(self.body), len(line))
        self.body += line * (count - 1) + line.replace(" ", " " + "x" * rest)

    def response(self) -> tuple[bytes, bytes]:
        """The header and the encoded body."""
        fields = [f"HTTP/1.1 {self.status} {http.client.responses[self.status]}",
                  f"Content-Type: {self.content_type}", "Connection: close"]
        body = self.body
        if self.location:
            fields.append(f"Location: {self.location}")
        if self.framing == "length":
            fields.append(f"Content-Length: {len(body) + self.missing_bytes}")
        elif self.framing == "chunked":
            fields.append("Transfer-Encoding: chunked")
            chunks = [body[start:start + CHUNK_BYTES] for start in range(0, len(body), CHUNK_BYTES)]
            body = "".join(f"{len(chunk):x}\r\n{chunk}\r\n" for chunk in [*chunks, ""])
        return "\r\n".join([*fields, "", ""]).encode(), body.encode()


class PolicyServer:
    def __init__(self) -> None:
        self.port = free_port()
        self.sites: dict[str, Site] = {}
        self.listener = Listener(LOOPBACK, self.port, self._serve)

    def _serve(self, connection: socket.socket) -> None:
        chosen: list[Site] = []

        def choose(encrypted: ssl.SSLSocket, name: str | None, _context: object) -> int | None:
            if name not in self.sites:
                return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
            chosen.append(self.sites[name])
            chosen[0].connections += 1
            encrypted.context = chosen[0].certificate.server_context()
            return None

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.sni_callback = choose
        with context.wrap_socket(connection, server_side=True) as encrypted:
            self._respond(encrypted, chosen[0])

    def _respond(self, connection: ssl.SSLSocket, site: Site) -> None:
        with connection.makefile("rb") as stream:
            request = stream.readline().decode().split()
            host = http.client.parse_headers(stream).get("Host", "").split(":")[0]
        if request[:2] != ["GET", PATH] or host != site.name:
            site = dataclasses.replace(site, status=400)
        header, body = site.response()
        connection.sendall(header)
        if site.is_slow:
            for byte in body:
                connection.sendall(bytes([byte]))
                time.sleep(1)
        else:
            connection.sendall(body)
        if site.sends_close_notify:
            connection.unwrap()
