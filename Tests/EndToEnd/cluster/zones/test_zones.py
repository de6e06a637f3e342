"""Checks copies and voters over zones against real nodes."""

import subprocess

import pytest

from cluster.zones.zone_rig import ZoneRig, said, voters, wipe
from kit.node import start_all, toml
from kit.system import PATIENCE_SECONDS, wait_for


@pytest.mark.slow
def test_first_set(rig: ZoneRig) -> None:
    """All seeds are in one zone, and mail is queued before any node has a zone."""
    rig.form("a2 a3 b c", has_zones=False)
    rig.start()
    backlog = rig.fill(rig.relays, 10)
    status = rig.until("five nodes", lambda status: len(status["nodes"]) == 5)
    rig.check("no word of zones", "zones" not in status and "can_lose_zone" not in status, status)
    seeds, (b,), (c,) = rig.zone("a"), rig.zone("b"), rig.zone("c")
    for node in seeds:
        node.settings["node"]["zone"] = "a"
        node.restart()
    (rig.folder / "zone").write_text("b\n")
    b.settings["node"]["zone_file"] = str(rig.folder / "zone")
    b.restart()
    rig.until("the note on c", lambda status: "c has no zone" in said(status, "zone_missing"))
    c.environment["POSTHOUSE_ZONE"] = "c"
    c.restart()
    status = rig.until_safe()
    rig.equal("voters in", [name[0] for name in voters(status)], ["a", "b", "c"])
    text = b.command("cluster", "status")
    rig.check("the verdict", "Zones    a, b, c   can lose any one zone" in text, text)
    b.wait_for_metric("can_lose_zone", 1)

    with rig.case("new mail needs no further copy"):
        made = rig.copies_made()
        backlog += rig.fill(seeds, 10)
        rig.until_safe()
        rig.equal("copies made", rig.copies_made(), made)

    with rig.case("the seeds' zone is wiped"):
        for node in seeds:
            wipe(node)
        rig.is_open.set()
        b.send(late := rig.recipient())
        rig.host.wait_for([*backlog, late])
        rig.until("no zone to spare", lambda status: status["can_lose_zone"] is False)

    with rig.case("the seeds return empty, and found no second cluster"):
        start_all(seeds)
        rig.equal("clusters", {node.get("/v1/cluster")["cluster_id"] for node in rig.relays},
                  {status["cluster_id"]})
        rig.until_safe()


def test_two_zones(rig: ZoneRig) -> None:
    rig.form("a2 b b2")
    rig.start()
    a, a2 = rig.zone("a")
    status = rig.until("two zones", lambda status: [z["can_lose"] for z in status.get("zones", [])]
                       == [False, True] and status["status"] == "healthy")
    rig.check("the next step", "third zone" in said(status, "zone_at_risk"), status)

    with rig.case("mail is accepted while a zone is down, and spread when it is back"):
        for node in rig.zone("b"):
            node.kill()
        backlog = [rig.recipient() for _ in range(20)]
        for recipient in backlog:
            a.send(recipient)
        status = a.get("/v1/cluster")
        rig.check("20 at risk",
                  "20 messages have no reachable copy" in said(status, "zone_at_risk"), status)
        rig.equal("a promise of copies", said(status, "zone_copies_under_way"), "")
        # Two nodes that start together may both copy a body before they have reached each other.
        first, second = rig.zone("b")
        first.start()
        wait_for("20 more copies", lambda: rig.copies_made() >= 20)
        second.start()
        rig.until("four healthy nodes", lambda status: status["status"] == "healthy")
        rig.equal("copies made", rig.copies_made(), 20)

    with rig.case("pinned votes stay, and a zone changes at a restart"):
        for name in "a", "a2":
            a.ask(f"cluster promote {name}")
        b2 = rig.zone("b")[1]
        b2.settings["node"]["zone"] = "c"
        b2.restart()
        status = rig.until("the operator's part", lambda status: "drained a and a2" in said(
            status, "zone_at_risk") and status["status"] == "healthy")
        rig.equal("voters", voters(status), ["a", "a2", "b"])
        a.ask("cluster demote a2")
        rig.equal("voters", voters(rig.until_safe()), ["a", "b", "b2"])

    with rig.case("a pool has addresses in one zone only"):
        b2.settings["pool"] = [{"name": "news", "addresses": ["192.0.2.1"]}]
        b2.settings["delivery"] |= {"source": ["127.0.0.1"], "source_pool": "news"}
        b2.submit()
        rig.until("the note", lambda status: status["can_lose_zone"] is False and said(
            status, "zone_at_risk").startswith("zone c must stay up: only its nodes have an"))

    with rig.case("the zone that took the mail is lost"):
        a.kill()
        a2.kill()
        rig.is_open.set()
        rig.host.wait_for(backlog)


def test_bad_input(rig: ZoneRig) -> None:
    node, file = rig.relay, rig.folder / "zone"
    file.write_text("eu 1a\n")
    empty = rig.folder / "empty"
    empty.touch()
    usual = node.settings["node"]
    for settings, variable, words in [
            ({"zone": "eu/1a"}, "", "is not a zone"), ({"zone": "z" * 64}, "", "is not a zone"),
            ({"zone": "Z" * 63}, "not read", None), ({"zone_file": str(empty)}, "not read", None),
            ({"zone_file": str(file)}, "", "does not hold a zone"),
            ({"zone_file": f"{file}.none"}, "", "does not exist"),
            ({"zone": "a", "zone_file": str(empty)}, "", "both given"),
            ({}, "eu 1a", "POSTHOUSE_ZONE does not hold a zone")]:
        node.path.write_text(toml(node.settings | {"node": usual | settings}))
        ended = subprocess.run(
            [node.program, "check", "config", "--config", str(node.path)], text=True, check=False,
            capture_output=True, timeout=PATIENCE_SECONDS, env={"POSTHOUSE_ZONE": variable})
        rig.check(f"{words or 'no fault'} for {settings}", ended.returncode == (78 if words else 0)
                  and (words or "") in ended.stdout + ended.stderr, ended)
