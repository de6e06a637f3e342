"""Replicated tables in real nodes: the move of older lists, and requests of an import."""

import shutil

from kit.messages import DOMAIN
from kit.system import run
from operators.admin_rig import AdminRig
from releases.archives import unpack
from tenants.suppression.test_operator_list import listed

ADD = "/v1/suppressions/add"


def test_lists_from_before_the_tables(rig: AdminRig) -> None:
    """Half of the archive's entries and keys are in a checkpoint, and half only in the log."""
    node = rig.relay
    node.settings["suppression"] = {"enabled": True}
    facts = unpack(rig, "0.2.0-lists")
    gone = sorted(f"{number}@other.test" for number in range(600))
    for step in ("after the move", "after a kill"):
        with rig.case(step):
            node.restart()
            rig.equal("the list", sorted(listed(rig)), gone)
            rig.refused(node.inject(gone[0]), 400, "suppression list")
            rig.check("the rule", f"held@{DOMAIN}" in node.command("queue", "rule", "list"))
            for key, queue_id in facts["ids"].items():
                rig.equal("a repeated request", rig.insist(f"{key}@{DOMAIN}", key).id, queue_id)
    node.kill()
    shutil.rmtree(node.data)
    run(rig.folder, rig.program, "backup", "restore", "backup", "--config", str(node.path), "--yes")
    node.start()
    rig.equal("the list from the backup", sorted(listed(rig)), gone)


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
