"""The demo without a terminal: its words, a killed leader, its last line, and no orphans."""

import os
import re
import signal

from kit.http_client import request
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, Daemon, stat_fields, wait_for

LAST_LINE = re.compile(r"(?m)^accepted (\d+), delivered (\d+), lost (\d+), duplicates (\d+)\n\Z")


class Demo(Daemon):
    """`lines` has its standard error, and `output` its standard output."""

    def __init__(self, rig: Rig, *options: str) -> None:
        self.rig, self.output = rig, rig.folder / f"output{next(rig.numbers)}"
        self.output.touch()
        super().__init__("sh", "-c", 'exec "$@" >"$0"', str(self.output), rig.program, "demo",
                         *options)
        rig.callback(self.kill)

    def nodes(self) -> dict[str, int]:
        """The process id of each node, once all run."""
        wait_for("the start", lambda: self.check_running() or "Ctrl-C." in self.output.read_text())
        rows = re.findall(r"(?m)^(\w) +(\d+) +\S+ +http://", self.output.read_text())
        return {name: int(pid) for name, pid in rows}

    def pid_in(self, start: str) -> int:
        return int(re.findall(rf"(?m)^{start}.* (\d+)$", self.output.read_text())[0])

    def ends(self, status: int, *words: str) -> None:
        found, said = self.process.wait(PATIENCE_SECONDS), "\n".join(self.lines)
        self.rig.check(f"exit code {status} with {words}",
                       found == status and all(word in said for word in words), (found, said))

    def delivers_all(self) -> tuple[int, int]:
        """Waits for its end. Returns the numbers of accepted messages and of duplicates."""
        self.ends(0)
        accepted, delivered, lost, duplicates = LAST_LINE.findall(self.output.read_text())[0]
        self.rig.equal("delivered and lost messages", (delivered, lost), (accepted, "0"))
        return int(accepted), int(duplicates)


def lives(pid: int) -> bool:
    return (stat_fields(pid) or "X")[0] not in "ZX"


def test_each_node_keeps_its_own_way_out(rig: Rig) -> None:
    """The key `s` closes one node's port to the providers, so the nodes must not share it."""
    demo = Demo(rig, "--load", "10")
    demo.nodes()
    wait_for("load", lambda: any(re.search(r"accepted [1-9]", line) for line in demo.find()))
    ports = set()
    for admin in re.findall(r"(?m)^\w +\d+ +\S+ +http://(\S+)", demo.output.read_text()):
        values = request(admin, "/v1/config/effective").json["values"]
        ports |= {one["value"] for one in values if one["key"] == "delivery.port"}
    rig.equal("different ports", len(ports), 3)
    demo.process.terminate()
    demo.delivers_all()


def test_a_killed_leader_loses_nothing(rig: Rig) -> None:
    demo = Demo(rig, "--load", "50")
    nodes = demo.nodes()
    rig.equal("the nodes", list(nodes), ["a", "b", "c"])
    leader = demo.pid_in("Kill the leader")
    [name] = (name for name, pid in nodes.items() if pid == leader)
    wait_for("load", lambda: any(re.search(r"accepted [1-9]", line) for line in demo.find()))
    os.kill(leader, signal.SIGKILL)
    demo.wait_for_line(f"node {name} (pid {leader}) is gone: signal 9")
    demo.wait_for_line("leads now; kill it with: kill -9 ")
    rig.equal("the process that starts it again", demo.pid_in("Start it again"), demo.process.pid)
    demo.process.send_signal(signal.SIGUSR1)
    demo.wait_for_line(f"node {name} is started again")
    demo.process.send_signal(signal.SIGINT)
    rig.check("accepted mail", demo.delivers_all()[0] > 0)
    rig.check("no orphans", not any(map(lives, nodes.values())))


def test_a_killed_demo_takes_its_nodes_with_it(rig: Rig) -> None:
    folder = ("--dir", str(rig.folder / "demo"))
    demo = Demo(rig, *folder, "--load", "0")
    a, b, c = demo.nodes().values()
    rig.check("running nodes", all(map(lives, (a, b, c))))
    os.kill(b, signal.SIGSTOP)
    demo.kill()
    wait_for("the end of a and c", lambda: not lives(a) and not lives(c))
    # Without a terminal, nobody wakes a stopped node.
    if lives(b):
        os.kill(b, signal.SIGCONT)
    wait_for("the end of b", lambda: not lives(b))
    Demo(rig, *folder, "--seconds", "1").delivers_all()
    Demo(rig, *folder, "--nodes", "5").ends(65, "is of a demo with fewer nodes")


def test_one_node_and_ctrl_c(rig: Rig) -> None:
    demo = Demo(rig, "--nodes", "1", "--load", "200")
    nodes = demo.nodes()
    rig.equal("the nodes", list(nodes), ["a"])
    demo.wait_for_line("accepted ")
    demo.process.send_signal(signal.SIGINT)
    accepted, duplicates = demo.delivers_all()
    rig.check("mail without duplicates", accepted > 0 and duplicates == 0, (accepted, duplicates))
    rig.check("no orphan", not lives(nodes["a"]))


def test_a_node_that_cannot_start(rig: Rig) -> None:
    (folder := rig.folder / "demo").mkdir()
    (folder / "b").write_text("This file is in the place of the data of b.\n")
    demo = Demo(rig, "--dir", str(folder))
    demo.ends(70, "node b does not start (exit code", "posthouse: ")
    rig.check("no result", not LAST_LINE.search(demo.output.read_text()))
