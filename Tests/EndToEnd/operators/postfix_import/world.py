"""All that is outside the relay: its clients, the DNS, and every next host.

It is a second network namespace, in which every address but the relay's is local. One thread lives
there, and so do the sockets and threads that it makes.
"""

import base64
import collections
import ctypes
import email.utils
import functools
import ipaddress
import os
import re
import socket
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from email.parser import BytesHeaderParser
from pathlib import Path
from typing import Any, BinaryIO

import dns.message

from kit.certificates import PUBLIC_CA, Certificate
from kit.name_server import NameServer, question
from kit.next_host import read_content
from kit.system import LOOPBACK, Failure, Listener
from operators.postfix_import.machine import ADDRESS, GATEWAY, call, parameter, texts

CLONE_NEWNET = 0x4000_0000
FIRST_HOST = ipaddress.ip_address("198.18.0.1")
AUTH_PORT = 12_345
SUBJECT = re.compile(rb"(?m)^Subject: probe (\d+)")
# No host has a mailbox whose name begins so.
UNKNOWN = "nosuch"
# By what is compared: "way", "bounce", or a part of the header.
Fate = dict[str, str]


class AnyName(NameServer):
    """Every name has an address of its own, and every domain has the MX host `mx.` below it."""

    def __init__(self, own: str) -> None:
        self.names = {ADDRESS: own}
        self._lock = threading.Lock()
        super().__init__(GATEWAY, 53, keeps_queries=False)
        self.put(own, "A", ADDRESS)

    def _answer(self, packet: bytes, is_tcp: bool) -> bytes | None:
        name, _ = question(dns.message.from_wire(packet).question[0])
        # Reverse names, block lists and policies do not exist.
        is_host = not re.search(r"^(\d+\.){4}|^_|\.arpa$|^localhost\b|^$", name)
        with self._lock:
            if is_host and name not in self.records:
                address = str(FIRST_HOST + len(self.names))
                self.names[address] = name
                self.put(name, "A", address)
                if "." in name:
                    self.put(name, "MX", f"10 mx.{name}.")
        return super()._answer(packet, is_tcp)


class World:
    def __init__(self, ports: set[int]) -> None:
        self._arrivals: list[tuple[bytes, str]] = []
        self._thread = ThreadPoolExecutor(1)
        self.run(self._move_out)
        call("ip", "address", "add", f"{ADDRESS}/24", "dev", "inner")
        call("ip", "link", "set", "inner", "up")
        call("ip", "route", "add", "default", "via", GATEWAY)
        self._dns = self.run(functools.partial(AnyName, parameter("myhostname").lower()))
        for port in ports:
            self.run(functools.partial(Listener, "0.0.0.0", port, self._serve))
        for name in set(re.findall(r"lmtp:unix:([\w-]+)(?=\s)", texts())):
            Listener(path := Path("/var/spool/postfix", name), 0, self._serve)
            path.chmod(0o666)
        Listener(LOOPBACK, AUTH_PORT, serve_any_password)

    def run(self, work: Callable[[], Any]) -> Any:
        return self._thread.submit(work).result()

    @staticmethod
    def _move_out() -> None:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        for line in (f"link add outer type veth peer name inner netns {os.getpid()}",
                     "link set lo up", f"address add {GATEWAY}/32 dev outer", "link set outer up",
                     "route add local default dev lo table local",
                     f"route add {ADDRESS}/32 dev outer table local"):
            call("ip", *line.split())

    def fates(self, mailboxes: list[tuple[str, bytes]]) -> dict[int, Fate]:
        """What has become of each message since the last call."""
        for name, content in mailboxes:
            self._arrivals += [(message, f"the mailbox {name}")
                               for message in re.split(rb"(?m)^From .*\n", content)]
        found = collections.defaultdict(set)
        for content, place in self._arrivals:
            # A bounce has the subject in its body.
            if match := SUBJECT.search(content):
                for aspect, value in observed(content, place).items():
                    found[int(match[1]), aspect].add(value.lower())
            elif content:
                raise Failure(f"mail that belongs to no probe, at {place}: {content[:600]!r}")
        self._arrivals.clear()
        fates = collections.defaultdict(lambda: {"way": "nowhere", "bounce": "nowhere"})
        for (number, aspect), values in found.items():
            fates[number][aspect] = ", ".join(sorted(values))
        return fates

    def _serve(self, connection: socket.socket) -> None:
        local = connection.getsockname()
        name, port = (Path(local).name, 0) if isinstance(local, str) else local
        name = self._dns.names.get(name, name)
        is_encrypted = port == 465
        if is_encrypted:
            connection = server_context(name).wrap_socket(connection, server_side=True)
        connection.sendall(b"220 next.example ESMTP\r\n")
        if self._converse(connection, f"{name}:{port}", offers_tls=port > 0 and not is_encrypted):
            with server_context(name).wrap_socket(connection, server_side=True) as encrypted:
                self._converse(encrypted, f"{name}:{port}", offers_tls=False)

    def _converse(self, connection: socket.socket, host: str, offers_tls: bool) -> bool:
        """Returns whether a handshake follows."""
        login, sender, recipients, is_lmtp = "", "", [], False
        with connection.makefile("rb") as stream:
            for line in stream:
                verb, _, rest = line.decode().strip().partition(" ")
                address, reply = rest.partition("<")[2].partition(">")[0], "250 ok"
                match verb.upper():
                    case "EHLO" | "LHLO":
                        is_lmtp = verb.upper() == "LHLO"
                        reply = ("250-next.example\r\n" + "250-STARTTLS\r\n" * offers_tls
                                 + "250-AUTH PLAIN LOGIN\r\n250 8BITMIME")
                    case "STARTTLS":
                        connection.sendall(b"220 go ahead\r\n")
                        return True
                    case "AUTH":
                        login, reply = f" as {read_login(connection, stream, rest)}", "235 ok"
                    case "MAIL":
                        sender, recipients = address, []
                    case "RCPT" if address.startswith(UNKNOWN):
                        reply = "550 5.1.1 User unknown"
                    case "RCPT":
                        recipients.append(address)
                    case "DATA":
                        connection.sendall(b"354 go ahead\r\n")
                        content = read_content(stream)
                        self._arrivals += [(content, f"<{sender}> to <{to}> at {host}{login}")
                                           for to in recipients]
                        reply = "\r\n".join([reply] * (len(recipients) if is_lmtp else 1))
                    case "QUIT":
                        reply = "221 bye"
                connection.sendall(f"{reply}\r\n".encode())
        return False


def observed(content: bytes, place: str) -> Fate:
    header = BytesHeaderParser().parsebytes(content)
    fields = {name: " ".join(address for _, address in email.utils.getaddresses(
        header.get_all(name, []))) or "none" for name in ("From", "Reply-To", "To")}
    if header.get_content_type() != "multipart/report":
        return fields | {"way": place, "name": email.utils.parseaddr(header["From"])[0]}
    # Postfix drops a bounce that it cannot return. Posthouse always tells its postmaster.
    if re.search("sender cannot be notified|Postmaster Copy", header["Subject"]):
        return {}
    # Only this comparison forbids Postfix to deliver to files, such as /dev/null.
    if b"mail to file is restricted" in content:
        return {}
    return {"bounce": f"{place} from {fields['From']}"}


def read_login(connection: socket.socket, stream: BinaryIO, command: str) -> str:
    mechanism, *answers = command.split()
    for prompt in (b"VXNlcm5hbWU6", b"UGFzc3dvcmQ6")[len(answers):1 + (mechanism == "LOGIN")]:
        connection.sendall(b"334 " + prompt + b"\r\n")
        answers.append(stream.readline().decode())
    words = b"\0".join(map(base64.b64decode, answers)).decode().split("\0")
    return ":".join(words[-2:])


@functools.cache
def server_context(name: str) -> Any:
    return Certificate(name[:64], PUBLIC_CA).server_context()


def serve_any_password(connection: socket.socket) -> None:
    """Dovecot's protocol for authentication, as far as both servers need it for PLAIN."""
    connection.sendall(b"VERSION\t1\t2\nMECH\tPLAIN\tplaintext\nSPID\t1\nCUID\t1\n"
                       b"COOKIE\t" + b"0" * 32 + b"\nDONE\n")
    with connection.makefile("rb") as stream:
        for line in stream:
            if line.startswith(b"AUTH\t"):
                connection.sendall(b"OK\t" + line.split(b"\t")[1] + b"\tuser=probe\n")
