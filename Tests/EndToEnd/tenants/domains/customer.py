"""An account that the cluster keeps, as its application uses it."""

import urllib.parse
from typing import Any

from kit.http_client import Answer
from kit.node import Node, Table
from kit.smtp_client import Client, Reply
from tenants.domains.domain_rig import DomainRig


class Customer:
    def __init__(self, rig: DomainRig, name: str) -> None:
        self.rig, self.name = rig, name
        rig.relay.command("account", "create", name)
        self.key = self.new_key("manage")

    def new_key(self, role: str, *options: str) -> Table:
        return self.rig.relay.ask(
            f"key create {self.name}-{next(self.rig.numbers)} --role {role} --account {self.name} "
            + " ".join(options))

    def request(self, path: str, body: Any = None, method: str | None = None, *,
                key: Table | None = None, at: Node | None = None) -> Answer:
        headers = {"Authorization": f"Bearer {(key or self.key)['token']}"}
        return (at or self.rig.relay).request(
            urllib.parse.quote(path, "/?=&"), body, headers, method)

    def add(self, domain: str, **members: object) -> Answer:
        return self.request("/v1/domains", {"domain": domain, **members})

    def verify(self, domain: str) -> Answer:
        return self.request(f"/v1/domains/{domain}/verify", method="POST")

    def listed(self) -> dict[str, Table]:
        return {entry["domain"]: entry for entry in self.request("/v1/domains").json["domains"]}

    def prove(self, domain: str) -> str:
        """Adds and verifies a domain. Returns DOMAIN/SELECTOR."""
        added = self.add(domain).json
        self.rig.publish(added["records"][0])
        self.rig.equal("verified", self.verify(domain).json["verified"], True)
        return f"{added['domain']}/{added['records'][0]['selector']}"

    def post(self, author: str, to: str = "", *, key: Table | None = None,
             at: Node | None = None) -> Answer:
        message = {"from": author, "to": [to or self.rig.recipient()], "text": "Hi."}
        return self.request("/v1/messages", message, key=key, at=at)

    def send(self, domain: str, to: str = "", at: Node | None = None) -> str:
        """Returns the recipient."""
        to = to or self.rig.recipient()
        answer = self.post(f"ann@{domain}", to, at=at)
        self.rig.check("that the message is accepted", answer.status < 300, answer.text)
        return to

    def signed(self, domain: str, at: Node | None = None) -> list[str]:
        return self.rig.signers(self.send(domain, at=at))

    def submit(self, port: int, sender: str, header: str, to: str = "") -> Reply:
        with Client(port) as client:
            client.sign_in(self.key["id"], self.key["secret"])
            return client.submit(f"{header}\r\n\r\nHi.\r\n".encode(), to or self.rig.recipient(),
                                 sender=sender)
