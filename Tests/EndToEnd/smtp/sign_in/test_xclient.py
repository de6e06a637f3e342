"""XCLIENT from a raw client, swaks and nginx's mail proxy."""

import socket

from kit import sasl
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, Daemon, Listener, free_port, is_listening, wait_for
from smtp.sign_in import programs
from smtp.sign_in.packages import NGINX_MAIL
from smtp.sign_in.sign_in_rig import CONTENT, OWN_DOMAIN, SignInRig, check, check_contains
from smtp.sign_in.test_certificates import NAME, VALID, trust

PASSWORD = "correct horse"
# This front is in relay.allow. The other one has no rights of its own.
FRONT, BARE_FRONT = LOOPBACK, "127.0.0.2"
# Addresses for documentation (RFC 5737). Commands name them, but nothing connects to them.
STRANGER, ALLOWED, OUTER_FRONT = "192.0.2.7", "198.51.100.7", "203.0.113.7"
ATTRIBUTES = {"ADDR", "PORT", "NAME", "REVERSE_NAME", "HELO", "PROTO", "DESTADDR", "DESTPORT",
              "LOGIN"}
MALFORMED = ["ADDR", "=x", "COLOR=red", "ADDR=192.0.2.256", "ADDR=host.test", "ADDR=IPV6:nonsense",
             "PORT=65536", "PORT=-1", "PORT=x", "DESTADDR=x", "DESTPORT=x", "PROTO=HTTP",
             "NAME=" + "a" * 300]


def _start(rig: SignInRig) -> int:
    """Returns the port of the listener that trusts the fronts."""
    rig.settings["allow"] = [f"{FRONT}/32", f"{ALLOWED}/32", "2001:db8:1::/48"]
    port = rig.add_listener(
        xclient_trusted=[f"{address}/32" for address in (FRONT, BARE_FRONT, OUTER_FRONT)])
    rig.start()
    return port


def _pass_on(client: Client, attributes: str) -> Client:
    client.say(f"XCLIENT {attributes}").must_be(220)
    client.hello()
    return client


def _check_origin(rig: SignInRig, recipient: str, address: str, user: str | None = None) -> None:
    line = rig.log_line(recipient)
    check((line["client"], line.get("user")), (address, user))
    check_contains(rig.received(recipient), f"[IPv6:{address}]" if ":" in address else
                   f"[{address}]")


def _check_stranger_at(rig: SignInRig, client: Client, address: str) -> None:
    rig.check_stranger(client)
    _check_origin(rig, rig.send(client, OWN_DOMAIN), address)


def test_xclient_refusals(rig: SignInRig) -> None:
    port = _start(rig)
    with rig.case("a trusted front is offered all attributes"):
        check(set(rig.connect_without_tls(port, FRONT).extensions.get("XCLIENT", [])), ATTRIBUTES)
    for name, to, address in ("address", port, "127.0.0.3"), ("listener", rig.port, BARE_FRONT):
        with rig.case(f"another {name} gets no offer and 550"):
            client = rig.connect_without_tls(to, address)
            check("XCLIENT" in client.extensions, False)
            client.say(f"XCLIENT ADDR={ALLOWED} LOGIN=alice").must_be(550)
            _check_stranger_at(rig, client, address)
    with rig.case("503 in a transaction, which goes on"):
        client, recipient = rig.connect_without_tls(port, FRONT), rig.new_recipient()
        client.offer(recipient).must_be(250)
        client.say(f"XCLIENT ADDR={STRANGER}").must_be(503)
        client.content(CONTENT).must_be(250)
        _check_origin(rig, recipient, FRONT)
        _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER}"), STRANGER)
    with rig.case("501 without attributes"):
        rig.connect_without_tls(port, FRONT).say("XCLIENT").must_be(501)
    for attribute in MALFORMED:
        with rig.case(f"501 for {attribute[:30]}, and the attributes before it have no effect"):
            client = rig.connect_without_tls(port, BARE_FRONT)
            address = "" if attribute.startswith("ADDR") else f"ADDR={ALLOWED} "
            client.say(f"XCLIENT LOGIN=alice {address}{attribute}").must_be(501)
            _check_stranger_at(rig, client, BARE_FRONT)
    with rig.case("an encoded line end adds no header field"):
        client = rig.connect_without_tls(port, FRONT)
        client.say("XCLIENT HELO=a+0D+0AX-Added:+20b").must_be(220, 501)
        client.hello()
        check_contains(rig.received(rig.send(client)), f"[{FRONT}]")


def test_xclient_rights(rig: SignInRig) -> None:
    trust(rig)
    rig.add_user("alice", PASSWORD)
    port = _start(rig)
    with rig.case("a front in relay.allow does not lend its rights"):
        client = rig.connect_without_tls(port, FRONT)
        _check_origin(rig, rig.send(client), FRONT)
        _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER}"), STRANGER)
    for value in "[UNAVAILABLE]", "[unavailable]":
        with rig.case(f"nor to a client whose address is {value}"):
            rig.check_stranger(_pass_on(rig.connect_without_tls(port, FRONT), f"ADDR={value}"))
    with rig.case("a front does not lend its sign-in, and the client may sign in"):
        client = rig.connect(port, BARE_FRONT)
        sasl.plain(client, "alice", PASSWORD).must_be(235)
        _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER}"), STRANGER)
        sasl.plain(client, "alice", PASSWORD).must_be(235)
        _check_origin(rig, rig.send(client), STRANGER, "alice")
    with rig.case("a front does not lend its certificate"):
        client = rig.connect(port, BARE_FRONT, VALID.client_context())
        rig.check_relays(client, NAME)
        _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER}"), STRANGER)
    with rig.case("a client in relay.allow may relay"):
        client = _pass_on(rig.connect_without_tls(port, BARE_FRONT), f"ADDR={ALLOWED}")
        _check_origin(rig, rig.send(client), ALLOWED)
    with rig.case("LOGIN permits relaying, and its value is xtext"):
        client = _pass_on(rig.connect_without_tls(port, BARE_FRONT), f"ADDR={STRANGER} LOGIN=a+2Bb")
        _check_origin(rig, rig.send(client), STRANGER, "a+b")
    for value in "[UNAVAILABLE]", "[Unavailable]":
        with rig.case(f"LOGIN={value} is nobody"):
            client = rig.connect_without_tls(port, BARE_FRONT)
            _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER} LOGIN={value}"), STRANGER)
    with rig.case("guesses count for the client, not for the front"):
        def sign_in(address: str, password: str) -> int:
            client = _pass_on(rig.connect(port, BARE_FRONT), f"ADDR={address}")
            return sasl.plain(client, "alice", password).code

        check({sign_in("192.0.2.8", f"guess{number}") for number in range(10)}, {535})
        check(sign_in("192.0.2.8", PASSWORD) in (421, 454), True)
        check(sign_in("192.0.2.9", PASSWORD), 235)


def test_xclient_attributes(rig: SignInRig) -> None:
    port = _start(rig)
    for prefix in "ADDR=IPV6:", "addr=ipv6:", "Addr=IPv6:":
        with rig.case(f"{prefix} gives an IPv6 address"):
            client = _pass_on(rig.connect_without_tls(port, FRONT), f"{prefix}2001:db8::7")
            _check_stranger_at(rig, client, "2001:db8::7")
            client = _pass_on(rig.connect_without_tls(port, BARE_FRONT), f"{prefix}2001:DB8:1::7")
            _check_origin(rig, rig.send(client), "2001:db8:1::7")
    for value in "[UNAVAILABLE]", "[unavailable]":
        with rig.case(f"attributes may be {value}"):
            names = sorted(ATTRIBUTES - {"ADDR", "PROTO"})
            unknown = " ".join(f"{name}={value}" for name in names)
            client = _pass_on(rig.connect_without_tls(port, FRONT), f"{unknown} ADDR={STRANGER}")
            _check_stranger_at(rig, client, STRANGER)
    with rig.case("commands in a row add up, also before EHLO"):
        client = rig.open(port, BARE_FRONT)
        for part in ("NAME=[TEMPUNAVAIL] HELO=origin.test PROTO=ESMTP", "LOGIN=alice PORT=40000",
                     f"DESTADDR={ALLOWED} DESTPORT=25", f"ADDR={STRANGER}"):
            client.say(f"xclient {part}").must_be(220)
        # With HELO, Postfix needs no EHLO. A server that needs one must keep the name.
        if client.say("MAIL FROM:<>").must_be(250, 503).code == 503:
            client.hello()
        client.say("RSET").must_be(250)
        recipient = rig.send(client)
        _check_origin(rig, recipient, STRANGER, "alice")
        check_contains(rig.received(recipient), "from origin.test ")
    with rig.case("after ADDR, the client cannot use the command"):
        client = _pass_on(rig.connect_without_tls(port, FRONT), f"ADDR={STRANGER}")
        check("XCLIENT" in client.extensions, False)
        client.say("XCLIENT LOGIN=alice").must_be(550)
        client.start_tls(tls_context())
        client.say(f"XCLIENT ADDR={FRONT}").must_be(550)
        _check_stranger_at(rig, client, STRANGER)
    with rig.case("unless its address is trusted too"):
        client = _pass_on(rig.connect_without_tls(port, FRONT), f"ADDR={OUTER_FRONT}")
        check("XCLIENT" in client.extensions, True)
        _check_stranger_at(rig, _pass_on(client, f"ADDR={STRANGER}"), STRANGER)
    with rig.case("pipelined commands are judged for the new client"):
        client = rig.connect_without_tls(port, FRONT)
        client.send_lines(f"XCLIENT ADDR={STRANGER}", "XCLIENT LOGIN=alice", "EHLO client.test",
                    "MAIL FROM:<>", f"RCPT TO:<{rig.new_recipient()}>")
        check([client.read().code for _ in range(5)], [220, 550, 250, 250, 550])


def test_xclient_addresses(rig: SignInRig) -> None:
    rig.settings["max_sessions_per_address"] = 2
    balanced = rig.add_listener(proxy_protocol=True, proxy_trusted=["127.0.1.0/24"],
                                xclient_trusted=["127.0.1.0/24", f"{OUTER_FRONT}/32"])
    port = _start(rig)
    with rig.case("behind a balancer, the address in the PROXY header must be trusted"):
        header = f"PROXY TCP4 {{}} {LOOPBACK} 40000 25"
        client = rig.connect_without_tls(balanced, "127.0.1.1", header.format("192.0.2.1"))
        client.say("XCLIENT LOGIN=alice").must_be(550)
        client = rig.connect_without_tls(balanced, "127.0.1.2", header.format(OUTER_FRONT))
        _check_stranger_at(rig, _pass_on(client, "ADDR=192.0.2.2"), "192.0.2.2")
    with rig.case("sessions count for the client, not for the front"):
        for address in "192.0.2.3", "192.0.2.4", STRANGER, STRANGER:
            _pass_on(rig.connect_without_tls(port, FRONT), f"ADDR={address}")
        rig.connect_without_tls(port, FRONT).say(f"XCLIENT ADDR={STRANGER}").must_be(421)


def _start_nginx(rig: SignInRig, backend: int) -> int:
    """Its authentication server accepts every client. Returns its port."""
    def approve(connection: socket.socket) -> None:
        with connection.makefile("rb") as request:
            if b"\r\n" in request:
                connection.sendall(("HTTP/1.0 200 OK\r\nAuth-Status: OK\r\n"
                                    f"Auth-Server: {LOOPBACK}\r\nAuth-Port: {backend}\r\n\r\n"
                                    ).encode())

    port, approver = free_port(), free_port()
    rig.callback(Listener(LOOPBACK, approver, approve).close)
    (rig.folder / "nginx.conf").write_text(f"""
        load_module {NGINX_MAIL};
        daemon off; master_process off; pid nginx.pid; error_log stderr info;
        events {{}}
        mail {{
            server_name front.test; auth_http {LOOPBACK}:{approver}/;
            server {{ listen {LOOPBACK}:{port}; protocol smtp; smtp_auth plain none; xclient on; }}
        }}""")
    nginx = Daemon("nginx", "-e", "stderr", "-p", str(rig.folder), "-c", "nginx.conf")
    rig.callback(nginx.kill)
    rig.daemons.append([nginx])
    nginx.wait_for_line("using the")
    wait_for("nginx's port", lambda: is_listening(port))
    return port


def test_xclient_fronts(rig: SignInRig) -> None:
    port = _start(rig)
    for options in (), ("--tls",):
        with rig.case(" ".join(["swaks", *options, "sets all attributes"])):
            recipient = rig.new_recipient()
            ended = rig.execute(
                *programs.swaks_command(port, BARE_FRONT, recipient), *options,
                "--xclient-name", "origin.test", "--xclient-reverse-name", "origin.test",
                "--xclient-helo", "origin.test", "--xclient-proto", "ESMTP", "--xclient-delim",
                "--xclient-addr", STRANGER, "--xclient-port", "40000", "--xclient-login", "alice",
                "--xclient-destaddr", ALLOWED, "--xclient-destport", "25")
            check(ended.returncode, 0)
            _check_origin(rig, recipient, STRANGER, "alice")
    front = _start_nginx(rig, port)
    with rig.case("a stranger behind nginx stays a stranger, though nginx may relay"):
        client = rig.connect_without_tls(front)
        _check_stranger_at(rig, client, client.address)
        client.say("XCLIENT LOGIN=alice").must_be(550)
    with rig.case("a user whom nginx has signed in may relay"):
        client = rig.connect_without_tls(front)
        sasl.plain(client, "alice@own.test", PASSWORD).must_be(235)
        _check_origin(rig, rig.send(client), client.address, "alice@own.test")
    with rig.case("nginx does not encode LOGIN, so a name may have a bare +"):
        client = rig.connect_without_tls(front)
        sasl.plain(client, "alice+tag@own.test", PASSWORD).must_be(235)
        _check_origin(rig, rig.send(client), client.address, "alice+tag@own.test")
