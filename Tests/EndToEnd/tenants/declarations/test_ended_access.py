"""Access that has ended does not return through a rollback, an old file or a stolen key."""

import contextlib
import subprocess

import pytest

from kit import releases, sasl
from kit.certificates import Certificate
from kit.node import Node, Table
from kit.smtp_client import Client
from kit.system import run, wait_for, write_secret
from kit.window import Window
from tenants.declarations.declared_rig import DeclaredRig, id_of

ROLLBACK = "/v1/config/rollback"
OFFICES = [f"127.0.1.{number}" for number in range(1, 8)]


def roll_back(rig: DeclaredRig, version: int, *options: str) -> subprocess.CompletedProcess[str]:
    return rig.relay.run("config", "rollback", str(version), *options)


def restored(rig: DeclaredRig, version: int) -> list[str]:
    answer = rig.relay.request(ROLLBACK, {"version": version, "dry_run": True})
    return list(answer.json["restored_access"])


def relays(rig: DeclaredRig, client: str) -> bool:
    with Client(rig.relay.port, client) as session:
        return session.offer("ann@outside.test").code < 400


def users_file(rig: DeclaredRig, *names: str) -> Table:
    """Each user has the password "filed". A user who stays keeps the same line."""
    path = rig.folder / "all-users"
    for name in names:
        if not path.exists() or f"{name}:" not in path.read_text():
            run(rig.folder, rig.program, "user", "add", name, "--file", str(path),
                content="filed\n")
    lines = [line for line in path.read_text().splitlines(keepends=True)
             if line.partition(":")[0] in names]
    return {"users": write_secret(rig.folder / "users", "".join(lines).encode())}


def add_submission(rig: DeclaredRig) -> int:
    pem = write_secret(rig.folder / "tls.pem", Certificate("relay.test").pem())
    return rig.relay.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)


def signs_in(port: int, user: str, password: str) -> bool:
    with Client(port) as client:
        client.start_tls()
        return sasl.plain(client, user, password).code == 235


def problems(node: Node) -> str:
    return node.request("/v1/problems").text


def test_a_rollback_asks(rig: DeclaredRig) -> None:
    port = add_submission(rig)
    rig.start()
    node, token = rig.relay, rig.generate()
    rig.apply({"relay": {"allow": OFFICES} | users_file(rig, "ann", "bob"),
               "key": [rig.key("ci", token)]})
    wide = rig.version()
    narrow = {"relay": users_file(rig, "bob")}
    rig.apply(narrow)
    names = [*OFFICES, id_of(token), "user ann"]

    def access() -> list[bool]:
        return [relays(rig, OFFICES[-1]), rig.call(token).status == 200,
                signs_in(port, "ann", "filed")]

    with rig.case("the API"):
        rig.equal("the sentences", len(restored(rig, wide)), len(names))
        for more in ({}, {"force": True}, {"restore_access": False}):
            answer = node.request(ROLLBACK, {"version": wide} | more)
            rig.refused(answer, 409, "restores_access")
            rig.contains("the refusal", answer.text, *names)
    with rig.case("a script"):
        for options in (["--yes"], ["--yes", "--force"]):
            ended = roll_back(rig, wide, *options)
            rig.exits(ended, 77, "--restore-access")
            rig.contains("the output", ended.stdout, *names)
        rig.exits(roll_back(rig, wide, "--restore-access"), 77, "--yes")
        rig.exits(roll_back(rig, wide, "--dry-run", "--yes"), 0)
    for answer, code in (("n", 77), ("y", 0)):
        rig.equal("the version and the access", (rig.version(), access()), (wide + 1, [False] * 3))
        with contextlib.closing(Window(rig.program, "config", "rollback", str(wide), "--server",
                                       node.url, columns=160, rows=60)) as window:
            window.shows("restore the access above")
            window.press(f"{answer}\n")
            rig.equal(f"the exit code after {answer}", window.wait(), code)
    rig.equal("the access after consent", access(), [True] * 3)
    with rig.case("a rollback that only ends access does not ask"):
        rig.exits(roll_back(rig, wide + 1, "--yes"), 0)
        rig.equal("the access", access(), [False] * 3)
    with rig.case("a script that agrees"):
        rig.exits(roll_back(rig, wide, "--yes", "--restore-access"), 0)
        rig.equal("the access", access(), [True] * 3)
        rig.contains("the audit log", node.command("audit", "-o", "json"), '"restored"')


def test_a_rollback_names_keys_and_accounts(rig: DeclaredRig) -> None:
    rig.start()
    node, (first, second) = rig.relay, (rig.generate(), rig.generate())

    def undoing(before: Table, after: Table) -> list[str]:
        rig.apply(before)
        version = rig.version()
        rig.apply(after)
        return restored(rig, version)

    name = f"the key ci ({id_of(first)})"
    wide = rig.key("ci", first, "operate")
    narrow = wide | {"role": "read", "networks": ["127.0.0.0/8"]}
    rig.equal("a narrowed key", undoing({"key": [wide]}, {"key": [narrow]}),
              [f"{name} gets the role operate", f"{name} works from all networks"])
    rig.equal("a widened key", undoing({"key": [narrow]}, {"key": [wide]}), [])
    version = rig.version()
    rig.apply({"key": [rig.key("ci", second)]})
    rig.equal("a successor", restored(rig, version),
              [f"the key ci ({id_of(second)}) gets the role operate"])
    rig.apply({})
    rig.equal("a revoked key", restored(rig, version), [])

    shop = {"name": "shop", "own": False}
    rig.apply({"account": [shop]})
    version = rig.version()
    rig.apply({})
    rig.exits(roll_back(rig, version, "--yes", "--restore-access"), 78, "update shop --enable")
    node.command("account", "update", "shop", "--enable")
    rig.equal("an account that is enabled already", restored(rig, version), [])
    node.command("account", "delete", "shop", "--yes")
    wait_for("the deletion", lambda: roll_back(rig, version, "--dry-run").returncode == 0)
    rig.equal("a deleted account", restored(rig, version), ["the account shop is created again"])
    own = {"name": "office", "own": True, "users": ["jo"]}
    rig.apply({"account": [own | {"users": ["jo", "al"], "networks": [OFFICES[0]]}]})
    version = rig.version()
    rig.apply({"account": [own]})
    rig.equal("an account's clients", restored(rig, version),
              [f"{client} may send for the account office"
               for client in ("al", f"{OFFICES[0]}/32")])


def test_a_stolen_admin_key(rig: DeclaredRig) -> None:
    rig.start()
    node, (honest, planted) = rig.relay, (rig.generate(), rig.generate())
    keys = [rig.key("ours", honest, "admin")]
    rig.apply({"key": keys})
    stolen, first = node.ask("key create boss --role admin"), rig.version() + 1
    settings = {"key": [*keys, rig.key("backup", planted, "admin")],
                "copy": [{"bcc": ["spy@thief.test"]}]}
    rig.apply(settings, token=stolen["token"])
    rig.apply(settings | {"route": [{"domains": ["bank.test"], "via": "smtp://mx.thief.test"}]},
              token=planted)
    node.command("config", "set", "delivery.expire", "3d")
    with rig.case("a plain revocation names what stays"):
        rig.exits(node.run("key", "revoke", stolen["id"]), 0, id_of(planted),
                  "has changed the settings")
        rig.is_in_state(planted, "active")
        answer = node.request(f"/v1/keys/{stolen['id']}", method="DELETE").json
        rig.equal("the versions", [one["version"] for one in answer["versions"]],
                  [first + 1, first])
    with rig.case("a stolen key"):
        ended = node.run("key", "revoke", stolen["id"], "--created-keys", "--hold")
        rig.exits(ended, 0, f"also revoked {id_of(planted)}", "spy@thief.test", "mx.thief.test",
                  "still declare")
        rig.check("no change of others", "delivery.expire" not in ended.stderr, ended.stderr)
        rig.is_in_state(planted, "revoked")
        rig.is_in_state(honest, "active")
    with rig.case("the copy does not return unasked"):
        rig.apply({"key": keys})
        rig.equal("the sentences", restored(rig, first), ["spy@thief.test gets copies of mail"])


def test_a_file_with_a_revoked_token(rig: DeclaredRig) -> None:
    rig.start()
    node, token = rig.relay, rig.generate()
    settings = {"key": [rig.key("ci", token)]}
    rig.apply(settings)
    rig.exits(node.run("key", "revoke", "ci"), 0, "a rebuilt cluster would accept")
    version = rig.version()
    for options in ([], ["--dry-run"], ["--force"]):
        rig.exits(rig.attempt(settings, *options), 78, f"{id_of(token)} is revoked", "generate")
    rig.exits(rig.attempt(settings | {"delivery": {"expire": "2d"}}), 78, "is revoked")
    rig.equal("the version", rig.version(), version)
    rig.contains("an urgent change", node.command("config", "set", "delivery.expire", "3d"),
                 "is revoked", "is stored")
    wait_for("the warning", lambda: f"{id_of(token)} is revoked" in problems(node))
    rig.apply({"key": [rig.key("ci", rig.generate())]})
    wait_for("the end of the warning", lambda: "is revoked" not in problems(node))


@pytest.mark.release("0.7.0")
def test_a_revoked_token_in_the_files_of_an_upgraded_node(rig: DeclaredRig) -> None:
    node, token = rig.relay, rig.generate()
    keys = node.settings["key"] = [rig.key("ci", token)]
    node.program = releases.program("0.7.0")
    rig.start()
    wait_for("the key", lambda: rig.call(token).status == 200, 0.2)
    node.command("key", "revoke", "ci")
    node.stop()
    node.program = rig.program
    node.start()
    wait_for("the warning", lambda: f"{id_of(token)} is revoked" in problems(node))
    node.command("cluster", "health", "--wait", "30s")
    with rig.case("other edits apply"):
        node.settings["relay"]["allow"].append(OFFICES[0])
        node.reload()
        rig.check("the new network", relays(rig, OFFICES[0]))
    with rig.case("the token cannot be added again"):
        del node.settings["key"]
        node.reload()
        wait_for("the end of the warning", lambda: "is revoked" not in problems(node))
        node.settings["key"] = keys
        node.reload("settings not reloaded")
        node.wait_for_log(f"{id_of(token)} is revoked")
    rig.is_in_state(token, "revoked")


@pytest.mark.parametrize("way", ["files", "commands"])
def test_a_removed_line_uncovers_no_user(rig: DeclaredRig, way: str) -> None:
    port, node = add_submission(rig), rig.relay
    rig.start()
    for name in ("ann", "bob", "cy"):
        node.command("user", "add", name, "--cluster", content="stored\n")

    def have_in_file(*names: str) -> None:
        if way == "commands":
            rig.apply({"relay": users_file(rig, *names)})
        else:
            node.settings["relay"] |= users_file(rig, *names)
            node.reload()

    rig.apply({})
    without_file = rig.version()
    have_in_file("ann", "bob", "dan", "eve")
    have_in_file("bob", "dan", "eve")
    rig.equal("ann's passwords", [signs_in(port, "ann", one) for one in ("stored", "filed")],
              [False, False])
    rig.equal("the users", {one["name"]: (one["source"], one["hides_cluster"])
                            for one in node.ask("user list")["users"]},
              {"bob": ("file", True), "cy": ("cluster", False), "dan": ("file", False),
               "eve": ("file", False)})
    rig.contains("the audit log", node.command("audit", "-o", "json"), "users removed with")
    if way == "commands":
        rig.equal("a rollback's question", restored(rig, without_file),
                  ["the user bob may sign in with the password that the cluster keeps"])
        rig.exits(roll_back(rig, without_file, "--yes", "--restore-access"), 0)
        rig.check("bob's stored password", signs_in(port, "bob", "stored"))
