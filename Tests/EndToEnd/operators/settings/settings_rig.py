"""A rig whose nodes take their routes from the cluster, with two next hosts to tell them by."""

import base64
import contextlib

from kit.http_client import Answer
from kit.next_host import NextHost
from kit.node import AMBIENT_LABELS, Node, Table, toml
from kit.rig import Rig
from kit.system import LOOPBACK, Failure, wait_for

APPLY, ROLLBACK, ADOPT = (f"/v1/config/{verb}" for verb in ("apply", "rollback", "adopt"))


def route(host: NextHost, **more: object) -> Table:
    return {"route": [{"domains": ["*"], "via": f"smtp://{LOOPBACK}:{host.port}", "tls": "none",
                       "verify": "none", **more}]}


def request(settings: Table, files: dict[str, bytes] | None = None, **options: object) -> Table:
    packed = [{"name": name, "content": base64.b64encode(content).decode()}
              for name, content in (files or {}).items()]
    return {"text": toml(settings), "files": packed, **options}


def verdicts(change: Table) -> dict[str, str]:
    return {node["name"]: node["verdict"] for node in change["nodes"]}


def status(node: Node) -> dict[str, str]:
    """The sentences of the reasons and notes in `cluster status`, by label, except slowness."""
    document = node.get("/v1/cluster")
    found: dict[str, str] = {}
    for line in document["reasons"] + document["notes"]:
        if line["label"] not in AMBIENT_LABELS:
            found[line["label"]] = found.get(line["label"], "") + line["sentence"] + "\n"
    return found


def version(node: Node) -> int:
    return int(node.get("/v1/config/effective")["version"])


def insist(node: Node, path: str, body: Table) -> Answer:
    """Repeats a request that an election has made fail."""
    def attempt() -> Answer | None:
        answer = node.request(path, body)
        return None if answer.status == 503 else answer

    return wait_for(f"an answer to {path}", attempt)


def change(node: Node, path: str, body: Table) -> Table:
    answer = insist(node, path, body)
    if answer.status != 200:
        raise Failure(f"{path}: {answer.status} {answer.text}")
    return dict(answer.json)


def apply(node: Node, settings: Table, files: dict[str, bytes] | None = None,
          **options: object) -> Table:
    return change(node, APPLY, request(settings, files, **options))


class SettingsRig(Rig):
    defaults = {"objects": 10_000}

    def prepare(self) -> None:
        self.other = self.enter_context(contextlib.closing(NextHost()))

    def configure(self, relay: Node) -> None:
        del relay.settings["route"]

    def goes_to(self, host: NextHost, *nodes: Node) -> None:
        """A message from each of these nodes arrives at this host, and not at the other."""
        for node in nodes:
            to = self.recipient()
            self.claimed.add(to)
            node.send(to)
            wait_for(f"mail to {to}", lambda to=to: to in self.host.mails or to in self.other.mails)
            self.check(f"mail from {node.name} at the host of its version", to in host.mails)

    def says(self, node: Node, label: str, *parts: str) -> None:
        sentence = wait_for(f"{label} on {node.name}", lambda: status(node).get(label))
        self.check(f"{label} with {parts}", all(part in sentence for part in parts), sentence)

    def has_nowhere(self, secret: bytes) -> None:
        """Neither in a data directory, nor in a log."""
        files = [path for node in self.relays for path in node.data.rglob("*") if path.is_file()]
        self.check("a stored version", any(path.name == "settings" for path in files))
        self.equal("the secret in", [path for path in files if secret in path.read_bytes()], [])
        self.equal("the secret in", [line for line in self.transcript()
                                     if secret.decode() in line], [])
