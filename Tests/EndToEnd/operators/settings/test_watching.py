"""A node takes changed lists, secrets and certificates without a reload, if that is safe."""

from kit.certificates import Certificate
from kit.messages import MESSAGE, STRANGER
from kit.node import toml
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for, write_secret
from operators.settings.settings_rig import route, status, version
from operators.settings.test_inputs import InputsRig


def test_lists(rig: InputsRig) -> None:
    node, path = rig.relay, rig.folder / "blocked"
    path.write_text("*@old.test\n")
    node.settings["access"] = [{"from_file": str(path), "do": "refuse"}]
    node.start()
    path.write_text("*@old.test\n*@one.test\n*@two.test\n*@three.test\n")
    wait_for("a new version", lambda: version(node) == 2)
    rig.blocks("old", "one", "two", "three")
    path.write_text("*@old.test\n*@one.test\n")
    rig.says(node, "files_ignored", "wait for a reload", "only 2 of 4 lines")
    rig.blocks("old", "one", "two", "three")
    node.reload()
    rig.blocks("old", "one")
    rig.check("the end of the note", "files_ignored" not in status(node))


def test_a_new_password_waits_for_its_host(rig: InputsRig) -> None:
    node, path = rig.relay, rig.folder / "password"
    login = {"user": "app", "password_file": write_secret(path, b"old-secret\n")}
    node.settings.update(route(rig.host, tls="encrypt", **login))
    node.start()
    write_secret(path, b"new-secret\n")
    node.settings.update(route(rig.other, tls="encrypt", **login))
    node.path.write_text(toml(node.settings))
    rig.says(node, "files_ignored", str(path), "the settings files have changed too")
    rig.equal("the version", version(node), 1)


def test_an_adopted_password_waits_for_its_host(rig: InputsRig) -> None:
    node, path = rig.relay, rig.folder / "password"
    login = {"user": "app", "password_file": write_secret(path, b"old-secret\n")}
    node.settings.update(route(rig.host, tls="encrypt", **login))
    node.start()
    node.command("config", "adopt", "--yes")
    write_secret(path, b"new-secret\n")
    node.settings.update(route(rig.other, tls="encrypt", **login))
    node.reload("settings not reloaded")
    rig.equal("the version", version(node), 2)


def test_the_newest_valid_certificate_applies(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays

    def renew(node, days_ago: int) -> None:
        certificate = Certificate("relay.test", age_days=days_ago)
        write_secret(node.path.with_name("client.pem"), certificate.pem())

    for node in rig.relays:
        renew(node, 5)
        node.settings["route"].insert(0, {"domains": ["far.test"], "via": "smtps://far.test",
                                          "certificate": "client.pem", "key": "client.pem"})
    rig.start()
    rig.has_source("majority")
    before = a.get("/v1/config")["version"]
    renew(b, 2)
    wait_for("the renewal", lambda: version(a) == before + 1)
    rig.equal("its author", a.get("/v1/config")["by"], "the files of b")
    for days_ago in 3, -1:
        renew(c, days_ago)
        c.reload()
        rig.equal(f"the version after one of {days_ago} days ago", version(c), before + 1)
    rig.check("no difference", "files_ignored" not in status(a))


def test_a_removed_network_ends_an_open_session(rig: InputsRig) -> None:
    node = rig.relay
    node.settings["relay"]["allow"] = [LOOPBACK, STRANGER]
    node.start()
    with Client(node.port, STRANGER) as removed, Client(node.port) as kept:
        for client in removed, kept:
            rig.deliver(client)
        node.settings["relay"]["allow"] = [LOOPBACK]
        node.reload()
        rig.begins(removed.submit(MESSAGE, rig.recipient("far.test")), "MAIL: 421")
        rig.deliver(kept)
