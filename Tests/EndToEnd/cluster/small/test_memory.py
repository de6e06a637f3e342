"""The queue stays within the memory of the smallest node."""

import contextlib
import re
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kit.application import Application
from kit.http_client import Answer
from kit.messages import MESSAGE, SENDER
from kit.next_host import Session
from kit.node import Node, form_cluster, start_all
from kit.rig import Rig
from kit.smtp_client import Client, Reply
from kit.system import wait_for

USED = "queue_memory_used_ratio"
LONG_ORCPT = f" ORCPT=rfc822;{'x' * 380}@example.org"
BUSY = ("The user whom you are trying to reach gets mail at a rate that prevents more from being "
        "delivered. Please send your message again later, and see https://help.example/rate")


def memory_bytes(node: Node) -> int:
    """What the kernel cannot take back."""
    with contextlib.suppress(OSError, TypeError):
        status = Path(f"/proc/{node.daemon.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) << 10
    return 0


class MemoryRig(Rig):
    """Its next host defers each recipient with a reply of its own. Notes each node's peak."""

    leaves_mail_queued = True

    def prepare(self) -> None:
        self.host.keeps_records, self.host.script = False, self.defer
        self.host.extensions = ("8BITMIME", "PIPELINING")
        # Long parameters and replies fill the memory with less work.
        self.parameters, self.busy = "", BUSY
        self.peaks: dict[str, int] = {}
        self.ended = threading.Event()
        self.callback(self.ended.set)
        threading.Thread(target=self.watch, daemon=True).start()

    def configure(self, relay: Node) -> None:
        relay.settings["delivery"]["retry"] = ["1h"]

    def defer(self, stage: str, session: Session) -> str | None:
        if stage == "rcpt" and session.recipient != SENDER:
            return f"450 4.2.1 <{session.recipient}> {self.busy} 1{secrets.token_hex(12)}"
        return None

    def watch(self) -> None:
        while not self.ended.wait(0.02):
            for node in self.running:
                self.peaks[node.name] = max(self.peaks.get(node.name, 0), memory_bytes(node))

    def check_peaks(self, step: str, mebibytes: int) -> None:
        peaks, self.peaks = {name: peak >> 20 for name, peak in self.peaks.copy().items()}, {}
        self.figures.append(f"{step}: peaks {peaks} of {mebibytes} MiB")
        self.check(f"{step} within {mebibytes} MiB", max(peaks.values()) < mebibytes, peaks)

    def send_list(self, node: Node, length: int = 1000, name: str = "first.last") -> Reply:
        """Tries again during an election, which a busy machine may cause."""
        def answer() -> Reply | None:
            with contextlib.suppress(ConnectionError):
                if (reply := self.offer_list(node, length, name)).code not in (421, 451):
                    return reply
            return None
        return wait_for("a list to be taken or refused", answer)

    def offer_list(self, node: Node, length: int, name: str) -> Reply:
        number = next(self.numbers)
        lines = [
            f"RCPT TO:<{name}.{number}.{n}@students.school{n % 300}.example.org>{self.parameters}"
            for n in range(length)]
        with Client(node.port) as client:
            client.hello()
            if (reply := client.say(f"MAIL FROM:<{SENDER}>")).code != 250:
                return reply
            client.send("".join(f"{line}\r\n" for line in lines).encode())
            refusals = [reply for _ in lines if (reply := client.read("RCPT")).code != 250]
            return refusals[0] if refusals else client.content(MESSAGE)

    def fill(self, node: Node, length: int = 1000) -> int:
        """The number of lists that are taken before the queue is full."""
        for taken in range(1_000_000 // length):
            if (reply := self.send_list(node, length)).code != 250:
                self.check("a full queue", "452 4.3.1 The queue is full" in str(reply), reply)
                return taken
        pytest.fail("the queue has no limit")

    def wait_until_deferred(self) -> None:
        def waiting() -> int:
            queue = self.relay.get("/v1/cluster")["queue"]
            return queue["due"] + queue["leased"]
        while left := waiting():
            wait_for("more deferrals", lambda: waiting() < left)


def said(node: Node, label: str) -> str:
    status = node.get("/v1/cluster")
    return " ".join(f"{one['sentence']}: {one['remedy']}"
                    for one in status["reasons"] + status["notes"] if one["label"] == label)


def test_the_smallest_member_decides(rig: MemoryRig) -> None:
    a, b, small, new = rig.relay, *map(rig.add_relay, "bcd")
    form_cluster(rig.relays, rig.folder, voters=3)
    for node in rig.relays:
        node.settings["delivery"]["enabled"] = False
        node.settings["suppression"] = {"enabled": True}
    small.settings["node"]["memory"], new.settings["node"]["memory"] = "86MiB", "80MiB"
    rig.parameters = LONG_ORCPT
    start_all([a, b, small])
    small.wait_for_metric("memory_limit_bytes", 86 << 20)
    rig.accepted(rig.send_list(a, 100))
    wait_for("the limit of c", lambda: min(a.metric(USED), b.metric(USED)) > 0.015)
    with rig.case("it counts while it is down, for every way in"), Client(a.port) as begun:
        small.stop()
        rig.accepted(begun.envelope([rig.recipient()]))
        begun.say("DATA").must_be(354)
        rig.check("room for some lists", 30 < rig.fill(a, 100) < 70)
        rig.equal("a message that had begun", begun.say("Subject: late\r\n\r\n.").code, 452)
        wait_for("the gauge", lambda: b.metric(USED) >= 1)
        rig.check("HTTP refused", "queue is full" in b.inject(rig.recipient()).text)
        rig.equal("readiness", b.request("/readyz").status, 200)
        text = wait_for("the reason", lambda: said(b, "memory_full"))
        rig.check("node and remedy", "of c (86 MiB)" in text and "node.memory" in text, text)
        rows = "".join(f"gone{n}@example.org\n" for n in range(500))
        error = b.run("suppress", "import", "-", content=rows).stderr
        rig.check("the import refused", "memory of c" in error, error)
    with rig.case("a smaller node waits outside"):
        new.launch()
        new.daemon.wait_for_line("too little memory to join")
        wait_for("the warning", lambda: "d cannot join" in said(a, "memory_too_small"))
        rig.equal("its readiness", new.request("/readyz").status, 503)
    with rig.case("a member starts, and all is well once the queue is short"):
        small.start()
        small.ask("queue drop --all --yes")
        new.wait_until_ready()
        wait_for("health", lambda: not said(a, "memory_full") + said(a, "memory_too_small"))
        rig.accepted(rig.send_list(a, 1))


def test_one_account_cannot_take_all(rig: MemoryRig) -> None:
    rig.relay.settings["node"]["memory"] = "80MiB"
    rig.relay.settings["delivery"]["enabled"] = False
    del rig.relay.settings["route"]
    rig.relay.add_api()
    rig.start()
    large, little = rig.customer("large"), rig.customer("little")

    def send(app: Application, length: int) -> Answer:
        # Each domain takes memory of its own.
        to = [f"reader@{next(rig.numbers)}.example.org" for _ in range(length)]
        sender = f"news@{app.account}.test"
        return app.request("/v1/messages", {"from": sender, "to": to, "text": "."})

    refusal = next(one for _ in range(100) if (one := send(large, 50)).status >= 400)
    rig.check("the account's own refusal", "account_quota" in refusal.text, refusal.text)
    wait_for("the warning", lambda: said(rig.relay, "memory_low"))
    rig.check("room for another account", send(little, 1).status < 300)


def test_shared_replies_are_true(rig: MemoryRig) -> None:
    rig.busy = f"{BUSY} {BUSY}"
    rig.start()
    for _ in range(20):
        rig.accepted(rig.send_list(rig.relay, 100))
    rig.wait_until_deferred()
    last = rig.send_list(rig.relay, 1, name="last").queue_id
    event = rig.relay.wait_for_event(id=last, event="deferred")
    rig.check("the whole reply in the event", "<last." in str(event), event)
    rig.relay.stop()
    rig.relay.start()
    shown = str(rig.relay.ask(f"queue show {last}"))
    rig.check("the reply without ids", f"... {rig.busy} ..." in shown, shown)


@pytest.mark.long
@pytest.mark.parametrize("verb", ["drop", "bounce"])
@pytest.mark.parametrize("length", [50, 1000])
def test_no_node_outgrows_its_memory(rig: MemoryRig, verb: str, length: int) -> None:
    limit = 150
    rig.parameters = LONG_ORCPT if length < 1000 else ""
    rig.expect_mail(SENDER)
    rig.cluster()
    for node in rig.relays:
        node.settings["node"]["memory"] = f"{limit}MiB"
    rig.start()
    with ThreadPoolExecutor(6) as pool:
        taken = sum(pool.map(rig.fill, rig.relays * 2, [length] * 6))
        replies = pool.map(rig.send_list, rig.relays * 3 * taken, [length] * 9 * taken)
    rig.equal("the replies to nine times as much", {reply.code for reply in replies}, {452})
    rig.wait_until_deferred()
    rig.check_peaks(f"{taken} deferred lists", limit)
    behind = rig.relays[2]
    behind.stop()
    rig.relay.retry()
    rig.wait_until_deferred()
    behind.start()
    behind.daemon.wait_for_line("a snapshot of the leader is installed")
    rig.check_peaks("a snapshot", limit)
    for node in rig.relays:
        node.kill()
    rig.start()
    rig.check_peaks("a start", limit)
    rig.relay.ask(f"queue {verb} --from {SENDER} --yes")
    rig.wait_until_empty()
    rig.check_peaks(verb, limit)


@pytest.mark.measurement
def test_bytes_for_a_deferred_recipient(rig: MemoryRig) -> None:
    """The first lists fill the caches."""
    rig.start()
    sizes = []
    for lists in (100, 400):
        for _ in range(lists):
            rig.accepted(rig.send_list(rig.relay))
            rig.wait_until_deferred()
        # Free pages go back to the kernel every ten seconds.
        rig.ended.wait(25)
        sizes.append(memory_bytes(rig.relay))
    each = (sizes[1] - sizes[0]) // 400_000
    rig.figures.append(f"{each} bytes for a deferred recipient")
    rig.check("at most 200 bytes", each <= 200, each)
