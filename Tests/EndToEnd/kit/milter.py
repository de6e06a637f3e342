"""A milter that answers from a script and records what it is told."""

import contextlib
import dataclasses
import socket
import struct
from collections.abc import Callable
from pathlib import Path

from kit import milter_protocol as protocol
from kit.milter_protocol import BODY, CONTINUE, HEADER, MACROS, NEGOTIATE, STAGES
from kit.system import LOOPBACK, Listener, free_port


@dataclasses.dataclass
class Event:
    command: str
    data: bytes
    # All that the relay has defined in this session so far, and those sent for this command.
    macros: dict[str, str]
    own_macros: dict[str, str]
    connection: socket.socket

    @property
    def words(self) -> list[str]:
        return self.data.decode(errors="replace").split("\0")[:-1]

    @property
    def client(self) -> tuple[str, str, int, str]:
        """Of a connect: name, address family, port and address."""
        name, _, rest = self.data.partition(b"\0")
        return (name.decode(), chr(rest[0]), int.from_bytes(rest[1:3], "big"),
                rest[3:-1].decode().removeprefix("IPv6:"))


Answer = bytes | Callable[[Event], bytes]


def then_close(data: bytes = b"") -> Answer:
    def answer(event: Event) -> bytes:
        event.connection.sendall(data)
        event.connection.shutdown(socket.SHUT_RDWR)
        return b""
    return answer


class Trace(list[Event]):
    def at(self, command: str) -> list[Event]:
        return [event for event in self if event.command == command]

    @property
    def commands(self) -> str:
        return "".join(event.command for event in self)

    @property
    def stages(self) -> str:
        """Without commands that may arrive late, and with one letter for a run of content."""
        letters = ""
        for event in self:
            is_repeated = event.command in (HEADER, BODY) and letters.endswith(event.command)
            if event.command in STAGES and not is_repeated:
                letters += event.command
        return letters

    @property
    def fields(self) -> list[bytes]:
        """As they stand in a message, if the filter did not ask for the exact spaces."""
        return [event.data[:-1].replace(b"\0", b": ").replace(b"\n", b"\r\n")
                for event in self.at(HEADER)]

    @property
    def body(self) -> bytes:
        return b"".join(event.data for event in self if event.command in (BODY, protocol.END))


class Milter:
    def __init__(self, name: str, version: int = 6, steps: int = 0,
                 macros: dict[str, str] | None = None, path: Path | None = None) -> None:
        self.name, self.version, self.steps, self.path = name, version, steps, path
        self.wanted_macros = macros or {}
        self.port = free_port()
        self.address = f"unix:{path}" if path else f"inet:{LOOPBACK}:{self.port}"
        # Commands that are not in the script are answered with "continue".
        self.script: dict[str, Answer] = {}
        self.events = Trace()
        self.taken = 0
        self.open: list[socket.socket] = []
        self.listener: Listener | None = None

    def listen(self) -> None:
        self.listener = Listener(self.path or LOOPBACK, self.port, self._serve)

    def close(self) -> None:
        if self.listener:
            self.listener.close()
        self.hang_up()

    def hang_up(self) -> None:
        for connection in list(self.open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def take(self) -> Trace:
        """The events since the last call."""
        trace = Trace(self.events[self.taken:])
        self.taken += len(trace)
        return trace

    def _serve(self, connection: socket.socket) -> None:
        self.open.append(connection)
        try:
            self._converse(connection)
        finally:
            self.open.remove(connection)

    def _converse(self, connection: socket.socket) -> None:
        macros: dict[str, str] = {}
        pending: dict[str, dict[str, str]] = {}
        with connection.makefile("rb") as stream:
            while content := stream.read(int.from_bytes(stream.read(4), "big")):
                command, data = chr(content[0]), content[1:]
                if command == MACROS:
                    words = data[1:].decode().split("\0")[:-1]
                    pending[chr(data[0])] = dict(zip(words[::2], words[1::2], strict=True))
                    macros = macros | pending[chr(data[0])]
                    continue
                event = Event(command, data, macros, pending.pop(command, {}), connection)
                self.events.append(event)
                if command == protocol.QUIT:
                    return
                if command == protocol.QUIT_NC:
                    macros, pending = {}, {}
                answer = self.script.get(command, self._usual_answer)
                if data := answer(event) if callable(answer) else answer:
                    connection.sendall(data)

    def _usual_answer(self, event: Event) -> bytes:
        if event.command == NEGOTIATE:
            changes = protocol.ALL_CHANGES if self.version == 6 else protocol.CHANGES_OF_VERSION_2
            lists = b"".join(protocol.number(protocol.MACRO_STAGES[stage]) + protocol.strings(names)
                             for stage, names in self.wanted_macros.items())
            return protocol.packet(
                NEGOTIATE, struct.pack(">III", self.version, changes, self.steps) + lists)
        is_silent = self.steps & protocol.NO_REPLY.get(event.command, 0)
        return CONTINUE if event.command in STAGES and not is_silent else b""
