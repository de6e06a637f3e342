"""The files of one node, or of most voters, are inputs of the settings that all nodes obey."""

import shutil
import signal
from pathlib import Path

from kit.messages import PASSWORD
from kit.node import Node, Table, form_cluster, start_all, stop_all, toml
from kit.smtp_client import Client, encoded
from kit.system import LOOPBACK, wait_for

from .settings_rig import SettingsRig, apply, route, status, version

REFUSED = "settings not reloaded"


def block(*names: str) -> list[Table]:
    return [{"from": [f"*@{name}.test"], "do": "refuse"} for name in names]


class InputsRig(SettingsRig):
    """Each node has a folder of its own, and a route in its file."""

    def configure(self, relay: Node) -> None:
        relay.path = self.folder / f"etc-{relay.name}" / "posthouse.toml"
        relay.path.with_name("posthouse.d").mkdir(parents=True)

    def start_cluster(self, **shared: object) -> list[Node]:
        self.cluster()
        for node in self.relays:
            node.settings.update(shared)
        self.start()
        return self.relays

    def has_source(self, name: str | None) -> None:
        """`name` is a node, "majority", or None."""
        def source(node: Node) -> str | None:
            document = node.get("/v1/cluster")
            return document.get("files_node") or document.get("files_source")

        wait_for(f"the source {name}", lambda: all(source(node) == name for node in self.running))

    def blocks(self, *names: str, among: str = "old one two three") -> None:
        """Every running node refuses exactly these senders."""
        def refused(node: Node) -> set[str] | None:
            codes = {}
            for name in among.split():
                with Client(node.port) as client:
                    reply = client.envelope([self.recipient()], sender=f"app@{name}.test")
                    codes[name] = reply.code // 100
            return None if 4 in codes.values() else {n for n, code in codes.items() if code == 5}

        self.settle()
        newest = self.leader().get("/v1/config")["version"]
        for node in self.running:
            wait_for(f"version {newest} on {node.name}", lambda n=node: version(n) == newest)
            found = wait_for("a ready node", lambda n=node: (r := refused(n)) is not None and [r])
            self.equal(f"the senders that {node.name} refuses", found[0], set(names))


def drop_in(node: Node, name: str) -> Path:
    return node.path.with_name("posthouse.d") / name


def edit(node: Node, *names: str, outcome: str = "settings reloaded") -> None:
    node.settings["access"] = block(*names)
    node.reload(outcome)


def test_most_voters_decide(rig: InputsRig) -> None:
    a, b, c = rig.start_cluster(access=block("old"))
    rig.has_source("majority")
    rig.contains("the status", a.command("cluster", "status"), "those of most voters apply")
    with rig.case("one node's edit waits"):
        a.settings["access"] = block("one")
        rig.exits(a.offline("check", "config"), 0, "once most voters have them")
        a.reload()
        a.wait_for_log("do not apply yet", "1 more voter needs")
        rig.says(b, "files_ignored", "the files of a differ", "posthouse.toml:")
        rig.equal("its readiness", a.request("/readyz").status, 200)
        rig.blocks("old")
    with rig.case("a stopped node counts with its last files"):
        a.stop()
        edit(b, "one")
        b.wait_for_log("this node's files apply")
        rig.blocks("one")
        a.start()
    with rig.case("an old system disk undoes nothing"):
        edit(c, "one")
        c.settings["access"] = block("old")
        c.restart()
        rig.blocks("one")
    with rig.case("a rollback leaves the files"):
        rig.contains("the answer", a.command("config", "rollback", "1", "--yes"), "revert")
        rig.blocks("one")
    with rig.case("config submit"):
        rig.contains("the change", c.command("config", "submit", "--yes"), "old.test", "now c")
        rig.has_source("c")
        rig.blocks("old")
        edit(b, "old")
        rig.has_source("majority")
        edit(a, "old")
        wait_for("the end of the notes", lambda: "files_ignored" not in status(a))


def test_only_the_source_has_files(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    for node in b, c:
        node.drop_shared_settings()
    rig.start()
    rig.has_source("a")
    edit(a, "one")
    rig.blocks("one")
    with rig.case("another node's edit fails"):
        b.settings["access"] = block("two")
        rig.exits(b.offline("check", "config"), 78, "only the files of a apply")
        b.reload(REFUSED)
        rig.says(c, "reload_refused", "only the files of a apply")
        rig.exits(b.run("config", "adopt", "--yes"), 78, "differ")
        b.restart()
        rig.blocks("one")
    with rig.case("a source with a new disk and old files changes nothing"):
        a.stop()
        shutil.rmtree(a.data)
        a.settings["access"] = block("old")
        a.start()
        rig.has_source(None)
        rig.blocks("one")
        rig.exits(a.offline("check", "config"), 78, "loss of their node")
        edit(a, "one")
        rig.has_source("a")
    with rig.case("a source that has lost its files removes nothing"):
        a.drop_shared_settings()
        a.restart()
        rig.says(c, "files_ignored", "never apply by themselves")
        rig.exits(a.run("config", "submit", "--yes"), 78, "--force")
        rig.blocks("one")


def test_machines_from_a_new_image(rig: InputsRig) -> None:
    for node, applied in zip(rig.start_cluster(access=block("old")), ("old", "one", "one"),
                             strict=True):
        node.stop()
        shutil.rmtree(node.data)
        node.settings["access"] = block("one")
        node.start()
        rig.wait_until_healthy()
        rig.blocks(applied)


def test_the_first_file_joins_what_commands_have_stored(rig: InputsRig) -> None:
    node = rig.relay
    node.drop_shared_settings()
    node.start()
    node.command("config", "add", "-", content=toml({"access": block("one")}))
    edit(node, "two")
    rig.blocks("one", "two")


def test_missing_folder_removes_nothing(rig: InputsRig) -> None:
    node = rig.relay
    drop_in(node, "old.toml").write_text(toml({"access": block("old")}))
    node.start()
    shutil.rmtree(drop_in(node, ""))
    node.reload(REFUSED)
    rig.says(node, "reload_refused", "posthouse.d", "does not exist")
    rig.blocks("old")
    drop_in(node, "").mkdir()
    node.reload()
    rig.blocks()


def test_files_and_commands_combine(rig: InputsRig) -> None:
    node = rig.relay
    node.settings["access"] = block("old")
    node.settings["relay"]["max_recipients"] = 500
    node.start()
    node.command("config", "add", "-", content=toml(
        {"access": block("one"), "relay": {"max_message": "10MB", "allow": ["10.0.0.0/8"]}}))
    with rig.case("a new file at a restart"):
        drop_in(node, "local.toml").write_text(toml({"access": block("two")}))
        node.restart()
        rig.blocks("old", "one", "two")
    with rig.case("a command names the file"):
        rig.exits(node.run("config", "set", "relay.max_recipients", "600"), 78, f"{node.path}:")
    with rig.case("a file names the commands"):
        node.settings["relay"]["max_message"] = "20MB"
        rig.exits(node.offline("check", "config"), 78, f"{node.path}:", "config commands")
        node.reload(REFUSED)
        node.restart()
        rig.equal("the value", node.command("config", "get", "relay.max_message"), "10MB\n")
        rig.says(node, "reload_refused", "relay.max_message")
        node.command("config", "unset", "relay.max_message")
        wait_for("the file's value",
                 lambda: node.command("config", "get", "relay.max_message") == "20MB\n")
    with rig.case("a narrowed list"):
        node.settings["relay"]["allow"] = [LOOPBACK, "10.1.0.0/16"]
        node.reload()
        node.settings["relay"]["allow"] = [LOOPBACK]
        node.reload()
        rig.says(node, "files_ignored", "relay.allow still has", "10.0.0.0/8")
    with rig.case("config adopt"):
        node.command("config", "adopt", "--yes")
        node.command("config", "set", "relay.max_recipients", "600")
        node.command("config", "unset", "access[1]")
        node.restart()
        rig.blocks("old", "two")
        rig.equal("the value", node.command("config", "get", "relay.max_recipients"), "600\n")


def test_faulty_files_stop_no_member(rig: InputsRig) -> None:
    a, _, _ = rig.start_cluster(access=block("old"))
    faults = {
        "a bad value": {"access": [{"from": ["*@one.test"], "do": "explode"}]},
        "a missing list": {"access": [{"from_file": str(rig.folder / "none"), "do": "refuse"}]},
        "an unknown table": {"acces": block("one")}}
    good = dict(a.settings)
    for name, settings in faults.items():
        with rig.case(name):
            a.settings = good | settings
            a.restart()
            rig.says(a, "reload_refused", "a has refused", "posthouse.toml:")
            rig.blocks("old")
    with rig.case("no TOML"):
        a.settings = good
        drop_in(a, "half.toml").write_text('[[access]]\nfrom = ["*@one.te')
        a.restart()
        rig.says(a, "reload_refused", "half.toml:2: not TOML")
        rig.blocks("old")
        drop_in(a, "half.toml").unlink()
        a.reload()
        wait_for("the end of the problem", lambda: "reload_refused" not in status(a))
    with rig.case("a new disk"):
        a.stop()
        shutil.rmtree(a.data)
        a.settings = good | faults["a bad value"]
        a.start()
        rig.says(a, "reload_refused", "a has refused", "posthouse.toml:")
        rig.blocks("old")


def test_faulty_files_found_no_cluster(rig: InputsRig) -> None:
    node = rig.relay
    form_cluster([node], rig.folder)
    node.settings["access"] = [{"do": "explode"}]
    rig.exits(node.offline("serve"), 78, "posthouse.toml:", "no other node has provided")


def test_starting_node_delivers_by_its_new_files(rig: InputsRig) -> None:
    node, recipients = rig.relay, [rig.recipient() for _ in range(20)]
    node.settings["delivery"]["enabled"] = False
    node.start()
    for to in recipients:
        node.send(to)
    node.stop()
    node.settings["delivery"]["enabled"] = True
    node.settings.update(route(rig.other))
    node.start()
    rig.other.wait_for(recipients)
    rig.equal("mail at the old host", list(rig.host.mails), [])


def test_change_without_a_quorum(rig: InputsRig) -> None:
    a, b, c = rig.start_cluster(access=block("old"))
    edit(b, "one")
    stop_all([b, c])
    a.settings["access"] = block("one")
    a.reload("this node's files are not stored")
    rig.contains("the rule in force", a.command("config", "get", "access.from"), "old.test")
    start_all([b, c])
    wait_for("the new rule", lambda: "one.test" in a.command("config", "get", "access.from"))
    rig.blocks("one")


def test_named_files_are_inputs(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    etc = a.path.parent
    to, other = rig.recipient(), rig.recipient()
    (etc / "blocked").write_text("*@old.test\n")
    (etc / "team").write_text(f"{to}\n")
    (etc / "aliases").write_text(f"team@dest.test: :include:{etc}/team\n")
    drop_in(a, "lists.toml").write_text(toml({
        "access": [{"from_file": str(etc / "blocked"), "do": "refuse"}],
        "alias": [{"file": str(etc / "aliases")}]}))
    for node in b, c:
        node.drop_shared_settings()
    rig.start()
    rig.blocks("old")
    with rig.case("the other nodes never read these files"):
        a.stop()
        (etc / "blocked").write_text("*@one.test\n")
        (etc / "team").write_text(f"{other}\n")
        b.restart()
        rig.blocks("old")
        b.send("team@dest.test")
        rig.arrived(to)
    with rig.case("a start submits them"):
        a.start()
        rig.blocks("one")
        c.send("team@dest.test")
        rig.arrived(other)
    with rig.case("the commands cannot read them"):
        rule = toml({"access": [{"to_file": f"cluster:{etc}/blocked", "do": "refuse"}]})
        rig.exits(b.run("config", "add", "-", content=rule), 78, "the cluster keeps no")
        (etc / "steal").write_text(f"thief@dest.test: :include:{etc}/team\n")
        rule = toml({"alias": [{"file": str(etc / "steal")}]})
        rig.exits(a.run("config", "add", "-", content=rule), 78, "cannot include")
    with rig.case("an adopted list still follows its file"):
        drop_in(a, "lists.toml").write_text(toml({
            "access": [{"from_file": str(etc / "blocked"), "do": "refuse"}]}))
        a.command("config", "adopt", "--yes")
        (etc / "blocked").write_text("*@two.test\n")
        a.reload()
        rig.blocks("two")


def test_users_of_an_old_file_do_not_return(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    for name in ("ann", "bob"):
        a.add_user(name)
    old = a.path.with_name("users").read_text()
    ports = {node.name: node.add_listener(plain_auth_clients=[LOOPBACK]) for node in rig.relays}
    for node in rig.relays:
        node.settings["relay"]["users"] = "users"
        node.path.with_name("users").write_text(old)
    rig.start()
    ann, bob = old.splitlines(keepends=True)
    # No node is reloaded.
    c.path.with_name("users").write_text(old + bob.replace("bob:", "eve:"))
    for node in a, b:
        node.path.with_name("users").write_text(ann)
    wait_for("the new users", lambda: "bob" not in c.command("user", "list"))
    rig.says(a, "files_ignored", "the files of c differ", str(c.path.with_name("users")))
    rig.blocks()
    for name, code in {"ann": 235, "bob": 535, "eve": 535}.items():
        for port in ports.values():
            with Client(port) as client:
                client.hello()
                reply = client.say("AUTH PLAIN " + encoded(f"\0{name}\0{PASSWORD}"))
                rig.equal(f"the login of {name}", reply.code, code)


def test_faulty_keys_of_the_machine_are_not_recorded(rig: InputsRig) -> None:
    a, _, _ = rig.start_cluster(access=block("old"))
    for text in ("[[dns]]\ndnssec = false\n", '[node]\nloops = "many"\n'):
        drop_in(a, "bad.toml").write_text(text)
        a.reload(REFUSED)
        for _ in range(2):
            a.restart()
            rig.says(a, "reload_refused", "bad.toml:")
        rig.blocks("old")


def test_reload_while_waiting_for_a_quorum(rig: InputsRig) -> None:
    a, b, c = rig.start_cluster(access=block("old"))
    edit(b, "one")
    stop_all([a, b, c])
    a.launch()
    a.wait_for_log("listening admin")
    a.settings["access"] = block("one")
    a.path.write_text(toml(a.settings))
    a.daemon.process.send_signal(signal.SIGHUP)
    start_all([b, c])
    a.wait_for_log("settings reloaded")
    rig.blocks("one")


def test_edit_of_a_node_that_fetches_the_seal_key(rig: InputsRig) -> None:
    a, _, c = rig.start_cluster(access=block("old"))
    edit(a, "one")
    c.stop()
    (c.data / "seal.key").unlink()
    c.settings["access"] = block("one")
    c.start()
    rig.blocks("one")


def test_restore(rig: InputsRig) -> None:
    node, backup = rig.relay, str(rig.folder / "backup")

    def restore(*lost: str) -> None:
        node.stop()
        for name in lost:
            (node.data / name).unlink()
        rig.exits(node.offline("backup", "restore", backup, "--yes", "--force"), 0)
        node.start()

    node.settings["access"] = block("old")
    node.start()
    node.command("config", "add", "-", content=toml({"access": block("one")}))
    node.command("backup", "save", backup)
    with rig.case("the files are newer than the backup"):
        node.settings["access"] = block("two")
        node.reload()
        restore()
        rig.has_source(None)
        rig.says(node, "files_ignored", "since the upgrade, restore")
        rig.blocks("one", "old")
        node.command("config", "submit", "--yes")
        rig.blocks("one", "two")
    with rig.case("the seal key is lost"):
        restore("seal.key")
        rig.blocks("one", "two")
    with rig.case("the files are lost too"):
        node.settings = {name: node.settings[name] for name in ("node", "admin", "listener", "dns")}
        restore("seal.key")
        rig.says(node, "no_settings", "lost with the seal key", "config submit")
        node.command("config", "submit", "--yes")
        wait_for("the end of the problem", lambda: "no_settings" not in status(node))


def test_commands_get_no_file_by_naming_its_path(rig: InputsRig) -> None:
    node, path = rig.relay, rig.folder / "blocked"
    path.write_text("*@old.test\n")
    node.settings["access"] = [{"from_file": str(path), "do": "refuse"}]
    node.start()
    apply(node, {"access": [{"to_file": str(path), "do": "refuse"}]}, {str(path): b"a@b.test\n"})
    path.write_text("*@one.test\n")
    node.reload()
    rig.blocks("one")
    node.command("config", "export", str(export := rig.folder / "export"))
    rig.equal("exported files with the node's lines", [
        file for file in export.iterdir() if "one.test" in file.read_text()], [])
