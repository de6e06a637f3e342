"""`config refresh` stores new copies of files, and keeps what a colleague has changed."""

from cryptography.hazmat.primitives.serialization import Encoding

from kit.certificates import Certificate
from kit.node import toml
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port, write_secret
from operators.start.start_rig import StartRig


def test_renewal_after_a_colleagues_change(rig: StartRig):
    node, port = rig.relay, free_port()
    node.settings["listener"] = [{"address": f"{LOOPBACK}:2525"}]
    [route] = node.settings.pop("route")
    rig.start()
    assert node.run("config", "refresh").returncode == 66
    (live := rig.folder / "live").mkdir()
    pem = write_secret(live / "tls.pem", Certificate("relay.test").pem())
    write_secret(rig.folder / "password", b"first")
    (file := rig.folder / "cluster.toml").write_text(toml({
        "listener": [{"address": f"{LOOPBACK}:{port}", "tls": "starttls", "certificate": pem,
                      "key": pem}],
        "route": [route | {"user": "me", "password_file": "password"}]}))
    node.command("config", "apply", str(file), "--yes")
    edited = node.command("config", "show") + '[relay]\nmax_message = "7MB"\n'
    node.command("config", "apply", "-", "--yes", content=edited)
    text = node.get("/v1/config")["text"]

    def refresh(*words):
        code = node.run("config", "refresh", *words).returncode
        stored = node.get("/v1/config")
        assert stored["text"] == text
        return code, stored["version"]

    write_secret(rig.folder / "password", b"second")
    assert refresh(str(live)) == (0, 2)
    write_secret(live / "tls.pem", b"half written")
    assert refresh(str(live)) == (78, 2)
    write_secret(live / "tls.pem", (renewed := Certificate("relay.test")).pem())
    assert refresh(str(live)) == (0, 3)
    assert refresh() == (64, 3)
    (live / "tls.pem").unlink()
    assert refresh("--dir", str(rig.folder)) == (0, 4)
    assert refresh("--dir", str(live)) == (66, 4)
    with Client(port) as client:
        client.start_tls()
        assert client.tls.getpeercert(True) == renewed.signed.public_bytes(Encoding.DER)


def test_reads_nothing_outside_the_named_folder(rig: StartRig):
    node = rig.relay
    [route] = node.settings.pop("route")
    rig.start()
    (live := rig.folder / "live").mkdir()
    write_secret(outside := live / ".." / "private", b"first")
    node.command("config", "apply", "-", "--yes", content=toml({
        "route": [route | {"user": "me", "password_file": str(outside)}]}))
    write_secret(outside, b"second")
    node.command("config", "refresh", str(live))
    assert node.get("/v1/config")["version"] == 1
    node.command("config", "refresh", str(outside))
    assert node.get("/v1/config")["version"] == 2
    assert f"read {outside}\n" in node.run("config", "refresh").stderr
