"""A second allowlist adds to the first, and a rule that narrows another still does."""

from kit.node import Table, toml
from kit.rig import Rig
from kit.smtp_client import Client

SENDERS = ("ann@shop.test", "bob@shop.test", "ann@blog.test", "ann@news.test", "ann@spam.test")
SHOP, BLOG, NEWS = "!*@shop.test", "!*@blog.test", "!*@news.test"


def allow(*entries: str, **more: object) -> Table:
    return {"may_relay": True, "from": [*entries, "!<>"], "to": ["!*@example.test"],
            "do": "refuse", "reply": f"Send as {entries[0][1:]}", **more}


def accepted(rig: Rig) -> list[str]:
    def passes(sender: str) -> bool:
        with Client(rig.relay.port) as client:
            return client.envelope(["jo@far.test"], sender).must_be(250, 550).code == 250

    return [sender for sender in SENDERS if passes(sender)]


def test_added_lists(rig: Rig) -> None:
    rig.start()
    for entries, count in (([SHOP], 2), ([BLOG], 3), ([BLOG, NEWS], 4)):
        rig.relay.command("config", "add", "-", content=toml({"access": [allow(*entries)]}))
        rig.equal(f"the senders after {entries}", accepted(rig), list(SENDERS[:count]))


def test_lists_in_files(rig: Rig) -> None:
    ban = {"from": ["bob@shop.test"], "do": "refuse"}
    rig.start()
    for rules, expected in (
            ([allow(SHOP), allow(BLOG), allow(NEWS)], list(SENDERS[:4])),
            ([allow(SHOP), ban, allow(BLOG)], ["ann@shop.test", "ann@blog.test"]),
            ([allow(SHOP), allow("!ann@shop.test")], ["ann@shop.test"]),
            ([allow(SHOP, BLOG), allow(BLOG)], ["ann@blog.test"]),
            ([allow(SHOP), allow("!ann@*")], ["ann@shop.test"]),
            ([allow(SHOP), allow("!/^ann@/")], ["ann@shop.test"]),
            ([allow(SHOP), allow(BLOG, list="other")], []),
            ([allow(SHOP), allow(BLOG, clients=["127.0.0.0/8"])], []),
            ([allow(SHOP), allow(BLOG, to=["!*@other.test"])], [])):
        rig.relay.settings["access"] = rules
        rig.relay.reload()
        rig.equal(f"the senders of {[rule['from'] for rule in rules]}", accepted(rig), expected)


def test_address_with_a_tag_narrows_a_list(rig: Rig) -> None:
    rig.relay.settings["relay"]["recipient_delimiter"] = "+"
    rig.relay.settings["access"] = [allow("!ann@shop.test"), allow("!ann+news@shop.test")]
    rig.start()
    for sender, code in (("ann+news@shop.test", 250), ("ann@shop.test", 550)):
        with Client(rig.relay.port) as client:
            reply = client.envelope(["jo@far.test"], sender)
            rig.equal(f"the code for {sender}", reply.code, code)


def test_lists_of_recipients(rig: Rig) -> None:
    rig.relay.settings["access"] = [{"to": [entry], "do": "refuse"} for entry in (SHOP, BLOG)]
    rig.start()
    for to, code in (("jo@shop.test", 250), ("jo@blog.test", 250), ("jo@far.test", 550)):
        with Client(rig.relay.port) as client:
            rig.equal(f"the code for {to}", client.envelope([to]).code, code)
