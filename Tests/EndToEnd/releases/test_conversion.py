"""The settings that release 0.6.0 has stored are converted, and keep their effect.

In `0.6.0-settings`, the node has adopted its file. Commands have then changed four values, and have
added a rule against stored.test. `0.6.0-cluster` has that rule too, and a route that discards mail.
The nodes' files hide the stored rules and routes.
"""

import os

import pytest

from kit.node import Node, toml
from kit.system import run, wait_for, write_secret
from operators.settings.settings_rig import route
from releases.archives import unpack
from releases.files_rig import FilesRig, block, drop_in

# Copies the data directory to a disk on which a file leaves 12 MiB free.
SMALL_DISK = """mount -t tmpfs -o size=4g,mode=700 small "$0" && cp -a "$0.old/." "$0" &&
    mount -o remount,size=$(($(du -sm "$0" | cut -f1) + 412))m "$0" &&
    fallocate -l 400MiB "$0/filler" && exec "$@" """


def effective(node: Node) -> dict[str, str]:
    return {one["key"]: one["value"] for one in node.get("/v1/config/effective")["values"]}


def test_single_node_keeps_every_value(rig: FilesRig) -> None:
    node, facts = rig.relay, unpack(rig, "0.6.0-settings")
    # The archive's node had one loop.
    node.settings["node"]["loops"] = 1
    node.settings["relay"] |= {"max_received": 31, "max_recipients": 141}
    # The default of 0.6.0 must stay in force if it is stated.
    node.settings["delivery"] |= {"messages_per_connection": 10, "expire": "4d"}
    # This table was adopted under its former name, `[[site]]`.
    node.settings["provider"] = [{"name": "yahoo", "connections": 2}]
    drop_in(node, "override.toml").write_text("relay.max_recipients = 141\n")
    # The facts leave out the values that have a port or a path.
    before = facts["effective"]
    rig.equal("two adopted values, override.toml, and a setting of the leader", [
        before[key] for key in ("relay.max_received", 'site["yahoo"].connections',
                                "relay.max_recipients", "delivery.expire")],
        ["32", "3", "141", '"3d"'])
    for _ in range(2):
        node.kill()
        node.launch()
        rig.becomes_ready(node)
        rig.says(node, "reload_refused", "delivery.expire has one value here")
        after = effective(node)
        rig.equal("changed values", {key for key in before if after.get(key) != before[key]}, set())
        rig.blocks("filed")
        rig.arrived(facts["queued"])
        rig.wait_until_empty()
    del node.settings["delivery"]["expire"]
    node.settings["access"] = block("edited")
    node.reload()
    rig.blocks("edited")


def test_version_without_parts_after_one_with_parts(rig: FilesRig) -> None:
    """In the archive, the node has run 0.7.0, has gone back, and has changed 31 to 32."""
    node = rig.relay
    unpack(rig, "0.6.0-returned")
    rig.upgrade(node)
    rig.equal("the changed value", effective(node)["relay.max_received"], "32")
    rig.blocks("filed")
    node.command("config", "rollback", "1", "--yes")
    rig.equal("the first value", effective(node)["relay.max_received"], "31")
    rig.blocks("filed")
    rig.goes_to(rig.host, node)


def test_full_disk(rig: FilesRig) -> None:
    """The node cannot store its files, and must deliver with them to regain space."""
    if os.geteuid() != 0:
        pytest.skip("mounting a small disk needs root")
    node, facts = rig.relay, unpack(rig, "0.6.0-settings")
    node.data.rename(node.data.with_suffix(".old"))
    node.data.mkdir()
    node.launcher = ["unshare", "--mount", "sh", "-c", SMALL_DISK, str(node.data)]
    node.launch()
    rig.arrived(facts["queued"])
    run(rig.folder, "nsenter", "-m", "-t", str(node.daemon.process.pid), "rm",
        str(node.data / "filler"))
    wait_for("the converted version",
             lambda: node.get("/v1/config")["version"] == facts["version"] + 1)
    rig.blocks("filed")


def test_node_with_other_files(rig: FilesRig) -> None:
    """Hidden rules stay off. A later node obeys the converted version, and names its difference."""
    rig.cluster()
    a, b, c = rig.relays
    unpack(rig, "0.6.0-cluster")
    rig.upgrade(a, c)
    rig.blocks("filed")
    b.settings["access"] = block("edited")
    rig.upgrade(b)
    rig.says(b, "files_ignored", "access")
    rig.blocks("filed")
    b.command("config", "submit", "--yes")
    rig.blocks("edited")
    rig.goes_to(rig.host, a, b, c)


@pytest.mark.parametrize("order", ["abc", "cba"])
def test_copies_of_join(rig: FilesRig, order: str) -> None:
    """`join` of 0.6.0 has copied the shared settings of a. Edits of the originals must count."""
    rig.cluster()
    a, b, c = rig.relays
    unpack(rig, "0.6.0-cluster")
    login = {"domains": ["login.test"], "via": "smtp://next.test", "user": "app"}
    a.settings["delivery"]["delay_notice"] = "2h"
    a.settings["route"].insert(
        0, login | {"password_file": write_secret(rig.folder / "password", b"secret\n")})
    for node in b, c:
        copies = [login | {"via": "smtp://next.test:25", "password": "secret"},
                  *node.settings.pop("route")]
        write_secret(drop_in(node, "cluster-routes.toml"), toml({"route": copies}).encode())
        shared = {name: node.settings.pop(name) for name in ("relay", "delivery", "access")}
        shared["delivery"]["delay_notice"] = "2h"
        drop_in(node, "cluster.toml").write_text("# Written by posthouse join.\n" + toml(shared))
    first, last = (a, c) if order == "abc" else (c, a)
    rig.upgrade(first, b)
    rig.upgrade(last)
    rig.goes_to(rig.host, a, b, c)
    a.settings["route"][1:] = route(rig.other)["route"]
    a.settings["delivery"] |= {"delay_notice": "1h", "expire": "3d"}
    a.reload()
    # The edits are stored once a has heard what the other nodes' files contain.
    wait_for("the edits on a", lambda: effective(a)["delivery.expire"] == '"3d"')
    rig.catch_up()
    rig.goes_to(rig.other, a, b, c)
    rig.equal("the edits", [effective(c)[f"delivery.{key}"] for key in ("delay_notice", "expire")],
              ['"1h"', '"3d"'])


def test_users(rig: FilesRig) -> None:
    """In the archive, a has adopted the user ann."""
    rig.cluster()
    a, b, c = rig.relays
    unpack(rig, "0.6.0-edited")
    rig.upgrade(b, c)
    (rig.folder / "users").rename(a.path.with_name("users"))
    a.add_user("bob")
    rig.upgrade(a)
    rig.says(a, "files_ignored", "relay.users")
    rig.contains("the users of c", c.command("user", "list"), "ann")
    a.command("config", "submit", "--yes")
    rig.contains("the users of c", c.command("user", "list"), "ann", "bob")
