"""The next host of a route: with TLS or without, broken, not found, or asked about recipients."""

import contextlib
import socket

from kit.certificates import Certificate
from kit.messages import DOMAIN, MESSAGE, PASSWORD, SENDER, STRANGER, USER
from kit.next_host import NextHost, Session
from kit.node import Table
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port, wait_for, write_secret

HANG_UP = "421 is never sent"
# For each domain, the stage at which its host fails once, and the reply.
FAULTS = {"garbled-greeting.test": ("connect", "\1\2xyz"), "refusal.test": ("connect", "554 No"),
          "garbage.test": ("mail", "hello there"),
          "long-reply.test": ("mail", "250-and so on\r\n" * 100_000 + "250 ok"),
          "after-rcpt.test": ("rcpt", HANG_UP), "after-dot.test": ("dot", HANG_UP)}


def route(domain: str, port: int, host: str = LOOPBACK, tls: str = "none") -> Table:
    return {"domains": [domain], "via": f"smtp://{host}:{port}", "tls": tls}


def add_host(rig: Rig, *place: object, **options: object) -> NextHost:
    return rig.enter_context(contextlib.closing(NextHost(*place, **options)))


def test_submission_host(rig: Rig) -> None:
    node, second = rig.relay, rig.add_relay("b")
    pem = write_secret(rig.folder / "host.pem", Certificate("relay.test").pem())
    second.settings["relay"]["allow"] = []
    ports = {"smtp": second.add_submission(), "smtps": second.add_listener(
        mode="submission", tls="implicit", certificate=pem, key=pem)}
    # The value of `tls`, the password, and what the deferral says.
    cases = {f"{scheme}-{number}.test": (scheme, *case) for scheme in ports
             for number, case in enumerate([("encrypt", PASSWORD, ""), ("encrypt", "wrong", "535"),
                                            ("verify", PASSWORD, "4.7.5")])}
    node.settings["route"] = [
        {"domains": [domain], "via": f"{scheme}://{LOOPBACK}:{ports[scheme]}", "tls": tls,
         "user": USER, "password_file": write_secret(rig.folder / domain, f"{password}\n".encode())}
        for domain, (scheme, tls, password, _) in cases.items()]
    rig.start()
    for domain, (*_, words) in cases.items():
        with rig.case(domain):
            node.send(to := rig.recipient(domain))
            if words:
                rig.contains("the deferral", node.deferral(to), words)
                node.command("queue", "drop", "--to", to, "--yes")
            else:
                mail = rig.arrived(to)
                rig.equal("the envelope", (mail.sender, mail.recipients), (SENDER, [to]))
                rig.contains("the mail", mail.content, "with ESMTPSA id", "with ESMTP id")


def test_host_without_starttls(rig: Rig) -> None:
    node = rig.relay
    hosts = {tls: add_host(rig) for tls in ("may", "encrypt", "verify")}
    node.settings["route"] = [route(f"{tls}.test", host.port, tls=tls)
                              for tls, host in hosts.items()]
    rig.start()
    node.send(*(f"ann@{tls}.test" for tls in hosts))
    hosts.pop("may").mail_for("ann@may.test")
    for tls, host in hosts.items():
        rig.contains("the deferral", node.deferral(f"ann@{tls}.test"), "4.7.4")
        rig.equal("a greeting and no envelope", {(event.stage, event.session.helo)
                                                 for event in host.events},
                  {("connect", "relay.test")})
    node.command("queue", "drop", "--all", "--yes")


def test_a_broken_host_costs_only_a_retry(rig: Rig) -> None:
    def break_once(domain: str, stage: str, session: Session) -> str | None:
        if domain not in pending or stage != pending[domain][0]:
            return None
        if (reply := pending.pop(domain)[1]) == HANG_UP:
            session.connection.shutdown(socket.SHUT_RDWR)
        return reply

    node, pending = rig.relay, dict(FAULTS)
    hosts = {domain: add_host(rig, script=lambda *at, domain=domain: break_once(domain, *at))
             for domain in FAULTS}
    node.settings["route"] = [route(domain, host.port) for domain, host in hosts.items()]
    rig.start()
    for domain in hosts:
        node.send(f"ann@{domain}")
        rig.expect_mail(f"ann@{domain}")
    wait_for("an empty queue", lambda: node.retry() or node.get("/v1/queue")["total"] == 0)
    rig.equal("faults that never happened", pending, {})
    rig.equal("the copies", [len(host.arrivals) for host in hosts.values()], [1] * len(hosts))


def test_waiting_mail_finds_its_host(rig: Rig) -> None:
    node, away, late = rig.relay, free_port(), free_port()
    node.settings["route"] = [route("one.test", away), route("two.test", away),
                              route("late.test", late), route("lost.test", late, "hub.test")]
    rig.start()
    node.send(*(recipients := [f"ann@{name}.test" for name in ("one", "two", "late", "lost")]))
    for to in recipients:
        node.deferral(to)
    node.wait_for_log("the next host of a route is not found", '"host":"hub.test"')
    wait_for("the status", lambda: "hub.test" in node.command("cluster", "status"))
    hosts = [rig.host, add_host(rig, "::1"), add_host(rig, LOOPBACK, late),
             add_host(rig, "127.0.0.2", late)]
    rig.dns.put("hub.test", "A", "127.0.0.2")
    node.settings["route"][:2] = [route("one.test", hosts[0].port),
                                  route("two.test", hosts[1].port, "[::1]")]
    node.reload()
    wait_for("the mail", lambda: node.retry() or all(host.arrivals for host in hosts))
    for host, to in zip(hosts, recipients, strict=True):
        rig.equal("the recipients", host.mail_for(to).recipients, [to])
    wait_for("the end of the note", lambda: "hub.test" not in node.command("cluster", "status"))


def test_host_is_asked_about_recipients(rig: Rig) -> None:
    node, gone, here = rig.relay, f"gone@{DOMAIN}", f"here@{DOMAIN}"
    node.settings["relay"]["domains"].append("away.test")
    node.settings["route"] = [route(DOMAIN, rig.host.port), route("away.test", free_port())]
    rig.host.replies[gone] = "550 5.1.1 No such user"
    rig.start()
    with Client(node.port, STRANGER) as client:
        for attempt in range(2):
            client.say("RSET")
            rig.begins(client.envelope([gone]), "RCPT: 550 5.1.1")
            rig.accepted(client.say(f"RCPT TO:<{here}>"))
            rig.equal(f"senders and mail at the host after attempt {attempt}",
                      ({one.sender for one in rig.host.sessions}, rig.host.arrivals), ({""}, []))
        rig.accepted(client.content(MESSAGE))
        rig.equal("the recipients", rig.arrived(here).recipients, [here])
        rig.equal("questions about the unknown user", len(rig.host.refusals), 1)
        # A host that is away cannot refuse.
        rig.accepted(client.submit(MESSAGE, "ann@away.test"))
    node.deferral("ann@away.test")
    node.command("queue", "drop", "--all", "--yes")
