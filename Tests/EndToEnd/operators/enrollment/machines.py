"""Nodes with folders of their own, on which init, token and join run as on separate machines."""

import datetime
import json
import os
import shutil
import subprocess
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from kit.node import PASSING_EXIT_CODES, Node, toml
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, Failure, free_port, wait_for

Ended = subprocess.CompletedProcess[str]


class Machine(Node):
    def __init__(self, program: str, folder: Path, name: str, dns_port: int) -> None:
        folder.mkdir()
        super().__init__(program, folder, name, dns_port=dns_port)
        self.folder, self.pki = folder, folder / "pki"
        self.peer = f"{LOOPBACK}:{free_port()}"
        self.renewed = self.data / "certificate.pem"

    def local(self, *words: str, content: str = "") -> Ended:
        """A command of root on this machine, which may fail."""
        self.path.write_text(toml(self.settings))
        takes_file = words[0] in ("init", "join") or words[1] in ("restore", "recover")
        options = ["--config", str(self.path)] if takes_file else []
        return subprocess.run([self.program, *words, *options], input=content, text=True,
                              capture_output=True, timeout=PATIENCE_SECONDS, check=False,
                              env=os.environ | {"POSTHOUSE_CONFIG": str(self.path)})

    def do(self, *words: str, content: str = "") -> str:
        """What a command prints. It is repeated during an election, and must then succeed."""
        def attempt() -> Ended | None:
            ended = self.local(*words, content=content)
            return None if ended.returncode in PASSING_EXIT_CODES else ended

        ended = wait_for(f"{' '.join(words)} on {self.name}", attempt)
        if ended.returncode != 0:
            raise Failure(f"{' '.join(words)}: exit code {ended.returncode}: {ended.stderr}")
        return ended.stdout.strip()

    def found(self) -> None:
        self.do("init", "--listen", self.peer)
        self.start()
        self.daemon.wait_for_line("the cluster keeps the authority")

    def token(self) -> str:
        return self.do("token", "create")

    def joining(self, at: "Machine") -> list[str]:
        return ["join", at.peer, "--join-token-file", "-", "--listen", self.peer]

    def enter(self, at: "Machine", token: str = "") -> None:
        self.do(*self.joining(at), content=token or at.token())
        self.start()

    def wipe(self) -> None:
        self.kill()
        shutil.rmtree(self.data)

    def roles(self) -> str:
        """Such as "healthy a:voter b:worker"."""
        status = json.loads(self.local("cluster", "status", "-o", "json").stdout)
        return " ".join([status["status"], *(f"{n['name']}:{n['role']}" for n in status["nodes"])])

    def reaches(self, roles: str) -> None:
        try:
            wait_for(roles, lambda: self.roles() == roles)
        except Failure as failure:
            raise Failure(f"{failure}: {self.local('cluster', 'status').stdout}") from None

    def wait_for_vote(self) -> None:
        wait_for(f"the vote of {self.name}", lambda: f"{self.name}:voter" in self.roles())

    def certificate(self) -> x509.Certificate:
        """The one that it has renewed."""
        wait_for(f"a renewal on {self.name}", self.renewed.exists)
        return x509.load_pem_x509_certificate(self.renewed.read_bytes())

    def age_certificates(self, authority: Path, days_left: int) -> None:
        """Replaces both with one that says the same, and was made a year ago."""
        old, now = self.certificate(), datetime.datetime.now(datetime.UTC)
        builder = x509.CertificateBuilder(
            old.issuer, old.subject, old.public_key(), x509.random_serial_number(),
            extensions=list(old.extensions))
        builder = builder.not_valid_before(now - datetime.timedelta(days=365))
        builder = builder.not_valid_after(now + datetime.timedelta(days=days_left))
        key = load_pem_private_key((authority / "ca.key").read_bytes(), None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        pem = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
        for path in (self.renewed, self.pki / "node.pem"):
            path.write_bytes(pem)


class MachineRig(Rig):
    """Its machines have no routes, so only a cluster with settings delivers."""

    leaves_mail_queued = True

    def machines(self, names: str) -> list[Machine]:
        made = [Machine(self.program, self.folder / f"{name}{next(self.numbers)}", name,
                        self.dns.port) for name in names]
        for machine in made:
            self.relays.append(machine)
            self.callback(machine.kill)
        return made

    def is_refused(self, machine: Machine) -> None:
        """Starts it, and waits until it is told the next step."""
        machine.launch()
        line = machine.daemon.wait_for_line("unknown_key")
        self.check("the next step", "posthouse join there with a new token" in line, line)
        self.check("no start", "ready" not in machine.daemon.lines)
        machine.kill()
