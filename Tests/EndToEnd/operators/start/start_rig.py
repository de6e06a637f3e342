"""A node whose settings the program writes, and commands that find it by themselves."""

import contextlib
import os
import subprocess

from kit.next_host import NextHost
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, Daemon, wait_for

PASSWORD = ' p@ss $HOME "w\\ord '


class StartRig(Rig):
    """The program chooses the usual ports, so each test needs a network of its own."""

    needs_own_network = True

    def prepare(self) -> None:
        os.environ["HOME"] = str(self.folder)
        self.smart_host = self.enter_context(
            contextlib.closing(NextHost(extensions=("AUTH PLAIN",))))
        self.via = f"smtp://{LOOPBACK}:{self.smart_host.port}"
        self.config = self.folder / "etc/posthouse.toml"
        self.dns_settings = f'[dns]\nservers = ["{LOOPBACK}@{self.dns.port}"]\ndnssec = false\n'

    def serve(self, *options: str, **variables: str) -> None:
        """Runs the node `relay` with these, and not with its `settings`."""
        node = self.relay
        node.admin = f"{LOOPBACK}:8680"
        node.url = f"http://{node.admin}"
        node.daemon = Daemon(self.program, "serve", *options, **variables)
        node.runs.append(node.daemon)
        node.is_running = True
        node.wait_until_ready()

    def sendmail(self, recipient: str, **variables: str) -> None:
        """Sends, and waits until the smart host has the message."""
        self.ends(0, "sendmail", "-f", "me@shop.test", recipient, **variables)
        self.smart_host.mail_for(recipient)

    def succeeds_soon(self, *words: str, says: str, **variables: str) -> None:
        """For commands that judge the nodes, which may be degraded for a moment."""
        def succeeds() -> bool:
            ended = self._run(words, variables)
            self.check("no password in the output", "p@ss" not in ended.stdout + ended.stderr)
            return ended.returncode == 0 and says in ended.stdout

        wait_for(f"{words} to succeed and say {says!r}", succeeds)

    def _run(self, words: tuple[str, ...],
             variables: dict[str, str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.program, *words], env=os.environ | variables, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    def ends(self, code: int, *words: str, says: str = "", **variables: str) -> str:
        """Checks a command's exit code and words, and returns its standard output."""
        ended = self._run(words, variables)
        output = ended.stdout + ended.stderr
        assert ended.returncode == code and says in output, f"{words}: {ended.returncode} {output}"
        self.check("no password in the output", "p@ss" not in output)
        return ended.stdout
