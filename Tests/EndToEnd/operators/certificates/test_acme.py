"""The cluster obtains and renews its certificate from a real ACME CA."""

import base64
import datetime
import itertools
import json
import shutil
import threading

import pytest
from cryptography import x509

from kit.acme_ca import AcmeCA, Reply, problem
from kit.http_client import request
from kit.node import Node, toml
from kit.system import (
    LOOPBACK, PATIENCE_SECONDS, Daemon, free_port, is_listening, need, run, wait_for)
from operators.certificates.certificate_rig import (
    NAME, CertificateRig, challenge_port, is_self_signed)

# A certificate is renewed after a tenth of its lifetime at the earliest, and after five sixths
# at the latest. The test waits for the first period, and must end within the second.
SHORT_LIFETIME_SECONDS = 500


def apply(node: Node, acme: dict[str, object]) -> None:
    node.command("config", "apply", "-", "--yes", content=toml({"acme": acme}))


def issued(rig: CertificateRig, node: Node,
           after: x509.Certificate | None = None) -> x509.Certificate:
    """Waits until the node serves a certificate of the CA, and no longer the given one."""
    def find() -> x509.Certificate | None:
        found = rig.served(node)
        return None if is_self_signed(found) or found == after else found

    return wait_for(f"a new certificate on {node.name}", find)


def renewal_path(certificate: x509.Certificate) -> str:
    """RFC 9773 §4.1."""
    key = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
    number = certificate.serial_number
    parts = key.value.key_identifier, number.to_bytes(number.bit_length() // 8 + 1)
    return "/renewal-info/" + ".".join(
        base64.urlsafe_b64encode(part).decode().rstrip("=") for part in parts)


def start_haproxy(rig: CertificateRig, port: int) -> Daemon:
    """It passes each of the CA's connections to the next node, with a PROXY header."""
    need({"haproxy": "haproxy"})
    (config := rig.folder / "haproxy.cfg").write_text(f"""
global
    log stdout format raw local0
    maxconn 100
listen acme
    bind {LOOPBACK}:{port}
    log global
    option tcplog
    balance roundrobin
    retries 10
    option redispatch 1
    timeout connect 60s
    timeout client 60s
    timeout server 60s
""" + "".join(f"    server {node.name} {LOOPBACK}:{challenge_port(node)} send-proxy-v2\n"
              for node in rig.relays))
    haproxy = Daemon("haproxy", "-db", "-f", str(config))
    rig.callback(haproxy.kill)
    wait_for("HAProxy", lambda: is_listening(port))
    return haproxy


class EarlyRenewal:
    """The CA asks for the first certificate's renewal, and then withholds the second one."""

    def __init__(self, ca: AcmeCA) -> None:
        self.first_path = ""
        self.is_held, self.may_answer = threading.Event(), threading.Event()
        ca.offers_renewal_info = True
        ca.script = self.answer

    def answer(self, path: str) -> Reply | None:
        if path.startswith("/renewal-info/"):
            self.first_path = self.first_path or path
            start = datetime.datetime.now(datetime.UTC) + datetime.timedelta(
                days=-1 if path == self.first_path else 1)
            end = start + datetime.timedelta(hours=1)
            window = {"start": f"{start:%FT%TZ}", "end": f"{end:%FT%TZ}"}
            return 200, {}, {"suggestedWindow": window}
        if path.startswith("/certZ/") and self.first_path:
            self.is_held.set()
            self.may_answer.wait(PATIENCE_SECONDS)
        return None


@pytest.mark.slow
def test_renewal_while_the_leader_is_killed(rig: CertificateRig) -> None:
    """Three nodes behind HAProxy. The leader dies when the CA has just issued the certificate."""
    rig.cluster()
    rig.start()
    haproxy = start_haproxy(rig, port := free_port())
    ca = rig.start_ca(port, lifetime_seconds=SHORT_LIFETIME_SECONDS)
    renewal = EarlyRenewal(ca)
    rig.dns.put(NAME, "A", LOOPBACK)
    apply(rig.leader(), {"names": [NAME], "agree": True, **ca.settings})
    first = issued(rig, rig.relay)
    for node in rig.relays:
        rig.equal(f"the first certificate on {node.name}", issued(rig, node), first)
        # Pebble validates three times, and demands the right answer each time.
        haproxy.wait_for_line(f"acme/{node.name} ")

    wait_for("the renewal", renewal.is_held.is_set)
    rig.equal("the certificate that the CA was asked about", renewal.first_path,
              renewal_path(first))
    (leader := rig.leader()).kill()
    for node in rig.running:
        rig.equal(f"the certificate on {node.name} meanwhile", rig.served(node), first)
    renewal.may_answer.set()
    second = issued(rig, rig.running[0], after=first)
    rig.equal("the orders, since the new leader continues the second", ca.orders, 2)
    rig.check("a new key", first.public_key().public_numbers()
              != second.public_key().public_numbers())
    leader.start()
    for node in rig.relays:
        issued(rig, node, after=first)
        rig.check(f"a verified name on {node.name}", rig.served(node, ca.root))


def warning(node: Node, words: str) -> str:
    return wait_for(f"{words!r} in the status",
                    lambda: words in (notes := node.notes("acme_failing")) and notes)


def restore(node: Node, backup: str, *options: str) -> None:
    node.stop()
    shutil.rmtree(node.data)
    run(node.path.parent, node.program, "backup", "restore", backup, "--config", str(node.path),
        "--yes", *options)
    node.start()


@pytest.mark.slow
def test_a_ca_that_is_down_or_refuses(rig: CertificateRig) -> None:
    """One node without a cluster, with its settings in a file."""
    node = rig.relay
    ca = rig.start_ca(challenge_port(node))
    node.settings["acme"] |= {"names": [NAME], **ca.settings}
    rig.start()
    warning(node, "until you agree")
    rig.equal("the requests without consent", ca.requests, [])
    rig.check("a self-signed certificate meanwhile", is_self_signed(rig.served(node)))

    ca.script = lambda _: problem(503, "serverInternal", "Down for maintenance")
    node.settings["acme"]["agree"] = True
    node.reload()
    warning(node, "the CA answers 503: serverInternal: Down for maintenance")
    ca.script = lambda _: None
    failed = wait_for("the CA's words about a name without an address", lambda: (
        f"could not validate {NAME}" in (ended := node.run("certificate", "renew")).stdout
        and ended))
    rig.equal("the exit code", failed.returncode, 75)
    rig.dns.put(NAME, "A", LOOPBACK)
    rig.equal("the state", node.ask("certificate renew")["acme"]["state"], "valid")
    first = issued(rig, node)
    wait_for("the end of the warning", lambda: not node.notes("acme_failing"))
    orders = ca.orders
    node.command("certificate", "renew")
    rig.equal("the orders after a needless command", ca.orders, orders)
    for path in "/", "/.well-known/acme-challenge/" + "x" * 43:
        rig.equal(path, request(node.settings["acme"]["listen"], path).status, 404)

    node.command("seal", "export", key := str(rig.folder / "seal.key"))
    node.command("backup", "save", backup := str(rig.folder / "backup"))
    with rig.case("a rate limit"):
        check_rate_limit(rig, ca, first)
    with rig.case("a restore"):
        restore(node, backup, "--seal-key", key)
        rig.equal("the certificate", rig.served(node, ca.root), first)
        rig.equal("the orders", ca.orders, orders)
    with rig.case("a restore without the seal key"):
        restore(node, backup)
        issued(rig, node, after=first)


def check_rate_limit(rig: CertificateRig, ca: AcmeCA, first: x509.Certificate) -> None:
    node, refusals = rig.relay, itertools.count()

    def refuse(path: str) -> Reply | None:
        if path != "/order-plz":
            return None
        next(refusals)
        return problem(429, "rateLimited", "too many certificates", {"Retry-After": "86400"})

    ca.script = refuse
    failed = node.run("certificate", "renew", "--force", "-o", "json")
    before = json.loads(failed.stdout)["acme"]
    wait = datetime.datetime.fromisoformat(before["next_attempt"]) - datetime.datetime.now(
        datetime.UTC)
    rig.check("a wait of a day", wait > datetime.timedelta(hours=23), before)
    node.restart()
    rig.equal("the certificate after a crash", rig.served(node), first)
    rig.check("the expiry in the warning", "valid until" in warning(node, "too many certificates"))
    rig.equal("the wait after a crash", node.ask("certificate list")["acme"], before)
    refused = node.run("certificate", "renew", "--force")
    rig.check("a refusal to shorten the wait", "allows no attempt" in refused.stderr, refused)
    rig.equal("the refused orders", next(refusals), 1)
    ca.script = lambda _: None
