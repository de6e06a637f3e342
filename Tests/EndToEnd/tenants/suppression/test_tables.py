"""Replicated tables in real nodes: the move at `cluster finalize`, and requests of an import."""

import shutil

import pytest

from kit import releases
from kit.messages import DOMAIN
from kit.node import Node, start_all
from kit.system import run, wait_for
from operators.admin_rig import AdminRig
from tenants.suppression.test_operator_list import listed

ADD = "/v1/suppressions/add"


@pytest.mark.release("0.2.0")
def test_finalized(rig: AdminRig) -> None:
    """What 0.2.0 and this release have stored side by side outlives the move and a kill."""
    rig.cluster()
    for relay in rig.relays:
        relay.program = releases.program("0.2.0")
        relay.settings["suppression"] = {"enabled": True}
    rig.start()
    old, new = rig.relays[0], rig.relays[1]
    new.program = rig.program
    new.restart()
    wait_for("the setting", lambda: old.get("/v1/suppressions").get("enabled"))
    gone = [f"{number}@other.test" for number in range(600)]
    rig.equal("at 0.2.0", old.request(ADD, {"addresses": gone[:100]}).json["changed"], 100)
    rig.equal("at this release", new.request(ADD, {"addresses": gone}).json["changed"], 500)
    rig.refused(new.request(ADD, {"entries": [{"address": gone[0]}]}), 409, "cluster finalize")
    new.command("queue", "hold", "--to", f"held@{DOMAIN}", "--for", "1h", "--yes")
    mails = {relay.name: rig.recipient() for relay in (old, new)}
    rig.expect_mail(*mails.values())
    ids = {relay.name: rig.insist(mails[relay.name], relay.name, relay).id
           for relay in (old, new)}
    backup = str(rig.folder / "backup")
    old.command("backup", "save", backup)

    def compare(relay: Node) -> None:
        wait_for("the list", lambda: sorted(listed(rig, node=relay)) == sorted(gone))
        rig.refused(relay.inject(gone[0]), 400, "suppression list")
        rig.check("the rule", f"held@{DOMAIN}" in relay.command("queue", "rule", "list"))
        for key, to in mails.items():
            rig.equal("a repeated request", rig.insist(to, key, relay).id, ids[key])

    compare(old)
    for relay in rig.relays:
        relay.program = rig.program
        relay.restart()
    wait_for("the raise", lambda: new.run("cluster", "finalize").returncode == 0)
    for relay in rig.relays:
        relay.kill()
    start_all(rig.relays)
    for relay in rig.relays:
        with rig.case(f"at {relay.name}"):
            compare(relay)
    for relay in rig.relays:
        relay.kill()
    shutil.rmtree(old.settings["node"]["data"])
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(old.path), "--yes")
    old.start()
    rig.equal("from the backup of 0.2.0", sorted(listed(rig)), sorted(gone))
    for relay in rig.relays[1:]:
        shutil.rmtree(relay.settings["node"]["data"])
    start_all(rig.relays[1:])


def test_entries(rig: AdminRig) -> None:
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    entries = [{"address": f"{number}@other.test"} for number in range(2001)]
    entries[0] |= {"reason": "its own", "since": "2021-03-04T06:06:07+01:00"}
    rig.refused(rig.relay.request(ADD, {"entries": entries}), 400, "2000")
    rig.refused(rig.relay.request(ADD, {"entries": [entries[0] | {"since": "May"}]}), 400, "since")
    for changed in (2000, 0):
        answer = rig.relay.request(ADD, {"entries": entries[:2000], "reason": "common"})
        rig.equal("changed", answer.json["changed"], changed)
        rig.relay.restart()
    first, second = rig.relay.get("/v1/suppressions?limit=2")["suppressions"]
    rig.equal("the first", (first["reason"], first["since"][:19]),
              ("its own", "2021-03-04T05:06:07"))
    rig.equal("the second", second["reason"], "common")
    rig.equal("of the last hour", len(listed(rig, "--since", "1h")), 1999)
