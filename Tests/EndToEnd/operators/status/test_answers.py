"""What the commands, health checks and metrics say about a sound node and about stopped mail."""

import socket

from kit.messages import DOMAIN, SENDER
from kit.next_host import Session
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for

LISTED = "554 5.7.1 Your IP address 127.0.0.1 is listed in zen.spamhaus.org"


def test_a_sound_node(rig: Rig) -> None:
    node = rig.relay
    rig.start()
    node.command("send", "-f", SENDER, to := rig.recipient(), content="X-Marker: sent\n\nHi.\n")
    mail = rig.arrived(to)
    rig.check("the sent mail", mail.sender == SENDER and b"X-Marker: sent" in mail.fields, mail)
    rig.deliver(node.port)
    for path in "/livez", "/readyz":
        rig.equal(path, node.request(path).status, 200)
    rig.equal("accepted messages", node.metric("accepted_total"), 2)
    status = node.get("/v1/cluster")
    rig.equal("the status", [status[name] for name in ("schema", "status", "can_lose", "leader")],
              ["posthouse.cluster/1", "healthy", 0, "a"])
    rig.exits(node.call("cluster health"), 0)
    rig.equal("the headline", node.command("cluster", "status").split()[:3],
              ["Node", "a", "HEALTHY"])
    node.stop()
    rig.exits(node.call("cluster health"), 69)


def test_a_pause_shows_everywhere(rig: Rig) -> None:
    def says(line: str, words: str) -> None:
        wait_for(f"{words!r} from {line}", lambda: words in node.call(line).stdout)

    node = rig.relay
    node.settings["delivery"]["retry"] = ["1s"]
    rig.host.script = lambda stage, _: LISTED if stage == "connect" else None
    rig.start()
    node.send(first := rig.recipient())
    says("cluster status", "MAIL STOPPED   1 critical problem\nCritical ")
    node.send(second := rig.recipient())
    says("queue retry --all --yes", "2 deliveries wait: ")
    says("queue retry --all --yes", "posthouse provider resume")
    says("cluster status", "due 0   sending 0   deferred 2")
    says(f"why {DOMAIN}", "due 0   sending or waiting 0   deferred 2")
    rig.exits(node.call("cluster health"), 0)
    rig.equal("the check", node.request("/readyz").status, 200)
    says("events --since 1h --event deferred", "zen.spamhaus.org")
    says(f"trace @{DOMAIN}", "deferred")
    rig.host.script = lambda *_: None
    rig.exits(node.call(f"provider resume smtp:{LOOPBACK}:1"), 66)
    rig.exits(node.call(f"provider resume smtp:{LOOPBACK}:{rig.host.port}"), 0)
    rig.host.wait_for([first, second])


def test_no_reply_to_the_final_dot_is_a_possible_duplicate(rig: Rig) -> None:
    def hang_up(stage: str, session: Session) -> None:
        if stage == "dot":
            session.connection.shutdown(socket.SHUT_RDWR)

    rig.leaves_mail_queued = True
    rig.relay.settings["delivery"]["retry"] = ["1h"]
    rig.host.script = hang_up
    rig.start()
    rig.relay.send(to := rig.recipient())
    rig.arrived(to)
    wait_for("the count", lambda: rig.relay.get("/v1/cluster")["possible_duplicates"] == 1)
