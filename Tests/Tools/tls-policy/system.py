"""Processes, threads, loopback sockets and bounded waits."""

import contextlib
import os
import random
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

LOOPBACK = "127.0.0.1"
# The longest wait: a policy fetch may take 60 s, and the machine may be busy.
PATIENCE_SECONDS = 120
TOOLS = {"unbound": "unbound", "ldns-keygen": "ldnsutils", "ldns-signzone": "ldnsutils",
         "setpriv": "util-linux"}
# Below the ephemeral range, so that no connection takes a port before its server binds it.
PORTS = iter(random.sample(range(10_000, 32_000), 2_000))

Value = TypeVar("Value")


class Failure(Exception):
    """A group of cases cannot go on."""


def missing_tools() -> list[str]:
    return [f"{tool} is missing: apt-get install {package}"
            for tool, package in TOOLS.items() if shutil.which(tool) is None]


def wait_for(what: str, condition: Callable[[], Value | None]) -> Value:
    deadline = time.monotonic() + PATIENCE_SECONDS
    pause = 0.01
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"waited {PATIENCE_SECONDS} s for {what}")
        time.sleep(pause)
        pause = min(1.0, pause * 1.3)
    return value


def free_port() -> int:
    for port in PORTS:
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            with contextlib.suppress(OSError):
                tcp.bind((LOOPBACK, port))
                udp.bind((LOOPBACK, port))
                return port
    raise Failure("no free port")


def in_background(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


def run(folder: Path, *command: str) -> str:
    ended = subprocess.run(command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True,
                           text=True, timeout=PATIENCE_SECONDS)
    if ended.returncode != 0:
        raise Failure(f"{' '.join(command)}: exit code {ended.returncode}: {ended.stderr}")
    return ended.stdout.strip()


class Daemon:
    """A child process and its output. It ends with its parent, even if that is killed."""

    def __init__(self, *command: str, **environment: str) -> None:
        self.name = command[0]
        self.lines: list[str] = []
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], env=os.environ | environment,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        in_background(self._read)

    def _read(self) -> None:
        for line in self.process.stdout or []:
            self.lines.append(line.rstrip())

    def find(self, *parts: str) -> list[str]:
        """The lines that contain all parts. Fails if the process has ended."""
        if self.process.poll() is not None:
            raise Failure(f"{self.name} ended with {self.process.returncode}: {self.lines[-5:]}")
        found = self.lines
        for part in parts:
            found = [line for line in found if part in line]
        return found

    def wait_for_line(self, text: str) -> str:
        return wait_for(f"{text!r} from {self.name}", lambda: self.find(text))[0]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Listener:
    """A TCP server with a thread for each connection."""

    def __init__(self, address: str, port: int, serve: Callable[[socket.socket], None]) -> None:
        self.socket = socket.create_server((address, port))
        self.serve = serve
        in_background(self._accept)

    def _accept(self) -> None:
        with self.socket, contextlib.suppress(OSError):
            while True:
                in_background(self._handle, self.socket.accept()[0])

    def _handle(self, connection: socket.socket) -> None:
        # Many cases require the relay to abort the connection.
        with connection, contextlib.suppress(OSError):
            connection.settimeout(PATIENCE_SECONDS)
            self.serve(connection)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
