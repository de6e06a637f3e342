"""A rig whose mail is verified by dkimpy, against what its name server has."""

import contextlib
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

import dkim

from kit.dkim_key import Key
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, write_secret

PAUSE_SECONDS = 0.05


class DomainRig(Rig):
    defaults = {"domains": 10_000}

    def configure(self, relay: Node) -> None:
        relay.settings["dkim"] = {"keys": f"{self.keys(relay)}/{{domain}}/{{selector}}.pem"}

    def keys(self, relay: Node) -> Path:
        return self.folder / f"keys-{relay.name}"

    def add_file(self, relay: Node, domain: str, selector: str, key: Key) -> str:
        """Writes a key file, and publishes its record."""
        folder = self.keys(relay) / domain
        folder.mkdir(parents=True, exist_ok=True)
        self.dns.put(f"{selector}._domainkey.{domain}", "TXT", key.record)
        return write_secret(folder / f"{selector}.pem", key.pem)

    def publish(self, record: Table) -> None:
        self.dns.put(record["name"], record["type"], record["value"])

    def local(self, relay: Node, *words: str) -> subprocess.CompletedProcess[str]:
        """A command that reads the node's settings."""
        return subprocess.run([self.program, *words, "--config", str(relay.path)], text=True,
                              capture_output=True, timeout=PATIENCE_SECONDS, check=False)

    def ends(self, ended: subprocess.CompletedProcess[str], status: int, words: str) -> None:
        text = ended.stdout + ended.stderr
        self.check(f"exit code {status} with {words!r}",
                   ended.returncode == status and words in text, (ended.returncode, text))

    def send(self, relay: Node, domain: str) -> str:
        """Returns the recipient."""
        recipient = self.recipient()
        self.claimed.add(recipient)
        relay.send(recipient, header=f"From: ann@{domain}\r\nSubject: Hello")
        return recipient

    def signers(self, recipient: str) -> list[str]:
        """DOMAIN/SELECTOR of each signature, with "!" if it does not verify."""
        def look_up(name: bytes, **_: object) -> bytes | None:
            records = self.dns.records.get(name.decode().rstrip("."), {}).get("TXT")
            return b"".join(records[0].strings) if records else None

        message = dkim.DKIM(self.arrived(recipient).content)
        fields = [value for name, value in message.headers if name.lower() == b"dkim-signature"]
        found = []
        for index, field in enumerate(fields):
            tags = dkim.util.parse_tag_value(field)
            mark = "" if message.verify(index, look_up) else "!"
            found.append(f"{tags[b'd'].decode()}/{tags[b's'].decode()}{mark}")
        return found

    def signed(self, relay: Node, domain: str) -> list[str]:
        return self.signers(self.send(relay, domain))

    def all_sign(self, relays: Sequence[Node], domain: str, selector: str | None) -> None:
        """Sends one message through each node. Without a selector, the mail must be unsigned."""
        for relay in relays:
            self.equal(f"signatures of mail through {relay.name}", self.signed(relay, domain),
                       [f"{domain}/{selector}"] if selector else [])

    @contextlib.contextmanager
    def traffic(self, relay: Node, domain: str) -> Iterator[list[str]]:
        """Sends mail all the while. The list has the recipients."""
        recipients: list[str] = []
        is_over = threading.Event()

        def send() -> None:
            while not is_over.wait(PAUSE_SECONDS):
                recipients.append(self.send(relay, domain))

        recipients.append(self.send(relay, domain))
        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield recipients
            self.check("that mail was sent to the end", sender.is_alive())
        finally:
            is_over.set()
            sender.join()
        recipients.append(self.send(relay, domain))

    def all_signers(self, recipients: list[str]) -> set[str]:
        """An empty text stands for unsigned mail."""
        return {",".join(self.signers(recipient)) for recipient in recipients}
