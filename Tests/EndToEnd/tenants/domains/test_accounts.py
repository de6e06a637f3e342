"""The domains of accounts that the cluster keeps: claims, admission, signing, and their loss."""

import datetime
import shutil
import time

from kit.clock import shifted_clock
from kit.dkim_key import Key
from kit.name_server import Fault
from kit.node import Table
from kit.system import wait_for
from tenants.domains.customer import Customer
from tenants.domains.domain_rig import DomainRig

DOMAIN = "shop.example"
AUTHOR = f"ann@{DOMAIN}"
CHECKS_A_MINUTE = 60


def purposes(domain: Table) -> list[str]:
    return [record["purpose"] for record in domain["records"]]


def test_claims(rig: DomainRig) -> None:
    relay = rig.relay
    rig.add_file(relay, DOMAIN, "file", Key())
    rig.start()
    shop, rival = Customer(rig, "shop"), Customer(rig, "rival")
    with rig.case("a claim blocks nobody, and shows nothing of others"):
        theirs = rival.add(DOMAIN).json
        rig.refused(shop.request(f"/v1/domains/{DOMAIN}"), 404, "no_such_domain")
        ours = shop.add("Shop.Example.").json
        rig.equal("the claim", (ours["domain"], ours["verified"], ours["files"], purposes(ours)),
                  (DOMAIN, False, [], ["dkim", "dmarc"]))
        for member in ("name", "value"):
            rig.check(f"another {member}",
                      ours["records"][0][member] != theirs["records"][0][member])
        rig.equal("a repeat", shop.add(DOMAIN).json["records"], ours["records"])
        rig.publish(ours["records"][0])
        wait_for("the leader's check", lambda: shop.listed()[DOMAIN]["verified"], 0.1)
        rig.equal("the rival's claim", rival.verify(DOMAIN).json, theirs)
        rig.equal("the operator's keys", [
            one["selector"] for one in relay.ask("domain list")["domains"][0]["records"]], ["file"])
    with rig.case("another account's name"):
        for name in ("shop", "nobody"):
            for method, path in (("GET", ""), ("POST", "/verify"), ("DELETE", "")):
                rig.refused(rival.request(f"/v1/domains/{DOMAIN}{path}?account={name}", None,
                                          method), 404, "no_such_account")
            rig.refused(rival.request(f"/v1/domains?account={name}"), 404, "no_such_account")
            rig.refused(rival.add("x.example", account=name), 404, "no_such_account")
            rig.refused(rival.request(f"/v1/domains/{DOMAIN}/rotate", {"account": name}), 404,
                        "no_such_account")
    with rig.case("refusals"):
        for name in ("co.uk", "GitHub.io.", "公司.cn"):
            rig.refused(shop.add(name), 400, "public suffix")
        for name in ("com", "", "*.a.example", "ann@a.example", "10.0.0.1", "https://a.example"):
            rig.refused(shop.add(name), 400, "is not a domain")
        rig.refused(shop.add(("a" * 55 + ".") * 4 + "example"), 400, "too long")
        rig.refused(shop.add("x.example", verified=True), 403, "admin")
        rig.refused(shop.add("x.example", selector="file"), 403, "selector")
        rig.refused(shop.request("/v1/domains", key=shop.new_key("send")), 403, "forbidden")
        rig.refused(relay.request("/v1/domains?account="), 400, "account")
        rig.ends(relay.call("domain add x.example --account nobody"), 66, "nobody")
        operator = relay.ask("key create o --role operate")
        rig.refused(shop.request(f"/v1/domains/{DOMAIN}?account=shop", None, "DELETE",
                                 key=operator), 403, "admin")
        trial = shop.new_key("manage", "--test")
        for path, method in (("", "POST"), (f"/{DOMAIN}/rotate", "POST"), (f"/{DOMAIN}", "DELETE")):
            body = {"": {"domain": "x.example"}}.get(path, {}) if method == "POST" else None
            rig.refused(shop.request(f"/v1/domains{path}", body, method, key=trial), 403, "test")
        rig.equal("the domains", list(shop.listed()), [DOMAIN])
    with rig.case("DMARC"):
        rig.dns.put("_dmarc.firm.co.uk", "TXT", "v=DMARC1; p=reject")
        rig.dns.faults["_dmarc.quiet.example", "TXT"] = Fault.SERVFAIL
        for name, state in (("a.b.firm.co.uk", "present"), ("quiet.example", "unknown")):
            added = shop.add(name).json
            rig.equal(name, (added["dmarc"], purposes(added)), (state, ["dkim"]))
        rig.publish(ours["records"][1])
        rig.equal("the records", purposes(shop.verify(DOMAIN).json), ["dkim"])
    with rig.case("the allowance of lookups"):
        answers = (rival.verify(DOMAIN) for _ in range(CHECKS_A_MINUTE * 10))
        refusal = next((answer for answer in answers if answer.status != 200), None)
        rig.equal("the refusal", refusal and (refusal.status, refusal.headers["Retry-After"]),
                  (429, "1"))
        rig.equal("the last result", rival.request(f"/v1/domains/{DOMAIN}").status, 200)
        rig.equal("another account's check", shop.verify(DOMAIN).status, 200)
    with rig.case("a later account of the same name"):
        relay.command("account", "delete", "shop", "--yes")
        rig.equal("the domains", (Customer(rig, "shop").listed(), list(rival.listed())),
                  ({}, [DOMAIN]))


def test_sending(rig: DomainRig) -> None:
    relay = rig.relay
    port = relay.add_submission()
    relay.settings["dkim"]["own"] = "relay.example"
    rig.add_file(relay, DOMAIN, "file", Key())
    rig.start()
    for domain in ("relay.example", f"news.{DOMAIN}"):
        rig.publish(relay.ask(f"domain add {domain} --selector op")["records"][0])
    own = "relay.example/op"
    shop, rival = Customer(rig, "shop"), Customer(rig, "rival")
    with rig.case("before the verification"):
        rig.refused(shop.post(AUTHOR), 403, "add it with POST /v1/domains")
        shop.add(DOMAIN)
        rig.refused(shop.post(AUTHOR), 403, f"publish the DKIM record of {DOMAIN}")
        rig.begins(shop.submit(port, AUTHOR, f"From: {AUTHOR}"), "MAIL: 550 5.7.1")
        tried = shop.post(AUTHOR, key=shop.new_key("send", "--test"))
        rig.check("that a test key may try", tried.status < 300, tried.text)
    key, other = shop.prove(DOMAIN), shop.prove("bücher.example")
    with rig.case("only the owner's key signs"):
        for domain in (DOMAIN, f"News.{DOMAIN}"):
            rig.equal("signatures", shop.signed(domain), [key, own])
        rig.equal("signatures", shop.signed("bücher.example"), [other, own])
        rig.equal("the operator's", rig.signed(relay, DOMAIN), [f"{DOMAIN}/file", own])
        rig.equal("the operator's", rig.signed(relay, "xn--bcher-kva.example"), [own])
        rival.add(DOMAIN)
        rig.refused(rival.post(AUTHOR), 403, "not verified")
        theirs = rival.prove(DOMAIN)
        rig.equal("signatures", [rival.signed(DOMAIN), shop.signed(DOMAIN)],
                  [[theirs, own], [key, own]])
    with rig.case("SMTP"):
        for sender in (AUTHOR, ""):
            to = rig.recipient()
            rig.accepted(shop.submit(port, sender, f"From: {AUTHOR}", to))
            rig.equal("signatures", rig.signers(to), [key, own])
        for header in ("From: a@relay.example", f"From: a@my{DOMAIN}",
                       f"From: {AUTHOR}\r\nSender: a@bank.example",
                       f"From: {AUTHOR}, b@xn--bcher-kva.example",
                       f"From: {AUTHOR}\r\nFrom: other@{DOMAIN}"):
            rig.begins(shop.submit(port, AUTHOR, header), ".: 550 5.7.1")
    with rig.case("a mistyped recipient does not reach the operator"):
        for to in ("undefined", "jo@localhost", "jo@[127.0.0.1]"):
            rig.refused(shop.post(AUTHOR, to), 400, "is not an address")
            rig.begins(shop.submit(port, AUTHOR, f"From: {AUTHOR}", to), "RCPT: 553 5.1.3")
    with rig.case("rotation"):
        record = shop.request(f"/v1/domains/{DOMAIN}/rotate", method="POST").json["records"][0]
        rig.equal("signatures", shop.signed(DOMAIN), [key, own])
        rig.publish(record)
        shop.verify(DOMAIN)
        rig.equal("signatures", shop.signed(DOMAIN), [f"{DOMAIN}/{record['selector']}", own])
    with rig.case("an operator vouches"):
        line = "domain add v.example --account shop --verified"
        rig.ends(relay.call(line), 0, "account shop may send from v.example.")
        record = relay.ask("domain list --account shop")["domains"][1]["records"][0]
        to = shop.send("v.example")
        rig.arrived(to)
        rig.publish(record)
        rig.equal("signatures", rig.signers(to), [f"v.example/{record['selector']}", own])


def test_loss(rig: DomainRig) -> None:
    rig.cluster()
    for relay in rig.relays:
        route = relay.settings["route"][0]
        relay.settings["route"].insert(0, route | {"domains": ["plain.test"], "sign": False})
    rig.start()
    relay, shop = rig.relay, Customer(rig, "shop")
    key = shop.prove(DOMAIN)
    record = shop.listed()[DOMAIN]["records"][0]
    for node in rig.relays:
        rig.equal("signatures", shop.signed(DOMAIN, node), [key])
    rig.equal("signatures", rig.signers(shop.send(DOMAIN, "first@plain.test")), [])
    with rig.case("an outage, and a record that has gone"):
        rig.dns.faults[record["name"], "TXT"] = Fault.SERVFAIL
        shown = shop.verify(DOMAIN).json
        rig.equal("the state", (shown["verified"], shown.get("verified_until")), (True, None))
        del rig.dns.records[record["name"]]
        rig.dns.faults.clear()
        rig.ends(relay.call(f"domain show {DOMAIN} --account shop"), 0, "publish it again before")
        to = shop.send(DOMAIN)
        rig.arrived(to)
        rig.publish(record)
        rig.equal("signatures", rig.signers(to), [key])
        rig.equal("the deadline", shop.verify(DOMAIN).json.get("verified_until"), None)
    with rig.case("queued mail"):
        shop.prove("gone.example")
        relay.command("account", "pause", "shop")
        waiting = [shop.send(DOMAIN), shop.send(DOMAIN, "waits@plain.test")]
        failing = [shop.send("gone.example"), shop.send("gone.example", "fails@plain.test")]
        for domain in (DOMAIN, "gone.example"):
            rig.equal("the status", shop.request(f"/v1/domains/{domain}", None, "DELETE").status,
                      200)
        rig.refused(shop.post("ann@gone.example"), 403, "not verified")
        shop.add(DOMAIN)
        relay.command("account", "resume", "shop")
        wait_for("deferrals", lambda: all(
            "not verified" in relay.last_replies("deferred").get(to, "") for to in waiting), 0.2)
        wait_for("failures", lambda: set(failing) <= {
            event.get("to") for event in relay.events() if "has been removed" in str(event)}, 0.2)
        rig.arrived("ann@gone.example")
        key = shop.prove(DOMAIN)
        relay.retry()
        rig.equal("signatures", [rig.signers(to) for to in waiting], [[key], []])


def start_at(rig: DomainRig, hour: int) -> None:
    """The node's clock begins in the past, since dkimpy refuses a signature from the future."""
    if rig.relay.is_running:
        rig.relay.stop()
    rig.relay.environment |= shifted_clock((hour - 73) * 3600)
    rig.relay.start()


def wait_for_deferral(rig: DomainRig, to: str, words: str) -> None:
    wait_for("a deferral", lambda: words in rig.relay.last_replies("deferred").get(to, ""), 0.2)


def test_grace(rig: DomainRig) -> None:
    start_at(rig, 0)
    relay, shop = rig.relay, Customer(rig, "shop")
    key = shop.prove(DOMAIN)
    record = shop.listed()[DOMAIN]["records"][0]
    del rig.dns.records[record["name"]]
    end = datetime.datetime.fromisoformat(shop.verify(DOMAIN).json["verified_until"])
    rig.equal("the deadline's hour", 73 + round((end.timestamp() - time.time()) / 3600), 72)
    start_at(rig, 71)
    rig.equal("verified within the time", shop.verify(DOMAIN).json["verified"], True)
    rig.dns.faults[record["name"], "TXT"] = Fault.SERVFAIL
    start_at(rig, 73)
    rig.equal("verified during an outage", shop.verify(DOMAIN).json["verified"], True)
    relay.command("account", "pause", "shop")
    to = shop.send(DOMAIN)
    rig.dns.faults.clear()
    rig.equal("verified after the time", shop.verify(DOMAIN).json["verified"], False)
    rig.refused(shop.post(AUTHOR), 403, "not verified")
    relay.command("account", "resume", "shop")
    wait_for_deferral(rig, to, "not verified any more")
    rig.publish(record)
    rig.equal("verified again", shop.verify(DOMAIN).json["verified"], True)
    relay.retry()
    rig.equal("signatures", rig.signers(to), [key])


def test_lost_key(rig: DomainRig) -> None:
    relay, backup = rig.relay, str(rig.folder / "backup")
    rig.add_file(relay, DOMAIN, "file", Key())
    rig.start()
    shop = Customer(rig, "shop")
    shop.prove(DOMAIN)
    relay.command("backup", "save", backup)
    relay.stop()
    shutil.rmtree(relay.data)
    rig.ends(rig.local(relay, "backup", "restore", backup, "--yes"), 0, f"{DOMAIN} --account shop")
    relay.start()
    to = shop.send(DOMAIN)
    wait_for_deferral(rig, to, "is lost")
    key = shop.prove(DOMAIN)
    relay.retry()
    rig.equal("signatures", rig.signers(to), [key])
