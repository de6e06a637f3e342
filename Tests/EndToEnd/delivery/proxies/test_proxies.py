"""Checks pools that send through SOCKS5 proxies, and the overflow of a warming pool."""

import collections
import datetime
import random
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import dns.reversename
import pytest

from delivery.pace.pace_rig import PaceRig, observe_until
from delivery.proxies.socks_servers import (
    HAS_DANTE, PASSWORD, USER, BrokenProxy, Dante, MicroSocks, Proxy, other_proxy)
from kit.certificates import Certificate
from kit.messages import DOMAIN, SENDER, message
from kit.next_host import TLS, NextHost, Session
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for, write_secret

FIRST, SECOND, THIRD = "127.0.0.21", "127.0.0.22", "127.0.0.23"


class ProxyRig(PaceRig):
    programs = {"microsocks": "microsocks"} | ({"danted": "dante-server"} if HAS_DANTE else {})

    def started(self, proxy: Proxy) -> Proxy:
        proxy.start()
        self.callback(proxy.close)
        return proxy

    def broken(self, address: str, code: int | None) -> BrokenProxy:
        proxy = BrokenProxy(address, code)
        self.callback(proxy.close)
        return proxy

    def pool(self, *proxies: Proxy | BrokenProxy, name: str = "default", **more: object) -> None:
        secret = write_secret(self.folder / "proxy-password", f"{PASSWORD}\n".encode())
        self.add("pool", name=name, proxies=[proxy.url for proxy in proxies],
                 addresses=[proxy.address for proxy in proxies], proxy_user=USER,
                 proxy_password_file=secret, **more)

    def is_named(self, proxy: Proxy | BrokenProxy, words: str = "") -> bool:
        return f"{proxy.url} {words}" in self.relay.notes("proxy_failing")

    def no_site_suffers(self) -> None:
        self.equal("suspensions:", [line for relay in self.running
                                    for line in relay.logged("destination suspended")], [])

    def finish(self) -> None:
        sources = {session.source for host in self.providers for session in host.sessions}
        self.equal("direct connections from", sources - {FIRST, SECOND, THIRD}, set())
        self.check("no password in the log", PASSWORD not in "".join(self.transcript()))


def sources(host: NextHost, recipients: list[str]) -> collections.Counter[str]:
    host.wait_for(recipients)
    return collections.Counter(host.mails[to].session.source for to in recipients)


def test_ways(rig: ProxyRig) -> None:
    """Mail, probes and reports take the proxies, with TLS and each address's own name."""
    rig.expect_mail(SENDER)
    rig.dns.put(dns.reversename.from_address(FIRST).to_text(True), "PTR", "out1.test.")
    rig.dns.put("out1.test", "A", FIRST)
    host = rig.provider("mx.any.test", "any.test", DOMAIN)
    host.certificate, host.tls = Certificate("mx.any.test"), TLS.WORKS
    rig.pool(rig.started(MicroSocks(FIRST)), rig.started(other_proxy(SECOND, rig.folder)))
    rig.relay.settings["relay"] = {"allow": ["127.0.0.1"], "domains": [DOMAIN]}
    rig.relay.settings["route"] = [
        {"domains": [DOMAIN], "via": f"smtp://{host.address}:{host.port}", "verify": "rcpt"}]
    rig.start()

    def has_seen_both() -> bool:
        host.wait_for(rig.send("any.test", 16))
        return {mail.session.source for mail in host.arrivals} == {FIRST, SECOND}

    wait_for("mail through each proxy", has_seen_both)
    rig.equal("the names", {(mail.session.source, mail.session.helo) for mail in host.arrivals},
              {(FIRST, "out1.test"), (SECOND, "relay.test")})
    rig.check("TLS", all(mail.session.is_encrypted for mail in host.arrivals))
    tried = rig.relay.command("check", "route", "any.test")
    rig.check("a trial through a proxy", "through socks5://" in tried, tried)
    with rig.case("a large message"):
        to, body = rig.recipient("any.test"), "\r\n".join(f"{n:70}" for n in range(20_000))
        rig.relay.send(to, body=body)
        rig.equal("the body", host.mail_for(to).body, f"{body}\r\n".encode())
    with rig.case("a report"):
        host.replies[to := rig.recipient("any.test")] = "550 5.1.1 No such user"
        rig.relay.send(to)
        wait_for("the report", lambda: rig.home.arrivals)
    with rig.case("a probe"), Client(rig.relay.port, "127.0.0.5") as stranger:
        host.replies[to := rig.recipient()] = "550 5.1.1 No such user"
        rig.begins(stranger.submit(message(), to), "RCPT: 550")


def test_outage(rig: ProxyRig) -> None:
    """Mail takes the proxies that work, else waits. The address outlives its nodes."""
    rig.cluster()
    host = rig.provider("mx.any.test", "any.test")
    first, second = rig.started(MicroSocks(FIRST)), rig.started(MicroSocks(SECOND))
    rig.pool(first, second)
    rig.start()
    host.wait_for(rig.send("any.test", 20))
    first.close()
    rig.equal("the sources", set(sources(host, rig.send("any.test", 60))), {SECOND})
    second.close()
    waiting = rig.send("any.test", 20)
    wait_for("the pool's warning", lambda: "pool default" in rig.relay.notes("pool_missing"))
    for relay in rig.relays:
        wait_for(f"the fault of {relay.name}", lambda relay=relay: (
            f"on {relay.name}, the proxy {first.url} cannot be used: Connection refused"
            in rig.relay.notes("proxy_failing")))
    tried = rig.relay.run("check", "route", "any.test")
    rig.check("a trial that names the proxy", tried.returncode
              and f"{second.url} cannot be used" in tried.stdout, tried.stdout + tried.stderr)
    rig.no_site_suffers()
    rig.relays[2].kill()
    first.start()
    rig.equal("the sources", set(sources(host, waiting)), {FIRST})
    wait_for("the warning's end", lambda: f"on a, the proxy {first.url}"
             not in rig.relay.notes("proxy_failing"))
    rig.no_reports()


def test_unusable(rig: ProxyRig) -> None:
    """One proxy hangs, and one refuses the password until a reload brings the right one."""
    host = rig.provider("mx.any.test", "any.test")
    strict, silent = rig.started(MicroSocks(FIRST)), rig.broken(SECOND, None)
    rig.pool(strict, silent)
    write_secret(rig.folder / "proxy-password", b"wrong")
    rig.start()
    waiting = rig.send("any.test", 5)
    checked = subprocess.run([rig.program, "check", "config", "--config", rig.relay.path],
                             capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    for proxy, why in (strict, "it refuses the user or the password"), (silent, "it does not"):
        text = f"{proxy.url} cannot be used: {why}"
        rig.check(f"a warning that {text}", text in checked.stderr, checked.stderr)
        wait_for(text, lambda text=text: text in rig.relay.notes("proxy_failing"))
    rig.equal("attempts:", rig.relay.logged("delivery attempt"), [])
    write_secret(rig.folder / "proxy-password", PASSWORD.encode())
    rig.relay.reload()
    rig.equal("the sources", set(sources(host, waiting)), {FIRST})
    wait_for("the warning's end", lambda: not rig.is_named(strict))
    rig.no_site_suffers()


def test_frozen(rig: ProxyRig) -> None:
    """A proxy hangs with open connections. Their mail does not wait for SMTP's five minutes."""
    first, second = rig.started(MicroSocks(FIRST)), rig.started(MicroSocks(SECOND))
    rig.callback(first.daemon.process.send_signal, signal.SIGCONT)
    has_frozen = threading.Event()

    def script(stage: str, session: Session) -> None:
        if stage == "mail" and session.source == FIRST and not has_frozen.is_set():
            first.daemon.freeze()
            has_frozen.set()

    host = rig.provider("mx.any.test", "any.test", script=script)
    rig.pool(first, second)
    rig.start()
    sent: list[str] = []
    wait_for("mail through the first proxy",
             lambda: sent.extend(rig.send("any.test", 16)) or has_frozen.is_set())
    rig.equal("the sources", set(sources(host, sent)), {SECOND})
    wait_for("the warning", lambda: rig.is_named(first, "cannot be used: it does not answer"))
    rig.no_site_suffers()


def test_dead_host(rig: ProxyRig) -> None:
    """A host that refuses through proxies that work is the one that fails."""
    host = rig.provider("mx.any.test", "any.test")
    rig.provider("mx.dead.test", "dead.test").close()
    rig.dns.put("backed.test", "MX", "10 mx.dead.test.", "20 mx.any.test.")
    proxy = rig.started(other_proxy(FIRST, rig.folder))
    rig.pool(proxy)
    rig.start()
    host.wait_for(rig.send("backed.test", 3))
    rig.send("dead.test")
    line = wait_for("the suspension", lambda: rig.relay.logged("destination suspended"))[0]
    rig.check("the proxy's report", f"through {proxy.url}: Connection refused" in line["reply"],
              line)
    rig.equal("warnings:", rig.relay.notes("proxy_failing"), "")


def test_closed_port(rig: ProxyRig) -> None:
    """A proxy that reaches no host is named, and mail takes the other one."""
    host = rig.provider("mx.any.test", "any.test")
    walled = rig.broken(FIRST, 5)
    rig.pool(walled, rig.started(MicroSocks(SECOND)))
    rig.start()

    def is_named() -> bool:
        rig.equal("the sources", set(sources(host, rig.send("any.test", 16))), {SECOND})
        return rig.is_named(walled, "reaches no host")

    wait_for("the warning", is_named)
    rig.no_site_suffers()
    rig.equal("deferrals:", rig.relay.logged("delivery attempt", '"result":"deferred"'), [])


@pytest.mark.skipif(not HAS_DANTE, reason="Debian 13 has no Dante")
def test_all_refused(rig: ProxyRig) -> None:
    """Pools whose only proxy reaches nothing do not stop the mail of another pool."""
    hosts = [rig.provider(f"mx.{name}", name) for name in ("one.test", "two.test")]
    walled = rig.broken(FIRST, 5)
    forbidding = rig.started(Dante(SECOND, rig.folder, allowed="127.0.2.0/24"))
    rig.pool(rig.started(MicroSocks(THIRD)))
    for name, proxy, client in ("walled", walled, "127.0.0.5"), ("rules", forbidding, "127.0.0.6"):
        rig.pool(proxy, name=name)
        rig.add("account", name=name, networks=[f"{client}/32"], pool=name)
    rig.start()
    to = rig.send("one.test", 1, "127.0.0.6")[0]
    reply = wait_for("the deferral", lambda: rig.relay.last_replies("deferred").get(to))
    rig.check("the proxy's answer", "rules do not allow it" in reply, reply)
    wait_for("the first warning", lambda: rig.is_named(forbidding, "reaches no host"))
    rig.no_site_suffers()
    rig.send("one.test", 1, "127.0.0.5")
    wait_for("the suspension", lambda: rig.relay.logged("destination suspended"))
    rig.send("two.test", 1, "127.0.0.5")
    wait_for("the second warning", lambda: rig.is_named(walled, "reaches no host"))
    wait_for("the suspension's end", lambda: not rig.relay.ask("why one.test")["suspended_until"])
    for host, domain in zip(hosts, ("one.test", "two.test"), strict=True):
        rig.equal("the sources", set(sources(host, rig.send(domain))), {THIRD})
    rig.equal("suspensions:", len(rig.relay.logged("destination suspended")), 1)


def test_final_dot(rig: ProxyRig) -> None:
    """The proxy dies after the dot: the host has the message, and the node cannot know."""
    proxy, has_died = rig.started(MicroSocks(FIRST)), threading.Event()

    def script(stage: str, _: Session) -> None:
        if stage == "dot" and not has_died.is_set():
            proxy.close()
            has_died.set()

    host = rig.provider("mx.any.test", "any.test", script=script)
    rig.pool(proxy)
    rig.start()
    to = rig.send("any.test")[0]
    rig.relay.wait_for_event(event="possible_duplicate")
    wait_for("the warning", lambda: rig.is_named(proxy, "cannot be used"))
    proxy.start()
    rig.wait_until_empty()
    rig.equal("copies:", host.copies[to], 2)
    rig.equal("possible duplicates:", rig.relay.get("/v1/cluster")["possible_duplicates"], 1)
    rig.no_site_suffers()


def test_overflow(rig: ProxyRig) -> None:
    """The excess of a warming pool leaves from another, by settings that the cluster keeps."""
    rig.cluster()
    host = rig.provider("mx.big.test", "big.test")
    proxy = rig.started(MicroSocks(FIRST))
    rig.start()
    today = datetime.datetime.now(datetime.UTC).date()
    (path := rig.folder / "cluster.toml").write_text(f"""
        [[provider]]
        name = "big"
        domains = ["big.test"]
        [[pool]]
        name = "default"
        proxies = ["{proxy.url}"]
        addresses = ["{FIRST}"]
        proxy_user = "{USER}"
        proxy_password = "{PASSWORD}"
        warm_up = {today}
        overflow = "warm"
        [[pool]]
        name = "warm"
        addresses = ["{SECOND}"]
        """)
    rig.relay.command("config", "apply", str(path), "--yes")
    for relay in rig.relays:
        relay.daemon.wait_for_line("the cluster's settings are applied")
    rig.check("a hidden password", PASSWORD not in rig.relay.command("config", "show"))
    counts = sources(host, rig.send("big.test", 250))
    # Three nodes may each have their connections busy when the allowance runs out.
    rig.check("the allowance first", 100 <= counts[FIRST] <= 160, counts)
    rig.equal("later mail from", set(sources(host, rig.send("big.test", 5))), {SECOND})
    rig.figures.append(f"{counts[FIRST]} from the new address, {counts[SECOND]} from the other")
    rig.no_reports()


@pytest.mark.long
def test_load(rig: ProxyRig) -> None:
    """Proxies and nodes end in turn. Nothing is lost, and each duplicate is counted."""
    rig.cluster()
    domains = [f"d{number}.test" for number in range(4)]
    hosts = [rig.provider(f"mx.{domain}", domain) for domain in domains]
    proxies = [rig.started(MicroSocks(FIRST)), rig.started(other_proxy(SECOND, rig.folder))]
    rig.pool(*proxies)
    rig.start()
    sent: list[str] = []
    with ThreadPoolExecutor(1) as sender:
        for turn in range(12):
            batch = sender.submit(rig.spread, domains, 100)
            observe_until(time.monotonic() + random.uniform(0.2, 1))
            proxies[turn % 2].close()
            sent += batch.result()
            proxies[turn % 2].start()
            if turn % 4 == 3:
                rig.relays[turn // 4].restart()
    rig.no_reports()
    rig.equal("lost:", [to for to in sent if not any(to in host.mails for host in hosts)], [])
    duplicates = sum(host.duplicates for host in hosts)
    counted = rig.leader().get("/v1/cluster")["possible_duplicates"]
    rig.check("no uncounted duplicate", duplicates <= counted, (duplicates, counted))
    rig.equal("suspensions:", [line for line in rig.transcript() if "suspended" in line], [])
    rig.figures.append(f"{len(sent)} deliveries, {duplicates} duplicated, {counted} counted")
