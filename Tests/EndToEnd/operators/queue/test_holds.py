"""The end of a pause or a restore releases only its own mail, and no filter ends other mail."""

import re

import pytest

from kit.application import Application
from kit.node import Node, toml
from kit.rig import Rig
from kit.system import LOOPBACK, run, wait_for
from releases.archives import unpack

LATER = "451 4.2.0 Try later"
INTERN, SPAMMER, LOOPER = "intern@client.test", "spam@client.test", "cron@client.test"
# The mail of the restored backups that is neither held nor finished.
UNDELIVERED = ["waiting@x.test", "second@y.test"]


def start(rig: Rig) -> Node:
    rig.relay.add_api()
    for node in rig.relays:
        node.settings["delivery"]["retry"] = ["1h"]
        node.settings["access"] = [{"from": [INTERN], "do": "hold", "reply": "To be reviewed"}]
    rig.start()
    return rig.relay


def deferred(rig: Rig, to: str) -> str:
    """Leaves mail in the queue that the host accepts at the next attempt."""
    rig.host.replies[to] = LATER
    rig.relay.send(to)
    wait_for("the deferral", lambda: LATER in rig.relay.last_replies("deferred").get(to, ""))
    del rig.host.replies[to]
    return to


def post(app: Application, to: str, **members: object) -> None:
    mail = {"from": f"app@{next(iter(app.domains))}", "to": [to], "text": "Hi.", **members}
    assert app.request("/v1/messages", mail).status == 202


def end_pause(node: Node, rule: dict[str, str]) -> str:
    """Cancels the rule, and runs the command that the program then advises."""
    advice = re.search("posthouse queue release.*", node.call(rule["cancel"]).stdout)
    assert advice
    return node.call(f"{advice[0]} --yes").stdout


@pytest.mark.parametrize("is_cluster", [False, True])
def test_pause_releases_only_its_own_mail(rig: Rig, is_cluster: bool) -> None:
    if is_cluster:
        rig.cluster()
    node = start(rig)
    shop = rig.customer()
    waiting = deferred(rig, "waiting@x.test")
    node.ask(f"queue hold --to {deferred(rig, 'manual@x.test')} --yes")
    node.send("review@x.test", sender=INTERN)
    rig.host.replies["own@x.test"] = LATER
    post(shop, "own@x.test")
    wait_for("the deferral", lambda: "own@x.test" in node.last_replies("deferred"))
    del rig.host.replies["own@x.test"]
    shop.request("/v1/queue/hold", {"filter": {"all": True}})

    pause = node.ask("queue hold --all --for 2h --yes")["rule"]
    node.send("new@x.test")
    node.send("late-review@x.test", sender=INTERN)
    node.send("spam@x.test", sender=SPAMMER)
    node.ask(f"queue hold --from {SPAMMER} --yes")
    loop = node.ask(f"queue hold --from {LOOPER} --for 2h --yes")["rule"]
    node.send("loop@x.test", sender=LOOPER)
    answer = shop.request("/v1/queue/release", {"filter": {"all": True}})
    rig.equal("an account's release during the pause", answer.json["changed"], 0)
    rig.equal("the reply beside the cause", node.held()[waiting], LATER)

    said = end_pause(rig.relays[-1], pause)
    for to in (waiting, "new@x.test"):
        rig.arrived(to)
    names = ("manual", "review", "own", "late-review", "spam", "loop")
    others = {f"{name}@x.test" for name in names}
    rig.settle()
    rig.equal("the mail on hold", set(node.held()), others)
    rig.check("a count of the rest", "6 other deliveries stay on hold" in said, said)
    shop.request("/v1/queue/release", {"filter": {"all": True}})
    rig.arrived("own@x.test")
    end_pause(node, loop)
    rig.arrived("loop@x.test")
    node.ask("queue release --all --yes")
    rig.host.wait_for(others)


def test_overlapping_rules(rig: Rig) -> None:
    node = start(rig)
    pause = node.ask("queue hold --all --for 2h --yes")["rule"]
    node.send("before@x.test", sender=SPAMMER)
    spam = node.ask(f"queue hold --from {SPAMMER} --for 2h --yes")["rule"]
    node.send("after@x.test", sender=SPAMMER)
    node.ask(spam["cancel"])
    loop = node.ask(f"queue hold --from {LOOPER} --for 2h --yes")["rule"]
    node.send("loop@x.test", sender=LOOPER)
    end_pause(node, loop)
    rig.equal("the mail during the pause", len(node.held()), 3)
    end_pause(node, pause)
    rig.arrived("loop@x.test")
    rig.equal("the mail of the ended rule", node.held().keys(), {"before@x.test", "after@x.test"})
    rig.equal("its count", node.ask(f"queue drop --held-by {spam['id']} --yes")["recipients"], 2)


def test_rule_of_a_deleted_account_blocks_no_release(rig: Rig) -> None:
    node = start(rig)
    rig.customer()
    node.ask("queue hold --account shop --for 2h --yes")
    node.command("account", "delete", "shop", "--yes")
    wait_for("the end of the account",
             lambda: node.call("queue retry --account shop --yes").returncode == 66)
    spam = node.ask(f"queue hold --from {SPAMMER} --for 2h --yes")["rule"]
    node.send("held@x.test", sender=SPAMMER)
    end_pause(node, spam)
    rig.arrived("held@x.test")


def test_hold_of_an_account_during_a_rule(rig: Rig) -> None:
    """The account's hold outlasts a pause. It cannot take mail from a rule against that account."""
    node = start(rig)
    shop, everything = rig.customer(), {"filter": {"all": True}}
    pause = node.ask("queue hold --all --for 2h --yes")["rule"]
    post(shop, "own@x.test")
    rig.equal("the account's hold", shop.request("/v1/queue/hold", everything).json["changed"], 1)
    end_pause(node, pause)
    rig.equal("the mail after the pause", node.held().keys(), {"own@x.test"})
    shop.request("/v1/queue/release", everything)
    rig.arrived("own@x.test")

    rule = node.ask("queue hold --account shop --for 2h --yes")["rule"]
    post(shop, "spam@x.test")
    rig.refused(shop.request("/v1/queue/hold", everything), 409, "drop it")
    node.ask(rule["cancel"])
    rig.equal("its release", shop.request("/v1/queue/release", everything).json["changed"], 0)
    node.ask("queue drop --all --yes")


def test_name_of_a_key_is_no_cause(rig: Rig) -> None:
    node = start(rig)
    shop = rig.customer()
    token = node.ask("key create 'rule 77' --role manage --account shop")["token"]
    rig.host.replies["own@x.test"] = LATER
    post(shop, "own@x.test")
    wait_for("the deferral", lambda: node.last_replies("deferred"))
    shop.request("/v1/queue/hold", {"filter": {"all": True}}, {"Authorization": f"Bearer {token}"})
    rig.equal("the rule's mail", node.ask("queue release --held-by 77 --yes")["matched"], 0)
    rig.equal("the held mail", node.ask("queue drop --state held --yes")["recipients"], 1)


def test_held_by_is_only_for_held_mail(rig: Rig) -> None:
    rig.relay.settings["pool"] = [{"name": "default", "addresses": [LOOPBACK]}]
    node = start(rig)
    for line in ("queue list --held-by pause", "queue hold --held-by 3 --for 1h --yes",
                 "queue move --held-by 3 --to-pool default --yes"):
        ended = node.call(line)
        rig.check(line, ended.returncode == 65 and "held-by" in ended.stderr, ended.stderr)
    rig.refused(rig.customer().request("/v1/queue?held_by=3"), 400, "only an operator")


def test_pause_across_an_upgrade(rig: Rig) -> None:
    """The archive has a pause, with mail from before it, mail from after it, and mail for review.

    Release 0.6.0 has recorded no cause for the mail from before. So that mail stays on hold.
    """
    rig.leaves_mail_queued = True
    facts = unpack(rig, "0.6.0-node")
    node = start(rig)
    before = node.held().keys()
    said = end_pause(node, facts["pause"])
    rig.arrived("new@paused.test")
    rig.equal("the released mail", before - node.held().keys(), {"new@paused.test"})
    rig.check("a count of the rest", "other deliveries stay on hold" in said, said)
    node.ask("queue release --to waiting@paused.test --yes")
    rig.arrived("waiting@paused.test")


def check_restore(rig: Rig) -> None:
    """Restores the file `backup` beside the folder `history`, which is newer."""
    node = rig.relay
    # A restore needs an empty queue, so only the history survives.
    node.data.rename(rig.folder / "damaged")
    node.data.mkdir(mode=0o700)
    (rig.folder / "history").rename(node.data / "history")
    node.path.write_text(toml(node.settings))
    said = run(rig.folder, "env", *map("=".join, node.environment.items()), "sh", "-c",
               '"$0" backup restore backup --config "$1" --yes 2>&1', node.program, str(node.path))
    rig.check("a count of delivered mail", "shows them as delivered: 2" in said, said)
    advice = re.search("posthouse queue release.*", said)
    assert advice
    node.start()
    node.ask(f"{advice[0]} --yes")
    rig.host.wait_for(UNDELIVERED)
    rig.equal("the rest", node.held().keys(), {"manual@x.test", "review@x.test", "dropped@x.test"})
    node.ask("queue drop --state held --yes")
    rig.wait_until_empty()


def test_restore_releases_only_its_own_mail(rig: Rig) -> None:
    node = start(rig)
    done, waiting = deferred(rig, "done@x.test"), deferred(rig, "waiting@x.test")
    both = ["first@y.test", "second@y.test"]
    rig.host.replies |= dict.fromkeys(both, LATER)
    node.send(*both)
    wait_for("the deferrals", lambda: set(both) <= node.last_replies("deferred").keys())
    rig.host.replies.clear()
    node.ask(f"queue hold --to {deferred(rig, 'manual@x.test')} --yes")
    node.send("review@x.test", sender=INTERN)
    deferred(rig, "dropped@x.test")
    node.command("backup", "save", str(rig.folder / "backup"))
    for to in (done, both[0]):
        node.ask(f"queue retry --to {to} --yes")
        node.wait_for_event(event="delivered", to=to)
    node.ask("queue drop --to dropped@x.test --yes")
    node.stop()
    (node.data / "history").rename(rig.folder / "history")
    check_restore(rig)
    rig.host.wait_for([done, *both])
    rig.equal("the copies", dict(rig.host.copies), dict.fromkeys([done, waiting, *both], 1))


def test_restore_of_a_backup_without_causes(rig: Rig) -> None:
    """The archive has the backup and the history that the steps of the test above leave."""
    unpack(rig, "0.6.0-node")
    check_restore(rig)
    rig.equal("the copies", dict(rig.host.copies), dict.fromkeys(UNDELIVERED, 1))


def test_label_of_several_accounts(rig: Rig) -> None:
    node = start(rig)
    apps = [rig.customer(name) for name in ("shop", "cafe")]
    pause = node.ask("queue hold --all --for 2h --yes")["rule"]
    for app in apps:
        post(app, f"{app.account}@x.test", tags={"campaign": "spring"}, list="news")
    for line in ("drop --tag campaign=spring", "drop --list news", "bounce --tag campaign"):
        ended = node.call(f"queue {line} --yes")
        rig.check(line, ended.returncode == 65 and "(cafe, shop)" in ended.stderr, ended.stderr)
    ended = node.call("queue drop --tag campaign=autumn --for 1h --yes")
    rig.check("a rule", ended.returncode == 65 and "any account" in ended.stderr, ended.stderr)
    rig.equal("the mail after the refusals", len(node.held()), 2)
    rig.equal("all accounts", node.ask("queue drop --list news --all --dry-run")["recipients"], 2)
    node.ask("queue drop --account shop --tag campaign=spring --for 1h --yes")
    rig.equal("the other account's mail", node.held().keys(), {"cafe@x.test"})
    rig.equal("the only account", node.ask("queue drop --list news --yes")["recipients"], 1)
    node.ask(pause["cancel"])
