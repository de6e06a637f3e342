"""Checks that secrets stay sealed, and what happens with and without the seal key."""

import base64
import os
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from kit.certificates import Certificate
from kit.node import Node, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, wait_for, write_secret
from operators.seal.search import search

SIGNED = "client.test"


def private_key(pem: bytes) -> dict[str, bytes]:
    """A line of the file, and the number in the key."""
    numbers = serialization.load_pem_private_key(pem, None).private_numbers()
    number = getattr(numbers, "p", None) or numbers.private_value
    return {"line": pem.split(b"PRIVATE KEY-----\n")[1].splitlines()[1],
            "number": number.to_bytes((number.bit_length() + 7) // 8, "big")}


def add_domain(rig: Rig, domain: str = SIGNED) -> bytes:
    """Stores a secret. Returns the private key."""
    pem = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption())
    file = write_secret(rig.folder / f"{domain}.pem", pem)
    rig.relay.command("domain", "add", domain, "--verified", "--key", file,
                      "--selector", f"s{next(rig.numbers)}")
    return pem


def is_signed(rig: Rig, node: Node) -> bool:
    node.send(to := rig.recipient(), header=f"From: ann@{SIGNED}\r\nSubject: Hello")
    return any(field.startswith(b"DKIM-Signature") for field in rig.arrived(to).fields)


def export(rig: Rig, name: str) -> str:
    rig.relay.command("seal", "export", path := str(rig.folder / name))
    return path


def keys_in(path: Path | str) -> list[bytes]:
    lines = (line.partition("#")[0].strip() for line in Path(path).read_text().splitlines())
    return [base64.b64decode(line) for line in lines if line]


def new_key() -> bytes:
    return base64.b64encode(os.urandom(32)) + b"\n"


def offline(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([node.program, *words, "--config", str(node.path), "--yes"], text=True,
                          capture_output=True, timeout=PATIENCE_SECONDS)


def ends(rig: Rig, ended: subprocess.CompletedProcess[str], code: int, words: str) -> None:
    output = ended.stdout + ended.stderr
    rig.check(f"exit code {code} with {words!r}", ended.returncode == code and words in output,
              (ended.returncode, output[-190:]))


def reasons(node: Node) -> list[str]:
    return [reason["label"] for reason in node.get("/v1/cluster")["reasons"]]


def store_secrets(rig: Rig) -> dict[str, bytes]:
    """One of each kind that the cluster keeps."""
    secrets = {name: os.urandom(12).hex().encode() for name in ("user", "route", "route file")}
    keys = {"DKIM": add_domain(rig), "TLS": Certificate("relay.test").pem(),
            "authority": (rig.folder / "ca/ca.key").read_bytes()}
    rig.relay.command("user", "add", "plain-to-see", "--cluster",
                      content=f"{secrets['user'].decode()}\n")
    key = rig.relay.ask("key create app --role read")
    pem = write_secret(rig.folder / "tls.pem", keys["TLS"])
    route = {"via": f"smtps://{LOOPBACK}:{rig.host.port}", "user": "relay"}
    (settings := rig.folder / "cluster.toml").write_text(toml({
        "listener": [{"address": f"{LOOPBACK}:{rig.relay.port}", "tls": "starttls",
                      "certificate": pem, "key": pem}],
        "route": [{"domains": ["one.test"], "password": secrets["route"].decode(), **route},
                  {"domains": ["two.test"], **route,
                   "password_file": write_secret(rig.folder / "route", secrets["route file"])}]}))
    rig.relay.command("config", "apply", str(settings), "--yes")
    return (secrets | {"key": key["secret"].encode(), "token": key["token"].encode()}
            | {f"{name} {part}": text for name, pem in keys.items()
               for part, text in private_key(pem).items()})


def test_hidden(rig: Rig) -> None:
    """No sender notices a new key, and no file but seal.key has a secret."""
    rig.cluster()
    rig.relay.settings["cluster"] |= {"ca_key": str(rig.folder / "ca/ca.key"), "share_ca_key": True}
    rig.start()
    done = threading.Event()

    def send(node: Node) -> None:
        while not done.wait(0.05):
            rig.deliver(node.port)

    with ThreadPoolExecutor() as pool:
        senders = [pool.submit(send, node) for node in rig.relays]
        try:
            secrets = store_secrets(rig)
            for node in rig.relays:
                status = node.ask("seal rotate")
                rig.equal("holders", [one["has_key"] for one in status["nodes"]], [True] * 3)
        finally:
            done.set()
    for sender in senders:
        sender.result()
    rig.check("signed mail from all nodes", all(is_signed(rig, node) for node in rig.relays))
    keys = keys_in(export(rig, "export"))
    rig.equal("exported keys", len(keys), 4)
    rig.check("the export in the audit", "seal key exported" in rig.relay.command("audit"))
    secrets |= {f"seal key {index}": key for index, key in enumerate(keys)}

    # What is not secret must be found, or the search proves nothing.
    text = "Wholly compressed, and then found again. " * 20
    public = {"name": b"plain-to-see", "body": text.encode()}
    rig.host.replies[to := rig.recipient()] = "451 4.3.0 Try later"
    rig.relay.send(to, body=text)
    saved = rig.relay.run("backup", "save", str(backup := rig.folder / "backup"))
    ends(rig, saved, 0, "posthouse seal export")
    for node in rig.relays:
        node.stop()
    files = {"backup": backup.read_bytes(),
             "log": "\n".join(line for node in rig.relays for line in node.daemon.lines).encode()}
    found = {name: search(file, secrets | public) for name, file in files.items()}
    for path in (path for node in rig.relays for path in node.data.rglob("*")):
        if path.is_file() and path.name != "reserve":
            top = path.relative_to(rig.folder).parts[1]
            kind = "checkpoint" if path.suffix == ".sqlite" else top
            found[kind] = found.get(kind, set()) | search(path.read_bytes(), secrets | public)
    rig.equal("in seal.key", found.pop("seal.key"), {f"seal key {index}" for index in range(4)})
    for kind, names in found.items():
        rig.equal(f"secrets in {kind}", names - public.keys(), set())
    for kind in ("backup", "journal"):
        rig.equal(f"in the {kind}", found[kind], set(public))
    rig.check("the name in checkpoint and log", "name" in found["checkpoint"] & found["log"])
    rig.figures.append(f"{len(secrets)} secrets are not in {', '.join(sorted(found))}")


def test_restore(rig: Rig) -> None:
    node, backup = rig.relay, str(rig.folder / "backup")
    rig.start()
    add_domain(rig)
    first = export(rig, "first")
    rig.host.replies[to := rig.recipient()] = "451 4.3.0 Try later"
    node.send(to)
    node.command("backup", "save", old := str(rig.folder / "old"))
    node.command("seal", "rotate")
    second = export(rig, "second")
    node.command("backup", "save", backup)

    def on_new_machine(file: str, *options: str) -> subprocess.CompletedProcess[str]:
        node.kill()
        shutil.rmtree(node.data, ignore_errors=True)
        return offline(node, "backup", "restore", file, *options)

    with rig.case("a wrong key"):
        ends(rig, on_new_machine(backup, "--seal-key", first), 65, "leave out --seal-key")
        ends(rig, on_new_machine(backup, "--seal-key", str(node.path)), 65, "line 1 of")
    for name, file, key in (("an old key", old, first), ("an old backup", old, second),
                            ("the newest key", backup, second)):
        with rig.case(name):
            ends(rig, on_new_machine(file, "--seal-key", key), 0, "Seal key")
            node.start()
            rig.check("signed mail", is_signed(rig, node))
    with rig.case("no key"):
        ends(rig, on_new_machine(backup), 0, SIGNED)
        node.start()
        ends(rig, node.run("seal", "status"), 10, SIGNED)
        add_domain(rig)
        del rig.host.replies[to]
        node.command("queue", "release", "--all", "--yes")
        rig.arrived(to)
        rig.check("signed mail", is_signed(rig, node))
        ends(rig, node.run("seal", "status"), 0, "On disk    a")


@pytest.mark.root
def test_a_key_of_another_owner_is_not_given_up(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    add_domain(rig)
    node.stop()
    os.chown(node.data / "seal.key", 65534, -1)
    node.launcher = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    node.launch()
    line = node.daemon.wait_for_line("the seal key cannot be read")
    rig.check("the remedy", "let the relay's user own" in line and "reset" not in line, line)
    os.chown(node.data / "seal.key", 0, -1)
    node.wait_until_ready()


def test_lost(rig: Rig) -> None:
    """All nodes lose their files of keys: first an export helps, then nothing does."""
    rig.cluster()
    rig.start()
    add_domain(rig)
    saved = export(rig, "export")
    ends(rig, rig.relay.run("seal", "reset", "--yes"), 75, "has the seal key")

    def lose_keys() -> None:
        rig.wait_until_empty()
        for node in rig.relays:
            node.kill()
            (node.data / "seal.key").unlink()
        rig.start()
        wait_for("the reasons", lambda: reasons(rig.relay) == ["no_seal_key"] * 3)

    lose_keys()
    for node in rig.relays:
        rig.refused(node.request("/readyz"), 503, "withheld")
        rig.refused(node.inject(rig.recipient()), 503, "seal key")
        with Client(node.port) as client:
            rig.equal("the greeting", client.greeting.code, 421)
    wrong = write_secret(rig.folder / "wrong", new_key())
    ends(rig, rig.relay.run("seal", "import", wrong), 65, "lacks seal key")
    rig.relay.command("seal", "import", saved)
    rig.check("signed mail from all nodes", all(is_signed(rig, node) for node in rig.relays))

    lose_keys()
    rig.relays[2].kill()
    wait_for("its absence", lambda: "voter_unreachable" in reasons(rig.relay))
    rig.leader()
    ends(rig, rig.relay.run("seal", "reset", "--yes"), 75, "--force")
    ends(rig, rig.relay.run("seal", "reset", "--force"), 77, "--yes")
    rig.contains("the loss", " ".join(rig.relay.ask("seal reset --yes --force")["lost"]), SIGNED)
    rig.relays[2].start()
    add_domain(rig)
    rig.check("signed mail from all nodes", all(is_signed(rig, node) for node in rig.relays))


def test_kills(rig: Rig) -> None:
    """All nodes die as one of them writes a new key. Then two are gone for good."""
    rig.cluster()
    rig.start()
    add_domain(rig)
    for node in rig.relays[:2]:
        file = node.data / "seal.key"
        count = len(keys_in(file))
        with ThreadPoolExecutor() as pool:
            pool.submit(rig.relay.run, "seal", "rotate")
            wait_for("the new key", lambda f=file, n=count: len(keys_in(f)) > n, 0.001)
            for one in rig.relays:
                one.kill()
        rig.start()
        rig.check("signed mail", is_signed(rig, rig.relays[2]))
    key = rig.relay.ask("seal rotate")["key"]
    rig.relay.stop()
    for node in rig.relays:
        node.kill()
    for node in rig.relays[1:]:
        shutil.rmtree(node.data)
    rig.relay.launch()
    wait_for("the status without a quorum",
             lambda: key["id"] in rig.relay.run("seal", "status").stdout)
    rig.relay.kill()
    ends(rig, offline(rig.relay, "cluster", "recover"), 0, key["id"])
    rig.start()
    rig.equal("the key", rig.relays[2].ask("seal status")["key"], key)
    rig.check("signed mail", is_signed(rig, rig.relays[2]))


def test_supplied(rig: Rig) -> None:
    rig.cluster()
    file = Path(write_secret(rig.folder / "supplied", text := new_key()))
    for node in rig.relays:
        node.settings["node"]["seal_key"] = str(file)
    rig.start()
    add_domain(rig)
    ends(rig, rig.relay.run("seal", "rotate", "--supplied"), 75, "is not new")
    file.write_bytes(text := text + new_key())
    rig.relay.command("seal", "rotate", "--supplied")
    rig.equal("the keys in use", keys_in(export(rig, "export")), keys_in(file))
    rig.equal("the file", file.read_bytes(), text)
    rig.equal("other files", list(rig.folder.rglob("seal.key")), [])
    rig.check("signed mail", is_signed(rig, rig.relays[1]))
