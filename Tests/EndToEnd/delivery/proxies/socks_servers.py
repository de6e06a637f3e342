"""SOCKS5 proxies on loopback, each of which sends from an address of its own."""

import os
import pwd
import socket
from pathlib import Path

from kit.system import LOOPBACK, Daemon, Listener, free_port, is_listening, wait_for

USER, PASSWORD = "relay", "a proxy's s3cret"
# Debian 13 has no package of it.
HAS_DANTE = not Path("/etc/debian_version").read_text().startswith("13.")


class Proxy:
    """A real one. Its port stays the same after a restart."""

    daemon: Daemon

    def __init__(self, address: str) -> None:
        self.address, self.port = address, free_port()
        self.url = f"socks5://{LOOPBACK}:{self.port}"

    def command(self) -> list[str]:
        raise NotImplementedError

    def start(self) -> None:
        self.daemon = Daemon(*self.command())
        wait_for(self.url, lambda: self.daemon.check_running() or is_listening(self.port))

    def close(self) -> None:
        # Dante ends its children only if it is asked to stop.
        self.daemon.process.terminate()
        self.daemon.process.wait()


class MicroSocks(Proxy):
    """Wants a password."""

    def command(self) -> list[str]:
        return ["microsocks", "-i", LOOPBACK, "-p", str(self.port), "-b", self.address,
                "-u", USER, "-P", PASSWORD]


class Dante(Proxy):
    """Wants no password, and connects only to `allowed`."""

    def __init__(self, address: str, folder: Path, allowed: str = "127.0.0.0/8") -> None:
        super().__init__(address)
        self.path, self.allowed = folder / f"dante-{self.port}", allowed

    def command(self) -> list[str]:
        self.path.write_text(f"""
            logoutput: stderr
            internal: {LOOPBACK} port = {self.port}
            external: {self.address}
            user.unprivileged: {pwd.getpwuid(os.getuid()).pw_name}
            socksmethod: none
            client pass {{ from: 127.0.0.0/8 to: 0/0 }}
            socks pass {{ from: 127.0.0.0/8 to: {self.allowed} }}
            """)
        return ["danted", "-f", str(self.path), "-p", f"{self.path}.pid"]


def other_proxy(address: str, folder: Path) -> Proxy:
    return Dante(address, folder) if HAS_DANTE else MicroSocks(address)


class BrokenProxy:
    """Answers every request for a host with `code`. Without one, it never says anything."""

    def __init__(self, address: str, code: int | None) -> None:
        self.address, self.port, self.code = address, free_port(), code
        self.url = f"socks5://{LOOPBACK}:{self.port}"
        self.requests = 0
        self.close = Listener(LOOPBACK, self.port, self._serve).close

    def _serve(self, connection: socket.socket) -> None:
        connection.recv(16)
        if self.code is not None:
            connection.sendall(b"\5\0")
            if connection.recv(32):
                self.requests += 1
                connection.sendall(bytes([5, self.code, 0, 1, 0, 0, 0, 0, 0, 0]))
        connection.recv(1)
