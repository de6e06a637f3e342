"""Endpoints that fail in each way, TLS, and the death of the sending node."""

import os
import socket
import time

from kit.certificates import Certificate
from kit.system import LOOPBACK, wait_for
from tenants.history.history_rig import HistoryRig
from tenants.history.peers import status


def trickle(connection: socket.socket) -> None:
    for byte in b"HTTP/1.1 200 OK\r\n" + b"X: y\r\n" * 100:
        connection.sendall(bytes([byte]))
        time.sleep(1)


def expected_recipient(rig: HistoryRig) -> str:
    rig.expect_mail(to := rig.recipient())
    return to


def test_webhook_faults(rig: HistoryRig) -> None:
    rig.expect_mail(*(f"grown{number}@x.test" for number in range(8)))
    endpoint, node = rig.add_webhook(events=["delivered"], timeout="5s"), rig.relay
    rig.start()

    def pass_event(*answers: object) -> list[tuple[float, str, str, int]]:
        """The requests that it takes."""
        before, to = len(endpoint.requests), expected_recipient(rig)
        endpoint.answers = list(answers)  # type: ignore[arg-type]
        node.send(to)
        wait_for(f"the event for {to}",
                 lambda: any(event["to"] == to for event in list(endpoint.events.values())))
        return endpoint.requests[before:]

    moved = status(307, f"Location: http://{LOOPBACK}:{endpoint.port}/elsewhere")
    requests = pass_event(status(500), moved)
    rig.equal("one path and id", {(path, name) for _, path, name, _ in requests},
              {("/hooks?x=1", requests[0][2])})
    requests = pass_event(status(429, "Retry-After: 3"))
    rig.check("the wait that was asked for", requests[1][0] - requests[0][0] >= 3, requests)
    pass_event(trickle)
    rig.check("a time-out", node.daemon.find("no complete answer in 5 s"))
    pass_event(lambda connection: connection.sendall(b"\x00 not HTTP\r\n\r\n"))

    endpoint.answers, before = [status(410)], len(endpoint.events)
    node.send(expected_recipient(rig))
    node.daemon.wait_for_line("after a reload")
    count = len(endpoint.requests)
    node.send(*(expected_recipient(rig) for _ in range(7)))
    rig.wait_until_empty()
    wait_for("the lag", lambda: node.metric("webhook_lag_seconds", may_be_unused=True) > 3)
    rig.check("a note", "fails: HTTP status 410" in node.run("cluster", "status").stdout)
    rig.equal("requests after 410", len(endpoint.requests), count)

    # The endpoint has only the second of two secrets.
    old, endpoint.secret = endpoint.secret_line, os.urandom(24)
    (rig.folder / "webhook.secret").write_text(old + endpoint.secret_line)
    endpoint.answers = [status(413)]
    node.reload()
    wait_for("all events", lambda: len(endpoint.events) == before + 8)
    rig.equal("batches after 413", [size for *_, size in endpoint.requests[count:]], [8, 4, 4])
    for _ in range(6):
        pass_event()
    count = len(endpoint.requests)
    node.request("/v1/messages", {"from": "a@x.test", "text": "Hi.",
                                  "to": [f"grown{number}@x.test" for number in range(8)]})
    wait_for("the later events", lambda: len(endpoint.events) == before + 22)
    rig.equal("the batch after eight successes",
              [size for *_, size in endpoint.requests[count:]], [8])
    wait_for("the lag to end", lambda: node.metric("webhook_lag_seconds") == 0)
    rig.equal("notes", node.get("/v1/cluster")["notes"], [])
    node.stop()
    node.start()
    pass_event()
    rig.equal("the events", list(endpoint.events.values()), node.events(event="delivered"))
    rig.equal("repeats and false signatures", (endpoint.repeats, endpoint.forged), (0, 0))


def test_webhook_tls(rig: HistoryRig) -> None:
    rig.expect_mail("before@x.test", "after@x.test")
    endpoint, node = rig.add_webhook(), rig.relay
    authority = Certificate("authority", is_ca=True)
    endpoint.tls = Certificate("hooks.test", authority).server_context()
    rig.dns.put("hooks.test", "A", LOOPBACK)
    webhook = node.settings.pop("webhook")[0] | {"url": f"https://hooks.test:{endpoint.port}"}
    rig.start()
    node.send("before@x.test")
    rig.wait_until_empty()
    node.settings["webhook"] = [webhook]
    node.reload()
    node.send("after@x.test")
    rig.check("a refusal", "certificate" in node.daemon.wait_for_line("a webhook has failed"))
    (rig.folder / "ca.pem").write_bytes(authority.pem())
    webhook["ca"] = str(rig.folder / "ca.pem")
    node.reload()
    wait_for("the events", lambda: len(endpoint.events) >= 2)
    rig.equal("the recipients", {event["to"] for event in endpoint.events.values()},
              {"after@x.test"})


def test_webhook_leader(rig: HistoryRig) -> None:
    """The leader dies with a batch that is not confirmed."""
    rig.expect_mail("one@x.test", "two@x.test")
    rig.cluster()
    endpoint = rig.add_webhook()
    rig.start()
    first = rig.leader()
    first.send("one@x.test")
    wait_for("the first events", lambda: len(endpoint.events) >= 2)
    endpoint.answers = [status(503)] * 1000
    first.send("two@x.test")
    rig.wait_until_empty()
    wait_for("a retry", lambda: len(endpoint.answers) <= 998)
    for relay in rig.relays:
        wait_for("the note", lambda: "HTTP status 503" in relay.run("cluster", "status").stdout)
    wait_for("the saved position",
             lambda: first.get("/v1/webhooks")["webhooks"][0]["waiting_since"])
    first.kill()
    endpoint.answers = []
    second = rig.leader()
    wait_for("all events", lambda: list(endpoint.events.values()) == second.events())
    rig.equal("repeats and gaps", (endpoint.repeats, endpoint.gaps), (0, []))
