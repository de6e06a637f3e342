"""Mail through the admin port: idle connections, `Expect`, and what the events keep."""

import http.client
import socket

from kit.messages import SENDER
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, wait_for

PATH = f"/v1/messages?from={SENDER}&to=ann@far.test"


def connect(rig: Rig) -> socket.socket:
    return rig.enter_context(socket.create_connection(rig.relay.admin.split(":"), PATIENCE_SECONDS))


def announce(rig: Rig, size_bytes: int) -> socket.socket:
    client = connect(rig)
    client.sendall(f"POST {PATH} HTTP/1.1\r\nHost: localhost\r\nContent-Type: message/rfc822\r\n"
                   f"Content-Length: {size_bytes}\r\nExpect: 100-Continue\r\n\r\n".encode())
    return client


def head(client: socket.socket) -> tuple[int, bool]:
    """The next status, and whether the node will close the connection."""
    with client.makefile("rb", buffering=0) as stream:
        status = int(stream.readline().split()[1])
        return status, http.client.parse_headers(stream).get("Connection", "").lower() == "close"


def test_idle_connections_lock_nobody_out(rig: Rig) -> None:
    node = rig.relay
    node.launcher = ["prlimit", "--nofile=256"]
    node.settings["delivery"]["enabled"] = False
    rig.leaves_mail_queued = True
    rig.start()
    stalled = announce(rig, 100)
    rig.equal("the invitation", head(stalled)[0], 100)
    stalled.sendall(b"Subject: half\r\n")
    idle = [connect(rig) for _ in range(300)]
    rig.equal("the stalled upload", head(stalled)[0], 503)
    rig.equal("the health check", node.request("/readyz").status, 200)
    rig.equal("the oldest idle connection", idle[0].recv(1), b"")
    rig.accepted(rig.attempt(node.port))
    rig.equal("queued messages", node.get("/v1/queue")["total"], 1)
    node.daemon.wait_for_line("HTTP connections are closed to make room")


def test_expect(rig: Rig) -> None:
    rig.start()
    client = announce(rig, 3)
    rig.equal("the invitation", head(client)[0], 100)
    client.sendall(b"x\r\n")
    rig.equal("the answer", head(client), (202, False))
    rig.arrived("ann@far.test")
    rig.equal("the refusal before the body", head(announce(rig, 2 << 30)), (413, True))


def test_events_name_the_client_and_keep_meta_as_sent(rig: Rig) -> None:
    def nested(levels: int) -> str:
        return '{"a":' * levels + "[18446744073709551615,19.90]" + "}" * levels

    node = rig.relay
    rig.start()
    for levels, status in (48, 400), (47, 202):
        answer = node.request(PATH, b"x\r\n", {"Posthouse-Meta": nested(levels)})
        rig.equal(f"the answer to {levels} levels", answer.status, status)
    rig.arrived("ann@far.test")
    wait_for("the client in the log", lambda: node.logged("accepted", '"client":"127.0.0.1"'))
    node.wait_for_event(event="accepted")
    events = node.command("events", "--since", "1h", "-o", "json")
    rig.check("meta and client", nested(47) in events and '"ip":"127.0.0.1"' in events, events)
