"""signing - relaying with DKIM: Posthouse, and Postfix with OpenDKIM, with the same RSA key."""

import statistics
import subprocess
import time
from typing import Any

from systems import SESSIONS, Sink, free_port, source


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


def bare_signature() -> float:
    """Seconds of one RSA signature."""
    out = subprocess.run(["openssl", "speed", "-mr", "-seconds", "2", "rsa2048"],
                         capture_output=True, text=True, check=True).stdout
    return 1 / float(out.split("+F2:")[1].split(":")[2])


def measure(bench: Any, name: str, milter: OpenDKIM) -> None:
    sink = Sink()
    bench.running.append(sink)
    system = bench.system("postfix" if name == "postfix" else "posthouse", sink.port)
    if name == "postfix":
        with open(f"{system.config}/main.cf", "a") as f:
            f.write(f"smtpd_milters = inet:127.0.0.1:{milter.port}\n")
    elif name == "signed":
        with open(f"{system.folder}/posthouse.toml", "a") as f:
            f.write(f'[dkim]\nkeys = "{bench.base}/keys/{{domain}}/{{selector}}.pem"\n'
                    "check_dns = false\n")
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
        before = bare_signature()
        measure(bench, "signed", milter)
        bench.note("signing", "bare", (before + bare_signature()) / 2)
        for name in ("unsigned", "postfix"):
            measure(bench, name, milter)
    found = {name: statistics.median(values) for name, values in bench.results["signing"].items()}
    extra = found["signed cpu"] - found["unsigned cpu"]
    print(f"relay 4 KB, signed: {found['signed']:.0f}/s, Postfix with OpenDKIM "
          f"{found['postfix']:.0f}/s: {found['signed'] / found['postfix']:.1f} x (owed 4, aim 8)")
    print(f"CPU above an unsigned message: {extra * 1e6:.0f} us, one bare signature "
          f"{found['bare'] * 1e6:.0f} us: {extra / found['bare']:.2f} x (owed 1.25, aim 1.1)")
