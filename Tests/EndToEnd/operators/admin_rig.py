"""The rig of the cases for the admin port."""

from typing import Any

from kit.http_client import Answer
from kit.node import Node
from kit.rig import Rig
from kit.system import wait_for


class AdminRig(Rig):
    leaves_mail_queued = True

    def insist(self, to: str, key: str, node: Node | None = None, **members: Any) -> Answer:
        """Repeats the request while the answer is 503, as an application should."""
        def attempt() -> Answer | None:
            answer = (node or self.relay).inject(to, key, **members)
            return answer if answer.status != 503 else None

        return wait_for(f"an answer for {to}", attempt)

    def command(self, *words: str, content: str = "", node: Node | None = None) -> tuple[int, str]:
        """The exit code, and all that it prints."""
        ended = (node or self.relay).run(*words, content=content)
        return ended.returncode, ended.stdout + ended.stderr
