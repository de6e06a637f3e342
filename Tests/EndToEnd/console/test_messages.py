"""The section Messages: the search, a message's page, and the queue with its verbs."""

import base64
import time
from urllib.parse import quote

import pytest
from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, MARKUP, ConsoleRig
from kit.application import Application
from kit.system import wait_for

ACCOUNT, SENDER, DOMAIN = "ledger", "billing@ledger.test", "buyer.test"
FULL, GONE, FINE = f"jo.full@{DOMAIN}", f"jo.gone@{DOMAIN}", f"ann@{DOMAIN}"
ODD = f'"{MARKUP}"@{DOMAIN}'
ROWS = "#found tbody tr"


@pytest.mark.slow
def test_messages(rig: ConsoleRig) -> None:
    rig.expect_mail(FINE, ODD, SENDER, *(f"reader{number}@crowd.test" for number in range(51)))
    app = Application(rig.relay, ACCOUNT)
    app.vouch_for("ledger.test")
    rig.tokens[f"manage/{ACCOUNT}"] = app.token
    rig.host.replies |= {FULL: f"452 4.2.2 mailbox full {HOSTILE}",
                         GONE: f"550 5.1.1 no such user {HOSTILE}"}
    invoice = app.request("/v1/messages", {
        "from": SENDER, "to": [FINE, FULL, ODD], "subject": f"Rechnung für {HOSTILE}",
        "html": f"<b>Grüße</b> {HOSTILE}", "tags": {"invoice": "4711", "note": HOSTILE},
        "meta": {"note": HOSTILE}, "attachments": [
            {"filename": "4711.pdf", "content": base64.b64encode(bytes(300_000)).decode()}]}).id
    failed = app.request("/v1/messages", {"from": SENDER, "to": [GONE], "text": "Hi"}).id
    foreign = rig.relay.send(*(f"reader{number}@crowd.test" for number in range(51)))
    wait_for("two deliveries", lambda: len(rig.relay.events(id=invoice, event="delivered")) == 2)
    for to, kind in ((FULL, "deferred"), (GONE, "report_sent"),
                     ("reader50@crowd.test", "delivered")):
        rig.relay.wait_for_event(to=to, event=kind)
    incident(rig)
    beside_paused_account(rig, invoice)
    search(rig, failed)
    as_account(rig, invoice, foreign)
    verbs(rig, invoice)
    app.request("/v1/suppressions/add", {"addresses": [FINE]})
    stopped = app.request("/v1/messages", {"from": SENDER, "to": [FINE, ODD], "text": "Hi"}).id
    rig.relay.wait_for_event(id=stopped, event="suppressed")
    page = rig.open(f"messages/{stopped}?to={FINE}")
    page.shows("#verdict", "suppression list", "The address was added manually")
    page.choose("Show the entry")
    page.shows("main table", FINE)
    mass_mail(rig, app)
    rig.equal("errors, apart from the script of the mail, which the sandbox blocks",
              [one for one in page.errors() if "frame is sandboxed" not in one], [])


def mass_mail(rig: ConsoleRig, app: Application) -> None:
    """It appears in a search that follows, and the queue names only its first recipients."""
    page = rig.open("messages?q=@mass.test", "read")
    page.choose("Follow")
    page.shows("#found", "Stop following", "No mail matches")
    tomorrow = time.strftime("%FT%TZ", time.gmtime(time.time() + 86_400))
    mass = app.request("/v1/messages", {"from": SENDER, "text": "Hi", "send_at": tomorrow,
                                        "to": [f"m{n}@mass.test" for n in range(40)]}).id
    page.shows(ROWS, "m39@mass.test")
    rig.open("messages/queue?domain=mass.test", "read").shows("#queued", "m2@mass.test and 37 more")
    rig.relay.request("/v1/queue/drop", {"filter": {"id": mass}})


def incident(rig: ConsoleRig) -> None:
    """One invoice did not arrive: support searches from the first page, and clicks once."""
    page = rig.open("", "read")
    page.use("#find input", "jo.f", Keys.ENTER)
    page.shows(ROWS, FULL, "deferred", f"mailbox full {HOSTILE_SHOWN}")
    rig.equal("the URL of a search", page.place, "messages?q=jo.f")
    page.choose(FULL)
    page.shows("#verdict", "is waiting for another attempt", "The mailbox is full", HOSTILE_SHOWN)
    page.shows("#why", DOMAIN, "Next:")
    page.shows("#timeline", "accepted", "attempt 1", "next attempt at")
    page.use("#transcripts summary", Keys.ENTER)
    page.shows("#transcripts", "Attempt 1", f"C: RCPT TO:<{FULL}>", "S: 452 4.2.2", MARKUP)
    page.check_looks("message-transcript")
    page.shows("#facts", "invoice=4711", f"note={HOSTILE_SHOWN}")
    rig.equal("verbs and content for a reader", page.count(".heading button, #content"), 0)
    page.choose(ODD, "#recipients")
    page.shows("#verdict", "Delivered: the next hop accepted the message")
    page.shows("h1", ODD)
    page.check_looks("message-delivered")
    rig.open("messages/queue", "read").shows("#queued", FULL)
    rig.equal("a reader's buttons", page.text("#queued button").split(),
              ["Refresh", "Export", "CSV"])


def beside_paused_account(rig: ConsoleRig, invoice: str) -> None:
    """A message's page gives no advice about another account's mail for the same site."""
    other = Application(rig.relay, "spree")
    other.vouch_for("spree.test")
    rig.relay.ask("account pause spree")
    held = other.request("/v1/messages", {"from": "a@spree.test", "to": ["b@c.test"],
                                          "text": "Hi"}).id
    wait_for("the pause as a reason", lambda: "account spree is paused" in str(
        rig.relay.get(f"/v1/why?domain={DOMAIN}")))
    page = rig.open(f"messages/{invoice}?to={FULL}", "read")
    page.shows("#why", "waits for its retry")
    page.lacks("#why", "spree")
    page.lacks("#why", "on hold")
    rig.relay.request("/v1/queue/drop", {"filter": {"id": held}})
    rig.relay.ask("account resume spree")


def search(rig: ConsoleRig, failed: str) -> None:
    page = rig.open(f"messages?account={ACCOUNT}", "read")
    rig.equal("the account's recipients", page.count(ROWS), 4)
    page.check_looks("messages")
    page.use("select[name=outcome]", "Failed")
    page.choose("Search", "main")
    page.lacks("#found", FINE)
    page.shows(ROWS, GONE, "hard bounce")
    rig.check("the outcome in the URL", "outcome=returned" in page.place, page.place)
    for query, rows in ((f"tag={quote(f'note={HOSTILE}')}", 3), (f"q=@{DOMAIN}&since=1h", 4),
                        (f"domain={DOMAIN}&until=2020-01-01T00:00:00Z", 0)):
        rig.equal(query, rig.open(f"messages?{query}", "read").count(ROWS), rows)
    page.shows("#found", "No mail matches", "The history begins")
    rig.open("messages?q=invoice=4711", "read").shows(ROWS, FULL)
    rig.open("messages?q=jo.gone@buyer.te", "read").shows("main", "whole address", GONE)
    rig.open(f"messages?since={quote(HOSTILE)}", "read").shows("#found", "since takes", MARKUP)
    rig.equal("a page", rig.open("messages?q=@crowd.test", "read").count(ROWS), 50)
    page.choose("Search further back")
    # On a busy machine, a request's 2 s may end before the history does.
    wait_for("the end", lambda: page.press(Keys.ENTER) or "older" in page.text("#searched"))
    page.shows("#searched", "51 results", "no older messages")
    page.choose("reader0@crowd.test")
    page.shows("h1", "reader0@crowd.test")
    page.driver.back()
    page.shows("#searched", "51 results")
    rig.open(f"messages?q=mailto:{GONE}&since=2020-10-25T01:30:20Z", "read").shows(ROWS, GONE)
    page.choose("Search", "main")
    wait_for("the new search", lambda: "mailto" not in page.place)
    rig.check("the link's own time", "01%3A30%3A20Z" in page.place, page.place)
    rig.open(f"messages/{failed}", "read").shows("#verdict", "The mailbox does not exist")
    page.check_looks("message-returned")
    page.choose("report", "#timeline")
    page.shows("h1", SENDER)
    rig.open(f"messages/{quote(HOSTILE)}", "read").shows("main", "No such message", HOSTILE_SHOWN)


def as_account(rig: ConsoleRig, invoice: str, foreign: str) -> None:
    page = rig.open("messages", "manage", ACCOUNT, rig.api_url)
    rig.equal("what an account finds", page.count(ROWS), 4)
    page.value("performance.clearResourceTimings()")
    page.choose(FULL)
    page.choose("Show the content")
    page.shows("#content", f"Rechnung für {HOSTILE_SHOWN}", "4711.pdf", "300 KB")
    page.choose("Header")
    page.shows("#content pre", "MIME-Version")
    rig.open("messages/queue", "manage", ACCOUNT, rig.api_url).shows("#sites", DOMAIN)
    page.choose("Hold…")
    page.shows("dialog", "1 recipient of 1 message", invoice)
    rig.equal("standing rules for an account", page.count("dialog select"), 0)
    page.choose("Cancel")
    rig.equal("refused requests", page.value(
        "performance.getEntriesByType('resource').filter(one => one.responseStatus >= 400)"
        ".map(one => one.name)"), [])
    rig.open(f"messages/{foreign}", "manage", ACCOUNT, rig.api_url).shows("h1", "No such message")


def verbs(rig: ConsoleRig, invoice: str) -> None:
    page = rig.open("messages/queue", "operate")
    page.check_looks("queue")
    page.choose("Drop…")
    page.shows("dialog", "this is all mail", "cannot be undone", "queue drop --all")
    page.press(Keys.ENTER)
    page.check_looks("queue-drop")
    page.choose("Cancel")
    rig.equal("what Enter alone drops", rig.relay.events(id=invoice, event="dropped"), [])

    page.choose("More filters")
    page.use("[name=incoming]", "Outgoing")
    page.use("[name=larger]", "10", Keys.ENTER)
    wait_for("the new form", lambda: page.count("[name=incoming] [value=false][selected]"))
    page.check_looks("queue-filters")
    page.choose("Hold…")
    page.shows("dialog", "queue hold --larger=10 --no-incoming", "Also hold new mail")
    page.choose("Cancel")

    rig.open(f"messages/queue?domain={DOMAIN}", "operate").use("[name=to]", "x")
    page.shows("#unlisted", "Press List")
    rig.equal("verbs below a filter that is not listed", page.text("#queued button"), "")
    page.press(Keys.BACKSPACE)
    page.choose("Hold…")
    page.use("dialog select", "For 1 hour")
    page.shows("dialog code", f"queue hold --domain={DOMAIN} --for=1h")
    page.use("dialog input", MARKUP, Keys.ENTER)
    page.shows("#news", "1 delivery changed", "standing rule")
    page.shows("#rules", f"hold domain {DOMAIN}", MARKUP)
    page.shows("#queued", "held")
    page.choose("End…")
    page.choose("End the rule")
    page.lacks("main", "Standing rules")

    rig.open(f"messages/{invoice}", "admin").shows("#verdict", "is held", "of operate", MARKUP)
    page.choose("Release…")
    page.choose("Release", "dialog footer")
    page.shows("#news", "Release: 1 delivery changed")

    def is_often_deferred() -> bool:
        rig.relay.request("/v1/queue/retry", {"filter": {"id": invoice}})
        return len(rig.relay.events(id=invoice, event="deferred")) >= 5

    wait_for("four more attempts", is_often_deferred)
    rig.open(f"messages/{invoice}", "admin")
    page.shows("#timeline", "held", "released", "more deferrals")
    page.choose("Show the content")
    wait_for("the HTML", lambda: page.value(
        "document.querySelector('#content iframe')?.contentDocument.querySelector('b')?.innerText"
    ) == "Grüße")
    page.check_looks("message-waiting")
    page.choose("Drop…")
    page.use("dialog input", "sent by post", Keys.ENTER)
    page.shows("#verdict", "was deleted", "sent by post")
    rig.equal("verbs and content afterwards", page.count(".heading button, #content"), 0)
