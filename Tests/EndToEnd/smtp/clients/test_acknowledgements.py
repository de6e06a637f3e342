"""A peer that writes in pieces never waits for a delayed acknowledgement."""

import contextlib
import http.client
import json
import os
import ssl
from collections.abc import Iterator

from kit.messages import MESSAGE, SENDER
from kit.next_host import Session
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client, stuffed, tls_context
from kit.system import PATIENCE_SECONDS, ROOT, run, wait_for


class AckRig(Rig):
    """Records for which connections the node asks for an immediate acknowledgement."""

    programs = {"cc": "gcc"}

    def configure(self, relay: Node) -> None:
        library, self.record = self.folder / "acks.so", self.folder / "acks"
        run(ROOT / "Tests/Process/Preloads", "cc", "-shared", "-fPIC", "-o", str(library), "acks.c")
        self.record.touch()
        relay.environment |= {"LD_PRELOAD": str(library), "POSTHOUSE_ACKS_FILE": str(self.record)}

    def acks(self, peer_port: int) -> int:
        return self.record.read_text().split().count(str(peer_port))

    @contextlib.contextmanager
    def acknowledged(self, what: str, peer_port: int) -> Iterator[None]:
        """What is sent within must be acknowledged although nothing follows it."""
        before = self.acks(peer_port)
        yield
        wait_for(f"the acknowledgement of {what}", lambda: self.acks(peer_port) > before)


def send_in_pieces(rig: AckRig, client: Client) -> None:
    before = rig.acks(client.port)
    rig.deliver(client)
    rig.equal("calls for a message in one write", rig.acks(client.port), before)
    for command, content in ("DATA", stuffed(MESSAGE)), (f"BDAT {len(MESSAGE)} LAST", MESSAGE):
        rig.accepted(client.envelope([to := rig.recipient()]))
        if command == "DATA":
            client.say(command).must_be(354)
        else:
            with rig.acknowledged(command, client.port):
                client.send_lines(command)
        with rig.acknowledged(f"the content after {command}", client.port):
            client.send(content[:-3])
        client.send(content[-3:])
        rig.accepted(client.read())
        rig.has_content(rig.arrived(to))


def test_clients(rig: AckRig) -> None:
    submission = rig.relay.add_submission()
    rig.start()
    with rig.case("plain text"), Client(rig.relay.port) as client:
        send_in_pieces(rig, client)
    context = tls_context(ssl.TLSVersion.TLSv1_2)
    with rig.case("TLS"), Client(submission) as client:
        client.start_tls(context)
        rig.equal("calls for a full handshake", rig.acks(client.port), 0)
        send_in_pieces(rig, client)
        session = client.tls.session
    with rig.case("a resumed handshake, which the client ends"):
        client = rig.enter_context(contextlib.closing(Client(submission)))
        client.say("STARTTLS").must_be(220)
        with rig.acknowledged("the handshake", client.port):
            client.socket = context.wrap_socket(client.socket, session=session)
        rig.check("a resumed session", client.tls.session_reused)
        with rig.acknowledged("the start of a record", client.port):
            os.write(client.tls.fileno(), b"\x17\x03\x03")
        client.close()
    web = http.client.HTTPConnection(rig.relay.admin, timeout=PATIENCE_SECONDS)
    with rig.case("HTTP"), contextlib.closing(web):
        web.request("GET", "/v1/queue")
        web.getresponse().read()
        port = web.sock.getsockname()[1]
        rig.equal("calls for a request in one write", rig.acks(port), 0)
        body = json.dumps({"from": SENDER, "to": [to := rig.recipient()], "text": "Hi."}).encode()
        web.putrequest("POST", "/v1/messages")
        web.putheader("Content-Type", "application/json")
        web.putheader("Content-Length", str(len(body)))
        with rig.acknowledged("the header", port):
            web.endheaders()
        with rig.acknowledged("half of the body", port):
            web.send(body[:20])
        web.send(body[20:])
        rig.equal("the status", web.getresponse().status, 202)
        rig.arrived(to)
    rig.equal("calls for a next hop that answers each command", rig.acks(rig.host.port), 0)


def test_next_hop(rig: AckRig) -> None:
    """The host holds its reply to RCPT back until the one to MAIL is acknowledged."""
    def script(stage: str, _: Session) -> None:
        if stage == "rcpt":
            wait_for("the acknowledgement of the first reply", lambda: rig.acks(rig.host.port))

    rig.host.extensions, rig.host.script = ["PIPELINING"], script
    rig.start()
    rig.has_content(rig.deliver(rig.relay.port))
