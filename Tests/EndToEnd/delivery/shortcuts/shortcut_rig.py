"""Nodes that sign their mail, and a next host with an address of its own for each case."""

from typing import Any

from delivery.shortcuts.quirky_host import QuirkyHost
from kit.certificates import PUBLIC_CA, Certificate
from kit.dkim_key import Key
from kit.messages import MESSAGE, SENDER
from kit.next_host import Mail, NextHost
from kit.node import Node, Table
from kit.rig import Rig
from kit.system import free_port, wait_for, write_secret

KEY = Key()


class ShortcutRig(Rig):
    """Reports go to `host`. Deferred mail waits for `queue retry`."""

    programs = {"postfix": "postfix", "unshare": "util-linux", "unbound": "unbound",
                "ldns-signzone": "ldnsutils"}
    defaults = {"seed": 1}
    needs_own_network = True
    leaves_mail_queued = True

    def prepare(self) -> None:
        (self.folder / "trusted.pem").write_bytes(PUBLIC_CA.chain)
        (self.folder / "keys/client.test").mkdir(parents=True)
        write_secret(self.folder / "keys/client.test/s.pem", KEY.pem)
        self.smtp_port = free_port()
        self.hosts: list[QuirkyHost] = []
        self.may_repeat: set[str] = set()

    def configure(self, relay: Node) -> None:
        relay.environment = {"SSL_CERT_FILE": str(self.folder / "trusted.pem")}
        relay.settings["route"][0]["domains"] = ["client.test"]
        relay.settings["delivery"] |= {"port": self.smtp_port, "retry": ["1h"], "chunking": True}
        relay.settings["dkim"] = {"keys": f"{self.folder}/keys/{{domain}}/{{selector}}.pem",
                                  "check_dns": False}

    def finish(self) -> None:
        self.equal("further copies for", [to for host in (self.host, *self.hosts)
                                          for to, count in host.copies.items()
                                          if count > 1 and to not in self.may_repeat], [])

    def expect_copies(self, *recipients: str) -> None:
        """These may get more than one message."""
        self.expect_mail(*recipients)
        self.may_repeat.update(recipients)

    def arrived(self, recipient: str) -> Mail:
        """A sender may get several reports."""
        self.expect_copies(recipient)
        return super().arrived(recipient)

    def add_host(self, name: str = "", issuer: Certificate = PUBLIC_CA,
                 **options: Any) -> QuirkyHost:
        """Its name is also a domain, whose only MX host it is."""
        number = len(self.hosts) + 1
        name = name or f"host{number}.test"
        host = QuirkyHost(f"127.0.2.{number}", self.smtp_port, name, Certificate(name, issuer),
                          **options)
        self.hosts.append(host)
        self.callback(host.close)
        self.dns.put(name, "MX", f"1 {name}.")
        self.dns.put(name, "A", host.address)
        return host

    def add_route(self, domain: str, via: str, **settings: object) -> None:
        for relay in self.relays:
            relay.settings["route"].append({"domains": [domain], "via": via, **settings})

    def submit(self, domain: str, content: bytes = MESSAGE, sender: str = SENDER,
               name: str = "m") -> str:
        """Returns the new recipient."""
        to = f"{name}{next(self.numbers):04}@{domain}"
        header, _, body = content.decode().partition("\r\n\r\n")
        self.relay.send(to, header=header, body=body.removesuffix("\r\n"), sender=sender)
        return to

    def first_attempt(self, to: str) -> Table:
        return wait_for(f"an attempt for {to}", lambda: [
            attempt for relay in self.running for attempt in relay.attempts(to)], 0.1)[0]

    def ends(self, to: str, result: str, words: str = "") -> None:
        if result in ("delivered", "stored"):
            self.expect_mail(to)
        attempt = self.first_attempt(to)
        self.check(f"{to} {result} with {words!r}",
                   attempt["result"] == result and words in attempt["reply"],
                   (attempt["result"], attempt["reply"]))

    def delivered(self, host: QuirkyHost, to: str, *verbs: str) -> Mail:
        """Checks that the first attempt succeeds, and by which commands if any are given."""
        self.ends(to, "delivered")
        if verbs:
            self.equal(f"for {to}", tuple(host.verbs[to]), verbs)
        self.check("a valid signature", KEY.verifies(host.mails[to].content))
        return host.mails[to]

    def retry(self, host: NextHost, to: str) -> Mail:
        wait_for("the deferral", lambda: to in self.relay.last_replies("deferred"))
        self.relay.retry()
        return host.mail_for(to)

    def possible_duplicates(self, to: str) -> int:
        """Waits for the delivery, since that event follows them."""
        self.running[0].wait_for_event(to=to, event="delivered")
        return len(self.running[0].events(to=to, event="possible_duplicate"))
