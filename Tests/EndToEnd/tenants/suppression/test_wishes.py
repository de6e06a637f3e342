"""Checks that a reader's wish holds for every stream, spelling, alias and kind of account."""

import threading

import pytest

from kit.application import Application
from kit.smtp_client import Client
from kit.system import PATIENCE_SECONDS, wait_for
from releases.archives import unpack
from tenants.feedback.marks_rig import MarksRig, link

ADD, REMOVE = "/v1/suppressions/add", "/v1/suppressions/remove"
OWN_LINK = "List-Unsubscribe: <https://shop.test/leave>"
WEEKLY = "Posthouse-List: weekly"
SENDER = "ann@shop.test"


def is_stopped(rig: MarksRig, to: str, header: str) -> bool:
    """Sends by SMTP, without signing in."""
    # Suppressed mail that is only guessed to be bulk bounces.
    rig.expect_mail(to, SENDER)
    sent = rig.relay.send(to, header=header, sender=SENDER)
    return rig.relay.wait_for_event(id=sent, event="delivered,suppressed")["event"] == "suppressed"


def test_complaints(rig: MarksRig) -> None:
    rig.start()
    with rig.case("a newsletter with its own link"):
        rig.accepted(rig.complain(rig.submit(OWN_LINK, SENDER, jo := rig.reader())))
        headers = (OWN_LINK, "Precedence: bulk", WEEKLY, "Subject: Your code")
        rig.equal("what is stopped", [is_stopped(rig, jo, header) for header in headers],
                  [True, True, True, False])
    club = rig.customer("club")
    for option, about, stops_unmarked in (("all", {}, True), ("all", {"stream": "bulk"}, False),
                                          ("bulk", {}, False)):
        with rig.case(f"complaints = {option}, about {about}"):
            if option != "all":
                rig.relay.command("account", "update", "club", "--complaints", option)
            rig.accepted(rig.complain(rig.send(club, jo := rig.reader(), **about)))
            rig.equal("what is stopped", [
                rig.is_stopped(club, jo, stream="bulk"), rig.is_stopped(club, jo),
                rig.is_stopped(club, jo, stream="transactional")], [True, stops_unmarked, False])
    with rig.case("an own account"):
        rig.relay.settings["account"] = [
            {"name": "letters", "networks": ["127.0.0.1/32"], "complaints": "all"}]
        rig.relay.reload()
        rig.accepted(rig.complain(rig.submit("Subject: Offers", SENDER, jo := rig.reader())))
        headers = ("Subject: Offers", "Posthouse-Stream: transactional")
        rig.equal("what is stopped", [is_stopped(rig, jo, one) for one in headers], [True, False])


def test_waiting_mail(rig: MarksRig) -> None:
    """The host stays silent, so all mail is leased and no attempt has begun."""
    rig.cluster()
    for node in rig.relays:
        node.settings["suppression"] = {"enabled": True}
        node.settings["delivery"]["messages_per_connection"] = 1
    rig.start()
    shop = rig.customer()
    clicks, complains, added, banned, stays, *imported = (rig.reader() for _ in range(7))
    first = [rig.send(shop, to, list="news") for to in (clicks, complains)]
    rig.wait_until_empty()
    is_asked, may_answer = threading.Event(), threading.Event()
    rig.callback(may_answer.set)

    def script(*_: object) -> None:
        is_asked.set()
        may_answer.wait(PATIENCE_SECONDS)

    # An open connection would take the next message at once.
    wait_for("closed connections", lambda: all(one.ended for one in rig.host.sessions))
    rig.host.script = script
    rig.post(shop, stays, clicks, complains, list="news")
    rig.post(shop, added, *imported)
    rig.relays[1].send(banned)
    rig.check("a connection", is_asked.wait(PATIENCE_SECONDS))
    rig.equal("the click", rig.click(link(first[0]), at=rig.relays[2]).status, 200)
    rig.accepted(rig.complain(first[1]))
    shop.request(ADD, {"addresses": [added]})
    shop.request(ADD, {"entries": [{"address": to} for to in imported]})
    rig.relays[2].command("suppress", "add", banned)
    stopped = {(to,) for to in (clicks, complains, added, banned, *imported)}
    wait_for("the events", lambda: set(rig.told("suppressed", "to")) == stopped)
    may_answer.set()
    rig.arrived(stays)
    rig.wait_until_empty()
    rig.equal("the messages", len(rig.host.arrivals), 3)


def test_spellings_and_aliases(rig: MarksRig) -> None:
    rig.relay.settings["alias"] = [
        {"match": f"{name}@old.test", "to": [f"{name}1@far.test", f"{name}2@far.test"]}
        for name in "abc"]
    rig.start()
    shop = rig.customer()
    shop.request(ADD, {"addresses": ["JÖRG@bücher.test", "a@old.test", "b1@far.test"]})
    for to in ("jörg@xn--bcher-kva.test", "Jo\u0308rg@BÜCHER.test"):
        rig.check(f"that {to} is stopped", rig.is_stopped(shop, to))
    removal = shop.request(REMOVE, {"addresses": ["jo\u0308rg@bücher.test"]})
    rig.equal("the removed entries", removal.json["changed"], 1)
    answer = rig.post(shop, "a@old.test", "b@old.test")
    rig.equal("the answer", [one["status"] for one in answer.json["messages"]],
              ["suppressed", "accepted"])
    # Only the queue learns the list of this one.
    rig.relay.command("suppress", "add", "c@old.test", "--list", "weekly")
    rig.relay.send("c@old.test", header=WEEKLY)
    rig.arrived("b2@far.test")
    rig.wait_until_empty()
    rig.equal("who got mail", list(rig.host.mails), ["b2@far.test"])


def test_moves(rig: MarksRig) -> None:
    """From no account to one of the operator's own, and on to a customer's."""
    node = rig.relay
    rig.start()
    readers = [rig.reader() for _ in range(4)]
    links = [link(rig.submit(WEEKLY, SENDER, to)) for to in readers[:2]]
    rig.click(links[0])
    node.settings["account"] = [{"name": "shop", "networks": ["127.0.0.1/32"]}]
    node.reload()
    links += [link(rig.submit(WEEKLY, SENDER, to)) for to in readers[2:]]
    rig.click(links[2])
    rig.equal("what is stopped", [is_stopped(rig, to, WEEKLY) for to in readers], [True, False] * 2)
    rig.wait_until_empty()
    node.settings["account"] = [{"name": "shop", "own": False}]
    node.reload()
    wait_for("the customer", lambda: not node.ask("account show shop")["own"])
    shop, club = rig.customer(), rig.customer("club")
    rig.equal("the old links", [rig.click(url).status for url in links[1::2]], [200, 200])
    for app, name, expected in ((shop, "weekly", True), (shop, "daily", False),
                                (club, "weekly", False)):
        rig.equal(f"{name} of {app.account}",
                  [rig.is_stopped(app, to, list=name) for to in readers], [expected] * 4)
    exports = [node.run("suppress", "export", "--account", name) for name in ("shop", "club")]
    rig.equal("warnings", ["former account" in one.stderr for one in exports], [True, False])
    with rig.case("another account's test key, which may name any domain"):
        trial = Application(node, "club", "send", "--test")
        rig.check("that it learns of no entry",
                  not rig.is_stopped(trial, readers[0], list="weekly", **{"from": SENDER}))
    with rig.case("subscribing again"):
        jo = readers[0]
        for app, count in ((club, 0), (shop, 1), (shop, 0)):
            shown = app.get(f"/v1/suppressions?address={jo}")["suppressions"]
            removal = app.request(REMOVE, {"addresses": [jo], "list": "weekly"})
            rig.equal("shown and removed", (len(shown), removal.json["changed"]), (count, count))
        rig.check("mail again", not rig.is_stopped(shop, jo, list="weekly"))
        rig.check("the former list as it was", is_stopped(rig, jo, WEEKLY))
        rig.click(links[0])
        rig.check("that the old link works again", rig.is_stopped(shop, jo, list="weekly"))
    with rig.case("an erasure after subscribing again"):
        jo = readers[1]
        shop.request(REMOVE, {"addresses": [jo], "list": "weekly"})
        node.ask(f"address erase {jo} --yes")
        wait_for("its end", lambda: not node.ask(f"address show {jo}")["erasing"])
        rig.equal("what is stopped, in the new and the former account",
                  [rig.is_stopped(shop, jo, list="weekly"), is_stopped(rig, jo, WEEKLY)],
                  [False, True])


@pytest.mark.parametrize("successor", ["", "shop", "letters"])
def test_leaving_a_customers_account(rig: MarksRig, successor: str) -> None:
    node = rig.relay
    rig.start()
    shop = rig.customer()
    before, after, stays = readers = [rig.reader() for _ in range(3)]
    shop.request(ADD, {"addresses": [before], "list": "weekly"})
    url = link(rig.send(shop, after, list="weekly"))
    rig.wait_until_empty()
    if not successor:
        rig.check("the inherited entry", is_stopped(rig, before, WEEKLY))
        ended = node.run("account", "delete", "shop", "--yes")
        rig.check("a question", ended.returncode and "--keep-suppressions" in ended.stderr)
    node.command("account", "delete", "shop", "--yes", "--keep-suppressions")
    wait_for("the deletion", lambda: not node.get("/v1/accounts")["accounts"])
    if successor:
        node.settings["account"] = [{"name": successor, "networks": ["127.0.0.1/32"]}]
    node.restart()
    rig.equal("the old link", rig.click(url).status, 200)
    node.command("address", "erase", after, "--yes")
    rig.equal("what is stopped", [is_stopped(rig, to, WEEKLY) for to in readers],
              [True, True, False])
    rig.check("the export", before in node.command("suppress", "export", "--account", "shop"))
    where = ["--list", "weekly", *(["--account", successor] if successor else [])]
    node.command("suppress", "remove", before, *where)
    node.command("suppress", "add", stays, *where)
    rig.equal("after changes", [is_stopped(rig, to, WEEKLY) for to in readers], [False, True, True])


def test_alias_with_orcpt(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["alias"] = [
        {"match": f"{name}@old.test", "to": [f"{name}1@far.test", f"{name}2@far.test"]}
        for name in "ab"]
    rig.start()
    node.command("suppress", "add", "b@old.test", "--list", "weekly")
    with Client(node.port) as client:
        client.say("EHLO client.test").must_be(250)
        client.say(f"MAIL FROM:<{SENDER}>").must_be(250)
        client.say("RCPT TO:<a@old.test> ORCPT=rfc822;b@old.test").must_be(250)
        client.say("RCPT TO:<b@old.test> ORCPT=rfc822;first@else.test").must_be(250)
        client.say("DATA").must_be(354)
        client.send_lines(WEEKLY, "", "Hello.")
        client.say(".").must_be(250)
    rig.expect_mail("a1@far.test", "a2@far.test")
    rig.wait_until_empty()
    rig.equal("who got mail", sorted(rig.host.mails), ["a1@far.test", "a2@far.test"])


def test_spellings_of_an_earlier_release(rig: MarksRig) -> None:
    """The archive has two spellings of Jörg in the shop's list, and ÄNNE in the operator's."""
    rig.relay.settings["suppression"] = {"enabled": True}
    unpack(rig, "0.3.0-spellings")
    rig.start()
    shop = Application(rig.relay, "shop")
    wait_for("the new name", lambda: [one[0] for one in rig.entries(shop)] == ["jörg@far.test"])
    for to in ("jörg@far.test", "JÖRG@far.test", "a\u0308nne@far.test"):
        rig.check(f"that {to} is stopped", rig.is_stopped(shop, to))


def test_the_answer_knows_the_header(rig: MarksRig) -> None:
    rig.start()
    shop = rig.customer()
    readers = [rig.reader() for _ in range(3)]
    rig.expect_mail(*readers)
    for to, name in zip(readers, ("**", "*", "news"), strict=True):
        shop.request(ADD, {"addresses": [to], "list": name})
    for name, value, count in (("Posthouse-Stream", "transactional", 0), ("X-Other", "1", 1),
                               ("Posthouse-Stream", "bulk", 2), ("Precedence", "bulk", 2),
                               ("List-Id", "<news.shop.test>", 2), ("Posthouse-List", "news", 3)):
        answer = rig.post(shop, *readers, headers={name: value})
        rig.equal(f"{name}: {value}", [one["status"] for one in answer.json["messages"]],
                  ["suppressed"] * count + ["accepted"] * (3 - count))
    ended = rig.relay.run("suppress", "remove", readers[0], "--account", "shop")
    rig.check("the entry's list", "with --list '**'" in ended.stderr, ended.stderr)
    rig.wait_until_empty()
