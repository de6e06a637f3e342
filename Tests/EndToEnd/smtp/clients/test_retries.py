"""A client's retry is delivered once, and a deliberate repeat is delivered again."""

import contextlib
import email.utils
import itertools
import select
import signal
import smtplib
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from kit import milter_protocol as protocol
from kit.messages import SENDER
from kit.node import Node
from kit.postfix import Postfix
from kit.rig import Rig
from kit.smtp_client import Client, stuffed
from kit.system import (LOOPBACK, PATIENCE_SECONDS, Daemon, Listener, free_port, is_listening,
                        need, wait_for)
from smtp.sendmail.sendmail_rig import SendmailRig


def compose(to: str, *fields: str, age_seconds: int = 0, has_id: bool = True) -> bytes:
    date = email.utils.formatdate(time.time() - age_seconds)
    lines = [f"From: {SENDER}", f"Date: {date}", *[f"Message-ID: <{to}>"] * has_id, *fields]
    return "\r\n".join([*lines, "", "Hello.", ""]).encode()


def submit(port: int, content: bytes, *to: str, source: str = LOOPBACK) -> str:
    with Client(port, source) as client:
        return client.submit(content, *to).must_be(250).queue_id


def end_early(port: int, content: bytes, to: str, *, reads_on: bool = False) -> None:
    """Closes the connection, or only its own side, in the packet of the final dot."""
    with contextlib.closing(Client(port)) as client:
        client.envelope([to]).must_be(250)
        client.say("DATA").must_be(354)
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        client.send(stuffed(content))
        if reads_on:
            client.socket.shutdown(socket.SHUT_WR)
            client.read().must_be(250)


def copies(rig: Rig, *recipients: str) -> list[int]:
    """Counts queue ids, since the cluster may repeat a killed node's delivery."""
    rig.expect_mail(*recipients)
    rig.wait_until_empty()
    return [len({mail.values("Received")[0] for mail in rig.host.arrivals if to in mail.recipients})
            for to in recipients]


def is_half_closed(port: int) -> bool:
    """Whether a connection to this port is in the state CLOSE_WAIT."""
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    return any(row[1].endswith(f":{port:04X}") and row[3] == "08" for row in rows)


def fatal_proxy(rig: Rig, victim: Node) -> int:
    """Kills the node in place of passing on its reply to a message."""
    def serve(near: socket.socket) -> None:
        with socket.create_connection((LOOPBACK, victim.port)) as far:
            while ready := select.select([near, far], [], [], PATIENCE_SECONDS)[0]:
                data = ready[0].recv(65_536)
                if b"Ok id=" in data:
                    victim.kill()
                if b"Ok id=" in data or not data:
                    return
                (far if ready[0] is near else near).sendall(data)

    port = free_port()
    rig.callback(Listener(LOOPBACK, port, serve).close)
    return port


def test_at_another_node(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    rig.wait_until_healthy()
    victim, to = rig.leader(), rig.recipient()
    other, content = next(one for one in rig.relays if one is not victim), compose(to)
    with pytest.raises(smtplib.SMTPServerDisconnected):
        smtplib.SMTP(LOOPBACK, fatal_proxy(rig, victim)).sendmail(SENDER, [to], content)

    def resend() -> str | None:
        with Client(other.port) as client:
            reply = client.submit(content, to)
            return reply.queue_id if reply.code == 250 else None

    retry = wait_for("the retry's reply", resend)
    dropped = other.wait_for_event(id=retry, event="dropped")
    first = dropped["other_id"]
    repeated = other.wait_for_event(id=first, event="repeated")
    rig.equal("the first copy's event", (repeated["other_id"], repeated["to"]), (retry, to))
    rig.contains("the trace of the first copy", other.command("trace", first), "retry", retry)
    rig.contains("the trace of the retry", other.command("trace", retry), "retry", first)
    victim.start()
    rig.equal("the copies", copies(rig, to), [1])
    rig.contains("the copy", rig.arrived(to).content, f"id {first}")


def test_after_a_restart(rig: Rig) -> None:
    rig.start()
    to, stopped = rig.recipient(), rig.recipient()
    content = compose(to)
    with pytest.raises(ConnectionError):
        submit(fatal_proxy(rig, rig.relay), content, to)
    rig.relay.start()
    submit(rig.relay.port, content, to)
    rig.equal("the copies after the retry", copies(rig, to), [1])
    submit(rig.relay.port, content, to)
    rig.equal("the copies after a further repeat", copies(rig, to), [2])
    content = compose(stopped)
    submit(rig.relay.port, content, stopped)
    rig.relay.stop()
    rig.relay.start()
    submit(rig.relay.port, content, stopped)
    rig.equal("the copies around an orderly stop", copies(rig, stopped), [2])


def test_after_a_lost_connection(rig: Rig) -> None:
    milter, numbers = rig.milter("stamp"), itertools.count()
    milter.script[protocol.END] = lambda _: (
        protocol.add_field("X-Scan", str(next(numbers))) + protocol.CONTINUE)
    filtered = rig.behind(milter)
    rig.start()
    port = rig.relay.port
    same, stamped, changed, tagged, elsewhere, old, nameless, reader = (
        rig.recipient() for _ in range(8))
    mail = {to: compose(to) for to in (same, stamped, changed, tagged, elsewhere, reader)}
    mail |= {old: compose(old, age_seconds=4000), nameless: compose(nameless, has_id=False)}
    for to, content in mail.items():
        end_early(filtered if to == stamped else port, content, to, reads_on=to == reader)
    rig.host.wait_for(mail)
    mail[changed] = mail[changed].replace(b"Hello", b"Hullo")
    mail[tagged] = b"Posthouse-Tags: a=1\r\n" + mail[tagged]
    for to, content in mail.items():
        submit(filtered if to == stamped else port, content, to,
               source="127.0.0.2" if to == elsewhere else LOOPBACK)
    rig.equal("the copies of retries", copies(rig, same, stamped), [1, 1])
    rig.equal("the copies of other mail", copies(rig, changed, tagged, elsewhere, old, nameless),
              [2] * 5)
    rig.equal("the copies of a client that has read its reply", copies(rig, reader), [2])


def test_behind_haproxy(rig: Rig) -> None:
    need({"haproxy": "haproxy"})
    rig.start()
    port, gone, reader = free_port(), rig.recipient(), rig.recipient()
    (config := rig.folder / "haproxy.cfg").write_text(
        f"listen smtp\n bind {LOOPBACK}:{port}\n server a {LOOPBACK}:{rig.relay.port}\n")
    rig.callback(Daemon("haproxy", "-db", "-f", str(config)).kill)
    wait_for("the start of HAProxy", lambda: is_listening(port))
    for to in gone, reader:
        content = compose(to)
        with contextlib.closing(Client(port)) as client:
            client.envelope([to]).must_be(250)
            client.say("DATA").must_be(354)
            # HAProxy sends the dot and the end of the connection separately.
            rig.relay.daemon.freeze()
            client.send(stuffed(content))
            client.socket.shutdown(socket.SHUT_WR)
            if to == gone:
                client.close()
            wait_for("the end at the node", lambda: is_half_closed(rig.relay.port))
            rig.relay.daemon.process.send_signal(signal.SIGCONT)
            if to == reader:
                client.read().must_be(250)
        rig.arrived(to)
        submit(port, content, to)
        rig.equal("the copies", copies(rig, to), [1 if to == gone else 2])


def test_deliberate_repeats(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    rig.wait_until_healthy()
    to = rig.recipient()
    content = compose(to)
    for relay in rig.relays * 2:
        submit(relay.port, content, to)
    rig.equal("the copies", copies(rig, to), [6])


def test_keys(rig: Rig) -> None:
    rig.cluster()
    rig.start()
    rig.wait_until_healthy()
    to, other = rig.recipient(), rig.recipient()

    def keyed(subject: str = "Order", key: str = "order-1") -> bytes:
        return compose(rig.recipient(), f"Subject: {subject}", f"Posthouse-Idempotency-Key: {key}")

    ids = {submit(relay.port, keyed(), to) for relay in rig.relays}
    rig.equal("the ids, and the copies", (len(ids), copies(rig, to)), (1, [1]))
    rig.check("the field is removed", b"Idempotency" not in rig.arrived(to).content)
    submit(rig.relay.port, keyed(), other)
    submit(rig.relay.port, keyed(subject="Refund"), to)
    submit(rig.relay.port, keyed(key="order-2"), to)
    rig.equal("the copies of other mail", copies(rig, to, other), [3, 1])


def test_keys_of_users(rig: SendmailRig) -> None:
    port = rig.relay.add_submission()
    rig.start()
    to, header = rig.recipient(), "Posthouse-Idempotency-Key: night-1\r\nSubject: Job\r\n\r\n"
    for text in "first", "second":
        rig.output(f"sendmail -f {SENDER} {to}", header + text)
    wait_for("an empty drop folder", lambda: not rig.files())
    rig.equal("the copies from sendmail", copies(rig, to), [1])
    with Client(port) as client:
        client.sign_in()
        for text in "third\r\n", "fourth\r\n":
            client.submit((header + text).encode(), to).must_be(250)
    rig.equal("the copies with those of another user", copies(rig, to), [2])


@pytest.mark.long
def test_real_clients(rig: Rig) -> None:
    need({"swaks": "swaks", "postfix": "postfix"})
    rig.start()
    to, relayed = rig.recipient(), rig.recipient()
    (path := rig.folder / "message").write_bytes(compose(to))

    def swaks(port: int) -> int:
        return subprocess.run(
            ["swaks", "--server", f"{LOOPBACK}:{port}", "--from", SENDER, "--to", to,
             "--data", f"@{path}"], capture_output=True, timeout=PATIENCE_SECONDS).returncode

    rig.check("swaks fails", swaks(fatal_proxy(rig, rig.relay)) != 0)
    rig.relay.start()
    rig.equal("the retry of swaks", swaks(rig.relay.port), 0)
    postfix = Postfix(tempfile.gettempdir(), fatal_proxy(rig, rig.relay))
    rig.callback(postfix.stop)
    postfix.start()
    submit(postfix.port, compose(relayed), relayed)
    wait_for("the kill", lambda: not rig.running)
    rig.relay.start()
    postfix.sink_port = rig.relay.port
    postfix.write_main()
    postfix.control("reload")
    wait_for("the retry of Postfix", lambda: postfix.control("flush") and not postfix.queued())
    rig.equal("the copies", copies(rig, to, relayed), [1, 1])
    rig.equal("the retries", len(rig.relay.events(event="repeated")), 2)
