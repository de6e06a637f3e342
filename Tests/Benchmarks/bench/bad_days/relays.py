"""Starts Postfix or Posthouse with the default policy for deliveries."""

import contextlib
import os
import shutil
import socket
import subprocess
import time
from pathlib import Path

from bad_days import notices
from bad_days.scene import SMART_HOST
from bad_days.system import HOME, run, source_address

SMTP_PORT = 2500
PEER_PORT = 7000
ADMIN_PORT = 8000
START_SECONDS = 120
LOG = HOME / "log"
POSTFIX_SETTINGS = f"""\
compatibility_level=3.6
queue_directory={HOME}/queue
data_directory={HOME}/data
maillog_file={LOG}
maillog_file_prefixes={HOME}
myhostname=relay0.example.com
mydestination=
alias_maps=
inet_interfaces=loopback-only
mynetworks=127.0.0.0/8
smtp_tls_security_level=may
in_flow_delay=0
import_environment=MAIL_CONFIG LD_PRELOAD
"""
ROUTE = f'[[route]]\ndomains = ["*"]\nvia = "smtp://{SMART_HOST}:25"\ntls = "may"\n'
# A node's lease must outlast several steps of the clock. Elections need no such setting, because
# a node counts at most five of Raft's ticks each time that it wakes.
LONG_LEASES = '[cluster]\nsession_time = "1m"\n'

Process = subprocess.Popen[bytes]


def launch(port: int, *words: str | Path) -> Process:
    with LOG.open("a") as log:
        process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    deadline = time.monotonic() + START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with (contextlib.suppress(OSError),
              socket.create_connection(("127.0.0.1", port), START_SECONDS) as client):
            if client.recv(3) == b"220":
                return process
        time.sleep(0.1)
    raise RuntimeError(f"{words[0]} did not start:\n{LOG.read_text()}")


def start_postfix(smart_host: bool) -> list[Process]:
    for name in ("etc", "queue", "data"):
        (HOME / name).mkdir()
    shutil.chown(HOME / "data", "postfix")
    folder = HOME / "etc"
    (folder / "main.cf").write_text(POSTFIX_SETTINGS + f"relayhost=[{SMART_HOST}]\n" * smart_host)
    services = [f"127.0.0.1:{SMTP_PORT} inet n - n - - smtpd"]
    for line in Path("/usr/share/postfix/master.cf.dist").read_text().splitlines():
        row = line.split()
        if line[:1].isalpha() and row[1] != "inet" and row[7] != "pipe":
            # The fifth column switches chroot off.
            services.append(" ".join([*row[:4], "n", *row[5:]]))
    (folder / "master.cf").write_text("\n".join(services) + "\n")
    # Postfix waits before it reads a file that has just changed.
    os.utime(folder / "main.cf", (0, 0))
    run("postfix", "-c", folder, "post-install", "create-missing")
    return [launch(SMTP_PORT, "/usr/lib/postfix/sbin/master", "-c", folder, "-s")]


def node_settings(node: int, source: str) -> str:
    return f"""\
[node]
name = "n{node}"
hostname = "relay{node}.example.com"
data = "{HOME}/n{node}/data"
[[listener]]
address = "127.0.0.1:{SMTP_PORT + node}"
[admin]
listen = "127.0.0.1:{ADMIN_PORT + node}"
[dns]
servers = ["127.0.0.1"]
[delivery]
postmaster = "ops@example.com"
{source}
[notify]
url = "http://127.0.0.1:{notices.PORT}/"
"""


def start_posthouse(program: str, nodes: int, smart_host: bool) -> list[Process]:
    os.environ["POSTHOUSE_SERVER"] = f"http://127.0.0.1:{ADMIN_PORT}"
    files = [HOME / f"n{node}/posthouse.toml" for node in range(nodes)]
    processes = []
    for node, file in enumerate(files):
        file.parent.mkdir()
        source = f'source = ["{source_address(node)}"]' if nodes > 1 else ""
        file.write_text(node_settings(node, source) + ROUTE * smart_host)
        own = ["--config", file, "--listen", f"127.0.0.1:{PEER_PORT + node}"]
        if node:
            token = run(program, "token", "create", "--config", files[0])
            run(program, "join", f"127.0.0.1:{PEER_PORT}", "--token-file", "-", *own, stdin=token)
        elif nodes > 1:
            run(program, "init", *own)
            # The other nodes copy this setting when they join.
            cluster = file.parent / "posthouse.d/cluster.toml"
            cluster.write_text(cluster.read_text().replace("[cluster]\n", LONG_LEASES))
        processes.append(launch(SMTP_PORT + node, program, "serve", "--config", file))
    return processes
