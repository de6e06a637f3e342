"""Tokens, removal, the replacement of all nodes, and the adoption of a hand-made authority."""

import contextlib
import json
import threading
import tomllib
from concurrent.futures import ThreadPoolExecutor

from kit.messages import DOMAIN, MESSAGE, SENDER
from kit.next_host import NextHost
from kit.node import form_cluster, start_all, toml
from kit.smtp_client import Client
from kit.system import LOOPBACK, Failure, run, wait_for
from operators.enrollment.machines import Machine, MachineRig

PAUSE_BETWEEN_MESSAGES_SECONDS = 0.1


def apply_route(rig: MachineRig, machine: Machine, host: NextHost) -> None:
    path = rig.folder / "cluster.toml"
    path.write_text(toml({"delivery": {"retry": ["1s"]}, "route": [
        {"domains": ["*"], "via": f"smtp://{LOOPBACK}:{host.port}", "tls": "none",
         "verify": "none"}]}))
    machine.do("config", "apply", str(path), "--yes")


def send_until(stop: threading.Event, rig: MachineRig) -> list[str]:
    """Through each running node in turn. Returns the recipients that were accepted."""
    accepted = []
    while not stop.is_set():
        for node in rig.running:
            recipient = rig.recipient()
            with contextlib.suppress(OSError, Failure), Client(node.port) as client:
                client.envelope([recipient]).must_be(250)
                # It may be queued even if the node stops before its 250.
                rig.expect_mail(recipient)
                if client.content(MESSAGE).code == 250:
                    accepted.append(recipient)
            stop.wait(PAUSE_BETWEEN_MESSAGES_SECONDS)
    return accepted


def test_replacement(rig: MachineRig) -> None:
    """Meanwhile w is away. It returns with an old seal key and an expired certificate."""
    a, b, c, d, e, f, w = rig.machines("abcdefw")
    a.found()
    apply_route(rig, a, rig.host)
    a.do("domain", "add", SENDER.partition("@")[2], "--verified", "--ed25519")
    token = a.token()
    b.do(*b.joining(a), content=token)
    rig.exits(b.local(*b.joining(a), content=token), 0, "needs no further DNS records")
    b.start()
    c.enter(a, b.token())
    a.reaches("healthy a:voter b:voter c:voter")
    w.enter(c, a.token())
    w.certificate()
    w.stop()
    w.age_certificates(a.pki, days_left=-30)
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(send_until, stop, rig)
        try:
            for old, new, maker, taker in ((a, d, b, c), (b, e, c, d), (c, f, d, e)):
                new.enter(taker, maker.token())
                new.do("cluster", "remove", old.name)
                old.stop()
                new.wait_for_vote()
        finally:
            stop.set()
    accepted = load.result()
    unsigned = [to for to in accepted if b"DKIM-Signature" not in rig.arrived(to).content]
    rig.equal("unsigned mail for", unsigned, [])
    rig.check("some load", len(accepted) >= 10, len(accepted))
    rig.figures.append(f"{len(accepted)} messages, none lost")
    f.do("seal", "rotate")
    w.start()
    f.reaches("healthy d:voter e:voter f:voter w:worker")
    with rig.case("a joined machine follows later settings"):
        written = [path.name for path in (f.folder / "posthouse.d").iterdir()]
        rig.equal("its files", written, ["cluster.toml"])
        other = rig.enter_context(contextlib.closing(NextHost()))
        apply_route(rig, d, other)
        for node in (d, e, f, w):
            node.send(f"{node.name}@{DOMAIN}")
            other.mail_for(f"{node.name}@{DOMAIN}")
    with rig.case("a wiped disk returns, although its seed was removed"):
        d.wipe()
        d.start()
        d.reaches("healthy d:voter e:voter f:voter w:worker")


def test_removal(rig: MachineRig) -> None:
    a, b, c, x = rig.machines("abcx")
    a.found()
    token = a.token()
    b.enter(a, token)
    a.do("cluster", "remove", "b")
    a.daemon.wait_for_line('"peer disconnected"')
    with rig.case("a removed machine does not return with an empty disk"):
        b.wipe()
        rig.is_refused(b)
        rig.equal("its files of the seal key", list(b.data.glob("seal*")), [])
    with rig.case("nor with the token that it has used"):
        b.wipe()
        (b.folder / "posthouse.d/cluster.toml").unlink()
        rig.exits(b.local(*b.joining(a), content=token), 77, "already used by b")
    with rig.case("a new token admits it"):
        b.enter(a)
        a.reaches("healthy a:voter b:worker")
    with rig.case("a certificate of the authority admits nobody"):
        run(rig.folder, rig.program, "ca", "issue", str(a.pki), "--node", "x")
        x.settings["cluster"] = {
            "name": "posthouse", "listen": x.peer, "seeds": [f"b@{b.peer}", f"a@{a.peer}"],
            "ca": f"{a.pki}/ca.pem", "certificate": f"{a.pki}/x.pem", "key": f"{a.pki}/x.key"}
        rig.is_refused(x)
    with rig.case("a machine that was replaced stays out"):
        b.kill()
        new_b, = rig.machines("b")
        new_b.do(*new_b.joining(a), "--replace", content=a.token())
        rig.is_refused(b)
        new_b.start()
        c.enter(new_b)
        a.reaches("healthy a:voter b:voter c:voter")
    with rig.case("join prints the machine's DNS records before its first start"):
        a.do("domain", "add", "shop.test", "--ed25519")
        d, = rig.machines("d")
        words = [*d.joining(a), "--hostname", "d.shop.test", "--public-address", "203.0.113.28"]
        token = a.token()
        # During an election there is no plan, and a repeated join prints it.
        plan = wait_for("the plan", lambda: d.do(*words, content=token) or None)
        for line in ("d.shop.test. A 203.0.113.28", "in-addr.arpa. PTR d.shop.test.", "(SPF)"):
            rig.check(line, line in plan, plan)


def test_join_finds_the_address_behind_nat(rig: MachineRig) -> None:
    a, b, c = rig.machines("abc")
    a.found()
    for name, number in (("b", 26), ("c", 27)):
        rig.dns.put(f"{name}.shop.test", "A", f"203.0.113.{number}")
    rig.dns.put("26.113.0.203.in-addr.arpa", "PTR", "b.shop.test.")
    for machine, expected in ((b, ["203.0.113.26"]), (c, None)):
        machine.settings["delivery"]["source"] = [LOOPBACK]
        words = [*machine.joining(a), "--hostname", f"{machine.name}.shop.test"]
        machine.do(*words, content=a.token())
        written = [tomllib.loads(path.read_text()).get("delivery", {}).get("public_address")
                   for path in (machine.folder / "posthouse.d").iterdir()]
        rig.equal(f"the address of {machine.name}", next(filter(None, written), None), expected)


def test_tokens(rig: MachineRig) -> None:
    a, b, c, d, e = rig.machines("abcde")
    a.do("init", "--listen", a.peer)
    early = [a.token(), a.token()]
    a.start()
    b.enter(a, early[0])
    with rig.case("a token from before the first start works at another node, and only once"):
        with ThreadPoolExecutor() as pool:
            ends = list(pool.map(lambda m, at: m.local(*m.joining(at), content=early[1]),
                                 (c, d), (a, b)))
        rig.equal("joins", sum(ended.returncode == 0 for ended in ends), 1)
        winner, loser = (c, d) if ends[0].returncode == 0 else (d, c)
        rig.exits(loser.local(*loser.joining(b), content=early[1]), 77, f"used by {winner.name}")
        audit = b.do("audit", "-o", "json")
        rig.check("the join in the audit", f'"{winner.name}"' in audit and "join token" in audit)
        rig.check("no secret there", early[1].split(".")[2] not in audit)
    with rig.case("revoking"):
        token = b.token()
        revoked = json.loads(a.do("token", "revoke", "-o", "json"))
        rig.equal("what is revoked", (revoked["tokens"], revoked["nodes"]), (1, [winner.name]))
        rig.exits(e.local(*e.joining(b), content=token), 77, "revoked", "token create")
        rig.is_refused(winner)
    with rig.case("only an admin makes tokens"):
        for role, status in (("operate", 77), ("admin", 0)):
            key = rig.folder / f"{role}.key"
            key.write_text(json.loads(
                a.do("key", "create", role, "--role", role, "-o", "json"))["token"])
            rig.exits(a.local("token", "create", "--token-file", str(key)), status)
    with rig.case("the node's files hold neither a token nor the authority's key"):
        secrets = [a.token().split(".")[2], (a.pki / "ca.key").read_text().splitlines()[1]]
        for machine in (a, b):
            machine.stop()
            found = [path.name for path in machine.data.rglob("*") if path.is_file()
                     and any(secret.encode() in path.read_bytes() for secret in secrets)]
            rig.equal("secrets in", found, [])


def test_a_hand_made_cluster_stores_its_authority(rig: MachineRig) -> None:
    a, b, c, d, e, f = rig.machines("abcdef")
    form_cluster([a, b, c, d], rig.folder, voters=3)
    a.settings["cluster"]["ca_key"] = str(rig.folder / "ca/ca.key")
    for machine in (a, b, c, d):
        machine.peer = machine.settings["cluster"]["listen"]
    start_all([a, b, c])
    with rig.case("a hand-made cluster takes certificates, and tokens where the key is"):
        d.start()
        d.stop()
        rig.exits(b.local("token", "create"), 78, "cluster.ca_key")
        token = a.token()
        rig.exits(e.local(*e.joining(b), content=token), 69, "cluster.ca_key", a.peer)
        e.do(*e.joining(a), content=token)
        rig.check("no renewal", not a.renewed.exists())
    rig.check("no token in a folder", not (a.data / "tokens").exists())
    a.settings["cluster"]["share_ca_key"] = True
    a.stop()
    a.start()
    a.wait_for_log("the cluster keeps the authority")
    with rig.case("those that were away, or had not started, stay members"):
        start_all([d, e])
        a.reaches("healthy a:voter b:voter c:voter d:worker e:worker")
    with rig.case("no machine depends on the key file any more"):
        c.do("cluster", "remove", "a")
        a.stop()
        f.enter(c, b.token())


def test_joining_node_gets_the_providers(rig: MachineRig) -> None:
    """They arrive under their stored names, which the node's own file must not have."""
    a, b = rig.machines("ab")
    a.settings["provider"] = [
        {"name": "yahoo", "on": [{"reply": "busy", "do": "slower", "scope": "provider"}]}]
    a.found()
    b.enter(a)
    rig.equal("the scope", b.do("config", "get", "provider[yahoo].on[1].scope"), "provider")
