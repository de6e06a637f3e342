"""services - the mail filter and the DNS server that the nodes of the training ask."""

import asyncio
import contextlib
import re
import socket
import struct
import zlib

MILTER_VERSION, MAY_ADD_FIELDS = 6, 1
ANSWERED_COMMANDS = b"CHMRTLNBEU"
A, SOA, MX = 1, 6, 15
QUESTION_AT = 12
TTL_SECONDS = 3600
# Each is the mail host of one provider.
MX_ADDRESSES = [f"127.0.1.{number}" for number in range(1, 61)]


class Filter:
    """A milter that asks for every stage, and adds a header field to each message."""

    def __init__(self) -> None:
        self.port = self.messages = 0

    async def listen(self) -> None:
        server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        self.port = server.sockets[0].getsockname()[1]

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                size = int.from_bytes(await reader.readexactly(4), "big")
                packet = await reader.readexactly(size)
                writer.write(b"".join(struct.pack(">I", len(answer)) + answer
                                      for answer in self.answers(packet[:1])))
        except (OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            writer.close()  # the node or the training has ended

    def answers(self, command: bytes) -> list[bytes]:
        if command == b"O":
            return [struct.pack(">cIII", b"O", MILTER_VERSION, MAY_ADD_FIELDS, 0)]
        if command == b"E":
            self.messages += 1
            return [b"hX-Spam\0no\0", b"c"]
        return [b"c"] if command in ANSWERED_COMMANDS else []


class NameServer:
    """Each name has an MX host at one of the providers, an address, and no other record."""

    def __init__(self) -> None:
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        self.socket.bind(("127.0.0.1", 0))
        self.port: int = self.socket.getsockname()[1]

    def listen(self) -> None:
        self.socket.setblocking(False)
        asyncio.get_running_loop().add_reader(self.socket, self.serve)

    def serve(self) -> None:
        """Answers all that wait. With one in each turn of a busy loop, lookups would time out."""
        with contextlib.suppress(BlockingIOError):
            while True:
                query, client = self.socket.recvfrom(2048)
                self.socket.sendto(self.answer(query), client)

    def answer(self, query: bytes) -> bytes:
        def record(owner: bytes, kind: int, content: bytes) -> bytes:
            return owner + struct.pack(">HHIH", kind, 1, TTL_SECONDS, len(content)) + content

        name = query[QUESTION_AT:query.index(0, QUESTION_AT) + 1]
        question = query[QUESTION_AT:QUESTION_AT + len(name) + 4]
        kind = int.from_bytes(question[-4:-2], "big")
        host = re.match(rb"\x02mx\x03p(\d\d)", name.lower())
        provider = int(host[1]) if host else zlib.crc32(name.lower()) % len(MX_ADDRESSES)
        content = {A: socket.inet_aton(MX_ADDRESSES[provider]),
                   MX: struct.pack(">H", 10) + b"\2mx\3p%02d\7example\0" % provider}.get(kind)
        # The root's SOA lets the node remember that there is no record.
        rest = (record(name, kind, content) if content
                else record(b"\0", SOA, b"\0\0" + struct.pack(">5I", *[TTL_SECONDS] * 5)))
        header = struct.pack(">2sHHHHH", query, 0x8180, 1, bool(content), not content, 0)
        return header + question + rest
