"""The rig of the filter tests, with a client for the admin port."""

import contextlib
import dataclasses
import http.client
import json
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from client import SENDER
from filter_rig import Rig
from node import Node
from system import PATIENCE_SECONDS, wait_for

TOKEN = "a-token-for-tests-0123456789abcdef"


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)

    @property
    def id(self) -> str:
        return str(self.json["messages"][0]["id"])


class AdminRig(Rig):
    def __init__(self, program: str, pictures: Path | None) -> None:
        super().__init__(program)
        self.pictures = pictures
        self.credentials: dict[str, str] = {}

    def require_token(self) -> None:
        path = self.folder / "token"
        path.touch(0o600)
        path.write_text(TOKEN + "\n")
        for relay in self.relays:
            relay.settings["admin"]["token_file"] = str(path)
        self.credentials = {"Authorization": f"Bearer {TOKEN}"}

    def address(self, node: Node | None = None) -> str:
        return (node or self.relay)._address("admin")

    def request(self, path: str, body: Any = None, headers: dict[str, str] | None = None,
                node: Node | None = None) -> Answer:
        """A GET, or with a body a POST. A dictionary is sent as JSON."""
        content: bytes | Iterable[bytes] | None = body
        kind = {} if body is None else {"Content-Type": "message/rfc822"}
        if isinstance(body, dict):
            content, kind = json.dumps(body).encode(), {"Content-Type": "application/json"}
        client = http.client.HTTPConnection(self.address(node), timeout=PATIENCE_SECONDS)
        with contextlib.closing(client):
            client.request("GET" if body is None else "POST", path, content,
                           self.credentials | kind | (headers or {}))
            response = client.getresponse()
            return Answer(response.status, response.headers, response.read().decode())

    def inject(self, to: str, key: str = "", node: Node | None = None, **members: Any) -> Answer:
        return self.request("/v1/messages", {"from": SENDER, "to": [to], "text": "Hi.", **members},
                            {"Idempotency-Key": key} if key else {}, node)

    def insist(self, to: str, key: str, node: Node | None = None, **members: Any) -> Answer:
        """Repeats the request while the answer is 503, as an application should."""
        def attempt() -> Answer | None:
            answer = self.inject(to, key, node, **members)
            return answer if answer.status != 503 else None

        return wait_for(f"an answer for {to}", attempt)

    def refused(self, answer: Answer, status: int, words: str) -> None:
        self.check(f"{status} with {words!r}", answer.status == status and words in answer.text,
                   (answer.status, answer.text))

    def command(self, *words: str, content: str = "", node: Node | None = None) -> tuple[int, str]:
        """The exit code, and all that it prints."""
        ended = subprocess.run(
            [self.program, *words, "--server", f"http://{self.address(node)}"], input=content,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE_SECONDS)
        return ended.returncode, ended.stdout

    def restart(self, node: Node) -> None:
        node.kill()
        node.launch()
        node.wait_until_ready()
