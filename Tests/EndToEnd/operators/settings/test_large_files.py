"""A node's files may name more than the row of a version holds. The rest is stored as pages."""

import base64
import random
import shutil
import time
from pathlib import Path

import pytest

from kit import releases
from kit.messages import PASSWORD, USER
from kit.node import Node, Table, start_all, stop_all, toml
from kit.smtp_client import Client, encoded
from kit.system import LOOPBACK, wait_for

from .settings_rig import status
from .test_inputs import InputsRig, block, drop_in

pytestmark = pytest.mark.slow

MIB = 1 << 20


def noise(dice: random.Random, size: int) -> str:
    return base64.b64encode(dice.randbytes(size)).decode().replace("+", ".").rstrip("=")


def padded(dice: random.Random, lines: list[str]) -> str:
    """Adds comments that do not compress, since a program reads them faster than entries."""
    text = "".join(lines)
    return text + "".join(f"# {noise(dice, 750)}\n" for _ in range(2300 - len(text) // 1000))


class LargeRig(InputsRig):
    """The list and the users file each have at least 1.6 MiB after compression."""

    defaults = {"objects": 200}

    def prepare(self) -> None:
        super().prepare()
        self.listed, self.users = self.folder / "blocked", self.folder / "users"
        self.ports: dict[str, int] = {}

    def write_list(self, name: str, seed: int = 0) -> None:
        dice = random.Random(seed)
        lines = [f"{dice.randbytes(9).hex()}@{dice.randbytes(9).hex()}.example\n"
                 for _ in range(self.options.objects)]
        self.listed.write_text(padded(dice, lines) + f"*@{name}.test\n")

    def large_settings(self) -> Table:
        """Writes the files, and returns the settings that name them."""
        dice = random.Random(-100)
        self.write_list("old")
        self.relay.add_user()
        real = Path(self.relay.settings["relay"].pop("users")).read_text()
        self.users.touch(0o600)
        lines = [f"u{n}:$6${noise(dice, 12)}${noise(dice, 64)}\n"
                 for n in range(self.options.objects)]
        self.users.write_text(padded(dice, lines) + real)
        for node in self.relays:
            self.ports[node.name] = node.add_listener(plain_auth_clients=[LOOPBACK])
        return {"access": [{"from_file": str(self.listed), "do": "refuse"}],
                "relay": {"users": str(self.users)}}

    def signs_in(self) -> None:
        for node in self.running:
            with Client(self.ports[node.name]) as client:
                client.hello()
                reply = client.say("AUTH PLAIN " + encoded(f"\0{USER}\0{PASSWORD}"))
                self.equal(f"the login at {node.name}", reply.code, 235)


def saved_pages(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in (node.data / "settings.pages").iterdir()}


def test_three_nodes(rig: LargeRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    drop_in(a, "large.toml").write_text(toml(rig.large_settings()))
    for node in b, c:
        node.drop_shared_settings()
    rig.start()
    rig.blocks("old")
    rig.signs_in()
    first = saved_pages(b)
    rig.check("more than a row holds", sum(map(len, first.values())) > 3 * MIB, len(first))
    with rig.case("the pages are no lookup table"):
        rig.equal("the tables", b.get("/v1/tables")["tables"], [])
        rig.check("no removal", b.run("table", "remove", "(settings)", "--yes").returncode != 0, "")
    with rig.case("small changes keep the pages"):
        a.settings["access"] = block("one")
        a.reload()
        c.command("config", "add", "-", content=toml({"access": block("two")}))
        rig.blocks("old", "one", "two")
        rig.equal("the pages", saved_pages(b) == first, True)
    with rig.case("a start without a quorum"):
        stop_all([a, b, c])
        b.launch()
        wait_for("the admin port", lambda: b.run("config", "get", "relay.users").returncode == 0)
        rig.contains("the saved setting", b.command("config", "get", "relay.users"), str(rig.users))
        start_all([a, c])
        b.wait_until_ready()
        rig.blocks("old", "one", "two")
    with rig.case("a damaged page"):
        b.stop()
        (b.data / "settings.pages" / min(first)).write_bytes(b"damaged")
        b.start()
        rig.blocks("old", "one", "two")
        rig.signs_in()
        rig.equal("the pages", saved_pages(b) == first, True)
    with rig.case("another list, and the first one again"):
        rig.write_list("three", seed=2)
        a.reload()
        rig.blocks("three", "one", "two")
        rig.write_list("old")
        a.reload()
        rig.blocks("old", "one", "two")
        rig.equal("the pages", saved_pages(b) == first, True)


def test_backup(rig: LargeRig) -> None:
    node = rig.relay
    (large := drop_in(node, "large.toml")).write_text(text := toml(rig.large_settings()))
    node.start()
    node.command("seal", "export", key := str(rig.folder / "key"))
    node.command("backup", "save", backup := str(rig.folder / "backup"))
    rig.write_list("one")
    large.unlink()
    # The first restore has only the backup's part, and the second only the node's file.
    for name, options in {"old": ["--seal-key", key], "one": []}.items():
        with rig.case(f"a restore with {options}"):
            node.stop()
            if not options:
                large.write_text(text)
            shutil.rmtree(node.data)
            rig.exits(node.offline("backup", "restore", backup, "--yes", *options), 0)
            node.start()
            rig.blocks(name)
            rig.signs_in()


@pytest.mark.long
def test_limit(rig: LargeRig) -> None:
    node = rig.relay
    node.settings["access"] = block("old")
    node.start()
    for number in range(33):
        with (path := rig.folder / f"list{number}").open("wb") as file:
            file.truncate(16 * MIB)
        node.settings["access"].append({"from_file": str(path), "do": "refuse"})
    node.reload("settings not reloaded")
    rig.says(node, "reload_refused", "larger than the 512 MiB")
    rig.blocks("old")


@pytest.mark.long
def test_history_is_bounded(rig: LargeRig) -> None:
    node = rig.relay
    drop_in(node, "large.toml").write_text(toml(rig.large_settings()))
    node.start()
    for seed in range(1, 25):
        rig.write_list("one", seed)
        node.reload()
    rig.blocks("one")
    versions = [entry["version"] for entry in node.get("/v1/config/history")["versions"]]
    rig.check("about 32 MiB of history", 15 < len(versions) < 23, versions)
    node.command("config", "rollback", str(min(versions)), "--yes")
    node.command("backup", "save", str(backup := rig.folder / "backup"))
    rig.check("that the other pages are deleted", backup.stat().st_size < 38 * MIB, backup.stat())


@pytest.mark.release("0.7.0")
def test_beside_the_last_release(rig: LargeRig) -> None:
    last = releases.program("0.7.0")
    rig.cluster()
    a, b, c = rig.relays
    settings = rig.large_settings()
    for node in rig.relays:
        drop_in(node, "large.toml").write_text(toml(settings))
        node.program = last
    rig.start()

    def switch(node: Node, program: str) -> None:
        node.stop()
        node.program = program
        node.start()

    def leads() -> bool:
        c.run("cluster", "transfer-leader", c.name)
        return rig.leader() is c

    wait_for("a leader of 0.7.0", leads)
    switch(a, rig.program)
    switch(b, rig.program)
    rig.check("the old leader", rig.leader() is c, rig.leader().name)
    rig.blocks("old")
    rig.signs_in()
    rig.check("pages", len(saved_pages(b)) > 2, status(b))
    with rig.case("a change reaches the upgraded nodes"):
        rig.write_list("one")
        a.reload()
        c.reload()
        rig.blocks("one")
    with rig.case("a node goes back, and returns"):
        for program in (last, rig.program):
            switch(b, program)
            rig.blocks("one")
    with rig.case("after finalize"):
        switch(c, rig.program)
        wait_for("the raise", lambda: a.run("cluster", "finalize", "--yes").returncode == 0)
        rig.blocks("one")
        rig.signs_in()


@pytest.mark.measurement
@pytest.mark.parametrize("shape", ["files", "rules"])
def test_figures(rig: LargeRig, shape: str) -> None:
    node = rig.relay
    rules = [{"from": [f"s{n}@client.test"], "do": "refuse", "reply": f"Case {n}"}
             for n in range(rig.options.objects)]
    large = rig.large_settings() if shape == "files" else {"access": rules}
    drop_in(node, "large.toml").write_text(toml(large))

    def note(step: str, began: float, used: float = 0) -> None:
        rig.figures.append(f"{shape}, {step}: {node.cpu_seconds() - used:.1f} s of CPU in "
                           f"{time.monotonic() - began:.1f} s")

    for step in ("the first start", "a start without a change"):
        node.stop()
        began = time.monotonic()
        node.start()
        note(step, began)
    began, used = time.monotonic(), node.cpu_seconds()
    node.settings["relay"]["max_recipients"] = 500
    node.reload()
    note("a change of one line", began, used)
