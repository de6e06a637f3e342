"""New suppressions reach leased mail that is too long to be checked in one step."""

from cluster.small.backlog_rig import BacklogRig
from kit.system import wait_for


def test_an_import_stops_every_leased_list(rig: BacklogRig) -> None:
    def stay_silent(*_: object) -> None:
        rig.ended.wait()

    rig.host.script = stay_silent
    rig.relay.settings["suppression"] = {"enabled": True}
    rig.start()
    for number in range(7):
        rig.relay.send(*(f"r{n}.{number}@example.org" for n in range(900)))
    wait_for("leases", lambda: rig.relay.get("/v1/cluster").get("queue", {}).get("leased") == 7)
    gone = {f"r899.{number}@example.org" for number in range(7)}
    rig.relay.command("suppress", "add", *gone)
    wait_for("events", lambda: {one["to"] for one in rig.relay.events(event="suppressed")} == gone)
    rig.relay.kill()
