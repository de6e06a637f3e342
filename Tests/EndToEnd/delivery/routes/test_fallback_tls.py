"""A fallback that states no `tls` inherits its route's requirement."""

import contextlib
import ssl

import pytest

from delivery.routes.remote_host import RemoteHost
from delivery.routes.test_credentials import HOST, LOGIN, VALID, CredentialRig
from kit.certificates import PRIVATE_CA, UNRELATED, Certificate
from kit.system import free_port, wait_for, write_secret
from releases.archives import unpack

PRIVATE = Certificate(HOST, PRIVATE_CA)


class OldHost(RemoteHost):
    """It has no TLS 1.3."""

    def context(self) -> ssl.SSLContext:
        context = super().context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        return context


class FallbackRig(CredentialRig):
    def plain(self) -> tuple[RemoteHost, str]:
        host, via = self.remote("smtp")
        host.offers_tls = False
        return host, via

    def old(self) -> tuple[RemoteHost, str]:
        host = self.enter_context(contextlib.closing(OldHost("smtp", free_port(), VALID)))
        return host, f"smtp://{HOST}:{host.port}"

    def route(self, name: str, fallback: dict[str, object], **keys: object) -> None:
        """Adds a route for NAME.test whose first host is down."""
        self.relay.settings.setdefault("route", []).append(
            {"domains": [f"{name}.test"], "via": f"smtp://{HOST}:{free_port()}",
             "fallback": [fallback], **keys})


def test_what_is_inherited(rig: FallbackRig) -> None:
    ca = write_secret(rig.folder / "ca.pem", PRIVATE_CA.chain)
    verify, encrypt = {"tls": "verify"}, {"tls": "encrypt"}
    # The route's keys, the fallback's keys, the fallback's host, and whether it gets the mail.
    cases = {
        "plain": (encrypt, {}, rig.plain(), False),
        "encrypted": (encrypt, {}, rig.remote("smtp"), True),
        "wrong": (verify, {}, rig.remote("smtp"), False),
        "valid": (verify, {}, rig.remote("smtp", VALID), True),
        "weighted": (verify | {"weight": 0}, {"weight": 1}, rig.plain(), False),
        "stated": (verify, {"tls": "may"}, rig.plain(), True),
        "login": (LOGIN, {}, rig.plain(), True),
        "only-host": (verify | {"moves_keep_tls": False}, {}, rig.plain(), True),
        "own-login": (encrypt, LOGIN, rig.remote("smtp"), False),
        "override": (encrypt, {}, rig.remote("smtp"), False),
        "private": ({"ca": ca}, {}, rig.remote("smtp", PRIVATE), True),
        "public": ({"ca": ca}, {}, rig.remote("smtp", VALID), False),
        "provider": ({"ca": ca}, LOGIN, rig.remote("smtp", VALID), True),
        "old": ({"min_tls": "1.3"}, {}, rig.old(), False),
        "own-version": ({"min_tls": "1.3"}, {"min_tls": "1.2"}, rig.old(), True)}
    for name, (keys, own, (_, via), _) in cases.items():
        rig.route(name, {"via": via, **own}, **keys)
    rig.relay.settings["tls_override"] = [{"domains": ["override.test"], "tls": "verify"}]
    rig.start()
    for name, (_, _, (host, _), gets_mail) in cases.items():
        with rig.case(name):
            to = rig.send(f"{name}.test", header="TLS-Required: No")
            if gets_mail:
                wait_for("the mail", lambda host=host: host.arrivals)
            else:
                rig.gets_nothing(host, to)


@pytest.mark.parametrize("is_direct", [False, True])
def test_shared_host(rig: FallbackRig, is_direct: bool) -> None:
    """Other mail still reaches the host in plain text, but lends the partner no connection."""
    host, via = rig.plain()
    if is_direct:
        rig.relay.settings["delivery"]["port"] = host.port
        for name in ("partner", "other"):
            rig.dns.put(f"{name}.test", "MX", f"10 {HOST}.")
        via = "mx"
    rig.route("partner", {"via": via}, tls="verify")
    routes = rig.relay.settings["route"]
    # Its hosts have the same keys, but its requirement is only for the first one.
    routes.append(routes[0] | {"domains": ["other.test"], "moves_keep_tls": False})
    rig.start()
    rig.send("other.test")
    wait_for("the other mail", lambda: host.arrivals)
    host.arrivals.clear()
    rig.gets_nothing(host, rig.send("partner.test"))
    routes[0]["fallback"] = [{"via": via, "tls": "may"}]
    rig.relay.reload()
    rig.gets_mail(host)


def test_check_names_the_fallbacks(rig: FallbackRig) -> None:
    vias = {"plain": rig.plain()[1], "wrong": rig.remote("smtp", UNRELATED)[1],
            "valid": rig.remote("smtp", VALID)[1], "down": f"smtp://{HOST}:{free_port()}",
            "old": rig.old()[1]}
    fallbacks = {name: {"via": via} for name, via in vias.items()}
    for name, fallback in fallbacks.items():
        rig.route(name, fallback, **{"min_tls": "1.3"} if name == "old" else {"tls": "verify"})

    def check() -> tuple[int, list[str]]:
        ended = rig.relay.offline("check", "config")
        return ended.returncode, [
            name for name, via in vias.items() if f"{via} waits" in ended.stderr]

    stopped = ["plain", "wrong", "old"]
    rig.equal("the warnings", check(), (0, stopped))
    for name in stopped:
        fallbacks[name]["tls"] = "may"
    rig.equal("the warnings after the remedy", check(), (0, []))


def test_stored_name_of_a_fallback(rig: FallbackRig) -> None:
    """The archive has a held message for this route, from before a fallback inherited TLS."""
    node, stored, new = rig.relay, "jo@spare.test", "new@spare.test"
    host = rig.enter_context(contextlib.closing(RemoteHost("smtp", 2526, UNRELATED)))
    host.offers_tls = False
    node.settings["route"] = [
        {"domains": ["spare.test"], "via": f"smtp://{HOST}:2525", "tls": "verify", "min_tls": "1.3",
         "weight": 0, "fallback": [{"via": f"smtp://{HOST}:2526", "weight": 1}]}]
    node.settings["delivery"]["enabled"] = False
    unpack(rig, "0.6.0-node")
    rig.start()
    node.ask(f"queue release --to {stored} --yes")
    node.send(new)
    names = {entry["site"] for entry in node.get("/v1/queue/summary")["sites"]}
    rig.equal("the destinations", {name for name in names if ":252" in name}, {f"smtp:{HOST}:2526"})
    node.settings["delivery"]["enabled"] = True
    node.restart()
    wait_for("an attempt", lambda: node.attempts(stored) or node.attempts(new))
    node.wait_for_log("TLS is required, but the host does not offer it")
    rig.equal("the mail", host.arrivals, [])
