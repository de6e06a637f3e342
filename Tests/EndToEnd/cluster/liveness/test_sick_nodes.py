"""A node that makes no progress leaves its work to the others, and comes back by itself."""

import contextlib
import datetime
import email
import email.utils
import itertools
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kit.messages import MESSAGE
from kit.milter_protocol import END, TEMPFAIL
from kit.node import Node, form_cluster
from kit.rig import Rig
from kit.sickness import Machine, Sickness
from kit.smtp_client import Client
from kit.system import LOOPBACK, wait_for

pytestmark = pytest.mark.slow


def readiness(node: Node) -> str:
    return node.request("/readyz").text.strip()


def findings(node: Node, about: Node) -> str:
    status = node.get("/v1/cluster")
    return " ".join(f"{one['label']} {one['sentence']}"
                    for one in status["reasons"] + status["notes"] if one.get("node") == about.name)


class SickRig(Rig):
    needs_own_network = True

    def begin(self, size: int = 3, has_filter: bool = False) -> None:
        for name in "bcde"[:size - 1]:
            self.add_relay(name)
        form_cluster(self.relays, self.folder)
        if has_filter:
            self.add_filter(self.milter("spam"))
        self.machines = {node: self.enter_context(Machine(node, self.dns)) for node in self.relays}
        self.start()
        self.wait_until_well()

    def choose(self, leads: bool) -> tuple[Node, list[Node]]:
        """The node to make sick, and the others."""
        leader = self.leader()
        sick = next(node for node in self.relays if (node is leader) == leads)
        return sick, [node for node in self.relays if node is not sick]

    def wait_until_well(self) -> None:
        wait_for("a healthy cluster", lambda: all(
            readiness(node) == "ready" and (status := node.get("/v1/cluster"))["can_lose"]
            and status["status"] == "healthy" for node in self.relays))

    def wait_until_named(self, sick: Node, words: str) -> None:
        wait_for(f"all others to say {words}", lambda: all(
            words in findings(node, sick) for node in self.relays if node is not sick))

    def wait_for_hand_over(self, sick: Node, witness: Node) -> None:
        wait_for("another leader",
                 lambda: witness.get("/v1/cluster").get("leader") not in (None, sick.name))

    def pass_mail(self, *nodes: Node) -> None:
        for node in nodes:
            node.send(to := self.recipient())
            self.arrived(to)


def test_hung_disk_gives_up_its_leases(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=False)
    rig.host.replies[to := rig.recipient()] = "452 4.2.2 Mailbox is busy"
    sick.send(to)
    wait_for("the deferral", lambda: to in sick.last_replies("deferred"))
    with rig.machines[sick].sick(Sickness.DISK_HUNG):
        del rig.host.replies[to]
        sound[0].ask("queue retry --all --yes")
        rig.arrived(to)
        rig.wait_until_named(sick, "disk_stalled")
        wait_for("/readyz to fail", lambda: readiness(sick) == "stalled")
        rig.equal("can lose", [node.get("/v1/cluster")["can_lose"] for node in sound], [0, 0])
        rig.pass_mail(*sound)
    rig.wait_until_well()
    rig.pass_mail(sick)


@pytest.mark.parametrize(("size", "sickness", "label"), [
    (3, Sickness.DISK_SLOW, "disk_slow"),
    pytest.param(5, Sickness.DISK_HUNG, "disk_stalled", marks=pytest.mark.long)])
def test_leader_hands_over(rig: SickRig, size: int, sickness: Sickness, label: str) -> None:
    rig.begin(size)
    sick, sound = rig.choose(leads=True)
    with rig.machines[sick].sick(sickness, seconds=1.5):
        rig.pass_mail(sound[0])
        rig.wait_until_named(sick, label)
        rig.wait_for_hand_over(sick, sound[0])
        wait_for("can lose to fall",
                 lambda: sound[0].get("/v1/cluster")["can_lose"] == size // 2 - 1)
        rig.pass_mail(*sound)
    rig.wait_until_well()
    rig.pass_mail(sick)


@pytest.mark.long
def test_nobody_steps_aside_when_all_disks_hang(rig: SickRig) -> None:
    rig.begin()
    for machine in rig.machines.values():
        machine.begin(Sickness.DISK_HUNG)
    for node in rig.relays:
        rig.wait_until_named(node, "disk_stalled")
    rig.check("no node to be set aside", "stalled" not in map(readiness, rig.relays))
    rig.equal("can lose", rig.relay.get("/v1/cluster")["can_lose"], 0)
    for machine in rig.machines.values():
        machine.end()
    rig.pass_mail(*rig.relays)


@pytest.mark.long
def test_read_only_disk_is_named(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=True)
    with rig.machines[sick].sick(Sickness.DISK_READ_ONLY):
        rig.pass_mail(*sound)
        rig.wait_until_named(sick, "disk_failed")
        wait_for("its exit", lambda: sick.daemon.process.poll())
    sick.start()
    wait_for("the warning to end", lambda: "disk_failed" not in findings(sound[0], sick))


@pytest.mark.long
def test_hung_reads(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=False)
    rig.host.replies[to := rig.recipient()] = "452 4.2.2 Mailbox is busy"
    queue_id = sick.send(to)
    wait_for("the deferral", lambda: to in sick.last_replies("deferred"))
    rig.machines[sick].hang_reads()
    # A retry might find the body in memory, or go to another node.
    reader = subprocess.Popen([rig.program, "message", "cat", queue_id, "--server", sick.url],
                              stdout=subprocess.DEVNULL)
    rig.enter_context(reader)
    rig.callback(reader.kill)
    rig.wait_until_named(sick, "reads_stalled")
    wait_for("/readyz to fail", lambda: readiness(sick) == "stalled")
    del rig.host.replies[to]
    sound[0].ask("queue retry --all --yes")
    rig.arrived(to)
    rig.machines[sick].end()
    rig.wait_until_well()


@pytest.mark.long
def test_frozen_again_and_again(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=False)
    with ThreadPoolExecutor(1) as pool:
        named = pool.submit(rig.wait_until_named, sick, "node_frozen")
        while not named.done():
            for number, seconds in (signal.SIGSTOP, 1.5), (signal.SIGCONT, 0.5):
                sick.daemon.process.send_signal(number)
                time.sleep(seconds)
        named.result()
    rig.wait_until_well()
    rig.pass_mail(sick, *sound)


@pytest.mark.long
def test_hung_checkpoint(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=True)
    rig.machines[sick].hang_checkpoints()
    # A node begins a checkpoint within a minute of a change.
    rig.pass_mail(sick)
    wait_for("a checkpoint", lambda: any(
        path.stat().st_size for path in sick.data.glob("queue.*.sqlite-journal")))
    rig.wait_until_named(sick, "checkpoint_stalled")
    wait_for("/readyz to fail", lambda: readiness(sick) == "stalled")
    rig.wait_for_hand_over(sick, sound[0])
    rig.pass_mail(*sound)
    rig.machines[sick].end()
    rig.wait_until_well()


@pytest.mark.long
def test_starved_leader_hands_over(rig: SickRig) -> None:
    """The pauses are as short as those of a CPU quota, so the node does not count as frozen."""
    rig.begin()
    sick, sound = rig.choose(leads=True)

    def wait_for_verdict() -> None:
        rig.wait_until_named(sick, "node_starved")
        rig.wait_for_hand_over(sick, sound[0])

    with ThreadPoolExecutor(1) as pool:
        verdict = pool.submit(wait_for_verdict)
        # With pauses of one length, the node's timer could always fall between them.
        pauses = itertools.cycle([0.15, 0.3, 0.22, 0.35, 0.26])
        while not verdict.done():
            for number, seconds in (signal.SIGSTOP, next(pauses)), (signal.SIGCONT, 0.04):
                sick.daemon.process.send_signal(number)
                time.sleep(seconds)
        verdict.result()
    rig.wait_until_named(sick, "was starved of CPU time")
    rig.wait_until_well()


def test_distant_leader_hands_over(rig: SickRig) -> None:
    rig.begin()
    far, near = rig.choose(leads=True)

    def has_led_from_afar() -> bool:
        """Returns the lead to the node if an election has taken it away before the verdict."""
        status = far.get("/v1/cluster")
        if any(note["label"] == "leader_distant" for note in status["notes"]):
            return True
        if status.get("leader") != far.name:
            # The command would repeat this request, and could thereby undo the only handover.
            far.request("/v1/cluster/transfer-leader", {"node": far.name})
        return False

    rig.machines[far].seem_distant(0.3)
    wait_for("the leader to notice its distance", has_led_from_afar)
    rig.wait_for_hand_over(far, near[0])
    rig.wait_until_named(far, "was the leader while far")
    rig.wait_until_well()


def test_no_free_descriptors(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=True)
    process = sick.daemon.process
    if "libdispatch.so" in Path(f"/proc/{process.pid}/maps").read_text():
        pytest.skip("CDispatchGuard needs the static runtime of an optimized build")
    with rig.machines[sick].sick(Sickness.NO_DESCRIPTORS):
        rig.pass_mail(sound[0])
        # It may end if its storage needs a new file just now. The rig tells that from a crash.
        wait_for("all others to name it", lambda: process.poll() or all(
            "no_descriptors" in findings(node, sick) for node in sound))
        rig.wait_for_hand_over(sick, sound[0])
        wait_for("can lose to fall", lambda: sound[0].get("/v1/cluster")["can_lose"] == 0)
        rig.pass_mail(*sound)

    def is_back() -> bool:
        if rig.machines[sick].revive():
            sick.wait_until_ready()
        return sound[0].get("/v1/cluster")["status"] == "healthy"

    wait_for("its return", is_back)
    rig.wait_until_well()
    rig.pass_mail(sick)


def test_lost_large_packets(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=True)
    client = Client(sick.port)
    rig.expect_mail(to := rig.recipient())
    client.envelope([to]).must_be(250)
    client.say("DATA").must_be(354)
    with rig.machines[sick].sick(Sickness.PEER_PACKETS_LOST), client:
        client.send_lines("Subject: Large", "", *(str(7 ** n) for n in range(200)), ".")
        rig.wait_until_named(sick, "MTU")
        wait_for("/readyz to fail", lambda: readiness(sick) != "ready")
        rig.wait_for_hand_over(sick, sound[0])
        rig.pass_mail(*sound)
    rig.wait_until_well()
    rig.pass_mail(sick)


def test_dead_filter(rig: SickRig) -> None:
    rig.begin(has_filter=True)
    sick, sound = rig.choose(leads=False)

    def is_out() -> bool:
        rig.equal("the refusal", rig.attempt(sick.port, MESSAGE).code // 100, 4)
        rig.pass_mail(sound[0])
        return readiness(sick) == "refusing"

    with rig.machines[sick].sick(Sickness.FILTER_DEAD):
        wait_for("/readyz to fail", is_out)
        rig.wait_until_named(sick, "node_refusing")
        rig.check("the others to stay", "refusing" not in map(readiness, sound))
        wait_for("the others", lambda: [readiness(node) for node in sound] == ["ready", "ready"])
    # As behind a balancer, no client comes meanwhile.
    wait_for("/readyz to succeed", lambda: readiness(sick) == "ready")
    rig.pass_mail(sick)


def test_one_senders_deferrals_take_no_node_out(rig: SickRig) -> None:
    """The filter of a answers, and defers all that it sees. At first it sees only one sender."""
    senders = ["127.0.0.7", LOOPBACK]
    milter = rig.milter("strict")
    milter.script[END] = TEMPFAIL
    rig.cluster()
    a, b, _ = rig.relays
    rig.add_filter(milter, a.port)
    for node in rig.relays:
        node.settings["relay"]["allow"] = senders
    rig.start()
    rig.pass_mail(b)

    def offer(*sources: str) -> str:
        for node, source in itertools.product((a, b), sources):
            rig.expect_mail(to := rig.recipient())
            with contextlib.suppress(ConnectionError), Client(node.port, source) as client:
                client.submit(MESSAGE, to)
        return findings(a, a)

    wait_for("the warning", lambda: "node_failing" in offer(senders[0]))
    rig.equal("its faults", a.logged("this node is sick", "node_refusing"), [])
    wait_for("the fault", lambda: "node_refusing" in offer(*senders))


def test_slow_clock_expires_nothing(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=False)
    with rig.machines[sick].sick(Sickness.CLOCK_BEHIND):
        rig.host.replies[to := rig.recipient()] = "452 4.2.2 Mailbox is busy"
        sick.send(to, header="Posthouse-Expires-In: 15m")
        rig.wait_until_named(sick, "s behind the majority")
        wait_for("the deferral", lambda: to in sound[0].last_replies("deferred"))
        del rig.host.replies[to]
        sound[0].ask("queue retry --all --yes")
        rig.arrived(to)
    rig.wait_until_well()


def test_leader_whose_clock_is_a_year_ahead(rig: SickRig) -> None:
    rig.begin()
    sick, sound = rig.choose(leads=True)
    rig.pass_mail(sick)
    first = sick.wait_for_event()
    with rig.machines[sick].sick(Sickness.CLOCK_AHEAD, seconds=400 * 86_400):
        rig.wait_until_named(sick, "clock_differs")
        rig.wait_for_hand_over(sick, sound[0])
        # The new links must check certificates by the majority's time.
        sound[0].restart()
        due = datetime.datetime.fromtimestamp(int(time.time()) + 3, datetime.UTC)
        wait_for("acceptance", lambda: sick.inject(
            "later@example.org", "key", send_at=due.isoformat()).status < 300)
        mail = email.message_from_bytes(rig.arrived("later@example.org").content)
        rig.check("no early start", time.time() >= due.timestamp())
        stamp = email.utils.parsedate_to_datetime(mail["Received"].rpartition(";")[2].strip())
        rig.check("the majority's date", abs(stamp - due).days == 0, stamp)
        rig.equal("its oldest event", sick.events()[0], first)
    rig.wait_until_well()
