"""The verdict on mail flow: outages of any cause are red, and ordinary trouble is not."""

import contextlib
import json
import os
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from kit.http_client import request
from kit.messages import MESSAGE
from kit.milter_protocol import END, REJECT
from kit.name_server import Fault
from kit.next_host import NextHost, Script
from kit.node import Node
from kit.rig import Rig
from kit.sickness import port_of
from kit.smtp_client import Client
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port, run, wait_for

pytestmark = pytest.mark.slow


class FlowRig(Rig):
    """Outages take half a minute to show, so each has a node of its own, and they run together."""

    leaves_mail_queued = True

    def with_host(self, name: str, script: Script) -> Node:
        host = self.enter_context(contextlib.closing(NextHost(script=script)))
        node = self.add_relay(name)
        node.settings["route"][0]["via"] = f"smtp://{LOOPBACK}:{host.port}"
        return node

    def address(self, domain: str = "far.test") -> str:
        self.expect_mail(to := self.recipient(domain))
        return to

    def offer(self, port: int, source: str = LOOPBACK) -> int:
        """A node that is not ready may hang up, which counts as 421."""
        with (contextlib.suppress(ConnectionError),
              contextlib.closing(Client(port, source)) as client):
            return client.submit(MESSAGE, self.address()).code
        return 421

    def domain(self, name: str, address: str = LOOPBACK) -> str:
        self.dns.put(name, "A", address)
        return name

    def stopped(self, node: Node, label: str, words: str) -> None:
        with self.case(node.name):
            wait_for(label, lambda: node.notes(label) and flow(node) == "stopped")
            # The outage may begin before its last message is late.
            wait_for(words, lambda: words in node.get("/v1/problems")["flow"]["sentence"])
            node.wait_for_metric('mail_flow{state="stopped"}', 1)
            self.check("its line, with code 0", "mail stopped" in node.command("cluster", "health"))


def flow(node: Node) -> str:
    return node.get("/v1/cluster")["flow"]["state"]


def by_mx(node: Node, port: int) -> None:
    del node.settings["route"]
    node.settings["delivery"]["port"] = port


def test_nothing_leaves(rig: FlowRig) -> None:
    ended = threading.Event()
    by_mx(rig.relay, free_port())
    hanging = rig.with_host("hanging", lambda *_: (ended.wait(), "421 Bye")[1])
    deferring = rig.with_host("deferring", lambda stage, _: (
        "451 4.7.1 Greylisted" if stage == "rcpt" and not ended.is_set() else None))
    bouncing = rig.add_relay("bouncing")
    by_mx(bouncing, rig.host.port)
    rig.host.script = lambda stage, session: (
        "550 5.7.23 SPF validation failed"
        if stage == "rcpt" and "@firm" in session.recipient else None)
    holding = rig.add_relay("holding")
    rig.callback(ended.set)
    rig.start()
    holding.command("queue", "hold", "--all", "--for", "1h", "--yes")
    sender = rig.address(rig.domain("far.test"))
    for node in rig.relays:
        for number in range(6):
            node.send(rig.address(rig.domain(f"firm{number}.test")), sender=sender)
    rig.stopped(rig.relay, "mail_stuck", "refused")
    rig.stopped(hanging, "mail_stuck", "6 of 6")
    rig.stopped(deferring, "mail_stuck", "451 4.7.1 Greylisted")
    rig.stopped(bouncing, "mail_failing", "550 5.7.23 SPF")
    rig.stopped(holding, "mail_held", "is held")
    page = holding.command("cluster", "status")
    rig.check("one verdict", "MAIL STOPPED" in page and "HEALTHY" not in page, page)
    doctor = holding.run("doctor", "-o", "json")
    rig.check("an error of doctor", doctor.returncode == 10 and any(
        one["level"] == "error" and "mail is stopped" in one["text"]
        for one in json.loads(doctor.stdout)["checks"]), doctor)
    holding.restart()
    rig.stopped(holding, "mail_held", "is held")
    ended.set()
    deferring.retry()
    wait_for("the end of the outage", lambda: flow(deferring) == "flowing")


def test_quiet_relays(rig: FlowRig) -> None:
    """Each relay gets very little mail. The harmless mail is sent first, so it is judged first."""
    closed, harmless, filtered = rig.relay, rig.add_relay("harmless"), rig.add_relay("filtered")
    provider, port = NextHost(), rig.host.port
    by_mx(closed, provider.port)
    by_mx(harmless, port)
    filtered.filters.append({"name": "dead", "address": rig.milter("dead", listens=False).address})
    replies = {"full": "452 4.2.2 Mailbox full", "grey": "451 4.7.1 Greylisted"}
    rig.host.script = lambda stage, session: (
        replies.get(session.recipient[:4]) if stage == "rcpt" else None)
    with contextlib.closing(provider):
        rig.start()
        for node in (closed, harmless):
            node.send(rig.address(rig.domain("far.test")))
            wait_for("the first delivery", lambda: flow(node) == "flowing")  # noqa: B023
    rig.equal("connections of an idle relay", len(rig.host.times("connect")), 1)
    for _ in range(5):
        harmless.send("full@far.test")
    harmless.send(*(f"grey{number}@far.test" for number in range(5)))
    harmless.send(rig.recipient(rig.domain("dead.test", "127.0.0.99")))
    closed.send(stuck := rig.recipient(rig.domain("other.test")))
    rig.offer(filtered.port)
    rig.stopped(filtered, "mail_refused", "filter dead")
    rig.stopped(closed, "mail_stuck", "have accepted mail before fail too")
    rig.check("no outage", flow(harmless) in ("flowing", "idle"), harmless.notes("mail_stuck"))
    # The message waits for its retry, or has just been delivered. Either way the outage is over.
    with contextlib.closing(NextHost(port=provider.port)):
        rig.expect_mail(stuck)
        wait_for("the end of the outage", lambda: flow(closed) in ("flowing", "idle"))


def test_only_cached_names_resolve(rig: FlowRig) -> None:
    by_mx(node := rig.relay, rig.host.port)
    rig.start()
    rig.domain("far.test")

    def mix() -> str:
        names = [f"firm{next(rig.numbers)}.test" for _ in range(3)]
        rig.dns.faults |= {(name, "MX"): Fault.SERVFAIL for name in names}
        node.send(*map(rig.address, names + 5 * ["far.test"]))
        return node.notes("mail_stuck")

    wait_for("the outage", lambda: "SERVFAIL" in mix() and flow(node) == "impaired")


def test_shut_out_by_a_restart(rig: FlowRig) -> None:
    stopped, killed = rig.relay, rig.add_relay("killed")
    rig.start()
    for node in rig.relays:
        node.send(rig.address())
        node.settings["relay"]["allow"] = ["127.0.9.0/24"]
    stopped.stop()
    file = killed.data / "clients"
    wait_for("the saved clients", lambda: file.exists() and file.stat().st_size)
    killed.kill()
    rig.start()
    for node in 5 * rig.relays:
        rig.equal("the replies", (rig.offer(node.port), rig.offer(node.port, "127.0.0.66")),
                  (550, 550))
    for node in rig.relays:
        rig.stopped(node, "mail_refused", f"{LOOPBACK} (smtp) was refused")


class LossyRig(FlowRig):
    programs = {"iptables": "iptables"}
    needs_own_network = True


def test_large_packets_of_clients_are_lost(rig: LossyRig) -> None:
    http, smtp = rig.relay, rig.add_relay("smtp")
    port = port_of(http.add_api(client_timeout="10s"))
    rig.start()
    rig.equal("at first", rig.customer().request("/v1/messages", {
        "from": "app@shop.test", "to": [rig.address()], "text": "Hi."}).status, 202)
    rule = f"INPUT -p tcp -m multiport --dports {port},{smtp.port} -m length --length 1400: -j DROP"
    run(rig.folder, "iptables", "-w", "-A", *rule.split())
    rig.callback(run, rig.folder, "iptables", "-w", "-D", *rule.split())
    for _ in range(10):
        with contextlib.closing(Client(smtp.port)) as client:
            client.envelope([rig.recipient()]).must_be(250)
            client.say("DATA").must_be(354)
            client.send(2000 * b"x")
        with socket.create_connection((LOOPBACK, port)) as connection:
            connection.sendall(2000 * b"x")
    for node in rig.relays:
        rig.stopped(node, "mail_refused", "MTU")


def test_nothing_enters(rig: FlowRig) -> None:
    login, tls, http, ses, local = map(rig.add_relay, ("login", "tls", "http", "ses", "local"))
    ports = {node: node.add_submission() for node in (login, tls)}
    (folder := rig.folder / "drop").mkdir()
    folder.chmod(0o3777)
    local.settings["relay"]["drop_folder"] = str(folder)
    local.settings["access"] = [{"ways_in": ["sendmail"], "to": ["*@far.test"], "do": "refuse"}]
    for node in (http, ses):
        node.add_api()
    rig.start()
    shut_out, apps = rig.relay, {}
    for rig.relay in (http, ses):
        apps[rig.relay] = rig.customer()

    def by_http(node: Node) -> int:
        return apps[node].request("/v1/messages", {
            "from": "app@shop.test", "to": [rig.address()], "text": "Hi."}).status

    def badly_signed() -> None:
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        request(ses.api, "/v2/email/outbound-emails", {}, {"X-Amz-Date": now, "Authorization": (
            f"AWS4-HMAC-SHA256 Credential={apps[ses].id}/{now[:8]}/eu-west-1/ses/aws4_request, "
            f"SignedHeaders=host;x-amz-date, Signature={'0' * 64}")})

    def session(node: Node, steps: Callable[[Client], object]) -> None:
        with contextlib.closing(Client(ports[node], "127.0.0.7")) as client:
            steps(client)

    for node in ports:
        session(node, lambda client: (client.sign_in(), rig.deliver(client)))
    rig.equal("at first", (rig.offer(shut_out.port), by_http(http), by_http(ses)), (250, 202, 202))
    shut_out.settings["relay"]["allow"] = ["127.0.9.0/24"]
    shut_out.reload()
    http.command("key", "revoke", apps[http].id)
    for _ in range(5):
        rig.offer(shut_out.port)
        by_http(http)
        badly_signed()
        with pytest.raises(Failure):
            session(login, lambda client: client.sign_in(password="outdated"))
        distrustful = ssl.create_default_context()
        distrustful.check_hostname = False
        with pytest.raises(ssl.SSLError):
            session(tls, lambda client: client.start_tls(distrustful))  # noqa: B023
        subprocess.run([rig.program, "sendmail", "-f", rig.address("near.test"), "jo@far.test"],
                       input=MESSAGE, check=True, timeout=PATIENCE_SECONDS,
                       env=os.environ | {"POSTHOUSE_DROP_FOLDER": str(folder)})
    for node, words in ((shut_out, "550 5.7.1"), (login, "535"), (tls, "TLS failed"),
                        (http, "HTTP 401"), (ses, "HTTP 40"), (local, "(sendmail)")):
        rig.stopped(node, "mail_refused", words)
    rig.check("the account", "account shop" in http.notes("account_refused"))
    session(login, lambda client: (client.sign_in(), rig.deliver(client)))
    wait_for("the end of the outage", lambda: flow(login) == "flowing")


def test_no_reply_says_no(rig: FlowRig) -> None:
    """The clients just wait, or leave."""
    ended, milter = threading.Event(), rig.milter("hanging")
    milter.script[END] = lambda _: (ended.wait(PATIENCE_SECONDS), REJECT)[1]
    filtered = rig.behind(milter)
    userless = rig.add_relay("userless")
    port = userless.add_submission()
    rig.start()
    with contextlib.closing(Client(port, "127.0.0.7")) as client:
        client.sign_in()
        rig.deliver(client)
    del userless.settings["relay"]["users"], userless.settings["listener"][-1]["mode"]
    userless.reload()
    with ThreadPoolExecutor(5) as pool:
        for _ in range(5):
            pool.submit(rig.offer, filtered)
            with contextlib.closing(Client(port, "127.0.0.7")) as client:
                client.hello()
        rig.stopped(rig.relay, "mail_refused", "no answer")
        ended.set()
    rig.stopped(userless, "mail_refused", "AUTH is not offered")


def test_ordinary_trouble(rig: FlowRig) -> None:
    """It runs until one customer's bounces are named, so all other mail has been judged too."""
    node = rig.relay
    by_mx(node, rig.host.port)
    node.add_api()
    node.settings["provider"] = [{"name": "slow", "domains": ["slow.test"], "rate": "1/m"}]
    replies = {"grey.test": "450 4.2.0 Greylisted", "gone.test": "550 5.1.1 No such user"}
    rig.host.script = lambda stage, session: (
        replies.get(session.recipient.split("@")[1].lstrip("012")) if stage == "rcpt" else None)
    rig.start()
    app = rig.customer()
    rig.expect_mail("app@shop.test", "postmaster@client.test")

    def mix() -> str:
        # The status samples eight recipients a second. More would leave its verdict to chance.
        time.sleep(1)
        node.send(*(rig.address(rig.domain(name)) for name in (
            "far.test", "far.test", "slow.test", "slow.test",
            "0grey.test", "1grey.test", "2grey.test")))
        node.send(rig.address(rig.domain(f"dead{next(rig.numbers)}.test", "127.0.0.99")))
        rig.equal("a stranger", rig.offer(node.port, "127.0.0.66"), 550)
        rig.equal("a probe", request(node.api, "/v1/messages", {}).status, 401)
        found = node.get("/v1/cluster")["flow"]
        rig.check("no outage", found["state"] in ("flowing", "idle"), found)
        return node.notes("account_failing")

    mix()
    app.request("/v1/messages", {"from": "app@shop.test", "text": "Hi.", "to": [
        rig.recipient(rig.domain(f"{number % 3}gone.test")) for number in range(30)]})
    rig.check("the reply", "No such user" in wait_for("the account's problem", mix))
    rig.equal("named clients", node.notes("client_refused"), "")
    node.wait_for_metric('account_problem{account="shop",kind="account_failing"}', 1)


def test_one_clients_sessions_do_not_make_a_node_sick(rig: FlowRig) -> None:
    rig.cluster()
    a, b, _ = rig.relays
    b.settings["relay"]["max_sessions_per_address"] = 2
    rig.start()

    def is_named() -> str:
        rig.offer(a.port)
        with socket.create_connection((LOOPBACK, b.port), PATIENCE_SECONDS) as third:
            rig.equal("the greeting", third.recv(3), b"421")
        reasons = [one["label"] for one in b.get("/v1/cluster")["reasons"]]
        assert "node_refusing" not in reasons
        return b.notes("client_refused") + b.notes("mail_refused")

    with Client(b.port) as first, Client(b.port):
        wait_for("its message", lambda: first.submit(MESSAGE, rig.address()).code == 250)
        wait_for("the client to be named", is_named)


def test_all_nodes_agree(rig: FlowRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    rig.add_filter(rig.milter("dead", listens=False), c.port)
    rig.start()

    def is_named() -> bool:
        rig.offer(a.port)
        rig.offer(c.port)
        series = 'posthouse_node_symptom{kind="node_refusing",member="c"}'
        return all(series in node.metrics() for node in rig.relays)

    wait_for("every node to name c", is_named)
    wait_for("the exit code 10", lambda: is_named() and b.run("cluster", "health").returncode == 10)
    rig.check("its symptom", "node_refusing" in b.get("/v1/cluster")["nodes"][2]["symptoms"])
    c.filters.clear()
    c.submit()
    wait_for("c to accept", lambda: rig.offer(c.port) == 250)
    rig.wait_until_empty()
    rig.host.close()
    rig.host.script = lambda *_: "421 4.3.0 Down"
    a.send(*(rig.address() for _ in range(60)))
    wait_for("the verdict", lambda: all(flow(node) == "stopped" for node in rig.relays))
    b.stop()
    b.start()
    wait_for("the same after a restart", lambda: b.notes("mail_stuck") == a.notes("mail_stuck"))


def test_one_node_shuts_mail_out(rig: FlowRig) -> None:
    """c refuses for good what a accepts, and b has lost its drop folder."""
    rig.cluster()
    a, b, c = rig.relays
    (folder := rig.folder / "drop").mkdir()
    folder.chmod(0o3777)
    b.settings["relay"]["drop_folder"] = str(folder)
    for node in rig.relays:
        node.settings["access"] = [
            {"to": ["*@far.test"], "listeners": [f"{LOOPBACK}:{c.port}"], "do": "refuse"}]
    rig.start()
    moved = folder.rename(rig.folder / "moved")

    def is_named() -> bool:
        rig.offer(a.port)
        rig.offer(c.port)
        return "c refuses clients" in b.notes("node_failing") and flow(b) == "impaired"

    wait_for("c to be named", is_named)
    rig.check("no fault", "node_refusing" not in c.get("/v1/cluster")["nodes"][2]["symptoms"])
    wait_for("b to be named", lambda: "b does not pick up" in a.notes("drop_stuck"))
    moved.rename(folder)
    del c.settings["access"]
    c.submit()
    wait_for("c to accept", lambda: rig.offer(c.port) == 250)
    wait_for("the end of both", lambda: flow(a) == "flowing"
             and not a.notes("node_failing") + a.notes("drop_stuck"))


def test_full_disk(rig: FlowRig) -> None:
    if os.geteuid() != 0:
        pytest.skip("mounting a small disk needs root")
    node = rig.relay
    node.data.mkdir()
    node.launcher = ["unshare", "--mount", "sh", "-c",
                     'mount -t tmpfs -o size=4g,mode=700 small "$0" && exec "$@"', str(node.data)]
    rig.start()
    rig.deliver(node.port)
    pid = node.daemon.process.pid
    disk = os.statvfs(f"/proc/{pid}/root{node.data}")
    size = (disk.f_blocks - disk.f_bfree) * disk.f_frsize + (256 << 20)
    subprocess.run(["nsenter", "-m", "-t", str(pid), "mount", "-o", f"remount,size={size}",
                    str(node.data)], check=True)
    with open(f"/proc/{pid}/root{node.data}/filler", "wb") as file:
        disk = os.fstatvfs(file.fileno())
        os.posix_fallocate(file.fileno(), 0, disk.f_bavail * disk.f_frsize - (12 << 20))
    wait_for("the verdict", lambda: flow(node) == "stopped")
    rig.check("the reply", "452" in node.get("/v1/problems")["flow"]["sentence"])
