"""`config refresh` stores new copies of files, and keeps what a colleague has changed."""

import tomllib

from cryptography.hazmat.primitives.serialization import Encoding

from kit.certificates import Certificate
from kit.node import toml
from kit.smtp_client import Client, encoded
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
    assert refresh(str(live)) == (0, 3)
    write_secret(live / "tls.pem", b"half written")
    assert refresh(str(live)) == (78, 3)
    write_secret(live / "tls.pem", (renewed := Certificate("relay.test")).pem())
    assert refresh(str(live)) == (0, 4)
    assert refresh() == (64, 4)
    (live / "tls.pem").unlink()
    assert refresh("--dir", str(rig.folder)) == (0, 5)
    assert refresh("--dir", str(live)) == (66, 5)
    with Client(port) as client:
        client.start_tls()
        assert client.tls.getpeercert(True) == renewed.signed.public_bytes(Encoding.DER)


def store_as_colleague(node, settings, files):
    """From another machine, whose files are not ours."""
    answer = node.request("/v1/config/apply", {"text": toml(settings), "files": [
        {"name": str(name), "content": encoded(content)} for name, content in files.items()]})
    assert answer.status == 200, answer.text


def refreshed(node, *words):
    """The exit code, and the newest version."""
    code = node.run("config", "refresh", *map(str, words)).returncode
    return code, node.get("/v1/config")["version"]


def test_reads_only_what_its_user_has_chosen(rig: StartRig):
    node = rig.relay
    [route] = node.settings.pop("route")
    rig.start()
    (live := rig.folder / "live").mkdir()
    private, outside, inside = live / "private", live / ".." / "other.pem", live / "ca.pem"
    theirs, ours = (Certificate("relay.test").pem() for _ in range(2))
    route |= {"user": "me", "password_file": str(private), "tls": "encrypt",
              "certificate": str(outside), "key": str(outside)}
    store_as_colleague(node, {"route": [route]}, {private: "theirs", outside: theirs})
    write_secret(private, b"ours")
    write_secret(outside, ours)
    not_agreed = node.run("config", "apply", "-", content=toml({"route": [route]}))
    assert not_agreed.returncode == 77
    assert refreshed(node) == refreshed(node, live) == (77, 2)

    # The same content at a new path is a change.
    route |= {"certificate": str(inside), "key": str(inside)}
    store_as_colleague(node, {"route": [route]}, {private: "theirs", inside: theirs})
    write_secret(inside, ours)
    assert refreshed(node, live) == (77, 4)
    assert refreshed(node, private) == (0, 5)
    write_secret(private, b"ours, renewed")
    assert refreshed(node) == (0, 6)


def test_leaves_lists_and_a_colleagues_secret(rig: StartRig):
    node, password, aliases = rig.relay, rig.folder / "password", rig.folder / "aliases"
    node.settings["route"][0] |= {"user": "me", "password_file": write_secret(password, b"first")}
    node.settings["alias"] = [{"file": write_secret(aliases, b"root: ann@far.test\n")}]
    rig.start()
    node.command("config", "adopt", "--yes")
    write_secret(aliases, b"root: bob@far.test\n")
    assert refreshed(node) == refreshed(node, rig.folder) == (0, 2)
    assert refreshed(node, aliases) == (0, 3)
    store_as_colleague(node, tomllib.loads(node.get("/v1/config")["text"]), {password: "second"})
    assert "is the copy of version 3" in node.command("config", "refresh")
    assert refreshed(node, password) == (0, 4)
    assert refreshed(node, "--force") == (0, 5)
