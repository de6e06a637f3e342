"""A cluster of release 0.6.0 with DKIM key files is upgraded, goes back, and is upgraded again."""

import os
import subprocess

import pytest

from kit import releases
from kit.dkim_key import Key
from kit.node import Node
from kit.system import wait_for
from tenants.domains.domain_rig import DomainRig

pytestmark = pytest.mark.release("0.6.0")

ROTATED, HIDDEN = "rotated.example", "hidden.example"


def start_old(rig: DomainRig) -> None:
    for relay in rig.relays:
        relay.program = releases.program("0.6.0")
        relay.settings["cluster"]["hold_down"] = "1s"
    rig.start()


def switch(rig: DomainRig, relay: Node, program: str) -> None:
    relay.stop()
    relay.program = program
    relay.start()
    rig.leader()


def check_config(rig: DomainRig, relay: Node) -> subprocess.CompletedProcess[str]:
    return rig.local(relay, "check", "config")


def wait_for_files(relay: Node, domain: str, count: int) -> None:
    wait_for(f"{count} files of {domain} on {relay.name}", lambda: count == sum(
        len(found["files"]) for found in relay.get(f"/v1/domains?domain={domain}")["domains"]))


def test_rolling_upgrade(rig: DomainRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    # The copy on b is the newest file, but a key is as old as its oldest file.
    older = Key()
    os.utime(rig.add_file(a, ROTATED, "z", older), (3, 3))
    os.utime(rig.add_file(b, ROTATED, "z", older), (1, 1))
    newer = rig.add_file(a, ROTATED, "m", Key())
    os.utime(newer, (2, 2))
    start_old(rig)
    rig.publish(a.ask(f"domain add {HIDDEN} --selector stored --verified")["records"][0])
    hiding = rig.add_file(a, HIDDEN, "file", Key())
    os.utime(hiding, (1, 1))
    for relay in rig.relays:
        wait_for_files(relay, HIDDEN, 1)
    rig.ends(check_config(rig, c), 78, "upgrade a first")
    rig.ends(check_config(rig, a), 0, "no faults")
    with rig.traffic(c, ROTATED) as rotated, rig.traffic(b, HIDDEN) as hidden:
        switch(rig, a, rig.program)
        # A check by release 0.6.0 retires the older keys of a row.
        for domain in (ROTATED, HIDDEN):
            rig.equal("stored keys", len(c.ask(f"domain show {domain}")["records"]), 1)
    rig.equal("signatures", rig.all_signers(rotated), {f"{ROTATED}/m"})
    rig.equal("signatures", rig.all_signers(hidden), {f"{HIDDEN}/file"})
    rig.ends(check_config(rig, c), 0, "no faults")
    with rig.case("nodes of 0.6.0 sign without the upgraded node"):
        a.stop()
        rig.all_sign([b, c], ROTATED, "m")
        a.start()
    with rig.case("a deleted file brings the hidden key back, also on 0.6.0"):
        os.remove(hiding)
        a.reload()
        for relay in rig.relays:
            wait_for_files(relay, HIDDEN, 0)
        rig.all_sign(rig.relays, HIDDEN, "stored")
    for program in (rig.program, releases.program("0.6.0"), rig.program):
        with rig.case(f"all nodes go to {program}"):
            for relay in rig.relays:
                switch(rig, relay, program)
                rig.all_sign(rig.relays, ROTATED, "m")
    a.command("cluster", "finalize")
    rig.all_sign(rig.relays, ROTATED, "m")
    os.remove(newer)
    a.reload()
    rig.all_sign(rig.relays, ROTATED, "z")


def test_mail_waits_for_a_key_that_only_an_old_node_has(rig: DomainRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    rig.add_file(a, ROTATED, "s", Key())
    for relay in (a, b):
        relay.settings["delivery"]["enabled"] = False
    start_old(rig)
    wait_for_files(c, ROTATED, 1)
    switch(rig, c, rig.program)
    recipient = rig.send(c, ROTATED)
    rig.contains("the deferral", c.deferral(recipient), "no node has stored yet")
    switch(rig, a, rig.program)
    c.retry()
    rig.equal("signatures", rig.signers(recipient), [f"{ROTATED}/s"])


def test_mail_waits_for_a_file_that_is_unreadable_at_the_upgrade(rig: DomainRig) -> None:
    relay, away = rig.relay, rig.folder / "away"
    rig.add_file(relay, ROTATED, "s", Key())
    relay.program = releases.program("0.6.0")
    rig.start()
    rig.all_sign([relay], ROTATED, "s")
    relay.stop()
    rig.keys(relay).rename(away)
    relay.program = rig.program
    relay.start()
    recipient = rig.send(relay, ROTATED)
    rig.contains("the deferral", relay.deferral(recipient), "no node has stored yet")
    away.rename(rig.keys(relay))
    relay.reload()
    relay.retry()
    rig.equal("signatures", rig.signers(recipient), [f"{ROTATED}/s"])


def test_adopted_keys_outlast_their_files_in_both_releases(rig: DomainRig) -> None:
    relay = rig.relay
    path = rig.add_file(relay, ROTATED, "s", Key())
    relay.program = releases.program("0.6.0")
    rig.start()
    relay.stop()
    relay.program = rig.program
    relay.start()
    relay.command("config", "adopt", "--yes")
    for program in (releases.program("0.6.0"), rig.program):
        relay.stop()
        relay.program = program
        relay.start()
        rig.ends(relay.call(f"domain show {ROTATED}"), 0, "adopted")
    os.remove(path)
    relay.reload()
    rig.all_sign([relay], ROTATED, "s")
