"""TLS sessions, the number of connections, and the questions to DNS."""

import contextlib
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

from delivery.shortcuts.quirky_host import Quirk, QuirkyHost
from delivery.shortcuts.shortcut_rig import ShortcutRig
from delivery.tls_policy.policy_server import PolicyServer, Site, policy
from delivery.tls_policy.zones import SIGNED, UNSIGNED, Zones
from kit.certificates import PRIVATE_CA, PUBLIC_CA, UNRELATED, Certificate
from kit.messages import MESSAGE
from kit.next_host import withheld
from kit.smtp_client import Client, tls_context
from kit.system import LOOPBACK, wait_for, write_secret

VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)


def handshakes(rig: ShortcutRig, host: QuirkyHost, messages: int, domain: str = "") -> list[str]:
    """Those that the messages cause, which must all arrive under TLS."""
    earlier = len(host.handshakes)
    for _ in range(messages):
        rig.check("TLS", rig.delivered(host, rig.submit(domain or host.name)).session.is_encrypted)
    return host.handshakes[earlier:]


def test_resumption(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["messages_per_connection"] = 1
    host = rig.add_host()
    pem = write_secret(rig.folder / "client.pem", Certificate("relay.test").pem())
    rig.add_route("named.test", f"smtp://{host.name}:{host.port}", certificate=pem, key=pem)
    rig.start()
    rig.equal("at first", handshakes(rig, host, 2), ["full", "resumed"])
    rig.equal("with a client certificate", handshakes(rig, host, 2, "named.test"), ["full"] * 2)
    rig.relay.reload()
    rig.equal("after a reload", handshakes(rig, host, 2), ["full", "resumed"])
    for quirk, expected in {None: "full resumed resumed",
                            Quirk.GIVES_ONE_TICKET: "full resumed resumed",
                            Quirk.IGNORES_TICKETS: "full declined declined",
                            Quirk.ALERTS_AT_TICKET: "full declined full full",
                            Quirk.CLOSES_WHEN_RESUMED: "full resumed full full"}.items():
        for version in VERSIONS:
            with rig.case(f"{version.name}, {quirk}"):
                host = rig.add_host(quirk=quirk)
                host.tls_context.maximum_version = version
                rig.equal("handshakes", handshakes(rig, host, 3), expected.split())


def use_signed_root(rig: ShortcutRig) -> Zones:
    zones = rig.enter_context(contextlib.closing(Zones(rig.folder)))
    del rig.relay.settings["dns"]["dnssec"]
    rig.relay.settings["dns"]["trust_anchor"] = str(zones.trust_anchor)
    return zones


def strict_domains(rig: ShortcutRig, zones: Zones, web: PolicyServer, host: QuirkyHost,
                   label: str) -> dict[str, str]:
    """Domains of this host, each with the word by which a deferral names its requirement."""
    sts, dane, routed = f"sts.{label}.{UNSIGNED}", f"{label}.{SIGNED}", f"{label}.routed.test"
    zones.put(host.name, "A", host.address)
    for domain in (f"{label}.{UNSIGNED}", sts, dane):
        zones.put(domain, "MX", f"1 {host.name}.")
    site = f"mta-sts.{sts}"
    web.sites[site] = Site(site, Certificate(site, PUBLIC_CA), policy(host.name))
    zones.put(site, "A", LOOPBACK)
    zones.put(f"_{site}", "TXT", '"v=STSv1; id=1"')
    rig.add_route(routed, f"smtp://{host.name}:{host.port}", tls="verify")
    return {routed: "certificate", sts: "MTA-STS", dane: "DANE"}


def test_requirements(rig: ShortcutRig) -> None:
    zones, web, cases = use_signed_root(rig), PolicyServer(), []
    rig.callback(web.listener.close)
    rig.relay.environment["POSTHOUSE_TEST_POLICY_PORT"] = str(web.port)
    rig.relay.settings["delivery"]["messages_per_connection"] = 1
    for version in VERSIONS:
        for is_good in (True, False):
            label = f"{'good' if is_good else 'bad'}{version.name[-1]}"
            host = rig.add_host(f"mx.{label}.{SIGNED}", PUBLIC_CA if is_good else PRIVATE_CA)
            host.tls_context.maximum_version = version
            zones.put(f"_{host.port}._tcp.{host.name}", "TLSA",
                      (host.certificate if is_good else UNRELATED).tlsa())
            cases.append((label, host, is_good, strict_domains(rig, zones, web, host, label)))
    rig.dns.resolver_port = zones.serve()
    rig.start()
    for label, host, is_good, domains in cases:
        rig.equal("unverified", handshakes(rig, host, 2, f"{label}.{UNSIGNED}"),
                  ["full", "resumed"])
        for domain, word in domains.items():
            with rig.case(domain):
                if is_good:
                    rig.equal("handshakes", handshakes(rig, host, 2, domain), ["full", "resumed"])
                else:
                    rig.ends(rig.submit(domain), "deferred", word)
                    rig.equal("transactions:", len(host.times("mail")), 2)


def test_questions(rig: ShortcutRig) -> None:
    zones, host = use_signed_root(rig), rig.add_host(f"mx.{SIGNED}")
    zones.put(UNSIGNED, "MX", f"1 {host.name}.")
    zones.put(host.name, "A", host.address)
    rig.dns.resolver_port = zones.serve()
    # The destination is forgotten with its connection, so each message needs a new plan.
    rig.relay.settings["delivery"]["messages_per_connection"] = 1
    rig.start()
    for _ in range(4):
        session = rig.delivered(host, rig.submit(UNSIGNED)).session
        wait_for("the end of the connection", lambda ours=session: ours.ended)
        if len(host.arrivals) == 1:
            first, rig.dns.queries = rig.dns.queries, []
    rig.check("a question for MTA-STS", (f"_mta-sts.{UNSIGNED}", "TXT") in first, first)
    rig.check("no validation behind an unsigned MX record", (SIGNED, "DNSKEY") not in first)
    rig.equal("later questions", [one for one in rig.dns.queries if "signed" in one[0]], [])


def test_stalls(rig: ShortcutRig) -> None:
    rig.start()
    for stage in ("connect", "mail", "dot"):
        with rig.case(f"at {stage}"):
            host = rig.add_host()
            rig.dns.put(neighbour := f"{stage}.test", "MX", f"1 {host.name}.")
            with withheld(host, stage) as sessions:
                first = rig.submit(host.name)
                wait_for("the stall", sessions.copy)
                for domain in (host.name, neighbour):
                    rig.delivered(host, rig.submit(domain))
                rig.equal("the end of the stalled connection:", sessions[0].ended, None)
            rig.delivered(host, first)


def test_hanging_resumption(rig: ShortcutRig) -> None:
    rig.relay.settings["delivery"]["messages_per_connection"] = 2
    host = rig.add_host(quirk=Quirk.HANGS_AT_TICKET)
    rig.start()
    rig.equal("handshakes at first", handshakes(rig, host, 2), ["full"])
    waiting = rig.submit(host.name)
    wait_for("the hanging handshake", lambda: "declined" in host.handshakes)
    rig.equal("handshakes beside it", handshakes(rig, host, 1), ["full"])
    rig.delivered(host, waiting)
    rig.equal("the end of the hanging connection:", host.sessions[1].ended, None)


def test_growth(rig: ShortcutRig) -> None:
    """A message that waits for the second host opens no spare connections to the first."""
    rig.relay.settings["delivery"]["recipients_per_transaction"] = 1
    # With a slow greeting, one connection takes several messages while another opens.
    first = rig.add_host(script=lambda stage, _: time.sleep(0.4) if stage == "connect" else None)
    second = rig.add_host()
    rig.dns.put(first.name, "MX", f"1 {first.name}.", f"2 {second.name}.")
    refused, *others = (rig.recipient(first.name) for _ in range(10))
    first.replies[refused] = "451 4.3.0 Try later"
    rig.start()
    with withheld(second, "connect") as sessions:
        rig.relay.send(refused)
        wait_for("the second host's turn", sessions.copy)
        rig.relay.send(*others)
        first.wait_for(others)
    rig.delivered(second, refused)
    rig.check("at most 5 connections", len(first.sessions) <= 5, len(first.sessions))


def test_crossed_hosts(rig: ShortcutRig) -> None:
    """Two recipients need different hosts after one transaction, and have only one connection."""
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    replies = iter([None, "451 4.3.0 Try later", "452 4.5.3 Too many recipients"])
    first = rig.add_host(script=lambda stage, _: next(replies, None) if stage == "rcpt" else None)
    second = rig.add_host()
    rig.dns.put(first.name, "MX", f"1 {first.name}.", f"2 {second.name}.")
    taken, deferred, surplus = (rig.recipient(first.name) for _ in range(3))
    second.replies[surplus] = "451 4.3.0 Try later"
    rig.start()
    rig.relay.send(taken, deferred, surplus)
    for host, to in ((first, taken), (first, surplus), (second, deferred)):
        rig.delivered(host, to)
    rig.equal("connections", (len(first.sessions), len(second.sessions)), (1, 1))


def test_slots(rig: ShortcutRig) -> None:
    """A backlog that has all of a node's connections lets another host have its turn."""
    rig.relay.settings["delivery"] |= {"connections_per_destination": 1,
                                       "messages_per_connection": 1}
    busy, other = rig.add_host(), rig.add_host()
    # Without a lookup, the message waits for a connection as soon as it is leased.
    rig.add_route("other.test", f"smtp://{other.address}:{other.port}")
    rig.start()
    # The node keeps the credit of its start, so it holds all leases.
    rig.relay.settings["delivery"]["connections"] = 1
    rig.relay.reload()
    with withheld(busy, "mail") as sessions:
        backlog = [rig.submit(busy.name) for _ in range(6)]
        wait_for("the first transaction", sessions.copy)
        urgent = rig.submit("other.test")
    turn = rig.delivered(other, urgent).session
    for to in backlog:
        rig.delivered(busy, to)
    rig.check("a turn before the backlog's end", turn.began < busy.sessions[-1].began)


def test_message_limits(rig: ShortcutRig) -> None:
    """A host takes one message on each connection."""
    rig.start()
    replies = {f"452 {status} No more messages in this session": "delivered"
               for status in ("4.0.0", "4.4.5", "4.5.3", "4.3.1")}
    for reply, result in (replies | {"452 4.3.1 Insufficient system storage": "deferred"}).items():
        with rig.case(reply):
            host = rig.add_host(script=lambda stage, session, reply=reply:
                                reply if stage == "mail" and session.messages else None)
            rig.delivered(host, rig.submit(host.name))
            rig.ends(rig.submit(host.name), result)


def test_clients(rig: ShortcutRig) -> None:
    """Handshakes run on other threads, also for clients that leave meanwhile."""
    pem = write_secret(rig.folder / "relay.pem", Certificate("relay.test").pem())
    port, host = rig.relay.add_listener(tls="starttls", certificate=pem, key=pem), rig.add_host()
    rig.start()

    def leave_and_send(number: int) -> str:
        context, hello = tls_context(VERSIONS[number % 2]), ssl.MemoryBIO()
        with contextlib.suppress(ssl.SSLWantReadError):
            context.wrap_bio(ssl.MemoryBIO(), hello).do_handshake()
        with contextlib.closing(Client(port)) as client:
            client.hello()
            client.say("STARTTLS").must_be(220)
            client.send(hello.read(100))
            client.send(hello.read())
        with Client(port) as client:
            client.start_tls(context)
            client.submit(MESSAGE, to := rig.recipient(host.name)).must_be(250)
        return to

    with ThreadPoolExecutor(8) as pool:
        for to in pool.map(leave_and_send, range(32)):
            rig.delivered(host, to)
