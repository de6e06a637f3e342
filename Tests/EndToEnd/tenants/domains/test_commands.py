"""The commands and endpoints on one node."""

import base64
import shutil

from kit.dkim_key import Key
from kit.name_server import Fault
from kit.system import wait_for, write_secret
from tenants.domains.domain_rig import DomainRig

KEY_BYTES_MAX = 32 << 10


def test_commands(rig: DomainRig) -> None:
    rig.start()
    relay = rig.relay
    with rig.case("a new domain"):
        zone = relay.command("domain", "add", "Bücher.Example.", "--selector", "S1")
        domain, name = "xn--bcher-kva.example", "s1._domainkey.xn--bcher-kva.example"
        rig.equal("signatures before the record", rig.signed(relay, domain), [])
        rig.ends(relay.call(f"domain show {domain}"), 0, "there is no record")
        field = f"Name     s1._domainkey   (in full: {name})"
        for verb in ("add", "show"):
            rig.ends(relay.call(f"domain {verb} {domain}"), 0, field)
        rig.ends(rig.local(relay, "domain", "check"), 65, zone)
        rig.equal("a repeat", relay.command("domain", "add", "bücher.example"), zone)
        rig.dns.put(name, "TXT", Key().record)
        rig.ends(relay.call(f"domain show {domain}"), 0, "the record has another key")
        rig.dns.publish(zone)
        wait_for("the leader's check", lambda: relay.ask("domain list")["domains"][0]["verified"])
        rig.ends(relay.call(f"domain show {domain}"), 0, field)
        for author in (domain, f"news.{domain.upper()}"):
            rig.equal("signatures", rig.signed(relay, author), [f"{domain}/s1"])
        rig.equal("signatures of a look-alike", rig.signed(relay, f"a{domain}"), [])
        rig.ends(rig.local(relay, "domain", "check", domain), 0, f"signed with {domain}/s1")
        sender = rig.local(relay, "check", "sender", f"news.{domain}", "--from", "192.0.2.1")
        rig.ends(sender, 65, f"is signed as {domain}")
        rig.ends(relay.call("domain list"), 0, f"{domain}  s1        active  fits  cluster")
    with rig.case("an outage of the DNS"):
        rig.dns.faults[name, "TXT"] = Fault.SERVFAIL
        relay.restart()
        shown = relay.ask(f"domain show {domain}")
        rig.equal("the state", (shown["verified"], shown["records"][0]["dns"]), (True, "unknown"))
        rig.equal("signatures", rig.signed(relay, domain), [f"{domain}/s1"])
        rig.dns.faults.clear()
    with rig.case("a revoked record"):
        rig.dns.put(name, "TXT", "v=DKIM1; p=")
        rig.equal("verified", relay.ask(f"domain show {domain}")["verified"], False)
        rig.equal("signatures", rig.signed(relay, domain), [])
    vouched(rig)
    brought(rig)
    with rig.case("pages"):
        first = relay.get("/v1/domains?limit=2")
        rest = relay.get(f"/v1/domains?limit=2&after={first['next']}")
        rig.equal("domains", [one["domain"] for one in first["domains"] + rest["domains"]],
                  ["brought.example", "vouched.example", domain])
        rig.equal("next", rest["next"], None)
    with rig.case("removal"):
        rig.ends(relay.call("domain remove vouched.example"), 77, "--yes")
        rig.ends(relay.call("domain remove vouched.example --yes"), 0, "delete the old record")
        rig.equal("signatures", rig.signed(relay, "vouched.example"), [])
        rig.ends(relay.call("domain show vouched.example"), 66, "domain add")


def vouched(rig: DomainRig) -> None:
    with rig.case("--verified"):
        for line in ("add vouched.example --ed25519", "rotate vouched.example"):
            answer = rig.relay.ask(f"domain {line} --verified")
            rig.equal("verified, and records", (answer["verified"], len(answer["records"])),
                      (True, 2))
            recipient = rig.send(rig.relay, "vouched.example")
            rig.arrived(recipient)
            for record in answer["records"]:
                rig.publish(record)
            rig.equal("signatures", set(rig.signers(recipient)),
                      {f"vouched.example/{record['selector']}" for record in answer["records"]})
    with rig.case("a rotation over one that waits"):
        rig.relay.ask("domain rotate vouched.example --selector one")
        rig.ends(rig.relay.call("domain rotate vouched.example --selector two"), 0,
                 "one._domainkey.vouched.example")


def brought(rig: DomainRig) -> None:
    relay, key = rig.relay, Key()
    with rig.case("a key that is brought along"):
        path = write_secret(rig.folder / "mail.private", key.pem)
        rig.dns.put("mail._domainkey.brought.example", "TXT", key.record)
        answer = relay.ask(f"domain add brought.example --key {path} --selector mail")
        rig.equal("the answer", (answer["verified"], answer["records"][0]["value"]),
                  (True, key.record))
        rig.equal("signatures", rig.signed(relay, "brought.example"), ["brought.example/mail"])
    with rig.case("the private key is sealed"):
        lines = key.pem.splitlines()[1:-1]
        private = base64.b64decode(b"".join(lines))[-100:]
        relay.command("backup", "save", str(rig.folder / "backup"))
        stored = [path.read_bytes() for path in [*relay.data.rglob("*"), rig.folder / "backup"]
                  if path.is_file()]
        said = "".join(rig.transcript()) + relay.request("/v1/domains").text
        for content in [*stored, said.encode()]:
            rig.check("no secret", private not in content and lines[-2] not in content)


def test_refusals(rig: DomainRig) -> None:
    relay, key = rig.relay, Key()
    path = rig.add_file(relay, "file.example", "f", key)
    rig.start()
    long = ".".join(["a" * 60] * 4)
    for name in ("", "com", "a..example", "*.a.example", "ann@a.example", "192.0.2.1",
                 "a b.example", "[192.0.2.1]", "a.example..", "../a.example",
                 "a" * 64 + ".example", long + ".abcde"):
        rig.refused(relay.request("/v1/domains", {"domain": name}), 400, "is not a domain")
    rig.ends(relay.call("domain add com"), 64, "is not a domain")
    rig.ends(relay.call(f"domain add a.example --key {path}"), 64, "--selector")
    rig.ends(relay.call(f"domain add a.example --key {relay.path} --selector s"), 65, "no complete")
    rig.ends(relay.call(f"domain add a.example --key {path}.none --selector s"), 66, ".none")
    padded = key.pem.decode().ljust(KEY_BYTES_MAX, "\n")
    for members, words in (
            ({"selector": "a/b"}, "selector takes"), ({"domain": long[8:]}, "253"),
            ({"selector": "s._domainkey"}, "before ._domainkey"),
            ({"private_key": padded}, "needs selector"),
            ({"selector": "s", "private_key": "no key"}, "private_key holds no"),
            ({"selector": "s", "private_key": padded + "\n"}, "bytes at most")):
        rig.refused(relay.request("/v1/domains", {"domain": "a.example", **members}), 400, words)
    rig.ends(relay.call("domain rotate a.example"), 66, "domain add a.example")
    added = relay.request(
        "/v1/domains", {"domain": "a.example", "selector": "s", "private_key": padded})
    rig.equal("the status", added.status, 200)
    rig.ends(relay.call("domain add a.example --selector t"), 65, "domain rotate")
    rig.ends(relay.call("domain rotate a.example --selector s"), 65, "is in use")
    with rig.case("an RSA key that is made beside a given one is not vouched for"):
        seed = base64.b64encode(bytes(range(32))).decode()
        added = relay.request("/v1/domains", {
            "domain": "e.example", "selector": "e", "private_key": seed, "verified": True})
        rig.equal("states", [one["state"] for one in added.json["records"]], ["active", "pending"])
    with rig.case("the role operate"):
        token = relay.ask("key create on-call --role operate")["token"]
        headers, rotate = {"Authorization": f"Bearer {token}"}, "/v1/domains/a.example/rotate"
        for members in ({"verified": True}, {"selector": "t", "private_key": padded}):
            for target, body in ((rotate, {}), ("/v1/domains", {"domain": "b.a.example"})):
                rig.refused(relay.request(target, body | members, headers), 403, "admin")
        rig.refused(relay.request("/v1/domains/a.example", None, headers, "DELETE"), 403, "admin")
        rig.equal("the status", relay.request(rotate, {}, headers).status, 200)
    with rig.case("a key file"):
        for line in ("add file.example", "rotate file.example", "remove file.example --yes"):
            rig.ends(relay.call(f"domain {line}"), 77, path)
        rig.ends(relay.call("domain list"), 0, path)
        relay.command("domain", "add", "file.example", "--key", path, "--selector", "f")
        rig.ends(relay.call("domain show file.example"), 0, "the file is unused")
        rig.equal("signatures", rig.signed(relay, "file.example"), ["file.example/f"])


def test_restored(rig: DomainRig) -> None:
    relay, key = rig.relay, Key()
    rig.start()
    path, backup = write_secret(rig.folder / "key", key.pem), str(rig.folder / "backup")
    add = f"domain add a.example --key {path} --selector s"
    first = relay.ask(f"{add} --verified")["records"][0]
    relay.ask("domain add b.example --verified --ed25519")
    relay.command("backup", "save", backup)
    relay.stop()
    shutil.rmtree(relay.data)
    rig.ends(rig.local(relay, "backup", "restore", backup, "--yes"), 0, "domain add a.example")
    relay.start()
    rig.equal("the state", relay.ask("domain show a.example")["records"][0]["state"], "lost")
    record = relay.ask("domain add b.example --selector new")["records"][0]
    recipients = [rig.send(relay, domain) for domain in ("a.example", "b.example")]
    wait_for("deferrals", lambda: all(
        "is lost" in relay.last_replies("deferred").get(to, "") for to in recipients))
    rig.equal("verified", relay.ask(add)["verified"], True)
    rig.publish(first)
    rig.publish(record)
    rig.equal("keys", len(relay.ask("domain show b.example")["records"]), 1)
    relay.retry()
    rig.equal("signatures", rig.all_signers(recipients), {"a.example/s", "b.example/new"})
