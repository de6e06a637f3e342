"""MX records: their order, none, a null MX, and broken ones (RFC 5321 §5, RFC 7505)."""

import contextlib

from kit.messages import SENDER
from kit.name_server import Fault
from kit.next_host import NextHost
from kit.node import Node
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for

AWAY, BUSY, WORKING, OWN = "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.77"


class ExchangerRig(Rig):
    def prepare(self) -> None:
        self.exchanger = self.enter_context(contextlib.closing(NextHost(WORKING)))
        self.dns.put("client.test", "A", WORKING)
        self.dns.put("working.test", "A", WORKING)

    def configure(self, relay: Node) -> None:
        del relay.settings["route"], relay.settings["dns"]["dnssec"]
        relay.settings["delivery"] |= {"port": self.exchanger.port, "ipv6": False}


def test_records(rig: ExchangerRig) -> None:
    node, host = rig.relay, rig.exchanger
    busy = rig.enter_context(contextlib.closing(
        NextHost(BUSY, host.port, script=lambda *_: "421 4.3.2 Busy")))
    rig.dns.put("away.test", "A", AWAY)
    rig.dns.put("busy.test", "A", BUSY)
    rig.dns.put("three.test", "MX", "30 working.test.", "10 away.test.", "20 busy.test.")
    rig.dns.put("many.test", "MX", "0 working.test.", *(f"{n} h{n}.test." for n in range(1, 100)))
    rig.dns.put("null.test", "MX", "0 .")
    rig.dns.faults["failing.test", "MX"] = Fault.SERVFAIL
    rig.start()
    for domain in "three.test", "working.test", "many.test":
        node.send(to := rig.recipient(domain))
        host.mail_for(to)
    rig.equal("sessions at the busy host", len(busy.sessions), 1)
    node.send("ann@null.test")
    rig.contains("the report", host.mail_for(SENDER).content, "\r\nStatus: 5.1.10\r\n")
    for domain in "failing.test", "absent.test":
        with rig.case(f"the name server is wrong about {domain} for a while"):
            node.send(to := rig.recipient(domain))
            node.deferral(to)
            rig.dns.faults.clear()
            rig.dns.put(domain, "MX", "10 working.test.")
            wait_for("the mail", lambda to=to: node.retry() or to in host.mails)
            host.mail_for(to)


def test_a_loop_of_aliases(rig: ExchangerRig) -> None:
    for name, target in ("loop.test", "pool.test."), ("pool.test", "loop.test."):
        rig.dns.put(name, "CNAME", target)
        rig.dns.records[name] |= dict.fromkeys(("MX", "A"), rig.dns.records[name]["CNAME"])
    rig.relay.settings["delivery"] |= {"retry": ["1s"], "expire": "3s"}
    rig.relay.settings["route"] = [
        {"domains": ["client.test"], "via": f"smtp://{LOOPBACK}:{rig.host.port}", "expire": "1h"}]
    rig.start()
    rig.relay.send("ann@loop.test")
    rig.contains("the report", rig.arrived(SENDER).content, "ann@loop.test")
    rig.equal("/livez", rig.relay.request("/livez").status, 200)


def test_mail_whose_exchanger_is_this_node_waits_for_a_route(rig: ExchangerRig) -> None:
    node, exchangers = rig.relay, {"by-name.test": "relay.test", "by-address.test": "other.test"}
    port = node.settings["delivery"]["port"] = free_port()
    node.settings["listener"].append({"address": f"{OWN}:{port}"})
    node.settings["relay"]["domains"] = ["by-address.test"]
    rig.start()
    for domain, name in exchangers.items():
        rig.dns.put(domain, "MX", f"10 {name}.")
        rig.dns.put(name, "A", OWN)
        node.send(f"ann@{domain}")
        node.deferral(f"ann@{domain}")
        node.wait_for_log("mail would come back to this node", domain)
        wait_for("the status", lambda domain=domain: domain in node.command("cluster", "status"))
    node.settings["route"] = [{"domains": ["*"], "via": f"smtp://{LOOPBACK}:{rig.host.port}"}]
    node.reload()
    node.retry()
    for domain in exchangers:
        rig.equal("hops", len(rig.arrived(f"ann@{domain}").values("Received")), 1)


def test_a_parked_domain_has_no_mail_host(rig: ExchangerRig) -> None:
    node = rig.relay
    rig.leaves_mail_queued = True
    node.settings["delivery"]["port"] = node.port
    rig.dns.put("nowhere.test", "A", "0.0.0.0")
    rig.start()
    for domain, name in ("parked.test", "localhost"), ("blank.test", "nowhere.test"):
        rig.dns.put(domain, "MX", f"10 {name}.")
        node.send(f"ann@{domain}")
        node.wait_for_log("destination suspended", f"{domain} has no host that takes mail")
    rig.equal("warnings", node.logged("mail would come back to this node"), [])
