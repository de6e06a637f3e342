"""relays - what real-mail measures: Posthouse, and Postfix with OpenDKIM and Dovecot."""

import contextlib
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from kit.node import Table, toml
from kit.system import TICKS, Failure, run, stat_fields, wait_for, write_secret
from real_mail.world import RELAY_NAME, SELECTOR, SENDER_DOMAIN, dkim_key

# clients.c has the same.
USER, PASSWORD, TOKEN = "app", "real-mail", "real-mail-real-mail-real-mail-00"
# One for each node. The first three nodes vote, and the others are workers.
ADDRESSES = [f"192.0.2.{n}" for n in range(1, 10)]
VOTERS = 3
ANYBODY = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANYBODY.check_hostname, ANYBODY.verify_mode = False, ssl.CERT_NONE


def read(path: str | Path) -> str:
    """Empty if the process has gone."""
    try:
        return Path(path).read_text()
    except OSError:
        return ""


def family(pid: int) -> list[int]:
    children = read(f"/proc/{pid}/task/{pid}/children").split()
    return [pid] + [member for child in children for member in family(int(child))]


def cpu_of(pid: int) -> float:
    """Seconds of a process and of its children, living or ended."""
    return sum(int(field) for member in family(pid)
               for field in (stat_fields(member) or [])[11:15]) / TICKS


def bytes_of(path: str, name: str) -> int:
    return sum(int(line.split()[1]) * 1024 for line in read(path).splitlines()
               if line.startswith(name + ":"))


class Relay:
    addresses = ADDRESSES[:1]

    def __init__(self, base: Path) -> None:
        self.folder = Path(tempfile.mkdtemp(dir=base))
        self.folder.chmod(0o755)
        self.processes: list[subprocess.Popen[bytes]] = []

    def launch(self, *words: object) -> None:
        with open(self.folder / f"log{len(self.processes)}", "wb") as log:
            self.processes.append(subprocess.Popen(
                list(map(str, words)), stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def logs(self, whole: bool = False) -> str:
        return "\n".join(read(path)[0 if whole else -1500:] for path in self.folder.glob("log*"))

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        def has_happened() -> bool:
            if any(process.poll() is not None for process in self.processes):
                raise Failure(f"a process has ended before {what}")
            return condition()

        try:
            wait_for(what, has_happened, 0.05)
        except Failure as failure:
            raise Failure(f"{failure}\n{self.logs()}") from None

    def cpu(self) -> list[float]:
        """Seconds of each node."""
        return [sum(cpu_of(process.pid) for process in self.processes)]

    def threads(self) -> Counter[str]:
        """Seconds of each thread; empty if the relay's work is spread over processes."""
        return Counter()

    def memory(self) -> int:
        return sum(bytes_of(f"/proc/{pid}/smaps_rollup", "Pss")
                   for process in self.processes for pid in family(process.pid))

    def stop(self) -> None:
        members = [pid for process in self.processes for pid in family(process.pid)]
        for pid in members:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for process in self.processes:
            process.wait()
        for pid in members:  # This is process 1 of its namespace, and inherits the orphans.
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)


class Posthouse(Relay):
    """Default settings, but for the user's hourly limit and the made-up DNS root."""

    def __init__(self, base: Path, delivers: bool, program: str, nodes: int, more: str) -> None:
        super().__init__(base)
        here = self.folder
        self.base, self.delivers, self.program = base, delivers, program
        run(here, program, "user", "add", USER, "--file", "users", content=PASSWORD + "\n")
        write_secret(here / "token", f"{TOKEN}\n".encode())
        (here / "posthouse.d").mkdir()
        (here / "posthouse.d" / "more.toml").write_text(more)
        if nodes > 1:
            run(here, program, "ca", "init", "ca")
        self.grow(nodes)

    def grow(self, nodes: int) -> None:
        """Starts those that do not run yet."""
        here, program = self.folder, self.program
        self.addresses = ADDRESSES[:nodes]
        for n, address in list(enumerate(self.addresses))[len(self.processes):]:
            if nodes > 1:
                run(here, program, "ca", "issue", "ca", "--node", f"n{n}", "--address", address)
            (here / f"n{n}.toml").write_text(toml(self.settings(self.base, n, self.delivers)))
            self.launch(program, "serve", "--config", here / f"n{n}.toml")
        self.wait_for("the start of all nodes", lambda: all(map(self.is_ready, self.addresses)))

    def settings(self, base: Path, node: int, delivers: bool) -> Table:
        here, name, address = self.folder, f"n{node}", self.addresses[node]
        identity = {"certificate": f"{base}/chain.pem", "key": f"{base}/server.key"}
        settings: Table = {
            "node": {"name": name, "hostname": RELAY_NAME, "data": f"{here}/data{node}"},
            "listener": [{"address": f"{address}:587", "mode": "submission", "tls": "starttls",
                          **identity}],
            "relay": {"users": f"{here}/users", "max_messages_per_user_per_hour": 10_000_000},
            "delivery": {"enabled": delivers, "postmaster": f"postmaster@{SENDER_DOMAIN}"},
            "dns": {"trust_anchor": f"{base}/anchor"},
            "dkim": {"keys": f"{base}/dkim/{{domain}}/{{selector}}.pem"},
            "admin": {"listen": f"{address}:8680", "token_file": f"{here}/token", **identity}}
        if len(self.addresses) > 1:
            settings["cluster"] = {
                "name": "bench", "listen": f"{address}:7650", "ca": f"{here}/ca/ca.pem",
                "seeds": [f"n{n}@{seed}:7650" for n, seed in enumerate(self.addresses[:VOTERS])],
                "certificate": f"{here}/ca/{name}.pem", "key": f"{here}/ca/{name}.key"}
        return settings

    def get(self, address: str, path: str) -> str:
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ANYBODY))
        opener.addheaders = [("Authorization", f"Bearer {TOKEN}")]
        with opener.open(f"https://{address}:8680{path}", timeout=60) as answer:
            return str(answer.read(), "utf-8")

    def is_ready(self, address: str) -> bool:
        """It takes mail, and knows all other nodes."""
        try:
            self.get(address, "/readyz")
            return len(json.loads(self.get(address, "/v1/cluster"))["nodes"]) == len(self.addresses)
        except OSError:
            return False

    def cpu(self) -> list[float]:
        return [cpu_of(process.pid) for process in self.processes]

    def threads(self) -> Counter[str]:
        return Counter({str(task): int(read(task / "schedstat").partition(" ")[0] or 0) / 1e9
                        for process in self.processes
                        for task in Path(f"/proc/{process.pid}/task").iterdir()})

    def memory(self) -> int:
        return sum(bytes_of(f"/proc/{process.pid}/status", "VmHWM") for process in self.processes)


class Postfix(Relay):
    """Tuned for the work: more processes, no flow delay, no client lookups, no IPv6, cached TLS
    sessions and connections, and a password without a slow hash. No DNSSEC and no MTA-STS."""

    def __init__(self, base: Path, delivers: bool, more: str) -> None:
        super().__init__(base)
        here = self.folder
        for name in ("etc", "queue", "data"):
            (here / name).mkdir()
        shutil.chown(here / "data", "postfix")
        self.start_dovecot()
        if delivers:
            self.start_opendkim(base)
        work = (f"smtpd_milters = unix:{here}/opendkim" if delivers else
                "smtpd_end_of_data_restrictions = check_client_access static:HOLD")
        (here / "etc" / "main.cf").write_text(f"""compatibility_level = 3.6
queue_directory = {here}/queue
data_directory = {here}/data
maillog_file = {here}/log-mail
maillog_file_prefixes = {here}
myhostname = {RELAY_NAME}
mydestination =
alias_maps =
notify_classes =
inet_interfaces = {self.addresses[0]}
inet_protocols = ipv4
default_process_limit = 300
initial_destination_concurrency = 20
max_use = 1000
in_flow_delay = 0
smtpd_client_connection_count_limit = 0
smtpd_peername_lookup = no
smtpd_tls_security_level = encrypt
smtpd_tls_chain_files = {base}/server.key, {base}/chain.pem
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = {here}/dovecot/sign-in
smtpd_relay_restrictions = permit_sasl_authenticated, reject
smtp_tls_security_level = may
smtp_tls_session_cache_database = btree:{here}/data/smtp_scache
smtp_tls_connection_reuse = yes
smtp_connection_cache_destinations = static:all
{work}
{more}
""")
        services = [f"{self.addresses[0]}:587 inet n - n - - smtpd",
                    "tlsproxy unix - - n - 0 tlsproxy"]
        for line in read("/usr/share/postfix/master.cf.dist").splitlines():
            fields = line.split()
            if line[:1].isalpha() and fields[1] != "inet" and fields[7] not in ("pipe", "pickup"):
                services.append(" ".join(fields[:4] + ["n"] + fields[5:]))  # no chroot
        (here / "etc" / "master.cf").write_text("\n".join(services) + "\n")
        # Postfix waits until its settings are a second old.
        os.utime(here / "etc" / "main.cf", (time.time() - 60,) * 2)
        run(here, "postfix", "-c", f"{here}/etc", "check")
        self.launch("/usr/lib/postfix/sbin/master", "-c", here / "etc", "-s")
        self.wait_for("the start of Postfix", self.is_listening)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.addresses[0], 587)) == 0

    def start_dovecot(self) -> None:
        here = self.folder
        (here / "users").write_text(f"{USER}:{{PLAIN}}{PASSWORD}\n")
        (here / "dovecot.conf").write_text(f"""base_dir = {here}/dovecot
state_dir = {here}/dovecot
log_path = {here}/log-dovecot
protocols = none
ssl = no
auth_mechanisms = plain login
passdb {{
  driver = passwd-file
  args = {here}/users
}}
service auth {{
  unix_listener sign-in {{
    mode = 0666
  }}
}}
""")
        self.launch("dovecot", "-F", "-c", here / "dovecot.conf")
        self.wait_for("the start of Dovecot", (here / "dovecot" / "sign-in").exists)

    def start_opendkim(self, base: Path) -> None:
        (self.folder / "opendkim.conf").write_text(
            f"Mode s\nDomain {SENDER_DOMAIN}\nSelector {SELECTOR}\nKeyFile {dkim_key(base)}\n"
            "RequireSafeKeys no\nOversignHeaders From\nCanonicalization relaxed/relaxed\n"
            f"Socket local:{self.folder}/opendkim\nUMask 0\nBackground no\n")
        self.launch("opendkim", "-f", "-x", self.folder / "opendkim.conf")
        self.wait_for("the start of OpenDKIM", (self.folder / "opendkim").exists)
