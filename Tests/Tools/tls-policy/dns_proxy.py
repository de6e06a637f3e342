"""The relay's DNS server: records queries, injects faults, and forwards to the resolver."""

import contextlib
import enum
import socket
from typing import BinaryIO

from system import LOOPBACK, PATIENCE_SECONDS, Listener, free_port, in_background

HEADER_BYTES = 12
MESSAGE_BYTES = 65_535
# From the start of an OPT record to the byte with the DO bit (RFC 6891 §6.1.3).
DO_OFFSET_BYTES = 7
TYPES = {1: "A", 5: "CNAME", 15: "MX", 16: "TXT", 28: "AAAA", 43: "DS", 48: "DNSKEY", 52: "TLSA"}


class Fault(enum.Enum):
    SERVFAIL = 2
    NOTIMP = 4
    TIMEOUT = -1


def question(query: bytes) -> tuple[tuple[str, str], int]:
    """The name and type asked for, and the offset after the question."""
    labels, offset = [], HEADER_BYTES
    while length := query[offset]:
        labels.append(query[offset + 1:offset + 1 + length].decode().lower())
        offset += 1 + length
    kind = int.from_bytes(query[offset + 1:offset + 3], "big")
    return (".".join(labels), TYPES.get(kind, str(kind))), offset + 5


def framed(message: bytes) -> bytes:
    return len(message).to_bytes(2, "big") + message


def read_framed(stream: BinaryIO) -> bytes:
    return stream.read(int.from_bytes(stream.read(2), "big"))


class DNSProxy:
    def __init__(self) -> None:
        self.port = free_port()
        self.resolver_port = 0
        self.strips_signatures = False
        self.faults: dict[tuple[str, str], Fault] = {}
        self.queries: list[tuple[str, str]] = []
        self.tcp_queries: list[tuple[str, str]] = []
        self.udp = socket.socket(type=socket.SOCK_DGRAM)
        self.tcp: Listener | None = None

    def listen(self) -> None:
        self.tcp = Listener(LOOPBACK, self.port, self._serve_tcp)
        self.udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        self.udp.bind((LOOPBACK, self.port))
        in_background(self._serve_udp)

    def close(self) -> None:
        self.udp.close()
        if self.tcp:
            self.tcp.close()

    def _serve_udp(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                query, client = self.udp.recvfrom(MESSAGE_BYTES)
                if answer := self._answer(query, is_tcp=False):
                    self.udp.sendto(answer, client)

    def _serve_tcp(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            while query := read_framed(stream):
                self.tcp_queries.append(question(query)[0])
                if answer := self._answer(query, is_tcp=True):
                    connection.sendall(framed(answer))

    def _answer(self, query: bytes, is_tcp: bool) -> bytes | None:
        asked, end = question(query)
        self.queries.append(asked)
        fault = self.faults.get(asked)
        if fault is Fault.TIMEOUT:
            return None
        if fault:
            return query[:2] + bytes([0x81, 0x80 | fault.value]) + query[4:]
        if self.strips_signatures and len(query) > end:
            query = query[:end + DO_OFFSET_BYTES] + b"\0" + query[end + DO_OFFSET_BYTES + 1:]
        with socket.socket(type=socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM) as resolver:
            resolver.settimeout(PATIENCE_SECONDS)
            resolver.connect((LOOPBACK, self.resolver_port))
            resolver.sendall(framed(query) if is_tcp else query)
            return read_framed(resolver.makefile("rb")) if is_tcp else resolver.recv(MESSAGE_BYTES)
