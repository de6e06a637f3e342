"""A node is not upgraded while its shared settings differ from those of other nodes."""

import copy
from collections.abc import Callable

import pytest

from kit.node import Node, toml
from kit.system import LOOPBACK, free_port, run, write_secret
from operators.settings.settings_rig import apply, route

from .files_rig import BAD_SETTINGS, FilesRig, block, drop_in

pytestmark = pytest.mark.release("0.6.0")


def sign_in(node: Node, password: str) -> None:
    path = write_secret(node.path.with_name("password"), f"{password}\n".encode())
    node.settings["route"].insert(0, {"domains": ["login.test"], "via": "smtp://next.test",
                                      "user": "app", "password_file": path})


def add_user(node: Node) -> None:
    node.add_user("ann")


# Each change is made on one node only.
CHANGES: dict[str, Callable[[Node], object]] = {
    "access": lambda node: node.settings.update(access=block("filed")),
    "route": lambda node: node.settings["route"][0].update(via="smtp://other.test"),
    "relay.max_received": lambda node: node.settings["relay"].update(max_received=33),
    "relay.domains": lambda node: node.settings["relay"]["domains"].append("more.test"),
    "delivery.expire": lambda node: node.settings["delivery"].update(expire="3d"),
    "relay.users": add_user}


@pytest.mark.slow
@pytest.mark.parametrize("differing", ["a", "b"])
def test_first_node(rig: FilesRig, differing: str) -> None:
    a, b, _ = rig.start_cluster()
    node = a if differing == "a" else b
    for change in CHANGES.values():
        change(node)
    node.reload()
    rig.says(a, "users_differ")
    ended = rig.check_config(a)
    rig.exits(ended, BAD_SETTINGS, *CHANGES, " b ", "give all nodes the same")
    rig.stays_unready(a, *(f"{setting} (b)" for setting in list(CHANGES)[:2]))
    line = a.daemon.wait_for_line("this node's files are not stored")
    rig.contains("the log", line, "access (b)")


@pytest.mark.parametrize("differing", ["a", "b"])
def test_users_of_first_node(rig: FilesRig, differing: str) -> None:
    a, b, _ = rig.start_cluster()
    node = a if differing == "a" else b
    add_user(node)
    node.reload()
    rig.stays_unready(a, "relay.users (b)")


def test_credentials(rig: FilesRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    for node in rig.relays:
        sign_in(node, "old" if node is b else "new")
    rig.start()
    rig.catch_up()
    ended = rig.check_config(a)
    rig.exits(ended, BAD_SETTINGS, "differs from b in route")
    rig.check("no word of c", "from c" not in ended.stderr, ended.stderr)
    rig.stays_unready(a, "route (b)")
    write_secret(b.path.with_name("password"), b"new\n")
    b.reload()
    rig.becomes_ready(a)
    rig.upgrade(b, c)


def test_equal_nodes_that_are_written_differently(rig: FilesRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    for node in rig.relays:
        sign_in(node, "secret")
        drop_in(node, "override.toml").write_text("relay.max_received = 33\n")
    del b.settings["route"][0]["password_file"]
    b.settings["route"][0]["password"] = "secret"
    a.settings["delivery"] |= {"chunking": False, "helo": "a.test", "connections": 50}
    b.settings["delivery"] |= {"expire": "120h", "cells": 1}
    a.add_user("ann")
    a.add_user("bob")
    lines = a.path.with_name("users").read_text().splitlines(keepends=True)
    for node in b, c:
        node.settings["relay"]["users"] = write_secret(
            node.path.with_name("people"), "".join(reversed(lines)).encode())
    rig.start()
    rig.upgrade(a, b, c)
    rig.goes_to(rig.host, a, b, c)


def test_default_that_only_a_peer_states(rig: FilesRig) -> None:
    """The running release cannot tell the value, but the upgraded node can."""
    a, b, _ = rig.start_cluster()
    b.settings["delivery"]["chunking"] = False
    b.reload()
    rig.catch_up()
    rig.exits(rig.check_config(a), BAD_SETTINGS, "delivery.chunking", "upgrade b first")
    rig.exits(rig.check_config(b), 0)
    rig.launch(a, rig.program)
    rig.becomes_ready(a)


def test_adopted_users_need_no_file(rig: FilesRig) -> None:
    a, b, c = rig.start_cluster()
    add_user(a)
    a.reload()
    a.command("config", "adopt", "--yes")
    rig.settle()
    rig.upgrade(b, a, c)
    run(rig.folder, rig.program, "user", "add", "bob", "--file", a.settings["relay"]["users"],
        content="a long password\n")
    a.reload()
    rig.catch_up()
    rig.contains("the users of c", c.command("user", "list"), "ann", "bob")


def test_peer_that_is_down(rig: FilesRig) -> None:
    a, b, c = rig.start_cluster()
    c.stop()
    c.settings["access"] = block("filed")
    rig.upgrade(a)
    c.start()
    rig.catch_up()
    rig.exits(rig.check_config(c), BAD_SETTINGS, "access")
    rig.exits(rig.check_config(b), 0)


def test_peer_that_is_down_keeps_stored_rules(rig: FilesRig) -> None:
    a, b, c = rig.start_cluster()
    apply(a, {"access": block("stored")})
    for node in a, b:
        node.settings["access"] = block("filed")
        node.restart()
        rig.catch_up()
    c.stop()
    rig.exits(rig.check_config(a), BAD_SETTINGS, "stored access", "c cannot be asked")
    c.start()
    rig.catch_up()
    rig.exits(rig.check_config(a), BAD_SETTINGS, "differs from c in access")


def test_new_node_among_old_ones(rig: FilesRig) -> None:
    rig.cluster()
    a, _, c = rig.relays
    c.settings["access"] = block("filed")
    rig.start()
    new = rig.add_relay("d")
    new.settings["cluster"] = member(rig, new, a)
    rig.stays_unready(new, "access (c)")


def member(rig: FilesRig, node: Node, like: Node) -> dict[str, object]:
    ca = rig.folder / "ca"
    run(rig.folder, rig.program, "ca", "issue", str(ca), "--node", node.name, "--address", LOOPBACK)
    return dict(like.settings["cluster"]) | {
        "listen": f"{LOOPBACK}:{free_port()}", "certificate": f"{ca}/{node.name}.pem",
        "key": f"{ca}/{node.name}.key"}


@pytest.mark.parametrize("remedy", ["same files", "config submit"])
def test_later_node(rig: FilesRig, remedy: str) -> None:
    a, b, c = rig.start_cluster(access=block("filed"))
    rig.upgrade(a, c)
    same = copy.deepcopy(b.settings)
    b.settings["access"] = block("edited")
    b.reload()
    rig.catch_up()
    rig.exits(rig.check_config(b), BAD_SETTINGS, "access", "same settings files")
    rig.stays_unready(b, "access")
    if remedy == "same files":
        b.settings = same
        b.reload()
    else:
        b.command("config", "submit", "--yes")
    rig.becomes_ready(b)
    rig.blocks("filed" if remedy == "same files" else "edited")


def test_users_of_later_node(rig: FilesRig) -> None:
    a, b, _ = rig.start_cluster()
    rig.upgrade(a)
    add_user(b)
    b.reload()
    rig.catch_up()
    rig.exits(rig.check_config(b), BAD_SETTINGS, "relay.users")
    rig.stays_unready(b, "relay.users")


def test_edit_that_is_not_loaded(rig: FilesRig) -> None:
    node = rig.relay
    del node.settings["route"]
    rig.start()
    apply(node, route(rig.host))
    node.settings |= route(rig.other)
    rig.exits(rig.check_config(node), BAD_SETTINGS, "takes route from the cluster")


def test_adopted_machine_key_in_override(rig: FilesRig) -> None:
    node = rig.relay
    node.settings["delivery"]["connections"] = 50
    rig.start()
    node.command("config", "adopt", "--yes")
    del node.settings["delivery"]["connections"]
    drop_in(node, "override.toml").write_text(toml({"delivery": {"connections": 50}}))
    node.reload()
    rig.exits(rig.check_config(node), 0)
    rig.exits(node.run("config", "set", "delivery.connections", "60", "--yes"), 10, "stored")
    rig.exits(rig.check_config(node), BAD_SETTINGS, "override.toml:2", "delivery.connections")
