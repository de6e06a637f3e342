"""The relay's next host and its DNS server."""

import contextlib
import dataclasses
import itertools
import re
import socket

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset

from system import LOOPBACK, Listener, free_port, in_background, wait_for

FIELD_END = re.compile(rb"\r\n(?![ \t])")


def split(content: bytes) -> tuple[list[bytes], bytes]:
    """The header fields, each without its last line end, and the body."""
    header, _, body = content.partition(b"\r\n\r\n")
    return FIELD_END.split(header.removesuffix(b"\r\n")), body


@dataclasses.dataclass
class Mail:
    sender: str
    recipients: list[str]
    content: bytes = b""

    @property
    def fields(self) -> list[bytes]:
        """The relay's own Received field is cut to its name."""
        return [b"Received" if re.match(rb"(?s)Received:.*by relay\.test", field) else field
                for field in split(self.content)[0]]

    @property
    def body(self) -> bytes:
        return split(self.content)[1]


class NextHost:
    """An SMTP server that records what arrives."""

    def __init__(self) -> None:
        self.port = free_port()
        self.mails: dict[str, Mail] = {}
        self.arrivals: list[Mail] = []
        # The reply to RCPT, by address.
        self.refusals: dict[str, bytes] = {}
        self.listener = Listener(LOOPBACK, self.port, self._serve)

    def wait_for(self, recipient: str) -> Mail:
        return wait_for(f"mail for {recipient}", lambda: self.mails.get(recipient))

    def _serve(self, connection: socket.socket) -> None:
        connection.sendall(b"220 next.test ESMTP\r\n")
        mail = Mail("", [])
        with connection.makefile("rb") as stream:
            for line in stream:
                reply = b"250 2.0.0 ok"
                address = line.decode().partition("<")[2].partition(">")[0]
                match line[:4].upper():
                    case b"EHLO":
                        reply = b"250-next.test\r\n250 8BITMIME"
                    case b"MAIL":
                        mail = Mail(address, [])
                    case b"RCPT" if address in self.refusals:
                        reply = self.refusals[address]
                    case b"RCPT":
                        mail.recipients.append(address)
                    case b"DATA":
                        connection.sendall(b"354 go ahead\r\n")
                        # An empty line follows the stream's end, to tell it from the final dot.
                        lines = list(iter(itertools.chain(stream, [b""]).__next__, b".\r\n"))
                        if lines[-1:] == [b""]:
                            return
                        mail.content = b"".join(text.removeprefix(b".") for text in lines)
                        self.arrivals.append(mail)
                        self.mails.update(dict.fromkeys(mail.recipients, mail))
                    case b"QUIT":
                        connection.sendall(b"221 2.0.0 bye\r\n")
                        return
                connection.sendall(reply + b"\r\n")


class DNSServer:
    """Answers from its records, over UDP. Other names do not exist."""

    def __init__(self) -> None:
        self.port = free_port()
        self.records: dict[str, dict[str, str]] = {}
        self.ttl_seconds = 60
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        self.socket.bind((LOOPBACK, self.port))
        in_background(self._serve)

    def put(self, name: str, kind: str, data: str) -> None:
        if kind == "TXT":
            data = " ".join(f'"{part}"' for part in re.findall(".{1,255}", data))
        self.records.setdefault(name, {})[kind] = data

    def _serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                query, client = self.socket.recvfrom(65_535)
                # Spam names hosts that are not valid in DNS.
                with contextlib.suppress(dns.exception.DNSException):
                    self.socket.sendto(self._answer(dns.message.from_wire(query)), client)

    def _answer(self, query: dns.message.Message) -> bytes:
        answer = dns.message.make_response(query, recursion_available=True)
        answer.flags |= dns.flags.AA
        name, kind = query.question[0].name, dns.rdatatype.to_text(query.question[0].rdtype)
        records = self.records.get(name.to_text(omit_final_dot=True).lower())
        if records is None:
            answer.set_rcode(dns.rcode.NXDOMAIN)
        elif kind in records:
            answer.answer.append(
                dns.rrset.from_text(name, self.ttl_seconds, "IN", kind, records[kind]))
        return answer.to_wire()
