"""A rig whose nodes have the port for applications."""

from kit.node import Node
from kit.rig import Rig


class APIRig(Rig):
    leaves_mail_queued = True

    def configure(self, relay: Node) -> None:
        relay.add_api()
        relay.settings["dkim"] = {"check_dns": False}

    def finish(self) -> None:
        for relay in self.running:
            self.equal("failed requests", relay.logged("an HTTP request has failed"), [])
