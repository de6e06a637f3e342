"""Postfix and Posthouse behind the same filters, and what each makes of a message."""

import contextlib
import dataclasses
import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit.messages import DOMAIN, STRANGER
from kit.next_host import Mail, NextHost
from kit.node import Node
from kit.postfix import Postfix
from kit.smtp_client import Client, Reply
from kit.system import PATIENCE_SECONDS, Failure, run, wait_for
from smtp.filters.samples import Sample

SESSIONS = 3
# Filters trust loopback, so the client claims another address. Nothing is sent there.
XCLIENT = "XCLIENT ADDR=192.0.2.7 NAME=mail.client.test"
# Postfix must not change content on its own, or that would hide what the filters do.
POSTFIX_SETTINGS = (
    "myhostname=relay.test", "mynetworks=127.0.0.1", f"relay_domains={DOMAIN}",
    "smtpd_recipient_restrictions=", "smtpd_peername_lookup=no", "local_header_rewrite_clients=",
    f"smtpd_authorized_xclient_hosts={STRANGER}", "message_drop_headers=", "alias_maps=",
    "smtp_line_length_limit=0", "disable_mime_output_conversion=yes", "queue_run_delay=1s")


@dataclasses.dataclass
class Outcome:
    reply: Reply
    is_held: bool = False
    mail: Mail | None = None


class Side(contextlib.ExitStack):
    """One of the two relays."""

    port: int

    def __init__(self) -> None:
        super().__init__()
        self.host = NextHost()
        self.callback(self.host.close)

    def held(self) -> set[str]:
        raise NotImplementedError

    def release(self) -> None:
        raise NotImplementedError

    def send(self, samples: list[Sample], is_remote: bool) -> list[Outcome]:
        """Held mail is released, so that its header can be compared too."""
        def submit(number: int) -> Outcome:
            with Client(self.port, STRANGER) as client:
                if is_remote and (reply := client.say(XCLIENT)).code != 220:
                    raise Failure(str(reply))
                sample = samples[number]
                return Outcome(
                    client.submit(sample.content, recipient(number), sender=sample.sender))

        with ThreadPoolExecutor(SESSIONS) as pool:
            outcomes = list(pool.map(submit, range(len(samples))))
        accepted = {recipient(number): outcome for number, outcome in enumerate(outcomes)
                    if outcome.reply.code == 250}
        wait_for("all mail to arrive or be held",
                 lambda: accepted.keys() <= self.held() | set(self.host.mails))
        if held := self.held():
            self.release()
        for to, outcome in accepted.items():
            outcome.is_held, outcome.mail = to in held, self.host.mail_for(to)
        return outcomes


def recipient(number: int) -> str:
    return f"m{number}@{DOMAIN}"


class PostfixSide(Side):
    def __init__(self, folder: Path, addresses: list[str]) -> None:
        super().__init__()
        self.folder = folder
        self.postfix = Postfix(str(folder), self.host.port)
        self.callback(self.postfix.stop)
        self.port = self.postfix.port
        self._run("postconf", "-e", f"smtpd_milters={','.join(addresses)}", *POSTFIX_SETTINGS)
        self.postfix.start()

    def _run(self, program: str, *words: str) -> str:
        return run(self.folder, program, "-c", self.postfix.config, *words)

    def held(self) -> set[str]:
        entries = map(json.loads, self._run("postqueue", "-j").splitlines())
        return {to["address"] for entry in entries if entry["queue_name"] == "hold"
                for to in entry["recipients"]}

    def release(self) -> None:
        self._run("postsuper", "-H", "ALL")


class PosthouseSide(Side):
    def __init__(self, program: str, folder: Path, dns_port: int, addresses: list[str]) -> None:
        super().__init__()
        self.node = Node(program, folder, "a", self.host.port, dns_port)
        self.callback(self.node.kill)
        self.port = self.node.add_listener(xclient_trusted=[STRANGER])
        self.node.settings["filter"] = [
            {"name": f"filter-{number}", "address": address, "timeout": f"{PATIENCE_SECONDS}s"}
            for number, address in enumerate(addresses)]

    def start(self) -> None:
        self.node.start()

    def held(self) -> set[str]:
        return set(self.node.held())

    def release(self) -> None:
        self.node.command("queue", "release", "--all", "--yes")


class RspamdLog:
    def __init__(self, folder: Path) -> None:
        self.path = folder / "rspamd.log"
        self.offset = 0

    def take(self, outcomes: list[Outcome]) -> list[dict[str, object]]:
        """Action and symbols for each message that was sent since the last call."""
        def read() -> dict[str, list[str]]:
            text = self.path.read_bytes()[self.offset:].decode(errors="replace")
            return {to: rest for to, *rest in re.findall(r"verdict\|(.*?)\|(.*?)\|(.*?)\|(.*?)\|",
                                                         text)}

        scanned = {recipient(n) for n, outcome in enumerate(outcomes) if outcome.reply.stage == "."}
        wait_for("rspamd's log", lambda: scanned <= read().keys())
        lines, self.offset = read(), self.path.stat().st_size
        verdicts: list[dict[str, object]] = []
        for number, outcome in enumerate(outcomes):
            queue_id, action, symbols = lines.get(recipient(number), ["", "", ""])
            knows_id = not outcome.mail or queue_id == outcome.reply.queue_id
            verdicts.append({"action": action, "symbols": sorted(symbols.split(",")),
                             "knows the id": knows_id})
        return verdicts
