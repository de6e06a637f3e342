"""Checks that deferred mail returns from the same address. MailQueueTests has the rules."""

import pytest

from kit.next_host import NextHost
from kit.node import Node, form_cluster
from kit.rig import Rig
from kit.system import LOOPBACK, wait_for

DEFERRALS = ["451 4.3.0 Please try again later", "451 4.7.1 Service unavailable", "450 Not now"]


class Senders(Rig):
    """Sends to the MX hosts of far.test, and retries only on command."""

    needs_own_network = True

    def prepare(self) -> None:
        self.hosts = [self.host]
        self.dns.put("far.test", "MX", "10 mx.far.test.")
        self.dns.put("mx.far.test", "A", LOOPBACK)

    def configure(self, relay: Node) -> None:
        relay.settings["route"][0]["domains"] = ["routed.test"]
        relay.settings["delivery"] |= {"port": self.host.port, "retry": ["1h"]}

    def submit_deferred(self, relay: Node, reply: str) -> str:
        recipient = self.recipient("far.test")
        self.expect_mail(recipient)
        for host in self.hosts:
            host.replies[recipient] = reply
        relay.send(recipient)
        return recipient

    def greylist(self, recipients: list[str]) -> set[str]:
        """Accepts each third attempt, which a greylisting host does only for the same address.

        Returns the addresses that were used.
        """
        for count in 1, 2:
            for to in recipients:
                wait_for(f"deferral {count} of {to}", lambda to=to, count=count: len(
                    self.relay.events(to=to, event="deferred")) >= count)
            for host in self.hosts if count == 2 else []:
                host.replies.clear()
            self.relay.retry()
        used = set()
        for to in recipients:
            last = wait_for(to, lambda to=to: [
                host for host in self.hosts if to in host.mails])[0].mail_for(to).session.source
            refused = [event.session.source for host in self.hosts for event in host.refusals
                       if to in event.recipients]
            self.equal(f"the earlier attempts for {to}", refused, [last, last])
            used.add(last)
        return used


@pytest.mark.parametrize("names", ["bc", "bcde"], ids=["three", "five"])
def test_greylisting_in_any_words(rig: Senders, names: str) -> None:
    for name in names:
        rig.add_relay(name)
    form_cluster(rig.relays, rig.folder)
    for number, relay in enumerate(rig.relays):
        relay.settings["delivery"]["source"] = [f"127.0.0.{11 + number}"]
    rig.start()
    used = rig.greylist([rig.submit_deferred(relay, reply)
                         for relay in rig.relays for reply in DEFERRALS])
    rig.check("several nodes to send", len(used) > 1, used)


def test_pool_on_one_node(rig: Senders) -> None:
    rig.relay.settings["pool"] = [
        {"name": "default", "addresses": ["127.0.0.11", "127.0.0.12", "::1"]}]
    rig.dns.put("mx.far.test", "AAAA", "::1")
    rig.hosts.append(NextHost("::1", rig.host.port))
    rig.callback(rig.hosts[1].close)
    rig.start()
    rig.greylist([rig.submit_deferred(rig.relay, reply) for reply in DEFERRALS * 4])


def test_why_says_how_to_move_deferred_mail(rig: Senders) -> None:
    addresses = {"127.0.0.11", "127.0.0.12"}
    rig.relay.settings["pool"] = [{"name": "default", "addresses": sorted(addresses)}]
    rig.start()
    to = rig.submit_deferred(rig.relay, DEFERRALS[0])
    sentence = wait_for("the reason", lambda: [
        reason["sentence"] for reason in rig.relay.get("/v1/why?domain=far.test")["reasons"]
        if reason["label"] == "deferred"])[0]
    first = rig.host.refusals[0].session.source
    rig.check("the advised command", f"posthouse source pause {first}" in sentence, sentence)
    rig.relay.command("source", "pause", first)
    rig.host.replies.clear()
    rig.relay.retry()
    rig.equal("the next address", {rig.host.mail_for(to).session.source}, addresses - {first})
