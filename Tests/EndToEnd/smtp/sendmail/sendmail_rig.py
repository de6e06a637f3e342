"""A rig with a drop folder, and with the program under its other names."""

import os
import subprocess

from kit.node import Node
from kit.rig import Rig
from kit.system import PATIENCE_SECONDS, Failure


class SendmailRig(Rig):
    def prepare(self) -> None:
        self.drop, self.aliases = self.folder / "drop", self.folder / "aliases"
        self.drop.mkdir()
        self.aliases.touch()
        for name in "sendmail", "mailq", "newaliases":
            (self.folder / name).symlink_to(self.program)

    def configure(self, relay: Node) -> None:
        relay.settings["relay"] |= {"drop_folder": str(self.drop), "default_domain": "own.test"}

    def shell(self, command: str, content: str = "") -> tuple[int, str, str]:
        """Runs in the drop folder. Returns the exit code, and both outputs with their CRs."""
        ended = subprocess.run(
            ["sh", "-ec", command], cwd=self.drop, input=content.encode(), capture_output=True,
            timeout=PATIENCE_SECONDS, env=os.environ | {
                "PATH": f"{self.folder}:{os.environ['PATH']}", "POSTHOUSE_SERVER": self.relay.url,
                "POSTHOUSE_DROP_FOLDER": str(self.drop), "POSTHOUSE_ALIASES": str(self.aliases)})
        return ended.returncode, ended.stdout.decode(), ended.stderr.decode()

    def output(self, command: str, content: str = "") -> str:
        code, output, errors = self.shell(command, content)
        if code != 0:
            raise Failure(f"{command}: exit code {code}: {errors}")
        return output

    def files(self, pattern: str = "*") -> list[str]:
        """The names in the drop folder, without the node's claim."""
        return sorted(path.name for path in self.drop.glob(pattern) if path.name != ".relay")
