"""Nodes whose domains and recipients come from lookup tables."""

from kit.messages import MESSAGE
from kit.node import Node
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

STRANGER = "127.0.0.2"
AUTHOR = "eve@far.test"
UNKNOWN = "550 5.1.1"
LOOKUP_FAILS = "451 4.3.5"


class LookupRig(Rig):
    def configure(self, relay: Node) -> None:
        relay.settings["relay"] |= {
            "allow": ["127.0.0.1/32"], "domains": [], "domain_tables": ["domains"],
            "recipient_tables": ["users"]}

    def load(self, name: str, text: str) -> None:
        """Loads through a running node, and repeats the load during an election.

        Some tests load rows that cause a warning, and thus the exit code 10.
        """
        wait_for(f"the load of {name}", lambda: self.running[0].run(
            "table", "load", name, "-", "--force", content=text).returncode in (0, 10))

    def wait_for_same_tables(self) -> None:
        def agree() -> bool:
            lists = [node.get("/v1/tables").get("tables") for node in self.running]
            return all(one and one == lists[0] for one in lists)

        wait_for("the same tables", agree)

    def answers(self, to: str, start: str, sender: str = AUTHOR, source: str = STRANGER) -> None:
        """Checks the first answer to RCPT that each running node gives."""
        self.wait_for_same_tables()
        for node in self.running:
            found = answer(node, to, sender, source)
            self.check(f"{start} for {to} at {node.name}", found.startswith(start), found)

    def comes_to_answer(self, to: str, start: str) -> None:
        wait_for(f"{start} for {to}", lambda: all(
            answer(node, to).startswith(start) for node in self.running))

    def receive(self, to: str, content: bytes = MESSAGE) -> None:
        def attempt() -> bool:
            with Client(self.running[-1].port, STRANGER) as client:
                return client.submit(content, to, sender=AUTHOR).code == 250

        wait_for(f"a message for {to}", attempt)

    def warns(self, label: str, words: str = "") -> bool:
        status = self.running[0].get("/v1/cluster")
        return any(one["label"] == label and words in one["sentence"]
                   for one in status["notes"])


def answer(node: Node, to: str, sender: str = AUTHOR, source: str = STRANGER) -> str:
    def attempt() -> str | None:
        with Client(node.port, source) as client:
            reply = client.envelope([to], sender)
        return f"{reply.code} {reply.text}" if reply.stage == "RCPT" else None

    return wait_for("an answer to RCPT", attempt)
