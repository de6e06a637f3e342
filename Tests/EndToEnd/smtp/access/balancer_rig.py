"""Nodes behind Debian's HAProxy, which runs the file of Deploy/haproxy with other addresses."""

import csv
import re
import socket

from kit.certificates import Certificate
from kit.node import Node
from kit.rig import Rig
from kit.system import LOOPBACK, ROOT, Daemon, free_port, is_listening, wait_for, write_secret

ALLOWED = "127.0.0.9"
# The mode and the TLS of each of the sample's ports.
LISTENERS = {25: ("relay", "starttls"), 465: ("relay", "implicit"), 587: ("submission", "starttls")}


class BalancerRig(Rig):
    programs = {"haproxy": "haproxy"}
    # The kit cannot ask an admin port with TLS.
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.pem = write_secret(self.folder / "relay.pem", Certificate(LOOPBACK).pem())
        # These ports are keyed by the sample's ports, and those of the nodes first by name.
        self.front = {port: free_port() for port in LISTENERS}
        self.back: dict[str, dict[int, int]] = {}

    def configure(self, relay: Node) -> None:
        files = {"certificate": self.pem, "key": self.pem}
        relay.require_token()
        relay.url = f"https://{relay.admin}"
        relay.settings["admin"] |= files
        relay.settings["relay"]["allow"] = [ALLOWED]
        self.back[relay.name] = {
            port: relay.add_listener(mode=mode, tls=tls, proxy_protocol=True,
                                     proxy_trusted=[LOOPBACK], **files)
            for port, (mode, tls) in LISTENERS.items()}

    def start_haproxy(self, changes: dict[str, str]) -> None:
        """The changes of the sample are patterns with their replacements."""
        local = {"check port 8680": "check", "/etc/haproxy/posthouse-admin.pem": self.pem,
                 "/run/haproxy": str(self.folder), "inter 2s": "inter 1s",
                 "maxconn 20000": "maxconn 200"}
        local |= {f"bind :{port}\n": f"bind {LOOPBACK}:{to}\n" for port, to in self.front.items()}
        local |= {f".*server {name} .*\n": "" for name in "abc" if name not in self.back}
        for relay in self.relays:
            for port, to in self.back[relay.name].items():
                check = f" port {relay.admin.split(':')[1]}" if port == 25 else ""
                local[rf"(server {relay.name}) \S+:{port}\b"] = rf"\1 {LOOPBACK}:{to}{check}"
        text = (ROOT / "Deploy/haproxy/haproxy.cfg").read_text()
        for old, new in (local | changes).items():
            text, count = re.subn(old, new, text)
            assert count, f"the sample does not have {old}"
        (config := self.folder / "haproxy.cfg").write_text(text)
        self.haproxy = Daemon("haproxy", "-W", "-db", "-f", str(config))
        self.callback(self.haproxy.kill)
        wait_for("the start of HAProxy", lambda: all(map(is_listening, self.front.values())))
        wait_for("its socket", (self.folder / "admin.sock").exists)

    def ask(self, command: str) -> list[str]:
        with socket.socket(socket.AF_UNIX) as stats:
            stats.connect(str(self.folder / "admin.sock"))
            stats.sendall(f"{command}\n".encode())
            return stats.makefile().readlines()

    def worker(self) -> list[str]:
        """Names the process that serves new connections."""
        return [line for line in self.ask("show info") if line.startswith("Pid:")]

    def column(self, name: str, node: str = "a") -> list[str]:
        """From HAProxy's statistics, for the backends smtp, smtps and submission."""
        return [row[name] for row in csv.DictReader(self.ask("show stat")) if row["svname"] == node]
