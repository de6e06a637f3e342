"""POST /v1/messages as Docs/Guides/Sending.md#send-over-http describes it."""

import email
import email.policy
import json
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kit.dkim_key import Key
from kit.messages import DOMAIN, SENDER, message
from kit.system import PATIENCE_SECONDS, wait_for
from operators.admin_rig import AdminRig

WHOLE = f"/v1/messages?from={SENDER}&to="


def test_forms(rig: AdminRig) -> None:
    key = Key()
    path = rig.folder / "client.test" / "s.pem"
    path.parent.mkdir()
    path.touch(0o600)
    path.write_bytes(key.pem)
    rig.relay.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}/{{selector}}.pem",
                                  "check_dns": False}
    rig.start()
    with rig.case("a whole message"):
        one, two = f"a+b@{DOMAIN}", rig.recipient()
        answer = rig.relay.request(f"{WHOLE}{one}&to={two}", message().replace(b"\r\n", b"\n")[:-1],
                                   {"Posthouse-Meta": '{"order": 1}'})
        rig.equal("the answer", (answer.status, answer.json), (202, {
            "schema": "posthouse.accepted/1",
            "messages": [{"id": answer.id, "to": to, "status": "accepted"} for to in (one, two)]}))
        mail = rig.arrived(one)
        rig.equal("the envelope", (mail.sender, mail.recipients), (SENDER, [one, two]))
        rig.check("the content with CRLF", mail.content.endswith(message()), mail.content)
        rig.check("a valid signature", key.verifies(mail.content))
        rig.arrived(two)
    with rig.case("a whole message in JSON"):
        to = rig.recipient()
        rig.relay.inject(to, text=None, message=message().decode(), meta={"a": "x" * 2040})
        rig.check("the content", rig.arrived(to).content.endswith(message()))
    text, html = "Grüße\n.\n--=_alternative\n" + "x" * 3000 + " ", "<p>\u202eGrüße</p>"
    subject = 'Rechnung für <b>"Jo"</b> ' * 6 + "€"
    for parts in ({"text": text}, {"text": None, "html": html}, {"text": text, "html": html}):
        with rig.case(f"composed of {list(parts)}"):
            to = rig.recipient()
            members: dict[str, Any] = {"from": f'"Müller, Shop" <{SENDER}>', **parts}
            rig.relay.inject(f"Jo <{to}>", subject=subject, headers={"X-Tag": "é"}, **members)
            content = rig.arrived(to).content
            rig.check("7 bits and a signature", content.isascii() and key.verifies(content))
            read: Any = email.message_from_bytes(content, policy=email.policy.default)
            rig.equal("the header", (read["Subject"], read["From"].addresses[0].display_name,
                                     read["X-Tag"]), (subject, "Müller, Shop", "é"))
            rig.equal("the parts", [part.get_content().replace("\r\n", "\n").rstrip("\n")
                                    for part in read.walk() if not part.is_multipart()],
                      [part for part in parts.values() if part])
    with rig.case("a domain in Unicode"):
        rig.relay.inject("Jo <jo@bücher.test>", subject="Grüße")
        content = rig.arrived("jo@xn--bcher-kva.test").content
        rig.check("7 bits", content.isascii() and b"<jo@xn--bcher-kva.test>" in content, content)
    with rig.case("posthouse send"):
        to = rig.recipient()
        rig.equal("the exit code", rig.command("send", "-f", SENDER, to, content="Hi.\n")[0], 0)
        rig.arrived(to)
    rig.check_no_other_mail()


def test_refusals(rig: AdminRig) -> None:
    rig.relay.settings["relay"] |= {"max_message": "100KB", "max_recipients": 100,
                                    "max_received": 10}
    rig.start()
    to = rig.recipient()
    wrong: list[tuple[dict[str, Any], str]] = [
        ({"subject": "a\r\nBcc: x@y.test"}, "line end"), ({"txt": "x"}, "unknown member txt"),
        ({"headers": {"Content-Type": "a/b"}}, "headers"), ({"headers": {"A: b": "c"}}, "headers"),
        ({"meta": [1]}, "meta"), ({"meta": {"a": "x" * 2041}}, "2048"),
        ({"message": "x"}, "excludes"), ({"text": None}, "needs"), ({"from": "a b"}, "address"),
        ({"from": "a@b.test, C <c@d.test>"}, "one address"),
        ({"text": None, "message": ""}, "empty")]
    for members, words in wrong:
        with rig.case(str(members)[:40]):
            rig.refused(rig.relay.inject(to, **members), 400, words)
    rig.refused(rig.relay.inject(to, "k" * 256), 400, "255")
    rig.refused(rig.relay.request(WHOLE + to + f"&to={to}" * 100, message()), 400,
                "1 … 100 recipients")
    rig.refused(rig.relay.request(f"/v1/messages?to={to}", message()), 400, "from=")
    rig.refused(rig.relay.request(WHOLE + to, b"Received: x\r\n" * 11 + b"\r\n"), 400,
                "max_received")
    rig.refused(rig.relay.request(WHOLE + to, b"x", {"Content-Type": "text/plain"}), 400,
                "Content-Type")
    rig.refused(rig.relay.request(WHOLE + to, iter([b"x" * 60_000] * 3)), 413, "too_large")
    rig.refused(rig.relay.request(WHOLE + to, b"\n" * 60_000), 413, "too_large")
    # Above the limit, and also above the room for the envelope.
    for lines in (2_000, 15_000):
        code, said = rig.command("send", "-f", SENDER, to, content=f"{'x' * 98}\n" * lines)
        rig.check("the limit of the settings", code == 65 and " 100000 " in said, (code, said))
    for kind in ("message/rfc822", "application/json"):
        host, port = rig.relay.admin.split(":")
        with rig.case(f"2 GB of {kind}"), socket.create_connection(
                (host, int(port)), PATIENCE_SECONDS) as connection:
            connection.sendall(f"POST {WHOLE}{to} HTTP/1.1\r\nHost: localhost\r\nContent-Type: "
                               f"{kind}\r\nContent-Length: {2 << 30}\r\n\r\n".encode())
            rig.equal("before any content", connection.recv(12), b"HTTP/1.1 413")
    rig.check_no_other_mail()


def test_keys(rig: AdminRig) -> None:
    rig.relay.settings["admin"]["max_idempotency_keys"] = 2
    rig.start()
    to, other = rig.recipient(), rig.recipient()
    first = rig.relay.inject(to, "one")
    rig.equal("a first answer", first.headers["Idempotent-Replayed"], None)
    upload = json.dumps({"from": SENDER, "to": [other]}).encode() + b"\n" + message()
    headers = {"Content-Type": "application/vnd.posthouse.send", "Idempotency-Key": "two"}
    rig.equal("the answers of /v1/send", [
        rig.relay.request("/v1/send", upload, headers).headers["Idempotent-Replayed"]
        for _ in range(2)], [None, "true"])
    rig.arrived(to)
    rig.arrived(other)
    for stop in (None, signal.SIGKILL, signal.SIGTERM):
        rig.check_no_other_mail()
        if stop:
            rig.relay.daemon.expected_codes.add(-signal.SIGKILL)
            rig.relay.daemon.process.send_signal(stop)
            rig.relay.daemon.process.wait(PATIENCE_SECONDS)
            rig.relay.restart()
        with rig.case(f"after {stop}"):
            again = rig.relay.inject(to, '"one"')
            rig.equal("the same answer", (again.status, again.text,
                                          again.headers["Idempotent-Replayed"]),
                      (202, first.text, "true"))
            for answer in (rig.relay.inject(to, "one", text="Other."),
                           rig.relay.inject(other, "one"),
                           rig.relay.inject(to, "one", meta={"a": 1})):
                rig.refused(answer, 409, "key_reused")
            full = rig.relay.inject(rig.recipient(), "three")
            rig.refused(full, 503, "max_idempotency_keys")
            rig.check("a wait of a day", 80_000 < int(full.headers["Retry-After"]) <= 86_400)
    rig.equal("without a key", rig.relay.inject(other).status, 202)
    rig.check_no_other_mail()
    rig.equal("arrivals", [mail.recipients for mail in rig.host.arrivals].count([to]), 1)


def test_keys_in_a_cluster(rig: AdminRig) -> None:
    rig.cluster()
    for relay in rig.relays:
        # With one copy, a node without peers gets as far as proposing.
        relay.settings["cluster"] |= {"commit_timeout": "2s", "copies": 1}
    rig.start()
    ids: dict[str, str] = {}
    with rig.case("one key at all nodes at once"), ThreadPoolExecutor(3) as pool:
        for to in [rig.recipient() for _ in range(20)]:
            found = {answer.id for answer in pool.map(
                lambda node: rig.insist(to, to, node), rig.relays)}
            rig.equal("ids", len(found), 1)
            ids[to] = found.pop()

    def times_out() -> bool:
        name = wait_for("a leader", lambda: rig.relay.get("/v1/cluster")["leader"])
        leader, *others = sorted(rig.relays, key=lambda node: node.name != name)
        to = rig.recipient()
        for node in others:
            node.daemon.freeze()
        answer = leader.inject(to, to)
        for node in others:
            node.daemon.process.send_signal(signal.SIGCONT)
        ids[to] = rig.insist(to, to, others[0]).id
        return "timed_out" in answer.text

    with rig.case("after a time-out the same key tells what happened"):
        wait_for("a time-out", times_out)
    for to, queue_id in ids.items():
        rig.check("the id of the answer", f"id {queue_id}".encode() in rig.arrived(to).content)
    rig.check_no_other_mail()
    with rig.case("the keys outlive any node"):
        rig.relay.kill()
        _, rig.relay, _ = rig.relays
        rig.equal("ids", {to: rig.insist(to, to).id for to in ids}, ids)
    rig.check_no_other_mail()
    rig.equal("arrivals", len(rig.host.arrivals), len(ids))


def test_browsers(rig: AdminRig) -> None:
    """The header fields with which a browser marks what a web page asks for."""
    rig.start()
    mail = {"from": SENDER, "to": [rig.recipient()], "text": "Hi."}
    for fields in ({"Origin": "https://other.test"}, {"Origin": "null"},
                   {"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"}):
        with rig.case(str(fields)):
            for path, body in (("/v1/cluster", None), ("/metrics", None), ("/v1/messages", mail),
                               ("/v1/queue/drop", {"filter": {"all": True}})):
                rig.refused(rig.relay.request(path, body, fields), 403, "forbidden")
    own = {"Sec-Fetch-Site": "same-origin"}
    rig.equal("our page reads", rig.relay.request("/v1/cluster", None, own).status, 200)
    rig.refused(rig.relay.request("/v1/messages", mail, own | {"Origin": rig.relay.url}),
                403, "token_file")
    rig.refused(rig.relay.request("/v1/cluster", None, own | {"Host": "other.test"}), 400, "Host")
    rig.check_no_other_mail()
    rig.require_token()
    rig.relay.restart()
    for path, body in (("/v1/messages", mail), ("/v1/suppressions", None), ("/metrics", None)):
        rig.refused(rig.relay.request(path, body, {"Authorization": "Bearer x"}), 401, "token")
    rig.equal("with the token", rig.relay.request("/v1/messages", mail).status, 202)
    rig.expect_mail(*mail["to"])
