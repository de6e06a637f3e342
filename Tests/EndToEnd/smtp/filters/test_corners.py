"""Rare commands, and what a sender or a hanging disk could make a filtered session cost."""

import struct
import subprocess

import pytest

from kit.certificates import Certificate
from kit.messages import FIELDS, STRANGER, long_text, message
from kit.milter_protocol import (
    CONTINUE, DISCARD, END, HEADER, HELO, MAIL, NO_REPLY, change_field, packet, replace_body,
    strings)
from kit.rig import Rig
from kit.smtp_client import Client, tls_context
from kit.system import ROOT, need

UNKNOWN = "U"


def test_corners(rig: Rig) -> None:
    milter = rig.milter("corners", steps=NO_REPLY[HEADER])
    port = rig.behind(milter)
    rig.relay.settings["relay"]["max_recipients"] = 100
    rig.start()
    with rig.case("unknown commands"), Client(port) as client:
        milter.script = {UNKNOWN: CONTINUE}
        rig.begins(client.say("WHAT now"), "WHAT: 500")
        milter.script = {UNKNOWN: packet("y", strings("502 5.5.1 Not here"))}
        rig.begins(client.say("WHAT else"), "WHAT: 502 5.5.1 Not here")
        rig.accepted(client.envelope([recipient := rig.recipient()]))
        rig.begins(client.say("WHAT within"), "WHAT: 500")
        rig.accepted(client.content(message()))
        rig.arrived(recipient)
        rig.equal("the commands", [event.words for event in milter.take().at(UNKNOWN)],
                  [["WHAT now"], ["WHAT else"]])
    with rig.case("a discard of the connection is ignored"):
        milter.script = {HELO: DISCARD}
        rig.has_content(rig.deliver(port))
    with rig.case("a new body, line by line"):
        body = long_text("new", 600_000)
        milter.script = {END: replace_body(body, 100) + CONTINUE}
        rig.has_content(rig.deliver(port), body=body)
    with rig.case("thousands of deletions"):
        deletions = [change_field(number, "X-Spam", "") for number in range(3_000, 0, -1)]
        milter.script = {END: b"".join(deletions) + CONTINUE}
        rig.has_content(rig.deliver(port, message(FIELDS + [b"X-Spam: no"] * 3_000)))
    with rig.case("refused recipients count too"), Client(port, STRANGER) as client:
        milter.script = {}
        client.envelope([])
        codes = [client.say("RCPT TO:<a@elsewhere.test>").code for _ in range(201)]
        rig.equal("the codes", codes, [550] * 200 + [452])


def test_certificates(rig: Rig) -> None:
    milter = rig.milter("all")
    authority = Certificate("Clients", is_ca=True)
    files = {"relay": Certificate("relay.test"), "ca": authority,
             "front": Certificate("front.test", issuer=authority)}
    for name, certificate in files.items():
        (rig.folder / name).write_bytes(certificate.pem())
    own = str(rig.folder / "relay")
    port = rig.relay.add_listener(tls="starttls", certificate=own, key=own,
                                  xclient_trusted=[STRANGER])
    rig.relay.settings["relay"]["client_ca"] = str(rig.folder / "ca")
    rig.add_filter(milter)
    rig.start()
    context = tls_context()
    context.load_cert_chain(rig.folder / "front")
    with rig.case("a certificate belongs to the front alone"), Client(port, STRANGER) as client:
        client.start_tls(context)
        for name in ("front.test", None):
            rig.deliver(client)
            macros = milter.take().at(MAIL)[0].macros
            rig.equal("the names", [macros.get("{cert_subject}"), macros.get("{auth_authen}")],
                      [name, name])
            client.say("XCLIENT ADDR=192.0.2.9")


@pytest.mark.slow
def test_hanging_disk(rig: Rig) -> None:
    """The body cannot be read back, so the filter never sees its end."""
    need({"gcc": "gcc"})
    library, delays = rig.folder / "slow.so", rig.folder / "delays"
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", library,
                    ROOT / "Tests/Process/Preloads/slow.c"], check=True)
    delays.write_bytes(bytes(8))
    rig.relay.environment |= {"LD_PRELOAD": str(library), "POSTHOUSE_SLOW_FILE": str(delays)}
    port = rig.behind(rig.milter("all"), on_failure="accept")
    rig.start()
    with delays.open("r+b", buffering=0) as file, Client(port) as client:
        file.write(struct.pack("=i", -1))
        reply = client.submit(message(body=long_text("old", 200_000)), rig.recipient())
        rig.begins(reply, ".: 451 4.3.2")
        file.seek(0)
        file.write(bytes(4))
        rig.has_content(rig.deliver(client))
