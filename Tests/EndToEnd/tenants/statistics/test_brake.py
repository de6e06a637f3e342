"""The brake: who is reported and paused, what an operator sees, and who is left alone."""

import subprocess

from kit.application import Application
from kit.next_host import Session
from kit.node import Table, toml
from kit.system import PATIENCE_SECONDS
from tenants.statistics.stats_rig import FEEDBACK, GONE, StatsRig, by_name, stats


def account(rig: StatsRig, app: Application) -> Table:
    return rig.relay.ask(f"account show {app.account}")


def start(rig: StatsRig, **brake: object) -> None:
    """The leader's upkeep puts these settings into the cluster's state."""
    rig.relay.settings["brake"] = {"min_recipients": 1, **brake}
    rig.start()
    rig.settle()


def test_bad_list(rig: StatsRig) -> None:
    node = rig.relay
    start(rig, pause_bad_mailboxes="20%")
    shop, club = rig.customer("shop"), rig.customer("club")
    rig.post(Application(node, "club", "send", "--test"),
             [f"bounced+{n}@simulator.posthouse.test" for n in range(30)])
    rig.send(shop, *["ok"] * 20, "gone")
    rig.equal("notes below 5 %", node.notes("account_reported"), "")
    rig.send(shop, "gone")
    rig.equal("the note", node.notes("account_reported"),
              "account shop has too many hard bounces: 2 of 22 recipients (9.09%) today")
    rig.equal("the state", account(rig, shop)["state"], "active")
    rig.send(shop, *["ok", "gone"] * 8)
    pause = account(rig, shop)["pause"] or {}
    rig.equal("the pause", (pause.get("by"), pause.get("reason")),
              ("brake", "bad mailboxes: 10 of 38 recipients (26.31%) today"))
    rig.check("the reason in the command", "10 of 38" in node.command("account", "show", "shop"))
    rig.check("the reason for the account", shop.get("/v1/account")["results"]["reported"])
    rig.check("the audit log", "brake" in node.command("audit", "--action", "pauseAccount"))
    rig.equal("the log", len(node.logged("the brake has paused an account", '"shop"')), 1)
    node.wait_for_metric('warnings{kind="account_reported"}', 1)
    rig.post(shop, held := rig.addresses("ok", "gone", *["ok"] * 30))
    rig.send(club, "ok")
    node.restart()
    rig.check("held mail", "26.31%" in node.held()[held[0]] and held[0] not in rig.host.mails)
    node.ask("account resume shop")
    rig.wait_until_empty()
    after = account(rig, shop)
    rig.equal("a new count", (after["state"], after["results"]["bad_mailboxes"]["recipients"]),
              ("active", 32))
    rig.equal("notes afterwards", node.notes("account_reported"), "")
    rig.send(shop, *["ok", "gone"] * 12)
    rig.equal("the state after another bad list", account(rig, shop)["state"], "paused")


def test_outage(rig: StatsRig) -> None:
    start(rig, pause_bad_mailboxes="5%")
    apps = [rig.customer(name) for name in ("shop", "club", "spammer")]
    for app in apps:
        rig.send(app, "ok", "ok")
    # Reports may outlast the outage. Those that it refuses go on to the postmaster.
    rig.expect_mail("app@shop.example.com", "app@club.example.com", "postmaster@client.test")
    for reply in (GONE, "550 5.3.0 Internal error", "451 4.3.0 Try later"):
        def refuse(stage: str, _: Session, reply: str = reply) -> str | None:
            return reply if stage == "rcpt" else None

        rig.host.script = refuse
        for app in apps[:2]:
            rig.send(app, *["ok"] * 40)
    for app in apps[:2]:
        found = account(rig, app)
        rig.equal(f"the state of {app.account}", found["state"], "active")
        rig.check("doubtful refusals", found["results"]["doubtful"] >= 33, found["results"])
    with rig.case("a list that is all bad, while others' mail arrives"):
        rig.host.script = by_name
        rig.send(apps[2], *["gone"] * 20, domain="near.test")
        rig.send(apps[0], "ok", domain="near.test")
        rig.send(apps[2], *["gone"] * 5, domain="near.test")
        rig.equal("the states", [account(rig, app)["state"] for app in apps],
                  ["active", "active", "paused"])


def test_complaints(rig: StatsRig) -> None:
    node = rig.relay
    node.settings["feedback"] = {"domain": FEEDBACK}
    start(rig, reporting_providers=["near.test"], min_reportable=10, pause_complaints="15%")
    shop = rig.customer("shop")
    rig.complain(rig.arrived(rig.send(shop, *["ok"] * 10)[0]))
    total = stats(node, account="shop")["total"]
    rig.equal("a complaint of another site", (total["complained"], total["complaint_rate"]),
              (1, None))
    rig.check("a note on it", "far.test" in node.notes("complaints_uncounted"))
    to = rig.send(shop, *["ok"] * 10, domain="near.test")
    for _ in range(2):
        rig.complain(rig.arrived(to[0]))
    rig.equal("the rate", stats(node, account="shop")["total"]["complaint_rate"], 0.1)
    rig.check("a note", "complaints: 1 of 10" in node.notes("account_reported"))
    rig.complain(rig.arrived(to[1]))
    rig.equal("the state", account(rig, shop)["state"], "paused")
    node.ask("account resume shop")
    rig.send(shop, *["ok"] * 10, domain="near.test")
    for one in to[2:6]:
        rig.complain(rig.arrived(one))
    found = account(rig, shop)
    rig.equal("the account after complaints about old mail",
              (found["state"], found["results"]["complaints"]["count"]), ("active", 0))
    for by in ("account", "domain", "site", "source"):
        rig.check_equal(node, node.events(), by=by)


def test_settings(rig: StatsRig) -> None:
    node = rig.relay
    for key, value, code in (
            ("pause_complaints", "0.0001%", 0), ("pause_complaints", "100 %", 0),
            ("report_complaints", "", 0), ("pause_complaints", "0.00001%", 78),
            ("pause_complaints", "100.1%", 78), ("pause_complaints", "0.5", 78),
            ("pause_complaints", "%", 78), ("pause_complaints", 5, 78), ("min_recipients", 0, 78),
            ("reporting_providers", ["AOL", "mail.example.org"], 0),
            ("reporting_providers", ["yaho"], 78), ("reporting_providers", ["yahoo.com"], 78)):
        node.settings["brake"] = {key: value}
        node.path.write_text(toml(node.settings))
        ended = subprocess.run([node.program, "check", "config", "--config", str(node.path)],
                               text=True, capture_output=True, timeout=PATIENCE_SECONDS,
                               check=False)
        rig.check(f"{code} for {key} = {value!r}", ended.returncode == code
                  and (code == 0 or f"{node.path}:" in ended.stderr), ended.stderr)
