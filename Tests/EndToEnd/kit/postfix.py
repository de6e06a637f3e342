"""A private instance of Debian's Postfix, which leaves the system's own alone. Needs root."""

import os
import pwd
import shutil
import subprocess
import tempfile
import time

from kit.smtp_client import Client
from kit.system import TICKS, free_port, is_listening, stat_fields, wait_for

# Connections that it may open to the next host.
CONCURRENCY = 50


class Postfix:
    name = "postfix"

    def __init__(self, base, sink_port=None):
        self.sink_port = sink_port
        self.folder = tempfile.mkdtemp(prefix="postfix-", dir=base)
        os.chmod(self.folder, 0o755)
        self.config = f"{self.folder}/etc"
        self.port = free_port()
        for name in ("etc", "queue", "data"):
            os.mkdir(f"{self.folder}/{name}")
        owner = pwd.getpwnam("postfix")
        os.chown(f"{self.folder}/data", owner.pw_uid, owner.pw_gid)
        self.write_main()
        self.write_master()
        self.master = None

    def write_main(self):
        # Accepting alone: into the hold queue, so that no delivery is tried or put off.
        target = (f"relayhost = [127.0.0.1]:{self.sink_port}" if self.sink_port else
                  "smtpd_end_of_data_restrictions = check_client_access static:HOLD")
        with open(f"{self.config}/main.cf", "w") as f:
            f.write(f"""compatibility_level = 3.6
queue_directory = {self.folder}/queue
data_directory = {self.folder}/data
myhostname = relay.bench.example
mydestination =
mynetworks = 127.0.0.0/8
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
{target}
smtpd_recipient_restrictions = permit_mynetworks, reject
smtpd_client_connection_count_limit = 0
default_process_limit = 200
default_destination_concurrency_limit = {CONCURRENCY}
smtp_destination_concurrency_limit = {CONCURRENCY}
initial_destination_concurrency = {CONCURRENCY}
qmgr_message_active_limit = 40000
message_size_limit = 60000000
in_flow_delay = 0
smtp_dns_support_level = disabled
smtp_tls_security_level = none
smtpd_tls_security_level = none
notify_classes =
maillog_file = {self.folder}/maillog
maillog_file_prefixes = {self.folder}
""")

    def write_master(self):
        lines = []
        with open("/usr/share/postfix/master.cf.dist") as f:
            for line in f:
                fields = line.split()
                if line[:1] in "#\n \t" or len(fields) < 8:
                    continue
                if fields[0] in ("pickup", "maildrop", "uucp", "ifmail", "bsmtp", "scalemail",
                                 "scalemail-backend", "mailman", "postlog"):
                    continue
                if fields[0] == "smtp" and fields[1] == "inet":
                    fields[0] = f"127.0.0.1:{self.port}"
                fields[4] = "n"  # no chroot: nothing is copied into the temporary queue
                lines.append(" ".join(fields))
        lines.append("postlog unix-dgram n - n - 1 postlogd")
        with open(f"{self.config}/master.cf", "w") as f:
            f.write("\n".join(lines) + "\n")

    def control(self, word):
        return subprocess.run(["postfix", "-c", self.config, word], capture_output=True, text=True)

    def start(self):
        begin = time.monotonic()
        done = self.control("start")
        if done.returncode != 0:
            raise RuntimeError("postfix did not start:\n" + done.stdout + done.stderr)
        wait_for("the start of Postfix", lambda: is_listening(self.port), 0.02)
        Client(self.port).close()
        with open(f"{self.folder}/queue/pid/master.pid") as f:
            self.master = int(f.read())
        return time.monotonic() - begin

    def queued(self):
        count = 0
        for name in ("incoming", "active", "deferred", "maildrop"):
            for _, _, files in os.walk(f"{self.folder}/queue/{name}"):
                count += len(files)
        return count

    def cpu(self):
        """Master, its children, and the children that it has seen end."""
        own = stat_fields(self.master)
        ticks = sum(int(own[i]) for i in (11, 12, 13, 14))
        for pid in os.listdir("/proc"):
            if not pid.isdigit():
                continue
            fields = stat_fields(pid)
            if fields and int(fields[1]) == self.master:
                ticks += int(fields[11]) + int(fields[12])
        return ticks / TICKS

    def stop(self, keep=False):
        if self.master:
            self.control("stop")
            end = time.monotonic() + 10
            while os.path.exists(f"/proc/{self.master}") and time.monotonic() < end:
                time.sleep(0.05)
            if os.path.exists(f"/proc/{self.master}"):
                self.control("abort")
        if not keep:
            shutil.rmtree(self.folder, ignore_errors=True)
