"""Clients that send nonsense, send too much, or close early."""

import contextlib
import socket
import ssl
import struct
from collections.abc import Callable

from kit.certificates import Certificate
from kit.messages import HELO, MESSAGE, SENDER
from kit.rig import Rig
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, PATIENCE_SECONDS, run, write_secret

MAIL = "MAIL FROM:<a@b.test>"
# The commands, by the codes that may refuse them.
MALFORMED = {
    (500,): ["", "NOOP " + "x" * 20_000],
    (500, 502): ["FOO"],
    (500, 501, 553): ["MAIL FROM:<a\0@b.test>"],
    (500, 502, 503, 504, 530, 538): ["AUTH PLAIN"],
    (454, 500, 502, 503): ["STARTTLS"],
    (501,): ["MAIL", "MAIL FROM:", "MAIL FROM:<a@b.test", "MAIL FROM:a@b.test>", f"{MAIL} SIZE=x",
             f"{MAIL} SIZE=", f"{MAIL} RET=ALL", "EHLO", "HELO"],
    (501, 553): [f"MAIL FROM:<{address}>" for address in (
        "a@b..test", "@b.test", "a b@c.test", "a@[999.1.1.1]", "a@-b.test", "a" * 321 + "@b.test")],
    (501, 552): [f"{MAIL} SIZE=99999999999999999999"],
    (501, 504, 555): [f"{MAIL} BODY=7", f"{MAIL} FOO=BAR"],
    # BDAT owes its bytes even when it is refused. Here they are the line end.
    (503,): ["RCPT TO:<a@b.test>", "DATA", "BDAT 2 LAST\r\n"],
    (552,): [f"{MAIL} SIZE=50000001"],
    (250, 501): ["RSET x"]}


def commands(recipient: str) -> str:
    return f"EHLO {HELO}\r\nMAIL FROM:<{SENDER}>\r\nRCPT TO:<{recipient}>\r\nDATA\r\n"


def cut(client: Client, data: bytes) -> None:
    """Sends, and closes the connection. After an even number of bytes, it resets it."""
    client.send(data)
    is_reset = len(data) % 2 == 0
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", is_reset, 0))
    client.close()


def test_bad_input(rig: Rig) -> None:
    """The rig fails the test if any of this mail arrives."""
    rig.start()
    port = rig.relay.port
    for codes, lines in MALFORMED.items():
        for line in lines:
            with rig.case(repr(line[:60])), Client(port) as client:
                client.hello()
                client.say(line).must_be(*codes)
                rig.accepted(client.say("NOOP"))
    with rig.case("a dot alone between line feeds"), Client(port) as client:
        client.envelope([rig.recipient()])
        client.say("DATA").must_be(354)
        rig.begins(client.say("A: b\r\n\r\nx\n.\nMAIL FROM:<evil@x.test>\r\n."), "A: 550")
        rig.check("the end of the session", client.is_closed())
    with rig.case("a transaction is cut at every byte"):
        start, content = commands(rig.recipient()).encode(), b"A: b\r\n\r\n..\r\nend\r\n.\r\n"
        for count in range(len(start) + 1):
            cut(Client(port), start[:count])
        for count in range(len(content)):
            (client := Client(port)).envelope([rig.recipient()])
            client.say("DATA").must_be(354)
            cut(client, content[:count])
    rig.deliver(port)
    rig.equal("/livez", rig.relay.request("/livez").status, 200)


def test_too_much(rig: Rig) -> None:
    node = rig.relay
    del node.settings["relay"]["max_errors"]
    rig.start()
    # The node may also hang up on this client.
    with Client(node.port) as client, contextlib.suppress(ConnectionError):
        client.send(b"a" * (10 << 20) + b"\r\n")
        rig.begins(client.read("a line of 10 MB"), "a line of 10 MB: 5")
    with rig.case("100,000 recipients"), Client(node.port) as client:
        client.envelope([])
        codes = set()
        try:
            for batch in range(100):
                client.send_lines(*(f"RCPT TO:<r{batch}-{n}@far.test>" for n in range(1_000)))
                codes.update(client.read().code for _ in range(1_000))
        except ConnectionError:
            rig.check("421 before the node hangs up", 421 in codes, codes)
        rig.equal("the other codes", codes - {421}, {250, 452})
    rig.check("less than 200 MB", node.peak_bytes() < 200e6, node.peak_bytes())
    node.settings["relay"]["max_recipients"] = 100
    node.reload()
    with rig.case("one recipient more than the limit"), Client(node.port) as client:
        rig.accepted(client.envelope(recipients := [rig.recipient() for _ in range(100)]))
        rig.begins(client.say(f"RCPT TO:<{rig.recipient()}>"), "RCPT: 452")
        rig.accepted(client.content(MESSAGE))
        rig.host.wait_for(recipients)


def until_close_notify(port: int, text: str) -> str:
    """Returns the replies. TLS runs over memory, since an SSLSocket cannot read after `unwrap`."""
    def until(step: Callable[[], bytes | None]) -> bytes | None:
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return step()
            connection.sendall(out.read())
            if more := connection.recv(65_536):
                into.write(more)
            else:
                into.write_eof()

    into, out, replies = ssl.MemoryBIO(), ssl.MemoryBIO(), b""
    tls = tls_context().wrap_bio(into, out)
    with socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS) as connection:
        until(tls.do_handshake)
        until(tls.read)
        tls.write(text.encode())
        with contextlib.suppress(ssl.SSLError):
            tls.unwrap()
        with contextlib.suppress(ssl.SSLZeroReturnError):
            while more := until(tls.read):
                replies += more
    return replies.decode()


class NetcatRig(Rig):
    programs = {"nc.openbsd": "netcat-openbsd"}


def test_a_client_that_closes_its_side_reads_every_reply(rig: NetcatRig) -> None:
    pem = write_secret(rig.folder / "relay.pem", Certificate("relay.test").pem())
    secure = rig.relay.add_listener(tls="implicit", certificate=pem, key=pem)
    rig.start()
    rest = "Subject: Hello\r\n\r\nHello.\r\n.\r\nQUIT\r\n"
    for to, replies in {
            "tcp@far.test": run(rig.folder, "nc.openbsd", "-N", LOOPBACK, str(rig.relay.port),
                                content=commands("tcp@far.test") + rest),
            "tls@far.test": until_close_notify(secure, commands("tls@far.test") + rest)}.items():
        rig.equal(f"the last replies for {to}", [line[:16] for line in replies.splitlines()[-2:]],
                  ["250 2.0.0 Ok id=", "221 2.0.0 Bye"])
        rig.arrived(to)
