"""A table changes whole or not at all, and outlives its source, a node, and the cluster."""

import os
import shutil

from kit.system import run, wait_for
from smtp.lookup.lookup_rig import UNKNOWN, LookupRig

USERS = "".join(f"u{number}@ours.test box {number}\n" for number in range(10))


def test_commands(rig: LookupRig) -> None:
    node = rig.relay
    rig.start()
    path = rig.folder / "users"
    path.write_bytes(USERS.replace("\n", " \r\n").encode("utf-16"))
    rig.equal("the rows", node.ask(f"table load users {path}")["added"], 10)
    rig.check("no change",
              "unchanged" in node.command("table", "load", "users", "-", content=USERS))
    for text, words in {"": "empty", USERS[:-3]: "newline", USERS[:76]: "6 of the table's 10",
                        "a@ours.test|x\n": "psql", "dn: uid=a\n": "LDIF",
                        USERS + "/(/ x\n": "line 11"}.items():
        ended = node.run("table", "load", "users", "-", content=text)
        rig.check(f"65 and {words!r}", ended.returncode == 65 and words in ended.stderr, ended)
    rig.equal("a value", node.command("table", "lookup", "users", "U9+x@ours.test"), "box 9\n")
    rig.equal("no row", node.call("table lookup users x@ours.test").returncode, 66)
    rig.equal("a table in use", node.call("table remove users --yes").returncode, 65)
    for text in ("a 1", "b 2\nc 3", "c 3\n", "".join(f"{number}\n" for number in range(101))):
        node.command("table", "load", "spare", "-", content=text)
    other = "".join(f"other{number}\n" for number in range(101))
    rig.equal("other keys", node.run("table", "load", "spare", "-", content=other).returncode, 65)
    node.command("table", "remove", "spare", "--yes")
    rig.refused(node.request("/v1/config/apply", {"text": '[[alias]]\ntable = "spare"\n'}),
                422, "table load spare")
    # This table takes several records of the backup.
    rig.load("wide", "".join(f"key{number} {'x' * 5000}\n" for number in range(500)))
    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.stop()
    shutil.rmtree(node.data)
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    tables = [(one["name"], one["loaded"], one["rows"]) for one in node.ask("table list")["tables"]]
    rig.equal("the restored tables", tables,
              [("domains", False, 0), ("users", True, 10), ("wide", True, 500)])


def test_watched_file(rig: LookupRig) -> None:
    rig.cluster()
    for node in rig.relays:
        node.settings["table"] = [{"name": "users", "file": f"{rig.folder}/users.{node.name}"}]
    path = rig.folder / "users.a"
    path.write_text(USERS)
    rig.start()
    rig.load("domains", "ours.test\n")
    rig.comes_to_answer("u9@ours.test", "250")
    with rig.case("a writer pauses after most rows"), path.open("w") as file:
        file.write(USERS[:-19])
        file.flush()
        wait_for("the problem", lambda: rig.warns("table_file", "still being written"))
        rig.answers("u9@ours.test", "250")
        file.write(USERS[-19:] + "new@ours.test\n")
    rig.comes_to_answer("new@ours.test", "250")
    with rig.case("the file loses most rows"):
        path.write_text("new@ours.test\n")
        wait_for("the problem", lambda: rig.warns("table_file", "10 of the table's 11"))
        rig.answers("u9@ours.test", "250")
        rig.load("users", path.read_text())
        rig.answers("u9@ours.test", UNKNOWN)
        wait_for("its end", lambda: not rig.warns("table_file"))
    with rig.case("the file's node dies, and another starts with an old copy"):
        rig.relay.kill()
        other = rig.relays[1]
        other.kill()
        old = rig.folder / "users.b"
        old.write_text("new@ours.test\nformer@ours.test\n")
        os.utime(old, (1, 1))
        other.settings["table"].append({"name": "later", "file": str(old)})
        other.start()
        wait_for("a look at both files",
                 lambda: other.call("table lookup later new@ours.test").returncode == 0)
        rig.answers("former@ours.test", UNKNOWN)
        rig.receive("new@ours.test")
        rig.arrived("new@ours.test")


def test_odd_rows(rig: LookupRig) -> None:
    node = rig.relay
    node.settings["alias"] = [{"table": "virtual"}]
    rig.start()
    for key in "/a@ours.test", "/.*/@ours.test", "!/a@ours.test", "a|b@ours.test":
        rig.load("users", f"{key} box/1\n{USERS}")
        rig.equal(key, node.command("table", "lookup", "users", key), "box/1\n")
        rig.equal("no row", node.call("table lookup users x@ours.test").returncode, 66)
    for table, rows in {
            "users": ["a@b.test;OK", "<a@b.test>", "smtp:a@b.test", "a@b.test,", "A <a@b.test>"],
            "virtual": ["a@b.test NULL", "c@b.test " + "x@b.test, " * 7000]}.items():
        text = "\n".join(["z@b.test y@b.test", *rows, ""])
        ended = node.run("table", "load", table, "-", "--force", content=text)
        rig.equal("the exit code", ended.returncode, 10)
        for line in range(2, len(rows) + 2):
            rig.check("a warning", f"warning: line {line}:" in ended.stdout + ended.stderr, ended)


def test_a_request_cannot_name_a_file(rig: LookupRig) -> None:
    rig.start()
    text = f'[[table]]\nname = "loot"\nfile = "{rig.relay.path}"\n'
    rig.refused(rig.relay.request("/v1/config/apply", {"text": text}), 422, "one machine")
