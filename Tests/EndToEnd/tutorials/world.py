"""What a tutorial takes for granted: machines, a name server, and a provider that takes mail.

Each machine has its own network, host name, /etc, /root and /var/lib. The process that runs the
page is the router between them, and answers for the Internet at one address.
"""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import dkim

from kit.acme_ca import AcmeCA
from kit.certificates import PRIVATE_CA, Certificate
from kit.name_server import NameServer
from kit.next_host import TLS, NextHost
from kit.system import Listener

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# Seen by all machines.
SHARED = Path("/run/world")
ADDRESSES = {"mail": "203.0.113.25", "a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3",
             "d": "10.0.0.4", "e": "10.0.0.5", "f": "10.0.0.6", "g": "10.0.0.7",
             "desk": "10.0.0.100", "lb": "10.0.0.250", "outside": "192.0.2.50",
             "mx1": "203.0.113.31", "mx2": "203.0.113.32", "mx3": "203.0.113.33"}
# The second address of the load balancer.
PUBLIC_ADDRESS = "203.0.113.80"
INTERNET = "198.51.100.1"
SMART_HOST_LOGIN = "relay@example.com:smart-secret"
RECORDS = f"""
gmail-smtp-in.l.google.com. A {INTERNET}
example.net. MX 10 mx.example.net.
mx.example.net. A {INTERNET}
"""
STAND_INS = ("install-package", "install-haproxy", "install-rspamd", "signed-by", "scp",
             "systemctl", "log-in")
BOOT = """
hostname {name}
mount -t overlay overlay -o lowerdir=/etc,upperdir={disk}/etc,workdir={disk}/work /etc
mount --bind {disk}/root /root
mount --bind {disk}/lib /var/lib
mount -t tmpfs -o mode=755 tmpfs /srv
mount -t tmpfs -o mode=755 tmpfs /usr/local/sbin
rm -rf /etc/posthouse /etc/resolv.conf
echo nameserver {internet} >/etc/resolv.conf
if [ -e {shared}/roots.pem ]; then
    cat {shared}/roots.pem >>/etc/ssl/certs/ca-certificates.crt
    cp {shared}/roots.pem "/etc/ssl/certs/$(openssl x509 -hash -noout -in {shared}/roots.pem).0"
fi
ip link set lo up && ip link set eth0 up
ip address add {address}/24 dev eth0 && ip route add default dev eth0
cd
"""


def shell(command):
    subprocess.run(["sh", "-ec", command], check=True)


class Machine:
    def __init__(self, name, disk):
        self.disk = disk
        for folder in ("etc", "work", "root", "lib"):
            (disk / folder).mkdir(parents=True)
        variables = {"PATH": f"{SHARED}/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8",
                     "TMPDIR": "/root", "LD_LIBRARY_PATH": os.environ.get("LD_LIBRARY_PATH", "")}
        self.shell = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "bash"], env=variables, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.run("true")
        address = ADDRESSES[name]
        shell(f"ip link add to-{name} type veth peer eth0 netns {self.shell.pid}; "
              f"ip link set to-{name} up; ip route add {address} dev to-{name}; "
              f"echo 1 >/proc/sys/net/ipv4/conf/to-{name}/proxy_arp")
        (SHARED / address).symlink_to(f"/proc/{self.shell.pid}/root")
        is_ok, output = self.run(
            BOOT.format(name=name, disk=disk, address=address, internet=INTERNET, shared=SHARED))
        assert is_ok, output
        if name == "lb":
            shell(f"ip route add {PUBLIC_ADDRESS} dev to-lb")
            self.run(f"ip address add {PUBLIC_ADDRESS}/32 dev eth0")

    def run(self, block):
        """Whether every command succeeded, and the output. Folder and variables stay."""
        (self.disk / "block").write_text(block + "\n")
        print(f"failed=0; trap failed=1 ERR; set -E; . {self.disk}/block </dev/null; "
              "printf '\\n@end %s\\n' $failed",
              file=self.shell.stdin, flush=True)
        lines = []
        for line in self.shell.stdout:
            if line.startswith("@end "):
                return line == "@end 0\n", "".join(lines)
            lines.append(line)
        raise AssertionError(f"the shell has ended: {''.join(lines)}")

    def serve(self, block):
        """The server loses its parent, so that `World.conclude` gets its exit code."""
        is_ok, _ = self.run(f": >/root/log; ( (\n{block}\n) >>/root/log 2>&1 & ); systemctl await")
        assert is_ok, self.log()

    def log(self):
        return self.run("tail -n 30 /root/log")[1]


class Provider(NextHost):
    def offer_submission(self):
        """Adds port 587, a certificate for all names in example.net, and AUTH."""
        self.certificate, self.tls = Certificate("*.example.net", PRIVATE_CA), TLS.WORKS
        self.extensions = (*self.extensions, "AUTH PLAIN")
        self.submission = Listener(self.address, 587, self._serve)


class World:
    def __init__(self, program):
        self.machines = {}
        self.password = ""
        shell(f"ip link set lo up; ip address add {INTERNET}/32 dev lo; "
              "echo 1 >/proc/sys/net/ipv4/ip_forward; "
              f"mount -t tmpfs -o mode=755 tmpfs /run; mkdir -p {SHARED}/bin /run/systemd/system")
        self.disks = Path(tempfile.mkdtemp(dir="/run"))
        self.disks.chmod(0o755)
        shutil.copy(program, SHARED / "bin/posthouse")
        shutil.copy(ROOT / "Deploy/deb/posthouse.toml", SHARED)
        for name in ("haproxy", "rspamd"):
            shutil.copytree(ROOT / "Deploy" / name, SHARED / "examples" / name)
        for name in STAND_INS:
            shutil.copy(HERE / "stand-ins", SHARED / "bin" / name)
        self.dns = NameServer(INTERNET, 53)
        self.dns.ttl_seconds = 1
        self.dns.publish(RECORDS)
        self.host = Provider(INTERNET, 25, name="mx.example.net", script=self.note_signature)
        self.host.replies["nobody@example.com"] = "550 5.1.1 No such user"

    def start_ca(self):
        """Pebble takes the place of Let's Encrypt. Call this before the first machine boots."""
        self.ca = AcmeCA(self.disks, self.dns, 80)
        (SHARED / "roots.pem").write_text(self.ca.root + PRIVATE_CA.chain.decode())
        # Only machines that have these roots can verify the provider.
        self.host.offer_submission()
        (SHARED / "test-ca.toml").write_text(
            f'[acme]\ndirectory = "{self.ca.settings["directory"]}"\n')

    def machine(self, name):
        if name not in self.machines:
            self.machines[name] = Machine(name, self.disks / name)
        return self.machines[name]

    def conclude(self, recipients):
        """No node may have crashed, and the provider has mail only for these recipients.

        As the first process of its namespace, this one has inherited all nodes, also the dead.
        """
        nodes = subprocess.run(["pgrep", "--parent", "1", "--exact", "posthouse"],
                               capture_output=True).stdout.split()
        for pid in nodes:
            os.kill(int(pid), signal.SIGTERM)
        codes = [os.waitstatus_to_exitcode(os.waitpid(int(pid), 0)[1]) for pid in nodes]
        print(f"the nodes' exit codes: {codes}")
        assert set(codes) <= {0, -signal.SIGKILL}, "a node has crashed"
        others = self.host.mails.keys() - self.host.expected - recipients
        assert not others, f"other mail for {sorted(others)}"

    def text_record(self, name, timeout=0):
        records = self.dns.records.get(name.decode().rstrip(".").lower(), {}).get("TXT")
        return b"".join(records[0].strings) if records else None

    def note_signature(self, stage, session):
        """The provider accepts every message, and notes the domain whose DKIM signature holds."""
        if stage == "dot" and (verifier := dkim.DKIM(session.content)).verify(
                dnsfunc=self.text_record):
            (SHARED / f"signed-by-{verifier.domain.decode()}").touch()
