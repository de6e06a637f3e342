"""systems - what the benchmark runs: Posthouse, Debian's Postfix, and smtp-sink behind them."""

import contextlib
import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from kit.node import Node
from kit.postfix import CONCURRENCY
from kit.system import TICKS, Daemon, free_port, is_listening, stat_fields, wait_for

SESSIONS = 40


def memory(pid, name):
    """Bytes of VmRSS or VmHWM."""
    with open(f"/proc/{pid}/status") as f:
        for line in f:
            if line.startswith(name + ":"):
                return int(line.split()[1]) * 1024
    raise RuntimeError(f"no {name} of {pid}")


class Sink:
    def __init__(self):
        self.port = free_port()
        user = ["-u", "nobody"] if os.geteuid() == 0 else []
        self.daemon = Daemon("env", "-C", "/", "smtp-sink", *user, f"127.0.0.1:{self.port}", "2048")
        wait_for("the start of smtp-sink", lambda: is_listening(self.port), 0.02)

    def stop(self):
        self.daemon.kill()


class Posthouse(Node):
    def __init__(self, binary, base, sink_port=None, name="a"):
        self.folder = Path(tempfile.mkdtemp(prefix="posthouse-", dir=base))
        super().__init__(binary, self.folder, name, sink_port or 0)
        self.settings["node"]["hostname"] = "relay.bench.example"
        del self.settings["node"]["loops"]
        self.settings["relay"] = {"allow": ["127.0.0.0/8"], "max_sessions_per_address": 5000,
                                  "max_queued_messages": 10_000_000}
        self.settings["delivery"] |= {"enabled": bool(sink_port),
                                      "connections_per_destination": CONCURRENCY}
        for route in self.settings.get("route", []):
            # Postfix has no such limit, and the sink is our own.
            route["messages_per_connection"] = 1000

    @property
    def process(self):
        return self.daemon.process

    def start(self):
        """Starts the process; returns the seconds until it said `ready`."""
        begin = time.monotonic()
        self.launch()
        self.wait_until_ready(pause_seconds=0.005)
        return time.monotonic() - begin

    def status(self):
        return self.get("/v1/cluster")

    def queued(self):
        queue = self.status()["queue"]
        return -1 if queue is None else int(queue["messages"])

    def cpu(self):
        fields = stat_fields(self.process.pid)
        return (int(fields[11]) + int(fields[12])) / TICKS

    def loop_cpu(self) -> float:
        """Seconds of the event loops alone, without the threads for the disk and the log."""
        seconds = 0.0
        for task in Path(f"/proc/{self.process.pid}/task").iterdir():
            if (task / "comm").read_text().startswith("NIO-ELT"):
                seconds += int((task / "schedstat").read_text().split()[0]) / 1e9
        return seconds

    def stop(self, keep=False):
        with contextlib.suppress(subprocess.TimeoutExpired):
            super().stop()
        if not keep:
            shutil.rmtree(self.folder, ignore_errors=True)


def source(port, count, size=4096, kept=False, file=None, sessions=SESSIONS):
    """Sends with smtp-source; the seconds that it took."""
    content = ["-F", file] if file else ["-l", str(size)]
    begin = time.monotonic()
    done = subprocess.run(
        ["smtp-source", *(["-d"] if kept else []), "-s", str(sessions), "-m", str(count), *content,
         "-f", "sender@client.example", "-t", "rcpt@sink.example", f"127.0.0.1:{port}"],
        capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError("smtp-source: " + done.stderr.strip())
    return time.monotonic() - begin
