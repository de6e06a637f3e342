"""A program in a pseudo-terminal, and what a person would see of it."""

import contextlib
import os
import pty
import re
import select
import subprocess
import termios
import threading

import pyte

from kit.system import PATIENCE_SECONDS, Failure, wait_for


class Window:
    def __init__(self, *command: str, columns: int = 80, rows: int = 24) -> None:
        self._screen = pyte.HistoryScreen(columns, rows, history=1000)
        self._lock = threading.Lock()
        self.output = b""
        self._ours, self._theirs = pty.openpty()
        termios.tcsetwinsize(self._ours, (rows, columns))
        # Tests that run in the background have inherited that SIGINT is ignored.
        command = ("env", "--default-signal=INT,QUIT", *command)
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "setsid", "--ctty", *command], stdin=self._theirs,
            stdout=self._theirs, stderr=self._theirs, env=os.environ | {"TERM": "xterm"})
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        stream = pyte.ByteStream(self._screen)
        with contextlib.suppress(OSError):
            while data := os.read(self._ours, 1 << 16):
                with self._lock:
                    self.output += data
                    stream.feed(data)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._theirs)
        os.close(self._ours)

    @property
    def text(self) -> str:
        """The screen."""
        with self._lock:
            return "\n".join(line.rstrip() for line in self._screen.display).rstrip()

    @property
    def all_text(self) -> str:
        """With what has scrolled away."""
        with self._lock:
            past = ["".join(line[x].data for x in range(self._screen.columns)).rstrip()
                    for line in self._screen.history.top]
        return "\n".join([*past, self.text])

    @property
    def echoes(self) -> bool:
        modes = termios.ECHO | termios.ICANON
        return bool(termios.tcgetattr(self._theirs)[3] & modes == modes)

    def shows(self, pattern: str, scrolled: bool = False) -> re.Match[str]:
        try:
            return wait_for(pattern, lambda: re.search(
                pattern, self.all_text if scrolled else self.text, re.MULTILINE), 0.2)
        except Failure as failure:
            raise Failure(f"{failure}; the screen:\n{self.all_text}") from failure

    def press(self, keys: str) -> None:
        """Returns once the program has read them. Keys read together count as pasted text."""
        os.write(self._ours, keys.encode())
        wait_for("the keys to be read", lambda: not select.select([self._theirs], [], [], 0)[0])

    def resize(self, columns: int, rows: int) -> None:
        with self._lock:
            self._screen.resize(rows, columns)
        termios.tcsetwinsize(self._ours, (rows, columns))

    def wait(self) -> int:
        return self.process.wait(PATIENCE_SECONDS)
