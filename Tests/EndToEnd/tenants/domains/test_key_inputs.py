"""Key files are inputs of the cluster's rows, and every node signs from those rows."""

import os
import shutil
import time
from pathlib import Path

import pytest

from kit.dkim_key import Key
from kit.many_keys import keys
from kit.node import Node
from kit.system import wait_for, write_secret
from tenants.domains.domain_rig import DomainRig

DOMAIN = "a.example"


def test_all_nodes_sign_without_the_node_that_has_the_file(rig: DomainRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    rig.add_file(a, DOMAIN, "s", Key())
    for relay in b, c:
        relay.drop_shared_settings()
    rig.start()
    a.kill()
    rig.all_sign([b, c], DOMAIN, "s")
    rig.ends(b.call("domain list"), 0, "a file on another node")
    rig.ends(b.call(f"domain rotate {DOMAIN}"), 77, "config adopt")
    with rig.case("a node without the file can remove the key, which then stays away"):
        b.ask(f"domain remove {DOMAIN} --yes")
        a.start()
        rig.all_sign(rig.relays, DOMAIN, None)


def wait_for_note(relay: Node, *parts: str) -> None:
    """The note depends on what the node has heard about the files of the others."""
    def has_note() -> bool:
        note = relay.notes("files_ignored")
        return all(part in note for part in parts)

    wait_for(f"a note with {parts}", has_note)


def stored_selectors(relay: Node) -> set[str]:
    return {record["name"].partition("._domainkey.")[0]
            for domain in relay.ask("domain list")["domains"] for record in domain["records"]
            if "._domainkey." in record["name"]}


def test_most_voters_decide(rig: DomainRig) -> None:
    rig.cluster()
    a, b, c = rig.relays
    old, new = Key(), Key()
    paths = {relay: rig.add_file(relay, DOMAIN, "old", old) for relay in rig.relays}
    rig.start()
    wait_for("the first key", lambda: stored_selectors(a) == {"old"})
    with rig.case("one node's new key waits, and holds up no mail"):
        rig.add_file(a, DOMAIN, "new", new)
        a.reload()
        wait_for_note(a, f"{DOMAIN}/new", "1 more voter")
        for _ in range(3):
            rig.all_sign(rig.relays, DOMAIN, "old")
    with rig.case("a rotation on most voters"):
        rig.add_file(b, DOMAIN, "new", new)
        for relay in a, b:
            os.remove(paths[relay])
            relay.reload()
        wait_for("the rotation", lambda: stored_selectors(b) == {"new"})
        rig.settle()
        rig.all_sign(rig.relays, DOMAIN, "new")
    with rig.case("an old image neither deletes the new key nor brings the old one back"):
        os.utime(paths[c])
        c.restart()
        rig.all_sign(rig.relays, DOMAIN, "new")
    with rig.case("config submit"):
        rig.contains("the change", c.command("config", "submit", "--yes"),
                     f"{DOMAIN}/old", f"{DOMAIN}/new (missing")
        rig.settle()
        rig.all_sign(rig.relays, DOMAIN, "old")
    with rig.case("keys alone remove no settings"):
        c.drop_shared_settings()
        c.restart()
        wait_for_note(c, "never apply by themselves")
        rig.all_sign(rig.relays, DOMAIN, "old")


def test_an_overwritten_key_signs_until_the_new_one_is_published(rig: DomainRig) -> None:
    relay, new = rig.relay, Key()
    path = rig.add_file(relay, DOMAIN, "s", Key())
    rig.start()
    rig.all_sign([relay], DOMAIN, "s")
    write_secret(Path(path), new.pem)
    relay.restart()
    rig.all_sign([relay], DOMAIN, "s")
    rig.dns.put(f"s._domainkey.{DOMAIN}", "TXT", new.record)
    relay.run("domain", "check", DOMAIN)
    relay.wait_for_log("a DKIM key is removed with its file")
    rig.all_sign([relay], DOMAIN, "s")
    os.remove(path)
    relay.reload()
    rig.all_sign([relay], DOMAIN, None)


def test_a_fault_is_no_removal(rig: DomainRig) -> None:
    relay, away = rig.relay, rig.folder / "away"
    path = rig.add_file(relay, DOMAIN, "s", Key())
    rig.start()
    for folder in (rig.keys(relay), rig.keys(relay) / DOMAIN):
        with rig.case(f"the folder {folder.name} is missing"):
            folder.rename(away)
            relay.restart()
            relay.wait_for_log("a DKIM key file is not found", path)
            rig.all_sign([relay], DOMAIN, "s")
            away.rename(folder)
    with rig.case("a mistyped pattern"):
        right = relay.settings["dkim"]["keys"]
        for pattern in (f"{rig.keys(relay)}/{{domain}}/{{selector}}.key", right):
            relay.settings["dkim"]["keys"] = pattern
            relay.restart()
            rig.all_sign([relay], DOMAIN, "s")
            rig.equal("removals", relay.daemon.find("is removed with its file"), [])
    with rig.case("a link to nowhere"):
        os.remove(path)
        os.symlink(away, path)
        relay.restart()
        rig.all_sign([relay], DOMAIN, "s")
    with rig.case("a file that is deleted while the node is stopped"):
        relay.stop()
        os.remove(path)
        relay.start()
        rig.all_sign([relay], DOMAIN, None)
        rig.equal("the domains", relay.ask("domain list")["domains"], [])


def test_a_domains_folder_is_deleted_and_put_back(rig: DomainRig) -> None:
    relay, key = rig.relay, Key()
    rig.add_file(relay, "other.example", "s", Key())
    folder = Path(rig.add_file(relay, DOMAIN, "s", key)).parent
    rig.start()
    shutil.rmtree(folder)
    relay.reload()
    relay.ask(f"domain remove {DOMAIN} --yes")
    relay.reload()
    rig.all_sign([relay], DOMAIN, None)
    rig.add_file(relay, DOMAIN, "s", key)
    relay.reload()
    rig.all_sign([relay], DOMAIN, "s")
    with rig.case("a file is deleted from a folder with capitals"):
        folder = folder.rename(folder.with_name(DOMAIN.upper()))
        (folder / "s.pem").unlink()
        relay.reload()
        rig.all_sign([relay], DOMAIN, None)


def test_an_empty_mount_point_is_no_removal(rig: DomainRig) -> None:
    relay, folder = rig.relay, rig.folder / "mounted"
    folder.mkdir()
    os.rename(rig.add_file(relay, DOMAIN, "s", Key()), folder / f"{DOMAIN}_s.pem")
    relay.settings["dkim"]["keys"] = f"{folder}/{{domain}}_{{selector}}.pem"
    rig.start()
    folder.rename(rig.folder / "away")
    folder.mkdir()
    relay.restart()
    relay.wait_for_log("a DKIM key file is not found", f"domain remove {DOMAIN}")
    rig.all_sign([relay], DOMAIN, "s")
    relay.ask(f"domain remove {DOMAIN} --yes")
    rig.all_sign([relay], DOMAIN, None)


def test_queued_mail_waits_for_the_files_of_a_starting_node(rig: DomainRig) -> None:
    relay = rig.relay
    relay.settings["delivery"]["enabled"] = False
    rig.start()
    recipients = [rig.send(relay, DOMAIN) for _ in range(20)]
    relay.stop()
    rig.add_file(relay, DOMAIN, "s", Key())
    relay.settings["delivery"]["enabled"] = True
    relay.start()
    rig.equal("signatures", rig.all_signers(recipients), {f"{DOMAIN}/s"})
    rig.equal("deferrals", relay.daemon.find('"deferred"'), [])


def test_mail_waits_for_a_key_that_cannot_be_stored(rig: DomainRig) -> None:
    relay, folder = rig.relay, rig.folder / "secrets"
    rig.add_file(relay, DOMAIN, "s", Key())
    relay.settings["node"]["seal_key"] = str(folder / "seal.key")
    rig.start()
    relay.wait_for_log("this node's files are not stored")
    recipient = rig.send(relay, DOMAIN)
    rig.contains("the deferral", relay.deferral(recipient), "no node has stored yet")
    rig.all_sign([relay], "other.example", None)
    folder.mkdir()
    wait_for("the stored key", lambda: count_stored(relay))
    relay.retry()
    rig.equal("signatures", rig.signers(recipient), [f"{DOMAIN}/s"])


def test_files_replace_keys_that_a_restore_has_lost(rig: DomainRig) -> None:
    relay, backup = rig.relay, str(rig.folder / "backup")
    rig.add_file(relay, DOMAIN, "s", Key())
    rig.start()
    relay.command("backup", "save", backup)
    relay.stop()
    shutil.rmtree(relay.data)
    rig.ends(rig.local(relay, "backup", "restore", backup, "--yes"), 0, DOMAIN)
    relay.start()
    rig.all_sign([relay], DOMAIN, "s")


def test_a_domain_with_more_files_than_its_row_has_room_for(rig: DomainRig) -> None:
    relay = rig.relay
    for number in range(17):
        os.utime(rig.add_file(relay, DOMAIN, f"s{number}", Key()), (number + 1, number + 1))
    rig.start()
    rig.all_sign([relay], DOMAIN, "s16")
    relay.wait_for_log("too many DKIM keys", f"{DOMAIN}/s0 is not stored")


def count_stored(relay: Node) -> int:
    return sum(bool(domain["records"]) for domain in relay.ask("domain list")["domains"])


@pytest.mark.measurement
def test_many_files(rig: DomainRig) -> None:
    count = rig.options.domains
    rig.cluster()
    a, b, c = rig.relays
    for number, (private, record) in enumerate(keys(count)):
        rig.dns.put(f"s._domainkey.d{number}.example", "TXT", record)
        (folder := rig.keys(a) / f"d{number}.example").mkdir(parents=True)
        write_secret(folder / "s.pem", private.encode())
    b.settings["dkim"] = c.settings["dkim"] = a.settings["dkim"]
    begin = time.monotonic()
    rig.start()
    started = time.monotonic()
    rig.all_sign(rig.relays, f"d{count - 1}.example", "s")
    wait_for("all keys", lambda: count_stored(c) == count)
    stopped = time.monotonic()
    a.restart()
    rig.figures.append(f"{count} key files: first start {started - begin:.1f} s, "
                       f"restart {time.monotonic() - stopped:.1f} s")
