"""A DNS server on UDP and TCP that answers from its records, keeps the queries, and can fail."""

import contextlib
import enum
import re
import socket
from typing import BinaryIO

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
import dns.zonefile

from kit.system import LOOPBACK, PATIENCE_SECONDS, Listener, free_port, in_background

MESSAGE_BYTES = 65_535
# A name in lower case without its final dot, and a type such as "MX".
Question = tuple[str, str]


class Fault(enum.Enum):
    SERVFAIL = dns.rcode.SERVFAIL
    NOTIMP = dns.rcode.NOTIMP
    TIMEOUT = None


class NameServer:
    """Listens at once. Names without records do not exist."""

    def __init__(self, address: str = LOOPBACK, port: int = 0, keeps_queries: bool = True) -> None:
        self.address, self.port = address, port or free_port()
        # By name and type.
        self.records: dict[str, dict[str, dns.rrset.RRset]] = {}
        # Of the records that are added from now on.
        self.ttl_seconds = 60
        self.faults: dict[Question, Fault] = {}
        # If set, the resolver at this port of loopback answers in place of the records.
        self.resolver_port = 0
        self.strips_signatures = False
        self.keeps_queries = keeps_queries
        self.queries: list[Question] = []
        self.tcp_queries: list[Question] = []
        # A relay believes no denial of a server that lacks this name.
        self.put("a.root-servers.net", "A", LOOPBACK)
        self.listen()

    def listen(self) -> None:
        """Also after `close`."""
        self._tcp = Listener(self.address, self.port, self._serve_tcp)
        self._udp = socket.socket(type=socket.SOCK_DGRAM)
        self._udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        self._udp.bind((self.address, self.port))
        in_background(self._serve_udp, self._udp)

    def close_tcp(self) -> None:
        self._tcp.close()

    def close(self) -> None:
        self._tcp.close()
        # Linux reports that the socket is not connected, but wakes its reader.
        with contextlib.suppress(OSError):
            self._udp.shutdown(socket.SHUT_RDWR)

    def put(self, name: str, kind: str, *data: str) -> None:
        """Replaces a record set. The data of TXT has no quotes."""
        if kind == "TXT":
            data = tuple(" ".join(f'"{part}"' for part in re.findall(".{1,255}", text))
                         for text in data)
        self._store(dns.rrset.from_text(f"{name}.", self.ttl_seconds, "IN", kind, *data))

    def publish(self, zone: str) -> None:
        """Replaces the record sets that these lines of a zone file have."""
        sets = dns.zonefile.read_rrsets(zone.strip(), rdclass=None, default_ttl=self.ttl_seconds)
        if not sets:
            raise ValueError(f"no records in: {zone}")
        for records in sets:
            self._store(records)

    def _store(self, records: dns.rrset.RRset) -> None:
        name, kind = question(records)
        self.records.setdefault(name, {})[kind] = records

    def _serve_udp(self, udp: socket.socket) -> None:
        with udp, contextlib.suppress(OSError):
            while (packet := udp.recvfrom(MESSAGE_BYTES))[1]:
                if answer := self._answer(packet[0], is_tcp=False):
                    udp.sendto(answer, packet[1])

    def _serve_tcp(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            while query := read_framed(stream):
                if answer := self._answer(query, is_tcp=True):
                    connection.sendall(framed(answer))

    def _answer(self, packet: bytes, is_tcp: bool) -> bytes | None:
        try:
            query = dns.message.from_wire(packet)
        except dns.exception.DNSException:
            return None  # Spam names hosts that are not valid in DNS.
        name, kind = asked = question(query.question[0])
        if self.keeps_queries:
            self.queries.append(asked)
            self.tcp_queries += [asked] * is_tcp
        fault = self.faults.get(asked)
        if fault is Fault.TIMEOUT:
            return None
        if self.resolver_port and not fault:
            if self.strips_signatures:
                query.want_dnssec(False)
                packet = query.to_wire()
            return self._forward(packet, is_tcp)
        answer = dns.message.make_response(query, recursion_available=True)
        if fault:
            answer.set_rcode(fault.value)
            return answer.to_wire()
        answer.flags |= dns.flags.AA
        if name not in self.records:
            answer.set_rcode(dns.rcode.NXDOMAIN)
        elif kind in self.records[name]:
            answer.answer.append(self.records[name][kind])
        try:
            return answer.to_wire(max_size=MESSAGE_BYTES if is_tcp else answer.request_payload)
        except dns.exception.TooBig:
            answer.answer.clear()
            answer.flags |= dns.flags.TC
            return answer.to_wire()

    def _forward(self, query: bytes, is_tcp: bool) -> bytes:
        with socket.socket(type=socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM) as resolver:
            resolver.settimeout(PATIENCE_SECONDS)
            resolver.connect((LOOPBACK, self.resolver_port))
            resolver.sendall(framed(query) if is_tcp else query)
            return read_framed(resolver.makefile("rb")) if is_tcp else resolver.recv(MESSAGE_BYTES)


def question(records: dns.rrset.RRset) -> Question:
    return records.name.to_text(omit_final_dot=True).lower(), dns.rdatatype.to_text(records.rdtype)


def framed(message: bytes) -> bytes:
    return len(message).to_bytes(2, "big") + message


def read_framed(stream: BinaryIO) -> bytes:
    return stream.read(int.from_bytes(stream.read(2), "big"))
