"""`cluster status --watch` on a terminal, in a pipe, and while its node goes and returns."""

import contextlib
import json
import signal
import subprocess

from kit.next_host import Session
from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, free_port
from kit.window import Window

REPLY = "421 4.7.28 \x1b[31mRate limited, too much mail from your IP address"


def screen(rig: Rig, command: list[str]) -> None:
    window = rig.enter_context(contextlib.closing(Window(*command, columns=120)))
    window.shows(r"\ANode     a   HEALTHY")
    window.shows(r"^accepted +0/s +▁+  peak 0/s")
    window.shows("Slowest providers: no mail")
    for _ in range(3):
        rig.deliver(rig.relay.port)
    window.shows(r"^delivered .*█.*peak [1-9]")
    window.shows(rf"SLOWEST PROVIDERS.*\n{LOOPBACK}:{rig.host.port} +open +0 +\d+m?s")

    def refuse(stage: str, _: Session) -> str | None:
        return REPLY if stage == "rcpt" else None

    rig.host.script = refuse
    for number in range(4):
        rig.relay.inject(f"slow-{number}@far.test")
    window.shows(rf"^{LOOPBACK}:{rig.host.port} +\w+ +4 .*Rate limited")
    rig.check("the reply to stay text", b"\x1b[31m" not in window.output)

    window.resize(50, 14)
    window.shows(r"\ANode     a(.*\n){3}accepted.*\n(.*\n)*.*…")
    window.resize(120, 24)
    rig.relay.stop()
    window.shows(r"\ANode     a   NO ANSWER for(.*\n){3}accepted +- ")
    rig.relay.start()
    window.shows(r"\ANode     a   HEALTHY")
    window.press("\x03")
    rig.equal("the end", window.wait(), -signal.SIGINT)
    rig.check("the terminal's usual modes", window.echoes)
    rig.relay.command("queue", "drop", "--all", "--yes")


def first_lines(rig: Rig, command: list[str]) -> list[str]:
    """It must end when its reader does."""
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    rig.callback(process.kill)
    assert process.stdout
    with process.stdout:
        lines = [process.stdout.readline() for _ in range(2)]
    rig.equal("the end", process.wait(PATIENCE_SECONDS), -signal.SIGPIPE)
    return lines


def test_watch(rig: Rig) -> None:
    rig.start()
    words = [rig.program, "cluster", "status", "--server", rig.relay.url]
    command = [*words, "--watch", "--interval", "200ms"]
    rig.equal("a line for a log", first_lines(rig, command)[1].split(maxsplit=1)[1],
              "healthy  accepted 0/s  delivered 0/s  deferred 0/s  failed 0/s  queued 0\n")
    rig.equal("documents", [json.loads(line)["schema"] for line in first_lines(
        rig, [*command, "-o", "json"])], ["posthouse.cluster/1"] * 2)
    for more, code, text in (
            (["--interval", "1s"], 64, "needs --watch"),
            (["--watch", "--interval", "199ms"], 64, "200ms to 1h"),
            (["--watch", "--cell", f"x={rig.relay.url}"], 64, "one cluster"),
            (["--watch", "--server", f"http://{LOOPBACK}:{free_port()}"], 69, "")):
        ended = subprocess.run(words + more, capture_output=True, text=True,
                               timeout=PATIENCE_SECONDS)
        rig.check(f"{more} to end with {code}", ended.returncode == code and text in ended.stderr,
                  ended)
    screen(rig, command)
