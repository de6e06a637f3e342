"""What each listener grants and demands: networks, sign-in, TLS, and the Received field."""

import ssl
import subprocess
import warnings

from kit.certificates import PRIVATE_CA, Certificate
from kit.messages import DOMAIN, HELO, MESSAGE, PASSWORD, STRANGER, USER
from kit.node import toml
from kit.rig import Rig
from kit.smtp_client import Client, encoded, tls_context
from kit.system import LOOPBACK, PATIENCE_SECONDS, run, write_secret

OUTSIDE = "jo@outside.test"
PRINTER, FAR_PRINTER, FAR_CLIENT = "127.0.0.9", "192.0.2.9", "192.0.2.10"
AUTH = "AUTH PLAIN " + encoded(f"\0{USER}\0{PASSWORD}")


def proxied(address: str) -> bytes:
    return f"PROXY TCP4 {address} 192.0.2.1 40000 25\r\n".encode()


def certified(rig: Rig) -> dict[str, object]:
    """With RSA, since old devices know nothing else."""
    pem = write_secret(rig.folder / "rsa.pem", b"")
    run(rig.folder, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj",
        "/CN=relay.test", "-keyout", pem, "-out", pem)
    return {"tls": "starttls", "certificate": pem, "key": pem}


def test_networks(rig: Rig) -> None:
    node, with_tls = rig.relay, certified(rig)
    node.add_user()
    node.settings["relay"]["client_ca"] = write_secret(rig.folder / "ca.pem", PRIVATE_CA.chain)
    own = node.add_listener(allow=[STRANGER], hide_client=True)
    closed = node.add_listener(mode="submission", allow=[], **with_tls)
    no_auth = node.add_listener(auth=False, **with_tls)
    rig.start()

    def relays(port: int, source: str) -> bool:
        with Client(port, source) as client:
            return client.envelope([OUTSIDE]).code == 250

    with rig.case("a listener's networks replace relay.allow there, and nowhere else"):
        rig.equal("who relays", [relays(port, source) for port in (own, node.port, closed)
                                 for source in (LOOPBACK, STRANGER)],
                  [False, True, True, False, False, False])
    with rig.case("auth = false holds for passwords and certificates"):
        context = tls_context()
        context.load_cert_chain(
            write_secret(rig.folder / "app.pem", Certificate("app.test", PRIVATE_CA).pem()))
        for port, is_open in ((closed, True), (no_auth, False)):
            with Client(port, STRANGER) as client:
                client.start_tls(context)
                rig.equal("AUTH offered", bool(client.mechanisms), is_open)
                rig.equal("relaying", client.offer(OUTSIDE).code == 250, is_open)
                client.say("RSET")
                rig.equal("signed in", client.say(AUTH).code == 235, is_open)
    with rig.case("Received leaves out a client that may relay, and no stranger"):
        with Client(own, STRANGER) as client:
            head = rig.deliver(client).content.removesuffix(MESSAGE).decode()
            rig.check("no client", head.startswith("Received: by relay.test with ESMTP id"), head)
        for port in (own, node.port):
            head = rig.deliver(port).content.removesuffix(MESSAGE).decode()
            rig.check("the client", f"from {HELO} ([{LOOPBACK}])" in head, head)
    with rig.case("a reload"):
        node.settings["listener"][1]["allow"] = [LOOPBACK]
        node.reload()
        rig.equal("who relays", [relays(own, LOOPBACK), relays(own, STRANGER)], [True, False])
    with rig.case("config apply names the networks, and refuses an open relay"):
        path = rig.folder / "all.toml"
        # Otherwise the node's own listeners would count, and not those of the file.
        node.path.write_text(toml(node.settings | {"listener": []}))
        for network, code, words in (
                ("10.1.0.0/16", 0, "10.1.0.0/16 may send to anywhere"),
                ("0.0.0.0/0", 78, "all.toml:3: 0.0.0.0/0 makes an open relay")):
            listener = {"address": f"{LOOPBACK}:{own}", "allow": [network]}
            path.write_text(toml({"listener": [listener]}))
            ended = node.run("config", "apply", str(path), "--dry-run")
            rig.check(words, ended.returncode == code and words in ended.stdout + ended.stderr,
                      ended.stdout + ended.stderr)


def old_context(version: ssl.TLSVersion) -> ssl.SSLContext:
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        context = tls_context(version)
    context.set_ciphers("AES128-SHA:@SECLEVEL=0")
    return context


def version_at(port: int, source: str, version: ssl.TLSVersion, header: bytes = b"",
               is_implicit: bool = False) -> str | None:
    """What a client that knows only this version agrees on; None if the handshake fails."""
    context = old_context(version)
    try:
        with Client(port, source, header, tls=context if is_implicit else None) as client:
            if not is_implicit:
                client.start_tls(context)
            client.envelope([f"jo@{DOMAIN}"]).must_be(250)
            return client.tls.version()
    except ssl.SSLError:
        return None


def test_tls(rig: Rig) -> None:
    node, with_tls = rig.relay, certified(rig)
    node.add_user()
    authority = write_secret(rig.folder / "ca.key", PRIVATE_CA.pem())
    node.settings["relay"]["client_ca"] = write_secret(rig.folder / "ca.pem", PRIVATE_CA.chain)
    # The balancer is among them: its clients must not inherit that.
    devices = [PRINTER, FAR_PRINTER]
    balanced = {"proxy_protocol": True, "proxy_trusted": [PRINTER]}
    usual = node.add_listener(**with_tls)
    strict = node.add_listener(require_tls=True, min_tls="1.3", old_tls_clients=devices,
                               plain_auth_clients=devices, **with_tls)
    behind = node.add_listener(old_tls_clients=devices, plain_auth_clients=devices, **with_tls,
                               **balanced)
    implicit = node.add_listener(old_tls_clients=devices, **with_tls | {"tls": "implicit"},
                                 **balanced)
    without = node.add_listener(mode="submission", plain_auth_clients=devices)
    rig.start()
    versions = (ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1, ssl.TLSVersion.TLSv1_2,
                ssl.TLSVersion.TLSv1_3)
    every = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]
    unknown = b"PROXY UNKNOWN\r\n"
    for port, source, header, lowest in (
            (usual, PRINTER, b"", 2), (strict, STRANGER, b"", 3), (strict, PRINTER, b"", 0),
            (behind, PRINTER, proxied(FAR_PRINTER), 0), (behind, PRINTER, proxied(FAR_CLIENT), 2),
            (behind, PRINTER, unknown, 2), (implicit, PRINTER, proxied(FAR_PRINTER), 0),
            (implicit, PRINTER, proxied(FAR_CLIENT), 2)):
        with rig.case(f"versions for {source} {header!r}"):
            rig.equal("the versions", [version_at(port, source, version, header, port == implicit)
                                       for version in versions], [None] * lowest + every[lowest:])
    with rig.case("openssl sends a message with TLS 1.0"):
        to = rig.recipient()
        lines = f"EHLO {HELO}\nMAIL FROM:<a@{HELO}>\nRCPT TO:<{to}>\nDATA\n\nHello.\n.\nQUIT\n"
        subprocess.run(
            ["openssl", "s_client", "-quiet", "-crlf", "-tls1", "-cipher", "DEFAULT:@SECLEVEL=0",
             "-starttls", "smtp", "-bind", f"{PRINTER}:0", "-connect", f"{LOOPBACK}:{strict}"],
            input=lines, text=True, capture_output=True, timeout=PATIENCE_SECONDS)
        rig.check("the version in Received", b"(using TLSv1 with" in rig.arrived(to).content)
    for digest, may in (("-sha256", True), ("-sha1", False)):
        with rig.case(f"an old device's certificate with {digest}"), Client(strict, PRINTER) as one:
            pem = write_secret(rig.folder / "device.pem", b"")
            run(rig.folder, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", digest,
                "-subj", "/CN=printer.test", "-CA", authority, "-CAkey", authority,
                "-config", "/dev/null", "-keyout", pem, "-out", pem)
            context = old_context(ssl.TLSVersion.TLSv1)
            context.load_cert_chain(pem)
            one.start_tls(context)
            rig.equal("relaying", one.offer(OUTSIDE).code == 250, may)
    with rig.case("require_tls holds for relay.allow too"), Client(strict) as client:
        rig.begins(client.envelope([OUTSIDE]), "MAIL: 530 5.7.0 Send STARTTLS first")
        client.start_tls()
        rig.deliver(client)
    for port, source, header, may in (
            (strict, PRINTER, b"", True), (strict, STRANGER, b"", False),
            (usual, PRINTER, b"", False), (without, PRINTER, b"", True),
            (without, STRANGER, b"", False), (behind, PRINTER, proxied(FAR_PRINTER), True),
            (behind, PRINTER, proxied(FAR_CLIENT), False), (behind, PRINTER, unknown, False)):
        with rig.case(f"plain AUTH, {source} {header!r}"), Client(port, source, header) as one:
            one.hello()
            rig.equal("offered", "PLAIN" in one.mechanisms, may)
            rig.equal("signed in", one.say(AUTH).code == 235, may)
            rig.equal("relaying", one.offer(OUTSIDE).code == 250, may)
    with rig.case("STARTTLS ends an earlier sign-in"), Client(strict, PRINTER) as client:
        client.hello()
        client.say(AUTH).must_be(235)
        client.start_tls()
        rig.begins(client.offer(OUTSIDE), "RCPT: 55")
