"""Sign-in through a Dovecot that works."""

import json
from concurrent.futures import ThreadPoolExecutor

from kit import sasl
from kit.smtp_client import encoded, tls_context
from kit.system import LOOPBACK, wait_for
from smtp.sign_in import programs
from smtp.sign_in.dovecot import Directory, token
from smtp.sign_in.sign_in_rig import SignInRig, check, check_contains

PASSWORD = "correct horse"
NETWORKS = "allow_nets=192.0.2.0/24,2001:db8::/32"
CONCURRENT_CLIENTS = 40


def right_and_wrong(rig: SignInRig, mechanism: sasl.Mechanism, user: str, right: str,
                    wrong: str) -> None:
    with rig.case(f"{mechanism.__name__}: {user} is refused, then signs in"):
        client = rig.connect()
        mechanism(client, user, wrong).must_be(535)
        rig.check_stranger(client)
        mechanism(client, user, right).must_be(235)
        rig.check_relays(client, user)


def test_dovecot_passwd(rig: SignInRig) -> None:
    dovecot = rig.add_dovecot("plain login scram-sha-256 cram-md5 anonymous external")
    dovecot.add_users(dict.fromkeys(["alice", "barred", "alias", "routed"], PASSWORD),
                      {"barred": "nologin=y", "alias": "user=real@own.test",
                       "routed": "proxy=y host=127.0.0.9"})
    dovecot.start()
    rig.settings["auth"] = dovecot.unix
    submission = rig.add_listener(mode="submission", tls="implicit")
    rig.start()
    with rig.case("a failure is logged with its user, without the password"):
        sasl.plain(rig.connect(), "nobody", PASSWORD).must_be(535)
        line = json.loads(rig.relay.daemon.wait_for_line("authentication failed"))
        check((line.get("user"), line["reply"][:3]), ("nobody", "535"))
        check(rig.relay.daemon.find(PASSWORD), [])
    for mechanism in sasl.plain, sasl.plain_in_two_steps, sasl.login, sasl.scram, sasl.cram_md5:
        right_and_wrong(rig, mechanism, "alice", PASSWORD, "wrong")
    for mechanism in sasl.plain, sasl.scram:
        with rig.case(f"{mechanism.__name__}: a nologin user is refused"):
            client = rig.connect()
            mechanism(client, "barred", PASSWORD).must_be(535)
            rig.check_stranger(client)
    with rig.case("the user has the name that Dovecot returns"):
        client = rig.connect()
        sasl.plain(client, "alias", PASSWORD).must_be(235)
        rig.check_relays(client, "real@own.test")
    with rig.case("submission needs a sign-in, and only one"):
        client = rig.connect(submission)
        client.offer(rig.new_recipient()).must_be(530)
        sasl.plain(client, "alice", PASSWORD).must_be(235)
        sasl.plain(client, "alias", PASSWORD).must_be(503)
        check_contains(rig.received(rig.check_relays(client, "alice")), "with ESMTPSA")
    with rig.case("gsasl with SCRAM, and msmtp with PLAIN, since Debian 13's needs a binding"):
        programs.gsasl(rig, "SCRAM-SHA-256", "alice", PASSWORD, True)
        programs.msmtp(rig, "PLAIN", "alice", PASSWORD, True)
    _offers(rig)
    _interruptions(rig)
    with rig.case("a proxied user is refused until the settings vouch for Dovecot's check"):
        client = rig.connect()
        sasl.plain(client, "routed", PASSWORD).must_be(535)
        rig.check_stranger(client)
        rig.relay.daemon.wait_for_line("relay.auth_proxy_checks_passwords")
        rig.settings["auth_proxy_checks_passwords"] = True
        rig.relay.reload()
    right_and_wrong(rig, sasl.plain, "routed", PASSWORD, "wrong")


def _offers(rig: SignInRig) -> None:
    with rig.case("Dovecot's mechanisms are offered, except ANONYMOUS and EXTERNAL"):
        check(rig.connect().mechanisms, {"PLAIN", "LOGIN", "SCRAM-SHA-256", "CRAM-MD5"})
    with rig.case("other mechanisms are refused, and do not disturb another sign-in"):
        waiting, client = rig.connect(), rig.connect()
        waiting.say("AUTH LOGIN " + encoded("alice")).must_be(334)
        for name in "ANONYMOUS", "anonymous", "EXTERNAL", "XOAUTH2", "SCRAM-SHA-256-PLUS":
            client.say(f"AUTH {name} {encoded('alice')}").must_be(504)
        rig.check_stranger(client)
        waiting.say(encoded(PASSWORD)).must_be(235)
    with rig.case("a mechanism's name may be in lower case"):
        rig.connect().say("auth plain " + encoded(f"\0alice\0{PASSWORD}")).must_be(235)
    with rig.case("no AUTH before TLS"):
        client = rig.connect_without_tls()
        check(client.mechanisms, set())
        sasl.plain(client, "alice", PASSWORD).must_be(538)
        sasl.scram(client, "alice", PASSWORD).must_be(538)
        rig.check_stranger(client)


def _interruptions(rig: SignInRig) -> None:
    for start in "PLAIN", "LOGIN " + encoded("alice"), "SCRAM-SHA-256 " + encoded("n,,n=alice,r=x"):
        with rig.case(f"* cancels {start}"):
            client = rig.connect()
            client.say(f"AUTH {start}").must_be(334)
            client.say("*").must_be(501)
            rig.check_stranger(client)
            sasl.login(client, "alice", PASSWORD).must_be(235)
    with rig.case("* cancels SCRAM after the right proof"):
        client = rig.connect()
        sasl.Scram(client, "alice").prove(PASSWORD).must_be(334)
        client.say("*").must_be(501)
        rig.check_stranger(client)
    with rig.case("a response that is not base64 is refused"):
        client = rig.connect()
        client.say("AUTH PLAIN").must_be(334)
        client.say(encoded(f"\0alice\0{PASSWORD}") + "\trip=192.0.2.1").must_be(501)
        client.say("AUTH PLAIN =").must_be(535)
        sasl.plain(client, "alice", PASSWORD).must_be(235)
    with rig.case("commands behind AUTH wait for its result"):
        client = rig.connect()
        client.send_lines("AUTH PLAIN " + encoded(f"\0alice\0{PASSWORD}"), "MAIL FROM:<>",
                    f"RCPT TO:<{rig.new_recipient()}>")
        check([client.read().code for _ in range(3)], [235, 250, 250])


def test_dovecot_ldap(rig: SignInRig) -> None:
    directory = Directory(rig.folder / "ldap", {"lena": PASSWORD})
    rig.callback(directory.daemon.kill)
    dovecot = rig.add_dovecot("plain login")
    dovecot.add_directory(directory)
    dovecot.start()
    rig.settings["auth"] = dovecot.inet
    rig.start()
    for mechanism in sasl.plain, sasl.login:
        right_and_wrong(rig, mechanism, "lena", PASSWORD, "wrong")
    with rig.case("without the directory, the failure is temporary"):
        directory.daemon.kill()
        client = rig.connect()
        sasl.plain(client, "lena", PASSWORD).must_be(454)
        rig.check_stranger(client)


def test_dovecot_tokens(rig: SignInRig) -> None:
    dovecot = rig.add_dovecot("xoauth2 oauthbearer")
    dovecot.add_tokens()
    dovecot.start()
    rig.settings["auth"] = dovecot.unix
    rig.start()
    wait_for("Dovecot's mechanisms", lambda: "XOAUTH2" in rig.connect().mechanisms)
    valid = token("tom")
    for mechanism in sasl.xoauth2, sasl.oauthbearer:
        for wrong in token("tom", key=b"forged"), token("tom", valid_seconds=-3_600), token("eve"):
            right_and_wrong(rig, mechanism, "tom", valid, wrong)
    with rig.case("only the token mechanisms are offered"):
        client = rig.connect()
        check(client.mechanisms, {"XOAUTH2", "OAUTHBEARER"})
        sasl.plain(client, "tom", valid).must_be(504)
    # Tokens that list many groups are this long. RFC 4954 §4 suggests lines of 12,288 bytes.
    with rig.case("a token of 4 KB"):
        client = rig.connect()
        sasl.xoauth2(client, "tom", token("tom", groups="g" * 3_000)).must_be(235)
        rig.check_relays(client, "tom")
    for name in "XOAUTH2", "OAUTHBEARER":
        with rig.case(f"msmtp with {name}"):
            programs.msmtp(rig, name, "tom", valid, True)
    with rig.case("the log has no token"):
        check(rig.relay.daemon.find(valid.split(".")[-1]), [])


def test_dovecot_addresses(rig: SignInRig) -> None:
    dovecot = rig.add_dovecot("plain")
    dovecot.add_users({"remote": PASSWORD, "near": PASSWORD},
                      {"remote": NETWORKS, "near": "allow_nets=127.0.0.7/32"})
    dovecot.start()
    rig.settings["auth"] = dovecot.inet
    balanced = rig.add_listener(proxy_protocol=True, proxy_trusted=["127.0.0.7/32"])
    fronted = rig.add_listener(xclient_trusted=["127.0.0.7/32"])
    rig.start()
    with rig.case("Dovecot sees the address of a direct client"):
        sasl.plain(rig.connect(address="127.0.0.7"), "near", PASSWORD).must_be(235)
        sasl.plain(rig.connect(address="127.0.0.8"), "near", PASSWORD).must_be(535)
    for ends in f"TCP4 192.0.2.7 {LOOPBACK}", "TCP6 2001:db8::7 ::1":
        with rig.case(f"Dovecot sees the client behind PROXY {ends}"):
            client = rig.connect_without_tls(balanced, "127.0.0.7", f"PROXY {ends} 40000 25")
            client.start_tls(tls_context())
            sasl.plain(client, "near", PASSWORD).must_be(535)
            sasl.plain(client, "remote", PASSWORD).must_be(235)
            check(rig.log_line(rig.check_relays(client, "remote"))["client"], ends.split()[1])
    with rig.case("Dovecot sees the client behind XCLIENT"):
        client = rig.connect(fronted, "127.0.0.7")
        client.say("XCLIENT ADDR=192.0.2.7").must_be(220)
        client.hello()
        sasl.plain(client, "near", PASSWORD).must_be(535)
        sasl.plain(client, "remote", PASSWORD).must_be(235)


def test_dovecot_concurrent(rig: SignInRig) -> None:
    passwords = {f"user{number}": f"password{number}" for number in range(CONCURRENT_CLIENTS)}
    wrong = set(list(passwords)[::3])
    dovecot = rig.add_dovecot("login scram-sha-256")
    dovecot.add_users(passwords)
    dovecot.start()
    rig.settings["auth"] = dovecot.unix
    rig.start()
    with rig.case("answers in another order than the requests reach their own clients"):
        clients = {user: rig.connect() for user in passwords}
        for user, client in clients.items():
            client.say("AUTH LOGIN " + encoded(user)).must_be(334)
        # Dovecot delays failures, so successes overtake them.
        for user, client in reversed(clients.items()):
            client.send_lines(encoded("wrong" if user in wrong else passwords[user]))
        for user, client in clients.items():
            client.read().must_be(535 if user in wrong else 235)

        def verify(user: str) -> None:
            if user in wrong:
                rig.check_stranger(clients[user])
                sasl.scram(clients[user], user, passwords[user]).must_be(235)
            rig.check_relays(clients[user], user)

        with ThreadPoolExecutor(CONCURRENT_CLIENTS) as pool:
            list(pool.map(verify, clients))
    with rig.case("the answer for a client that has left reaches nobody else"):
        for _ in range(10):
            leaving, staying = rig.connect(), rig.connect()
            leaving.say("AUTH LOGIN " + encoded("user1")).must_be(334)
            leaving.send_lines(encoded(passwords["user1"]))
            leaving.close()
            sasl.login(staying, "user2", passwords["user2"]).must_be(235)
            rig.check_relays(staying, "user2")
