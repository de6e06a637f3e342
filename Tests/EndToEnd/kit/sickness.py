"""Gives one running node a fault that does not kill it, and ends that fault again.

    machine = rig.enter_context(Machine(node, rig.dns))     # before the node starts
    with machine.sick(Sickness.DISK_HUNG):
        ...

All nodes share loopback. Each runs in a group of its own, by which the firewall knows its
connections. So the test needs a network namespace.
"""

import contextlib
import enum
import errno
import functools
import itertools
import struct
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from kit.certificates import PUBLIC_CA
from kit.name_server import NameServer
from kit.next_host import NextHost
from kit.node import Node
from kit.system import LOOPBACK, ROOT, Failure, need, run

FIRST_GROUP = 61_000
# A connection's mark has a bit for the node at each end.
MARK_BITS = itertools.cycle(range(32))
LARGEST_PACKET_BYTES = 1400
# A node holds the descriptors below this one for as long as it runs.
DESCRIPTOR_LIMIT = 4
# A storage fault, and an I/O error.
DISK_EXIT_CODES = {70, 74}
# These are the values of `enum power` in slow.c.
POWER_FAILING, POWER_CUT = 1, 2
REFUSE = "REJECT --reject-with tcp-reset"


class Sickness(enum.Enum):
    PORT_REFUSED = "port 25 refused"
    PORT_DROPPED = "port 25 dropped"
    DNS_SILENT = "DNS silent"
    DNS_LYING = "DNS denies every name"
    NO_TRUST_STORE = "no trust store"
    DISK_HUNG = "disk hung"
    DISK_SLOW = "disk slow"
    DISK_READ_ONLY = "disk read-only"
    FILTER_DEAD = "filter dead"
    CLOCK_AHEAD = "clock ahead"
    CLOCK_BEHIND = "clock behind"
    PACKETS_LOST = "large packets lost"
    PEER_PACKETS_LOST = "large packets lost between nodes"
    NO_DESCRIPTORS = "no free descriptors"


# Six days are longer than mail may wait by default, and the kit's certificates last nine.
USUAL_SECONDS = {Sickness.DISK_SLOW: 2, Sickness.CLOCK_AHEAD: 6 * 86_400,
                 Sickness.CLOCK_BEHIND: 20 * 60}


@functools.cache
def preload() -> bytes:
    """The library that controls a node's disk, clock and measured round trips."""
    need({"cc": "gcc"})
    with tempfile.TemporaryDirectory() as folder:
        run(ROOT / "Tests/Process/Preloads", "cc", "-O2", "-shared", "-fPIC", "-o",
            f"{folder}/sick.so", "slow.c", "clock.c", "path.c")
        return Path(folder, "sick.so").read_bytes()


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


class Resolver(NameServer):
    """One node's way to the name server. Having no records itself, it can deny every name."""

    def __init__(self, upstream: NameServer) -> None:
        self.upstream = upstream
        self.sickness: Sickness | None = None
        super().__init__(keeps_queries=False)
        self.records.clear()

    def _answer(self, packet: bytes, is_tcp: bool) -> bytes | None:
        if self.sickness is Sickness.DNS_SILENT:
            return None
        if self.sickness is Sickness.DNS_LYING:
            return super()._answer(packet, is_tcp)
        return self.upstream._answer(packet, is_tcp)


class Machine(contextlib.ExitStack):
    """What a node runs on: its firewall, resolver, trust store, disk and clock.

    The trust store holds PUBLIC_CA. Faults last over restarts, except for NO_DESCRIPTORS.
    """

    def __init__(self, node: Node, dns: NameServer) -> None:
        super().__init__()
        need({"ip": "iproute2", "iptables": "iptables"})
        if len(run(ROOT, "ip", "-oneline", "link", "show", "up").splitlines()) > 1:
            raise Failure("a Machine changes the firewall, so it needs a network namespace")
        self.node = node
        self._folder = node.path.with_suffix(".machine")
        (self._folder / "certs").mkdir(parents=True)
        files = {"sick.so": preload(), "disk": bytes(24), "clock": bytes(4), "path": bytes(4)}
        for name, content in files.items():
            (self._folder / name).write_bytes(content)
        self._trust_file = self._folder / "certs" / "all.crt"
        self._install_trust()
        self._resolver = self.enter_context(contextlib.closing(Resolver(dns)))
        node.settings.setdefault("dns", {})["servers"] = [f"{LOOPBACK}@{self._resolver.port}"]
        bit = next(MARK_BITS)
        self._mark = f"{1 << bit}/{1 << bit}"
        self._add_rule(self, f"OUTPUT -m owner --gid-owner {FIRST_GROUP + bit} "
                             f"-j CONNMARK --set-xmark {self._mark}")
        node.launcher = ["setpriv", f"--regid={FIRST_GROUP + bit}", "--keep-groups",
                         "--pdeathsig=KILL"]
        paths = {"LD_PRELOAD": "sick.so", "POSTHOUSE_SLOW_FILE": "disk", "SSL_CERT_DIR": "certs",
                 "POSTHOUSE_CLOCK_FILE": "clock", "SSL_CERT_FILE": "certs/all.crt",
                 "POSTHOUSE_PATH_FILE": "path"}
        node.environment |= {name: str(self._folder / path) for name, path in paths.items()}
        self._cures = self.enter_context(contextlib.ExitStack())

    @contextlib.contextmanager
    def sick(self, sickness: Sickness, seconds: float | None = None) -> Iterator[None]:
        self.begin(sickness, seconds)
        try:
            yield
        finally:
            self.end()

    def begin(self, sickness: Sickness, seconds: float | None = None) -> None:
        """`seconds` is what a slow disk's sync takes, or by how much a clock is wrong."""
        seconds = seconds or USUAL_SECONDS.get(sickness, 0)
        match sickness:
            case Sickness.PORT_REFUSED | Sickness.PORT_DROPPED:
                self._block({25, *(host.port for host in NextHost.instances)},
                            REFUSE if sickness is Sickness.PORT_REFUSED else "DROP")
            case Sickness.DNS_SILENT | Sickness.DNS_LYING:
                self._resolver.sickness = sickness
                self._cures.callback(setattr, self._resolver, "sickness", None)
            case Sickness.NO_TRUST_STORE:
                self._remove_trust()
            case Sickness.DISK_HUNG:
                self._control("disk", -1, -1, 0)
            case Sickness.DISK_SLOW:
                self._control("disk", round(seconds * 1000), 0, 0)
            case Sickness.DISK_READ_ONLY:
                self.node.daemon.expected_codes |= DISK_EXIT_CODES
                self._control("disk", 0, 0, errno.EROFS)
            case Sickness.FILTER_DEAD:
                if not self._filter_ports():
                    raise Failure(f"{self.node.name} has no filter on TCP")
                self._block(self._filter_ports(), REFUSE)
            case Sickness.CLOCK_AHEAD:
                self._control("clock", round(seconds))
            case Sickness.CLOCK_BEHIND:
                self._control("clock", -round(seconds))
            case Sickness.PACKETS_LOST:
                # The filters and the operator are on the machine itself.
                self.lose_packets("! --ports", [port_of(self.node.admin), *self._filter_ports()])
            case Sickness.PEER_PACKETS_LOST:
                self.lose_packets("--ports", [port_of(node.settings["cluster"]["listen"])
                                               for node in Node.instances
                                               if "cluster" in node.settings])
            case Sickness.NO_DESCRIPTORS:
                self._take_descriptors()

    def hang_reads(self) -> None:
        """It is no `Sickness`, since a node that delivers from memory never meets it."""
        self._control("disk", 0, 0, 0, -1)

    def hang_checkpoints(self) -> None:
        """The journal's syncs still succeed."""
        self._control("disk", 0, 0, 0, 0, -1)

    def record_writes(self, sync_seconds: float = 0) -> None:
        """Lets `cut_power` undo the writes from now on, unless they have been synced."""
        self._control("disk", round(sync_seconds * 1000), 0, 0, 0, 0, POWER_FAILING)

    def cut_power(self) -> None:
        """At its next write or sync, the node loses its unsynced writes and freezes."""
        self._control("disk", 0, 0, 0, 0, 0, POWER_CUT)

    def seem_distant(self, seconds: float) -> None:
        """The kernel reports longer round trips to the node, although no packet is delayed."""
        self._control("path", round(seconds * 1_000_000))

    def refuse_ports(self, *ports: int) -> None:
        """Closes the node's way to other services than mail hosts."""
        self._block(ports, REFUSE)

    def end(self) -> None:
        """Ends all faults, and tells the node nothing."""
        self._cures.close()

    def revive(self) -> bool:
        """Launches the node if it has ended by itself, as systemd would. Returns whether it had."""
        ended = self.node.daemon
        if not self.node.is_running or ended.process.poll() is None:
            return False
        self.node.launch()
        self.node.daemon.expected_codes |= ended.expected_codes
        return True

    def _add_rule(self, until: contextlib.ExitStack, rule: str) -> None:
        run(ROOT, "iptables", "-w", "-A", *rule.split())
        until.callback(run, ROOT, "iptables", "-w", "-D", *rule.split())

    def _filter_packets(self, rule: str) -> None:
        # The kernel would tell the sender of a packet that is dropped in OUTPUT.
        self._add_rule(self._cures, f"INPUT -p tcp -m connmark --mark {self._mark} {rule}")

    def _block(self, ports: Iterable[int], target: str) -> None:
        for port in ports:
            self._filter_packets(f"--dport {port} -j {target}")

    def drop(self, match: str) -> None:
        """Loses the packets of the node's own connections that match these options of iptables."""
        self._filter_packets(f"{match} -j DROP")

    def lose_packets(self, option: str, ports: list[int]) -> None:
        self.drop(f"-m multiport {option} {','.join(map(str, ports))} "
                  f"-m length ! --length 0:{LARGEST_PACKET_BYTES}")

    def _filter_ports(self) -> list[int]:
        return [port_of(one["address"]) for one in self.node.filters
                if one["address"].startswith("inet:")]

    def _control(self, name: str, *numbers: int) -> None:
        def write(content: bytes) -> None:
            # In place, since the node has mapped this very file.
            with (self._folder / name).open("r+b") as file:
                file.write(content)

        write(struct.pack(f"{len(numbers)}i", *numbers))
        self._cures.callback(write, bytes(4 * len(numbers)))

    def _install_trust(self) -> None:
        self._trust_file.write_bytes(PUBLIC_CA.chain)

    def _remove_trust(self) -> None:
        """A process keeps the authorities that it has read. So it restarts, as from a bad image."""
        self._trust_file.unlink()
        self._cures.callback(self._install_trust)
        if self.node.is_running:
            self.node.stop()
            self.node.start()

    def _take_descriptors(self) -> None:
        process = self.node.daemon.process

        def prlimit(*options: str) -> str:
            # In the node's own group, changing its soft limit takes no privilege.
            return "" if process.poll() is not None else run(
                ROOT, *self.node.launcher, "prlimit", f"--pid={process.pid}", *options)

        usual = prlimit("--nofile", "--output=SOFT", "--noheadings")
        self.node.daemon.expected_codes |= DISK_EXIT_CODES
        prlimit(f"--nofile={DESCRIPTOR_LIMIT}:")
        self._cures.callback(prlimit, f"--nofile={usual}:")
