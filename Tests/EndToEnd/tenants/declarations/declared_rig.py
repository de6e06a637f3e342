"""A rig whose keys and domains come from one file, which `config apply` stores."""

import subprocess

from kit.http_client import Answer
from kit.node import Node, Table, toml
from kit.system import run, write_secret
from tenants.domains.domain_rig import DomainRig


def id_of(token: str) -> str:
    return token.split("_")[1]


def secret_of(token: str) -> str:
    return token.split("_")[2]


class DeclaredRig(DomainRig):
    def generate(self) -> str:
        return run(self.folder, self.program, "key", "generate").strip()

    def key(self, name: str, token: str, role: str = "read", **more: object) -> Table:
        """Writes the token file, whose path is the same for each token of this key."""
        path = self.folder / f"{more.get('account', '')}-{name}.token"
        return {"name": name, "role": role, **more,
                "token_file": write_secret(path, f"{token}\n".encode())}

    def attempt(self, settings: Table, *options: str,
                token: str = "") -> subprocess.CompletedProcess[str]:
        """Runs `config apply`, as root or with a token."""
        path = write_secret(self.folder / "cluster.toml", toml(
            {"suppression": {"enabled": True}} | settings).encode())
        if token:
            options += ("--token-file", write_secret(self.folder / "caller", token.encode()))
        return self.relay.run("config", "apply", path, "--yes", *options)

    def apply(self, settings: Table, *options: str, token: str = "") -> str:
        """Returns all that the command has printed."""
        ended = self.attempt(settings, *options, token=token)
        self.exits(ended, 0)
        return ended.stdout + ended.stderr

    def version(self) -> int:
        return int(self.relay.get("/v1/config")["version"])

    def call(self, token: str, path: str = "/v1/whoami", body: object = None,
             method: str | None = None, at: Node | None = None) -> Answer:
        return (at or self.relay).request(path, body, {"Authorization": f"Bearer {token}"}, method)

    def is_in_state(self, token: str, state: str) -> None:
        """On every node."""
        for node in self.running:
            answer = self.call(token, at=node)
            if state == "active":
                self.equal(f"the status on {node.name}", answer.status, 200)
            else:
                self.refused(answer, 401, state)

    def applied(self) -> int:
        """How often the declarations have changed rows."""
        return self.relay.command("audit", "-o", "json").count("applyDeclarations")
