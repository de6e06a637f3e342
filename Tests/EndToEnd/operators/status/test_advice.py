"""A problem reaches every node and every command, with advice that fits its reply."""

import socket
import threading

import pytest

from kit import releases
from kit.messages import STRANGER
from kit.name_server import Fault
from kit.next_host import Session
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, wait_for

LOGIN = "relay@client.test"
NOT_OWNED = "553 5.7.1 Sender address rejected: not owned by user"


def log_in(rig: Rig) -> None:
    rig.host.extensions = ("AUTH PLAIN",)
    rig.relay.settings["route"][0] |= {"user": LOGIN, "password": "old"}


def status_with(node: Node, text: str) -> str:
    return wait_for(f"{text} in the status",
                    lambda: (page := node.run("status").stdout) and text in page and page)


def test_changed_password(rig: Rig) -> None:
    log_in(rig)
    rig.host.refused_logins.add(f"{LOGIN}:old")
    rig.start()
    node, to = rig.relay, rig.recipient("far.test")
    node.send(to)
    for page in status_with(node, " 535 "), node.run("why", to).stdout, node.run("doctor").stdout:
        rig.check("advice on the login", "user or password" in page and "running" not in page, page)
    node.settings["route"][0]["password"] = "new"
    node.reload()
    rig.arrived(to)


@pytest.mark.parametrize("reply", [
    "535 5.7.139 Authentication unsuccessful, basic authentication is disabled.",
    "550 5.7.30 Basic authentication is not supported for Client Submission."])
def test_retired_passwords(rig: Rig, reply: str) -> None:
    log_in(rig)
    rig.host.refused_logins.add(f"{LOGIN}:old")
    rig.host.login_refusal = reply
    rig.start()
    node, to = rig.relay, rig.recipient("far.test")
    node.send(to)
    for page in (status_with(node, reply[4:10]), node.run("why", to).stdout,
                 node.run("doctor").stdout):
        text = " ".join(page.split())
        rig.check("advice on OAuth, and none on the password",
                  "no longer accepts passwords" in text and "user or password" not in text
                  and "route.password" not in text, page)
    rig.host.refused_logins.clear()
    node.reload()
    node.retry()
    rig.arrived(to)


def test_host_that_allows_only_its_login(rig: Rig) -> None:
    log_in(rig)
    rig.host.script = lambda stage, session: (
        NOT_OWNED if stage == "mail" and session.sender != LOGIN else None)
    rig.start()
    node, to = rig.relay, rig.recipient("far.test")
    rig.check("doctor to try a client's sender", "[[rewrite]]" in node.run("doctor").stdout)
    node.send(to)
    page = status_with(node, "[[rewrite]]")
    rig.equal("the quotations", page.count("not owned"), 1)
    node.settings["rewrite"] = [{"from": "*@client.test", "to": LOGIN}]
    node.reload()
    node.command("queue", "rewrite", "--all", "--yes")
    node.command("provider", "resume", f"smtp:{LOOPBACK}:{rig.host.port}")
    rig.arrived(to)


def test_doctor_with_a_login_that_is_no_address(rig: Rig) -> None:
    log_in(rig)
    rig.relay.settings["route"][0]["user"] = "apikey"
    rig.host.script = lambda stage, _: NOT_OWNED if stage == "mail" else None
    rig.start()
    page = rig.relay.run("doctor").stdout
    rig.check("advice on the sender",
              "allow the sender" in page and "user or password" not in page, page)


@pytest.mark.parametrize(("source", "to", "remedy"), [
    (STRANGER, "a@own.test", "relay.domains own.test"),
    ("127.0.1.1", "a@far.test", "relay.allow 127.0.1.1")])
def test_denied_by_our_settings(rig: Rig, source: str, to: str, remedy: str) -> None:
    rig.relay.settings["route"][0]["domains"] = ["own.test"]
    rig.start()
    with Client(rig.relay.port, source) as client:
        client.envelope([to]).must_be(550)
    rig.check("a stranger to leave the verdict alone", "HEALTHY" in status_with(rig.relay, remedy))


def test_rule_that_refuses_every_client(rig: Rig) -> None:
    rig.relay.settings["access"] = [{"from": ["*@client.test"], "do": "refuse"}]
    rig.start()
    for _ in range(6):
        with Client(rig.relay.port) as client:
            client.envelope(["a@far.test"]).must_be(550)
    status_with(rig.relay, "posthouse config rollback")


def test_host_that_waits_for_tls(rig: Rig) -> None:
    """Such a host never greets a client that does not begin with TLS."""
    silent = rig.enter_context(socket.create_server((LOOPBACK, 0)))
    rig.relay.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{silent.getsockname()[1]}"
    rig.leaves_mail_queued = True
    rig.start()
    for _ in range(6):
        rig.relay.send(rig.recipient("far.test"))
    status_with(rig.relay, "smtps://")
    silent.close()


def test_why_while_attempts_hang(rig: Rig) -> None:
    """The host accepts connections, and never greets."""
    silent = rig.enter_context(socket.create_server((LOOPBACK, 0)))
    rig.relay.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{silent.getsockname()[1]}"
    rig.leaves_mail_queued = True
    rig.start()
    for _ in range(3):
        rig.relay.send(rig.recipient("far.test"))
    [reason] = wait_for("three attempts without a result", lambda: [
        one for one in rig.relay.ask("why far.test")["reasons"]
        if "no result yet (deliveries: 3)" in one["sentence"]])
    rig.equal("the label", reason["label"], "no_result")
    rig.check("advice on the host", "check that the host is running" in reason["remedy"], reason)
    for _ in range(30):
        rig.relay.send(rig.recipient("far.test"))
    [reason] = wait_for("all connections to be in use", lambda: [
        one for one in rig.relay.ask("why far.test")["reasons"] if one["label"] == "connections"])
    rig.check("the cause", "no result yet" in reason["sentence"], reason)
    rig.check("the same advice", "check that the host is running" in reason["remedy"], reason)
    silent.close()


def test_broken_dns_of_one_domain(rig: Rig) -> None:
    del rig.relay.settings["route"]
    rig.dns.faults["broken.test", "MX"] = Fault.SERVFAIL
    rig.leaves_mail_queued = True
    rig.start()
    rig.relay.send(rig.recipient("broken.test"))
    page = wait_for("the deferral", lambda: "SERVFAIL" in (
        text := rig.relay.run("why", "broken.test").stdout) and text)
    rig.check("conditional advice", "if other domains fail too, start the DNS" in page, page)
    rig.check("no timeout", "timed out" not in page, page)


def test_host_that_is_not_available(rig: Rig) -> None:
    rig.host.script = lambda stage, _: "421 4.3.2 Not available" if stage == "connect" else None
    rig.leaves_mail_queued = True
    rig.start()
    for domain in "far.test", "other.test":
        rig.relay.send(rig.recipient(domain))
    page = status_with(rig.relay, "cannot be used")
    rig.check("advice on the host", "check that the host is running" in page, page)
    rig.equal("the node's symptoms", rig.relay.get("/v1/cluster")["nodes"][0]["symptoms"], [])
    page = rig.relay.run("why", "far.test").stdout
    rig.check("causes that cover less than the route", "for this domain only" in page, page)


def test_why_while_other_attempts_succeed(rig: Rig) -> None:
    may_answer = threading.Event()

    def script(stage: str, _: Session) -> None:
        if stage == "dot":
            may_answer.wait(PATIENCE_SECONDS)

    rig.start()
    rig.relay.send(first := rig.recipient("far.test"))
    rig.arrived(first)
    rig.host.script = script
    rig.relay.send(second := rig.recipient("far.test"))
    wait_for("no advice", lambda: [
        (one["label"], one["remedy"]) for one in rig.relay.ask("why far.test")["reasons"]
    ] == [("flowing", "nothing")])
    may_answer.set()
    rig.arrived(second)


def test_why_leaves_out_other_mail(rig: Rig) -> None:
    rig.host.replies = {"a@full.test": "452 4.2.2 Mailbox full", "a@odd.test": "450 4.2.1 Moving"}
    rig.start()
    node = rig.relay
    for to in rig.host.replies:
        node.send(to)
    wait_for("both deferrals", lambda: len(node.last_replies("deferred")) == 2)
    page = node.command("why", "full.test")
    rig.check("only its own reply", "Mailbox full" in page and "Moving" not in page, page)
    rig.check("waiting mail not to be idle", "idle" not in node.command("status"))
    node.command("queue", "drop", "--all", "--yes")


@pytest.mark.parametrize("via", ["smtp://jo:s3cret@hub.test", "jo:s3cret@hub.test:25",
                                 "smtps://jo@x.test:s3cret @/s3cret@hub.test"])
def test_error_hides_password(rig: Rig, via: str) -> None:
    path = rig.folder / "wrong.toml"
    path.write_text(f'[[route]]\ndomains = ["*"]\nvia = "{via}"\n')
    rig.start()
    for words in ("add", str(path)), ("set", "route.via", via):
        said = rig.relay.run("config", *words).stderr
        rig.check("an error without the password", "route" in said and "s3cret" not in said, said)


@pytest.mark.slow
@pytest.mark.release("0.7.0")
def test_problems_cross_releases(rig: Rig) -> None:
    rig.cluster()
    new, _, old = rig.relays
    old.program = releases.program("0.7.0")
    secret = rig.folder / "secret"
    secret.write_text("secret")
    ports = [new.port, old.port]
    milter = rig.milter("dead", listens=False)
    rig.add_filter(milter)
    route = {"domains": ["oauth.test"], "via": f"smtp://{LOOPBACK}:{free_port()}",
             "user": "relay@client.test", "oauth_client_id": "id",
             "oauth_token_url": f"https://{LOOPBACK}:{free_port()}/token",
             "oauth_client_secret_file": str(secret)}
    for node in rig.relays:
        node.settings["route"].insert(0, route)
    rig.start()
    # Only the old node can store the files, and the others then fetch the seal key.
    wait_for("the stored files", lambda: new.get("/v1/config/effective")["version"])
    rig.settle()
    for port in ports:
        rig.attempt(port)
    for node in rig.relays:
        for label in "filter_failing", "oauth_failing":
            wait_for(f"{label} of both releases on {node.name}", lambda n=node, k=label: {
                one["node"] for one in n.get("/v1/cluster")["notes"] if one["label"] == k
            } >= {new.name, old.name})
    milter.listen()
    for port in ports:
        rig.deliver(port)
    wait_for("the end", lambda: not any(node.notes("filter_failing") for node in rig.relays))

    def nodes_with_rate() -> list[bool]:
        # A rate omits the mail that arrives before a node's first sample, so more mail is sent.
        rig.deliver(ports[0])
        nodes = new.get("/v1/cluster")["nodes"]
        return [bool(one["figures"].get("queued_per_minute")) for one in nodes]

    wait_for("each node's own rate", lambda: nodes_with_rate() == [True, False, False])
