"""A rig whose node keeps mail and tables, and readers for its journal and its backups."""

import contextlib
import dataclasses
import json
import os
import re
import shutil
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from kit.messages import long_text
from kit.node import Node
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, Failure, wait_for

BATCH_HEADER_BYTES = 64
RECORD_HEADER_BYTES = 16
# Kinds of records in a backup.
MESSAGE, HEAD, CONTENT, END, ROWS = 2, 3, 4, 5, 7
# Suppressed addresses, the keyring, domains with their keys, and accounts.
TABLES = (1, 10, 24, 35)
MESSAGES_OF_A_FILL = 25


def batches(segment: Path) -> list[range]:
    content = segment.read_bytes()
    found: list[range] = []
    at = 0
    while content[at:at + 4] == b"PHB1":
        length, number = struct.unpack_from("<IQ", content, at + 4)
        if number != int(segment.stem, 16):
            break
        found.append(range(at, at + length))
        at += length
    return found


def entries(segment: Path) -> Iterator[int]:
    """Where the records of log entries begin."""
    content = segment.read_bytes()
    for batch in batches(segment):
        at = batch.start + BATCH_HEADER_BYTES
        while at < batch.stop:
            length, kind = struct.unpack_from("<IB", content, at + 4)
            if kind == 1:
                yield at
            at += (RECORD_HEADER_BYTES + length + 7) // 8 * 8


def overwrite(path: Path, at: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(at)
        file.write(content)


def flip(path: Path, at: int, bit: int = 0) -> None:
    overwrite(path, at, bytes([path.read_bytes()[at] ^ 1 << bit]))


def items(backup: bytes) -> set[bytes]:
    """One item for each row of TABLES, and for each whole message with its addresses."""
    found: set[bytes] = set()
    message = b""
    at = 12
    while at < len(backup):
        kind, length = struct.unpack_from("<BI", backup, at)
        payload = backup[at + 9:at + 9 + length]
        at += 9 + length
        if kind == ROWS and payload[0] in TABLES:
            found.add(payload[:2 + payload[1]])
        elif kind == MESSAGE:
            message = b" ".join([b"mail", *re.findall(rb"[a-z0-9]+@[a-z]+\.test", payload)])
        elif kind in (HEAD, CONTENT):
            message += payload
        elif kind == END and payload == b"\1":
            found.add(message)
    return found


@dataclasses.dataclass
class Saved:
    code: int
    items: set[bytes]
    damage: list[str]
    lost: list[str]


class DamageRig(Rig):
    defaults = {"seed": 1, "rounds": 20}
    leaves_mail_queued = True

    def prepare(self) -> None:
        self.backup = self.folder / "saved.backup"
        self.waiting: list[str] = []
        self.sound: set[bytes] = set()

    def configure(self, relay: Node) -> None:
        relay.settings["suppression"] = {"enabled": True}

    def fill(self, name: str) -> None:
        """An account with a DKIM key, suppressions, delivered mail and mail that waits."""
        node = self.relay
        node.command("account", "create", name)
        node.command("domain", "add", f"{name}.test", "--account", name, "--verified")
        for number in range(3):
            node.command("suppress", "add", f"gone{number}@{name}.test")
        self.deliver(node.port)
        for number in range(MESSAGES_OF_A_FILL):
            self.waiting.append(to := self.recipient())
            self.host.replies[to] = "452 4.2.2 Mailbox full"
            node.send(to, body=long_text(to, 200_000).decode() if number == 9 else to)
        wait_for("the deferrals", lambda: set(self.waiting) == {
            *node.last_replies("deferred"), *node.held()})

    def segments(self, node: Node | None = None) -> list[Path]:
        return sorted((node or self.relay).data.glob("journal/*.seg"))

    def freeze(self) -> None:
        """Removes unused space, so that copies are cheap, and notes what the node has."""
        for path in [self.relay.data / "reserve", *self.relay.data.glob("journal/spare.*")]:
            path.unlink()
        (self.relay.data / "admin.sock").unlink(missing_ok=True)
        for segment in self.segments():
            os.truncate(segment, batches(segment)[-1].stop + 4096)
        saved = self.save()
        self.equal("a sound directory", (saved.code, saved.damage, saved.lost), (0, [], []))
        self.sound = saved.items
        fills = len(self.waiting) // MESSAGES_OF_A_FILL
        self.equal("its items", len(self.sound), len(self.waiting) + 5 * fills + 1)

    @contextlib.contextmanager
    def damaged(self, name: str) -> Iterator[None]:
        """A case after which the directory is sound again."""
        kept = self.folder / "kept"
        shutil.copytree(self.relay.data, kept)
        with self.case(name):
            yield
        self.relay.kill()
        shutil.rmtree(self.relay.data)
        kept.rename(self.relay.data)

    def offline(self, *words: str, node: Node | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.program, *words, "--config", str((node or self.relay).path)],
                              capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    def save(self) -> Saved:
        def files() -> set[tuple[Path, int]]:
            return {(path, path.stat().st_ctime_ns) for path in self.relay.data.rglob("*")}

        self.backup.unlink(missing_ok=True)
        before = files()
        ended = self.offline("backup", "save", str(self.backup), "--offline", "-o", "json")
        self.equal("changed files", files() ^ before, set())
        if ended.returncode not in (0, 10):
            raise Failure(f"the backup ended with {ended.returncode}: {ended.stderr[:600]}")
        told = json.loads(ended.stdout)
        return Saved(ended.returncode, items(self.backup.read_bytes()), told["damage"],
                     told["lost"])

    def costs(self, most: int) -> Saved:
        """The backup lacks at most so many items, and says so if it lacks any."""
        saved = self.save()
        missing = self.sound - saved.items
        self.check(f"at most {most} lost", len(missing) <= most, (len(missing), saved.lost))
        self.check("that a difference is told", saved.items == self.sound or saved.code == 10,
                   saved.items ^ self.sound)
        return saved

    def restore(self) -> None:
        """Does what a failed start advises, and starts the node."""
        old = self.relay.data.rename(self.folder / f"old{next(self.numbers)}")
        ended = self.offline("backup", "restore", str(self.backup), "--yes",
                             "--seal-key", str(old / "seal.key"))
        self.check("a restore", ended.returncode == 0, ended.stderr)
        self.relay.start()

    def refuses_to_start(self, words: str, node: Node | None = None) -> None:
        ended = self.offline("serve", node=node)
        last = ended.stderr.splitlines()[-1]
        self.check(f"exit code 70, {words!r} and the remedy",
                   ended.returncode == 70 and words in last and "backup save --offline" in last,
                   (ended.returncode, last))
