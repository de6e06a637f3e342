"""Hosts that add, drop and delay replies. No recipient may count as delivered unless it was.

Two faults are left out, since no client can see them: a false 250 as the only verdict after a dot,
and an added reply that takes the place of a dropped one. LMTP's verdicts are not dropped either,
since those that arrive count (RFC 2033 §5).
"""

import collections
import dataclasses
import random
import socket
import threading
import time
from typing import BinaryIO

from delivery.shortcuts.shortcut_rig import ShortcutRig
from kit.certificates import Certificate
from kit.next_host import read_content
from kit.system import LOOPBACK, Listener, free_port, wait_for

MESSAGES_FOR_A_HOST = 8
# Long enough for the relay to act on the reply before.
DELAY_SECONDS = 0.05
# After a fault, the host hangs up on a client that waits this long.
SILENCE_SECONDS = {"drop": 0.5, "add": 20}
# All acceptances look alike, so their text gives nothing away.
OK = "250 ok"


@dataclasses.dataclass(frozen=True)
class Kind:
    scheme: str
    extensions: tuple[str, ...]
    recipients: tuple[int, ...]
    # One fault ends BDAT at a host, so that needs more hosts.
    hosts: int


KINDS = {
    "data": Kind("smtps", (), (1, 3), 2),
    "pipelined": Kind("smtps", ("PIPELINING",), (1, 3), 4),
    "bdat": Kind("smtps", ("PIPELINING", "CHUNKING"), (1, 1, 1, 2), 12),
    "lmtp": Kind("lmtp", ("PIPELINING",), (1, 3, 3), 4),
}


class ErraticHost:
    """Each recipient's fate and faults follow from its address, which holds the seed."""

    def __init__(self, kind: Kind, domain: str, opened: threading.Event) -> None:
        self.kind, self.domain, self.opened = kind, domain, opened
        self.port = free_port()
        self.accepted: set[str] = set()
        # A reply of their envelope was dropped, and the 354 too. That looks like a lost connection,
        # so they may get a neighbour's refusal.
        self.unmatched: set[str] = set()
        self.tries: collections.Counter[str] = collections.Counter()
        self.counts: collections.Counter[str] = collections.Counter()
        self.context = Certificate(domain).server_context()
        self.listener = Listener(LOOPBACK, self.port, self._serve)

    def _serve(self, connection: socket.socket) -> None:
        self.opened.wait()
        if self.kind.scheme == "smtps":
            connection = self.context.wrap_socket(connection, server_side=True)
        with connection, connection.makefile("rb") as stream:
            Dialogue(self, connection, stream).run()


def is_unknown(to: str) -> bool:
    return random.Random(f"unknown {to}").random() < 0.15


class Dialogue:
    def __init__(self, host: ErraticHost, connection: socket.socket, stream: BinaryIO) -> None:
        self.host, self.connection, self.stream = host, connection, stream
        self.dice = random.Random(0)
        # "add" or "drop": its first fault, and the only kind from then on.
        self.fault = ""
        self.is_sound = True
        self.recipients: list[str] = []

    def write(self, *replies: str) -> None:
        self.connection.sendall("".join(f"{reply}\r\n" for reply in replies).encode())

    def say(self, reply: str, faults: tuple[str, ...] = ("before", "after", "drop")) -> None:
        if self.dice.random() < 0.2:
            time.sleep(DELAY_SECONDS)
        how = self.dice.choice(faults)
        fault = "drop" if how == "drop" else "add"
        chance = 0.1 if reply == OK else 0.3
        if self.is_sound or self.dice.random() > chance or self.fault not in ("", fault):
            self.write(reply)
            return
        if self.fault == "drop" and reply.startswith("354"):
            self.host.unmatched.update(self.recipients)
        self.fault = fault
        self.connection.settimeout(SILENCE_SECONDS[fault])
        self.host.counts[fault] += 1
        replies = (OK, reply) if how == "before" else (reply, OK)
        if how == "drop":
            return
        if reply.startswith("354") and how == "after" or self.dice.random() < 0.5:
            self.write(*replies)
        else:
            self.write(replies[0])
            time.sleep(DELAY_SECONDS)
            self.write(replies[1])

    def verdict(self, recipients: list[str]) -> str:
        if not self.is_sound and self.dice.random() < 0.4:
            return "451 4.3.0 could not store it"
        self.host.accepted.update(recipients)
        return OK

    def run(self) -> None:
        self.write("220 erratic.test")
        for line in self.stream:
            verb, _, rest = line.decode().strip().partition(" ")
            address = rest.partition("<")[2].partition(">")[0]
            self.host.counts[verb] += 1
            match verb:
                case "EHLO" | "LHLO":
                    names = "erratic.test", *self.host.kind.extensions
                    self.write(*(f"250-{name}" for name in names), "250 HELP")
                case "MAIL":
                    self.host.tries[address] += 1
                    self.is_sound = self.host.tries[address] > 1
                    self.dice = random.Random(address)
                    self.recipients = []
                    self.say(OK)
                case "RCPT" if is_unknown(address):
                    self.say("550 5.1.1 No such user")
                case "RCPT":
                    self.recipients.append(address)
                    self.say(OK)
                case "BDAT" | "DATA":
                    self.take(verb, rest)
                case "QUIT":
                    self.write("221 bye")
                    return
                case _:
                    self.say(OK)

    def take(self, verb: str, arguments: str) -> None:
        if verb == "BDAT":
            self.stream.read(int(arguments.split()[0]))
        if not self.recipients:
            self.say("554 5.5.1 no valid recipients")
        elif verb == "BDAT":
            self.say(self.verdict(self.recipients))
        else:
            self.say("354 go ahead")
            read_content(self.stream)
            if self.host.kind.scheme == "lmtp" and len(self.recipients) > 1:
                for to in self.recipients:
                    self.say(self.verdict([to]), ("before", "after"))
            else:
                self.say(self.verdict(self.recipients), ("after", "drop"))


def test_erratic_hosts(rig: ShortcutRig) -> None:
    seed, opened = rig.options.seed, threading.Event()
    rig.callback(opened.set)
    rig.relay.settings["delivery"]["connections_per_destination"] = 1
    hosts = [ErraticHost(kind, f"{name}{number}.seed{seed}.test", opened)
             for name, kind in KINDS.items() for number in range(kind.hosts)]
    for host in hosts:
        rig.callback(host.listener.close)
        rig.add_route(host.domain, f"{host.kind.scheme}://{LOOPBACK}:{host.port}")
    rig.start()
    dice, sent = random.Random(seed), set()
    for host in hosts:
        for number in range(MESSAGES_FOR_A_HOST):
            recipients = [f"m{number}r{n}@{host.domain}"
                          for n in range(dice.choice(host.kind.recipients))]
            rig.expect_copies(sender := f"m{number}.{host.domain}@client.test")
            rig.relay.send(*recipients, sender=sender)
            sent.update(recipients)
            rig.expect_mail(*(to for to in recipients if not is_unknown(to)))
    opened.set()

    def ended(*results: str) -> set[str]:
        return sent & {attempt["to"] for attempt in rig.relay.logged("delivery attempt")
                       if attempt["result"] in results}

    def is_over() -> bool:
        if sent == ended("delivered", "stored", "failed"):
            return True
        rig.relay.retry()
        return False

    wait_for("a result for each recipient", is_over)
    accepted = {to for host in hosts for to in host.accepted}
    rig.equal("delivered, not accepted:", sorted(ended("delivered", "stored") - accepted), [])
    failed = ended("failed").difference(*(host.unmatched for host in hosts))
    rig.equal("wrongly failed:", sorted(to for to in failed if not is_unknown(to)), [])
    counts = sum((host.counts for host in hosts), collections.Counter())
    rig.figures.append(f"seed {seed}: {dict(counts)}")
    rig.check("faults and commands", all(counts[key] for key in ("add", "drop", "BDAT", "DATA")))
