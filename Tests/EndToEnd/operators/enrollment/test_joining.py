"""`init` and `join`: the clusters that they form, their refusals, and interrupted commands."""

import contextlib
import shutil
import socket
import ssl
import subprocess

import pytest

from kit import releases
from kit.node import AMBIENT_LABELS, toml
from kit.smtp_client import tls_context
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port, wait_for
from operators.enrollment.machines import Ended, Machine, MachineRig

VOTERS = "a:voter b:voter c:voter"


def join(machine: Machine, at: Machine, token: str, *options: str) -> Ended:
    return machine.local(*machine.joining(at), *options, content=token)


def init(machine: Machine, *options: str) -> Ended:
    return machine.local("init", "--listen", machine.peer, *options)


def shows(machine: Machine, wanted: str) -> None:
    """Waits for the status, how many nodes may fail, the roles, and the labels of the notes."""
    def summary() -> str:
        status = machine.get("/v1/cluster")
        labels = [note["label"] for note in status["notes"]]
        return " ".join([
            status["status"], str(status["can_lose"]),
            *(f"{node['name']}:{node['role']}" for node in status["nodes"]),
            *(one for one in labels if one not in AMBIENT_LABELS and not one.startswith("dns"))])

    try:
        wait_for(wanted, lambda: summary() == wanted, 0.2)
    except Failure as failure:
        raise Failure(f"{failure}, found {summary()}") from None


def route(port: int) -> list[dict[str, object]]:
    return [{"domains": ["*"], "via": f"smtp://{LOOPBACK}:{port}", "tls": "none"}]


def queued(machine: Machine) -> int:
    return machine.get("/v1/cluster")["queue"]["messages"]


def test_a_cluster_outlives_its_first_node(rig: MachineRig) -> None:
    """All machines have the same name, as after an installation."""
    a, b, c = machines = rig.machines("aaa")
    (a.folder / "posthouse.d").mkdir()
    (a.folder / "posthouse.d/mail.toml").write_text(toml({
        "route": route(rig.host.port), "delivery": {"expire": "2h"},
        "tls_override": [{"domains": ["x.test"], "tls": "verify"}]}))
    for machine in b, c:
        del machine.settings["relay"], machine.settings["delivery"]["postmaster"]
    for machine in machines:
        machine.settings["delivery"]["enabled"] = False
    a.start()
    a.send(before := rig.recipient())
    a.kill()
    rig.exits(init(a, "--node", "other"), 75, "1 queued message", "without --node")
    a.found()
    rig.exits(join(b, a, a.token(), "--node", "b"), 0)
    b.start()
    written = {path.name: path.read_text() for path in (b.folder / "posthouse.d").iterdir()}
    rig.equal("the files that join writes", list(written), ["cluster.toml"])
    rig.check("no copy of a shared setting", "expire" not in written["cluster.toml"], written)
    effective = b.command("config", "show", "--effective")
    rig.check("the first node's settings", all(
        text in effective for text in ("x.test", 'expire = "2h"')), effective)
    shows(a, "healthy 0 a:voter b:worker")
    rig.exits(join(c, a, a.token(), "--node", "c"), 0)
    c.start()
    for machine in machines:
        shows(machine, f"healthy 1 {VOTERS}")
    for machine in machines:
        machine.kill()
    for machine in b, c:
        machine.settings["delivery"]["enabled"] = True
        machine.launch()
    c.wait_until_ready()
    c.send(after := rig.recipient())
    rig.host.wait_for([before, after])
    a.wipe()
    a.start()
    shows(a, f"healthy 1 {VOTERS}")
    rig.equal("duplicates", rig.host.duplicates, 0)


@pytest.mark.slow
def test_lost_machines(rig: MachineRig) -> None:
    a, b, c, d, new_a, new_c = machines = rig.machines("abcdac")
    for machine in machines:
        machine.settings["delivery"]["enabled"] = False
    a.found()
    b.enter(a)
    c.enter(a)
    shows(a, f"healthy 1 {VOTERS}")
    c.kill()
    new_c.peer = c.peer
    new_c.enter(a)
    shows(a, f"healthy 1 {VOTERS}")
    d.enter(b)
    a.kill()
    shows(b, f"degraded 0 {VOTERS} d:worker")
    token = b.token()
    rig.exits(join(new_a, b, token), 65, "--replace")
    rig.exits(join(new_a, b, token, "--replace"), 0)
    new_a.start()
    shows(new_c, f"healthy 1 {VOTERS} d:worker")


def test_a_joined_node_is_recovered(rig: MachineRig) -> None:
    a, b, c = machines = rig.machines("abc")
    for machine in machines:
        machine.settings["delivery"]["enabled"] = False
    a.found()
    b.enter(a)
    c.enter(a)
    shows(c, f"healthy 1 {VOTERS}")
    c.send(rig.recipient())
    b.kill()
    c.kill()
    recover = ("cluster", "recover", "--yes")
    rig.exits(c.local(*recover), 75, "no recovery is needed")
    (seeds := c.folder / "posthouse.d/z.toml").write_text(f"[cluster]\nseeds = ['c@{c.peer}']\n")
    rig.exits(c.local(*recover), 75, "a may be running")
    seeds.unlink()
    a.kill()
    rig.exits(c.local(*recover), 0, "only one copy")
    c.start()
    for machine in a, b:
        machine.wipe()
        machine.start()
    shows(b, f"healthy 1 {VOTERS}")
    rig.equal("queued messages", queued(b), 1)


def test_refusals_leave_the_token_valid(rig: MachineRig) -> None:
    a, b, c, other, twin = rig.machines("abcab")
    rig.exits(a.local("token", "create"), 78, "posthouse init")
    rig.exits(init(a), 0)
    rig.exits(a.local("token", "create", "--ttl", "61m"), 64, "1h")
    late, token = a.do("token", "create", "--ttl", "1ms"), a.token()
    rig.exits(join(b, a, token), 69, "no node answers")
    a.start()
    other.found()
    rig.exits(join(b, a, late), 77, "expired at", "token create")
    rig.exits(join(b, other, token), 77, "another cluster", a.peer)
    rig.equal("what the other cluster has seen", other.daemon.find("join refused"), [])
    rig.exits(join(b, a, token[:-1]), 65, "whole line")
    rig.exits(join(b, a, token, "--node", "a", "--replace"), 65, "taken", "--node")
    rig.exits(join(b, a, token, "--node", "A"), 65, "taken")
    rig.exits(join(other, a, token, "--node", "b"), 65, "already node a", "aside")
    rig.exits(join(b, a, f"\ufeff {token[:40]}\r\n{token[40:]}\n"), 0)
    a.restart()
    rig.exits(join(c, a, token), 77, "already used by b")
    twin.peer = b.peer
    rig.exits(join(twin, a, token), 77, "already used")
    second = a.token()
    rig.exits(join(c, a, second, "--node", "b"), 65, "taken")
    b.start()
    rig.exits(init(b), 65, "already node b")
    rig.exits(join(b, a, second), 0, "nothing changed")
    rig.exits(join(b, other, other.token()), 65, "already node b")
    a.command("token", "revoke")
    rig.exits(join(c, a, second), 77, "not known")


def test_interrupted_commands_and_queued_mail(rig: MachineRig) -> None:
    a, b = rig.machines("ab")

    def init_without_a_file(*options: str) -> Ended:
        return subprocess.run([rig.program, "init", "--listen", a.peer, "--config", a.path,
                               *options], capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    # A file in the folder's place stops a command before its last step.
    (obstacle := a.folder / "posthouse.d").touch()
    rig.exits(init_without_a_file("--node", "a"), 74, "repeat")
    authority = (a.pki / "ca.pem").read_text()
    obstacle.unlink()
    rig.exits(init_without_a_file("--node", "a"), 0)
    rig.exits(init_without_a_file(), 0, "nothing changed")
    rig.exits(init_without_a_file("--name", "second"), 65, "already")
    rig.equal("the authority", (a.pki / "ca.pem").read_text(), authority)
    a.settings["node"]["data"] = str(a.folder / "data")
    a.start()
    token = a.token()
    b.settings["delivery"]["enabled"] = False
    b.start()
    b.send(rig.recipient())
    rig.exits(join(b, a, token), 75, "stop it")
    b.kill()
    rig.exits(join(b, a, token), 75, "1 queued message")
    b.start()
    rig.equal("queued messages", queued(b), 1)
    b.command("queue", "drop", "--all", "--yes")
    b.kill()
    (b.folder / "posthouse.d/cluster.toml.new").mkdir(parents=True)
    rig.exits(join(b, a, token), 74, "repeat")
    a.daemon.wait_for_line("issued a certificate")
    shutil.rmtree(b.folder / "posthouse.d")
    b.enter(a, token)
    rig.exits(join(b, a, token), 0, "nothing changed")
    shows(b, "healthy 0 a:voter b:worker")
    rig.equal("the keys' modes", [
        key.stat().st_mode & 0o777 for key in (a.pki / "ca.key", b.pki / "node.key")], [0o600] * 2)


def test_files_of_a_joining_machine(rig: MachineRig) -> None:
    a, b = rig.machines("ab")
    a.settings["route"] = route(rig.host.port)
    a.settings["delivery"]["enabled"] = False
    b.settings["route"] = route(free_port())
    (b.folder / "posthouse.d").mkdir()
    (extra := b.folder / "posthouse.d/extra.toml").write_text("[relay]\nmax_recipients = 177\n")
    a.found()
    token = a.token()
    rig.exits(join(b, a, token, "--own-routes"), 64, "same routes", "config add")
    rig.exits(join(b, a, token), 0, f"{b.path} has shared settings", f"{extra} has shared")
    b.start()
    wait_for("the note", lambda: "only the files of a apply" in a.notes("files_ignored"))
    b.send(to := rig.recipient())
    rig.host.wait_for([to])


def test_init_and_join_leave_shared_settings_to_commands(rig: MachineRig) -> None:
    a, b = rig.machines("ab")
    a.found()
    b.enter(a)
    for key, value in (("delivery.expire", "3d"), ("cluster.hold_down", "40s"),
                       ("cluster.copies", "1"), ("cluster.clock_drift", "2")):
        b.command("config", "set", key, value, "--yes")


@pytest.mark.release("0.7.0")
def test_join_by_the_previous_release(rig: MachineRig) -> None:
    """Until finalize, that release joins an upgraded node, and uses the routes of its files."""
    a, b = rig.machines("ab")
    a.program = b.program = releases.program("0.7.0")
    a.settings["delivery"]["enabled"] = False
    a.settings["route"] = route(rig.host.port)
    a.found()
    a.stop()
    a.program = rig.program
    a.start()
    b.enter(a)
    b.send(to := rig.recipient())
    rig.host.wait_for([to])


def test_limits_of_enrollment(rig: MachineRig) -> None:
    [a] = rig.machines("a")
    a.found()

    def connect(first: bytes = b"J") -> ssl.SSLSocket:
        plain = socket.create_connection((LOOPBACK, int(a.peer.split(":")[1])), PATIENCE_SECONDS)
        plain.sendall(first)
        return tls_context().wrap_socket(plain)

    def is_answered(*connections: ssl.SSLSocket, size_bytes: int = 1) -> bool:
        """Asks on the oldest connection, and closes all."""
        with contextlib.suppress(ConnectionError, ssl.SSLError), contextlib.ExitStack() as stack:
            oldest, *_ = map(stack.enter_context, connections)
            oldest.sendall(b"x" * size_bytes + b"\n")
            return bool(oldest.recv(1))
        return False

    rig.equal("answers to 4096 and 4097 bytes",
              [is_answered(connect(), size_bytes=size) for size in (4096, 4097)], [True, False])
    rig.equal("answers with 16 and 17 connections",
              [is_answered(*(connect() for _ in range(n))) for n in (16, 17)], [True, False])
    rig.check("no link without a certificate", not is_answered(connect(first=b"")))
    a.daemon.wait_for_line("certificate_missing")


def test_commands_that_need_the_other_nodes(rig: MachineRig) -> None:
    a, b = rig.machines("ab")
    for number, machine in enumerate((a, b), 1):
        helo, address = f"{machine.name}.out.test", f"192.0.2.{number}"
        rig.dns.put(helo, "A", address)
        machine.settings["delivery"] |= {"helo": helo, "public_address": [address]}
    rig.exits(init(a), 0)
    (a.folder / "posthouse.d/z.toml").write_text("[cluster]\nshare_ca_key = false\n")
    a.start()
    b.enter(a)
    check = ("check", "sender", "news.test", "--config", str(a.path))
    wait_for("both addresses",
             lambda: "v=spf1 ip4:192.0.2.1 ip4:192.0.2.2 ~all" in a.run(*check).stdout)
    b.command("cluster", "promote", "b")
    rig.exits(b.call("cluster remove a --force-dead"), 77, "only a has the authority's key")
    a.kill()
    alone = a.run(*check).stdout
    rig.check("no record for one node alone",
              "the other nodes are not checked" in alone and "v=spf1" not in alone, alone)
