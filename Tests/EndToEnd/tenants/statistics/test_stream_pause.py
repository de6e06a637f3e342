"""An automatic pause stops one stream, limits the other, and is reported to `[notify]`."""

from kit.application import Application
from kit.node import Table
from kit.system import LOOPBACK, wait_for
from operators.status.chat import Chat
from tenants.statistics.stats_rig import StatsRig
from tenants.statistics.test_brake import start
from tenants.statistics.test_stolen_key import refuse_spam

# The allowance of an account that has sent less before.
LEAST = 50


def pause(rig: StatsRig, name: str = "shop") -> Table:
    return rig.relay.get(f"/v1/accounts/{name}")["pause"] or {}


def send_bad_list(rig: StatsRig, app: Application, stream: str) -> None:
    before = pause(rig, app.account)
    rig.post(app, rig.addresses(*["ok", "gone"] * 10), stream=stream)
    wait_for(f"a pause for {stream} mail", lambda: pause(rig, app.account) != before)


def test_bad_newsletter(rig: StatsRig) -> None:
    node = rig.relay
    start(rig, pause_bad_mailboxes="20%")
    shop = rig.customer("shop")
    rig.send(shop, *["ok"] * 60)
    send_bad_list(rig, shop, "bulk")
    shown = shop.get("/v1/account")
    rig.equal("the pause", (shown["state"], shown["pause"]["stream"],
                            shown["pause"]["daily_allowance"]), ("paused", "bulk", 60))
    rig.equal("the counted stream", shown["results"]["bad_mailboxes"]["stream"], "bulk")
    rig.post(shop, held := rig.addresses("ok"), list="weekly")
    rig.arrived(rig.send(shop, "ok")[0])
    rig.contains("the held newsletter", node.held()[held[0]], "bulk mail of account shop is paused")
    rig.contains("the list", node.command("account", "list"), "paused:bulk")
    rig.contains("the account", node.command("account", "show", "shop"),
                 "only bulk mail is held", "60 recipients a day")
    rig.contains("the status", node.notes("account_paused"),
                 "the bulk mail of account shop is paused with 1 message,", "60 recipients a day")
    rig.contains("the warning", node.notes("account_reported"), "its bulk mail is paused")

    node.command("account", "pause", "shop")
    rig.equal("an operator's pause", (pause(rig)["stream"], pause(rig)["daily_allowance"]),
              (None, None))
    rig.post(shop, reset := rig.addresses("ok"), stream="transactional")
    rig.equal("the held mail", set(node.held()), {*held, *reset})
    rig.equal("the events", [event["stream"] for event in node.events(event="account_paused")],
              ["bulk", None])
    node.command("account", "resume", "shop")
    rig.host.wait_for(held + reset)


def test_newsletter_marked_as_transactional(rig: StatsRig) -> None:
    node = rig.relay
    start(rig, pause_bad_mailboxes="20%")
    shop, club = rig.customer("shop"), rig.customer("club")
    send_bad_list(rig, shop, "bulk")
    rig.post(shop, to := rig.addresses(*["ok"] * 90), stream="transactional")

    def count() -> int:
        return sum(one in rig.host.mails for one in to)

    wait_for("the allowed mail", lambda: count() >= LEAST)
    rig.arrived(rig.send(club, "ok")[0])
    rig.settle()
    rig.equal("the mail that has left", count(), LEAST)
    rig.contains("why", node.call(f"why {to[-1]}").stdout, f"limited to {LEAST} recipients a day")
    node.command("account", "resume", "shop")
    rig.host.wait_for(to)


def test_notifications(rig: StatsRig) -> None:
    """More accounts are paused than the status names, and none of them has queued mail."""
    chat, node = Chat(rig), rig.relay
    node.settings["notify"] = {"url": chat.url}
    start(rig, pause_bad_mailboxes="20%")

    def told() -> list[str]:
        return [problem["sentence"].partition(" is paused")[0] for message in list(chat.messages)
                for problem in message["problems"] if problem["label"] == "account_paused"]

    node.command("account", "create", "unpaid")
    node.command("account", "pause", "unpaid")
    apps = [rig.customer(f"shop{number}") for number in range(6)]
    for app in apps:
        # Bad lists at one provider would look like an outage of that provider.
        rig.dns.put(domain := f"{app.account}.test", "MX", f"10 mx.{domain}.")
        rig.dns.put(f"mx.{domain}", "A", LOOPBACK)
        rig.post(app, rig.addresses(*["ok", "gone"] * 10, domain=domain), stream="bulk")
    expected = [f"the bulk mail of account {app.account}" for app in apps]
    wait_for("a notification of each pause", lambda: sorted(told()) == expected)
    send_bad_list(rig, apps[0], "transactional")
    rig.equal("the paused stream", pause(rig, "shop0")["stream"], None)
    wait_for("a notification of the wider pause", lambda: told()[6:] == ["account shop0"])
    rig.equal("the states", set(chat.states("account_paused")), {"begun"})


def test_spam_on_three_nodes(rig: StatsRig) -> None:
    """The node that delivers the good mail has seen none of the refusals."""
    rig.host.script = refuse_spam
    rig.cluster()
    for node in rig.relays:
        node.settings["brake"] = {"min_recipients": 10, "pause_spam_refusals": "50%"}
    rig.start()
    rig.settle()
    shop, club = rig.customer("shop"), rig.customer("club")
    rig.relay.command("account", "update", "shop", "--reports", "events")
    rig.send(shop, *["spam"] * 12)
    [refusing] = {event["node"] for event in rig.relay.events(event="returned")}
    rig.settle()
    rig.equal("the pause without other mail", pause(rig), {})
    club.node = next(node for node in rig.relays if node.name != refusing)
    rig.send(club, "ok")
    [accepting] = {event["node"] for event in rig.relay.events(event="delivered")}
    rig.check("two different nodes", accepting != refusing, accepting)
    rig.equal("the pause", wait_for("a pause", lambda: pause(rig))["reason"],
              "refusals for spam: 12 of 12 recipients (100%) today")
