"""What a filter is told: stages, macros, and the client's identity."""

import socket
import struct

from kit.messages import (
    FIELDS, OURS, SENDER, STRANGER, TEXT, USER, HELO as CLIENT_NAME, long_text, message)
from kit.milter import Event, Milter
from kit.milter_protocol import (
    ABORT, BODY, CHUNK_BYTES, CONNECT, CONTINUE, DATA, END, END_OF_HEADER, EXACT_SPACES, HEADER,
    HELO, LEAVE_OUT, MAIL, MAY_SKIP, NAMES, NEGOTIATE, NO_REPLY, ONLY_END, RCPT, SKIP, STAGES,
    add_field, quarantine, reply)
from kit.rig import Rig
from kit.smtp_client import Client, stuffed
from kit.system import LOOPBACK

ALL = "".join(STAGES)


def has_macros(rig: Rig, event: Event, expected: dict[str, str | None]) -> None:
    """None stands for any text."""
    for name, value in expected.items():
        found = event.macros.get(name, "")
        rig.check(f"the macro {name} = {value or 'some text'!r} at {NAMES[event.command]}",
                  found if value is None else found == value, found)


def test_stages(rig: Rig) -> None:
    milter = rig.milter("all")
    port, submission = rig.behind(), rig.relay.add_submission()
    rig.add_filter(milter, port, submission)
    rig.relay.settings["[rewrite]"] = {"from": "*@inside.test", "to": "*@client.test"}
    rig.start()
    for case in (one_message, several_messages, pipelining, chunks, odd_content, long_line,
                 rewritten):
        with rig.case(case.__name__):
            milter.take()
            case(rig, milter, port)
            milter.script = {}
    with rig.case("signed in"), Client(submission, STRANGER) as client:
        milter.take()
        client.say("EHLO before.test")
        client.sign_in()
        rig.deliver(client)
        trace = milter.take()
        rig.equal("HELO", [event.words for event in trace.at(HELO)], [[CLIENT_NAME]])
        has_macros(rig, trace.at(HELO)[0],
                   {"{tls_version}": "TLSv1.3", "{cipher}": None, "{cipher_bits}": None})
        has_macros(rig, trace.at(MAIL)[0], {"{auth_type}": "PLAIN", "{auth_authen}": USER})
        milter.script = {END: quarantine("Spam") + CONTINUE}
        rig.claimed.add(recipient := rig.recipient())
        rig.accepted(queued := client.submit(message(), recipient))
        milter.script = {}
        milter.take()
        reason = rig.relay.held()[recipient]
        rig.check("the user in a quarantine", reason.endswith(f"Spam (user {USER})"), reason)
        rig.relay.command("queue", "drop", queued.queue_id, "--yes")
    with rig.case("the next client is not signed in"):
        rig.deliver(port)
        has_macros(rig, milter.take().at(END)[0], {"{auth_authen}": "", "{tls_version}": ""})


def one_message(rig: Rig, milter: Milter, port: int) -> None:
    first, second = rig.recipient(), rig.recipient()
    with Client(port) as client:
        for line in ("EHLO first.test", f"EHLO {CLIENT_NAME}",
                     f"MAIL FROM:<{SENDER}> BODY=8BITMIME", f"RCPT TO:<{first}> NOTIFY=NEVER",
                     f"RCPT TO:<{second}>"):
            rig.accepted(client.say(line))
        queued = client.content(message())
    rig.accepted(queued)
    for recipient in (first, second):
        rig.has_content(rig.arrived(recipient))
    trace = milter.take()
    rig.equal("the offered version", trace.at(NEGOTIATE)[0].data[:4], b"\0\0\0\6")
    rig.equal("the stages", trace.stages, "CHMRRTLNBE")
    rig.equal("the client", trace.at(CONNECT)[0].client[1:], ("4", client.port, LOOPBACK))
    rig.equal("the envelope", [event.words for event in trace if event.command in "HMR"], [
        [CLIENT_NAME], [f"<{SENDER}>", "BODY=8BITMIME"], [f"<{first}>", "NOTIFY=NEVER"],
        [f"<{second}>"]])
    rig.equal("the fields", trace.fields, FIELDS)
    rig.equal("the body", trace.body, TEXT)
    has_macros(rig, trace.at(CONNECT)[0], {
        "j": "relay.test", "v": None, "_": None, "{daemon_name}": None, "{daemon_addr}": LOOPBACK,
        "{daemon_port}": str(port), "{client_addr}": LOOPBACK, "{client_port}": str(client.port),
        "{client_name}": None, "{client_ptr}": None, "{client_resolve}": None})
    has_macros(rig, trace.at(MAIL)[0],
               {"{mail_addr}": SENDER, "{mail_host}": None, "{mail_mailer}": None})
    for event, recipient in zip(trace.at(RCPT), (first, second)):
        has_macros(rig, event,
                   {"{rcpt_addr}": recipient, "{rcpt_host}": None, "{rcpt_mailer}": None})
    for stage in (END_OF_HEADER, END):
        has_macros(rig, trace.at(stage)[0], {"i": queued.queue_id})


def several_messages(rig: Rig, milter: Milter, port: int) -> None:
    with Client(port) as client:
        rig.deliver(client)
        rig.accepted(client.envelope([rig.recipient()], sender=""))
        client.say("RSET")
        rig.deliver(client)
        client.say("EHLO renamed.test")
        rig.deliver(client)
    trace = milter.take()
    rig.equal("the stages but HELO", trace.stages.replace(HELO, ""), "CMRTLNBEMRMRTLNBEMRTLNBE")
    rig.check("an abort after RSET", RCPT + ABORT in trace.commands, trace.commands)
    rig.equal("the null sender", trace.at(MAIL)[1].words, ["<>"])
    rig.equal("the last HELO", trace.at(HELO)[-1].words, ["renamed.test"])
    rig.equal("different ids", len({event.macros["i"] for event in trace.at(END)}), 3)


def pipelining(rig: Rig, milter: Milter, port: int) -> None:
    """Replies keep their order, also when a second message follows the final dot at once."""
    first, refused, second = (rig.recipient() for _ in range(3))
    milter.script = {
        RCPT: lambda event: reply("550 5.1.1 Who?") if refused in event.words[0] else CONTINUE,
        END: add_field("X-Seen", "yes") + CONTINUE}
    start = f"MAIL FROM:<{SENDER}>\r\nRCPT TO:<{refused}>\r\nRCPT TO:<{{}}>\r\nDATA\r\n"
    codes = []
    with Client(port) as client:
        client.say(f"EHLO {CLIENT_NAME}")
        for data, replies in ((start.format(first).encode(), 4),
                              (stuffed(message()) + start.format(second).encode(), 5),
                              (stuffed(message()) + b"QUIT\r\n", 2)):
            client.send(data)
            codes += [client.read("").code for _ in range(replies)]
    rig.equal("the codes", codes, [250, 550, 250, 354, 250] * 2 + [221])
    for recipient in (first, second):
        rig.has_content(rig.arrived(recipient), [*FIELDS, b"X-Seen: yes"])


def chunks(rig: Rig, milter: Milter, port: int) -> None:
    """BDAT, cut within a field's name, within a line end, and within the header's end."""
    body = long_text("chunk", 300_000)
    content = message(body=body)
    milter.script = {END: add_field("X-Seen", "yes") + CONTINUE}
    cuts = [3, content.index(b"\n"), content.index(b"\r\n\r\n") + 3, 100_001, len(content)]
    with Client(port) as client:
        for ends in (cuts, [len(content)], [len(content)] * 2):
            recipient = rig.recipient()
            rig.accepted(client.envelope([recipient]))
            for count, (start, end) in enumerate(zip([0, *ends], ends), 1):
                last = " LAST" if count == len(ends) else ""
                client.send(f"BDAT {end - start}{last}\r\n".encode() + content[start:end])
            for _ in ends:
                rig.accepted(client.read("BDAT"))
            rig.has_content(rig.arrived(recipient), [*FIELDS, b"X-Seen: yes"], body)
            trace = milter.take()
            rig.equal("the stages", trace.stages.lstrip("CH"), "MRTLNBE")
            rig.equal("what the filter saw", (trace.fields, trace.body), (FIELDS, body))
            rig.check("chunks that libmilter takes",
                      all(len(event.data) <= CHUNK_BYTES for event in trace.at(BODY)))


def odd_content(rig: Rig, milter: Milter, port: int) -> None:
    milter.script = {END: add_field("X-Seen", "yes") + CONTINUE}
    header = message(body=b"")[:-2]
    for content, body in ((header, b""), (header + b"\r\n", b""),
                          (header + b"no field\r\nX-Late: a\r\n", b"no field\r\nX-Late: a\r\n")):
        rig.has_content(rig.deliver(port, content), [*FIELDS, b"X-Seen: yes"], body)
        trace = milter.take()
        rig.equal("what the filter saw", (trace.fields, trace.body), (FIELDS, body))
    milter.script = {}
    long = b"X-Long: start" + (b"\r\n " + b"x" * 97) * 1_000
    rig.has_content(rig.deliver(port, message([long, *FIELDS])), [long, *FIELDS])
    size = len(milter.take().at(HEADER)[0].data)
    rig.check("a field cut near 60,000 bytes", 59_000 < size < 60_100, size)


def long_line(rig: Rig, milter: Milter, port: int) -> None:
    """A filter that signs must see the repaired message."""
    fields = [*FIELDS, b"MIME-Version: 1.0", b"Content-Transfer-Encoding: quoted-printable"]
    for start in (b"", long_text("early", 200_000)):
        body = start + b"x" * 999 + b"\r\n"
        mail, trace = rig.deliver(port, message(body=body)), milter.take()
        rig.equal("the header", mail.fields[1:], fields)
        rig.equal("the text", mail.body.replace(b"=\r\n", b""), body)
        rig.equal("what the filter saw", (trace.fields, trace.body), (fields, mail.body))


def rewritten(rig: Rig, milter: Milter, port: int) -> None:
    recipient, content = rig.recipient(), message().replace(b"sender@client", b"sender@inside")
    with Client(port) as client:
        rig.accepted(client.submit(content, recipient, sender="sender@inside.test"))
    rig.has_content(rig.arrived(recipient))
    trace = milter.take()
    rig.equal("the sender", trace.at(MAIL)[0].words, [f"<{SENDER}>"])
    rig.equal("the fields", trace.fields, FIELDS)


def test_negotiation(rig: Rig) -> None:
    expected = {rig.milter(f"version-{version}", version=version):
                ALL.replace(DATA, "") if version < 4 else ALL for version in (2, 3, 4, 6)}
    expected[rig.milter("only-end", steps=ONLY_END)] = END
    expected[rig.milter("no-replies", steps=sum(NO_REPLY.values()))] = ALL
    expected[rig.milter("unix", path=rig.folder / "milter.socket")] = ALL
    sees_stages(rig, expected)


def test_steps(rig: Rig) -> None:
    expected = {}
    for stage, flag in LEAVE_OUT.items():
        expected[rig.milter(f"without-{stage}", steps=flag)] = ALL.replace(stage, "")
        expected[rig.milter(f"no-reply-{stage}", steps=NO_REPLY[stage])] = ALL
    sees_stages(rig, expected)


def sees_stages(rig: Rig, expected: dict[Milter, str]) -> None:
    """Each filter has a listener of its own."""
    ports = {milter: rig.behind(milter) for milter in expected}
    rig.start()
    for milter, stages_seen in expected.items():
        milter.script = {END: add_field("X-Seen", milter.name) + CONTINUE}
        for session in ("first", "second"):
            with rig.case(f"{milter.name}, {session} session"):
                field = f"X-Seen: {milter.name}".encode()
                rig.has_content(rig.deliver(ports[milter]), [*FIELDS, field])
                trace = milter.take()
                rig.equal("the stages", trace.stages, stages_seen)
                # Filters read the macros of stages that they left out.
                has_macros(rig, trace.at(END)[0], {"i": None, "j": None, "{mail_addr}": SENDER})


def test_options(rig: Rig) -> None:
    skips, exact = rig.milter("skips", steps=MAY_SKIP), rig.milter("exact", steps=EXACT_SPACES)
    asks = rig.milter("asks", macros={CONNECT: "{client_addr} {no_such}", MAIL: "j {mail_addr}",
                                      DATA: "{daemon_port}", END: "{client_port} i"})
    usual = rig.milter("usual")
    ports = {milter: rig.behind(milter) for milter in (skips, exact, asks, usual)}
    rig.start()
    with rig.case("skip"), Client(ports[skips]) as client:
        body = long_text("skipped", 400_000)
        skips.script = {BODY: SKIP, END: add_field("X-Seen", "yes") + CONTINUE}
        rig.has_content(rig.deliver(client, message(body=body)), [*FIELDS, b"X-Seen: yes"], body)
        rig.equal("body chunks", len(skips.take().at(BODY)), 1)
        skips.script = {}
        rig.deliver(client, message(body=body))
        rig.equal("the next body", skips.take().body, body)
    with rig.case("macro lists"):
        rig.deliver(ports[asks])
        trace = asks.take()
        for stage, names in ((CONNECT, ["{client_addr}"]), (MAIL, ["j", "{mail_addr}"]),
                             (DATA, ["{daemon_port}"]), (END, ["i", "{client_port}"])):
            sent = [name for name, value in trace.at(stage)[0].own_macros.items() if value]
            rig.equal(f"the macros at {NAMES[stage]}", sorted(sent), names)
        has_macros(rig, trace.at(RCPT)[0], {"{rcpt_addr}": None})
    spaced = [b"X-A:none", b"X-B:  two ", b"X-C:", *FIELDS]
    for milter, values, added in ((exact, ["none", "  two ", ""], [b"X-D:a", b"X-E:  b"]),
                                  (usual, ["none", " two ", ""], [b"X-D: a", b"X-E:   b"])):
        with rig.case(f"spaces, {milter.name}"):
            milter.script = {END: add_field("X-D", "a") + add_field("X-E", "  b") + CONTINUE}
            rig.has_content(rig.deliver(ports[milter], message(spaced)), spaced + added)
            rig.equal("the values", [e.words[1] for e in milter.take().at(HEADER)[:3]], values)


def test_clients(rig: Rig) -> None:
    milter = rig.milter("all")
    proxied = rig.relay.add_listener(proxy_protocol=True, proxy_trusted=[STRANGER])
    fronted = rig.relay.add_listener(xclient_trusted=[STRANGER])
    rig.add_filter(milter)
    rig.dns.put("7.2.0.192.in-addr.arpa", "PTR", "mail.client.test.")
    rig.dns.put("8.2.0.192.in-addr.arpa", "PTR", "mail.client.test.")
    rig.dns.put("mail.client.test", "A", "192.0.2.7")
    rig.dns.put("9.0.0.10.in-addr.arpa", "PTR", "lan.client.test.")
    rig.dns.put("lan.client.test", "A", "10.0.0.9")
    rig.start()
    binary = (b"\r\n\r\n\0\r\nQUIT\n\x21\x21\0\x24" + struct.pack(
        ">16s16sHH", *(socket.inet_pton(socket.AF_INET6, f"2001:db8::{n}") for n in (7, 1)), 7, 25))
    for header, expected in (
            (b"PROXY TCP4 192.0.2.7 192.0.2.1 7 25\r\n", ("mail.client.test", "4", 7, "192.0.2.7")),
            (b"PROXY TCP4 192.0.2.8 192.0.2.1 8 25\r\n", ("[192.0.2.8]", "4", 8, "192.0.2.8")),
            (b"PROXY TCP4 10.0.0.9 192.0.2.1 9 25\r\n", ("lan.client.test", "4", 9, "10.0.0.9")),
            (binary, ("[2001:db8::7]", "6", 7, "2001:db8::7"))):
        with rig.case(f"PROXY for {expected[3]}"), Client(proxied, STRANGER, header) as client:
            rig.deliver(client)
            name, *rest = milter.take().at(CONNECT)[0].client
            rig.equal("the client", (name.replace("IPv6:", ""), *rest), expected)
    with rig.case("XCLIENT"), Client(fronted, STRANGER) as client:
        rig.check("XCLIENT to be offered", "XCLIENT" in client.say("EHLO front.test").text)
        rig.begins(client.say("XCLIENT ADDR=192.0.2.9 PORT=9 NAME=far.test HELO=own.test "
                              "LOGIN=bob"), "XCLIENT: 220")
        rig.begins(client.say("XCLIENT ADDR=192.0.2.10"), "XCLIENT: 5")
        client.has_greeted = True  # As in Postfix, another EHLO would replace the name.
        rig.accepted(client.submit(message(), "far@elsewhere.test"))
        rig.arrived("far@elsewhere.test")
        trace = milter.take()
        rig.equal("the client", trace.at(CONNECT)[-1].client, ("far.test", "4", 9, "192.0.2.9"))
        rig.equal("HELO", trace.at(HELO)[-1].words, ["own.test"])
        has_macros(rig, trace.at(MAIL)[0], {"{client_addr}": "192.0.2.9", "{auth_authen}": "bob"})
    with rig.case("XCLIENT from a client that is not listed"), Client(fronted) as client:
        rig.check("no offer", "XCLIENT" not in client.say(f"EHLO {CLIENT_NAME}").text)
        rig.begins(client.say("XCLIENT ADDR=192.0.2.9"), "XCLIENT: 5")
        rig.deliver(client)
        rig.equal("the clients", [e.client[3] for e in milter.take().at(CONNECT)], [LOOPBACK])
    forged_results(rig, milter)


def forged_results(rig: Rig, milter: Milter) -> None:
    """The spellings are those of RFC 8601 §2.2."""
    forged = [b"Authentication-Results:" + rest + b"; dkim=pass" for rest in (
        b" relay.test", b"RELAY.Test", b"\r\n\trelay.test 1", b" (a comment) relay.test",
        b' "relay.test"', b" relay.test(a comment)")] + [b"authentication-results: relay.test;none"]
    others = [b"Authentication-Results: other.test; spf=pass smtp.helo=relay.test",
              b"Authentication-Results: relay.test.example; none", *FIELDS]
    fields = [*forged[:3], *others, *forged[3:]]
    for source, kept in ((STRANGER, others), (LOOPBACK, fields)):
        with rig.case(f"forged results from {source}"), Client(rig.relay.port, source) as client:
            milter.take()
            rig.equal("the header", rig.deliver(client, message(fields)).fields, [OURS, *kept])
            rig.equal("fields at the filter", len(milter.take().fields), len(kept))
