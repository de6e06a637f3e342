"""SMTP dialogues of attempts and of clients' sessions, and what events say about a connection."""

import csv
import json
import subprocess

import pytest

from cluster.small.test_disk import mount_small_volume, take_free_space
from kit.certificates import Certificate
from kit.messages import PASSWORD, SENDER, STRANGER, USER
from kit.next_host import TLS
from kit.node import Node, Table
from kit.rig import Rig
from kit.smtp_client import Client, encoded
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, wait_for, write_secret

FULL = "452 4.2.2 the mailbox is full"
# These lines would be shown if they were taken for commands.
CONTENT = "EHLO confidential\r\n"


class TranscriptRig(Rig):
    leaves_mail_queued = True

    def deliver_directly(self) -> None:
        del self.relay.settings["route"]
        self.relay.settings["delivery"] |= {"port": self.host.port, "tls": "may"}
        self.relay.settings["relay"]["domains"] = []
        self.dns.put("far.test", "MX", "10 mx.far.test.")
        self.dns.put("mx.far.test", "A", LOOPBACK)

    def offer_tls(self, tls: TLS, level: str = "may") -> Certificate:
        self.host.certificate = Certificate("next.test", Certificate("Test CA", is_ca=True))
        self.host.tls = tls
        self.relay.settings["route"][0]["tls"] = level
        return self.host.certificate


def kept(node: Node, query: str, count: int = 1) -> list[Table]:
    def enough() -> list[Table] | None:
        found = node.get(f"/v1/transcripts?{query}").get("transcripts", [])
        return found if len(found) >= count else None
    return wait_for(f"{count} transcripts with {query}", enough)


def said(transcript: Table) -> str:
    return "".join(f"{line['by']}: {line['text']}\n" for line in transcript["lines"])


def stored(node: Node) -> str:
    return "".join(file.read_text("latin-1") for file in node.data.glob("history/*.transcripts"))


def assert_in_order(text: str, *parts: str) -> None:
    rest = text
    for part in parts:
        assert part in rest, f"{part!r} is missing or too early in:\n{text}"
        rest = rest.partition(part)[2]


@pytest.mark.parametrize("command", ["DATA", "BDAT"])
def test_failed_attempt(rig: TranscriptRig, command: str) -> None:
    node, fine = rig.relay, "fine@far.test"
    certificate = rig.offer_tls(TLS.WORKS)
    rig.host.extensions = ["PIPELINING", "AUTH PLAIN", "CHUNKING"]
    node.settings["delivery"]["chunking"] = command == "BDAT"
    node.settings["route"][0] |= {
        "user": USER, "password_file": write_secret(rig.folder / "password", PASSWORD.encode())}
    rig.host.script = lambda stage, session: {
        "mail": f"250 ok, {session.login}", "dot": None if fine in session.recipients else FULL,
    }.get(stage)
    rig.start()
    delivered = node.send(fine)
    rig.arrived(fine)
    body = CONTENT if command == "DATA" else "Quite confidential."
    small = node.send("small@far.test", header="Subject: confidential", body=body)
    text = said(kept(node, f"id={small}")[0])
    assert_in_order(
        text, f"from {LOOPBACK}", "server: 220 next.test", "client: STARTTLS", "TLSv1.3 TLS_",
        "certificate next.test, issued by Test CA", "client: AUTH PLAIN (secret)", "server: 235",
        f"client: MAIL FROM:<{SENDER}>", "client: RCPT TO:<small@far.test>", f"client: {command}",
        "client: (content)", f"server: {FULL}")
    large = node.send("large@far.test", body=CONTENT * 20_000)
    assert_in_order(said(kept(node, f"id={large}")[0]), "(content)", "client: .\n", FULL)
    for hidden in ("confidential", "not a command", fine, PASSWORD,
                   encoded(f"\0{USER}\0{PASSWORD}")):
        assert hidden not in stored(node)

    event = node.wait_for_event(id=delivered, event="delivered")
    fingerprint = certificate.tlsa("3 0 1").split()[-1].lower()
    assert event["tls"]["certificate"]["sha256"] == fingerprint
    [row] = csv.DictReader(node.command("trace", fine, "-o", "csv").splitlines())
    assert (row["source"], row["certificate"], row["cipher"][:4]) == (LOOPBACK, "next.test", "TLS_")
    assert_in_order(node.command("trace", fine, "--transcript"), row["cipher"], "No transcript")
    node.restart()
    assert f"S: {FULL}" in node.command("trace", small, "--transcript")


@pytest.mark.parametrize(("tls", "reason"), [(TLS.BROKEN, "handshake"), (TLS.REFUSED, "454")])
def test_fallback_to_plain_text(rig: TranscriptRig, tls: TLS, reason: str) -> None:
    rig.offer_tls(tls)
    rig.start()
    sent = rig.relay.send("jo@far.test")
    rig.arrived("jo@far.test")
    assert reason in rig.relay.wait_for_event(id=sent, event="delivered")["tls_fallback"]
    assert_in_order(rig.relay.command("trace", sent), "without TLS", reason)
    assert reason in rig.relay.command("trace", sent, "-o", "csv")
    if tls is TLS.BROKEN:
        assert_in_order(said(kept(rig.relay, f"id={sent}")[0]), "STARTTLS", "220", "handshake")


@pytest.mark.parametrize(("stage", "words"), [
    ("connection", "refused"), ("greeting", "server: 554 ?[2Jgo away"),
    ("certificate", "issued by Test CA")])
def test_failed_opening(rig: TranscriptRig, stage: str, words: str) -> None:
    if stage == "connection":
        rig.relay.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{free_port()}"
    elif stage == "greeting":
        rig.host.script = lambda *_: "554 \x1b[2Jgo away"
    else:
        rig.offer_tls(TLS.WORKS, "verify")
    rig.start()
    sent = rig.relay.send("jo@far.test")
    assert_in_order(said(kept(rig.relay, f"id={sent}")[0]), "connecting to", words)
    event = rig.relay.wait_for_event(id=sent, event="deferred")
    assert event["mx"]["ip"] == LOOPBACK
    if stage != "connection":
        [row] = csv.DictReader(
            rig.relay.command("trace", "--source", LOOPBACK, "-o", "csv").splitlines())
        assert row["source"] == event["source"]["local_ip"] == LOOPBACK
        assert row["certificate"] == ("next.test" if stage == "certificate" else "")
        assert row["tls"] == row["tls_verified"] == ""


def test_blocked_at_the_greeting(rig: TranscriptRig) -> None:
    node = rig.relay
    rig.deliver_directly()
    rig.host.script = lambda *_: f"554 5.7.1 Client host [{LOOPBACK}] blocked using Spamhaus"
    rig.start()
    sent = node.send("jo@far.test")
    assert node.wait_for_event(id=sent, event="deferred")["source"]["local_ip"] == LOOPBACK


@pytest.mark.root
def test_full_disk(rig: TranscriptRig) -> None:
    node = rig.relay
    mount_small_volume(rig)
    node.settings["delivery"]["retry"] = ["1s"]
    rig.host.replies = {"jo@far.test": FULL, "ann@far.test": FULL}
    rig.start()
    node.ask("queue transcribe --all --for 1h")
    kept(node, f"id={node.send('jo@far.test')}", 2)
    take_free_space(node)
    before = len(node.attempts("jo@far.test"))
    wait_for("further attempts", lambda: len(node.attempts("jo@far.test")) > before + 1)
    assert node.request("/v1/transcripts").status == 200
    del rig.host.replies["jo@far.test"]
    rig.arrived("jo@far.test")
    (node.data / "other").unlink()
    sent = node.send("ann@far.test")
    found = kept(node, f"id={sent}")[0]
    node.restart()
    assert found in kept(node, f"id={sent}")


def test_sessions(rig: TranscriptRig) -> None:
    node = rig.relay
    port = node.add_submission()
    rig.start()
    assert node.call("queue transcribe --state held --for 1h").returncode != 0
    assert node.ask("queue transcribe --all --for 1h --dry-run")["rules"][0]["id"] is None
    with Client(port, STRANGER) as early:
        early.sign_in()
        rule = node.ask(f"queue transcribe --user {USER} --for 1h")["rules"][0]["id"]
        rig.deliver(node.port)
        rig.deliver(early, f"Subject: confidential\r\n\r\n{CONTENT}".encode())
    found = {one["kind"]: one for one in kept(node, f"rule={rule}", 2)}
    assert_in_order(said(found["session"]), "before the recording", "MAIL FROM", "server: 250",
                    "RCPT TO", "DATA", "server: 354", "(content)", f"id={found['attempt']['id']}")

    with Client(port, STRANGER) as client:
        client.hello()
        client.start_tls()
        client.hello()
        client.say("AUTH LOGIN").must_be(334)
        client.say(encoded(USER)).must_be(334)
        client.say(encoded("confidential")).must_be(535)
        client.say(encoded("confidential")).must_be(500, 502)
    [refused] = [one for one in kept(node, f"rule={rule}", 3) if one["id"] is None]
    assert_in_order(said(refused), "server: 220", "STARTTLS", "TLSv1.3", "AUTH LOGIN", "(secret)",
                    "server: 535", "(not a command)", "closed")
    for hidden in ("confidential", encoded("confidential")):
        assert hidden not in stored(node)
    assert "transcripts ordered" in node.request("/v1/audit").text
    node.command("queue", "rule", "cancel", rule)
    rig.deliver(node.port)
    assert len(kept(node, "")) == 3
    assert "S: 535" in node.command("queue", "rule", "transcripts", rule)


def test_tokens_and_accounts(rig: TranscriptRig) -> None:
    node = rig.relay
    node.add_api()
    node.settings["feedback"] = {"domain": "bounces.example.com"}
    rig.offer_tls(TLS.WORKS)
    # Only mail that is signed and delivered directly gets a return address.
    rig.deliver_directly()
    rig.host.script = lambda stage, session: f"{FULL} {session.sender}" if stage == "rcpt" else None
    rig.start()
    shop = rig.customer()
    record = shop.domains["shop.test"]["records"][0]
    rig.dns.put(record["name"], "TXT", record["value"])
    sent = shop.request("/v1/messages", {
        "from": "news@shop.test", "to": ["jo@far.test"], "text": "Hi"}).id
    assert said(kept(node, f"id={sent}")[0]).count("(token)@bounces.example.com") == 2
    assert rig.host.sessions[0].sender.partition("@")[0] not in stored(node)
    headers = {"Authorization": f"Bearer {shop.token}"}
    assert node.request(f"/v1/transcripts?id={sent}", headers=headers).status == 403
    node.wait_for_event(id=sent, event="deferred")
    [event] = shop.get("/v1/events?event=deferred")["events"]
    assert "certificate" not in event["tls"]
    assert "local_ip" not in event["source"]


def test_following_and_erasing_in_a_cluster(rig: TranscriptRig) -> None:
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    rule = a.ask("queue transcribe --domain far.test --for 1h")["rules"][0]["id"]
    rig.settle()
    output = rig.folder / "followed"
    follower = subprocess.Popen(
        [rig.program, "queue", "rule", "transcripts", rule, "-f", "-o", "json", "--server", a.url],
        stdout=rig.enter_context(output.open("w")))
    rig.callback(follower.kill)

    def followed() -> list[Table]:
        return [json.loads(line) for line in output.read_text().split("\n")[:-1]]

    for node, to in ((b, "quixley@far.test"), (c, "jo@far.test")):
        sent = node.send(to)
        rig.arrived(to)
        wait_for("a session and an attempt", lambda sent=sent: {"session", "attempt"} == {
            one["kind"] for one in followed() if one["id"] == sent})
    wait_for("the cancel", lambda: b.call(f"queue rule cancel {rule}").returncode in (0, 66))
    assert follower.wait(PATIENCE_SECONDS) == 0
    assert len({json.dumps(one) for one in followed()}) == len(followed())

    assert "quixley" in stored(b)
    b.stop()
    wait_for("the missing node", lambda: a.get("/v1/transcripts")["missing_nodes"] == ["b"])
    a.ask("address erase QUIXLEY@far.test --yes")
    b.start()
    wait_for("the erasure", lambda: (answer := a.request("/v1/transcripts")).json.get(
        "missing_nodes") == [] and "quixley" not in answer.text)
    assert not any("quixley" in stored(node) for node in rig.relays)
    assert "jo@far.test" in stored(c)
