"""Proxies between the nodes, so that one can be cut off from its peers and go on running."""

import contextlib
import os
import select
import socket
import threading
from functools import partial
from pathlib import Path

from kit.node import Node
from kit.system import LOOPBACK, Listener, free_port, in_background, wait_for

# In a quiet cluster, only bodies make a node write this much at once.
BODY_BYTES = 8192


def sockets_at(port: int) -> set[str]:
    """The TCP sockets with this local port. Reading the kernel's list is slow."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}


def owns(relay: Node, names: set[str]) -> bool:
    """Whether one of these sockets belongs to the relay."""
    with contextlib.suppress(OSError):
        for path in Path(f"/proc/{relay.daemon.process.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                if os.readlink(path) in names:
                    return True
    return False


def has_hung_up(connection: socket.socket) -> bool:
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return bool(poll.poll(0))


class PeerNetwork(contextlib.ExitStack):
    def __init__(self, relays: list[Node]) -> None:
        """Changes the relays' settings, so it comes before their start."""
        super().__init__()
        self.relays = relays
        self.connected = {relay.name: threading.Event() for relay in relays}
        self._passes_bodies = threading.Event()
        # The two nodes of each connection on which a body waits, in the order of the bodies.
        self.held: list[list[Node]] = []
        # What is sent to this node is discarded, so its connections must be closed afterwards.
        self.deaf: Node | None = None
        self._connections: dict[socket.socket, list[Node]] = {}
        self.heal()
        self.callback(self.heal)
        for relay in relays:
            cluster = relay.settings["cluster"]
            public, private = int(cluster["listen"].rpartition(":")[2]), free_port()
            cluster["advertise"], cluster["listen"] = cluster["listen"], f"{LOOPBACK}:{private}"
            self.callback(Listener(LOOPBACK, public, partial(self._serve, relay, private)).close)

    def cut(self, relay: Node) -> None:
        """Nothing passes and nothing is closed, as when a cable is pulled."""
        self.connected[relay.name].clear()

    def disconnect(self, relay: Node) -> None:
        """Closes the node's present connections, as a firewall that forgets them would."""
        for connection, ends in self._connections.copy().items():
            if relay in ends:
                del self._connections[connection]
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)

    def hold_bodies(self) -> None:
        """Stops a connection at a body of over `BODY_BYTES`. The log has other connections."""
        self.held.clear()
        self._passes_bodies.clear()

    def heal(self) -> None:
        self._passes_bodies.set()
        for event in self.connected.values():
            event.set()

    def _callers(self, client: socket.socket) -> list[Node]:
        """The node that has opened the connection, or no node if the caller has hung up."""
        port = client.getpeername()[1]
        callers: list[Node] = []

        def is_known() -> bool:
            names = sockets_at(port)
            callers.extend(r for r in self.relays if r.is_running and owns(r, names))
            return bool(callers) or has_hung_up(client)

        # A new process can connect before `Node.launch` has recorded the process.
        wait_for("the caller", is_known)
        return callers

    def _serve(self, target: Node, port: int, client: socket.socket) -> None:
        ends = [target, *self._callers(client)]
        self._connections[client] = ends
        with socket.create_connection((LOOPBACK, port)) as server:
            in_background(self._copy, server, client, ends[::-1])
            self._copy(client, server, ends)

    def _copy(self, source: socket.socket, sink: socket.socket, ends: list[Node]) -> None:
        """`ends` begins with the node that receives."""
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if ends[0] is self.deaf:
                    continue
                if len(data) > BODY_BYTES and not self._passes_bodies.is_set():
                    self.held.append(ends)
                    self._passes_bodies.wait()
                for relay in ends:
                    self.connected[relay.name].wait()
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
