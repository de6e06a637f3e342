"""The section Providers, and the incident "a provider blocks an address"."""

import contextlib
import copy
import datetime
import threading
from collections.abc import Iterator

from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, MARKUP, ConsoleRig
from kit.next_host import NextHost, Session
from kit.node import Table
from kit.system import LOOPBACK, wait_for

LISTED_ADDRESS, CLEAN_ADDRESS = "127.0.0.2", "127.0.0.3"
DELISTING = "https://bigmail.test/x"
BLOCK = (f"554 5.7.1 Client host [{LISTED_ADDRESS}] blocked using zen.spamhaus.org {DELISTING}, "
         f"{HOSTILE}")
GREYLISTED = f"450 4.2.0 Greylisted, try again later {HOSTILE}"


@contextlib.contextmanager
def files_restored(rig: ConsoleRig) -> Iterator[None]:
    """The nodes' own settings are as before when this ends."""
    before = [copy.deepcopy(relay.settings) for relay in rig.relays]
    try:
        yield
    finally:
        for relay, settings in zip(rig.relays, before, strict=True):
            relay.settings = settings
            relay.reload()


def test_providers(rig: ConsoleRig) -> None:
    is_listed = threading.Event()

    def script(stage: str, session: Session) -> str | None:
        if stage == "rcpt" and session.recipient.endswith("@grey.test"):
            return GREYLISTED
        is_refused = stage == "mail" and session.source == LISTED_ADDRESS and is_listed.is_set()
        return BLOCK if is_refused else None

    with contextlib.closing(NextHost(script=script)) as host, files_restored(rig):
        today = datetime.datetime.now(datetime.UTC).date()
        for relay in rig.relays:
            relay.settings["route"].insert(0, relay.settings["route"][0] | {
                "domains": ["bigmail.test", "grey.test"], "via": f"smtp://{LOOPBACK}:{host.port}"})
            relay.settings["provider"] = [
                {"name": "bigmail", "domains": ["bigmail.test"], "rate": "600/m"},
                {"name": "grey", "domains": ["grey.test"]}]
            relay.settings["pool"] = [{
                "name": "default", "addresses": [LISTED_ADDRESS, CLEAN_ADDRESS],
                "warm_up": str(today - datetime.timedelta(days=1))}]
            relay.reload()
        try:
            calm(rig, host)
            is_listed.set()
            blocked(rig)
            is_listed.clear()
            resumed(rig)
            paused(rig)
        finally:
            rig.relay.request("/v1/sources/resume", {"source": CLEAN_ADDRESS})
            rig.relay.request("/v1/sites/resume", {"site": "bigmail"})
            for domain in ("bigmail.test", "grey.test"):
                rig.relay.request("/v1/queue/drop", {"filter": {"domain": domain}})


def send(rig: ConsoleRig, domain: str, count: int) -> list[str]:
    recipients = [rig.recipient(domain) for _ in range(count)]
    for recipient in recipients:
        rig.expect_mail(recipient)
        rig.relay.send(recipient)
    return recipients


def site(rig: ConsoleRig, name: str) -> Table:
    return next((one for one in rig.relay.get("/v1/sites")["sites"] if one["site"] == name), {})


def calm(rig: ConsoleRig, host: NextHost) -> None:
    host.wait_for(send(rig, "bigmail.test", 8))
    send(rig, "grey.test", 2)
    wait_for("the deliveries in the list",
             lambda: site(rig, "bigmail").get("last_hour", {}).get("delivered") == 8)
    listed = site(rig, "bigmail")
    rig.equal("the state, the addresses and their limit:",
              (listed["state"], listed["addresses"], listed["messages_per_hour"]["allowed"]),
              ("open", 2, 72_000))
    wait_for("the deferrals in the list", lambda: site(rig, "grey").get("state") == "deferring")
    page = rig.open("providers", "read")
    page.shows("#sites", "bigmail", "of 72,000", "warming up", "deferring")
    page.use("input[name=name]", "ann@grey.test", Keys.ENTER)
    page.shows("#replies", "Greylisted", MARKUP, "2 deferred deliveries")
    rig.equal("the URL:", page.place, "providers/ann%40grey.test")
    page.check_looks("provider-deferring")
    # On a slow machine, this mail would later count as stuck and change the overview.
    rig.relay.command("queue", "drop", "--domain", "grey.test", "--yes")
    page = rig.open(f"providers/{HOSTILE}", "read")
    page.shows("h1", HOSTILE_SHOWN)
    page.shows("#stale", "is not a domain, address or provider")


def blocked(rig: ConsoleRig) -> None:
    """The incident: the cause is one click from the first page."""
    # Not by the list, which may be seconds old: so much mail could use up the day's allowance.
    wait_for("the block", lambda: send(rig, "bigmail.test", 4) and rig.relay.get(
        "/v1/why?domain=bigmail")["sources"][0]["state"] == "blocked", 0.5)
    page = rig.open("", "read")
    page.shows("#flow", "A problem needs attention")  # No outage: the other address delivers.
    page.shows("#problems li:first-child", f"bigmail blocks {LISTED_ADDRESS}")
    page.shows(f"#problems p a[href='{DELISTING}']", DELISTING)
    page.shows("#problems li:first-child p code", "posthouse provider resume bigmail")
    page.choose("See the provider", "#problems li:first-child")
    page.shows("#why", f"bigmail blocks {LISTED_ADDRESS}", "zen.spamhaus.org", "delisted")
    page.shows("#addresses tbody tr:first-child", LISTED_ADDRESS, "blocked")
    page.shows("#addresses tbody tr:last-child", CLEAN_ADDRESS, "open", "of 36,000")
    page.shows("#replies", MARKUP, "reputation block")
    page.shows("#warm-up", "today's 100 messages", "14 days")
    rig.check("no button for a reader", "Resume" not in page.text("header"))
    for relay in rig.relays:
        wait_for(f"the pause in the annotations of {relay.name}", lambda relay=relay: [
            one for one in relay.get("/v1/annotations")["annotations"]
            if (one["kind"], one["subject"], one["ongoing"]) == ("pause", "bigmail", True)])
    wait_for("the block in the list", lambda: site(rig, "bigmail")["state"] == "blocked")
    listing = rig.relay.command("provider", "list").splitlines()
    rig.equal("the command's first site:", listing[1].split()[:2], ["bigmail", "blocked"])
    page = rig.open("providers", "read")
    page.shows("#sites tbody tr:first-child", "bigmail", "blocked", "1 of 2 addresses")
    page.check_looks("providers")
    page.choose("Source addresses")
    page.shows("#sources tbody tr:first-child", LISTED_ADDRESS, "refused", "bigmail blocks", MARKUP)
    rig.check("no button for a reader", "Pause" not in page.text("#sources"))
    page.check_looks("sources-refused")


def resumed(rig: ConsoleRig) -> None:
    page = rig.open("providers/bigmail", "operate")
    page.shows("header", "blocked", "Resume")
    page.check_looks("provider-blocked")
    page.choose("Resume")
    page.shows("dialog", "posthouse provider resume bigmail")
    page.choose("Resume")
    page.shows("#toasts", "bigmail is resumed")
    page.lacks("#why", "blocks")
    page.lacks("header", "blocked")


def paused(rig: ConsoleRig) -> None:
    first = "#sources tbody tr:first-child"
    page = rig.open("providers?page=sources", "operate")
    page.shows("#sources tbody tr:last-child", CLEAN_ADDRESS, "open")
    page.choose("Pause", "#sources tbody tr:last-child")
    page.use("dialog input[name=provider]", "bigmail.test")
    page.shows("dialog", f"posthouse source pause --provider bigmail.test {CLEAN_ADDRESS}")
    page.check_looks("source-pause")
    page.choose("Pause", "dialog")
    page.shows(first, CLEAN_ADDRESS, "limited", "An operator has paused it for bigmail")
    page.check_looks("sources-paused")
    page.choose("Resume", first)
    page.choose("Resume", "dialog")
    page.shows("#toasts", f"{CLEAN_ADDRESS} is resumed")
    page.lacks("#sources", "operator")
