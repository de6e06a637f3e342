"""A rig that keeps content, and keys that belong to no account."""

import subprocess
from typing import Any

from kit.http_client import Answer, request
from kit.node import Node
from kit.system import LOOPBACK, PATIENCE_SECONDS, write_secret
from tenants.api.api_rig import APIRig


class RoleRig(APIRig):
    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["history"] = {"subjects": True, "keep_content": "1d"}
        relay.settings["delivery"]["retry"] = ["1h"]
        relay.settings["account"] = [{"name": "filed", "users": ["filed"]}]
        relay.settings["pool"] = [{"name": "default", "addresses": [LOOPBACK]},
                                  {"name": "gold", "addresses": ["127.0.0.2"]}]


class Key:
    """It calls the admin port, unless `address` is changed."""

    def __init__(self, node: Node, name: str, role: str, **members: object) -> None:
        made = node.request("/v1/keys", {"name": name, "role": role} | members).json
        self.node, self.address, self.id, self.token = node, node.admin, made["id"], made["token"]

    def call(self, method: str, path: str, body: Any = None, account: str = "") -> Answer:
        fields = {"Authorization": f"Bearer {self.token}"}
        if account:
            fields["Posthouse-Account"] = account
        return request(self.address, path, body, fields, method)

    def run(self, line: str, **variables: str) -> int:
        """A command's exit code."""
        file = write_secret(self.node.path.with_name(self.id), self.token.encode())
        options = ["--server", f"http://{self.address}", "--token-file", file]
        return subprocess.run([self.node.program, *line.split(), *options], env=variables,
                              capture_output=True, timeout=PATIENCE_SECONDS).returncode
