"""What Deploy/quickstart shows after the build, and how it ends."""

import os
import signal
import socket

from kit.rig import Rig
from kit.system import LOOPBACK, PATIENCE_SECONDS, ROOT, Daemon, free_port, is_listening, run
from kit.system import wait_for

SCREEN_LINES = 24


def launch(rig: Rig, smtp_port: int, admin_port: int) -> Daemon:
    # A shell cannot trap a signal that its parent has ignored.
    script = Daemon("env", "--default-signal", str(ROOT / "Deploy/quickstart"),
                    str(rig.folder / "my relay"), POSTHOUSE_BINARY=rig.program,
                    SMTP_PORT=str(smtp_port), ADMIN_PORT=str(admin_port))
    rig.callback(script.kill)
    return script


def test_first_message_and_second_run(rig: Rig) -> None:
    smtp_port, admin_port = free_port(), free_port()
    inbox = rig.folder / "my relay/mail/inbox.test/you/new"
    for ending, messages in (signal.SIGINT, 2), (signal.SIGTERM, 4):
        script = launch(rig, smtp_port, admin_port)
        script.wait_for_line(" demo")
        run(ROOT, "bash", "-c", script.find(" send ")[0])
        wait_for("both messages", lambda messages=messages: len(os.listdir(inbox)) == messages)
        script.process.send_signal(ending)
        rig.equal("the exit code", script.process.wait(PATIENCE_SECONDS), 0)
        rig.check("a stopped relay", not is_listening(smtp_port))
        lines = script.lines
        rig.check("one screen", len(lines) < SCREEN_LINES, lines)
        rig.check("the message", "  Subject: Posthouse works" in lines, lines)
        rig.check("the demo at the end", lines[-1].endswith(" demo"), lines)
        rig.equal("log lines", [line for line in lines if "warning" in line or "{" in line], [])
        # The second run must use the ports of the stored settings.
        admin_port = free_port()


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
