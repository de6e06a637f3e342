"""Postfix and Exim as hosts that accept all mail, and then bounce what has no mailbox. Needs root.

Each has the mailboxes `ok…`, and sends its bounces to the first node that takes them.
"""

import contextlib
import os
import shutil
import signal
import tempfile
from collections.abc import Sequence
from pathlib import Path

from kit.messages import STRANGER
from kit.postfix import Postfix
from kit.system import LOOPBACK, ROOT, Daemon, Failure, run, stat_fields, wait_for

EXIM = ROOT / ".build/exim/usr/sbin/exim4"
# Of the user that Debian's Exim insists on. It exists only in Exim's own mount namespace.
EXIM_ID = 64_025


class BouncingPostfix:
    domain, address = "postfix.test", "127.0.0.3"

    def __init__(self, port: int, node_ports: Sequence[int]) -> None:
        self.postfix = Postfix(tempfile.gettempdir(), node_ports[0])
        folder, service = Path(self.postfix.folder), f"{self.address}:{port}"
        (folder / "aliases").write_text("/^ok/ /dev/null\n")
        postconf = ("postconf", "-c", self.postfix.config)
        run(folder, *postconf, "-M", f"{service}/inet={service} inet n - n - - smtpd")
        # `postqueue -f` needs it.
        run(folder, *postconf, "-M", "pickup/unix=pickup unix n - n 60 1 pickup")
        run(folder, *postconf, "-e", f"myhostname=mx.{self.domain}", f"mydestination={self.domain}",
            "mailbox_size_limit=0", "local_recipient_maps=",
            f"alias_maps=regexp:{folder}/aliases", "alias_database=",
            "relayhost=" + ", ".join(f"[{LOOPBACK}]:{one}" for one in node_ports),
            f"smtp_bind_address={STRANGER}", "smtpd_peername_lookup=no", "queue_run_delay=1s",
            "minimal_backoff_time=1s", "maximal_backoff_time=1s", "smtp_mx_session_limit=0",
            "smtp_destination_concurrency_limit=5", "initial_destination_concurrency=5")
        self.postfix.start()

    @property
    def log(self) -> str:
        return Path(self.postfix.folder, "maillog").read_text(errors="replace")

    def queued(self) -> int:
        """Also retries: if Postfix finds a message still locked, it waits for a minute or more."""
        run(ROOT, "postqueue", "-c", self.postfix.config, "-f")
        return int(self.postfix.queued())

    def close(self) -> None:
        self.postfix.stop()


class BouncingExim:
    domain, address = "exim.test", "127.0.0.4"

    def __init__(self, port: int, node_ports: Sequence[int]) -> None:
        if not EXIM.exists():
            raise Failure("Exim is missing: run Tests/EndToEnd/tenants/reports/install")
        self.folder = folder = Path(tempfile.mkdtemp(prefix="exim-"))
        folder.chmod(0o755)
        shutil.copy(EXIM, folder / "exim")
        (folder / "spool").mkdir()
        os.chown(folder / "spool", EXIM_ID, EXIM_ID)
        for name, rest in (("passwd", f"{EXIM_ID}::/:/bin/false"), ("group", "")):
            known = Path("/etc", name).read_text()
            (folder / name).write_text(f"Debian-exim:x:{EXIM_ID}:{rest}\n{known}")
        (folder / "exim.conf").write_text(self._settings(port, node_ports))
        for name in ("passwd", "group", "exim.conf"):
            (folder / name).chmod(0o644)
        self.daemon = Daemon(
            "unshare", "--mount", "sh", "-ec",
            'mount --bind "$0/passwd" /etc/passwd; mount --bind "$0/group" /etc/group; '
            'exec "$0/exim" -C "$0/exim.conf" -bdf -q1s', str(folder))
        wait_for("Exim", lambda: self.daemon.check_running() or "listening" in self.log)

    def _settings(self, port: int, node_ports: Sequence[int]) -> str:
        hosts = " : ".join(f"{LOOPBACK}::{one}" for one in node_ports)
        return f"""
exim_path = {self.folder}/exim
spool_directory = {self.folder}/spool
log_file_path = {self.folder}/spool/%slog
pid_file_path = {self.folder}/spool/pid
primary_hostname = mx.{self.domain}
local_interfaces = {self.address}.{port}
deliver_drop_privilege = true
keep_environment =
tls_advertise_hosts =
smtp_accept_max = 0
acl_smtp_rcpt = accept

begin routers
mailboxes:
  driver = redirect
  domains = {self.domain}
  allow_fail
  data = ${{if match{{$local_part}}{{^ok}}{{:blackhole:}}{{:fail: No such user here}}}}
back:
  driver = manualroute
  route_list = * "{hosts}"
  hosts_randomize
  self = send
  transport = nodes

begin transports
nodes:
  driver = smtp
  interface = {STRANGER}
  allow_localhost
  hosts_try_fastopen =

begin retry
* * F,1h,1s
"""

    @property
    def log(self) -> str:
        path = self.folder / "spool/mainlog"
        return path.read_text(errors="replace") if path.exists() else ""

    def queued(self) -> int:
        return len(list(self.folder.glob("spool/input/*-H")))

    def close(self) -> None:
        children = [int(pid) for pid in os.listdir("/proc") if pid.isdigit()
                    and (stat_fields(pid) or ["", ""])[1] == str(self.daemon.process.pid)]
        self.daemon.kill()
        for pid in children:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        shutil.rmtree(self.folder, ignore_errors=True)
