"""A Dovecot that is absent, restarts, is replaced or breaks its protocol."""

import queue
import socket

from kit import sasl
from kit.node import toml
from kit.smtp_client import encoded
from kit.system import LOOPBACK, Listener, free_port, wait_for
from smtp.sign_in.dovecot import Dovecot
from smtp.sign_in.sign_in_rig import SignInRig, check, check_contains

PASSWORD = "correct horse"
NOTE = "auth_failing"
HANDSHAKE = b"VERSION\t1\t2\nMECH\tPLAIN\tplaintext\nSPID\t1\nCUID\t1\nCOOKIE\t00\nDONE\n"
SUCCESS = b"OK\t{id}\tuser=alice\n"
# Far more than the buffers of both sockets hold.
ENDLESS_MEBIBYTES = 128
BAD_ANSWERS = {
    "an id that is no number": b"OK\tx\tuser=alice\n",
    "a challenge with a line end": b"CONT\t{id}\tAAAA\r235 2.7.0 Welcome\n",
    "a temporary failure": b"FAIL\t{id}\tuser=alice\tcode=temp_fail\n",
    "half a line, then the end": b"OK\t{id}\tuser=ali",
}
# These are well-formed, so the refusal may be permanent.
FALSE_SUCCESSES = {
    "without a user": b"OK\t{id}\n",
    "with an empty user": b"OK\t{id}\tuser=\n",
    "for an anonymous user": b"OK\t{id}\tuser=anonymous\tanonymous\n",
    "for another id": b"OK\t99999\tuser=alice\nFAIL\t{id}\n",
}
BAD_HANDSHAKES = {
    "another protocol": b"* OK IMAP4rev1 ready\r\n",
    "another major version": HANDSHAKE.replace(b"VERSION\t1", b"VERSION\t9"),
}


def _dovecot(rig: SignInRig, mechanisms: str, user: str) -> Dovecot:
    dovecot = rig.add_dovecot(mechanisms)
    dovecot.add_users({user: PASSWORD})
    return dovecot


def test_dovecot_absent(rig: SignInRig) -> None:
    dovecot = _dovecot(rig, "plain scram-sha-256", "alice")
    rig.settings["auth"] = dovecot.unix
    rig.start()
    with rig.case("without Dovecot, the failure is temporary and the status says so"):
        client = rig.connect()
        # Without the offer, clients skip AUTH and their mail is refused permanently.
        check("AUTH" in client.extensions, True)
        sasl.plain(client, "alice", PASSWORD).must_be(454)
        rig.check_stranger(client)
        wait_for(f"the note {NOTE}", lambda: rig.relay.notes(NOTE))
    with rig.case("the note goes when Dovecot comes, without a client's help"):
        dovecot.start()
        wait_for(f"the end of {NOTE}", lambda: not rig.relay.notes(NOTE))
        client = rig.connect()
        check(client.mechanisms, {"PLAIN", "SCRAM-SHA-256"})
        sasl.scram(client, "alice", PASSWORD).must_be(235)
        rig.check_relays(client, "alice")


def test_dovecot_restart(rig: SignInRig) -> None:
    dovecot = _dovecot(rig, "plain login scram-sha-256", "alice")
    dovecot.start()
    rig.settings["auth"] = dovecot.inet
    rig.start()
    with rig.case("a restart ends the sign-ins in progress, and the next ones work"):
        first, second, third, signed_in = (rig.connect() for _ in range(4))
        sasl.plain(signed_in, "alice", PASSWORD).must_be(235)
        first.say("AUTH LOGIN " + encoded("alice")).must_be(334)
        exchange = sasl.Scram(second, "alice")
        sasl.Scram(third, "alice").prove(PASSWORD).must_be(334)
        dovecot.stop()
        exchange.prove(PASSWORD).must_be(454)
        rig.check_relays(signed_in, "alice")
        dovecot.start()
        first.say(encoded(PASSWORD)).must_be(454)
        third.say("").must_be(454)
        for client in first, second, third, rig.connect():
            rig.check_stranger(client)
            sasl.login(client, "alice", PASSWORD).must_be(235)
            rig.check_relays(client, "alice")
    with rig.case("the offer follows a Dovecot that restarts with other mechanisms"):
        dovecot.stop()
        dovecot.mechanisms = "plain cram-md5"
        dovecot.start()
        wait_for("the new offer", lambda: rig.connect().mechanisms == {"PLAIN", "CRAM-MD5"})
        sasl.cram_md5(rig.connect(), "alice", PASSWORD).must_be(235)


def test_dovecot_reload(rig: SignInRig) -> None:
    old, new = _dovecot(rig, "plain login", "alice"), _dovecot(rig, "plain cram-md5", "bob")
    old.start()
    new.start()
    rig.settings["auth"] = old.unix
    rig.start()
    with rig.case("a reload changes to another Dovecot"):
        sasl.plain(rig.connect(), "alice", PASSWORD).must_be(235)
        waiting = rig.connect()
        waiting.say("AUTH LOGIN " + encoded("alice")).must_be(334)
        rig.settings["auth"] = new.inet
        rig.relay.reload()
        waiting.say(encoded(PASSWORD)).must_be(235, 454)
        sasl.plain(rig.connect(), "bob", PASSWORD).must_be(235)
        sasl.plain(rig.connect(), "alice", PASSWORD).must_be(535)
        check(rig.connect().mechanisms, {"PLAIN", "CRAM-MD5"})
    with rig.case("a reload changes from a failing Dovecot to a file, and the note goes"):
        new.stop()
        sasl.plain(rig.connect(), "bob", PASSWORD).must_be(454)
        wait_for(f"the note {NOTE}", lambda: rig.relay.notes(NOTE))
        del rig.settings["auth"]
        rig.add_user("carol", PASSWORD)
        rig.relay.reload()
        sasl.plain(rig.connect(), "carol", PASSWORD).must_be(235)
        wait_for(f"the end of {NOTE}", lambda: not rig.relay.notes(NOTE))


def test_dovecot_settings(rig: SignInRig) -> None:
    rig.add_user("carol", PASSWORD)
    users = f'users = "{rig.settings["users"]}"'
    auth = f'auth = "dovecot:{rig.folder}/auth-client"'

    def objection(*lines: str) -> str:
        (rig.folder / "checked.toml").write_text("\n".join([
            "[node]", 'name = "a"', 'hostname = "relay.test"', f'data = "{rig.folder}/a"',
            toml({"listener": rig.relay.settings["listener"]}), "[relay]", *lines, ""]))
        ended = rig.execute(rig.program, "check", "config", "--config", "checked.toml")
        return ended.stdout + ended.stderr if ended.returncode else ""

    with rig.case("check config accepts users or auth, but not both"):
        check(objection(users), "")
        check(objection(auth), "")
        both = objection(users, auth)
        check_contains(both, "users")
        check_contains(both, "auth")
    for value in "cyrus:/run/saslauthd", "dovecot:", f"dovecot:inet:{LOOPBACK}":
        with rig.case(f"check config refuses auth = {value}"):
            check_contains(objection(f'auth = "{value}"'), "auth")


class MockDovecot:
    """Answers each AUTH with the next of `answers`, or with success. None is an endless line."""

    def __init__(self, rig: SignInRig, handshake: bytes = HANDSHAKE) -> None:
        self.handshake = handshake
        self.answers: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self.requests: list[list[bytes]] = []
        self.has_sent_everything = False
        port = free_port()
        rig.callback(Listener(LOOPBACK, port, self._serve).close)
        rig.settings["auth"] = f"dovecot:inet:{LOOPBACK}:{port}"

    def _serve(self, connection: socket.socket) -> None:
        connection.sendall(self.handshake)
        with connection.makefile("rb") as lines:
            for fields in (line.rstrip(b"\n").split(b"\t") for line in lines):
                if fields[0] == b"AUTH":
                    self.requests.append(fields)
                    if not self._answer(connection, fields[1]):
                        return

    def _answer(self, connection: socket.socket, request: bytes) -> bool:
        """Returns whether the connection stays open."""
        answer = SUCCESS if self.answers.empty() else self.answers.get()
        if answer is None:
            for _ in range(ENDLESS_MEBIBYTES):
                connection.sendall(b"x" * 2**20)
            self.has_sent_everything = True
            return False
        connection.sendall(answer.replace(b"{id}", request))
        return answer.endswith(b"\n")


def _check_answer(rig: SignInRig, mock: MockDovecot, answer: bytes | None, *codes: int) -> None:
    client = rig.connect()
    mock.answers.put(answer)
    sasl.plain(client, "alice", PASSWORD).must_be(*codes)
    check(mock.answers.empty(), True)
    rig.check_stranger(client)
    wait_for("a sign-in", lambda: sasl.plain(rig.connect(), "alice", PASSWORD).code == 235)


def test_dovecot_timeout(rig: SignInRig) -> None:
    """Takes 30 s, the relay's limit for an answer."""
    mock = MockDovecot(rig)
    rig.start()
    with rig.case("Dovecot sends an unknown line, and no answer"):
        _check_answer(rig, mock, b"\xff\x00 what?\n", 454)


def test_dovecot_nonsense(rig: SignInRig) -> None:
    mock = MockDovecot(rig)
    rig.start()
    with rig.case("the request names the service, TLS and the client"):
        client = rig.connect()
        sasl.plain(client, "alice", PASSWORD).must_be(235)
        wanted = {b"service=smtp", b"secured", f"rip={client.address}".encode()}
        check(wanted - set(mock.requests[0]), set())
    for name, answer in BAD_ANSWERS.items():
        with rig.case(f"Dovecot answers with {name}"):
            _check_answer(rig, mock, answer, 454)
    for name, answer in FALSE_SUCCESSES.items():
        with rig.case(f"success {name} signs nobody in"):
            _check_answer(rig, mock, answer, 535, 454)
    with rig.case("the relay hangs up on an endless line"):
        _check_answer(rig, mock, None, 454)
        check(mock.has_sent_everything, False)
    for name, handshake in BAD_HANDSHAKES.items():
        with rig.case(f"the server speaks {name}"):
            MockDovecot(rig, handshake)
            rig.relay.reload()
            sasl.plain(rig.connect(), "alice", PASSWORD).must_be(454)
            wait_for(f"the note {NOTE}", lambda: rig.relay.notes(NOTE))
