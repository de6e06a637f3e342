"""The plain commands for queued mail: list, show, cat, hold, release, drop and bounce."""

import email

from flufl.bounce import all_failures

from kit.messages import DOMAIN, SENDER
from kit.next_host import withheld
from kit.rig import Rig
from kit.system import wait_for


def test_verbs(rig: Rig) -> None:
    node, to = rig.relay, rig.recipient()
    rig.host.replies[to] = "450 4.2.0 Not now"
    rig.start()
    first, second = node.send(to, header="X-Marker: first"), node.send(to)
    wait_for("the deferral",
             lambda: second in node.call("queue list --state deferred -o json").stdout)
    rig.check("the id in the list", first in node.command("queue", "list"))
    rig.check("the recipient", to in node.command("queue", "show", first))
    rig.check("the content", "X-Marker: first" in node.command("message", "cat", first))
    rig.exits(node.call("queue show nothing-like-this"), 66)
    rig.exits(node.call("queue drop --all"), 77)
    rig.exits(node.call(f"queue drop --id {first} --dry-run --yes"), 0)
    rig.equal("messages", node.get("/v1/queue")["total"], 2)
    node.command("queue", "hold", "--id", second, "--yes")
    rig.check("the hold", second in node.request("/v1/queue?state=held").text)
    node.command("queue", "drop", "--id", first, "--yes")
    wait_for("the drop", lambda: node.get("/v1/queue")["total"] == 1)
    node.command("queue", "release", "--id", second, "--yes")
    node.command("queue", "bounce", "--id", second, "--yes")
    _, permanent = all_failures(email.message_from_bytes(rig.arrived(SENDER).content))
    rig.equal("the failed recipients", permanent, {to.encode()})


def test_a_drop_stops_all_but_the_mail_in_flight(rig: Rig) -> None:
    node = rig.relay
    node.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    first, *rest = recipients = [rig.recipient() for _ in range(5)]
    with withheld(rig.host, "dot") as sessions:
        for to in recipients:
            node.send(to)
        wait_for("the final dot", lambda: sessions)
        rig.equal("the result", node.command("queue", "drop", "--domain", DOMAIN, "--yes"),
                  "matched 5, dropped 4, 1 in flight\n5 recipients of 5 messages\n")
        wait_for("the log",
                 lambda: all(node.logged("delivery ended", '"dropped"', to) for to in rest))
    rig.arrived(first)
