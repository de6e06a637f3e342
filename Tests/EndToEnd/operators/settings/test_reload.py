"""SIGHUP changes listeners, routes and the admin port, all or nothing, and keeps sessions."""

from kit.certificates import Certificate
from kit.http_client import request
from kit.messages import MESSAGE, SENDER, STRANGER
from kit.next_host import NextHost
from kit.node import TOKEN
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, is_listening, wait_for, write_secret

REFUSED = "settings not reloaded"


def answers(client: Client, *domains: str) -> list[int]:
    codes = []
    for domain in domains:
        codes.append(client.envelope([f"ann@{domain}"]).code)
        client.say("RSET").must_be(250)
    return codes


def test_listeners_open_and_close(rig: Rig) -> None:
    node = rig.relay
    node.settings["relay"]["domains"] = ["old.test"]
    rig.start()
    with Client(node.port) as first:
        port = node.add_listener()
        node.reload("listener opened")
        node.daemon.wait_for_line(f"listening smtp {LOOPBACK}:{port}")
        for way in first, port, node.port:
            rig.deliver(way)
    with Client(port, STRANGER) as kept:
        rig.accepted(kept.submit(MESSAGE, "bob@old.test"))
        rig.arrived("bob@old.test")
        node.settings["listener"].pop()
        node.settings["relay"]["domains"] = ["new.test"]
        node.reload()
        node.daemon.wait_for_line("listener closed")
        wait_for("a closed port", lambda: not is_listening(port))
        with Client(node.port, STRANGER) as new:
            for client in kept, new:
                rig.equal("the new rules", answers(client, "old.test", "new.test"), [550, 250])
        node.settings["relay"]["domains"] = ["last.test"]
        node.reload()
        wait_for("a second reload to reach the session",
                 lambda: answers(kept, "last.test") == [250])


def test_a_listener_changes_on_its_socket(rig: Rig) -> None:
    node = rig.relay
    [listener] = node.settings["listener"]
    listener["tls"] = "off"
    pem = write_secret(rig.folder / "relay.pem", Certificate("relay.test").pem())
    rig.start()
    with Client(node.port) as before:
        before.hello()
        rig.check("no STARTTLS", "STARTTLS" not in before.extensions)
        listener |= {"tls": "starttls", "certificate": pem, "key": pem}
        node.reload()
        with Client(node.port) as after:
            after.hello()
            rig.check("STARTTLS", "STARTTLS" in after.extensions)
        rig.deliver(before)
        listener |= {"proxy_protocol": True, "proxy_trusted": [LOOPBACK]}
        node.reload()
        with Client(node.port, proxy_header=b"PROXY TCP4 192.0.2.9 192.0.2.1 1 25\r\n") as proxied:
            rig.equal("the greeting", proxied.greeting.code, 220)
            proxied.say("NOOP").must_be(250)
        rig.deliver(before)
    rig.equal("opened sockets", len(node.daemon.find("listening smtp ")), 1)


def test_all_or_nothing(rig: Rig) -> None:
    node, other = rig.relay, NextHost()
    rig.callback(other.close)
    rig.start()
    rig.deliver(node.port)
    node.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{other.port}"
    with rig.case("a wrong table"):
        node.settings["nonsense"] = {"a": 1}
        node.reload("nonsense")
        del node.settings["nonsense"]
        rig.deliver(node.port)
    with rig.case("a port in use"):
        node.add_listener()
        node.add_listener(address=f"{LOOPBACK}:{other.port}")
        node.settings["relay"]["allow"] = ["192.0.2.0/24"]
        node.reload(f"{LOOPBACK}:{other.port} is in use")
        rig.check("the outcome", node.daemon.find(REFUSED, "is in use"))
        rig.equal("opened sockets", len(node.daemon.find("listening smtp ")), 1)
        node.send(to := rig.recipient("far.test"))
        rig.arrived(to)
    del node.settings["listener"][1:]
    node.reload()
    node.send(to := rig.recipient())
    other.mail_for(to)
    node.settings["node"]["log"] = "debug"
    node.reload("some changes need a restart")
    rig.check("the table's name", node.logged("some changes need a restart", '"tables":"node"'))


def test_limits_and_token_of_the_admin_port(rig: Rig) -> None:
    node, to = rig.relay, rig.recipient()
    envelope = f'{{"from":"{SENDER}","to":["{to}"]}}\n'.encode()
    large, looped = b"A line of text.\r\n" * 700, b"Received: from a by b\r\n" * 11 + b"\r\nx\r\n"

    def statuses(token: str, *messages: bytes) -> list[int]:
        """Of both routes, for each message."""
        fields = {"Authorization": f"Bearer {token}"} if token else {}
        send = fields | {"Content-Type": "application/vnd.posthouse.send"}
        return [answer.status for message in messages for answer in (
            request(node.admin, f"/v1/messages?from={SENDER}&to={to}", message, fields),
            request(node.admin, "/v1/send", envelope + message, send))]

    node.settings["relay"] |= {"max_message": "10KB", "max_received": 10}
    rig.start()
    rig.expect_mail(to)
    rig.equal("low limits", statuses("", large, looped), [413, 413, 400, 400])
    node.settings["relay"] |= {"max_message": "1MB", "max_received": 11}
    old, path = "the-first-token-0123456789", rig.folder / "first.token"
    node.settings["admin"]["token_file"] = write_secret(path, old.encode())
    node.reload()
    rig.equal("high limits", statuses(old, large, looped), [202, 200, 202, 200])
    rig.equal("no token", statuses("", MESSAGE), [401, 401])
    write_secret(path, TOKEN.encode())
    node.reload()
    rig.equal("the old token", statuses(old, MESSAGE), [401, 401])
    rig.equal("the new token", statuses(TOKEN, MESSAGE), [202, 200])
    rig.equal("calls for a restart", node.daemon.find("need a restart"), [])


def test_certificate_of_a_public_admin_port(rig: Rig) -> None:
    node = rig.relay
    rig.leaves_mail_queued = True
    first, second = (write_secret(rig.folder / name, Certificate(LOOPBACK).pem())
                     for name in ("first.pem", "second.pem"))
    node.require_token()
    node.url = f"https://{node.admin}"
    node.settings["admin"] |= {
        "listen": node.admin.replace(LOOPBACK, "0.0.0.0"), "certificate": first, "key": first}
    rig.start()
    node.settings["admin"]["certificate"] = second
    node.reload(REFUSED)
    rig.exits(node.run("queue", "list", "--ca", first), 0)
    node.settings["admin"]["key"] = second
    node.reload()
    rig.exits(node.run("queue", "list", "--ca", second), 0)
    with rig.case("the port stays public until a restart, so it keeps its token and its TLS"):
        node.settings["admin"] = {"listen": node.admin}
        node.reload("need a restart")
        rig.exits(node.run("queue", "list", "--ca", second), 77)
