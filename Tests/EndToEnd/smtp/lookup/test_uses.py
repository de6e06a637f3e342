"""Each use of a lookup table: before the table is loaded, with its rows, and after a change."""

import contextlib

import pytest

from kit.messages import SENDER
from kit.next_host import NextHost
from kit.node import toml
from kit.system import run, wait_for
from smtp.lookup.lookup_rig import LOOKUP_FAILS, UNKNOWN, LookupRig


def test_domains_and_recipients(rig: LookupRig) -> None:
    rig.start()
    rig.answers("ann@ours.test", LOOKUP_FAILS)
    rig.deliver(rig.relay.port)
    wait_for("the problem", lambda: rig.warns("table_missing", "domains"))
    rig.load("domains", "Ours.Test\n.below.test\nbücher.test\n.com\n*\n/loose\\.test/\n/.*/\n")
    rig.answers("ann@ours.test", LOOKUP_FAILS)
    rig.load("users", "ann@ours.test\nours.test\n@a.below.test\nbob@bücher.test\nx@far.test\n")
    for to in ("ANN+news@Ours.Test", '"ann"@ours.test', "any@a.below.test", "postmaster@ours.test",
               "bob@xn--bcher-kva.test"):
        rig.answers(to, "250")
    for to in ("bob@ours.test", "any@b.below.test", "any@loose.test"):
        rig.answers(to, UNKNOWN)
    for to in ("x@far.test", "x@example.com", "x@loose.test.far.test", "x@below.test",
               "x%far.test@a.below.test"):
        rig.answers(to, "550 5.7.1 Relaying")
    rig.receive("ann@ours.test")
    rig.arrived("ann@ours.test")
    wait_for("the problems", lambda: rig.warns("table_rows", "line 4")
             and not rig.warns("table_missing"))
    shown = run(rig.folder, rig.program, "check", "relay", "--config", str(rig.relay.path),
                SENDER, "ann@ours.test")
    rig.check("check relay to use the tables", "domain ours.test" in shown, shown)
    rig.equal("the tables of an address", rig.relay.ask("address show ann@ours.test")["tables"],
              ["users"])


def test_aliases_and_access(rig: LookupRig) -> None:
    node = rig.relay
    node.settings["alias"] = [{"table": "virtual"}, {"table": "users"}]
    node.settings["access"] = [
        {"from_table": "senders", "do": "table"}, {"clients_table": "clients", "do": "refuse"}]
    rig.start()
    rig.load("domains", "ours.test\nold.test\n")
    rig.load("users", "ann@ours.test ann@ours.test\nbob@old.test bob@old.test\n")
    rig.answers("ann@ours.test", LOOKUP_FAILS)
    rig.load("senders", "spam.test REJECT Go away\nboss@spam.test OK\nnews@spam.test DUNNO\n"
             "slow@ DEFER\n<> 450 4.7.9 Later\nodd.test FILTER x\n")
    rig.load("clients", "127.0.1.0/24\n127.0.2\n")
    rig.answers("info@ours.test", LOOKUP_FAILS)
    rig.load("virtual", "ours.test anything\ninfo@ours.test sales@ours.test,\n  bob@old.test\n"
             "sales@ours.test ann@ours.test\n@old.test @ours.test\nout@ours.test x@far.test\n"
             "/^team-(.*)@ours\\.test$/ $1@ours.test\nbad@ours.test |/bin/true\n")
    for to, start in {"ann@old.test": "250", "nobody@old.test": UNKNOWN, "x@ours.test": UNKNOWN,
                      "team-ann@ours.test": "250", "out@ours.test": "550 5.7.1",
                      "bad@ours.test": LOOKUP_FAILS}.items():
        rig.answers(to, start)
    rig.receive("info@ours.test")
    rig.host.wait_for(["ann@ours.test", "bob@old.test"])
    for sender, start in {"x@a.spam.test": "550 5.7.1 Go away", "news@spam.test": "250",
                          "slow+x@far.test": "450", "": "450 4.7.9",
                          "x@odd.test": LOOKUP_FAILS}.items():
        rig.answers("ann@ours.test", start, sender)
    for source in ("127.0.1.9", "127.0.2.9"):
        rig.answers("ann@ours.test", "550 5.7.1", "news@spam.test", source)
        rig.answers("ann@ours.test", "250", "boss@spam.test", source)
    rig.answers("x@far.test", "550 5.7.1 Relaying", "boss@spam.test")


def test_routes(rig: LookupRig) -> None:
    node = rig.relay
    other = rig.enter_context(contextlib.closing(NextHost()))
    node.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    rig.host.replies["early@a.test"] = "451 4.2.0 Later"
    node.send("early@a.test")
    wait_for("the deferral", lambda: node.last_replies("deferred"))
    url = f"smtp://127.0.0.1:{other.port}"
    node.settings["route"][:0] = [
        {"via": "table:ways"}, {"name": "other", "to_table": "moved", "via": url}]
    node.reload()
    with rig.case("queued mail waits for the table, and then takes its row"):
        wait_for("the wait",
                 lambda: "ways" in node.last_replies("deferred").get("early@a.test", ""))
        rig.answers("x@a.test", LOOKUP_FAILS, source="127.0.0.1")
        rig.load("moved", "one@m.test\n")
        rig.load("ways", f"a.test smtp:[127.0.0.1]:{other.port}\nstay@a.test :\n.b.test {url}\n"
                 "c.test route:other\ngone.test error:5.1.6 Moved\nodd.test dovecot:\n"
                 "web.test http://127.0.0.1:1/\nnone.test route:none\n")
        other.wait_for(["early@a.test"])
    moved = ["x@a.test", "x@in.b.test", "x@c.test", "one+x@m.test"]
    others = ["stay@a.test", "x@b.test", "two@m.test"]
    node.send(*moved, *others)
    other.wait_for(moved)
    rig.host.wait_for(others)
    rig.answers("x@gone.test", "550 5.1.6 Moved", source="127.0.0.1")
    for to in ("x@odd.test", "x@web.test", "x@none.test"):
        rig.answers(to, LOOKUP_FAILS, source="127.0.0.1")


def test_no_needless_permanent_refusal(rig: LookupRig) -> None:
    node = rig.relay
    node.settings["delivery"]["postmaster"] = "postmaster@ours.test"
    node.settings["alias"] = [{"table": "virtual"}]
    node.settings["route"].insert(0, {"via": "table:ways"})
    rig.start()
    rig.load("domains", "ours.test\n")
    rig.load("users", "ann@ours.test\n")
    rig.load("virtual", "team@ours.test gone@ours.test, ann@ours.test\n")
    rig.load("ways", "gone@ours.test error:Gone\nann@ours.test retry:Moving\n")
    rig.answers("Postmaster@ours.test", "250")
    rig.answers("team@ours.test", "450")


def test_a_bounce_waits_for_the_aliases(rig: LookupRig) -> None:
    node = rig.relay
    rig.start()
    rig.host.replies["x@far.test"] = "451 4.2.0 Later"
    node.send("x@far.test")
    wait_for("the deferral", lambda: node.last_replies("deferred"))
    node.settings["alias"] = [{"table": "virtual"}]
    node.reload()
    node.command("queue", "bounce", "--all", "--yes")
    wait_for("the problem", lambda: rig.warns("table_missing", "virtual"))
    rig.load("virtual", f"{SENDER} desk@far.test\n")
    rig.arrived("desk@far.test")


def test_an_expression_keeps_the_check(rig: LookupRig) -> None:
    rig.relay.settings["route"][0].pop("verify", None)
    rig.relay.settings["relay"]["recipient_tables"].append("more")
    rig.host.replies |= dict.fromkeys(("ann@ours.test", "nemo@ours.test"), f"{UNKNOWN} No")
    rig.start()
    rig.load("domains", "ours.test\n")
    rig.load("users", "/@ours\\.test$/\n")
    rig.load("more", "ann@ours.test\n")
    rig.comes_to_answer("nemo@ours.test", UNKNOWN)
    rig.answers("ann@ours.test", "250")


@pytest.mark.parametrize("way", ["commands", "files"])
def test_a_new_domain_is_not_closed_by_the_recipients_of_others(rig: LookupRig, way: str) -> None:
    node = rig.relay
    del node.settings["relay"]["domains"]
    rig.start()
    rig.load("domains", "ours.test\n")
    rig.load("users", "ann@ours.test\nbob@a.shop.test\n/^t[0-9]+@tickets\\.test$/\n")

    def add(lists: dict[str, list[str]], refused: str = "") -> None:
        if way == "commands":
            ended = node.run("config", "add", "-", content=toml({"relay": lists}))
            assert ended.returncode == (78 if refused else 0) and refused in ended.stderr, ended
            return
        old = node.settings["relay"]
        node.settings["relay"] = old | {key: old.get(key, []) + lists[key] for key in lists}
        node.reload(refused or "settings reloaded")
        if refused:
            node.settings["relay"] = old

    add({"domains": ["desk.test"]}, refused="lists no recipient of desk.test")
    rig.answers("t17@desk.test", "550 5.7.1 Relaying")
    add({"domains": ["desk.test"], "recipient_tables_except": ["desk.test"]})
    add({"domains": ["*.shop.test", "tickets.test"]})
    for to in ("t17@desk.test", "ann@ours.test", "bob@a.shop.test", "t17@tickets.test"):
        rig.answers(to, "250")
    for to in ("nemo@ours.test", "nemo@a.shop.test", "nemo@tickets.test"):
        rig.answers(to, UNKNOWN)
    with rig.case("a domain that loses its last row stays closed, and blocks no other change"):
        rig.load("users", "ann@ours.test\n")
        add({"domains": ["more.test"], "recipient_tables_except": ["more.test"]})
        rig.answers("bob@a.shop.test", UNKNOWN)


def test_a_row_places_a_target_inside(rig: LookupRig) -> None:
    rig.relay.settings["alias"] = [{"match": f"{name}@ours.test", "to": [f"x@{name}.test"]}
                                   for name in ("inner", "direct", "far")]
    rig.relay.settings["route"].insert(0, {"via": "table:ways"})
    rig.start()
    rig.load("domains", "ours.test\n")
    rig.load("users", "ann@ours.test\n")
    rig.answers("inner@ours.test", LOOKUP_FAILS)
    host = f"smtp:[127.0.0.1]:{rig.host.port}"
    rig.load("ways", f"inner.test {host}\ndirect.test smtp:\n* {host}\n")
    for name, start in {"inner": "250", "direct": "550 5.7.1", "far": "550 5.7.1"}.items():
        rig.answers(f"{name}@ours.test", start)
