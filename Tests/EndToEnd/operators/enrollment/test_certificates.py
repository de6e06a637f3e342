"""Renewal, the admin port's certificate, new keys, a new authority, and restored backups."""

import http.client
import json
import shutil
import signal
import socket
import ssl

from cryptography import x509

from kit.system import LOOPBACK, PATIENCE_SECONDS, run, wait_for
from operators.enrollment.machines import Machine, MachineRig


def ready_status(machine: Machine, name: str) -> int:
    """Over TLS, which must be good for this name by the machine's ca.pem."""
    context = ssl.create_default_context(cafile=machine.pki / "ca.pem")
    port = int(machine.admin.rpartition(":")[2])
    connection = http.client.HTTPConnection(LOOPBACK, port)
    with context.wrap_socket(socket.create_connection((LOOPBACK, port), PATIENCE_SECONDS),
                             server_hostname=name) as connection.sock:
        connection.request("GET", "/readyz")
        return connection.getresponse().status


def test_renewal(rig: MachineRig) -> None:
    a, b = rig.machines("ab")
    a.found()
    b.do(*b.joining(a), content=a.token())
    b.settings["admin"]["listen"] = b.admin.replace(LOOPBACK, "0.0.0.0")
    b.start()
    b.daemon.wait_for_line("certificate is renewed")
    with rig.case("the admin port has the node's certificate"):
        for name in (LOOPBACK, "relay.test", "localhost", "b"):
            rig.equal(f"the status for {name}", ready_status(b, name), 200)
        key = rig.folder / "read.key"
        made = b.do("key", "create", "reader", "--role", "read", "-o", "json")
        key.write_text(json.loads(made)["token"])
        login = ["login", f"https://{b.admin}", "--token-file", str(key), "--fingerprint"]
        fingerprint = a.do("ca", "show", "--config", str(a.path))
        run(rig.folder, "env", f"XDG_CONFIG_HOME={rig.folder}", f"HOME={rig.folder}", rig.program,
            *login, fingerprint)
    with rig.case("a running node renews in time, and a restart changes nothing"):
        count = len(b.logged("the node's certificate is renewed"))
        b.age_certificates(a.pki, days_left=100)
        wait_for("a renewal", lambda: len(b.logged("the node's certificate is renewed")) > count)
        fresh = b.certificate()
        b.restart()
        rig.equal("the certificate", b.certificate(), fresh)
    with rig.case("an empty disk with an expired certificate is told the next step"):
        b.stop()
        b.age_certificates(a.pki, days_left=-30)
        b.wipe()
        b.launch()
        line = b.daemon.wait_for_line("other nodes will refuse this one")
        rig.check("the step", "expired at" in line and "posthouse join" in line, line)
        b.wipe()
        b.enter(a)


def give_new_key(rig: MachineRig, machine: Machine, authority: Machine) -> None:
    run(rig.folder, rig.program, "ca", "issue", str(authority.pki), "--node", machine.name)
    for ending in ("key", "pem"):
        (authority.pki / f"{machine.name}.{ending}").replace(machine.pki / f"node.{ending}")


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    own = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
    its = authority.extensions.get_extension_for_class(x509.SubjectKeyIdentifier)
    return own.value.key_identifier == its.value.digest


def test_keys(rig: MachineRig) -> None:
    a, b, c = rig.machines("abc")
    a.found()
    b.enter(a)
    with rig.case("running nodes may change their keys, all at once"):
        old = b.certificate()
        for machine in (a, b):
            give_new_key(rig, machine, a)
        for machine in (a, b):
            machine.daemon.process.send_signal(signal.SIGHUP)
        for machine in (a, b):
            machine.daemon.wait_for_line("the node's new key is recorded")
        wait_for("certificates for the new keys",
                 lambda: a.renewed.exists() and b.certificate() != old)
        a.restart()
        b.restart()
    with rig.case("a stopped node may not"):
        b.stop()
        shutil.copytree(b.pki, b.folder / "former")
        give_new_key(rig, b, a)
        rig.is_refused(b)
        shutil.copytree(b.folder / "former", b.pki, dirs_exist_ok=True)
        b.start()
    with rig.case("the authority is replaced"):
        folder = rig.folder / "second"
        run(rig.folder, rig.program, "ca", "init", str(folder))
        new, former = (folder / "ca.pem").read_bytes(), (a.pki / "ca.pem").read_bytes()
        for machine in (a, b):
            (machine.pki / "ca.pem").write_bytes(new + former)
            machine.reload()
        b.settings["cluster"] = {"ca_key": str(folder / "no.key"), "share_ca_key": True}
        b.restart()
        rig.exits(b.local("check", "config", "--config", str(b.path)), 78, "no.key")
        wait_for("the warning", lambda: "no.key" in a.local("cluster", "status").stdout)
        b.settings["cluster"]["ca_key"] = str(folder)
        rig.exits(b.local("check", "config", "--config", str(b.path)), 78, str(folder))
        b.settings["cluster"]["ca_key"] = str(folder / "ca.key")
        b.restart()
        second = x509.load_pem_x509_certificate(new)
        wait_for("new certificates",
                 lambda: all(is_issued_by(machine.certificate(), second) for machine in (a, b)))
        for machine in (a, b):
            (machine.pki / "ca.pem").write_bytes(new)
            machine.restart()
        c.enter(a)
        c.reaches("healthy a:voter b:voter c:voter")


def test_restore(rig: MachineRig) -> None:
    a, b, c, x, y = rig.machines("abcxy")
    backup = str(rig.folder / "backup")
    a.found()
    b.enter(a)
    b.do("backup", "save", backup)
    b.stop()
    a.stop()
    with rig.case("a recovered node keeps the authority, without having its file"):
        b.do("cluster", "recover", "--yes")
        b.start()
        c.enter(b)
        b.kill()
        c.kill()
    with rig.case("a backup is restored on a machine with an authority of its own"):
        x.do("init", "--listen", x.peer)
        x.do("backup", "restore", backup, "--yes", "--force")
        x.start()
        y.enter(x)
        x.reaches("healthy x:voter y:worker")
        x.kill()
        y.kill()
    with rig.case("and on the first machine, whose seal key is lost"):
        a.wipe()
        a.do("backup", "restore", backup, "--yes", "--force")
        a.start()
        a.daemon.wait_for_line("the cluster keeps the authority")
        b.wipe()
        b.start()
        b.token()
