"""A host on another machine, which speaks SMTP, LMTP or HTTP and notes each credential."""

import contextlib
import dataclasses
import json
import socket
import ssl
import subprocess
from typing import BinaryIO

from kit.certificates import Certificate
from kit.next_host import read_content
from kit.system import Listener

REMOTE = "192.0.2.10"
TOKEN = json.dumps({"access_token": "a-token", "token_type": "Bearer", "expires_in": 3600}).encode()


def own_all_addresses() -> None:
    """Makes every IPv4 address local. Only for a test that has a network of its own."""
    subprocess.run(["ip", "route", "add", "local", "default", "dev", "lo"], check=True)


@dataclasses.dataclass(frozen=True)
class Arrival:
    sender: str
    content: bytes
    has_credential: bool


class RemoteHost:
    """Accepts every login and all mail. Over HTTP, it answers like an OAuth token endpoint.

    It asks for a client certificate, and accepts `client`. An https request counts as a credential,
    because its path may be one.
    """

    def __init__(self, scheme: str, port: int, certificate: Certificate, *, address: str = REMOTE,
                 client: Certificate | None = None) -> None:
        self.scheme, self.port, self.certificate, self.client = scheme, port, certificate, client
        self.credentials: list[str] = []
        self.arrivals: list[Arrival] = []
        # The handshakes that the client has broken off.
        self.rejections = 0
        self.offers_tls = True
        self._listener = Listener(address, port, self._serve)

    def close(self) -> None:
        self._listener.close()

    def context(self) -> ssl.SSLContext:
        return self.certificate.server_context()

    def _serve(self, connection: socket.socket) -> None:
        if self.scheme in ("smtp", "lmtp", "mx"):
            connection.sendall(b"220 remote.test\r\n")
            if not self._converse(connection, offers_tls=self.offers_tls):
                return
        elif self.scheme == "http":
            self._answer_request(connection)
            return
        context = self.context()
        if self.client:
            context.verify_mode = ssl.CERT_OPTIONAL
            context.load_verify_locations(cadata=self.client.chain.decode())
        try:
            secure = context.wrap_socket(connection, server_side=True)
        except OSError:
            self.rejections += 1
            return
        with contextlib.closing(secure):
            if has_certificate := bool(secure.getpeercert(True)):
                self.credentials.append("a client certificate")
            if self.scheme == "https":
                self._answer_request(secure)
                return
            if self.scheme == "smtps":
                secure.sendall(b"220 remote.test\r\n")
            self._converse(secure, has_credential=has_certificate)

    def _converse(self, connection: socket.socket, offers_tls: bool = False,
                  has_credential: bool = False) -> bool:
        """Returns whether a handshake follows."""
        sender, recipients = "", 0
        with connection.makefile("rb") as stream:
            for line in stream:
                verb, reply = line[:4].upper(), b"250 2.0.0 ok\r\n"
                if verb in (b"EHLO", b"LHLO"):
                    reply = (b"250-remote.test\r\n" + b"250-STARTTLS\r\n" * offers_tls
                             + b"250 AUTH PLAIN XOAUTH2\r\n")
                elif verb == b"STAR":
                    connection.sendall(b"220 2.0.0 go ahead\r\n")
                    return True
                elif verb == b"AUTH":
                    self.credentials.append(line.decode().strip())
                    has_credential, reply = True, b"235 2.7.0 ok\r\n"
                elif verb == b"MAIL":
                    sender, recipients = line.decode().partition("<")[2].partition(">")[0], 0
                elif verb == b"RCPT":
                    recipients += 1
                elif verb == b"DATA":
                    connection.sendall(b"354 go ahead\r\n")
                    self.arrivals.append(Arrival(sender, read_content(stream), has_credential))
                    reply *= recipients if self.scheme == "lmtp" else 1
                elif verb == b"QUIT":
                    connection.sendall(b"221 2.0.0 bye\r\n")
                    break
                connection.sendall(reply)
        return False

    def _answer_request(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            if not (target := stream.readline().decode().strip()):
                return
            fields = read_fields(stream)
            has_credential = self.scheme == "https" or "authorization" in fields
            if has_credential:
                self.credentials.append(target)
            content = stream.read(int(fields.get("content-length", 0)))
        self.arrivals.append(Arrival("", content, has_credential))
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"
                           b"Content-Length: %d\r\nConnection: close\r\n\r\n%b"
                           % (len(TOKEN), TOKEN))


def read_fields(stream: BinaryIO) -> dict[str, str]:
    lines = iter(lambda: stream.readline().decode().strip(), "")
    return {name.lower(): value for name, _, value in (line.partition(":") for line in lines)}
