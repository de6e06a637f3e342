"""Queue commands and resends, when rewrites and aliases change addresses."""

import datetime
import threading

import pytest

from kit.application import Application
from kit.messages import FIELDS, MESSAGE, USER, long_text, message
from kit.next_host import NextHost, Session
from kit.rig import Rig
from kit.smtp_client import Client
from kit.system import wait_for

OLD, NEW = "cron@app.test", "relay@corp.test"
REWRITE = [{"from": "*@*", "to": NEW}]


def only_new_sender(stage: str, session: Session) -> str | None:
    waits = session.sender not in (NEW, "") and not session.recipient.startswith("done@")
    return "450 4.2.0 not now" if stage == "rcpt" and waits else None


def test_rewrite(rig: Rig) -> None:
    """A copy has the new sender, and all else of the waiting recipients' mail."""
    relay = rig.relay
    rig.host.script = only_new_sender
    relay.settings["relay"] |= {"max_messages_per_user_per_hour": 2, "domains": ["in.test"]}
    relay.settings["route"][0]["verify"] = "none"
    relay.settings["delivery"] |= {"expire": "2h", "retry": ["10m"]}
    port, outside = relay.add_submission(), relay.add_listener(allow=["192.0.2.1"])
    rig.start()
    client = rig.enter_context(Client(port))
    client.sign_in()
    client.say(f"MAIL FROM:<{OLD}> ENVID=job7").must_be(250)
    for name, notify in (("done", "NEVER"), ("waits", "NEVER"), ("held", "SUCCESS")):
        client.say(f"RCPT TO:<{name}@one.test> NOTIFY={notify}").must_be(250)
    first = client.content(message(FIELDS, long_text("text", 2_000_000))).queue_id
    with Client(outside) as stranger:
        stranger.submit(MESSAGE, "ann@in.test").must_be(250)
    before = rig.arrived("done@one.test")
    wait_for("the deferrals", lambda: len(relay.last_replies("deferred")) == 3)
    relay.ask("queue hold --to held@one.test --yes")
    accepted = datetime.datetime.fromisoformat(relay.get(f"/v1/queue/{first}")["accepted_at"])
    relay.settings |= {"rewrite": REWRITE,
                       "alias": [{"match": "waits@one.test", "to": ["wrong@one.test"]}]}
    relay.reload()
    rig.equal("rewritten", relay.ask("queue rewrite --all --yes")["changed"], 2)
    rig.equal("rewritten again", relay.ask("queue rewrite --all --yes")["changed"], 0)
    after = rig.arrived("waits@one.test")
    rig.equal("the copy", (after.sender, after.recipients, after.body),
              (NEW, ["waits@one.test"], before.body))
    rig.equal("the replaced fields",
              [field[:5] for field in before.fields if field not in after.fields], [b"From:"])
    event = relay.wait_for_event(to="waits@one.test", **{"from": NEW})
    lifetime = (datetime.datetime.fromisoformat(event["expires_at"]) - accepted).total_seconds()
    rig.check("the expiry", 7195 < lifetime < 7210, lifetime)
    rig.equal("held", list(relay.held()), ["held@one.test"])
    rig.deliver(client)
    rig.equal("the third message of the hour", client.offer("x@one.test").code // 100, 4)
    relay.ask("queue release --all --yes")
    rig.equal("the held mail's sender", rig.arrived("held@one.test").sender, NEW)
    rig.check("the report that was asked for", b"job7" in rig.arrived(NEW).content)
    rig.equal("left", list(relay.last_replies("deferred")), ["ann@in.test"])
    relay.ask("queue drop --all --yes")


@pytest.mark.parametrize(("part", "sender", "author"), [("envelope", NEW, OLD), ("from", OLD, NEW)])
def test_rewrite_of_one_part(rig: Rig, part: str, sender: str, author: str) -> None:
    """A message is replaced if only its envelope changes, or only its header."""
    relay = rig.relay
    rig.start()
    rule = relay.ask("queue hold --all --for 1h --yes")["rule"]
    relay.send("ann@one.test", sender=OLD, header=f"From: {OLD}\r\nSubject: Hello")
    relay.command("queue", "rule", "cancel", rule["id"])
    relay.settings["rewrite"] = [{"from": OLD, "to": NEW, "parts": [part]}]
    relay.reload()
    rig.equal("rewritten", relay.ask("queue rewrite --all --yes")["changed"], 1)
    rig.equal("rewritten again", relay.ask("queue rewrite --all --yes")["changed"], 0)
    relay.ask("queue release --all --yes")
    mail = rig.arrived("ann@one.test")
    rig.equal("the copy", (mail.sender, mail.values("From"), mail.body),
              (sender, [author], b"Hello.\r\n"))
    rig.wait_until_empty()
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_rewrite_shortens_no_life(rig: Rig) -> None:
    """Nearly expired mail keeps its last attempt, and paused mail gets no time limit."""
    relay = rig.relay
    rig.host.script = only_new_sender
    relay.settings["delivery"] |= {"expire": "10m", "retry": ["5m"]}
    relay.add_api()
    rig.start()
    shop = Application(relay, "shop")
    shop.vouch_for("app.test")
    shop.request("/v1/messages", {"from": OLD, "to": ["paused@one.test"], "text": "Hi."})
    relay.send("late@one.test", sender=OLD)
    wait_for("the deferrals", lambda: len(relay.last_replies("deferred")) == 2)
    relay.command("account", "pause", "shop")
    sender = "relay@app.test"
    relay.settings["rewrite"] = [{"from": OLD, "to": sender}]
    relay.reload()
    rig.host.script = lambda stage, session: None
    rig.equal("rewritten", relay.ask("queue rewrite --all --yes")["changed"], 2)
    late, paused = (relay.wait_for_event(to=f"{name}@one.test", **{"from": sender})
                    for name in ("late", "paused"))
    end = datetime.datetime.fromisoformat(late["expires_at"])
    rig.check("an hour", end - datetime.datetime.now(datetime.UTC) > datetime.timedelta(minutes=50))
    rig.equal("the limit of the paused mail", paused.get("expires_at"), None)
    relay.command("account", "resume", "shop")
    rig.host.wait_for(["late@one.test", "paused@one.test"])


def test_scheduled_mail_can_still_be_cancelled(rig: Rig) -> None:
    relay = rig.relay
    rig.start()
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    queue_id = relay.inject("later@one.test", send_at=tomorrow.isoformat()).id
    relay.settings["rewrite"] = REWRITE
    relay.reload()
    rig.equal("rewritten", relay.ask("queue rewrite --all --yes")["changed"], 0)
    rig.equal("cancelling", relay.request(f"/v1/messages/{queue_id}", method="DELETE").status, 200)


def test_crash(rig: Rig) -> None:
    """After a crash during a rewrite, repeating the command delivers all mail."""
    relay = rig.relay
    rig.host.script = only_new_sender
    relay.settings["delivery"]["retry"] = ["10m"]
    rig.start()
    recipients = [rig.recipient() for _ in range(60)]
    for recipient in recipients:
        relay.send(recipient, sender=OLD)
    wait_for("the deferrals", lambda: len(relay.last_replies("deferred")) == len(recipients))
    relay.settings["rewrite"] = REWRITE
    relay.reload()
    command = threading.Thread(target=relay.call, args=["queue rewrite --all --yes"])
    command.start()
    wait_for("the first copy", lambda: relay.last_replies("scheduled"), pause_seconds=0.001)
    relay.restart()
    command.join()
    relay.ask("queue rewrite --all --yes")
    rig.equal("the senders", {rig.arrived(one).sender for one in recipients}, {NEW})
    rig.check("at most one is left on hold", len(relay.held()) <= 1)
    relay.ask("queue drop --all --yes")


def test_overlapping_commands(rig: Rig) -> None:
    """Two rewrites at the same time leave one copy of each held message."""
    relay = rig.relay
    rig.start()
    rule = relay.ask("queue hold --all --for 1h --yes")["rule"]
    recipients = [rig.recipient() for _ in range(40)]
    for recipient in recipients:
        relay.send(recipient, sender=OLD)
    relay.command("queue", "rule", "cancel", rule["id"])
    relay.settings["rewrite"] = REWRITE
    relay.reload()
    command = threading.Thread(target=relay.call, args=["queue rewrite --all --yes"])
    command.start()
    relay.ask("queue rewrite --all --yes")
    command.join()
    relay.ask("queue release --all --yes")
    rig.equal("the senders", {rig.arrived(one).sender for one in recipients}, {NEW})
    rig.wait_until_empty()
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_flowing_mail(rig: Rig) -> None:
    """Mail that other nodes deliver during a rewrite arrives once, and keeps its move."""
    other = NextHost()
    rig.callback(other.close)
    rig.cluster()
    for relay in rig.relays:
        relay.settings["route"].append({"name": "other", "via": f"smtp://127.0.0.1:{other.port}"})
    rig.start()
    relay = rig.relay
    rule = relay.ask("queue hold --all --for 1h --yes")["rule"]
    recipients = [rig.recipient() for _ in range(40)] + ["held@one.test"]
    for recipient in recipients:
        relay.send(recipient, sender=OLD)
    relay.command("queue", "rule", "cancel", rule["id"])
    relay.settings["rewrite"] = REWRITE
    relay.submit()
    for line in ("move --all --to-route other", "limit --all --rate 10/s --for 1h",
                 f"release --domain {recipients[0].split('@')[1]}", "rewrite --all",
                 "release --to held@one.test"):
        relay.ask(f"queue {line} --yes")
    other.wait_for(recipients)
    rig.wait_until_empty()
    rig.equal("duplicates", other.duplicates, 0)
    rig.equal("the held mail's sender", other.mails["held@one.test"].sender, NEW)


def test_missed_mail(rig: Rig) -> None:
    """A filter for a given address spares the mail, and names the queued address."""
    relay = rig.relay
    relay.settings |= {"rewrite": REWRITE,
                       "alias": [{"match": "team@one.test", "to": ["ann@two.test"]}]}
    rig.start()
    hints = {f"--from {OLD}": f"--from {NEW}", "--from @app.test": f"--from {NEW}",
             "--to team@one.test": "--to ann@two.test"}
    for given, queued in hints.items():
        rig.check(given, queued in relay.call(f"queue drop {given} --for 1h --yes").stdout)
    relay.ask("queue hold --all --for 1h --yes")
    relay.send("team@one.test", sender=OLD)
    for given, queued in (hints | {"--domain one.test": "--to ann@two.test"}).items():
        rig.check(f"drop {given}", queued in relay.call(f"queue drop {given} --yes").stdout)
        rig.check(f"list {given}", queued in relay.call(f"queue list {given}").stderr)
    for given in (f"--from {NEW}", "--from x@app.test", f"--from {OLD} --tag other"):
        rig.equal(given, relay.ask(f"queue list {given}").get("note"), None)
    rig.equal("spared", list(relay.held()), ["ann@two.test"])
    relay.wait_for_event(**{"from": OLD})
    relay.ask("queue drop --all --yes")


def test_route_by_user(rig: Rig) -> None:
    """A resend takes its original's route."""
    relay, gateway = rig.relay, NextHost()
    rig.callback(gateway.close)
    relay.settings["route"][:0] = [
        {"users": [USER], "clients": ["127.0.2.1"], "via": f"smtp://127.0.0.1:{gateway.port}"}]
    relay.settings["history"] = {"keep_content": "1h"}
    port = relay.add_submission()
    rig.start()
    with Client(port, "127.0.2.1") as client:
        client.sign_in()
        ids = [client.submit(MESSAGE, "ann@one.test").queue_id]
    for _ in range(2):
        rig.wait_until_empty()
        ids.append(relay.command("message", "resend", ids[-1]).strip())
    rig.wait_until_empty()
    gateway.mail_for("ann@one.test")
    rig.equal("at the gateway", len(gateway.arrivals), 3)
    first = relay.inject("bob@one.test").json["messages"][0]["id"]
    rig.arrived("bob@one.test")
    rig.wait_until_empty()
    second = relay.command("message", "resend", first).strip()
    rig.wait_until_empty()
    rig.equal("deleting", relay.request(f"/v1/messages?id={first}", method="DELETE").status, 200)
    rig.refused(relay.request(f"/v1/messages/{second}/resend", {}), 409, "no longer kept")
