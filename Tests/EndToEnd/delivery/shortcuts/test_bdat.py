"""When BDAT is used, what arrives by it, and what its failures cost."""

from delivery.shortcuts.quirky_host import HangUp, Quirk, QuirkyHost
from delivery.shortcuts.shortcut_rig import ShortcutRig
from kit.messages import FIELDS, MESSAGE, SENDER, TEXT, long_text, message
from kit.next_host import Script, Session, say, withheld
from kit.system import run, wait_for

ALONE_BYTES, CLUSTER_BYTES = 131_072, 65_536
REFUSED = "refused@client.test"
BODIES = {
    "dots": TEXT + b".\r\n",
    "dots at the end of every buffer": (b"." * 77 + b"\r\n") * 300,
    "8-bit text": "Grüße, 世界\r\n".encode(),
    "bare LF": b"one\ntwo\r\n",
    "blanks": b"".join(b"x" * n + b" \t y  \r\n" for n in range(80)) + b" \r\n\r\n",
    "several TLS records": long_text("line", 60_000),
}


def repaired(body: bytes) -> bytes:
    return body.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n")


def refusing(stage: str, reply: str = "", closes: bool = False) -> Script:
    """Only for mail from REFUSED, and only once if it closes."""
    closed: list[Session] = []

    def script(current: str, session: Session) -> str | None:
        if current != stage or session.sender != REFUSED or closed:
            return None
        if not closes:
            return reply
        closed.append(session)
        if reply:
            say(session, reply)
        raise HangUp

    return script


def refusing_at_first(host: QuirkyHost, stage: str, reply: str) -> Script:
    return lambda now, session: reply if now == stage and session is host.sessions[0] else None


def check_limit(rig: ShortcutRig, host: QuirkyHost, limit_bytes: int) -> None:
    """The limit includes the relay's own fields, whose size only an arrival shows."""
    body, padding = long_text("line", limit_bytes - 1_500), 1
    for target in (limit_bytes, limit_bytes + 1):
        for _ in range(5):
            to = rig.submit(host.name, message(body=body + b"x" * padding + b"\r\n"))
            if not (missing := target - len(rig.delivered(host, to).content)):
                break
            padding += missing
        rig.equal(f"for {target} bytes", (missing, host.verbs[to]),
                  (0, ["BDAT" if target == limit_bytes else "DATA"]))


def test_contents(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["messages_per_connection"] = 1
    host, drop = rig.add_host(), rig.folder / "drop"
    drop.mkdir()
    rig.relay.settings["relay"]["drop_folder"] = str(drop)
    rig.start()
    for name, body in BODIES.items():
        with rig.case(name):
            mail = rig.delivered(host, rig.submit(host.name, message(body=body)), "BDAT")
            rig.equal("the body", mail.body, repaired(body))
    with rig.case("HTTP"):
        rig.relay.inject(to := rig.recipient(host.name), text=".\nno line end")
        rig.delivered(host, to, "BDAT")
    with rig.case("sendmail"):
        run(rig.folder, "env", f"POSTHOUSE_DROP_FOLDER={drop}", rig.program, "sendmail", "-i", "-f",
            SENDER, to := rig.recipient(host.name), content=f"From: {SENDER}\n\n.\nno line end")
        rig.equal("the body", rig.delivered(host, to, "BDAT").body, b".\r\nno line end\r\n")
    check_limit(rig, host, ALONE_BYTES)


def test_conditions(rig: ShortcutRig) -> None:
    rig.expect_mail(SENDER)
    rig.relay.settings["delivery"]["messages_per_connection"] = 1
    host, plain, lmtp = rig.add_host(), rig.add_host(), rig.add_host()
    rig.add_route(plain.name, f"smtp://{plain.address}:{plain.port}", tls="none")
    rig.add_route(lmtp.name, f"lmtp://{lmtp.address}:{lmtp.port}", tls="encrypt")
    rig.start()
    for name, other in {"no CHUNKING": rig.add_host(extensions=["PIPELINING"]),
                        "no PIPELINING": rig.add_host(extensions=["CHUNKING"]),
                        "no TLS": plain}.items():
        with rig.case(name):
            rig.delivered(other, rig.submit(other.name), "DATA")
    with rig.case("LMTP"):
        rig.ends(to := rig.submit(lmtp.name), "stored")
        rig.equal("the command", lmtp.verbs[to], ["DATA"])
    with rig.case("two recipients, of whom one is refused"):
        gone, to = rig.recipient(host.name), rig.recipient(host.name)
        host.replies[gone] = "550 5.1.1 No such user"
        rig.relay.send(gone, to, header=f"From: {SENDER}")
        rig.delivered(host, to, "DATA")
        rig.ends(gone, "failed", "No such user")
    with rig.case("content that looks like a command"):
        for content in (message(body=b"rCpT TO:<a@b.test>\r\n" + TEXT), MESSAGE + b"RCPT\r\n",
                        message([*FIELDS, b"X-Note: RCPT TO"]), MESSAGE + b"DATA\r\n",
                        message(body=b"bdat 1 LAST\r\n" + TEXT)):
            rig.delivered(host, rig.submit(host.name, content), "DATA")
        rig.delivered(host, rig.submit(host.name, MESSAGE + b"Database of data\r\n"), "BDAT")
    with rig.case("it is off by default"):
        del rig.relay.settings["delivery"]["chunking"]
        rig.relay.reload()
        rig.delivered(host, rig.submit(host.name), "DATA")


def in_a_row(rig: ShortcutRig, host: QuirkyHost, *senders: str) -> list[str]:
    """All are queued before the host greets."""
    with withheld(host, "connect"):
        sent = {rig.submit(host.name, sender=sender): sender for sender in senders}
    host.expected.update(to for to, sender in sent.items() if sender != REFUSED)
    return list(sent)


def test_refusals(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.expect_copies(REFUSED)
    rig.start()
    for stage in ("mail", "rcpt", "dot"):
        for reply, result in (("550 5.3.4 Too big", "failed"), ("451 4.3.0 Not now", "deferred")):
            with rig.case(f"{reply} at {stage}"):
                host = rig.add_host(script=refusing(stage, reply))
                refused, second, third = in_a_row(rig, host, REFUSED, SENDER, SENDER)
                rig.ends(refused, result, reply[10:])
                rig.equal("connections:", len(host.sessions), 1)
                rig.delivered(host, second, "BDAT")
                rig.delivered(host, third, "BDAT")
                if result == "deferred":
                    host.script = lambda *_: None
                    rig.retry(host, refused)
                    rig.equal("the attempts", host.verbs[refused], ["BDAT", "DATA"])
                    rig.equal("possible duplicates:", rig.possible_duplicates(refused), 0)
    rig.wait_until_empty()
    rig.equal("reports that quote the refusal:",
              [b"550 5.3.4 Too big" in mail.body for mail in rig.host.arrivals], [True] * 3)
    with rig.case("a refused sender on a used connection"):
        host = rig.add_host(script=refusing("mail", "550 5.1.8 Not this"))
        rig.ends(in_a_row(rig, host, SENDER, SENDER, REFUSED)[-1], "failed", "Not this")
        rig.delivered(host, rig.submit(host.name), "BDAT")


def test_faulty_hosts(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    for name, host in {
            "BDAT is unknown": rig.add_host(quirk=Quirk.LACKS_BDAT),
            "x.5.z": rig.add_host(script=refusing("dot", "554 5.5.4 Bad", closes=True))}.items():
        with rig.case(name):
            rig.delivered(host, rig.submit(host.name, sender=REFUSED), "BDAT", "DATA")
            rig.delivered(host, rig.submit(host.name), "DATA")
    for stage, reply in (("mail", "554 SMTP synchronization error"), ("dot", "554 No"),
                         ("dot", "550 BDAT is blocked"), ("dot", "554 5.3.3 Unrecognized command")):
        with rig.case(f"{reply} at {stage}, on the first connection"):
            host = rig.add_host()
            host.script = refusing_at_first(host, stage, reply)
            rig.delivered(host, rig.submit(host.name), "BDAT", "DATA")
            rig.delivered(host, rig.submit(host.name), "DATA")
    with rig.case("the refusal of DATA is final"):
        rig.expect_copies(REFUSED)
        host = rig.add_host(script=refusing("dot", "554 No"))
        rig.ends(to := rig.submit(host.name, sender=REFUSED), "failed")
        rig.equal("the commands", host.verbs[to], ["BDAT", "DATA"])
    with rig.case("a refused chunk is read as commands"):
        host = rig.add_host(quirk=Quirk.READS_REFUSED_CHUNK_AS_COMMANDS,
                            script=refusing("rcpt", "550 5.1.1 No such user"))
        refused, following = in_a_row(rig, host, REFUSED, SENDER)
        rig.ends(refused, "failed", "No such user")
        rig.delivered(host, following, "DATA")
    with rig.case("a good host gets all chunks on one connection"):
        host = rig.add_host()
        for to in in_a_row(rig, host, *[SENDER] * 4):
            rig.delivered(host, to, "BDAT")
        rig.equal("connections:", len(host.sessions), 1)
    with rig.case("a second reply to a chunk is not taken for the next message"):
        host = rig.add_host(quirk=Quirk.ANSWERS_CHUNK_TWICE,
                            script=refusing("dot", "451 4.3.0 Not now"))
        first, refused = in_a_row(rig, host, SENDER, REFUSED)
        rig.delivered(host, first)
        rig.ends(refused, "deferred", "Not now")
        rig.equal("connections:", len(host.sessions), 2)
        rig.delivered(host, rig.submit(host.name), "DATA")


def test_lost_connections(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    for stage in ("mail", "rcpt", "dot"):
        with rig.case(f"no reply at {stage}"):
            host = rig.add_host(script=refusing(stage, closes=True))
            to = in_a_row(rig, host, SENDER, SENDER, REFUSED)[-1]
            rig.ends(to, "deferred", "more than once")
            rig.check("TLS for the retry", rig.retry(host, to).session.is_encrypted)
            rig.equal("possible duplicates:", rig.possible_duplicates(to), 1)
            rig.delivered(host, rig.submit(host.name), "DATA")
    with rig.case("421 on a used connection"):
        host = rig.add_host(script=refusing("mail", "421 4.4.2 Timeout", closes=True))
        to = in_a_row(rig, host, SENDER, SENDER, REFUSED)[-1]
        rig.delivered(host, to, "DATA")
        rig.equal("possible duplicates:", rig.possible_duplicates(to), 0)
        rig.delivered(host, rig.submit(host.name), "BDAT")
    with rig.case("451, and a reset because of the unread chunk"):
        host = rig.add_host(script=refusing("mail", "451 4.4.2 Timeout", closes=True))
        to = rig.submit(host.name, message(body=long_text("line", 100_000)), REFUSED)
        rig.ends(to, "deferred", "Timeout")
        rig.retry(host, to)
        rig.equal("possible duplicates:", rig.possible_duplicates(to), 0)


def test_cluster(rig: ShortcutRig) -> None:
    rig.cluster()
    nodes = {f"{relay.name}.relay.test": relay for relay in rig.relays}
    for helo, relay in nodes.items():
        relay.settings["delivery"]["helo"] = helo
        relay.settings["delivery"]["messages_per_connection"] = 1
    rig.start()
    wide, narrow = rig.add_host(), rig.add_host()
    narrow.limit_window(8_192)
    for host, size_bytes, verb in ((wide, 30_000, "BDAT"), (wide, CLUSTER_BYTES, "DATA"),
                                   (narrow, 30_000, "DATA")):
        rig.delivered(host, rig.submit(host.name, message(body=long_text("a", size_bytes))), verb)
    host, recipients = rig.add_host(), []
    with withheld(host, "mail", 3) as sessions:
        for relay in rig.relays:
            rig.relay = relay
            recipients.append(rig.submit(host.name))
        wait_for("three transactions", lambda: len(sessions) == 3)
        nodes[sessions[0].helo].kill()
    rig.expect_copies(*recipients)
    for to in recipients:
        counted = rig.possible_duplicates(to)
        rig.check(f"at most {counted} further copies", 1 <= host.copies[to] <= 1 + counted,
                  host.copies[to])
    to = sessions[0].recipient
    rig.equal("copies of the killed node's message:", host.copies[to], 2)
    # An attempt without an outcome is not counted, so the next one is again the first.
    rig.equal("its attempt", (rig.first_attempt(to)["attempt"], host.verbs[to]), (1, ["BDAT"] * 2))
