"""Sign-in with the file of users."""

import base64
import unicodedata

from kit import sasl
from kit.smtp_client import encoded
from kit.system import run
from smtp.sign_in import programs
from smtp.sign_in.sign_in_rig import SignInRig, check, check_contains

PASSWORD = "correct horse"
WITH_SCRAM = {"PLAIN", "LOGIN", "SCRAM-SHA-256"}
COMPOSED = "Gr\u00fc\u00dfe"
DECOMPOSED = unicodedata.normalize("NFD", COMPOSED)
# Release 0.1.0 wrote this line for DECOMPOSED. It did not normalize passwords.
RELEASED_USER = (
    "old:$scrypt$ln=15,r=8,p=1$8QXSj7iXFD3Lav12atZTaQ$OhCcg6obn0MU+pUWsm5YNMheFlD0Ty+omxY3kxhrydc")
GUESSES_PER_ADDRESS = 10
GUESSES_PER_USER = 20
MALFORMED_FIRST = [
    "n,,", "n,,n=alice", "n,,n=alice,r=", "n,,n=,r=abc", "n,,r=abc,n=alice", "x,,n=alice,r=abc",
    "n,,m=extension,n=alice,r=abc", "n,,n=al=ice,r=abc", "n,,n=alice,r=a\r\nb", "n=alice,r=abc"]
MALFORMED_FINAL = ["", "c=biws", "c=biws,r={}", "c=biws,r={},p=", "c=biws,r={},p=AAAA",
                   "c=biws,r={},p=!", "c=biws,r={},p=" + encoded(bytes(64))]


def _append_user(rig: SignInRig, line: str) -> None:
    with (rig.folder / "users").open("a") as file:
        file.write(line + "\n")


def test_users_clients(rig: SignInRig) -> None:
    rig.add_user("alice", PASSWORD)
    rig.add_user("a=b,c", PASSWORD)
    rig.start()
    for program, mechanism in [
            (programs.msmtp, "PLAIN"), (programs.gsasl, "SCRAM-SHA-256"),
            (programs.smtptest, "SCRAM-SHA-256"), (programs.swaks, "PLAIN"),
            (programs.swaks, "LOGIN")]:
        with rig.case(f"{program.__name__} with {mechanism}"):
            program(rig, mechanism, "alice", PASSWORD, True)
            program(rig, mechanism, "alice", "wrong", False)
    with rig.case("gsasl escapes a name with = and a comma"):
        programs.gsasl(rig, "SCRAM-SHA-256", "a=b,c", PASSWORD, True)


def test_users_in_other_capitals(rig: SignInRig) -> None:
    rig.add_user("alice", PASSWORD)
    rig.start()
    for sign_in in sasl.plain, sasl.login, sasl.scram:
        with rig.case(sign_in.__name__):
            sign_in(client := rig.connect(), "ALice", PASSWORD).must_be(235)
            rig.check_relays(client, "alice")
    with rig.case("the log tells why a login was refused"):
        for user, reason in ("alice", "wrong password"), ("alicia", "unknown user"):
            sasl.plain(rig.connect(), user, "mistyped").must_be(535)
            rig.relay.wait_for_log("authentication failed", f'"{user}"', reason)
        sasl.plain(rig.connect_without_tls(), "alice", PASSWORD).must_be(538)
        rig.relay.wait_for_log("command refused", '"AUTH PLAIN"', "Encryption required")


def test_users_scram(rig: SignInRig) -> None:
    for user in "alice", "bob", "a=b,c", "=2C":
        rig.add_user(user, PASSWORD)
    rig.start()
    with rig.case("SCRAM is offered only over TLS, and without channel binding"):
        check(rig.connect().mechanisms, WITH_SCRAM)
        rig.connect().say("AUTH SCRAM-SHA-256-PLUS").must_be(504)
        client = rig.connect_without_tls()
        check(client.mechanisms, set())
        sasl.scram(client, "alice", PASSWORD).must_be(538)
    with rig.case("a wrong proof is refused and logged, and the next try works"):
        client = rig.connect()
        sasl.Scram(client, "bob").prove("wrong").must_be(535)
        rig.relay.daemon.wait_for_line('"user":"bob"')
        check(len(rig.relay.daemon.find("authentication failed", '"user":"bob"', "535")), 1)
        rig.check_stranger(client)
        sasl.Scram(client, "bob", has_initial_response=False).complete(PASSWORD).must_be(235)
        check_contains(rig.received(rig.check_relays(client, "bob")), "with ESMTPSA")
    for user, header in [("alice", "y,,"), ("alice", "n,a=alice,"), ("a=b,c", "n,,"),
                         ("a=b,c", "n,a=a=3Db=2Cc,"), ("=2C", "n,,")]:
        with rig.case(f"{user} signs in with the header {header}"):
            client = rig.connect()
            sasl.Scram(client, user, header).complete(PASSWORD).must_be(235)
            rig.check_relays(client, user)
    for header in "p=tls-exporter,,", "n,a=bob,":
        with rig.case(f"the header {header} is refused"):
            client = rig.connect()
            sasl.Scram(client, "alice", header).complete(PASSWORD).must_be(535)
            rig.check_stranger(client)
    _bad_messages(rig)
    _unknown_users(rig)


def _bad_messages(rig: SignInRig) -> None:
    with rig.case("a right proof for another nonce is refused"):
        earlier = sasl.Scram(rig.connect(), "bob")
        for pattern in "{own}", "{right}x", "{earlier}":
            exchange = sasl.Scram(rig.connect(), "bob")
            exchange.nonce = pattern.format(
                own=exchange.own_nonce, right=exchange.nonce, earlier=earlier.nonce)
            exchange.prove(PASSWORD).must_be(535)
    with rig.case("the server's nonce is new each time, so a replay fails"):
        first = "AUTH SCRAM-SHA-256 " + encoded("n,,n=bob,r=abc")
        check(len({rig.connect().say(first).challenge for _ in range(4)}), 4)
    with rig.case("a right proof for another header is refused"):
        exchange = sasl.Scram(rig.connect(), "bob")
        exchange.header = "y,,"
        exchange.prove(PASSWORD).must_be(535)
    with rig.case("* cancels before and after the proof"):
        client = rig.connect()
        sasl.Scram(client, "alice").reply.must_be(334)
        client.say("*").must_be(501)
        sasl.Scram(client, "alice").prove(PASSWORD).must_be(334)
        client.say("*").must_be(501)
        rig.check_stranger(client)
    for message in MALFORMED_FIRST:
        with rig.case(f"the first message {message!r} is refused"):
            client = rig.connect()
            client.say("AUTH SCRAM-SHA-256 " + encoded(message)).must_be(501, 535)
            rig.check_stranger(client)
    for message in MALFORMED_FINAL:
        with rig.case(f"the final message {message!r} is refused"):
            client = rig.connect()
            client.say(encoded(message.format(sasl.Scram(client, "bob").nonce))).must_be(501, 535)
            rig.check_stranger(client)


def _appearance(rig: SignInRig, user: str) -> object:
    """What a stranger learns from an exchange with a wrong password."""
    exchange = sasl.Scram(rig.connect(), user)
    return (len(exchange.nonce), len(base64.b64decode(exchange.attribute("s"))),
            exchange.attribute("i"), exchange.prove("wrong").must_be(535))


def _unknown_users(rig: SignInRig) -> None:
    def salt(user: str) -> str:
        return sasl.Scram(rig.connect(), user).attribute("s")

    with rig.case("an unknown user looks like a known one with a wrong password"):
        check(_appearance(rig, "nobody"), _appearance(rig, "alice"))
        sasl.scram(rig.connect(), "nobody", PASSWORD).must_be(535)
    with rig.case("each name has its own salt, whether it is known or not"):
        check(len({salt(user) for user in ("alice", "bob", "nobody", "no-one")}), 4)
    with rig.case("an unknown user's salt is as stable as a known user's"):
        salts = salt("alice"), salt("nobody")
        check((salt("alice"), salt("nobody")), salts)
        rig.relay.reload()
        check((salt("alice"), salt("nobody")), salts)
        rig.relay.kill()
        rig.start()
        check((salt("alice"), salt("nobody")), salts)
    with rig.case("it stays when another user is added"):
        salts = salt("alice"), salt("nobody")
        rig.add_user("carol", PASSWORD)
        rig.relay.reload()
        check((salt("alice"), salt("nobody")), salts)


def test_users_hashes(rig: SignInRig) -> None:
    rig.add_user("alice", PASSWORD)
    made = run(rig.folder, "doveadm", "-O", "pw", "-s", "SCRAM-SHA-256", "-p", PASSWORD)
    _append_user(rig, f"dove:{made}")
    rig.start()
    with rig.case("doveadm verifies a hash of user add"):
        stored = (rig.folder / "users").read_text().splitlines()[0].removeprefix("alice:")
        check_contains(stored, "{SCRAM-SHA-256}")
        run(rig.folder, "doveadm", "-O", "pw", "-t", stored, "-p", PASSWORD)
    for mechanism in sasl.scram, sasl.plain, sasl.login:
        with rig.case(f"{mechanism.__name__} with a hash of doveadm"):
            client = rig.connect()
            mechanism(client, "dove", "wrong").must_be(535)
            mechanism(client, "dove", PASSWORD).must_be(235)
            rig.check_relays(client, "dove")
    with rig.case("one scrypt hash ends the offer of SCRAM, and PLAIN works for all"):
        rig.add_user("bob", PASSWORD, "--hash", "scrypt")
        check_contains((rig.folder / "users").read_text(), "bob:$scrypt$")
        rig.relay.reload()
        check(rig.connect().mechanisms, {"PLAIN", "LOGIN"})
        sasl.scram(rig.connect(), "alice", PASSWORD).must_be(504)
        for user in "alice", "bob":
            client = rig.connect()
            sasl.plain(client, user, "wrong").must_be(535)
            sasl.plain(client, user, PASSWORD).must_be(235)
            rig.check_relays(client, user)
    with rig.case("SCRAM returns when that user gets a new password"):
        rig.add_user("bob", "another")
        rig.relay.reload()
        check(rig.connect().mechanisms, WITH_SCRAM)
        sasl.plain(rig.connect(), "bob", PASSWORD).must_be(535)
        sasl.scram(rig.connect(), "bob", "another").must_be(235)
    with rig.case("among hashes of doveadm too, an unknown user looks like a known one"):
        (rig.folder / "users").write_text(f"dove:{made}\n")
        rig.relay.reload()
        check(_appearance(rig, "nobody"), _appearance(rig, "dove"))


def test_users_unicode(rig: SignInRig) -> None:
    rig.add_user("composed", COMPOSED)
    rig.add_user("decomposed", DECOMPOSED)
    rig.start()
    for user in "composed", "decomposed":
        with rig.case(f"a password that was added {user} works in both forms"):
            for password in COMPOSED, DECOMPOSED:
                sasl.plain(rig.connect(), user, password).must_be(235)
                sasl.login(rig.connect(), user, password).must_be(235)
                programs.gsasl(rig, "SCRAM-SHA-256", user, password, True)
            sasl.scram(rig.connect(), user, COMPOSED).must_be(235)
            sasl.plain(rig.connect(), user, COMPOSED.replace("\u00fc", "u")).must_be(535)
    with rig.case("a new scrypt hash works in both forms"):
        rig.add_user("scrypt", DECOMPOSED, "--hash", "scrypt")
        rig.relay.reload()
        for password in COMPOSED, DECOMPOSED:
            sasl.plain(rig.connect(), "scrypt", password).must_be(235)
    with rig.case("a decomposed password of release 0.1.0 still works"):
        _append_user(rig, RELEASED_USER)
        rig.relay.reload()
        sasl.plain(rig.connect(), "old", DECOMPOSED).must_be(235)


def test_users_guesses(rig: SignInRig) -> None:
    for user in "alice", "bob", "carol":
        rig.add_user(user, PASSWORD)
    rig.start()

    def guess(user: str, address: str, count: int) -> None:
        for _ in range(count):
            sasl.scram(rig.connect(address=address), user, "wrong").must_be(535)

    with rig.case("one wrong proof less than the limit locks nobody out"):
        guess("nobody", "127.0.0.2", GUESSES_PER_ADDRESS - 1)
        sasl.scram(rig.connect(address="127.0.0.2"), "carol", PASSWORD).must_be(235)
    with rig.case("the limit for an address applies to all mechanisms and to open exchanges"):
        early = sasl.Scram(rig.connect(address="127.0.0.3"), "alice")
        guess("alice", "127.0.0.3", GUESSES_PER_ADDRESS)
        early.prove(PASSWORD).must_be(421, 454)
        for mechanism in sasl.scram, sasl.plain:
            mechanism(rig.connect(address="127.0.0.3"), "alice", PASSWORD).must_be(421, 454)
        sasl.scram(rig.connect(), "alice", PASSWORD).must_be(235)
    with rig.case("the limit for a user spares the addresses where the user has signed in"):
        for _ in range(GUESSES_PER_USER - 1):
            guess("bob", rig.new_address(), 1)
        sasl.scram(rig.connect(address="127.0.0.4"), "bob", PASSWORD).must_be(235)
        guess("bob", rig.new_address(), 1)
        sasl.scram(rig.connect(), "bob", PASSWORD).must_be(421, 454)
        sasl.scram(rig.connect(address="127.0.0.4"), "bob", PASSWORD).must_be(235)
