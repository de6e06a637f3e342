"""A rig with key files from `dkim new`, and with three verifiers that are not ours."""

import re
import subprocess

from kit.messages import MESSAGE
from kit.next_host import Mail
from kit.node import Node, toml
from kit.system import PATIENCE_SECONDS, ROOT, Failure
from tenants.domains.domain_rig import DomainRig


def signers(mail: Mail) -> list[str]:
    """DOMAIN/SELECTOR of each signature that the node has added."""
    added = mail.content.partition(b"Received:")[0].decode()
    return ["/".join(pair) for pair in re.findall(r"d=([^;\s]+);\s+s=([^;]+);", added)]


class KeyFileRig(DomainRig):
    programs = {"opendkim": "opendkim"}

    def prepare(self) -> None:
        self.zone = ""
        # All nodes read these files.
        self.files = self.folder / "keys"

    def configure(self, relay: Node) -> None:
        relay.settings["dkim"] = {"keys": f"{self.files}/{{domain}}/{{selector}}.pem"}

    def command(self, line: str) -> subprocess.CompletedProcess[str]:
        self.relay.path.write_text(toml(self.relay.settings))
        return self.local(self.relay, *line.split())

    def says(self, line: str, status: int, *parts: str) -> None:
        ended = self.command(line)
        self.equal(f"the exit code of {line}", ended.returncode, status)
        self.contains(line, ended.stdout + ended.stderr, *parts)

    def new_key(self, domain: str = "client.test", selector: str = "s1") -> str:
        """Returns the records. `selector` may go on with more options."""
        if (ended := self.command(f"dkim new {domain} --selector {selector}")).returncode != 0:
            raise Failure(ended.stderr)
        return ended.stdout

    def publish_zone(self, records: str) -> None:
        self.zone += records
        self.dns.publish(records)

    def signers_now(self) -> list[str]:
        return signers(self.deliver(self.relay.port, MESSAGE))

    def objections(self, *contents: bytes) -> list[str]:
        """A line for each verifier and message that fails. Messages are numbered from 1."""
        files = [self.folder / str(number) for number in range(len(contents) + 1)]
        for file, content in zip(files, (self.zone.encode(), *contents), strict=True):
            file.write_bytes(content)
        ended = subprocess.run([ROOT / "Tests/EndToEnd/kit/dkim-verify", *files], text=True,
                               capture_output=True, timeout=PATIENCE_SECONDS)
        if ended.returncode != 0 and not ended.stdout:
            raise Failure(ended.stderr)
        return ended.stdout.splitlines()

    def check_verify(self, *mails: Mail) -> None:
        self.equal("objections", self.objections(*(mail.content for mail in mails)), [])
