"""SMTP, HTTP and sendmail pass one admission, as Docs/Reference/Admission.md says."""

import contextlib
import dataclasses
import http.client
import os
import pwd
import subprocess
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from urllib.parse import urlencode

from kit import milter_protocol as protocol
from kit.dkim_key import Key
from kit.http_client import Answer
from kit.messages import DOMAIN, FIELDS, MESSAGE, SENDER, long_text, message
from kit.milter import Answer as MilterAnswer, Event, Milter
from kit.milter_protocol import CONNECT, CONTINUE, END, MAIL, RCPT
from kit.next_host import Mail
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, need, wait_for
from smtp.filters.real_filters import dkim_signer

ALL = ["smtp", "http", "sendmail"]
ME = pwd.getpwuid(os.getuid()).pw_name
POSTMASTER = "postmaster@client.test"
FORGED = "ceo@bank.test"
ACCEPTED, REFUSED, DEFERRED = "accepted", "refused", "deferred"
# One of these three, and the words that the client or the log got.
Decision = tuple[str, str]


@dataclasses.dataclass(frozen=True)
class Letter:
    to: Sequence[str]
    sender: str = SENDER
    content: bytes = MESSAGE


def drop_folder(node: Node) -> Path:
    return node.path.with_suffix(".drop")


def add_drop_folders(rig: Rig) -> None:
    for node in rig.relays:
        drop_folder(node).mkdir()
        node.settings["relay"]["drop_folder"] = str(drop_folder(node))


def by_smtp(node: Node, letter: Letter) -> Decision:
    with Client(node.port) as client:
        reply = client.submit(letter.content, *letter.to, sender=letter.sender)
    return {2: ACCEPTED, 4: DEFERRED, 5: REFUSED}[reply.code // 100], reply.text


def of_answer(answer: Answer) -> Decision:
    kinds = {202: ACCEPTED, 400: REFUSED, 403: REFUSED, 413: REFUSED, 503: DEFERRED}
    return kinds[answer.status], answer.text


def whole_path(letter: Letter) -> str:
    return "/v1/messages?" + urlencode({"from": letter.sender, "to": letter.to}, doseq=True)


def by_http(node: Node, letter: Letter) -> Decision:
    return of_answer(node.request(whole_path(letter), letter.content))


def by_json(node: Node, letter: Letter) -> Decision:
    members = {"from": letter.sender, "to": letter.to, "message": letter.content.decode()}
    return of_answer(node.request("/v1/messages", members))


def by_send(node: Node, letter: Letter) -> Decision:
    ended = node.run("send", "-f", letter.sender, *letter.to, content=letter.content.decode())
    return {0: ACCEPTED, 65: REFUSED, 77: REFUSED, 75: DEFERRED}[ended.returncode], ended.stderr


def leave_file(node: Node, letter: Letter) -> Path:
    ended = subprocess.run(
        [node.program, "sendmail", "-v", "-i", "-n", "-f", letter.sender, *letter.to],
        input=letter.content, env=os.environ | {"POSTHOUSE_DROP_FOLDER": str(drop_folder(node))},
        capture_output=True, check=True, timeout=PATIENCE_SECONDS)
    return Path(ended.stderr.decode().split()[-1])


def by_sendmail(node: Node, letter: Letter) -> Decision:
    path = leave_file(node, letter)

    def decision() -> Decision | None:
        is_gone = not path.exists()
        lines = node.daemon.find(' refused"', f'"file":"{path.stem}"')
        if is_gone and not path.with_suffix(".refused").exists():
            return ACCEPTED, ""
        if lines and '"reply":"4' in lines[0]:
            return DEFERRED, lines[0]
        return (REFUSED, lines[0]) if lines and is_gone else None

    return wait_for(f"the decision about {path}", decision)


# By a name for people: the way in, and how to send.
WAYS: dict[str, tuple[str, Callable[[Node, Letter], Decision]]] = {
    "SMTP": ("smtp", by_smtp), "a whole message": ("http", by_http), "JSON": ("http", by_json),
    "posthouse send": ("http", by_send), "sendmail": ("sendmail", by_sendmail)}


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    decision: str
    # In the refusal, or in the message that arrives; None: none arrives.
    words: str | None = ""
    script: dict[str, MilterAnswer] = dataclasses.field(default_factory=dict)
    sender: str = SENDER
    content: bytes = MESSAGE
    to: Sequence[str] = ()


def at_end(changes: bytes) -> dict[str, MilterAnswer]:
    return {END: changes + CONTINUE}


CASES = [
    Case("ordinary", ACCEPTED, "Subject: Folded"),
    Case("a long line", ACCEPTED, "quoted-printable", content=message(body=b"x" * 999 + b"\r\n")),
    Case("several blocks", ACCEPTED, ".big 000001999",
         content=message(body=long_text("big", 200_000))),
    Case("too large", REFUSED, content=message(body=long_text("big", 300_000))),
    Case("too many hops", REFUSED, content=message([FIELDS[0]] * 10 + FIELDS)),
    Case("another's sender", REFUSED, "account shop may send from client.test", sender=FORGED),
    Case("another's author", REFUSED, "From domain bank.test",
         content=message([f"From: {FORGED}".encode()])),
    Case("suppressed", REFUSED, "on the suppression list", to=[f"gone@{DOMAIN}"]),
    Case("a filter refuses the client", REFUSED, "Not you",
         {CONNECT: protocol.reply("554 5.7.1 Not you")}),
    Case("a filter refuses the sender", REFUSED, "Rejected by a filter", {MAIL: protocol.REJECT}),
    Case("a filter refuses the recipient", REFUSED, "Not there",
         {RCPT: protocol.reply("550 5.1.1 Not there")}),
    Case("a filter refuses the content", REFUSED, "Spam", {END: protocol.reply("554 5.7.1 Spam")}),
    Case("a filter defers the recipient", DEFERRED, "4.7.1", {RCPT: protocol.TEMPFAIL}),
    Case("a filter defers the content", DEFERRED, "Wait", {END: protocol.reply("451 4.7.1 Wait")}),
    Case("a filter fails", DEFERRED, "4.7.1", {END: protocol.packet("?")}),
    Case("a filter discards", ACCEPTED, None, {END: protocol.DISCARD}),
    Case("a new field", ACCEPTED, "X-Seen: yes", at_end(protocol.add_field("X-Seen", "yes"))),
    Case("a new body", ACCEPTED, ".new 000000999",
         at_end(protocol.replace_body(long_text("new", 100_000)))),
    Case("a filter forges the author", REFUSED, "After the filters",
         at_end(protocol.change_field(1, "From", FORGED))),
]


def reports(rig: Rig, to: str) -> list[Mail]:
    rig.claimed.add(to)
    return [mail for mail in rig.host.arrivals if mail.recipients == [to] and not mail.sender]


def wait_for_report(rig: Rig, to: str, *words: str) -> Mail:
    return wait_for(f"a report to {to} with {words}", lambda: [
        mail for mail in reports(rig, to) if all(one.encode() in mail.content for one in words)])[0]


def shop(**settings: object) -> dict[str, object]:
    return {"name": "shop", "networks": ["0.0.0.0/0", "::/0"], "from": ["client.test"], **settings}


def check_case(rig: Rig, case: Case, name: str, node: Node, milter: Milter) -> None:
    milter.script = case.script
    way_in, send = WAYS[name]
    letter = Letter(case.to or [rig.recipient()], case.sender, case.content)
    decision, text = send(node, letter)
    rig.equal(f"the decision ({text})", decision, case.decision)
    if case.words is None:
        return
    if case.decision == ACCEPTED:
        content = rig.arrived(letter.to[0]).content
        rig.check(f"{case.words!r} in the message", case.words.encode() in content, content)
        event = node.wait_for_event(to=letter.to[0], event="delivered")
        rig.equal("the event", (event["account"], event["client"]["way_in"]), ("shop", way_in))
        return
    rig.check(f"the words {case.words!r}", case.words in text, text)
    if case.decision == REFUSED and way_in == "sendmail":
        wait_for_report(rig, POSTMASTER if case.sender == FORGED else SENDER, letter.to[0])
    if case.decision == DEFERRED and way_in == "sendmail":
        milter.script = {}
        rig.arrived(letter.to[0])


def test_ways_in(rig: Rig) -> None:
    """On three nodes, which take the cases in turn."""
    milter = rig.milter("judge")
    rig.cluster()
    add_drop_folders(rig)
    rig.add_filter(milter, ways_in=ALL, keep_connections=False)
    for node in rig.relays:
        node.settings["relay"] |= {"max_message": "300KB", "max_received": 10}
        node.settings |= {"account": [shop(ways_in=ALL)], "suppression": {"enabled": True}}
    rig.start()
    rig.leader().command("suppress", "add", f"gone@{DOMAIN}")
    for node in rig.relays:
        wait_for("the entry", lambda node=node: "gone@" in node.command("suppress", "list"))
    for number, case in enumerate(CASES):
        for offset, name in enumerate(WAYS):
            with rig.case(f"{case.name}, by {name}"):
                check_case(rig, case, name, rig.relays[(number + offset) % 3], milter)
    rig.equal("reports to the forged sender", reports(rig, FORGED), [])


def test_ways_in_verdicts(rig: Rig) -> None:
    """Those that change the envelope or hold the message, and the statuses of HTTP."""
    milter, node = rig.milter("judge"), rig.relay
    add_drop_folders(rig)
    rig.add_filter(milter, ways_in=ALL)
    node.settings["account"] = [shop(ways_in=ALL)]
    rig.start()
    for name, (_, send) in WAYS.items():
        with rig.case(f"another envelope, by {name}"):
            old, new = rig.recipient(), rig.recipient()
            milter.script = at_end(
                protocol.delete_recipient(f"<{old}>") + protocol.add_recipient(f"<{new}>")
                + protocol.change_sender("<other@client.test>"))
            rig.equal("the decision", send(node, Letter([old]))[0], ACCEPTED)
            rig.equal("the sender", rig.arrived(new).sender, "other@client.test")
        with rig.case(f"a quarantine, by {name}"):
            to = rig.recipient()
            milter.script = at_end(protocol.quarantine("doubtful"))
            rig.equal("the decision", send(node, Letter([to]))[0], ACCEPTED)
            rig.check("the reason", "doubtful" in node.held()[to], node.held())
            node.command("queue", "release", "--all", "--yes")
            rig.arrived(to)
    to = rig.recipient()
    milter.script = {END: protocol.REJECT}
    rig.refused(node.inject(to, "key"), 400, '"rejected"')
    milter.script = {END: protocol.TEMPFAIL}
    rig.refused(node.inject(to, "key"), 503, '"deferred"')
    rig.refused(node.request(whole_path(Letter([to], FORGED)), MESSAGE), 403, "sender_not_allowed")
    with rig.case("a refusal does not use the key, and a repeated request passes no filter"):
        milter.script = {}
        first = node.inject(to, "key")
        milter.script = {END: protocol.REJECT}
        rig.equal("the second answer", node.inject(to, "key").text, first.text)
        rig.arrived(to)


def test_ways_in_origins(rig: Rig) -> None:
    milter, node = rig.milter("witness"), rig.relay
    add_drop_folders(rig)
    rig.add_filter(milter, ways_in=["http", "sendmail"])
    node.settings["account"] = [{"name": "mine", "local_users": [ME]}]
    rig.start()
    user = f"(from userid {os.getuid()})"
    expected = {
        "a whole message": (f"from localhost ([{LOOPBACK}]) by relay.test {user} with HTTP",
                            LOOPBACK),
        "sendmail": (f"by relay.test {user} with local", None)}
    for name, (received, address) in expected.items():
        with rig.case(name):
            (way_in, send), to = WAYS[name], rig.recipient()
            send(node, Letter([to]))
            header = " ".join(rig.arrived(to).content.decode().split())
            rig.check(received, header.startswith(f"Received: {received} id "), header)
            event = node.wait_for_event(to=to, event="delivered")
            rig.equal("the event", (event["client"], event["account"]), (
                {"ip": address, "user": None, "way_in": way_in, "local_user": ME}, "mine"))
            line = wait_for("the line", lambda to=to: node.logged("accepted", to))[0]
            rig.equal("the log", (line["way_in"], line.get("client"), line["user"]),
                      (way_in, address, ME))
            trace = milter.take()
            rig.equal("the filter's client", trace.at(CONNECT)[0].client[3], LOOPBACK)
            macros = trace.at(MAIL)[0].macros
            rig.equal("the filter's user", (macros["{auth_type}"], macros["{auth_authen}"]),
                      (way_in.upper(), ME))
    with rig.case("SMTP has neither this filter nor a local user"):
        to = rig.deliver(node.port).recipients[0]
        rig.equal("the account", node.wait_for_event(to=to, event="delivered")["account"], None)
        rig.equal("the filter's stages", milter.take().stages, "")
    with rig.case("send knows its user without USER and LOGNAME"):
        to, login = rig.recipient(), pwd.getpwnam("nobody" if os.getuid() == 0 else ME)
        # Through a descriptor, since that user may not enter the program's folder.
        with open(node.program, "rb") as program:
            subprocess.run(
                [f"/proc/self/fd/{program.fileno()}", "send", to, "--server", node.url],
                pass_fds=[program.fileno()], user=login.pw_uid, env={}, input=MESSAGE, check=True,
                capture_output=True)
        rig.equal("the sender", rig.arrived(to).sender.partition("@")[0], login.pw_name)


def test_ways_in_reload(rig: Rig) -> None:
    """Without `ways_in` and a key, only SMTP is concerned. A reload changes that, and back."""
    milter, node = rig.milter("judge"), rig.relay
    milter.script = {MAIL: protocol.REJECT}
    add_drop_folders(rig)
    rig.add_filter(milter)
    node.settings["account"] = [shop()]
    rig.start()
    rig.claimed |= {SENDER, POSTMASTER}
    for chosen in (None, ["http"], ["sendmail"], None):
        for table in (node.filters[0], node.settings["account"][0]):
            table.pop("ways_in", None)
            table |= {"ways_in": chosen} if chosen else {}
        node.reload()
        for name in ("SMTP", "JSON", "sendmail"):
            way_in, send = WAYS[name]
            for sender, words in ((SENDER, "by a filter"), (FORGED, "account shop")):
                with rig.case(f"{chosen}: {sender} by {name}"):
                    to = rig.recipient()
                    decision, text = send(node, Letter([to], sender))
                    if way_in in (chosen or ["smtp"]):
                        rig.check(f"a refusal {words}", decision == REFUSED and words in text, text)
                    else:
                        rig.arrived(to)


def test_waiting_files(rig: Rig) -> None:
    """Nothing in the drop folder is lost or doubled, whatever a filter says."""
    milter, node = rig.milter("judge"), rig.relay
    add_drop_folders(rig)
    rig.add_filter(milter, ways_in=["sendmail"])
    answers: dict[str, bytes] = {}

    def judge(event: Event) -> bytes:
        return answers.get(event.words[0].strip("<>"), CONTINUE)

    milter.script = {RCPT: judge}
    rig.start()
    with rig.case("a file waits as a whole, and holds up no other"):
        good, bad, later, other = (rig.recipient() for _ in range(4))
        answers |= {bad: protocol.reply("550 5.1.1 Nobody"), later: protocol.TEMPFAIL}
        path = leave_file(node, Letter([good, bad, later]))
        by_sendmail(node, Letter([other]))
        rig.arrived(other)
        wait_for("a second attempt", lambda: len(node.logged("recipient refused", later)) > 1)
        rig.check("the file, and no mail", path.exists() and good not in rig.host.mails)
        node.kill()
        del answers[later]
        node.start()
        rig.equal("the recipients", rig.arrived(good).recipients, [good, later])
        rig.arrived(later)
        wait_for_report(rig, SENDER, bad, "Nobody")
    with rig.case("a file that has waited too long is reported and kept"):
        node.settings["delivery"] |= {"expire": "2s", "retry": ["1s"]}
        node.reload()
        answers[to := rig.recipient()] = protocol.TEMPFAIL
        path = leave_file(node, Letter([to]))
        wait_for_report(rig, SENDER, to, "Status: 4.4.7")
        wait_for("the refused file", path.with_suffix(".refused").exists)
    rig.wait_until_empty()
    copies = [mail for mail in rig.host.arrivals if good in mail.recipients]
    rig.equal("copies and reports", (len(copies), len(reports(rig, SENDER))), (1, 2))


def test_waiting_report(rig: Rig) -> None:
    """The message fills the queue, so that the report about its other recipient must wait."""
    node, gone = rig.relay, f"gone@{DOMAIN}"
    add_drop_folders(rig)
    node.settings["delivery"]["enabled"] = False
    node.settings |= {"account": [shop(ways_in=["sendmail"])], "suppression": {"enabled": True}}
    rig.start()
    node.command("suppress", "add", gone)

    def fill(to: str, limit: int) -> Path:
        node.settings["relay"]["max_queued_messages"] = limit
        node.reload()
        path = leave_file(node, Letter([to, gone]))
        wait_for("the file's removal", lambda: not path.exists())
        return path

    first, second = rig.recipient(), rig.recipient()
    fill(first, 1)
    wait_for("the warning", lambda: node.logged("mail waits in the drop folder"))
    # Room for the first report and the second message.
    path = fill(second, 3)
    node.stop()
    lost = [line for line in node.daemon.lines if "the sender is not told" in line]
    rig.equal("the lost reports", [path.stem in line for line in lost], [True])
    node.settings["delivery"]["enabled"] = True
    node.start()
    rig.arrived(first)
    rig.arrived(second)
    wait_for_report(rig, SENDER, gone)
    rig.equal("its account", node.wait_for_event(to=SENDER, event="delivered")["account"], "shop")
    rig.wait_until_empty()
    rig.equal("the messages and one report", len(rig.host.arrivals), 3)


def test_ways_in_opendkim(rig: Rig) -> None:
    """OpenDKIM's signature shows that it has seen exactly what is delivered."""
    need({"opendkim": "opendkim"})
    key = Key()
    add_drop_folders(rig)
    rig.relay.filters.append({"name": "opendkim", "timeout": f"{PATIENCE_SECONDS}s", "ways_in": ALL,
                              "address": rig.enter_context(dkim_signer(rig.folder, key))})
    rig.start()
    for name, (_, send) in WAYS.items():
        for content in (message(FIELDS[:-2]), message(body=long_text("signed", 200_000))):
            with rig.case(f"{len(content)} bytes by {name}"):
                to = rig.recipient()
                send(rig.relay, Letter([to], content=content))
                mail = rig.arrived(to)
                rig.check("a valid signature", key.verifies(mail.content), mail.fields)


def post_from(node: Node, source: str, recipients: Iterable[str]) -> None:
    connection = http.client.HTTPConnection(
        node.admin, timeout=PATIENCE_SECONDS, source_address=(source, 0))
    with contextlib.closing(connection):
        for to in recipients:
            connection.request("POST", whole_path(Letter([to])), MESSAGE,
                               {"Content-Type": "message/rfc822"})
            connection.getresponse().read()


def test_fair_turns(rig: Rig) -> None:
    """Three newsletters are queued first: from the same address, another caller, and an account."""
    node, count = rig.relay, 60
    add_drop_folders(rig)
    node.settings["delivery"] |= {"enabled": False, "connections_per_destination": 1}
    node.settings["account"] = [{"name": "news", "networks": ["127.0.0.3"], "ways_in": ["http"]}]
    rig.start()
    newsletters = [[rig.recipient() for _ in range(count)] for _ in range(3)]
    with Client(node.port) as client:
        for to in newsletters[0]:
            rig.accepted(client.submit(MESSAGE, to))
    post_from(node, "127.0.0.2", newsletters[1])
    post_from(node, "127.0.0.3", newsletters[2])
    urgent = [rig.recipient(), rig.recipient()]
    by_http(node, Letter(urgent[:1]))
    by_sendmail(node, Letter(urgent[1:]))
    node.stop()
    node.settings["delivery"]["enabled"] = True
    node.start()
    for to in (*urgent, *newsletters[0], *newsletters[1], *newsletters[2]):
        rig.arrived(to)
    order = [mail.recipients[0] for mail in rig.host.arrivals]
    places = [order.index(to) for to in urgent]
    rig.check(f"both among the first {count // 2}", max(places) < count // 2, places)
    rig.figures.append(f"the last two of {len(order)} messages arrived at places {places}")
