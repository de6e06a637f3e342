"""Checks where mail goes, with which sign-in and signature, and what a route ends.

MailPolicyTests has the rules of matching, and SettingsTests the faults.
"""

import contextlib
import re
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

import pytest

from delivery.routes.servers import Mailboxes, smart_host
from kit.dkim_key import Key
from kit.messages import DOMAIN, MESSAGE, SENDER, STRANGER, long_text
from kit.next_host import Mail, NextHost, Session
from kit.node import Node, Table, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port, need, run, wait_for, write_secret

SHOP, NEWS = "orders@shop.test", "letter@news.test"
UNKNOWN = "550 5.1.1 No such user"


def host(rig: Rig, address: str = LOOPBACK, port: int = 0, **options: Any) -> NextHost:
    made = NextHost(address, port, extensions=("8BITMIME", "AUTH PLAIN"), **options)
    return rig.enter_context(contextlib.closing(made))


def via(port: int, login: str = "") -> Table:
    user, _, password = login.partition(":")
    return {"via": f"smtp://{LOOPBACK}:{port}", "tls": "none",
            **({"user": user, "password": password} if login else {})}


def use(rig: Rig, *routes: Table) -> None:
    """On all nodes, before a route for all other mail to the rig's host."""
    general = {"domains": ["*"], **via(rig.host.port), "verify": "none"}
    for relay in rig.relays:
        relay.settings["route"] = [*routes, general]
        if relay.is_running:
            relay.reload()
    if not rig.running:
        rig.start()


def send(rig: Rig, sender: str = SENDER, source: str = LOOPBACK, to: str = "") -> str:
    to = to or rig.recipient()
    with Client(rig.relay.port, source) as client:
        rig.accepted(client.submit(MESSAGE, to, sender=sender))
    return to


def waits(node: Node, to: str) -> str:
    """The reply of its first attempt that was put off."""
    return wait_for(f"a deferral of {to}", lambda: [
        line["reply"] for line in node.attempts(to) if line["result"] == "deferred"])[0]


def status(node: Node) -> str:
    return node.run("cluster", "status").stdout


@pytest.mark.root
def test_postfix(rig: Rig) -> None:
    """Sign-ins at a real Postfix, by sender, by account and at a fallback."""
    need({"postfix": "postfix"})
    def user_of(to: str) -> str:
        found = re.search(rb"Authenticated sender: ([^)]+)", rig.arrived(to).content)
        return found[1].decode() if found else ""

    passwords = {"shop": "one", "news": "two", "office": "three", "spare": "four"}
    port = rig.enter_context(smart_host(rig.host.port, passwords))
    spare = host(rig)
    rig.relay.settings["relay"]["allow"].append("127.0.0.3")
    rig.relay.settings["account"] = [{"name": "office", "networks": ["127.0.0.3"]}]
    wrong = {"from": ["wrong@*"], **via(port, "shop:typo"), "fallback": [via(spare.port)]}
    routes = [{"accounts": ["office"], **via(port, "office:three")},
              {"from": ["*@shop.test"], **via(port, "shop:one")},
              {"from": [r"/^letter@/"], **via(port, "news:two")},
              {"from": ["down@*"], **via(free_port(), "shop:one"),
               "fallback": [via(port, "spare:four")]}]
    use(rig, *routes, wrong)
    sent = [(send(rig, sender), user) for sender, user in [(SHOP, "shop"), (NEWS, "news")] * 10]
    rig.equal("the users", [user_of(to) for to, _ in sent], [user for _, user in sent])
    rig.equal("an account's user", user_of(send(rig, SHOP, "127.0.0.3")), "office")
    rig.equal("a stranger's user", user_of(send(rig, SHOP, STRANGER)), "")
    rig.equal("the fallback's user", user_of(send(rig, "down@client.test")), "spare")
    rig.relay.inject(to := rig.recipient(), **{"from": NEWS})
    rig.equal("the user over HTTP", user_of(to), "news")
    with rig.case("a wrong password"):
        to = send(rig, "wrong@client.test")
        rig.check("535", "535" in waits(rig.relay, to))
        rig.equal("sessions at the fallback", spare.sessions, [])
        use(rig, *routes, wrong | {"password": "one"})
        rig.equal("the user", user_of(to), "shop")


@pytest.mark.root
def test_dovecot(rig: Rig) -> None:
    """In a cluster, where the end of a large message waits for TCP's acknowledgements."""
    need({"dovecot": "dovecot-core", "/usr/lib/dovecot/lmtp": "dovecot-lmtpd"})
    folder = Path(rig.enter_context(tempfile.TemporaryDirectory(prefix="lmtp.")))
    folder.chmod(0o755)
    ann, bob = f"ann@{DOMAIN}", f"bob@{DOMAIN}"
    boxes = Mailboxes(folder / "dovecot", [ann, bob])
    rig.callback(boxes.stop)
    rig.expect_mail(ann, bob)
    rig.cluster()
    use(rig, {"domains": [DOMAIN], "via": f"lmtp:unix:{boxes.socket}"})
    boxes.start()
    with Client(rig.relay.port, STRANGER) as client:
        rig.begins(client.envelope([f"nemo@{DOMAIN}"]), "RCPT: 550 5.1.1")
    body = long_text("large", 1_500_000)
    rig.relay.send(ann, f"nobody@{DOMAIN}", bob, body=body.decode())
    stored = wait_for("the large message", lambda: boxes.mail(bob))[0]
    rig.check("the whole body", body.replace(b"\r\n", b"\n") in stored)
    rig.check("a report of the unknown user", b"5.1.1" in rig.arrived(SENDER).content)
    boxes.stop()
    rig.relay.send(ann)
    wait_for("the cause", lambda: f"{boxes.socket}: Connection refused" in str(
        rig.relay.events(event="deferred")))
    boxes.start()
    rig.leader().retry()
    wait_for("the waiting mail", lambda: len(boxes.mail(ann)) == 2)


def test_passwords(rig: Rig) -> None:
    """Some providers have one user name for all customers."""
    entered, go_on = threading.Event(), threading.Event()

    def stall(stage: str, session: Session) -> None:
        if stage == "dot" and session.recipients[0].startswith("slow"):
            entered.set()
            go_on.wait(PATIENCE_SECONDS)

    smart = host(rig, script=stall)
    logins = {SHOP: "apikey:one", NEWS: "apikey:two"}
    routes = [{"from": [sender], **via(smart.port, login)} for sender, login in logins.items()]
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    use(rig, *routes)
    smart.wait_for([send(rig, sender) for sender in [SHOP, NEWS] * 10])
    # The names of the two destinations change places while a connection is busy.
    slow = send(rig, SHOP, to=f"slow@{DOMAIN}")
    entered.wait(PATIENCE_SECONDS)
    waiting = [send(rig, SHOP)]
    use(rig, *reversed(routes))
    waiting += [send(rig, sender) for sender in [NEWS, SHOP] * 3]
    go_on.set()
    smart.wait_for([slow, *waiting])
    rig.equal("the sign-ins", {(mail.sender, mail.session.login) for mail in smart.arrivals},
              set(logins.items()))
    rig.check("no password in the log", not rig.relay.daemon.find("apikey:"))


def test_addresses(rig: Rig) -> None:
    sales, lists = host(rig), host(rig)
    names = rig.folder / "names"
    names.write_text(f"sales@{DOMAIN}\n")
    rig.relay.settings["alias"] = [{"match": f"info@{DOMAIN}", "to": [f"sales+info@{DOMAIN}"]}]
    rig.relay.settings["rewrite"] = [{"from": "*@inside.test", "to": "*@shop.test"}]
    use(rig, {"to_file": str(names), **via(sales.port), "verify": "none"},
        {"domains": [DOMAIN], "to": ["/^list-/", "!list-own@*"], **via(lists.port)},
        {"from": ["*@shop.test"], **via(sales.port, "shop:one")},
        {"domains": ["asked.test"], **via(lists.port), "verify": "rcpt"})
    rig.relay.send(*(f"{name}@{DOMAIN}" for name in ("Sales", "list-a", "list-own", "info")),
                   "list-a@other.test")
    rig.equal("at the first host", sales.mail_for(f"Sales@{DOMAIN}").recipients,
              [f"Sales@{DOMAIN}", f"sales+info@{DOMAIN}"])
    rig.equal("at the second", lists.mail_for(f"list-a@{DOMAIN}").recipients, [f"list-a@{DOMAIN}"])
    rig.arrived(f"list-own@{DOMAIN}")
    rig.arrived("list-a@other.test")
    sales.mail_for(f"sales+info@{DOMAIN}")
    rewritten = sales.mail_for(send(rig, "cron@inside.test"))
    rig.equal("the rewritten sender's sign-in", rewritten.session.login, "shop:one")
    with rig.case("only the host that would get the mail is asked"):
        lists.replies["a@asked.test"] = UNKNOWN
        with Client(rig.relay.port) as client:
            rig.begins(client.envelope(["a@asked.test"]), "RCPT: 550 5.1.1")
        sales.mail_for(send(rig, SHOP, to="a@asked.test"))


def test_fallbacks(rig: Rig) -> None:
    greetings = {"busy.test": "421 4.3.2 Service not available", "closed.test": "554 5.3.2 No"}
    first = {domain: host(rig, script=lambda stage, _, text=text: text * (stage == "connect"))
             for domain, text in greetings.items()}
    strict, spare, ports = host(rig), host(rig), [free_port() for _ in range(4)]
    limited = host(rig)
    second = {"fallback": [via(spare.port, "spare:two")]}
    routes = [{"domains": ["down.test"], **via(ports[0], "main:one"), **second},
              {"domains": ["unknown.test"], "via": "smtp://nowhere.test", **second},
              {"domains": ["third.test"], **via(ports[1]),
               "fallback": [via(ports[2]), via(spare.port)]},
              {"domains": ["both.test"], **via(ports[3]), "fallback": [via(ports[2])]},
              {"domains": ["limited.test"], **via(limited.port), **second},
              {"domains": ["strict.test"], **via(strict.port), **second},
              *({"domains": [domain], **via(one.port), **second} for domain, one in first.items())]
    use(rig, *routes)
    for domain in ("down.test", "unknown.test", "busy.test", "third.test"):
        with rig.case(domain):
            for to in [send(rig, to=rig.recipient(domain)) for _ in range(3)]:
                rig.equal("the sign-in", spare.mail_for(to).session.login,
                          "" if domain == "third.test" else "spare:two")
                wait_for("the log", lambda to=to: rig.relay.attempts(to))
                rig.equal("attempts", [line["attempt"] for line in rig.relay.attempts(to)], [1])
    wait_for("the status", lambda: "a fallback gets the mail" in status(rig.relay))
    with rig.case("5xx"):
        refused, denied, closed = map(rig.recipient, ("strict.test", "strict.test", "closed.test"))
        strict.replies |= {refused: UNKNOWN, denied: "554 5.7.1 Relay access denied"}
        for to in (refused, denied, closed):
            send(rig, to=to)
        rig.check("a report", b"No such user" in rig.arrived(SENDER).content)
        rig.check("the denial", "554" in waits(rig.relay, denied))
        rig.check("the greeting", "554" in waits(rig.relay, closed))
        rig.equal("at the fallback", spare.mails.keys() & {refused, denied, closed}, set())
        strict.replies.clear()
        first["closed.test"].script = strict.script
        strict.expected.add(denied)
        first["closed.test"].expected.add(closed)
    with rig.case("5xx on a used connection, and then no new one"):
        def refuse_and_end(stage: str, session: Session) -> str | None:
            if stage != "mail" or session.sender != SHOP:
                return None
            limited.close()
            return "550 5.7.1 Not this sender"

        limited.script = refuse_and_end
        limited.mail_for(send(rig, to=rig.recipient("limited.test")))
        to = send(rig, SHOP, to=rig.recipient("limited.test"))
        result = wait_for("the attempt", lambda: rig.relay.attempts(to))[0]["result"]
        rig.check("no mail at the fallback", result != "delivered")
        # On a slow machine the first connection has closed, and the refusal is final.
        if result == "failed":
            rig.arrived(SHOP)
        rig.relay.run("queue", "drop", "--to", to, "--yes")
    with rig.case("no host at all, then the first again"):
        waits(rig.relay, waiting := send(rig, to=rig.recipient("both.test")))
        back = [host(rig, port=ports[0]), host(rig, port=ports[3])]
        rig.relay.retry()
        back[1].mail_for(waiting)
        mail = back[0].mail_for(send(rig, to=rig.recipient("down.test")))
        rig.equal("the sign-in", mail.session.login, "main:one")


def test_exchangers(rig: Rig) -> None:
    port = rig.relay.settings["delivery"]["port"] = free_port()
    second, one, two = (host(rig, f"127.0.0.{n}", port) for n in (12, 13, 14))
    spare = host(rig)
    rig.dns.publish("""
        hub.test. IN MX 10 a.hub.test.\nhub.test. IN MX 20 b.hub.test.
        a.hub.test. IN A 127.0.0.11\nb.hub.test. IN A 127.0.0.12
        one.test. IN A 127.0.0.13\ntwo.test. IN A 127.0.0.14\ndead.test. IN A 127.0.0.15
        null.test. IN MX 0 .""".replace("        ", ""))
    routes = [{"domains": ["office.test"], "via": f"mx://hub.test:{port}"},
              {"domains": ["plain.test"], "via": f"mx://one.test:{port}"},
              {"from": [SHOP], "via": "mx", "fallback": [via(spare.port)]},
              {"from": [NEWS], **via(free_port()), "fallback": [{"via": "mx"}]},
              {"domains": ["two.test"], "via": "mx"}]
    use(rig, *routes, {"domains": ["lost.test"], "via": "mx://null.test"})
    second.mail_for(send(rig, to="a@office.test"))
    one.mail_for(send(rig, to="a@plain.test"))
    two.mail_for(send(rig, to="a@two.test"))
    with rig.case("a smart host for what MX hosts do not take"):
        rig.relay.send("b@one.test", "b@dead.test", sender=SHOP)
        one.mail_for("b@one.test")
        rig.equal("recipients", spare.mail_for("b@dead.test").recipients, ["b@dead.test"])
    with rig.case("MX hosts for what a smart host does not take"):
        rig.relay.send("c@one.test", "c@dead.test", "c@two.test", sender=NEWS)
        rig.equal("recipients", [one.mail_for("c@one.test").recipients,
                                 two.mail_for("c@two.test").recipients],
                  [["c@one.test"], ["c@two.test"]])
        waits(rig.relay, "c@dead.test")
        one.mail_for(send(rig, NEWS, to="d@one.test"))
    reply = waits(rig.relay, send(rig, to="a@lost.test"))
    rig.check("a null MX to bounce nothing", "4.4.4" in reply, reply)
    use(rig)
    rig.relay.retry()
    rig.arrived("a@lost.test")
    rig.arrived("c@dead.test")


def test_endings(rig: Rig) -> None:
    use(rig, {"domains": ["*.old.test"], **via(free_port())})
    queued = [send(rig, to=f"a@{name}.old.test") for name in ("gone", "trash", "later")]
    waits(rig.relay, queued[0])
    rig.relay.settings["alias"] = [
        {"match": "all@team.test", "to": ["c@gone.old.test", "c@x.test"]}]
    use(rig, {"domains": ["gone.old.test"], "via": "refuse", "reply": "551 5.1.6 We have moved"},
        {"domains": ["later.old.test"], "via": "refuse", "reply": "450 Ask tomorrow"},
        {"domains": ["trash.old.test"], "via": "discard", "reply": "test mail"},
        {"from": [SHOP], "via": "refuse"})
    rig.relay.retry()
    with rig.case("queued mail"):
        rig.check("the report", b"551 5.1.6 We have moved" in rig.arrived(SENDER).content)
        event = rig.relay.wait_for_event(event="dropped")
        rig.equal("the event", (event["to"], event["reason"]),
                  (queued[1], "discarded by a route: test mail"))
        wait_for("the deferral", lambda: "Ask tomorrow" in str(rig.relay.attempts(queued[2])))
        why = rig.relay.run("why", "later.old.test").stdout
        rig.check("why", "refuses this mail" in why and "no mail is waiting" not in why, why)
        rig.equal("deliveries", [e["to"] for e in rig.relay.events(event="delivered")
                                 if e["to"] != SENDER], [])
    for to, sender, source, answer in [
            ("b@gone.old.test", SENDER, LOOPBACK, "551 5.1.6 We have moved"),
            ("b@later.old.test", SENDER, LOOPBACK, "450 4.7.1 Ask tomorrow"),
            ("b@trash.old.test", SENDER, LOOPBACK, "250"),
            ("all@team.test", SENDER, LOOPBACK, "250"),
            (f"b@{DOMAIN}", SHOP, LOOPBACK, "550 5.7.1"), (f"b@{DOMAIN}", SHOP, STRANGER, "250"),
            ("postmaster", SHOP, LOOPBACK, "250")]:
        with rig.case(f"{sender} to {to}"), Client(rig.relay.port, source) as client:
            rig.begins(client.envelope([to], sender), f"RCPT: {answer}")
    rig.refused(rig.relay.inject("b@gone.old.test"), 400, "We have moved")
    rig.refused(rig.relay.inject("b@later.old.test"), 503, "Ask tomorrow")
    use(rig)
    rig.relay.retry()
    rig.arrived(queued[2])


def signatures(mail: Mail) -> list[set[str]]:
    """The fields that each covers."""
    tags = [re.sub(r"\s", "", field.decode()) for field in mail.fields
            if field.startswith(b"DKIM-Signature:")]
    return [set(text.split(";h=")[1].split(";")[0].lower().split(":")) for text in tags]


def test_signing(rig: Rig) -> None:
    key = Key()
    for domain in ("client.test", "relay.test"):
        (rig.folder / domain).mkdir()
        write_secret(rig.folder / domain / "s.pem", key.pem)
    rig.relay.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}/{{selector}}.pem",
                                  "check_dns": False, "own": "relay.test"}
    ways = {"none": {"sign": False}, "few": {"sign_fields": ["From", "X-Tag"]},
            "ses": {"sign": "once", "sign_except": ["Message-ID", "Date"]}}
    use(rig, *({"to": [f"{name}@*"], **via(rig.host.port), **keys} for name, keys in ways.items()),
        {"to": ["spare@*"], **via(free_port()), "fallback": [via(rig.host.port) | ways["none"]]})
    names = [*ways, "spare", "usual"]
    with Client(rig.relay.port) as client:
        rig.accepted(client.submit(MESSAGE, *(f"{name}@{DOMAIN}" for name in names)))
        rig.accepted(client.submit(key.sign(MESSAGE, b"relaxed").replace(b"s=s;", b"s=t;"),
                                   "ses@signed.test"))
    mails = {name: rig.arrived(f"{name}@{DOMAIN}") for name in names}
    rig.equal("signatures", [len(signatures(mail)) for mail in mails.values()], [0, 2, 1, 0, 2])
    rig.equal("the chosen fields", signatures(mails["few"])[0], {"from", "x-tag"})
    rig.check("valid signatures", key.verifies(mails["few"].content))
    for name, holds in (("ses", True), ("usual", False)):
        replaced = mails[name].content.replace(b"<1@client.test>", b"<2@provider.test>")
        rig.equal(f"{name} with another Message-ID", key.verifies(replaced), holds)
    rig.equal("signatures of signed mail", len(signatures(rig.arrived("ses@signed.test"))), 1)


def queue_for_later(rig: Rig) -> dict[str, str]:
    """Mail of a client and of a stranger, and a report on each, which all wait for their host.

    Returns the sign-in that each recipient may get from `by_sender`.
    """
    use(rig, {"to": ["!bad@*"], **via(free_port()), "verify": "none"})
    rig.host.replies[f"bad@{DOMAIN}"] = UNKNOWN
    expected = {send(rig, SHOP): "shop:one", send(rig, SHOP, STRANGER): "",
                send(rig, "", STRANGER): "", "own@shop.test": "null:two", "forged@shop.test": ""}
    send(rig, "own@shop.test", to=f"bad@{DOMAIN}")
    send(rig, "forged@shop.test", STRANGER, f"bad@{DOMAIN}")
    wait_for("the reports", lambda: len(rig.relay.events(event="report_sent")) == 2)
    return expected


def by_sender(smart: NextHost) -> list[Table]:
    return [{"from": ["*@shop.test"], **via(smart.port, "shop:one")},
            {"from": ["<>"], **via(smart.port, "null:two")},
            {"domains": ["*"], **via(free_port()), "fallback": [via(smart.port, "all:three")]}]


def check_sign_ins(rig: Rig, smart: NextHost, expected: dict[str, str]) -> None:
    rig.equal("the sign-ins", {to: smart.mail_for(to).session.login for to in expected},
              {to: login or "all:three" for to, login in expected.items()})


def test_cluster(rig: Rig) -> None:
    """The accepting node dies, and the others get new routes from the cluster."""
    rig.cluster()
    expected, smart = queue_for_later(rig), host(rig)
    rig.relay.kill()
    path = rig.folder / "cluster.toml"
    path.write_text(toml({"route": by_sender(smart)}))
    node = wait_for("a new leader", lambda: [
        one for one in rig.running if one.get("/v1/cluster").get("leader") == one.name])[0]
    del node.settings["route"]
    node.submit()
    node.command("config", "apply", str(path), "--yes")
    shown = node.command("config", "show")
    rig.check("the fallback without its password",
              "[[route.fallback]]" in shown and "three" not in shown, shown)
    node.retry()
    check_sign_ins(rig, smart, expected)


def test_restore(rig: Rig) -> None:
    expected, smart, node = queue_for_later(rig), host(rig), rig.relay
    backup = str(rig.folder / "backup")
    node.command("backup", "save", backup)
    node.stop()
    node.settings["node"]["data"] = str(rig.folder / "restored")
    node.settings["route"] = by_sender(smart)
    node.path.write_text(toml(node.settings))
    run(rig.folder, rig.program, "backup", "restore", backup, "--config", str(node.path), "--yes")
    node.start()
    node.command("queue", "release", "--all", "--yes")
    check_sign_ins(rig, smart, expected)


@pytest.mark.long
def test_comeback(rig: Rig) -> None:
    """Without an operator, within a minute."""
    port, spare = free_port(), host(rig)
    use(rig, {"domains": [DOMAIN], **via(port), "fallback": [via(spare.port)]})
    spare.mail_for(send(rig))
    first, began = host(rig, port=port), time.monotonic()

    def is_back() -> bool:
        probe = send(rig)
        first.expected.add(probe)
        spare.expected.add(probe)
        return bool(first.mails)

    wait_for("mail at the first host", is_back)
    rig.figures.append(f"back after {time.monotonic() - began:.0f} s")
    rig.wait_until_empty()
    first.wait_for([send(rig) for _ in range(10)])
    wait_for("the end of the fault", lambda: "fallback" not in status(rig.relay))


@pytest.mark.measurement
def test_cost(rig: Rig) -> None:
    """CPU for each message. The route that it takes is the last of its kind."""
    messages = 5_000
    rig.host.keeps_records = False
    for count in (0, 9, 9_000):
        conditions = [keys for n in range(count // 3) for keys in (
            {"domains": ["*"], "from": [f"*@s{n}.test"]}, {"domains": [f"d{n}.test"]},
            {"from": [SHOP], "to": [f"r{n}@{DOMAIN}"]})]
        rig.expect_mail(f"r{count // 3 - 1}@{DOMAIN}")
        began = time.monotonic()
        use(rig, *({**keys, **via(rig.host.port)} for keys in conditions))
        seconds, before = time.monotonic() - began, rig.relay.cpu_seconds()
        with Client(rig.relay.port) as client:
            for _ in range(messages):
                rig.accepted(client.submit(MESSAGE, f"r{count // 3 - 1}@{DOMAIN}", sender=SHOP))
        rig.wait_until_empty()
        spent = rig.relay.cpu_seconds() - before
        rig.figures.append(f"{count:5} routes: {spent / messages * 1e6:.0f} µs "
                           f"a message, loaded in {seconds:.1f} s")
