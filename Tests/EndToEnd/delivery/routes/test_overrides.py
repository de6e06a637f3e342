"""An override's demand for TLS holds on routes that state no `tls`, and on their fallbacks."""

import contextlib
import subprocess

from kit.certificates import Certificate
from kit.next_host import NextHost
from kit.node import toml
from kit.rig import Rig
from kit.system import LOOPBACK, free_port, wait_for

PARTNER, OTHER = "partner.test", "other.test"
DEMAND = [{"domains": [PARTNER], "tls": "verify"}]


def via(rig: Rig, name: str, port: int) -> str:
    rig.dns.put(name, "A", LOOPBACK)
    return f"smtp://{name}:{port}"


def waits_for_tls(rig: Rig, to: str) -> None:
    def reply() -> str:
        messages = rig.relay.get("/v1/queue?limit=100")["messages"]
        return " ".join(delivery["last_reply"] or "" for message in messages
                        for delivery in message["deliveries"] if to in delivery["recipients"])

    wait_for(f"{to} to wait for TLS", lambda: "tls_override" in reply() or to in rig.host.mails)
    rig.check(f"no plain text for {to}", to not in rig.host.mails)


def send_to_both(rig: Rig) -> str:
    """The other recipient must not wait for the partner. Returns the partner's address."""
    partner, other = rig.recipient(PARTNER), rig.recipient(OTHER)
    rig.relay.send(other, partner)
    rig.arrived(other)
    waits_for_tls(rig, partner)
    rig.relay.send(later := rig.recipient(OTHER))
    rig.arrived(later)
    return partner


def test_demand_holds_on_routes(rig: Rig) -> None:
    node, plain = rig.relay, via(rig, "hub.test", rig.host.port)
    secure = rig.enter_context(contextlib.closing(NextHost(certificate=Certificate("any.test"))))
    node.settings["route"] = [{"domains": ["*"], "via": plain}]
    rig.start()
    with rig.case("mail from before the override, and an open connection"):
        node.command("queue", "hold", "--domain", PARTNER, "--for", "1h", "--yes")
        node.send(queued := rig.recipient(PARTNER), first := rig.recipient(OTHER))
        rig.arrived(first)
        node.command("queue", "rule", "cancel", node.get("/v1/rules")["rules"][0]["id"])
        node.settings["tls_override"] = DEMAND
        node.reload()
        node.command("queue", "release", "--all", "--yes")
        waits_for_tls(rig, queued)
    waiting = [queued, send_to_both(rig)]
    rig.check("no site of its own", "override=" not in node.command("provider", "list"))
    with rig.case("a host with TLS, whose certificate only `verify` checks"):
        node.settings["route"][0]["via"] = via(rig, "secure.test", secure.port)
        node.reload()
        node.retry()
        wait_for("the handshakes", lambda: secure.mails or all(
            any("certificate" in str(one) for one in node.attempts(to)) for to in waiting))
        rig.equal("the mail at a wrong certificate", list(secure.mails), [])
        node.settings["tls_override"] = [DEMAND[0] | {"tls": "encrypt"}]
        node.reload()
        node.retry()
        rig.check("encryption", all(secure.mail_for(to).session.is_encrypted for to in waiting))
    with rig.case("a fallback, behind a host that states its own tls"):
        node.settings["route"][0] |= {"via": via(rig, "dead.test", free_port()), "tls": "encrypt",
                                      "moves_keep_tls": False, "fallback": [{"via": plain}]}
        node.reload()
        partner = send_to_both(rig)
    with rig.case("a stated tls wins, and check config names the conflict"):
        node.settings["route"][0]["fallback"][0]["tls"] = "may"
        node.reload()
        node.retry()
        rig.arrived(partner)
        checked = subprocess.run([rig.program, "check", "config", "--config", str(node.path)],
                                 capture_output=True, text=True, timeout=60, check=False)
        said = checked.stdout + checked.stderr
        rig.check("the conflict", f"wins over the tls_override for {PARTNER}" in said, said)
    with rig.case("check config tells that an override for all domains covers incoming mail"):
        node.settings["route"] = [{"domains": ["*"], "via": plain}]
        node.settings["relay"]["domains"] = ["ours.test"]
        node.settings["tls_override"] = [{"domains": ["*"], "tls": "encrypt"}]
        node.reload()
        checked = subprocess.run([rig.program, "check", "config", "--config", str(node.path)],
                                 capture_output=True, text=True, timeout=60, check=False)
        said = checked.stdout + checked.stderr
        rig.check("the warning", "covers the incoming mail of ours.test" in said, said)
    with rig.case("an override that has ended"):
        node.settings["route"] = [{"domains": ["*"], "via": plain}]
        node.settings["tls_override"] = [DEMAND[0] | {"until": "2020-01-01"}]
        node.reload()
        node.send(to := rig.recipient(PARTNER))
        rig.arrived(to)


def test_stating_tls_is_a_change_of_the_clusters_settings(rig: Rig) -> None:
    node, route = rig.relay, {"domains": ["*"], "via": via(rig, "hub.test", rig.host.port)}
    del node.settings["route"]
    rig.start()
    node.command("config", "apply", "-", "--yes",
                 content=toml({"route": [route], "tls_override": DEMAND}))
    partner = send_to_both(rig)
    node.command("config", "apply", "-", "--yes",
                 content=toml({"route": [route | {"tls": "may"}], "tls_override": DEMAND}))
    node.retry()
    rig.arrived(partner)
