"""Credentials go only to a verified host, and a requirement of TLS survives a change of host."""

import contextlib
import os
import subprocess

import pytest

from delivery.routes.remote_host import REMOTE, RemoteHost, own_all_addresses
from kit.certificates import PRIVATE_CA, PUBLIC_CA, UNRELATED, Certificate
from kit.node import Node, toml
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import LOOPBACK, free_port, wait_for, write_secret
from releases.archives import unpack

HOST = "hub.test"
VALID, CLIENT = Certificate(HOST, PUBLIC_CA), Certificate("relay.test")
LOGIN = {"user": "relay", "password": "a secret"}


class CredentialRig(Rig):
    programs = {"ip": "iproute2"}
    needs_own_network = True
    leaves_mail_queued = True

    def prepare(self) -> None:
        own_all_addresses()
        self.dns.put(HOST, "A", REMOTE)
        self.dns.put(HOST, "MX", f"10 {HOST}.")
        os.environ["SSL_CERT_FILE"] = write_secret(self.folder / "trusted.pem", PUBLIC_CA.chain)
        pem = write_secret(self.folder / "client.pem", CLIENT.pem())
        self.identity = {"certificate": pem, "key": pem}

    def configure(self, relay: Node) -> None:
        del relay.settings["route"]
        relay.environment["SSL_CERT_FILE"] = os.environ["SSL_CERT_FILE"]

    def remote(self, scheme: str, certificate: Certificate = UNRELATED,
               address: str = REMOTE) -> tuple[RemoteHost, str]:
        """Returns a new host and its `via`."""
        host = RemoteHost(scheme, free_port(), certificate, address=address, client=CLIENT)
        name = address if address != REMOTE else HOST
        return self.enter_context(contextlib.closing(host)), f"{scheme}://{name}:{host.port}"

    def send(self, domain: str = "far.test", header: str = "Subject: Hello") -> str:
        self.expect_mail(to := self.recipient(domain))
        self.relay.send(to, header=header)
        return to

    def gets_nothing(self, host: RemoteHost, to: str) -> None:
        wait_for("an attempt", lambda: self.relay.attempts(to))
        self.equal("the credentials and mail", (host.credentials, host.arrivals), ([], []))

    def gets_mail(self, host: RemoteHost) -> None:
        self.relay.retry()
        wait_for("the mail", lambda: host.arrivals)

    def add_route(self, **keys: object) -> subprocess.CompletedProcess[str]:
        return self.relay.run("config", "add", "-", content=toml({"route": [
            {"domains": ["far.test"], **keys}]}))


@pytest.mark.parametrize("scheme", ["smtp", "smtps", "lmtp", "mx"])
@pytest.mark.parametrize("kind", ["password", "certificate"])
def test_wrong_certificate(rig: CredentialRig, scheme: str, kind: str) -> None:
    keys = LOGIN if kind == "password" else rig.identity
    (first, via), (spare, spare_via) = rig.remote(scheme), rig.remote(scheme)
    rig.relay.settings["route"] = [
        {"domains": ["*"], "via": via, **keys, "fallback": [{"via": spare_via, **keys}]}]
    rig.start()
    to = rig.send(header="TLS-Required: No")
    rig.equal("the exit code", rig.relay.run("check", "route", "far.test").returncode, 65)
    rig.gets_nothing(first, to)
    rig.gets_nothing(spare, to)
    first.certificate = VALID
    rig.relay.restart()
    rig.gets_mail(first)
    rig.check("the credential", first.credentials)


def test_mx_host_inside_the_domain(rig: CredentialRig) -> None:
    host, via = rig.remote("mx", Certificate("mx.provider.test", PUBLIC_CA))
    rig.dns.put("mx.provider.test", "A", REMOTE)
    rig.dns.put("provider.test", "MX", "10 mx.provider.test.")
    rig.relay.settings["route"] = [
        {"domains": ["*"], "via": via.replace(HOST, "provider.test"), **LOGIN}]
    rig.start()
    rig.send()
    wait_for("the login and the mail", lambda: host.credentials and host.arrivals)


def test_mx_host_outside_the_domain(rig: CredentialRig) -> None:
    """Its certificate is valid, but only the DNS says that it belongs to the route."""
    host, via = rig.remote("mx", VALID)
    rig.dns.put("provider.test", "MX", f"10 {HOST}.")
    route = {"domains": ["*"], "via": via.replace(HOST, "provider.test"), **LOGIN}
    rig.relay.settings["route"] = [route]
    rig.exits(rig.relay.offline("check", "config"), 0, "outside provider.test")
    rig.start()
    rig.gets_nothing(host, rig.send())
    route["tls"] = "verify"
    rig.relay.reload()
    rig.gets_mail(host)


def test_exceptions(rig: CredentialRig) -> None:
    cases = [("smtps", LOOPBACK, LOGIN), ("smtp", LOOPBACK, rig.identity),
             ("http", LOOPBACK, LOGIN), ("smtps", REMOTE, LOGIN | {"tls": "encrypt"}),
             ("smtps", REMOTE, LOGIN | {"tls": "may"}),
             ("smtp", REMOTE, rig.identity | {"tls": "may"})]
    rig.start()
    for number, (scheme, address, keys) in enumerate(cases):
        with rig.case(f"{scheme} to {address} with {list(keys)}"):
            host, via = rig.remote(scheme, address=address)
            rig.relay.command("config", "add", "-", content=toml({"route": [
                {"domains": [f"d{number}.test"], "via": via, **keys}]}))
            rig.send(f"d{number}.test")
            wait_for("the credential", lambda host=host: host.credentials and host.arrivals)


@pytest.mark.parametrize("is_in_url", [False, True])
def test_login_without_https(rig: CredentialRig, is_in_url: bool) -> None:
    host, via = rig.remote("http")
    keys = {"via": via.replace("//", "//jo:secret@")} if is_in_url else {"via": via, **LOGIN}
    rig.start()
    rig.add_route(**keys).check_returncode()
    rig.gets_nothing(host, rig.send())
    rig.relay.command("config", "set", "route.tls", "may")
    rig.gets_mail(host)


def test_recipient_check_at_another_host(rig: CredentialRig) -> None:
    """The route's own host is on loopback, so only the other one is verified."""
    (_, via), (asked, asked_via) = rig.remote("smtp", address=LOOPBACK), rig.remote("smtp")
    rig.relay.settings["route"] = [
        {"domains": ["*"], "via": via, "verify": "rcpt", "verify_via": asked_via, **rig.identity}]
    rig.start()
    with Client(rig.relay.port) as client:
        client.envelope(["jo@far.test"])
    wait_for("a handshake", lambda: asked.rejections or asked.credentials)
    rig.equal("the credentials", asked.credentials, [])


@pytest.mark.parametrize("scheme", ["smtp", "smtps"])
def test_override_verifies_the_host_of_a_route(rig: CredentialRig, scheme: str) -> None:
    host, via = rig.remote(scheme)
    rig.relay.settings |= {
        "route": [{"domains": ["*"], "via": via}],
        "tls_override": [{"domains": ["far.test"], "tls": "verify"},
                         {"domains": ["lax.test"], "tls": "encrypt"}]}
    rig.start()
    rig.send("lax.test")
    wait_for("the other mail", lambda: host.arrivals)
    host.arrivals.clear()
    rig.gets_nothing(host, rig.send())
    host.certificate = VALID
    rig.relay.restart()
    rig.gets_mail(host)


@pytest.mark.parametrize("old", ["verify", "ca", "encrypt"])
def test_requirement_survives_a_new_host(rig: CredentialRig, old: str) -> None:
    """`encrypt` was meant for the old host, and must not expose the new host's password."""
    ca = write_secret(rig.folder / "ca.pem", PRIVATE_CA.chain)
    host, via = rig.remote("smtps" if old == "encrypt" else "smtp")
    rig.start()
    rig.add_route(via="smtp://old.test", **{"ca": ca} if old == "ca" else {"tls": old})
    rig.add_route(via=via, **LOGIN if old == "encrypt" else {}).check_returncode()
    rig.gets_nothing(host, rig.send())
    rig.equal("the exit code for direct delivery", rig.add_route(via="mx").returncode, 78)
    rig.add_route(via=via.replace(HOST, REMOTE), tls="encrypt").check_returncode()
    rig.gets_mail(host)


def test_check_names_the_mail_that_would_wait(rig: CredentialRig) -> None:
    node = rig.relay
    hosts = {"wrong": rig.remote("smtps"), "valid": rig.remote("smtps", VALID),
             "connector": rig.remote("smtp"), "plain": rig.remote("http"),
             "partner": rig.remote("smtp"), "other": rig.remote("smtp")}
    keys = {"wrong": LOGIN, "valid": LOGIN, "connector": rig.identity, "plain": LOGIN}
    routes = {name: {"domains": [f"{name}.test"], "via": via, **keys.get(name, {})}
              for name, (_, via) in hosts.items()}
    down = {"domains": ["down.test"], "via": f"smtps://{HOST}:{free_port()}", **LOGIN}
    node.settings["route"] = [*routes.values(), down]
    node.settings["tls_override"] = [{"domains": ["partner.test"], "tls": "verify"}]

    def check() -> tuple[int, list[str]]:
        ended = node.offline("check", "config")
        lines = [line for line in ended.stderr.splitlines() if "waits" in line and "tls =" in line]
        return ended.returncode, [
            name for name, (_, via) in hosts.items() if any(via in line for line in lines)]

    stopped = ["wrong", "connector", "plain", "partner"]
    rig.equal("the warnings", check(), (0, stopped))
    rig.equal("the credentials", [host.credentials for host, _ in hosts.values()], [[]] * 6)
    for name in stopped:
        routes[name]["tls"] = "may" if name == "plain" else "encrypt"
    rig.equal("the warnings after the remedies", check(), (0, []))
    rig.start()
    for name in hosts:
        rig.send(f"{name}.test")
    wait_for("all mail", lambda: all(host.arrivals for host, _ in hosts.values()))


def test_mail_that_was_queued_without_verification(rig: CredentialRig) -> None:
    """The archive has a held message for this route, whose host release 0.6.0 did not verify."""
    node, to = rig.relay, "jo@login.test"
    host = rig.enter_context(contextlib.closing(RemoteHost("smtps", 2465, UNRELATED)))
    node.settings["route"] = [{"domains": ["login.test"], "via": f"smtps://{HOST}:2465", **LOGIN}]
    unpack(rig, "0.6.0-node")
    rig.start()
    rig.expect_mail(to)
    node.ask(f"queue release --to {to} --yes")
    rig.gets_nothing(host, to)
    node.settings["route"][0]["tls"] = "encrypt"
    node.reload()
    rig.gets_mail(host)
