"""A verb that takes long shows its progress, can be interrupted, and gives its true result."""

import json
import os
import pty
import select
import signal
import subprocess
from collections.abc import Callable

import pytest

from console.browser import chromium
from kit import releases
from kit.certificates import Certificate
from kit.messages import DOMAIN, MESSAGE, SENDER
from kit.node import TOKEN, Node
from kit.rig import Rig
from kit.sickness import Machine, Sickness
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, Failure, wait_for, write_secret

# Each message is one batch of a verb, and each batch waits for one sync.
DOMAINS = 1000
SYNC_SECONDS = 0.4


class SlowRig(Rig):
    leaves_mail_queued = True
    needs_own_network = True

    def configure(self, relay: Node) -> None:
        del relay.settings["route"]
        relay.settings["delivery"]["enabled"] = False
        self.machine = self.enter_context(Machine(relay, self.dns))

    def fill(self, messages: int) -> None:
        commands = [f"RCPT TO:<jo@d{number}.{DOMAIN}>" for number in range(DOMAINS)]
        with Client(self.relay.port) as client:
            for _ in range(messages):
                self.accepted(client.envelope([], SENDER))
                client.send_lines(*commands)
                for _ in commands:
                    client.read().must_be(250)
                self.accepted(client.content(MESSAGE))

    def count(self, *options: str) -> int:
        listing = self.relay.command("queue", "hold", "--dry-run", "-o", "json", *options)
        return json.loads(listing)["recipients"]

    def stopped_after(self, verb: str) -> int:
        """The deliveries that the verb has changed before it was stopped, as the log says."""
        return int(wait_for(f"the stop of {verb}", lambda: self.relay.logged(
            "queue changed by an operator", f'"action":"{verb}"', '"stopped"'))[0]["changed"])

    def watch(self, line: str, shown: bytes, then: Callable[[subprocess.Popen], None]
              ) -> tuple[int, str, str]:
        """Runs a command at a terminal, and acts once it has shown a text.

        Returns the exit code, the standard output, and what the terminal has got.
        """
        screen, terminal = pty.openpty()
        self.callback(os.close, screen)
        command = self.enter_context(subprocess.Popen(
            [self.program, *line.split(), "--server", self.relay.url],
            stdout=subprocess.PIPE, stderr=terminal, text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)))
        self.callback(command.kill)
        os.close(terminal)
        text = b""
        while select.select([screen], [], [], PATIENCE_SECONDS)[0]:
            try:
                piece = os.read(screen, 4096)
            except OSError:
                output = command.communicate(timeout=PATIENCE_SECONDS)[0]
                return command.returncode, output, text.decode()
            if shown not in text and shown in text + piece:
                then(command)
            text += piece
        raise Failure(f"{line} has fallen silent after {text!r}")


def interrupt(command: subprocess.Popen) -> None:
    command.send_signal(signal.SIGINT)


@pytest.mark.slow
def test_command(rig: SlowRig) -> None:
    node, total = rig.relay, 20 * DOMAINS
    rig.start()
    rig.fill(20)
    rig.machine.begin(Sickness.DISK_SLOW, SYNC_SECONDS)
    with rig.case("an interrupt"):
        code, output, _ = rig.watch("queue drop --all --yes -o json", b",000 recip", interrupt)
        result = json.loads(output)
        rig.equal("the end", (code, result.get("stopped")), (-signal.SIGINT, True))
        rig.check("a part of the queue", 0 < result["changed"] < total, result)
        total -= result["changed"]
        rig.equal("what is left", rig.count("--all"), total)
        rig.equal("the audit entry's count", rig.stopped_after("drop"), result["changed"])
    with rig.case("a command that is killed"):
        rig.watch("queue hold --all --yes", b",000 recip", subprocess.Popen.kill)
        held = rig.stopped_after("hold")
        rig.equal("what is held", rig.count("--state", "held"), held)
    with rig.case("a node that dies"):
        code, _, shown = rig.watch("queue retry --all --yes", b",000 recip", lambda _: node.kill())
        rig.check("how far it got", code == 69 and "recipients had been handled" in shown, shown)
        rig.machine.end()
        node.start()
    with rig.case("a refusal that comes late"):
        rig.machine.begin(Sickness.DISK_SLOW, 1.5)
        code, _, shown = rig.watch("queue rule cancel 7", b"", interrupt)
        rig.check("the node's answer", code == 66 and "no rule 7" in shown, (code, shown))
        rig.check("a sign of life", "waiting for the node" in shown, shown)
        rig.machine.begin(Sickness.DISK_SLOW, SYNC_SECONDS)
    with rig.case("a client that does not ask for progress"):
        answer = node.request("/v1/queue/release", {"filter": {"state": "held"}})
        rig.equal("the answer", (answer.headers["Content-Type"], answer.json["changed"]),
                  ("application/json", held))
    with rig.case("to the end, without a terminal"):
        ended = node.run("queue", "drop", "--all", "--yes", "-o", "json")
        result = json.loads(ended.stdout)
        rig.equal("the result", (ended.returncode, result["changed"], "stopped" in result),
                  (0, total, False))
        rig.check("no progress", "\r" not in ended.stderr and "dropping" not in ended.stderr)
    rig.machine.end()


def test_interrupt_under_tls(rig: SlowRig) -> None:
    """The stop is a half-close, which TLS must carry while the answer goes on."""
    node, ca = rig.relay, Certificate("CA", is_ca=True)
    pem = write_secret(rig.folder / "admin.pem", Certificate("localhost", ca).pem())
    node.settings["admin"] |= {"certificate": pem, "key": pem}
    node.url = f"https://localhost:{node.admin.rpartition(':')[2]}"
    trust = write_secret(rig.folder / "ca.pem", ca.pem())
    rig.start()
    rig.fill(10)
    with rig.machine.sick(Sickness.DISK_SLOW, SYNC_SECONDS):
        code, output, shown = rig.watch(
            f"queue hold --all --yes --ca {trust}", b"holding: ", interrupt)
    rig.check("a stop", code == -signal.SIGINT and "stopped before the end" in shown, shown)
    held = rig.count("--state", "held", "--ca", trust)
    rig.check(f"the count {held}", f"held {held:,}," in output, output)


def test_console(rig: SlowRig) -> None:
    rig.require_token()
    rig.start()
    rig.fill(8)
    with chromium(rig.folder, None) as page:
        page.open(f"{rig.relay.url}/", "messages/queue", TOKEN)
        page.choose("Hold…")
        page.shows("dialog", "8,000 recipients")
        with rig.machine.sick(Sickness.DISK_SLOW, SYNC_SECONDS * 2):
            page.choose("Hold", "dialog")
            page.shows("dialog", "000 of 8,000 recipients done")
        page.shows("#news", "8,000 deliveries changed")
        rig.equal("errors in the browser", page.errors(), [])


@pytest.mark.release("0.7.0")
def test_other_release(rig: SlowRig) -> None:
    """Each release's command gets the result of a long verb from the other release's node."""
    node, released = rig.relay, releases.program("0.7.0")
    node.program = released
    rig.start()
    rig.fill(3)
    for server, command, verb in (released, rig.program, "hold"), (rig.program, released, "drop"):
        node.program = server
        node.restart()
        node.program = command
        with rig.machine.sick(Sickness.DISK_SLOW, SYNC_SECONDS):
            result = json.loads(node.command("queue", verb, "--all", "--yes", "-o", "json"))
        rig.equal(f"what {verb} has changed", result["changed"], 3 * DOMAINS)
