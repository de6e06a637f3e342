"""The cluster knows its recipients, also while the mailbox server is slow or down."""

import collections
import resource
import tempfile
import threading
import time
from pathlib import Path

import pytest

from delivery.routes.servers import Mailboxes
from kit.clock import shifted_clock
from kit.messages import DOMAIN, STRANGER, message
from kit.milter_protocol import END, RCPT, reply
from kit.next_host import NextHost, Session
from kit.node import Node, toml
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import LOOPBACK, free_port, need, run, wait_for

ANN, BOB, NEW, NEMO = (f"{name}@{DOMAIN}" for name in ("annabel", "bob", "new", "nemo"))
OTHER = "other.test"
POSTMASTER = "postmaster@client.test"
UNKNOWN = "550 5.1.1 User unknown"
WARNING = "recipient_check_failing"


class RecipientRig(Rig):
    """The relay is the MX of DOMAIN and OTHER, whose mailboxes are on the host `inside`."""

    def prepare(self) -> None:
        self.mailboxes = {ANN, BOB, NEW}
        self.is_down = False
        # The host waits this long before it refuses a name, or until `hurry` is set.
        self.tarpit_seconds = 0
        self.hurry = threading.Event()
        self.callback(self.hurry.set)
        self.inside = NextHost(script=self.answer)
        self.callback(self.inside.close)
        self.route = {"domains": [DOMAIN, OTHER], "via": f"smtp://{LOOPBACK}:{self.inside.port}"}

    def configure(self, relay: Node) -> None:
        relay.settings["relay"]["domains"] = [DOMAIN, OTHER]
        relay.settings["route"].insert(0, self.route)

    def answer(self, stage: str, session: Session) -> str | None:
        if self.is_down:
            return "421 4.3.2 Shutting down"
        if stage != "rcpt" or session.recipient in self.mailboxes:
            return None
        if session.recipient.startswith("full@"):
            return "452 4.2.2 Over quota"
        self.hurry.wait(self.tarpit_seconds)
        return UNKNOWN


def offer(node: Node, to: str, source: str = STRANGER, *, sends: bool = False,
          sender: str = "jo@far.test") -> Reply:
    """Tries again while the node refuses all mail, as it does during an election."""
    def attempt() -> Reply | None:
        with Client(node.port, source) as client:
            said = client.envelope([to], sender)
            if sends and said.code == 250:
                said = client.content(message())
        return None if said.stage != "RCPT" and 400 <= said.code < 500 else said
    return wait_for(f"an answer for {to}", attempt)


def comes_to(code: int, node: Node, to: str) -> None:
    wait_for(f"{code} for {to} at {node.name}", lambda: offer(node, to).code == code)


def wait_for_checks(rig: Rig, node: Node) -> None:
    """While a server counts as down, a 250 does not show that the node has learnt an address."""
    comes_to(550, node, rig.recipient())


def log_index(node: Node) -> int:
    return max(one["applied"] or 0 for one in node.get("/v1/cluster")["nodes"])


@pytest.mark.root
def test_dovecot(rig: RecipientRig) -> None:
    """One node learns the addresses. Then Dovecot and that node die."""
    need({"dovecot": "dovecot-core", "/usr/lib/dovecot/lmtp": "dovecot-lmtpd"})
    folder = Path(rig.enter_context(tempfile.TemporaryDirectory(prefix="lmtp.")))
    folder.chmod(0o755)
    boxes = Mailboxes(folder / "dovecot", [ANN, BOB, NEW])
    rig.callback(boxes.stop)
    rig.route["via"] = f"lmtp:unix:{boxes.socket}"
    rig.expect_mail(ANN)
    rig.cluster()
    boxes.start()
    rig.start()
    first = rig.leader()
    b, c = (node for node in rig.relays if node is not first)
    wait_for_checks(rig, first)
    comes_to(250, first, ANN)
    comes_to(250, first, BOB)
    comes_to(550, first, NEMO)
    boxes.stop()
    # A node writes its answers in order, so the last one shows that all have arrived.
    comes_to(550, b, NEMO)
    comes_to(550, c, NEMO)
    backup = rig.folder / "backup"
    b.command("backup", "save", str(backup))
    first.kill()

    with rig.case("only hashes"):
        found = run(rig.folder, "sh", "-c", f"grep -rls annabel {first.data} {backup}; true")
        rig.equal("the files with the address", found.split(), [])
    for node in b, c:
        rig.accepted(offer(node, ANN, sends=True))
        rig.accepted(offer(node, f"Bob@{DOMAIN}"))
        rig.begins(offer(node, NEW), "RCPT: 450 4.4.3")
        comes_to(250, node, f"anybody@{OTHER}")
    wait_for("the warning", lambda: str(boxes.socket) in b.notes(WARNING))

    boxes.start()
    first.start()
    comes_to(250, b, NEW)
    for node in b, c:
        comes_to(550, node, f"nobody-at-{node.name}@{DOMAIN}")
    wait_for("the end of the warning", lambda: not b.notes(WARNING))
    # A retry misses mail whose failed attempt is not yet settled.
    wait_for("Ann's mail", lambda: b.ask("queue retry --all --yes") and len(boxes.mail(ANN)) >= 2
             and b.get("/v1/queue?limit=1").get("total") == 0)
    boxes.stop()
    with rig.case("an erasure"):
        b.ask(f"address erase {BOB} --yes")
        comes_to(450, c, BOB)
    with rig.case("a restore"):
        restored = rig.add_relay("d")
        restored.path.write_text(toml(restored.settings))
        run(rig.folder, rig.program, "backup", "restore", str(backup), "--config",
            str(restored.path), "--yes", "--force")
        restored.start()
        rig.equal("the answers", [offer(restored, to).code for to in (ANN, NEW)], [250, 450])


def guess_at_once(nodes: list[Node], count: int) -> list[Client]:
    """Each of the clients has sent RCPT, and has not read the reply. All are in one network."""
    def begin(number: int) -> Client | None:
        client = Client(nodes[number % len(nodes)].port, f"127.0.9.{1 + number % 250}")
        if client.envelope([]).code == 250:
            return client
        client.close()
        return None

    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    clients = [wait_for("a session", lambda n=n: begin(n)) for n in range(count)]
    for number, client in enumerate(clients):
        client.send_lines(f"RCPT TO:<guess{number}@{DOMAIN}>")
    return clients


def replies(clients: list[Client]) -> collections.Counter[int]:
    """A lost connection counts as 0."""
    codes: collections.Counter[int] = collections.Counter()
    for client in clients:
        try:
            codes[client.read().code] += 1
        except ConnectionError:
            codes[0] += 1
        client.close()
    return codes


def test_stuck_checks(rig: RecipientRig) -> None:
    """Mail to a known address arrives while all checks hang, even if its answer is old."""
    node = rig.relay
    rig.start()

    def has_stored() -> bool:
        rig.is_down = False
        wait_for_checks(rig, node)
        comes_to(250, node, ANN)
        comes_to(250, node, BOB)
        comes_to(550, node, NEMO)
        # Only a restart shows whether the answers have been written.
        time.sleep(1)
        rig.is_down = True
        node.restart()
        return offer(node, NEMO).code == 550

    wait_for("stored answers", has_stored)
    node.stop()
    node.environment |= shifted_clock(7200)
    rig.is_down = False
    rig.mailboxes.remove(BOB)
    node.start()
    comes_to(550, node, BOB)
    rig.tarpit_seconds = 1000
    clients = guess_at_once([node], 50)
    rig.accepted(offer(node, ANN, sends=True))
    rig.inside.wait_for([ANN])
    rig.equal("the replies", replies(clients), {450: 50})
    rig.hurry.set()
    comes_to(250, node, NEW)


@pytest.mark.long
@pytest.mark.parametrize("has_learnt", [False, True])
def test_tarpit(rig: RecipientRig, has_learnt: bool) -> None:
    """A thousand unknown names come at once, and the leader is killed."""
    rig.cluster()
    rig.start()
    leader = rig.leader()
    other = next(node for node in rig.relays if node is not leader)
    if has_learnt:
        comes_to(250, other, ANN)
    rig.tarpit_seconds = 5
    before = log_index(other)
    clients = guess_at_once(rig.relays, 1000)
    began = time.monotonic()
    if has_learnt:
        rig.accepted(offer(other, ANN, sends=True))
        rig.figures.append(f"known address: {rig.inside.mail_for(ANN).time - began:.2f} s")
    wait_for("the first refusal", lambda: rig.inside.refusals)
    leader.kill()
    codes = replies(clients)
    rig.check("no unknown recipient accepted", set(codes) <= {0, 450, 550}, codes)
    rig.figures.append(f"replies: {dict(codes)}; log entries: {log_index(other) - before}; "
                       f"connections: {rig.inside.peak}")
    rig.hurry.set()


@pytest.mark.long
def test_dictionary(rig: RecipientRig) -> None:
    """A fast server refuses many names, and accepts more tags than their allowance."""
    node = rig.relay
    rig.inside.keeps_records = False
    rig.start()
    comes_to(250, node, ANN)
    tagged = [f"bob+{number}@{DOMAIN}" for number in range(2100)]
    rig.mailboxes.update(tagged)
    names = [f"guess{number}@{DOMAIN}" for number in range(2000)] + tagged
    before, began = log_index(node), time.monotonic()
    for start in range(0, len(names), 100):
        with Client(node.port, STRANGER) as client:
            client.envelope([]).must_be(250)
            for to in names[start:start + 100]:
                client.say(f"RCPT TO:<{to}>").must_be(250 if "+" in to else 550)
    entries, seconds = log_index(node) - before, time.monotonic() - began
    rig.figures.append(f"{len(names)} names in {seconds:.0f} s: {entries} log entries")
    rig.check("at most two entries a second", entries <= 2 * seconds + 20, entries)
    rig.equal("the events", node.events(event="refused"), [])
    rig.is_down = True
    node.restart()
    rig.equal("the answers", [offer(node, to).code for to in (ANN, NEW)], [250, 450])


def test_route_keys(rig: RecipientRig) -> None:
    """The host of `via` accepts every name, as the front end of Exchange does."""
    node = rig.relay
    rig.route |= {"verify_via": rig.route["via"], "via": f"smtp://{LOOPBACK}:{rig.host.port}"}
    rig.start()
    comes_to(550, node, NEMO)
    comes_to(250, node, ANN)
    rig.accepted(offer(node, ANN, sends=True))
    rig.arrived(ANN)
    with rig.case("a server that minds case"):
        comes_to(550, node, f"ANNABEL@{DOMAIN}")
        rig.accepted(offer(node, ANN))
    rig.is_down = True
    with rig.case("other changes keep the answers"):
        rig.route |= {"expire": "30d", "verify": "rcpt"}
        node.reload()
        rig.equal("the answers", [offer(node, to).code for to in (ANN, NEW)], [250, 450])
        rig.accepted(offer(node, NEW, LOOPBACK))
    with rig.case("accept"):
        rig.route["unverified"] = "accept"
        node.reload()
        rig.equal("the answers", [offer(node, to).code for to in (NEW, NEMO)], [250, 550])
    with rig.case("another server"):
        rig.route |= {"unverified": "defer", "verify_via": f"smtp://{LOOPBACK}:{free_port()}"}
        node.reload()
        comes_to(250, node, NEMO)
        rig.host.replies[ANN] = UNKNOWN
        del rig.route["verify_via"]
        node.reload()
        comes_to(550, node, ANN)


def test_another_unicode_spelling(rig: RecipientRig) -> None:
    """Unicode takes the Kelvin sign for a K, but the server refuses a name that has it."""
    karl = f"Karl@{DOMAIN}"
    rig.mailboxes.add(karl)
    rig.start()

    def is_refused() -> bool:
        with Client(rig.relay.port, STRANGER) as client:
            client.hello()
            client.say("MAIL FROM:<jo@far.test> SMTPUTF8")
            return client.say(f"RCPT TO:<\N{KELVIN SIGN}arl@{DOMAIN}>").code in {550, 553}

    wait_for("the refusal", is_refused)
    said = offer(rig.relay, karl)
    rig.check("no rejection of the real name", said.code < 500, said)


@pytest.mark.parametrize("other", ["", "verify_via", "fallback"])
def test_asked_host_lacks_smtputf8(rig: RecipientRig, other: str) -> None:
    via = f"smtp://{LOOPBACK}:{rig.host.port}"
    rig.route |= {"": {}, "verify_via": {"verify_via": rig.route["via"], "via": via},
                  "fallback": {"fallback": [{"via": via}]}}[other]
    rig.start()
    wait_for_checks(rig, rig.relay)

    def code() -> int:
        with Client(rig.relay.port, STRANGER) as client:
            client.hello()
            client.say("MAIL FROM:<jo@far.test> SMTPUTF8")
            return client.say(f"RCPT TO:<jörg@{DOMAIN}>").code

    wait_for("the answer", lambda: code() == (250 if other else 553))


def test_known_without_a_check(rig: RecipientRig) -> None:
    node = rig.relay
    node.settings["access"] = [{"to": [f"*@{OTHER}", f"!bob@{OTHER}", f"!nemo@{OTHER}"],
                                "do": "refuse"}]
    rig.start()
    wait_for_checks(rig, node)
    comes_to(550, node, f"nemo@{OTHER}")
    comes_to(452, node, f"full@{DOMAIN}")
    rig.accepted(offer(node, ANN, LOOPBACK, sends=True))
    rig.inside.wait_for([ANN])
    rig.wait_until_empty()
    rig.is_down = True
    for to in NEW, f"new+x@{DOMAIN}":
        comes_to(450, node, to)
    for to in ANN, f"annabel+x@{DOMAIN}", f"bob@{OTHER}", f"Bob+x@{OTHER}":
        comes_to(250, node, to)


def test_reply_about_a_target(rig: RecipientRig) -> None:
    """The server's text could name the target of the alias."""
    rig.relay.settings["alias"] = [{"match": f"info@{DOMAIN}", "to": [NEMO]}]
    rig.start()
    comes_to(550, rig.relay, NEMO)
    rig.begins(offer(rig.relay, f"info@{DOMAIN}"), "RCPT: 550 5.1.1 The mailbox server does not")


def test_warning_of_unchecked_domain(rig: RecipientRig) -> None:
    node = rig.relay
    for via in "", "mx", f"mx://{DOMAIN}":
        node.settings["route"] = [{"domains": [DOMAIN], "via": via}] if via else []
        node.path.write_text(toml(node.settings))
        said = run(rig.folder, "sh", "-c", f"{rig.program} check config --config {node.path} 2>&1")
        rig.equal("the warning", f"no route names a host for {DOMAIN}" in said, "/" not in via)


def test_postmaster(rig: RecipientRig) -> None:
    node, own = rig.relay, f"postmaster@{OTHER}"
    rig.mailboxes.add(own)
    domains = ["closed.test", "listed.test", "unasked.test", "down.test"]
    node.settings["relay"]["domains"] += domains
    node.settings["route"][:0] = [
        {"domains": ["closed.test"], "via": "refuse"},
        {"domains": ["unasked.test"], "via": rig.route["via"], "verify": "none"},
        {"domains": ["down.test"], "via": f"smtp://{LOOPBACK}:{free_port()}"}]
    node.settings["access"] = [{"to": ["*@listed.test"], "do": "refuse"},
                               {"clients": ["127.0.0.3"], "do": "refuse"}]
    rig.start()
    rig.expect_mail(POSTMASTER)
    for count, domain in enumerate([DOMAIN, *domains], 1):
        rig.accepted(offer(node, f"PostMaster@{domain}", sends=True))
        wait_for(f"the mail of {domain}", lambda n=count: rig.host.copies[POSTMASTER] >= n)
    rig.accepted(offer(node, own, sends=True))
    rig.inside.wait_for([own])
    rig.begins(offer(node, "postmaster@far.test"), "RCPT: 5")
    rig.begins(offer(node, own, "127.0.0.3"), "RCPT: 5")


def test_refusals_are_traced(rig: RecipientRig) -> None:
    node, milter = rig.relay, rig.milter("spam")
    rig.add_filter(milter)
    node.settings["access"] = [{"from": ["blocked@far.test"], "do": "refuse", "reply": "Blocked"}]
    rig.start()
    comes_to(250, node, ANN)
    comes_to(550, node, NEMO)
    for to in f"guess@{DOMAIN}", "outside@far.test", ANN:
        offer(node, to, sender="blocked@far.test").must_be(550)
    milter.script = {RCPT: reply("450 4.2.0 Greylisted")}
    offer(node, ANN).must_be(450)
    milter.script = {END: reply("554 5.7.1 Spam")}
    offer(node, ANN, sends=True).must_be(554)
    events = wait_for("three refusals", lambda: (
        len(found := node.events(event="refused")) >= 3 and found))
    rig.equal("the events", [(one["to"], one["incoming"]) for one in events], [(ANN, True)] * 3)
    trace = node.command("trace", ANN)
    for words in "Blocked", "Greylisted", "Spam":
        rig.check(f"{words} in the trace", words in trace, trace)
