"""What Deploy/quickstart shows after the build, and how it ends."""

import os
import pty
import signal
import socket
import subprocess
from pathlib import Path

from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, ROOT, Daemon, free_port, is_listening, run
from kit.system import wait_for

SCREEN_LINES = 24


def wait_for_exit(lock: Path) -> None:
    """The relay of a killed script still writes its checkpoint, and holds this lock meanwhile."""
    if lock.exists():
        run(ROOT, "flock", str(lock), "true")


def launch(rig: Rig, smtp_port: int | str, admin_port: int | str, *options: str) -> Daemon:
    # A shell cannot trap a signal that its parent has ignored.
    script = Daemon("env", "--default-signal", "-C", "/usr", str(ROOT / "Deploy/quickstart"),
                    str(rig.folder / "my relay"), *options, POSTHOUSE_BINARY=rig.program,
                    SMTP_PORT=str(smtp_port), ADMIN_PORT=str(admin_port))
    rig.callback(wait_for_exit, rig.folder / "my relay/data/lock")
    rig.callback(script.kill)
    return script


def test_first_message_and_second_run(rig: Rig) -> None:
    smtp_port, admin_port = free_port(), free_port()
    inbox = rig.folder / "my relay/mail/inbox.test/you/new"
    for ending, messages in (signal.SIGINT, 2), (signal.SIGTERM, 4):
        script = launch(rig, smtp_port, admin_port)
        script.wait_for_line(" demo")
        run(Path("/usr"), "bash", "-c", script.find(" send ")[0])
        wait_for("both messages", lambda messages=messages: len(os.listdir(inbox)) == messages)
        script.process.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda messages=messages: (
            rig.folder / "my relay/log").read_text().count("settings reloaded") == messages // 2)
        lines = script.lines
        script.process.send_signal(ending)
        rig.equal("the exit code", script.process.wait(PATIENCE_SECONDS), 0)
        rig.check("a stopped relay", not is_listening(smtp_port))
        rig.check("one screen", len(lines) < SCREEN_LINES, lines)
        rig.check("the message", "  Subject: Posthouse works" in lines, lines)
        rig.check("the demo at the end", lines[-1].endswith(" demo"), lines)
        rig.equal("log lines", [line for line in lines if "warning" in line or "{" in line], [])
        # The second run must use the ports of the stored settings.
        admin_port = ""
    for name, script in (("SMTP_PORT", launch(rig, free_port(), "")),
                         ("--via", launch(rig, "", "", "--via", f"smtp://{LOOPBACK}:1"))):
        rig.equal(f"the exit code with another {name}", script.process.wait(PATIENCE_SECONDS), 78)
        rig.check("the option", name in script.lines[0], script.lines)


def test_a_port_in_use_is_named(rig: Rig) -> None:
    with socket.create_server((LOOPBACK, port := free_port())):
        script = launch(rig, port, free_port())
        rig.check("a failure", script.process.wait(PATIENCE_SECONDS) != 0)
    rig.check("the port", f":{port}" in "".join(script.lines), script.lines)
    launch(rig, free_port(), free_port()).wait_for_line(" demo")


def test_the_relay_ends_with_a_killed_script(rig: Rig) -> None:
    script = launch(rig, port := free_port(), free_port())
    script.wait_for_line(" demo")
    rig.check("a running relay", is_listening(port))
    script.kill()
    wait_for("the relay's end", lambda: not is_listening(port))


def test_the_relay_ends_with_its_terminal(rig: Rig) -> None:
    ours, theirs = pty.openpty()
    script = subprocess.Popen(
        ["setsid", "--ctty", "env", "--default-signal", f"POSTHOUSE_BINARY={rig.program}",
         f"SMTP_PORT={(port := free_port())}", f"ADMIN_PORT={free_port()}",
         ROOT / "Deploy/quickstart", rig.folder], stdin=theirs, stdout=theirs, stderr=theirs)
    rig.callback(script.kill)
    os.close(theirs)
    with open(ours) as terminal:
        rig.check("the last line", any(line.endswith(" demo\n") for line in terminal))
    script.wait(PATIENCE_SECONDS)
    rig.check("a stopped relay", not is_listening(port))
