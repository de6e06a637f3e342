"""The section Cluster, and the incidents "a zone is down" and "a change broke a route"."""

import pytest
from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, MARKUP, ConsoleRig
from console.test_providers import files_restored
from kit.node import Node, Table, toml
from kit.system import LOOPBACK, free_port, wait_for

PATHS = ["/v1/problems", "/v1/sites", "/v1/annotations", "/v1/config/changes"]


@pytest.mark.slow
def test_cluster(rig: ConsoleRig) -> None:
    for case in (roles, drain, broken_route, ended_access, audit, lost_zone):
        with rig.case(case.__name__):
            case(rig)


def problem(relay: Node, label: str) -> Table:
    return wait_for(f"the problem {label} on {relay.name}", lambda: [
        one for one in relay.get("/v1/problems")["problems"] if one["label"] == label])[0]


def roles(rig: ConsoleRig) -> None:
    headers = {"Authorization": f"Bearer {rig.token('metrics')}"}
    for path in PATHS:
        rig.equal(f"{path} for metrics:", rig.relay.request(path, headers=headers).status, 403)
    rig.refused(rig.relay.request("/v1/annotations?since=soon"), 400, "since takes an age")
    page = rig.open("cluster", "read")
    version = rig.relay.get("/v1/cluster")["nodes"][0]["version"]
    page.shows(".cluster-zone:last-child", "Zone west", "loss tolerated", version, "/s")
    rig.equal("a reader's buttons:", page.count(".cluster-zone button"), 0)


def drain(rig: ConsoleRig) -> None:
    page = rig.open("cluster", "operate")
    page.choose("Drain b")
    page.shows("dialog", "posthouse cluster drain b")
    page.choose("Drain")
    page.shows("#notes", "b is drained")
    page.check_looks("cluster")
    page.choose("Undrain b")
    page.choose("Undrain", "dialog")
    page.lacks(".cluster-zone", "draining")


def apply(rig: ConsoleRig, routes: list[Table]) -> int:
    answer = rig.relay.request("/v1/config/apply", {"text": toml({"route": routes})})
    return int(answer.json["version"])


def ended_access(rig: ConsoleRig) -> None:
    """A rollback that reopens a network needs a tick, and a version of the files has no undo."""
    versions = rig.relay.get("/v1/config/history")["versions"]
    filed = next(one["version"] for one in versions if one["summary"].startswith("files"))
    page = rig.open(f"cluster/settings/{filed}")
    page.shows("main", "revert those files")
    rig.check("no undo for files", "Undo" not in page.text())
    rig.relay.request("/v1/config/apply", {"text": toml({"relay": {"allow": ["192.0.2.0/24"]}})})
    closed = apply(rig, [])
    page = rig.open(f"cluster/settings/{closed}")
    page.choose("Undo")
    page.shows("dialog li", "192.0.2.0/24 may send")
    page.check_looks("settings-restore")
    page.choose("Store for all nodes")
    page.use("dialog input", Keys.SPACE)
    page.shows("dialog", "--restore-access")
    rig.equal("the version without consent", rig.relay.get("/v1/config")["version"], closed)
    page.choose("Store for all nodes")
    page.shows("h1", f"Version {closed + 1}")
    apply(rig, [])


def broken_route(rig: ConsoleRig) -> None:
    """The incident: the change is one click from the first page, and two more undo it."""
    usual, wrong = rig.relay.settings["route"][0], f"{LOOPBACK}:{free_port()}"
    partner = usual | {"domains": ["partner.test"]}
    refusal = {"domains": ["closed.test"], "via": "refuse", "reply": f"550 5.7.1 {MARKUP}"}
    with files_restored(rig):
        # A change of a machine's keys makes no version, and is listed as a reload.
        rig.relays[2].add_listener()
        for relay in rig.relays:
            del relay.settings["route"]
            relay.reload()
        good = apply(rig, [partner, usual])
        bad = apply(rig, [partner | {"via": f"smtp://{wrong}"}, usual])
        later = apply(rig, [partner | {"via": f"smtp://{wrong}"}, refusal, usual])
        recipient = rig.recipient("partner.test")
        # Only the node that tries the route sees the fault. The browser asks another one.
        rig.relays[1].send(recipient)
        for relay in rig.relays:
            rig.equal("the change", problem(relay, "host_unusable")["suspect"]["version"], later)
        page = rig.open("", "read")
        page.shows("#problems li:first-child", wrong, f"of the settings is version {later}")
        page.choose(f"version {later}", "#problems")
        page.shows("#difference ins", MARKUP)
        page = rig.open(f"cluster/settings/{bad}", "read")
        page.shows("#difference del", f':{rig.host.port}"')
        page.shows("#difference ins", "partner.test", wrong)
        rig.check("no way back for a reader", "Undo" not in page.text())
        rig.check("config diff", wrong in rig.relay.command("config", "diff", str(bad)))
        rig.check("the command's advice",
                  f"posthouse config diff {later}" in rig.relay.command("cluster", "problems"))
        page = rig.open(f"cluster/settings/{later}?base={good}", "operate")
        page.shows("#difference", MARKUP, wrong)
        rig.check("none for an operator", "Undo" not in page.text())
        page = rig.open(f"cluster/settings/{bad}")
        page.shows("#difference ins", wrong)
        page.check_looks("settings-version")
        page.choose("Undo")
        page.shows("dialog", f"posthouse config rollback {good}", wrong, MARKUP)
        page.check_looks("settings-undo")
        page.choose("Store for all nodes")
        page.shows("h1", f"Version {later + 1}")
        rig.arrived(recipient)
        page = rig.open("cluster/settings", "read")
        page.shows("#versions tbody tr:first-child", f"rollback to {good}")
        page.shows("#reloads", "c")
        page.check_looks("settings")
        page.choose("Effective values")
        page.shows("#values", "partner.test", f"cluster version {later + 1}")
        page.check_looks("settings-values")
        apply(rig, [])
    marked = [one["subject"] for one in rig.relay.get("/v1/annotations")["annotations"]
              if one["kind"] == "settings"]
    rig.check("the versions among the annotations", {str(good), str(bad)} <= set(marked), marked)


def audit(rig: ConsoleRig) -> None:
    rig.relay.request("/v1/queue/hold", {"filter": {"domain": "audit.test"}, "reason": HOSTILE})
    page = rig.open("cluster/audit", "read")
    page.shows("#audit", HOSTILE_SHOWN, "settings changed by an operator")
    page.check_looks("audit")
    page.use("input[name=q]", "undrain", Keys.ENTER)
    page.lacks("#audit", "settings changed")
    page.shows("#audit tbody", "cluster changed by an operator", "operate")
    rig.equal("the URL:", page.place, "cluster/audit?q=undrain")


def lost_zone(rig: ConsoleRig) -> None:
    """The incident: the zone, with the leader in it, is one click from the first page."""
    lost = rig.relays[2]
    rig.relay.command("cluster", "transfer-leader", lost.name)
    wait_for("the election in the annotations", lambda: [
        one["subject"] for one in rig.relay.get("/v1/annotations")["annotations"]
        if one["kind"] == "election"][-1] == lost.name)
    lost.kill()
    wait_for("a new leader", lambda: rig.relay.get("/v1/cluster")["leader"] in ("a", "b"))
    labels = [one["label"] for one in rig.relay.get("/v1/problems")["problems"]]
    rig.check("the zone first, instead of its node",
              labels[0] == "zone_down" and "voter_unreachable" not in labels, labels)

    def noted(relay: Node) -> list[Table]:
        return relay.get("/v1/annotations?since=1h")["annotations"]

    wait_for("the same annotations on both nodes, with the loss and the election", lambda: (
        (found := noted(rig.relay)) == noted(rig.relays[1])
        and any(one["kind"] == "node_down" and one["ongoing"] for one in found)
        and [one["subject"] for one in found if one["kind"] == "election"][-1] != lost.name))
    page = rig.open("", "operate")
    page.shows("#safety", "degraded")
    page.shows("#problems li:first-child", "Zone north is down")
    page.choose("See the nodes", "#problems li:first-child")
    page.shows(".cluster-zone:first-child", "Zone north", "down", "has not responded")
    page.shows("#changes", "c is unreachable", "ongoing", "was elected leader")
    page.check_looks("cluster-zone-down")
    rig.mend()
    wait_for("the end of the loss", lambda: not any(
        one["kind"] == "node_down" and one["ongoing"] for one in noted(lost)))
