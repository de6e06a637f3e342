"""Certificates, keys and passwords that a node has only from the cluster."""

import json
import shutil
import ssl
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding

from kit.certificates import PRIVATE_CA, Certificate
from kit.messages import MESSAGE, PASSWORD, USER
from kit.node import toml
from kit.rig import Rig
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, free_port, run

ROUTE_PASSWORD = "pass-of-the-route"
# A client that relay.allow does not have.
STRANGER = "127.0.0.9"


def renew(folder: Path, number: int) -> Certificate:
    """As certbot does: a new file in archive/, and the link in live/ points to it."""
    certificate = Certificate("relay.test")
    (folder / "archive" / f"{number}.pem").write_bytes(certificate.pem())
    link = folder / "live" / "relay.pem"
    link.unlink(missing_ok=True)
    link.symlink_to(f"../archive/{number}.pem")
    return certificate


def serves(port: int, certificate: Certificate) -> bool:
    with Client(port) as client:
        client.start_tls()
        return client.tls.getpeercert(True) == certificate.signed.public_bytes(Encoding.DER)


def operator_files(rig: Rig, port: int) -> Path:
    """All paths are relative, and the command runs in another folder."""
    folder = rig.folder / "operator"
    (folder / "archive").mkdir(parents=True)
    (folder / "live").mkdir()
    (folder / "clients.pem").write_bytes(PRIVATE_CA.chain)
    (folder / "password").write_text(f"{ROUTE_PASSWORD}\r\n", encoding="utf-16")
    run(folder, rig.program, "user", "add", USER, "--file", "users", content=f"{PASSWORD}\n")
    (folder / "cluster.toml").write_text(encoding="utf-16", data=toml({
        "listener": [{"address": f"{LOOPBACK}:{port}", "mode": "submission", "tls": "starttls",
                      "certificate": "live/relay.pem", "key": "live/relay.pem"}],
        "relay": {"users": "users", "client_ca": "clients.pem"},
        "route": [{"domains": ["smart.test"], "via": "smtp://localhost:1", "user": "relay",
                   "password_file": "password"}, *rig.relay.settings["route"]]}))
    return folder


def client_context(rig: Rig) -> ssl.SSLContext:
    pem = rig.folder / "client.pem"
    pem.write_bytes(Certificate("app.test", PRIVATE_CA).pem())
    context = tls_context()
    context.load_cert_chain(pem)
    return context


def relays_for_user_and_certificate(rig: Rig, port: int) -> None:
    with Client(port, STRANGER) as client:
        client.start_tls()
        rig.begins(client.submit(MESSAGE, rig.recipient("far.test")), "MAIL: 5", "RCPT: 5")
    with Client(port, STRANGER) as client:
        client.sign_in()
        rig.deliver(client)
    with Client(port, STRANGER) as client:
        client.start_tls(client_context(rig))
        rig.deliver(client)


def test_files(rig: Rig) -> None:
    node, port = rig.relay, free_port()
    folder = operator_files(rig, port)
    hook = ("config", "apply", str(folder / "cluster.toml"), "--yes")
    first = renew(folder, 1)
    del node.settings["route"]
    node.start()
    with rig.case("the node's own listener wins"):
        rig.check("that to be said", "its own file wins: listener" in node.command(*hook))
        del node.settings["listener"]
        node.reload()
        rig.check("the stored certificate", serves(port, first))
        relays_for_user_and_certificate(rig, port)
    with rig.case("certbot"):
        rig.check("no new version", "unchanged: version 2 stays" in node.command(*hook))
        second = renew(folder, 2)
        rig.check("a changed file", ".certificate: the file changed" in node.command(*hook))
        rig.check("the renewed certificate", serves(port, second))
    with rig.case("a key of another certificate"):
        (folder / "archive" / "2.pem").write_bytes(
            first.pem().removesuffix(first.chain) + second.chain)
        ended = node.run(*hook)
        rig.check("78, and the file's name", ended.returncode == 78
                  and "the key live/relay.pem does not" in ended.stderr, ended)
    with rig.case("without the operator's files"):
        shutil.rmtree(folder)
        node.restart()
        rig.check("the renewed certificate", serves(port, second))
        relays_for_user_and_certificate(rig, port)
        checked = run(rig.folder, rig.program, "check", "config", "--config", str(node.path))
        rig.check("a check over the version", "over version 3" in checked, checked)
        verdict = run(rig.folder, rig.program, "check", "relay", "--config", str(node.path),
                      "--user", USER, "--tls", "-o", "json", "a@client.test", "b@far.test")
        rig.equal("the listener", json.loads(verdict)["listener"], f"{LOOPBACK}:{port}")
    with rig.case("secrets"):
        secrets = [ROUTE_PASSWORD.encode(), ROUTE_PASSWORD.encode("utf-16-le"),
                   first.pem().splitlines()[2], second.pem().splitlines()[2]]
        places = {path.name: path.read_bytes() for path in node.data.rglob("*")
                  if path.is_file() and path.stat().st_size < 200 << 20}
        places["log"] = "\n".join(rig.transcript()).encode()
        rig.equal("secrets in", [name for name, content in places.items()
                                 if any(secret in content for secret in secrets)], [])
