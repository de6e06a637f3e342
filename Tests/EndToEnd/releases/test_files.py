"""An upgrade from 0.7.0 changes no setting, and afterwards whole sets of files apply."""

import pytest

from kit import releases
from kit.dkim_key import Key
from kit.node import Node
from kit.system import wait_for, write_secret
from operators.settings.test_inputs import REFUSED, InputsRig, block, edit

pytestmark = pytest.mark.release("0.7.0")


def start_old(rig: InputsRig) -> list[Node]:
    for node in rig.relays:
        node.program = releases.program("0.7.0")
        node.settings["access"] = block("old")
    rig.start()
    wait_for("level 7", lambda: rig.relay.get("/v1/cluster")["feature_level"] == 7)
    return rig.relays


def switch(rig: InputsRig, program: str, *nodes: Node) -> None:
    for node in nodes:
        node.stop()
        node.program = program
        node.start()
        rig.wait_until_healthy()


@pytest.mark.parametrize("last", ["one", "old"])
def test_rolling_upgrade_with_an_edit(rig: InputsRig, last: str) -> None:
    rig.cluster()
    a, b, c = start_old(rig)
    switch(rig, rig.program, a, b)
    for node in a, b:
        edit(node, "one")
        node.wait_for_log("do not apply yet", "until c is upgraded")
    rig.blocks("old")
    c.settings["access"] = block(last)
    switch(rig, rig.program, c)
    rig.has_source("majority")
    rig.blocks("one")
    with rig.case("going back"):
        switch(rig, releases.program("0.7.0"), a)
        rig.has_source(None)
        edit(a, "two")
        rig.blocks("two")
    with rig.case("the node whose files are stored is the source"):
        switch(rig, rig.program, a)
        rig.has_source("a")
        rig.blocks("two")


def test_a_stopped_old_node_holds_up_the_files(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = start_old(rig)
    switch(rig, rig.program, a, b)
    c.stop()
    for node in a, b:
        node.settings["access"] = block("one")
    a.reload()
    b.restart()
    b.wait_for_log("files differ", "until c is upgraded")
    rig.blocks("old")


def test_the_upgrade_deletes_no_key(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    for node in rig.relays:
        (folder := node.path.with_name("keys") / "a.example").mkdir(parents=True)
        node.settings["dkim"] = {"keys": f"{folder.parent}/{{domain}}/{{selector}}.pem"}
        if node is not c:
            write_secret(folder / f"{node.name}.pem", Key().pem)
    start_old(rig)
    switch(rig, rig.program, a, b, c)
    for node in rig.relays:
        node.wait_for_log("files differ", "since the upgrade")
    [domain] = a.ask("domain list")["domains"]
    rig.equal("the keys", sorted(record["selector"] for record in domain["records"]), ["a", "b"])


def test_merged_files_stay(rig: InputsRig) -> None:
    rig.cluster()
    a, b, c = start_old(rig)
    edit(a, "old", "one")
    edit(b, "old", "two")
    a.program = rig.program
    rig.exits(a.offline("check", "config"), 0, "differ", "access", "config submit")
    switch(rig, rig.program, a, b, c)
    for node in rig.relays:
        node.wait_for_log("files differ", "since the upgrade")
    rig.has_source(None)
    rig.blocks("old", "one", "two")
    edit(c, "old", "one", outcome=REFUSED)
    rig.blocks("old", "one", "two")
    c.command("config", "submit", "--yes")
    rig.has_source("majority")
    rig.blocks("old", "one")


def test_single_node_obeys_its_files(rig: InputsRig) -> None:
    [node] = start_old(rig)
    node.settings["access"] = block("one")
    switch(rig, rig.program, node)
    rig.blocks("one")
    switch(rig, releases.program("0.7.0"), node)
    edit(node, "two")
    switch(rig, rig.program, node)
    rig.blocks("two")
