"""Each view with each role: it shows its data, asks nothing forbidden, and keeps text as text."""

import re

import pytest
from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, MARKUP, ConsoleRig
from console.test_senders import REQUESTS, post
from kit.system import LOOPBACK, free_port

NAME, DOMAIN, FULL = "roles", "roles.test", "full@roles-far.test"
OWN = f"senders/account/{NAME}"
# The buttons that change nothing. A chart's legend and the buttons that copy are left out.
READING = {"", "Hour", "Day", "Month", "Search", "Find", "List", "Explain", "Compare", "Refresh",
           "Follow", "Check now", "Search further back", "Export CSV", "All mail", "Own mail",
           "Incoming mail", "More filters"}
# Of each place: a text that it must show.
Views = dict[str, str]


def account_views(rig: ConsoleRig) -> Views:
    post(rig, "/v1/accounts", name=NAME)
    post(rig, "/v1/domains", domain=DOMAIN, account=NAME, verified=True)
    rig.host.replies[FULL] = f"452 4.2.2 mailbox full {HOSTILE}"
    message = post(rig, "/v1/messages", NAME, to=[FULL], text="Hi.", tags={"note": HOSTILE},
                   **{"from": f"app@{DOMAIN}"})["messages"][0]["id"]
    rig.relay.wait_for_event(id=message, event="deferred")
    post(rig, "/v1/suppressions/add", NAME, addresses=["no@roles-far.test"], reason=MARKUP)
    webhook = post(rig, "/v1/webhooks", NAME, url=f"http://{LOOPBACK}:{free_port()}/",
                   description=MARKUP, events=["complained"])["id"]
    return {
        f"messages?q={FULL}": HOSTILE_SHOWN, f"messages/queue?to={FULL}": HOSTILE_SHOWN,
        f"messages/{message}": HOSTILE_SHOWN, OWN: "Accepted", f"{OWN}/domains": DOMAIN,
        f"{OWN}/domains/{DOMAIN}": "v=DKIM1", f"{OWN}/webhooks": MARKUP,
        f"{OWN}/webhooks/{webhook}": MARKUP, f"{OWN}/suppressions": MARKUP}


def operator_views(rig: ConsoleRig) -> Views:
    rig.relay.command("config", "apply", "-", "--yes",
                      content='[[provider]]\nname = "stored"\ndomains = ["stored.test"]\n')
    return {
        "overview": "Accepted", "providers": LOOPBACK, "providers/roles-far.test": HOSTILE_SHOWN,
        f"senders?q={NAME}": NAME, "senders/domains": "Domains", "senders/webhooks": MARKUP,
        "senders/suppressions": "Suppressions", "cluster": "Zone east",
        "senders/users": "SMTP users",
        "cluster/settings": "Effective values", "cluster/settings/effective": "node.zone",
        "cluster/audit": NAME, "cluster/settings/1": "Stored by"}


def visit(rig: ConsoleRig, role: str, views: Views) -> None:
    account, url = (NAME, rig.api_url) if role == "manage" else (None, rig.url)
    for place, text in views.items():
        with rig.case(f"{place} as {role}"):
            page = rig.open(place, role, account, url)
            page.shows("main", text)
            rig.equal("raw marks and lost values", re.findall(
                r"\u202e|\[object|(?<!\S)(?:undefined|NaN)(?!\S)", page.text()), [])
            rig.equal("pictures", page.count("main img"), 0)
            rig.equal("refused requests", [
                name for name, status in page.value(REQUESTS) if status in (401, 403)], [])
            page.value("performance.clearResourceTimings()")
            if role == "read":
                buttons = page.text("main button:not(.legend *)").split("\n")
                rig.equal("buttons that change something", set(buttons) - READING, set())


@pytest.mark.slow
def test_roles(rig: ConsoleRig) -> None:
    own, others = account_views(rig), operator_views(rig)
    keys = {f"{OWN}/keys": "Revoke"}
    visit(rig, "read", own | others)
    visit(rig, "operate", own | others)
    visit(rig, "admin", own | others | keys | {"senders/keys": "Revoke"})
    closed = {place: "may not see" for place in others if not place.startswith("senders")}
    visit(rig, "manage", own | keys | closed)
    visit(rig, "support", own | {OWN: MARKUP, "senders": "Suppressions", "cluster": "may not see"})
    rig.token("platform")
    rig.relay.ask(f"account update {NAME} --platform platform")
    page = rig.open("", "platform")
    page.check_looks("platform-choice")
    page.use("input", NAME, Keys.ENTER)
    page.shows("#who", "platform", NAME)
    visit(rig, "platform", own | keys)
    page.check_looks("platform-keys")
    page.use("#who button", Keys.ENTER, text="Switch")
    page.use("#door button", Keys.ENTER, text="All accounts")
    page.shows("#who", "platform:platform")
    page.check_looks("platform-all")
    post(rig, "/v1/domains", domain="shared.test", account="platform:platform")
    message = rig.relay.wait_for_event(to=FULL)["id"]
    visit(rig, "platform", {
        "senders": "shared.test", "senders/domains/shared.test": "_domainkey",
        "senders/domains": DOMAIN, "senders/keys": NAME, "senders/suppressions": "its account",
        "messages/queue": FULL,
        "senders/webhooks": "all the platform's accounts", f"messages/{message}": "mailbox full",
        "messages": FULL})
    post(rig, "/v1/queue/drop", filter={"to": FULL})
