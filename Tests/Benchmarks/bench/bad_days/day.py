"""Plays one scene against one relay.

This module runs as process 1 of new namespaces, so its end stops everything that it has started.
"""

import asyncio
import json
import os
import pickle
import re
import sys
import time
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from random import Random

from bad_days import clients, notices, relays, system
from bad_days.clock import Clock, Threads
from bad_days.dns import NameServer
from bad_days.hosts import Hosts
from bad_days.ledger import Entry, Ledger
from bad_days.report import Figures
from bad_days.rules import Rule
from bad_days.scene import ALL_IPV6, Outage
from bad_days.trial import Trial

# After traffic, the clock runs at its real speed for so long, which lets an exchange finish.
QUIET_SECONDS = 0.01
POLL_SECONDS = 0.0003
POLL_SECONDS_MAX = 0.004
LEAD_MINUTES = 4
BACKLOG_RECIPIENTS = 30

Event = tuple[float, Callable[[], Awaitable[None]]]


class Day:
    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        self.scene = trial.scene
        self.clock = Clock(trial.library)
        self.threads = Threads()
        self.ledger = Ledger()
        self.names = NameServer(self.scene, self.clock)
        self.notices = notices.Notices(self.clock, trial.verbose)
        dice = Random(1 + trial.phase)
        self.rules = [Rule(refusal, self.scene.minutes, dice) for refusal in self.scene.refusals]
        self.hosts = Hosts(self.clock, self.names, self.ledger, self.rules, self.scene.starttls,
                           trial.verbose)

    def plan(self) -> deque[Event]:
        minutes = self.scene.minutes
        events: list[Event] = [(message.minute, partial(self.submit, message))
                               for message in clients.messages(self.scene)]
        if outage := self.scene.outage:
            events.append((0, partial(self.firewall, "--append", outage)))
            events.append((minutes, partial(self.firewall, "--delete", outage)))
        if self.trial.verbose and self.trial.program:
            events += [(minutes * 0.7, self.show_status), (minutes + 8, self.show_status)]
        return deque(sorted(events, key=lambda event: event[0]))

    async def submit(self, message: clients.Message) -> None:
        for address in message.recipients:
            self.ledger.send(
                address, Entry(message.kind, self.clock.minute, message.client == "news"))
        reply = await clients.submit(message, self.trial.nodes)
        self.clock.note_traffic()
        for address in message.recipients:
            self.ledger.entries[address].queue_id = re.split("[ =]", reply)[-1]
            if not reply.startswith("2"):
                print(f"{self.scene.name}: the relay refused {address}: {reply}", file=sys.stderr)
                self.ledger.lose(address)

    async def firewall(self, change: str, outage: Outage) -> None:
        is_ipv6 = outage.host == ALL_IPV6
        command = "ip6tables" if is_ipv6 else "iptables"
        address = "2001:db8:1::/48" if is_ipv6 else self.names.address(outage.host)
        target = ["DROP"] if outage.is_silent else ["REJECT", "--reject-with", "tcp-reset"]
        rows = [line.split() for line in system.run(command, "-nvxL", "INPUT").splitlines()]
        self.ledger.wasted += sum(int(row[0]) for row in rows if address in row)
        system.run(command, change, "INPUT", "-p", "tcp", "-d", address, "-j", *target)

    async def show_status(self) -> None:
        commands = [["cluster", "status"]]
        for address, entry in list(self.ledger.waiting.items())[-1:]:
            commands += [["why", address.split("@")[1]], ["queue", "show", entry.queue_id]]
        for words in commands:
            text = await asyncio.to_thread(system.run, self.trial.program, *words, check=False)
            print(f"\nminute {self.clock.minute:.0f} $ posthouse {' '.join(words)}\n{text}",
                  file=sys.stderr)

    async def settle(self, until: float) -> None:
        """Waits until the relay and the hosts have nothing to do, or until the given minute."""
        pause = POLL_SECONDS
        while self.clock.minute < until:
            traffic_at = self.clock.traffic_at
            if (left := traffic_at + QUIET_SECONDS - time.monotonic()) > 0:
                await asyncio.sleep(left)
                continue
            # The event loop cannot sleep for less than a millisecond.
            time.sleep(pause)
            pause = min(2 * pause, POLL_SECONDS_MAX)
            is_asleep = self.threads.are_asleep()
            # A new connection takes several turns of the loop to reach its handler.
            for _ in range(6 if is_asleep else 1):
                await asyncio.sleep(0)
            if is_asleep and self.clock.traffic_at == traffic_at:
                return

    def step_seconds(self) -> float:
        """Steps are short after an attempt, because the relay may be pacing the next one."""
        silence = (self.clock.minute - self.hosts.last_attempt) * 60
        if len(self.ledger.waiting) > BACKLOG_RECIPIENTS:
            return min(self.trial.step, max(0.2, silence / 6))
        return min(self.trial.step, max(1, silence)) if self.ledger.waiting else self.trial.step

    def start_relay(self) -> list[relays.Process]:
        if self.trial.program is None:
            return relays.start_postfix(self.scene.smart_host)
        return relays.start_posthouse(self.trial.program, self.trial.nodes, self.scene.smart_host)

    async def play(self) -> Figures:
        asyncio.get_running_loop().add_reader(self.names.socket, self.names.answer)
        await asyncio.start_server(self.hosts.serve, port=25, limit=1 << 22)
        await asyncio.start_server(self.notices.serve, "127.0.0.1", notices.PORT)
        processes = await asyncio.to_thread(self.start_relay)
        events = self.plan()
        end = self.scene.minutes + self.scene.minutes_after
        self.clock.begin(-LEAD_MINUTES - self.trial.phase)
        while self.clock.minute < end and (events or self.ledger.waiting):
            due = events[0][0] if events else end
            await self.settle(due)
            if (left := (due - self.clock.minute) * 60) > 0:
                self.clock.advance(min(left, self.step_seconds()))
            elif events:
                await events.popleft()[1]()
            if any(process.poll() is not None for process in processes):
                raise RuntimeError(f"the relay has exited:\n{relays.LOG.read_text()[-4000:]}")
        waits = self.ledger.transactional_waits(self.clock.minute)
        news = self.notices.figures(waits) if self.trial.program else {}
        return self.ledger.figures(self.scene.minutes, self.clock.minute) | news | {
            "prolonged": sum(rule.prolonged for rule in self.rules),
            "cpu": system.cpu_seconds(),
            "benchmark_cpu": time.process_time(),
        }


def main() -> None:
    trial: Trial = pickle.load(sys.stdin.buffer)
    system.prepare(trial.nodes)
    figures = asyncio.new_event_loop().run_until_complete(Day(trial).play())
    if trial.verbose:
        for line in relays.LOG.read_text().splitlines():
            if re.search("warn|error|notice", line):
                print("log:", line, file=sys.stderr)
    print(json.dumps(figures), flush=True)
    os._exit(0)


if __name__ == "__main__":
    main()
