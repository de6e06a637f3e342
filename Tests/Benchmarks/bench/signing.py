"""signing - relaying with DKIM: Posthouse, and Postfix with OpenDKIM, with the same RSA key."""

import os
import statistics
import subprocess
import time
from typing import Any

from kit.system import free_port
from systems import SESSIONS, Sink, source

BARE = {"on one core": 1, "on all cores": len(os.sched_getaffinity(0))}


class OpenDKIM:
    def __init__(self, base: str) -> None:
        self.port = free_port()
        with open(f"{base}/opendkim.conf", "w") as f:
            f.write(f"Mode s\nDomain client.example\nSelector s\nRequireSafeKeys no\n"
                    f"KeyFile {base}/keys/client.example/s.pem\nOversignHeaders From\n"
                    f"Canonicalization relaxed/relaxed\nSocket inet:{self.port}@127.0.0.1\n")
        self.process = subprocess.Popen(["opendkim", "-f", "-x", f"{base}/opendkim.conf"])

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


def bare_signature(cores: int) -> float:
    """Seconds of one RSA signature, while that many cores sign. Virtual cores slow one another."""
    runs = [subprocess.Popen(["openssl", "speed", "-mr", "-seconds", "1", "rsa2048"], text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
            for _ in range(cores)]
    return statistics.mean(1 / float(run.communicate()[0].split("+F2:")[1].split(":")[2])
                           for run in runs)


def measure(bench: Any, name: str, milter: OpenDKIM) -> None:
    sink = Sink()
    bench.running.append(sink)
    system = bench.system("postfix" if name == "postfix" else "posthouse", sink.port)
    if name == "postfix":
        with open(f"{system.config}/main.cf", "a") as f:
            f.write(f"smtpd_milters = inet:127.0.0.1:{milter.port}\n")
    elif name == "signed":
        system.settings["dkim"] = {"keys": f"{bench.base}/keys/{{domain}}/{{selector}}.pem",
                                   "check_dns": False}
    system.start()
    source(system.port, SESSIONS, kept=True)
    bench.drain(system, True)
    count, before, begin = bench.counts(name, 2000), system.cpu(), time.monotonic()
    source(system.port, count, kept=True)
    bench.drain(system, True)
    bench.note("signing", name, count / (time.monotonic() - begin))
    bench.note("signing", name + " cpu", (system.cpu() - before) / count)
    if name == "signed" and system.metrics()["posthouse_dkim_signatures_total"] < count:
        raise RuntimeError("some mail left unsigned")
    bench.end(system)
    bench.end(sink)


def run(bench: Any) -> None:
    subprocess.run([bench.options.binary, "dkim", "new", "client.example", "--selector", "s",
                    "--keys", f"{bench.base}/keys"], check=True, capture_output=True)
    milter = OpenDKIM(bench.base)
    bench.running.append(milter)
    for _ in range(bench.options.rounds):
        # Before and after, because a shared machine's speed changes within seconds.
        before = {name: bare_signature(cores) for name, cores in BARE.items()}
        measure(bench, "signed", milter)
        for name, cores in BARE.items():
            bench.note("signing", name, (before[name] + bare_signature(cores)) / 2)
        for name in ("unsigned", "postfix"):
            measure(bench, name, milter)
    found = {name: statistics.median(values) for name, values in bench.results["signing"].items()}
    extra = found["signed cpu"] - found["unsigned cpu"]
    print(f"relay 4 KB, signed: {found['signed']:.0f}/s, Postfix with OpenDKIM "
          f"{found['postfix']:.0f}/s: {found['signed'] / found['postfix']:.1f} x")
    print(f"CPU above an unsigned message: {extra * 1e6:.0f} us")
    for name in BARE:
        print(f"  a bare signature {name}: {found[name] * 1e6:.0f} us, {extra / found[name]:.2f} x")
