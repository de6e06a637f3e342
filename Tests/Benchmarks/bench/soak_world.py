"""soak_world - a name server and the mail hosts behind it, on loopback, each in its own process.

The domain dN.example has one host, mx.pM.example at 127.1.0.M+1, where M is N modulo PROVIDERS.
"""

import functools
import itertools
import multiprocessing
import signal
from collections.abc import Callable

from kit.certificates import Certificate
from kit.name_server import NameServer
from kit.next_host import NextHost, Session
from kit.system import PATIENCE_SECONDS, Failure, free_port

DOMAINS = 1000
PROVIDERS = 200
# Short, so that the relay asks throughout a run.
TTL_SECONDS = 5
# Every so many recipients, one is deferred.
DEFERRAL_PERIOD = 32
FORK = multiprocessing.get_context("fork")


class World:
    def __init__(self, dkim_record: str) -> None:
        self.dkim_record = dkim_record
        self.arrived = FORK.Value("q", 0)
        # Messages that came without TLS or without a signature.
        self.faulty = FORK.Value("q", 0)
        self.recipients = itertools.count(1)
        self.dns_port, self.smtp_port = free_port(), free_port()
        self.processes = [in_own_process(start) for start in (self.serve_names, self.serve_mail)]

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.join()

    def serve_names(self) -> None:
        names = NameServer(port=self.dns_port, keeps_queries=False)
        names.ttl_seconds = TTL_SECONDS
        names.put("s._domainkey.client.example", "TXT", self.dkim_record)
        for number in range(DOMAINS):
            names.put(f"d{number}.example", "MX", f"10 mx.p{number % PROVIDERS}.example.")
        for number in range(PROVIDERS):
            names.put(f"mx.p{number}.example", "A", f"127.1.0.{number + 1}")

    def serve_mail(self) -> None:
        certificate = Certificate("mx.example")
        # One context for all connections, since making one takes longer than a handshake.
        certificate.server_context = functools.cache(certificate.server_context)
        for number in range(PROVIDERS):
            NextHost(f"127.1.0.{number + 1}", self.smtp_port, script=self.judge,
                     extensions=["PIPELINING"], certificate=certificate, keeps_records=False)

    def judge(self, stage: str, session: Session) -> str | None:
        if stage == "rcpt" and next(self.recipients) % DEFERRAL_PERIOD == 0:
            return "450 4.2.1 The mailbox is busy"
        if stage == "dot":
            is_sound = session.is_encrypted and session.content.startswith(b"DKIM-Signature:")
            for counter in (self.arrived,) if is_sound else (self.faulty, self.arrived):
                with counter.get_lock():
                    counter.value += 1
        return None


def in_own_process(start: Callable[[], None]) -> multiprocessing.Process:
    """Returns once the servers that `start` makes are listening."""
    has_started = FORK.Event()

    def serve() -> None:
        start()
        has_started.set()
        signal.pause()

    process = FORK.Process(target=serve, daemon=True)
    process.start()
    if not has_started.wait(PATIENCE_SECONDS):
        raise Failure(f"{start.__name__} has not started")
    return process
