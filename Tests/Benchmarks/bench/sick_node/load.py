"""Clients at a steady rate. Each has its own connection, so one that hangs holds up no other."""

import base64
import contextlib
import dataclasses
import itertools
import random
import smtplib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kit.system import LOOPBACK, in_background
from sick_node.world import dead_domain, good_domain

SENDER = "app@client.example"
TIMEOUT_SECONDS = 15
# Growing and few, so that the clients of a cluster that is down do not starve the other scenes.
RETRY_SECONDS = (1, 2, 4, 8, 16, 32, 0)
# Without a limit, a slow moment piles up threads that starve all scenes. The wait counts as delay.
CLIENTS = 80
DEAD_SHARE = 0.05
PROBE_SHARE = 0.2
# Even when compressed, it needs a large packet.
BODY = base64.encodebytes(random.Random(1).randbytes(3000)).decode()


@dataclasses.dataclass
class Message:
    offered: float
    # Each try has another one, so that only the cluster can cause a duplicate.
    recipient: str = ""
    accepted: float | None = None


class Load:
    """Begins at once. `is_rough` adds mail for dead domains, and strangers who want a relay."""

    def __init__(self, port: int, rate: float, is_rough: bool) -> None:
        self.port, self.rate, self.is_rough = port, rate, is_rough
        # Only those for good domains.
        self.messages: list[Message] = []
        # By a node's name.
        self.last_acceptances: dict[str, float] = {}
        self.refused_probes = 0
        # The most by which a client began late. This process also plays the hosts and the DNS.
        self.lag = 0.0
        self._numbers = itertools.count()
        self._is_over = threading.Event()
        in_background(self._run)

    def close(self) -> None:
        self._is_over.set()

    def _run(self) -> None:
        dice, due = random.Random(1), time.monotonic()
        clients = ThreadPoolExecutor(CLIENTS)
        while not self._is_over.wait(due - time.monotonic()):
            self.lag = max(self.lag, time.monotonic() - due)
            due += 1 / self.rate
            message = Message(time.monotonic())
            is_dead = self.is_rough and dice.random() < DEAD_SHARE
            if not is_dead:
                self.messages.append(message)
            clients.submit(self._send, message, (dead_domain if is_dead else good_domain)(dice))
            if self.is_rough and dice.random() < PROBE_SHARE:
                clients.submit(self._probe, f"127.9.0.{dice.randrange(1, 255)}")
        clients.shutdown(cancel_futures=True)

    def _send(self, message: Message, domain: str) -> None:
        for pause in RETRY_SECONDS:
            to = message.recipient = f"m{next(self._numbers)}@{domain}"
            with contextlib.suppress(OSError), self._connect(LOOPBACK) as client:
                node = client.ehlo()[1].decode().partition(".")[0]
                client.sendmail(SENDER, to, f"From: {SENDER}\nTo: {to}\nSubject: Hello\n\n{BODY}")
                message.accepted = self.last_acceptances[node] = time.monotonic()
            if message.accepted or self._is_over.wait(pause):
                return

    def _probe(self, source: str) -> None:
        with contextlib.suppress(OSError), self._connect(source) as client:
            client.ehlo()
            client.mail("probe@stranger.example")
            is_refused = client.rcpt("probe@d0.example")[0] != 250
            self.refused_probes += is_refused

    def _connect(self, source: str) -> smtplib.SMTP:
        return smtplib.SMTP(LOOPBACK, self.port, "client.example", TIMEOUT_SECONDS, (source, 0))
