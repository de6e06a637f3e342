"""Routes that select by the message or its provider, and what routes do besides naming a host."""

import contextlib
import json
import subprocess
from typing import Any

from kit.certificates import PRIVATE_CA, PUBLIC_CA, Certificate
from kit.dkim_key import Key
from kit.messages import FIELDS, MESSAGE, SENDER, STRANGER, USER, long_text, message
from kit.name_server import Fault
from kit.next_host import NextHost
from kit.node import Table, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for, write_secret

USUAL, NEWS = "127.0.0.11", "127.0.0.12"
POOLS = [{"name": "default", "addresses": [USUAL]}, {"name": "news", "addresses": [NEWS]}]
SPRING = message([*FIELDS, b"X-Campaign: spring"])


def new_host(rig: Rig, **options: Any) -> NextHost:
    return rig.enter_context(contextlib.closing(NextHost(**options)))


def via(host: NextHost) -> Table:
    return {"via": f"smtp://{LOOPBACK}:{host.port}"}


def submit(rig: Rig, content: bytes = MESSAGE, source: str = LOOPBACK) -> str:
    with Client(rig.relay.port, source) as client:
        rig.accepted(client.submit(content, to := rig.recipient()))
    return to


def offline(rig: Rig, *words: str) -> str:
    ended = subprocess.run([rig.program, "check", *words, "--config", str(rig.relay.path)],
                           capture_output=True, text=True, timeout=60, check=False)
    return ended.stdout + ended.stderr


def wait_for_reply(rig: Rig, words: str) -> None:
    wait_for(f"mail that waits with {words!r}",
             lambda: words in rig.relay.request("/v1/queue").text)


def test_conditions_and_their_guards(rig: Rig) -> None:
    node, chosen, inbound = rig.relay, new_host(rig), new_host(rig)
    port = node.add_submission()
    node.add_api()
    node.settings["relay"]["allow"].append("127.0.0.5")
    node.settings["tag"] = [{"header": "X-Campaign", "name": "campaign"}]
    conditions: list[Table] = [
        {"tags": ["campaign=spring"]}, {"tags": ["campaign=spring"], "accounts": ["named"]},
        {"users": [USER]}, {"clients": ["127.0.0.4/31"]}, {"larger": "50KB"}, {"name": "spare"}]
    node.settings["route"][:0] = [
        *(one | via(chosen) for one in conditions),
        {"incoming": True, "larger": "50KB"} | via(inbound),
        {"domains": ["closed.test"], "via": "refuse"}, {"tags": ["banned"], "via": "refuse"}]
    rig.start()
    large = message(body=long_text("large", 60_000))
    with rig.case("clients that may relay"):
        rig.arrived(submit(rig))
        for to in submit(rig, SPRING), submit(rig, large), submit(rig, source="127.0.0.5"):
            chosen.mail_for(to)
        with Client(port) as client:
            client.sign_in()
            rig.accepted(client.submit(MESSAGE, to := rig.recipient()))
        chosen.mail_for(to)
    with rig.case("incoming mail"):
        rig.arrived(submit(rig, SPRING, STRANGER))
        inbound.mail_for(submit(rig, large, STRANGER))
    with rig.case("customers"):
        for name, host in ("named", chosen), ("other", rig.host):
            rig.customer(name).request("/v1/messages", {
                "from": f"a@{name}.test", "to": [to := rig.recipient()], "text": "Hi.",
                "tags": {"campaign": "spring"}})
            host.mail_for(to)
    with rig.case("a refusal needs no account"):
        answer = rig.customer("third").request("/v1/messages", {
            "from": "a@third.test", "to": [rig.recipient()], "text": "Hi.",
            "tags": {"banned": "yes"}})
        rig.check("the refusal", answer.status >= 400 and "not accepted here" in answer.text,
                  answer.text)
    with rig.case("a refusal waits for the message"), Client(node.port) as client:
        rig.accepted(client.submit(SPRING, "tagged@closed.test"))
        chosen.mail_for("tagged@closed.test")
        client.submit(MESSAGE, "plain@closed.test").must_be(550)
    for options, host in (("--tag campaign=spring", chosen), ("--route spare", chosen),
                          ("--tag campaign=spring --account other", rig.host),
                          ("--client 127.0.0.5", chosen), ("--incoming --size 1MB", inbound)):
        tried = node.ask(f"check route example.test {options}")["hosts"]
        rig.equal(options, tried[0]["via"], via(host)["via"])
    said = offline(rig, "relay", "--from", LOOPBACK, "--tag", "campaign=spring", SENDER, "a@b.test")
    rig.check("the route in check relay", via(chosen)["via"] in said, said)


def test_provider_and_default_rate(rig: Rig) -> None:
    chosen = new_host(rig)
    rig.cluster()
    for node in rig.relays:
        node.settings["pool"] = POOLS
        node.settings["provider"] = [{"name": "*", "rate": "120/m"}]
        node.settings["route"].insert(0, {"providers": ["outlook"], "pool": "news"} | via(chosen))
    for domain in "hosted.test", "failing.test":
        rig.dns.put(domain, "MX", "10 a.olc.protection.outlook.com.")
    rig.dns.put("own.test", "MX", "10 mx.own.test.")
    rig.dns.faults["failing.test", "MX"] = Fault.SERVFAIL
    rig.start()
    for node in rig.relays * 2:
        node.send(hosted := rig.recipient("hosted.test"), own := rig.recipient("own.test"))
        rig.equal("the route's pool", chosen.mail_for(hosted).session.source, NEWS)
        rig.equal("the usual pool", rig.arrived(own).session.source, USUAL)
    rig.wait_until_empty()
    for provider, last_to in ("outlook", hosted), ("own.test", own):
        rig.relay.wait_for_event(event="delivered", provider=provider, to=last_to)
    rig.equal("another provider's events", rig.relay.events(provider="outlook", to=own), [])
    tried = rig.relay.ask("check route hosted.test")["hosts"]
    rig.equal("the checked host", tried[0]["via"], via(chosen)["via"])
    with rig.case("why leads to the route's host"):
        chosen.replies[full := rig.recipient("hosted.test")] = "452 4.2.2 mailbox is full"
        rig.relay.send(full)
        wait_for_reply(rig, "mailbox is full")
        steps = [reason["remedy"] for reason in rig.relay.ask("why outlook")["reasons"]
                 if reason["label"] == "other_route"]
        rig.equal("the mail there", sum(rig.relay.ask(steps[0])["queue"].values()), 1)
        said = rig.relay.command("why", "hosted.test")
        rig.check("the reply in why", "mailbox is full" in said, said)
        chosen.replies.clear()
        chosen.expected.add(full)
    with rig.case("a failed lookup"):
        rig.relay.send(to := rig.recipient("failing.test"))
        wait_for_reply(rig, "its route depends on the provider")
        rig.dns.faults.clear()
        wait_for("the retry", lambda: rig.relay.call("queue retry --all --yes")
                 and to in chosen.mails and full in chosen.mails)
        chosen.mail_for(to)
    with rig.case("the default rate"):
        rig.relay.send(first := rig.recipient("own.test"))
        last = rig.arrived(first)
        recipients = [rig.recipient("own.test") for _ in range(8)]
        for to in recipients:
            rig.relay.send(to)
        seconds = max(rig.arrived(to).time for to in recipients) - last.time
        rig.check("no more than two messages a second", seconds > 2, seconds)


def test_provider_while_the_usual_pool_has_no_address(rig: Rig) -> None:
    node = rig.relay
    node.settings["pool"] = [{"name": "default", "addresses": ["192.0.2.1"]}, POOLS[1]]
    node.settings["route"][0]["pool"] = "news"
    node.settings["route"].insert(
        0, {"providers": ["outlook"], "pool": "news"} | via(chosen := new_host(rig)))
    for domain in "hosted.test", "failing.test":
        rig.dns.put(domain, "MX", "10 a.olc.protection.outlook.com.")
    rig.dns.put("own.test", "MX", "10 mx.own.test.")
    rig.dns.faults["failing.test", "MX"] = Fault.SERVFAIL
    rig.start()
    rig.settle()
    node.send("a@failing.test", "a@hosted.test", "a@own.test")
    rig.equal("the route's pool", chosen.mail_for("a@hosted.test").session.source, NEWS)
    rig.equal("the later route's pool", rig.arrived("a@own.test").session.source, NEWS)
    rig.dns.faults.clear()
    node.reload()
    chosen.mail_for("a@failing.test")


def test_added_fields(rig: Rig) -> None:
    node, key = rig.relay, Key()
    write_secret(rig.folder / "client.test.s.pem", key.pem)
    node.settings["dkim"] = {"keys": f"{rig.folder}/{{domain}}.{{selector}}.pem",
                             "check_dns": False}
    del node.settings["route"]
    fields = {"Reply-To": "help@client.test", "X-Set": "main"}
    rig.start()
    node.command("config", "apply", "-", "--yes", content=toml({"route": [
        {"domains": ["plain.test"]} | via(rig.host),
        {"domains": ["*"], "add_headers": fields} | via(rig.host)]}))
    for content, address in ((MESSAGE, b"help"),
                             (message(body=long_text("streamed", 1_100_000)), b"help"),
                             (message([*FIELDS, b"Reply-To: own@client.test"]), b"own")):
        mail = rig.arrived(submit(rig, content))
        rig.equal("the fields", sorted(f for f in mail.fields if f.startswith((b"Rep", b"X-Set"))),
                  [b"Reply-To: " + address + b"@client.test", b"X-Set: main"])
        rig.check("a valid signature", key.verifies(mail.content))
        rig.check("a signed Reply-To", not key.verifies(mail.content.replace(address + b"@", b"@")))
    incoming = rig.arrived(submit(rig, source=STRANGER)).content
    rig.check("fields without a signature", b"X-Set" in incoming and b"DKIM-" not in incoming)
    node.send(*(both := [rig.recipient("plain.test"), rig.recipient()]))
    rig.equal("each route's fields", [b"X-Set" in rig.arrived(to).content for to in both],
              [False, True])


def test_private_authority(rig: Rig) -> None:
    node = rig.relay
    host = new_host(rig, certificate=Certificate("hub.test", PRIVATE_CA), resumes_tls=True)
    rig.dns.put("hub.test", "A", LOOPBACK)
    routes = node.settings["route"] = [
        {"domains": [name], "via": f"smtp://hub.test:{host.port}",
         "ca": write_secret(rig.folder / name, authority.chain)}
        for name, authority in (("right.test", PRIVATE_CA), ("wrong.test", PUBLIC_CA))]
    rig.start()
    node.send("a@right.test")
    rig.check("TLS", host.mail_for("a@right.test").session.is_encrypted)
    node.send("a@wrong.test")
    wait_for_reply(rig, "certificate")
    rig.check("no mail under another authority", "a@wrong.test" not in host.mails)
    routes[1]["ca"] = routes[0]["ca"]
    node.reload()
    host.mail_for("a@wrong.test")


def test_queued_mail_follows_expiry_and_pool(rig: Rig) -> None:
    node = rig.relay
    node.settings["pool"] = POOLS
    node.settings["delivery"] |= {"expire": "2s", "retry": ["1s"]}
    route = {"to": ["kept@a.test"], "expire": "1d"} | via(rig.host)
    node.settings["route"].insert(0, route)
    rig.host.replies = dict.fromkeys(("kept@a.test", "lost@a.test"), "452 4.2.2 mailbox is full")
    rig.start()
    node.send("kept@a.test", "lost@a.test")
    rig.check("a bounce", b"rfc822; lost@a.test" in rig.arrived(SENDER).content)
    route["pool"] = "news"
    node.restart()
    wait_for("the new group", lambda: ";pool=news" in json.dumps(node.get("/v1/queue")))
    rig.host.replies.clear()
    rig.equal("the source", rig.arrived("kept@a.test").session.source, NEWS)


def test_weights(rig: Rig) -> None:
    node, second = rig.relay, new_host(rig)
    node.settings["route"][0] |= {"weight": 1, "fallback": [{"weight": 1} | via(second)]}
    rig.start()
    for _ in range(40):
        node.send("same@a.test")
    for host in rig.host, second:
        host.mail_for("same@a.test")
    rig.wait_until_empty()
    rig.equal("all copies", len(rig.host.arrivals) + len(second.arrivals), 40)
    second.script = lambda *_: "421 4.3.2 shutting down"
    for to in [submit(rig) for _ in range(12)]:
        rig.arrived(to)


def test_check_config(rig: Rig) -> None:
    node, general = rig.relay, rig.relay.settings["route"]
    login = {"user": "shop", "password": "secret", "tags": ["a=b"]}
    cases: list[tuple[Table, Table, str]] = [
        (login, login | {"users": ["shop"]}, "any client can choose this route"),
        ({"providers": ["outlok"]}, {"providers": ["Hotmail"]}, "no provider is named"),
        ({"tags": []}, {"tags": ["a"]}, "tags is empty, so it would not restrict"),
        ({"pool": "new"}, {"pool": "news"}, "no [[pool]] is named"),
        ({"weight": 1}, {}, "no other host of this route has a weight"),
        ({"add_headers": {"From": "a@b.test"}}, {}, "cannot add From"),
        ({"add_headers": {"X": "a\r\nBcc: a@b.test"}}, {}, "not one line"),
        ({"add_headers": {"X": "a" * 901}}, {"add_headers": {"X": "a" * 900}}, "not one line"),
        ({"add_headers": {f"X{n}": "a" for n in range(21)}},
         {"add_headers": {f"X{n}": "a" for n in range(20)}}, "20 are allowed")]
    for wrong, right, words in cases:
        for keys in wrong, right:
            routes = [{"domains": ["a.test"]} | via(rig.host) | keys, *general]
            node.path.write_text(toml(node.settings | {"route": routes, "pool": POOLS}))
            rig.equal(f"{words!r} for {keys}:", words in offline(rig, "config"), keys is wrong)
