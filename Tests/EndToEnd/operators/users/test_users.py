"""Users in the cluster: changes, sessions that are signed in, outages, and files."""

import contextlib
import itertools
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from urllib.parse import quote

import pytest

from kit import sasl
from kit.certificates import Certificate
from kit.http_client import Answer
from kit.messages import MESSAGE, SENDER
from kit.node import Node, toml
from kit.rig import Rig
from kit.smtp_client import Client, stuffed
from kit.system import LOOPBACK, PATIENCE_SECONDS, need, run, wait_for, write_secret

MECHANISMS = (sasl.plain, sasl.login, sasl.scram)
UNCONFIRMED = "has not confirmed"
# Not in relay.allow. Each session has its own, so that no limit on guessing is reached.
ADDRESSES = (f"127.1.{number // 250}.{number % 250 + 1}" for number in itertools.count())


def start(rig: Rig, is_cluster: bool = True) -> list[Node]:
    """The last listener of each node is for submission."""
    if is_cluster:
        rig.cluster()
    pem = write_secret(rig.folder / "tls.pem", Certificate("relay.test").pem())
    for node in rig.relays:
        node.add_listener(mode="submission", tls="starttls", certificate=pem, key=pem)
    rig.start()
    return rig.relays


def port(node: Node) -> int:
    return int(node.settings["listener"][-1]["address"].rpartition(":")[2])


def connect(node: Node) -> Client:
    def attempt() -> Client | None:
        client = Client(port(node), next(ADDRESSES))
        return client if client.greeting.code == 220 else client.close()

    client = wait_for(f"a greeting of {node.name}", attempt)
    client.start_tls()
    return client


def code(node: Node, user: str, password: str, mechanism: sasl.Mechanism = sasl.plain) -> int:
    with connect(node) as client:
        return mechanism(client, user, password).code


def codes(rig: Rig, user: str, password: str) -> list[int]:
    return [code(node, user, password) for node in rig.running]


def offered(node: Node) -> set[str]:
    with connect(node) as client:
        return client.mechanisms


def add(node: Node, user: str, password: str, *options: str) -> str:
    """What the command says. It is repeated during an election."""
    def attempt() -> str | None:
        ended = node.run("user", "add", user, "--cluster", *options, content=f"{password}\n")
        return ended.stderr if ended.returncode not in (11, 75) else None

    return wait_for(f"user add {user}", attempt)


def sources(node: Node) -> dict[str, str]:
    return {user["name"]: user["source"] for user in node.ask("user list")["users"]}


def add_everywhere(node: Node, user: str, password: str, *options: str) -> str:
    """Repeats the change until all nodes confirm it, for which each has only one second.

    Returns what the first command says, without its warnings about such nodes.
    """
    said = add(node, user, password, *options)
    if UNCONFIRMED in said:
        wait_for("every node's confirmation",
                 lambda: UNCONFIRMED not in add(node, user, password, *options))
    return "".join(line for line in said.splitlines(keepends=True) if UNCONFIRMED not in line)


def add_to_file(node: Node, user: str, password: str, *options: str) -> None:
    path = node.settings["relay"]["users"] = str(node.path.with_suffix(".users"))
    run(node.path.parent, node.program, "user", "add", user, "--file", path, *options,
        content=f"{password}\n")


def test_changes(rig: Rig) -> None:
    need({"swaks": "swaks"})
    a, b, c = start(rig)

    def remove(user: str) -> None:
        """A node that confirms a later change has applied the removal too."""
        if UNCONFIRMED in b.command("user", "remove", user, "--cluster", "-o", "json"):
            add_everywhere(b, "other", "same")

    rig.equal("without users, the mechanisms", offered(b), set())
    with rig.case("a new user works on all nodes when the command ends"):
        rig.equal("the message", add_everywhere(c, "app", "first"), "added app\n")
        for node, mechanism in itertools.product(rig.relays, MECHANISMS):
            rig.equal(f"on {node.name}", code(node, "app", "first", mechanism), 235)
        for mechanism in MECHANISMS:
            rig.equal("a wrong password", code(b, "app", "wrong", mechanism), 535)
            rig.equal("an unknown user", code(b, "nobody", "first", mechanism), 535)
    with rig.case("an account names the user"):
        a.command("config", "add", "-", content=toml(
            {"account": [{"name": "shop", "users": ["app"], "from": ["shop.test"]}]}))
        with connect(a) as client:
            sasl.plain(client, "app", "first").must_be(235)
            rig.begins(client.offer(rig.recipient("far.test")), "MAIL: 55")
        a.command("config", "unset", "account[shop].users", "--yes")
        a.command("config", "unset", "account[shop]")
    with rig.case("a real client"):
        recipient = rig.recipient("far.test")
        run(rig.folder, "swaks", "--server", f"{LOOPBACK}:{port(b)}", "--tls", "--auth", "LOGIN",
            "--auth-user", "app", "--auth-password", "first", "--from", SENDER, "--to", recipient,
            "--local-interface", next(ADDRESSES))
        rig.arrived(recipient)
    with rig.case("a change"), connect(b) as idle, connect(c) as sending, connect(c) as other:
        add_everywhere(a, "other", "same")
        sasl.scram(idle, "app", "first").must_be(235)
        sasl.plain(sending, "app", "first").must_be(235)
        sasl.plain(other, "other", "same").must_be(235)
        sending.offer(rig.recipient("far.test")).must_be(250)
        sending.say("DATA").must_be(354)
        rig.equal("the message", add_everywhere(a, "app", "second"), "changed app\n")
        rig.equal("the old password, which all remember", codes(rig, "app", "first"), [535] * 3)
        rig.equal("the new password", codes(rig, "app", "second"), [235] * 3)
        rig.begins(idle.offer(rig.recipient()), "MAIL: 421 4.7.0")
        sending.send(stuffed(MESSAGE))
        rig.begins(sending.read("."), ".: 421 4.7.0")
        rig.check("both sessions to end", idle.is_closed() and sending.is_closed())
        rig.deliver(other)
    with rig.case("SCRAM is offered only while all users allow it"):
        add_everywhere(a, "old", "slow", "--hash", "scrypt")
        rig.equal("the mechanisms", offered(c), {"PLAIN", "LOGIN"})
        rig.equal("the user", code(c, "old", "slow"), 235)
        remove("old")
        rig.check("SCRAM again", "SCRAM-SHA-256" in offered(c))
    with rig.case("a removal"), connect(c) as client:
        sasl.login(client, "app", "second").must_be(235)
        remove("app")
        rig.begins(client.offer(rig.recipient()), "MAIL: 421 4.7.0")
        rig.equal("the password", codes(rig, "app", "second"), [535] * 3)
        rig.equal("a second removal", b.run("user", "remove", "app", "--cluster").returncode, 66)
        rig.equal("the list", sources(a), {"other": "cluster"})
    with rig.case("no file has a hash"):
        files = [path for node in rig.relays for path in node.data.rglob("*") if path.is_file()]
        rig.equal("files", [path for path in files if path.name != "reserve"
                            and b"{SCRAM-SHA-256}" in path.read_bytes()], [])


def test_outages(rig: Rig) -> None:
    start(rig)
    add_everywhere(rig.relay, "app", "first")
    leader = rig.leader()
    late, third = (node for node in rig.relays if node is not leader)
    with rig.case("a node that is behind"), connect(late) as changed, connect(late) as added:
        late.daemon.freeze()
        try:
            said = add(leader, "app", "second")
            add(leader, "new", "third")
            # These arrive before the entries are applied.
            changed.send_lines("AUTH PLAIN " + sasl.encoded("\0app\0second"))
            added.send_lines("AUTH PLAIN " + sasl.encoded("\0new\0third"))
        finally:
            late.daemon.process.send_signal(signal.SIGCONT)
        rig.check("a warning that names it", f"{late.name} has not confirmed" in said, said)
        for client in (changed, added):
            rig.begins(client.read("AUTH"), "AUTH: 235", "AUTH: 454")
    with rig.case("a node without a leader"), contextlib.ExitStack() as stack:
        wait_for("the change", lambda: code(late, "new", "third") == 235)
        clients = [stack.enter_context(connect(late)) for _ in range(4)]
        leader.kill()
        third.kill()
        rig.begins(sasl.plain(clients[0], "app", "fourth"), "AUTH: 454")
        rig.begins(sasl.plain(clients[1], "unknown", "fourth"), "AUTH: 454")
        rig.equal("SCRAM", sasl.scram(clients[2], "app", "fourth").code, 454)
        rig.begins(sasl.plain(clients[3], "app", "second"), "AUTH: 235")
        rig.equal("the list", sources(late), {"app": "cluster", "new": "cluster"})
        ended = late.run("user", "add", "x", "--cluster", content="x\n")
        rig.check("a change to be refused", ended.returncode in (11, 75), ended.stderr)
    with rig.case("after a crash"):
        leader.launch()
        third.start()
        leader.wait_until_ready()
        rig.equal("the password", codes(rig, "app", "second"), [235] * 3)


def test_adoption(rig: Rig) -> None:
    a, b, c = start(rig)
    add_everywhere(c, "ann", "of the cluster")
    add_to_file(a, "ann", "of a")
    add_to_file(a, "jörg", "slow", "--hash", "scrypt")
    a.submit()
    wait_for("the file's users on all nodes",
             lambda: all(sources(node).get("jörg") == "file" for node in rig.relays))
    with rig.case("a file wins"):
        path = a.settings["relay"]["users"]
        ended = c.run("user", "add", "jörg", "--cluster", content="x\n")
        rig.exits(ended, 77, f"comes from {path};")
        rig.refused(a.request("/v1/users/ann", method="DELETE"), 409, "from_file")
        rig.equal("the cluster's", codes(rig, "ann", "of the cluster"), [535] * 3)
        rig.equal("the file's", codes(rig, "ann", "of a"), [235] * 3)
        rig.contains("the list", b.command("user", "list"), "hides the cluster's", f" {path} ")
    with rig.case("adopt"), connect(a) as session:
        sasl.plain(session, "ann", "of a").must_be(235)
        a.command("config", "adopt", "--yes")
        rig.settle()
        rig.equal("the adopted password", codes(rig, "ann", "of a"), [235] * 3)
        rig.deliver(session)
        rig.equal("the name in another form", code(c, "jo\u0308rg", "slow"), 235)
        rig.equal("the list", sources(b), {"ann": "cluster", "jörg": "cluster"})
        add_everywhere(a, "ann", "later")
        add_everywhere(a, "jörg", "fast")
        rig.begins(session.offer(rig.recipient()), "MAIL: 421 4.7.0")
        rig.equal("the new password", codes(rig, "ann", "later"), [235] * 3)
        rig.check("SCRAM, whatever the file has", "SCRAM-SHA-256" in offered(a))
    with rig.case("a removed user does not come back from a file"):
        a.command("user", "remove", "ann", "--cluster")
        a.command("config", "adopt", "--again", "--yes")
        rig.equal("a password that was changed since", code(c, "jörg", "fast"), 235)
        a.restart()
        rig.equal("the file's password", code(a, "ann", "of a"), 535)
    with rig.case("a new password in an adopted line is refused, and a new line counts"):
        add_to_file(a, "ben", "new")
        a.reload()
        rig.equal("the new user", code(a, "ben", "new"), 235)
        add_to_file(a, "jörg", "edited")
        a.reload("settings not reloaded")
        a.wait_for_log("over to the commands", f"{path}:2")
        rig.exits(a.run("config", "submit", "--yes"), 78, "over to the commands")


def test_restore(rig: Rig) -> None:
    """Without the seal key."""
    node = rig.relay
    for user in ("ann", "bob", "cy"):
        add_to_file(node, user, "old")
    start(rig, is_cluster=False)
    node.command("config", "adopt", "--yes")
    add(node, "bob", "new")
    node.command("user", "remove", "cy", "--cluster")
    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.stop()
    shutil.rmtree(node.data)
    run(rig.folder, node.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    said = node.call("seal status")
    rig.check("the loss to be listed", "user add bob --cluster" in said.stdout + said.stderr, said)
    # The adopted settings had the listener's key.
    node.command("config", "apply", str(node.path), "--yes")
    rig.equal("a lost password", code(node, "ann", "old"), 454)
    node.command("config", "adopt", "--again", "--yes")
    rig.equal("the file's passwords", [code(node, user, "old") for user in ("ann", "bob", "cy")],
              [235, 454, 535])
    add(node, "bob", "newer")
    rig.equal("a password that was given again", code(node, "bob", "newer"), 235)


def test_requests(rig: Rig) -> None:
    """On a single node."""
    node, = start(rig, is_cluster=False)

    def put(name: str, **body: object) -> Answer:
        return node.request(f"/v1/users/{quote(name, safe='')}", body, method="PUT")

    names = ["a/b", "a+b@c.test", "x" * 255, "50%?", "ü"]
    for name in names:
        rig.equal("the answer", put(name, password="p ä").json.get("action"), "added")
        rig.equal(f"{name} to sign in", code(node, name, "p ä", sasl.scram), 235)
    for name in ("x" * 256, "a b", "a:b", "#a", "a\nb"):
        rig.refused(put(name, password="p"), 400, "name takes")
    rig.refused(put("A/B", password="p"), 400, "from user a/b only in case")
    put("Up", password="p")
    rig.refused(put("up", password="p"), 400, "from user Up only in case")
    node.request("/v1/users/Up", method="DELETE")
    rig.equal("after its removal", put("UP", password="p").status, 200)
    rig.refused(put("a", password=""), 400, "password takes")
    rig.refused(put("a", password="p" * 1025), 400, "password takes")
    rig.equal("the longest password", put("a", password="p" * 1024).status, 200)
    rig.refused(put("a", hash="$2y$10$abc"), 400, "hash is incomplete")
    rig.refused(put("a", hash="x", password="p"), 400, "either")
    add_to_file(node, "m", "in the file")
    node.reload()
    listed, page = [], {"next": ""}
    while page["next"] is not None:
        page = node.get("/v1/users?limit=2" + (f"&after={quote(page['next'])}" if listed else ""))
        listed += [user["name"] for user in page["users"]]
    rig.equal("the pages", listed, sorted([*names, "UP", "a", "m"], key=str.encode))
    for user, expected in (("ü", 0), ("nobody", 77)):
        ended = subprocess.run(
            [node.program, "check", "relay", "--config", str(node.path), "--tls", "--user", user,
             "--listener", f"{LOOPBACK}:{port(node)}", SENDER, "x@far.test"],
            capture_output=True, check=False, timeout=PATIENCE_SECONDS)
        rig.equal(f"check relay for {user}", ended.returncode, expected)


@pytest.mark.measurement
def test_cost(rig: Rig) -> None:
    """The users come by `config adopt`, all with one hash."""
    node, = start(rig, is_cluster=False)
    add_to_file(node, "u0", "secret")
    file = node.path.with_suffix(".users")
    stored = file.read_text().strip().partition(":")[2]

    def milliseconds(work: Callable[[], object], count: int) -> float:
        before = node.cpu_seconds()
        for _ in range(count):
            work()
        return (node.cpu_seconds() - before) * 1_000 / count

    for count in (10, 10_000):
        file.write_text("".join(f"u{number}:{stored}\n" for number in range(count)))
        node.settings["relay"]["users"] = str(file)
        node.reload()
        began = time.monotonic()
        node.command("config", "adopt", "--yes")
        adopting = time.monotonic() - began
        del node.settings["relay"]["users"]
        node.reload()
        rig.equal("the users", len(sources(node)), count)
        rig.equal("the last user", code(node, f"u{count - 1}", "secret"), 235)
        sign_in = milliseconds(lambda: code(node, "u5", "secret"), 1_000)
        change = milliseconds(lambda: node.request("/v1/users/u7", {"hash": stored}, method="PUT"),
                              500)
        rig.figures.append(f"{count} users: {sign_in:.2f} ms of CPU for a sign-in with TLS, "
                           f"{change:.2f} ms for a change; adopt took {adopting:.1f} s")
