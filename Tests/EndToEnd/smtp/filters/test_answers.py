"""Every answer at every stage."""

from kit.messages import FIELDS, SENDER, message
from kit.milter import Milter
from kit.milter_protocol import (
    ACCEPT, CONNECT, CONTINUE, DATA, DISCARD, END, HELO, MAIL, NAMES, RCPT, REJECT, STAGES,
    TEMPFAIL, add_field, delete_recipient, quarantine, reply)
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

REFUSALS = {
    "550 5.7.1": REJECT,
    "451 4.7.1": TEMPFAIL,
    "554 5.7.0 Own text": reply("554 5.7.0 Own text"),
    "450 4.2.0 Greylisted": reply("450 4.2.0 Greylisted"),
    "550 5.7.2 One\n5.7.2 Two\n5.7.2 Three": reply("550-5.7.2 One", "550-5.7.2 Two",
                                                 "550 5.7.2 Three"),
    # libmilter's users double a percent sign, as for printf.
    "550 5.7.1 100% spam": reply("550 5.7.1 100%% spam"),
    "421 4.7.0 Go away": reply("421 4.7.0 Go away"),
}


def places(stage: str, text: str) -> list[str]:
    """The commands that a refusal at this stage may answer."""
    if stage == CONNECT and text.startswith(("5", "421")):
        return ["greeting"]
    return {CONNECT: ["MAIL"], HELO: ["MAIL"], MAIL: ["MAIL"], RCPT: ["RCPT"],
            DATA: ["DATA", "."]}.get(stage, ["."])


def test_refusals(rig: Rig) -> None:
    milter = rig.milter("judge")
    port = rig.behind(milter)
    rig.start()
    for stage in STAGES:
        for text, answer in REFUSALS.items():
            milter.script = {stage: answer}
            with rig.case(f"{text!r} at {NAMES[stage]}"), Client(port) as client:
                refusal = client.submit(message(), rig.recipient())
                rig.begins(refusal, *(f"{place}: {text}" for place in places(stage, text)))
                rig.equal("the last stage", milter.take().stages[-1:], stage)
                milter.script = {}
                if text.startswith("421"):
                    rig.check("the session to end", client.is_closed())
                elif refusal.stage == "greeting":
                    rig.check("no mail after the refusal", client.is_closed()
                              or client.say("EHLO a.test").code >= 400
                              or client.say(f"MAIL FROM:<{SENDER}>").code >= 400)
                elif stage in (CONNECT, HELO):
                    rig.begins(client.envelope([]), f"MAIL: {text}")
                else:
                    client.say("RSET")
                    rig.deliver(client)
    with rig.case("one of three recipients"), Client(port) as client:
        first, refused, last = (rig.recipient() for _ in range(3))
        milter.script = {RCPT: lambda event: REJECT if refused in event.words[0] else CONTINUE}
        rig.begins(client.envelope([first, refused]), "RCPT: 550 5.7.1")
        rig.accepted(client.say(f"RCPT TO:<{last}>"))
        rig.accepted(client.content(message()))
        rig.arrived(first)
        rig.arrived(last)
    rig.equal("failures in the log", rig.relay.logged("filter failed"), [])


def test_verdicts(rig: Rig) -> None:
    judge, second = rig.milter("judge"), rig.milter("second")
    second.script = {END: add_field("X-Second", "yes") + CONTINUE}
    port = rig.behind(judge, second)
    rig.start()
    for stage in STAGES:
        judge.script = {stage: ACCEPT}
        with rig.case(f"accept at {NAMES[stage]}"), Client(port) as client:
            rig.has_content(rig.deliver(client), [*FIELDS, b"X-Second: yes"])
            rig.equal("the stages", judge.take().stages, "".join(STAGES[:STAGES.index(stage) + 1]))
            judge.script = {}
            rig.deliver(client)
            rig.equal("the next message's stages", judge.take().stages.lstrip(HELO),
                      "" if stage in (CONNECT, HELO) else "MRTLNBE")
    for stage in STAGES[STAGES.index(MAIL):]:
        judge.script = {stage: DISCARD}
        with rig.case(f"discard at {NAMES[stage]}"):
            discarded(rig, judge, port, [rig.recipient(), rig.recipient()])
    with rig.case("the last recipient is deleted"):
        recipient = rig.recipient()
        judge.script = {END: delete_recipient(f"<{recipient}>") + CONTINUE}
        discarded(rig, judge, port, [recipient])
    with rig.case("quarantine"):
        held(rig, judge, port)
    with rig.case("quarantine, and the next filter refuses"):
        judge.script, second.script = {END: quarantine("Doubtful") + ACCEPT}, {END: REJECT}
        rig.begins(rig.attempt(port), ".: 550 5.7.1")
        rig.equal("held mail", rig.relay.held(), {})


def discarded(rig: Rig, milter: Milter, port: int, recipients: list[str]) -> None:
    earlier = len(rig.relay.logged("discarded"))
    with Client(port) as client:
        rig.begins(client.submit(message(), *recipients), ".: 250")
        lines = wait_for("the log line", lambda: rig.relay.logged("discarded")[earlier:])
        rig.equal("the filter in the log", [line.get("filter") for line in lines], [milter.name])
        milter.script = {}
        rig.deliver(client)


def held(rig: Rig, milter: Milter, port: int) -> None:
    milter.script = {END: add_field("X-Why", "odd") + quarantine("Looks odd") + ACCEPT}
    recipients = [rig.recipient(), "other@elsewhere.test"]
    with Client(port) as client:
        queued = client.submit(message(), *recipients)
        rig.accepted(queued)
        milter.script = {}
        rig.deliver(client)
    rig.relay.kill()
    rig.start()
    reasons = rig.relay.held()
    rig.equal("held recipients after a crash", sorted(reasons), sorted(recipients))
    for text in (*reasons.values(), rig.relay.command("queue", "list", "--state", "held")):
        rig.check("the filter and its reason", milter.name in text and "Looks odd" in text, text)
    rig.check("no delivery before the release", rig.host.mails.keys().isdisjoint(recipients))
    rig.relay.command("queue", "release", queued.queue_id, "--yes")
    for recipient in recipients:
        rig.has_content(rig.arrived(recipient), [*FIELDS, b"X-Why: odd", b"X-Second: yes"])
