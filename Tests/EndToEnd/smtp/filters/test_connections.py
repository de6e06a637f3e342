"""Which filters a session uses, and on which connections."""

from kit.messages import FIELDS, SENDER, HELO as CLIENT_NAME, message
from kit.milter import Milter
from kit.milter_protocol import (
    CONNECT, CONTINUE, END, EXACT_SPACES, HELO, MAIL, NEGOTIATE, QUIT, QUIT_NC, RCPT, add_field)
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for


def marking(rig: Rig, name: str) -> Milter:
    milter = rig.milter(name)
    milter.script = {END: add_field("X-Seen", name) + CONTINUE}
    return milter


def marks(rig: Rig, through: int | Client) -> list[str]:
    return [field.split()[1].decode() for field in rig.deliver(through).fields[1 + len(FIELDS):]]


def test_settings(rig: Rig) -> None:
    one, everywhere, later = (marking(rig, name) for name in ("one", "everywhere", "later"))
    port, other = rig.behind(one), rig.relay.port
    rig.start()
    with rig.case("listeners"):
        rig.equal("the filters", (marks(rig, port), marks(rig, other)), (["one"], []))
    with rig.case("a reload adds a filter during a message"), Client(port) as client:
        recipient = rig.recipient()
        rig.accepted(client.envelope([recipient]))
        rig.add_filter(everywhere)
        rig.relay.reload()
        rig.accepted(client.content(message()))
        rig.check("the old filter's field", b"X-Seen: one" in rig.arrived(recipient).fields)
        rig.equal("the filters", (marks(rig, port), marks(rig, other)),
                  (["one", "everywhere"], ["everywhere"]))
    with rig.case("posthouse send is not filtered"):
        recipient = rig.recipient()
        rig.relay.command("send", "--from", SENDER, recipient, content=message().decode())
        rig.has_content(rig.arrived(recipient))
    with rig.case("a reload changes the order and an address"):
        rig.relay.filters[0]["address"] = later.address
        rig.relay.filters.reverse()
        rig.relay.reload()
        rig.equal("the filters", marks(rig, port), ["everywhere", "later"])
    with rig.case("a reload removes the filters"):
        rig.relay.filters.clear()
        rig.relay.reload()
        rig.equal("the filters", marks(rig, port), [])


def test_connections(rig: Rig) -> None:
    # Each loop keeps its own idle connections to a filter.
    rig.relay.settings["node"]["loops"] = 1
    kinds = ((6, 0, "auto", True), (6, EXACT_SPACES, "auto", False), (6, EXACT_SPACES, True, True),
             (6, 0, False, False), (2, 0, "auto", False), (2, 0, True, False))
    cases = []
    for number, (version, steps, setting, is_kept) in enumerate(kinds):
        milter = rig.milter(f"kind-{number}", version=version, steps=steps)
        cases.append((milter, rig.behind(milter, keep_connections=setting), setting, is_kept))
    closes = marking(rig, "closes")
    port = rig.behind(closes)
    rig.start()
    for milter, own_port, setting, is_kept in cases:
        with rig.case(f"version {milter.version}, steps {milter.steps:#x}, keep {setting}"):
            reuse(rig, milter, own_port, is_kept)
    with rig.case("two sessions at once"), Client(port) as first, Client(port) as second:
        recipients = {first: rig.recipient(), second: rig.recipient()}
        for client, recipient in recipients.items():
            rig.accepted(client.envelope([recipient]))
        for client, recipient in recipients.items():
            rig.accepted(client.content(message()))
            rig.arrived(recipient)
        rig.equal("the recipient of each message",
                  [event.macros["{rcpt_addr}"] for event in closes.take().at(END)],
                  list(recipients.values()))
    closed_while_idle(rig, closes, port)
    rig.equal("failures in the log", rig.relay.logged("filter failed"), [])


def reuse(rig: Rig, milter: Milter, port: int, is_kept: bool) -> None:
    for session in range(1, 4):
        with Client(port) as client:
            rig.deliver(client)
            rig.deliver(client)
        wait_for("the session's end at the filter",
                 lambda: len(milter.events.at(QUIT) + milter.events.at(QUIT_NC)) >= session)
    rig.equal("the commands for connections",
              "".join(letter for letter in milter.events.commands
                      if letter in (NEGOTIATE, CONNECT, QUIT, QUIT_NC)),
              "OCKCKCK" if is_kept else "OCQOCQOCQ")


def closed_while_idle(rig: Rig, milter: Milter, port: int) -> None:
    def hang_up() -> None:
        milter.hang_up()
        wait_for("the filter's connections to end", lambda: not milter.open)
        milter.take()

    with rig.case("closed between sessions"):
        hang_up()
        rig.equal("the filters", marks(rig, port), [milter.name])
    with rig.case("closed between messages"), Client(port) as client:
        rig.deliver(client)
        hang_up()
        rig.equal("the filters", marks(rig, client), [milter.name])
        rig.equal("the stages", milter.take().stages, "CHMRTLNBE")
    with rig.case("closed within a message"), Client(port) as client:
        recipients = [rig.recipient(), rig.recipient()]
        rig.accepted(client.envelope(recipients))
        hang_up()
        rig.accepted(client.content(message()))
        for recipient in recipients:
            rig.has_content(rig.arrived(recipient), [*FIELDS, b"X-Seen: closes"])
        trace = milter.take()
        rig.equal("the stages", trace.stages, "CHMRRTLNBE")
        rig.equal("the envelope",
                  [event.words[0] for event in trace if event.command in (HELO, MAIL, RCPT)],
                  [CLIENT_NAME, f"<{SENDER}>", *(f"<{to}>" for to in recipients)])
