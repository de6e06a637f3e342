"""The relays of the benchmark, on disks and links whose delays can be changed while they run."""

import contextlib
import functools
import queue
import socket
import struct
import tempfile
import time
from pathlib import Path

from kit.node import Node, form_cluster, start_all, stop_all, toml
from kit.postfix import Postfix
from kit.system import LOOPBACK, Listener, free_port, in_background, run, wait_for


class Disk:
    """Sets the time of each sync for the processes that have `environment`."""

    def __init__(self, library: Path, path: Path) -> None:
        self.path = path
        path.write_bytes(bytes(4))
        path.chmod(0o644)
        self.environment = {"LD_PRELOAD": str(library), "BENCH_SYNC_FILE": str(path)}

    def set_sync(self, seconds: float) -> None:
        # The file is mapped, so it must not be truncated.
        with self.path.open("r+b") as file:
            file.write(struct.pack("I", round(seconds * 1e6)))


class Links:
    """Proxies in front of the nodes' peer ports, which delay each direction equally."""

    def __init__(self) -> None:
        self.round_trip = 0.0

    def intercept(self, node: Node) -> Listener:
        cluster = node.settings["cluster"]
        public, private = cluster["listen"], free_port()
        cluster |= {"advertise": public, "listen": f"{LOOPBACK}:{private}"}
        port = int(public.rpartition(":")[2])
        return Listener(LOOPBACK, port, functools.partial(self._serve, private))

    def _serve(self, port: int, caller: socket.socket) -> None:
        with socket.create_connection((LOOPBACK, port)) as callee:
            callee.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_background(self._receive, callee, caller)
            self._receive(caller, callee)

    def _receive(self, source: socket.socket, sink: socket.socket) -> None:
        in_transit: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
        in_background(self._forward, in_transit, sink)
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                in_transit.put((time.monotonic() + self.round_trip / 2, data))
        in_transit.put((0, b""))

    @staticmethod
    def _forward(in_transit: queue.SimpleQueue[tuple[float, bytes]], sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for arrival, data in iter(in_transit.get, (0, b"")):
                time.sleep(max(0, arrival - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)


class World(contextlib.ExitStack):
    """Starts relays that deliver to one next host, and stops them at the end."""

    def __init__(self, next_port: int) -> None:
        super().__init__()
        self.next_port = next_port
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="latency.")))
        # Postfix's processes read from this folder after they have given up root.
        self.folder.chmod(0o755)
        self.library = self.folder / "syncs.so"
        run(Path(__file__).parent, "cc", "-O2", "-shared", "-fPIC", "-o", str(self.library),
            "syncs.c")
        self.links = Links()
        self.disks: dict[str, Disk] = {}

    def set_delays(self, sync: float, round_trip: float) -> None:
        self.links.round_trip = round_trip
        for disk in self.disks.values():
            disk.set_sync(sync)

    def _disk(self, name: str) -> Disk:
        self.disks[name] = Disk(self.library, self.folder / f"{name}.sync")
        return self.disks[name]

    def _node(self, program: str, name: str) -> Node:
        """The node also has a submission port, and signs the mail of client.example."""
        folder = self.folder / name
        folder.mkdir()
        node = Node(program, folder, name, self.next_port)
        node.settings["node"]["loops"] = 1
        node.environment = self._disk(name).environment
        node.add_submission()
        keys = self.folder / "keys"
        if not keys.exists():
            run(folder, program, "dkim", "new", "client.example", "--selector", "s",
                "--keys", str(keys))
        node.settings["dkim"] = {"keys": f"{keys}/{{domain}}/{{selector}}.pem", "check_dns": False}
        return node

    def single(self, program: str, after_init: bool) -> Node:
        node = self._node(program, "founded" if after_init else "single")
        self.callback(node.stop)
        if after_init:
            node.path.write_text(toml(node.settings))
            run(self.folder, program, "init", "--config", str(node.path),
                "--listen", f"{LOOPBACK}:{free_port()}")
        node.start()
        return node

    def cluster(self, program: str) -> list[Node]:
        nodes = [self._node(program, name) for name in "abc"]
        form_cluster(nodes, self.folder)
        for node in nodes:
            self.callback(self.links.intercept(node).close)
        self.callback(stop_all, nodes)
        start_all(nodes)
        wait_for("a healthy cluster", lambda: all(
            node.get("/v1/cluster").get("can_lose") for node in nodes))
        return nodes

    def postfix(self) -> Postfix:
        postfix = Postfix(self.folder, self.next_port)
        variables = " ".join(f"{name}={value}"
                             for name, value in self._disk("postfix").environment.items())
        with Path(postfix.config, "main.cf").open("a") as file:
            file.write(f"import_environment = MAIL_CONFIG TZ LANG=C {variables}\n")
        self.callback(postfix.stop)
        postfix.start()
        return postfix
