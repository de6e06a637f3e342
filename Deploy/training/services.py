"""services - the mail filter and the DNS server that the nodes of the training ask."""

import asyncio
import socket
import struct

MILTER_VERSION, MAY_ADD_FIELDS = 6, 1
ANSWERED_COMMANDS = b"CHMRTLNBEU"
A, SOA, MX = 1, 6, 15
QUESTION_AT = 12
TTL_SECONDS = 3600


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
                packet = await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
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


class NameServer(asyncio.DatagramProtocol):
    """Each name is its own MX host, at 127.0.0.1, and has no other record."""

    def __init__(self) -> None:
        self.port = 0

    async def listen(self) -> None:
        self.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: self, ("127.0.0.1", 0))
        self.port = self.transport.get_extra_info("sockname")[1]

    def datagram_received(self, query: bytes, client: tuple[str, int]) -> None:
        def record(owner: bytes, kind: int, content: bytes) -> bytes:
            return owner + struct.pack(">HHIH", kind, 1, TTL_SECONDS, len(content)) + content

        name = query[QUESTION_AT:query.index(0, QUESTION_AT) + 1]
        question = query[QUESTION_AT:QUESTION_AT + len(name) + 4]
        kind = int.from_bytes(question[-4:-2], "big")
        content = {A: socket.inet_aton("127.0.0.1"), MX: struct.pack(">H", 10) + name}.get(kind)
        # The root's SOA lets the node remember that there is no record.
        rest = (record(name, kind, content) if content
                else record(b"\0", SOA, b"\0\0" + struct.pack(">5I", *[TTL_SECONDS] * 5)))
        header = struct.pack(">2sHHHHH", query, 0x8180, 1, bool(content), not content, 0)
        self.transport.sendto(header + question + rest, client)
