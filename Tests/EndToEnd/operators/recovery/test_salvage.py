"""What `backup save --offline` gets out of a damaged directory."""

import contextlib
import random
import re
import shutil
import sqlite3
from pathlib import Path

import pytest

from operators.recovery.damage_rig import (
    MESSAGES_OF_A_FILL, RECORD_HEADER_BYTES, DamageRig, batches, entries, flip, overwrite)

PAGE_BYTES = 4096


def age(rig: DamageRig) -> None:
    """A third of the data is only in the checkpoint, a third only in the log, a third in both."""
    rig.start()
    rig.fill("first")
    rig.relay.command("backup", "save", str(rig.backup))
    rig.relay.kill()
    rig.restore()
    rig.fill("second")
    rig.relay.stop()
    rig.relay.start()
    rig.fill("third")
    rig.relay.kill()
    rig.freeze()


@pytest.mark.slow
def test_journal(rig: DamageRig) -> None:
    age(rig)
    dice = random.Random(rig.options.seed)
    newest = rig.segments()[-1]
    # Without its envelope, nothing proves that all recipients of a message have got it.
    delivered = {found for mail in rig.host.arrivals
                 for found in re.findall(r"\sid (\w+-\w+)", mail.content.decode())}
    # A start writes the last batch again, so the journal may have its entries twice.
    repeated = batches(newest)[0]
    # The first ones open the session, and make the account on which later ones depend.
    for at in list(entries(newest))[:rig.options.rounds]:
        with rig.damaged(f"the entry at {at}"):
            flip(newest, at + dice.randrange(RECORD_HEADER_BYTES + 17))
            saved = rig.costs(1)
            if at in repeated and not saved.lost:
                continue
            rig.check("that the file is named", newest.name in " ".join(saved.damage), saved.damage)
            rig.check("that the entry is named", "log entry" in saved.lost[0], saved.lost)
            named = {line.split()[-1] for line in saved.lost if "envelope" in line}
            rig.equal("named messages", len(named - delivered),
                      sum(item.startswith(b"mail") for item in rig.sound - saved.items))
    for segment in rig.segments():
        with rig.damaged(f"the header of {segment.name}"):
            overwrite(segment, 0, bytes(96))
            rig.costs(0)
    for _ in range(rig.options.rounds):
        segment = dice.choice(rig.segments())
        at = dice.choice(dice.choice(batches(segment)))
        with rig.damaged(f"a bit of {segment.name} at {at}"):
            flip(segment, at, dice.randrange(8))
            rig.costs(1)
        with rig.damaged(f"a sector of {segment.name} at {at}"):
            overwrite(segment, at // 512 * 512, dice.randbytes(512))
            rig.costs(4)
    for name in ("identity", "journal.end", "lock"):
        with rig.damaged(f"no {name}"):
            (rig.relay.data / name).unlink()
            rig.costs(0)
    for segment in rig.segments():
        with rig.damaged(f"no {segment.name}"):
            segment.unlink()
            rig.costs(MESSAGES_OF_A_FILL + 5)
    with rig.damaged("no journal"):
        shutil.rmtree(rig.relay.data / "journal")
        rig.costs(len(rig.waiting) + 5)


@pytest.mark.slow
def test_checkpoint(rig: DamageRig) -> None:
    age(rig)
    dice = random.Random(rig.options.seed)
    path = rig.relay.data / "queue.1.sqlite"
    content = path.read_bytes()
    used = [at for at, byte in enumerate(content) if byte]
    for at in dice.sample(used, rig.options.rounds):
        with rig.damaged(f"a bit at {at}"):
            flip(path, at, dice.randrange(8))
            # A page's count of cells stands for all of them.
            rig.costs(MESSAGES_OF_A_FILL if at % PAGE_BYTES < 5 else 1)
        with rig.damaged(f"some bytes at {at}"):
            overwrite(path, at, dice.randbytes(3))
            rig.costs(MESSAGES_OF_A_FILL if at % PAGE_BYTES < 5 else 2)
    for at in range(0, len(content), PAGE_BYTES):
        with rig.damaged(f"the page at {at}"):
            overwrite(path, at, bytes(PAGE_BYTES))
            page = content[at:at + PAGE_BYTES]
            rig.costs(sum(to.encode() in page for to in rig.waiting[:MESSAGES_OF_A_FILL]) + 6)
    with rig.damaged("no checkpoint"):
        path.unlink()
        rig.costs(MESSAGES_OF_A_FILL + 6)
    with rig.damaged("an interrupted transaction"):
        interrupt(path)
        rig.check("a changed file", path.read_bytes()[:len(content)] != content)
        rig.equal("the damage", rig.costs(0).damage, [])
    with rig.damaged("the metadata"):
        change(path, "UPDATE meta SET term = term + 1")
        rig.refuses_to_start("checksum")
        rig.costs(0)
    whole_way(rig, path)


def change(path: Path, statement: str) -> None:
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.execute(statement)


def interrupt(path: Path) -> None:
    """Leaves the files as a kill in the middle of a large transaction would."""
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.executescript("PRAGMA cache_size = 1; BEGIN; UPDATE row SET row = zeroblob(9000);"
                               "UPDATE table_row SET row = zeroblob(9000)")
        files = {one: one.read_bytes() for one in path.parent.glob("queue.*")}
    for one, content in files.items():
        one.write_bytes(content)


def whole_way(rig: DamageRig, path: Path) -> None:
    """From the failed start to the delivery. Nothing goes to the address that a bit has changed."""
    victim = rig.waiting.pop(3)
    path.write_bytes(path.read_bytes().replace(victim.encode(), b"l" + victim[1:].encode()))
    rig.refuses_to_start("checkpoint")
    rig.equal("the losses", [line.split()[1] for line in rig.costs(1).lost], ["envelope"])
    rig.restore()
    rig.host.replies.clear()
    rig.relay.command("queue", "release", "--all", "--yes")
    for to in rig.waiting:
        rig.arrived(to)
    rig.check_no_other_mail()
    rig.equal("duplicates", rig.host.duplicates, 0)
    rig.equal("suppressions", rig.relay.command("suppress", "list").count("gone"), 9)
    rig.equal("lost secrets", rig.relay.ask(f"backup save {rig.backup}")["lost_secrets"], [])


def test_young(rig: DamageRig) -> None:
    """While the journal has the whole log, it and the checkpoint can replace each other."""
    rig.start()
    rig.fill("shop")
    rig.relay.stop()
    rig.freeze()
    with rig.damaged("the checkpoint"):
        overwrite(rig.relay.data / "queue.1.sqlite", 0, bytes(4 * PAGE_BYTES))
        rig.equal("the exit code", rig.costs(0).code, 0)
    with rig.damaged("the log"):
        segment = rig.segments()[0]
        flip(segment, segment.read_bytes().index(b"Mailbox full"))
        rig.refuses_to_start("is damaged at byte")
        saved = rig.costs(0)
        rig.equal("exit code and damaged places", (saved.code, len(saved.damage)), (0, 1))
