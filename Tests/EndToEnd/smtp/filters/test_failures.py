"""Filters that are absent, slow or broken, with each value of on_failure."""

import socket
import threading
import time

import pytest

from kit.messages import FIELDS, long_text, message
from kit.milter import Answer, Event, Milter, then_close
from kit.milter_protocol import (
    BODY, CONNECT, CONTINUE, END, HEADER, MAIL, NAMES, NEGOTIATE, ONLY_END, PROGRESS, RCPT, REJECT,
    STAGES, add_field, add_recipient, change_sender, number, packet, quarantine, replace_body,
    reply)
from kit.node import Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for

REPLIES = {"tempfail": "451 4.7.1", "reject": "550 5.7.1", "accept": None}
OLD = long_text("old", 200_000)
UNFINISHED = b"".join([add_field("X-New", "a"), change_sender("<new@client.test>"),
                       add_recipient("<added@example.test>"), quarantine("Unfinished")])
FAULTS: dict[str, dict[str, Answer]] = {
    **{f"closes at {NAMES[stage]}": {stage: then_close()} for stage in STAGES},
    "a change at MAIL": {MAIL: add_field("X-New", "a") + CONTINUE},
    "a change at a field": {HEADER: replace_body(b"a\r\n") + CONTINUE},
    "negotiates at RCPT": {RCPT: packet(NEGOTIATE, number(6) + number(0) + number(0))},
    "an unknown answer": {END: packet("?")},
    "an empty packet": {MAIL: number(0)},
    "half a length": {RCPT: then_close(CONTINUE[:2])},
    "half a packet": {END: then_close(add_field("X-New", "a")[:8])},
    "a packet of 4 GB": {END: number(0xFFFF_FFFF) + b"b"},
    "a field without an end": {END: packet("h", b"X-New") + CONTINUE},
    "a field's name with a line end": {END: add_field("X-New: a\r\nBcc", "b") + CONTINUE},
    "an address with a line end": {END: add_recipient("<a@example.test>\r\nRSET") + CONTINUE},
    "a refusal with code 250": {END: reply("250 2.0.0 Fine")},
    "changes, then closes": {END: then_close(UNFINISHED)},
    "half a new body, then closes": {END: then_close(replace_body(OLD.upper())[:150_000])},
    "a whole new body, then closes": {END: then_close(replace_body(b"New.\r\n"))},
}
BAD_NEGOTIATIONS: dict[str, Answer] = {
    "closes at once": then_close(),
    "version 1": packet(NEGOTIATE, number(1) + number(0) + number(0)),
    "a short negotiation": packet(NEGOTIATE, number(6)),
    "answers instead of negotiating": CONTINUE,
    "is a mail server": b"220 other.test ESMTP\r\n",
}


def log_lines(rig: Rig, milter: Milter) -> list[Table]:
    return rig.relay.logged("filter failed", f'"{milter.name}"')


def fails(rig: Rig, client: Client, milter: Milter, on_failure: str, earlier: int = 0) -> None:
    """Sends a message, and checks that on_failure decides and the log has a new line."""
    if start := REPLIES[on_failure]:
        found = client.submit(message(body=OLD), rig.recipient())
        rig.check(start, f"{found.code} {found.text}".startswith(start), str(found))
    else:
        mail = rig.deliver(client, message(body=OLD))
        rig.has_content(mail, [*FIELDS, b"X-Good: yes"], OLD)
        rig.equal("the sender", mail.sender, "sender@client.test")
    line = wait_for("the log line", lambda: log_lines(rig, milter)[earlier:])
    rig.check("filter and reason in the log",
              line[-1].get("filter") == milter.name and line[-1].get("reason"), line[-1])


def before_good_filter(rig: Rig, milter: Milter, **settings: object) -> int:
    good = rig.milter(f"good-{len(rig.relay.filters)}", steps=ONLY_END)
    good.script = {END: add_field("X-Good", "yes") + CONTINUE}
    port = rig.behind(milter, **settings)
    rig.add_filter(good, port)
    return port


def recovers(rig: Rig, client: Client, milter: Milter) -> None:
    milter.script = {END: add_field("X-Again", "yes") + CONTINUE}
    if client.greeting.code == 220:
        client.say("RSET")
        rig.has_content(rig.deliver(client), [*FIELDS, b"X-Again: yes", b"X-Good: yes"])


@pytest.mark.parametrize("on_failure", REPLIES)
def test_broken(rig: Rig, on_failure: str) -> None:
    bad, rude = rig.milter("bad"), rig.milter("rude")
    absent = [rig.milter("absent-inet", listens=False),
              rig.milter("absent-unix", listens=False, path=rig.folder / "absent.socket")]
    ports = {milter: before_good_filter(rig, milter, on_failure=on_failure)
             for milter in (bad, *absent)}
    ports[rude] = before_good_filter(rig, rude, on_failure=on_failure, keep_connections=False)
    rig.start()
    cases = [(name, bad, script) for name, script in FAULTS.items()]
    cases += [(name, rude, {NEGOTIATE: answer}) for name, answer in BAD_NEGOTIATIONS.items()]
    for name, milter, script in cases:
        milter.script, earlier = script, len(log_lines(rig, milter))
        with rig.case(name), Client(ports[milter]) as client:
            fails(rig, client, milter, on_failure, earlier)
            recovers(rig, client, milter)
    for milter in absent:
        with rig.case(milter.name), Client(ports[milter]) as client:
            fails(rig, client, milter, on_failure)
            wait_for("the status note", lambda: milter.name in rig.relay.notes("filter_failing"))
            milter.listen()
            recovers(rig, client, milter)
            rig.deliver(ports[milter])
            wait_for("the note to go",
                     lambda: milter.name not in rig.relay.notes("filter_failing"))


def test_surplus(rig: Rig) -> None:
    """An answer too many must not be taken for the verdict that is still to come."""
    milter = rig.milter("twice")
    port = rig.behind(milter)
    rig.start()
    for stage in STAGES:
        milter.script = {END: REJECT}
        milter.script[stage] = (REJECT if stage == END else CONTINUE) + CONTINUE
        with rig.case(f"two answers at {NAMES[stage]}"), Client(port) as client:
            for attempt in ("first", "second"):
                found = client.submit(message(), rig.recipient())
                rig.check(f"the {attempt} message to be refused", found.code in (451, 550), found)
                milter.script = {END: REJECT}
                client.say("RSET")


@pytest.mark.parametrize("on_failure", REPLIES)
def test_silent(rig: Rig, on_failure: str) -> None:
    """A slow machine can make these filters fail at an earlier stage, with the same outcome."""
    scripts: dict[str, dict[str, Answer]] = {
        "negotiation": {NEGOTIATE: b""}, "connect": {CONNECT: b""}, "rcpt": {RCPT: b""},
        "half-a-packet": {MAIL: CONTINUE[:3]}, "end": {END: UNFINISHED}}
    milters = [rig.milter(f"silent-{name}") for name in scripts]
    ports = [before_good_filter(rig, milter, on_failure=on_failure, timeout="1s")
             for milter in milters]
    rig.start()
    for milter, port, script in zip(milters, ports, scripts.values()):
        milter.script, start = script, time.monotonic()
        with rig.case(milter.name), Client(port) as client:
            fails(rig, client, milter, on_failure)
            least, seconds = 10 if milter.events.at(END) else 1, time.monotonic() - start
            rig.check(f"a wait of {least} s", seconds > least * 0.95, seconds)


def test_progress(rig: Rig) -> None:
    """Content has 10 s here. The filter needs 12 s, and reports progress meanwhile."""
    def work(event: Event) -> bytes:
        for _ in range(24):
            event.connection.sendall(PROGRESS)
            time.sleep(0.5)
        return add_field("X-Slow", "yes") + CONTINUE

    milter = rig.milter("slow", steps=ONLY_END)
    milter.script = {END: work}
    port = rig.behind(milter, timeout="1s", on_failure="accept")
    rig.start()

    def once_asked() -> list[bytes] | None:
        # A slow machine may need more than 1 s for the negotiation.
        fields = rig.deliver(port).fields
        return fields if milter.events.at(END) else None

    rig.equal("the last field", wait_for("the filter to be asked", once_asked)[-1], b"X-Slow: yes")


def test_waiting(rig: Rig) -> None:
    """The relay has one event loop, and serves others while a filter does not answer."""
    milter = rig.milter("busy")
    port = rig.behind(milter)
    rig.start()
    for stage, leaves in ((BODY, False), (END, False), (END, True)):
        asked, released = threading.Event(), threading.Event()

        def block(_: Event) -> bytes:
            asked.set()
            released.wait(PATIENCE_SECONDS)
            return CONTINUE

        milter.script = {stage: block}
        with rig.case(f"at {NAMES[stage]}, client leaves: {leaves}"), Client(port) as client:
            recipient = rig.recipient()
            rig.accepted(client.envelope([recipient]))
            content = message(body=OLD)
            client.send(b"BDAT %d LAST\r\n" % len(content) + content)
            wait_for("the filter to be asked", asked.is_set)
            milter.script = {}
            if leaves:
                client.socket.shutdown(socket.SHUT_RDWR)
                # The client has no reply, so the message may or may not be sent.
                rig.claimed.add(recipient)
            rig.deliver(rig.relay.port)
            rig.has_content(rig.deliver(port))
            rig.check("no delivery before the answer", recipient not in rig.host.mails)
            released.set()
            if not leaves:
                rig.accepted(client.read("BDAT"))
                rig.has_content(rig.arrived(recipient), body=OLD)
            rig.has_content(rig.deliver(port))
