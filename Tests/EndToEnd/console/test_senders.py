"""The section Senders, for operators and for a customer's developer."""

import http.client
import json
import re
import socket
from typing import Any
from urllib.parse import quote

import pytest
from selenium.webdriver import Keys

from console.browser import Browser
from console.console_rig import HOSTILE, HOSTILE_SHOWN, MARKUP, ConsoleRig
from kit.http_client import request
from kit.system import LOOPBACK, Failure, Listener, free_port, wait_for

# The account with a bad list, and the one of the developer.
BAD, OWN = "s-club", "s-shop"
# More than a page.
IDLE = [f"s-idle-{number:02}" for number in range(51)]
REQUESTS = "performance.getEntriesByType('resource').map(one => [one.name, one.responseStatus])"


class Endpoint:
    """An application that takes a webhook's requests."""

    def __init__(self) -> None:
        port = free_port()
        self.url = f"http://{LOOPBACK}:{port}/mail"
        self.status = 200
        self.kinds: list[str] = []
        self.listener = Listener(LOOPBACK, port, self.serve)

    def serve(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as stream:
            stream.readline()
            body = stream.read(int(http.client.parse_headers(stream)["Content-Length"]))
        self.kinds += [event["event"] for event in json.loads(body)["events"]]
        answer = HOSTILE.encode()
        connection.sendall(
            b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (self.status, len(answer), answer))


def post(rig: ConsoleRig, path: str, account: str = "", /, **body: Any) -> Any:
    """As the operator, or with the key of an account."""
    fields = {"Authorization": f"Bearer {rig.token('manage', account)}"} if account else {}
    answer = rig.relay.request(path, body, fields)
    if answer.status >= 300:
        raise Failure(f"{path}: {answer.status} {answer.text}")
    return answer.json


def send(rig: ConsoleRig, account: str, to: list[str], **members: str) -> None:
    post(rig, "/v1/messages", account,
         **{"from": f"news@{account}.test", "to": to, "text": "Hi."}, **members)


def prepare(rig: ConsoleRig) -> None:
    for name in (BAD, OWN, *IDLE):
        post(rig, "/v1/accounts", name=name)
    for name in (BAD, OWN):
        post(rig, "/v1/domains", domain=f"{name}.test", account=name, verified=True)
    readers = [f"reader{number}@s-far.test" for number in range(100)]
    rig.host.replies |= {to: f"550 5.1.1 No such user {HOSTILE}" for to in readers[::5]}
    rig.expect_mail(*set(readers) - set(readers[::5]), f"news@{BAD}.test", f"news@{OWN}.test")
    # A far higher rate than the bad list's, but of too little mail to judge.
    send(rig, OWN, readers[:2])
    send(rig, BAD, readers, list="bought")
    wait_for("the brake", lambda: rig.relay.get(f"/v1/accounts/{BAD}")["state"] == "paused")
    send(rig, BAD, ["late@s-far.test"], list="bought")


def confirm(page: Browser, verb: str) -> None:
    page.choose(verb, "footer")
    page.lacks("dialog footer", verb)


def bad_list(rig: ConsoleRig) -> None:
    """The incident, by both ways: over the Overview's problem, and over the list of accounts."""
    for first in (("Senders", "#menu"), None):
        page = rig.open("", "read")
        if first:
            page.choose(*first)
            page.shows("#accounts tbody tr:first-child", BAD, "bulk paused", "reported", "20 %")
            page.shows("#accounts tbody tr:nth-child(2)", OWN, "50 %")
            page.check_looks("senders-accounts")
        page.use(f"main a[href='#/senders/account/{BAD}']", Keys.ENTER)
        page.shows("#alarm", "Paused by brake", "bad mailboxes: 20 of 100",
                   "Only bulk mail is held", "50 recipients a day")
        page.shows("main", "20 of 100 today; warning at 5 %")
        page.shows("#failures", "@s-far.test", "list bought", "No such user", MARKUP)
    rig.equal("buttons for the role read", page.count(".heading button"), 0)
    page = rig.open(f"senders/account/{BAD}", "operate")
    page.check_looks("senders-paused")
    page.choose("Resume")
    page.shows("dialog", "1 queued message")
    confirm(page, "Resume")
    rig.host.mail_for("late@s-far.test")
    page.lacks("main", "Paused")


def accounts(rig: ConsoleRig) -> None:
    page = rig.open("senders", "operate")
    page.use("#accounts [name=q]", "IDLE", Keys.ENTER)
    page.shows("#accounts", "51 accounts", IDLE[49])
    page.choose("Next page")
    page.shows("#accounts tbody", IDLE[50])
    rig.equal("rows of the last page", page.count("#accounts tbody tr"), 1)
    rig.open("senders?q=shop.test", "operate").shows("#accounts", "1 account", OWN)
    rig.open(f"senders/account/{OWN}", "operate").choose("Change limits")
    page.use("[name=rate]", "fast", Keys.ENTER)
    page.shows("dialog [role=alert]", "is not a rate")
    page.use("[name=rate]", *[Keys.BACKSPACE] * 4, "900/h", Keys.ENTER)
    page.shows("#limits", "900/h")
    page.choose("Pause")
    page.use("[name=reason]", MARKUP, Keys.ENTER)
    page.shows("#alarm", "Paused by operate", MARKUP)
    rig.open("senders?state=paused", "operate").shows("#accounts", "1 account", OWN)
    for tab, verb in (("keys", "Create an API key"), ("domains", "Add a"),
                      ("suppressions", "Add a")):
        text = rig.open(f"senders/account/{OWN}/{tab}", "read").text()
        rig.check(f"no {verb!r} for the role read", OWN in text and verb not in text, text)
    rig.open("senders/keys").shows("tbody", "yours", "operate")
    page.shows("tbody", OWN, "manage")
    rig.open("senders/domains").choose(f"{OWN}.test")
    page.shows("main", OWN, "_domainkey")
    post(rig, "/v1/suppressions/add", account=OWN, addresses=["cy@s-far.test"])
    rig.open("senders/suppressions?address=cy@s-far.test").shows("tbody", "cy@s-far.test", OWN)
    page.choose("Remove cy@s-far.test")
    confirm(page, "Remove")
    page.shows("main", "cy@s-far.test is not on any list")
    rig.open("senders").choose("filed")
    page.shows("#limits", "are declared in the settings")
    rig.open("senders").choose("Add an account")
    page.use("[name=name]", "s-new", Keys.ENTER)
    page.shows("#setup", "only test mail")
    rig.relay.command("suppress", "add", "jo@far.test", "--account", "s-new", "--list", "news")
    page.choose("Delete")
    page.use("[name=name]", "s-new", Keys.ENTER)
    page.shows("dialog", "unsubscribed or complained")
    page.use("[name=keep]", "delete it, with")
    page.use("[name=name]", Keys.ENTER)
    page.shows("h1", "Senders")
    rig.open("senders/account/s-new").shows("main", "account is named s-new")


def marks(rig: ConsoleRig) -> None:
    """The node refuses a right-to-left mark, or the console shows its code."""
    own = {"account": BAD}
    for tab, path, body in (
            ("", f"/v1/accounts/{BAD}/pause", {"reason": HOSTILE}),
            ("keys", "/v1/keys", own | {"name": HOSTILE, "role": "send"}),
            ("webhooks", "/v1/webhooks", own | {
                "url": f"http://{LOOPBACK}:{free_port()}/", "description": HOSTILE,
                "enabled": False}),
            ("suppressions", "/v1/suppressions/add", own | {
                "addresses": ["a@s-far.test"], "reason": HOSTILE})):
        if rig.relay.request(path, body).status != 400:
            page = rig.open(f"senders/account/{BAD}/{tab}")
            page.shows("main", MARKUP)
            rig.check(f"no mark in {path}", "\u202e" not in page.text())
    rig.open(f"senders/account/{quote(HOSTILE)}").shows("h1", HOSTILE_SHOWN)


def domains(rig: ConsoleRig, page: Browser) -> None:
    page.choose("Domains")
    page.choose("Add a domain")
    page.use("[name=domain]", "S-Own.test", Keys.ENTER)
    page.shows("main", "s-own.test", "unverified", "is refused until", "there is no record")
    page.check_looks("senders-domain")
    page.value("navigator.clipboard.writeText = async text => (window.copied ??= []).push(text)")
    page.choose("._domainkey.s-own.test")
    page.choose("Copy v=DKIM1")
    name, value = page.value("window.copied")
    rig.dns.put(name, "TXT", value)

    def is_verified() -> bool:
        page.choose("Check now")
        return "unverified" not in page.text(".heading")

    wait_for("the copied record to verify the domain", is_verified)
    page.shows(".card h2", "seen")
    page.choose("New DKIM key")
    confirm(page, "Create a key")
    page.shows("main", "A new DKIM key.")
    page.choose("Remove")
    confirm(page, "Remove")
    page.shows("tbody", f"{OWN}.test")
    rig.check("no removed domain", "s-own.test" not in page.text("tbody"))


def keys(rig: ConsoleRig, page: Browser) -> None:
    page.choose("API keys")
    page.choose("Create an API key")
    page.use("[name=name]", MARKUP, Keys.ENTER)
    page.shows("dialog", "shown only once")
    page.check_looks("senders-new-key")
    token = re.findall(r"phk_\S+", page.text("dialog"))[0]
    fields = {"Authorization": f"Bearer {token}"}
    caller = request(rig.relay.api, "/v1/whoami", None, fields).json
    rig.equal("the new key", (caller["account"], caller["role"]), (OWN, "send"))
    confirm(page, "Close")
    page.shows("tbody", MARKUP)
    page.check_looks("senders-keys")
    page.choose(f"Networks {MARKUP}")
    page.use("[name=networks]", "192.0.2.0/24", Keys.ENTER)
    page.shows("tbody", "192.0.2.0/24")
    rig.equal("a limited key", request(rig.relay.api, "/v1/whoami", None, fields).status, 403)
    page.choose(f"Revoke {MARKUP}")
    confirm(page, "Revoke")
    page.shows("tbody", "revoked")
    rig.equal("a revoked key", request(rig.relay.api, "/v1/whoami", None, fields).status, 401)


def webhooks(rig: ConsoleRig, page: Browser) -> None:
    endpoint = Endpoint()
    rig.callback(endpoint.listener.close)
    page.choose("Webhooks")
    page.choose("Add a webhook")
    page.use("[name=kind-delivered]", Keys.SPACE)
    page.use("[name=description]", MARKUP)
    page.check_looks("senders-new-webhook")
    page.use("[name=url]", endpoint.url, Keys.ENTER)
    page.shows("dialog", "whsec_")
    confirm(page, "Close")
    page.shows("#members", MARKUP, "delivered")
    send(rig, OWN, ["hooked@s-far.test"])
    rig.arrived("hooked@s-far.test")
    wait_for("the event", lambda: endpoint.kinds == ["delivered"])
    page.choose("Replay")
    confirm(page, "Replay")
    wait_for("the event again", lambda: len(endpoint.kinds) > 1)
    endpoint.status = 500
    page.choose("Send a test")
    page.shows("#attempts tbody tr:first-child", "test", "500", MARKUP)
    page.shows("#attempts", "200")
    page.choose("Change")
    page.use("[name=kind-returned]", Keys.SPACE)
    confirm(page, "Save")
    page.shows("#members", MARKUP, "delivered, hard bounce")
    page.choose("New secret")
    confirm(page, "Create a secret")
    confirm(page, "Close")
    page.shows("#members", "old secret is valid")
    page.choose("Disable")
    page.shows("main .notice", "Disabled")
    page.check_looks("senders-webhook")
    page.choose("Delete")
    confirm(page, "Delete")
    page.shows("main", "No webhook yet")


def suppressions(rig: ConsoleRig, page: Browser) -> None:
    page.choose("Suppressions")
    page.choose("Add addresses")
    page.use("[name=addresses]", "ann+1@s-far.test", Keys.ENTER, "bo@s-far.test")
    page.use("[name=reason]", MARKUP, Keys.ENTER)
    page.shows("tbody", "ann+1@s-far.test", "bo@s-far.test", MARKUP)
    page.check_looks("senders-suppressions")
    page.use("[name=address]", "ann+1@s-far.test", Keys.ENTER)
    page.lacks("main", "bo@s-far.test")
    page.choose("Remove ann+1@s-far.test")
    confirm(page, "Remove")
    page.shows("main", "ann+1@s-far.test is not on this list")


def developer(rig: ConsoleRig) -> None:
    """On the port for applications."""
    page = rig.open("", "manage", OWN, rig.api_url)
    page.shows("h1", OWN)
    page.shows("#alarm", MARKUP, "Only the operator can end")
    rig.equal("the menu", page.text("#menu a").split(), ["Messages", "Senders"])
    for secret in ("by operate", "Resume", "Pool", BAD):
        rig.check(f"no {secret!r}", secret not in page.text("body"))
    page.check_looks("senders-own")
    page.choose("reader0@s-far.test", "#failures")
    page.shows("main", f"news@{OWN}.test", "No such user")
    for place in ("messages", "messages/queue"):
        text = rig.open(place, "manage", OWN, rig.api_url).text()
        rig.check(f"nothing of another account in {place}", BAD not in text, text)
    post(rig, f"/v1/accounts/{OWN}/resume")
    for case in (domains, keys, webhooks, suppressions):
        with rig.case(case.__name__):
            case(rig, rig.open("senders", "manage", OWN, rig.api_url))
    for place, text in ((f"senders/account/{BAD}/keys", "sees only"), ("cluster", "may not see")):
        rig.open(place, "manage", OWN, rig.api_url).shows("main", text)
    # For content, 404 is the answer that it is not kept.
    rig.equal("requests that are refused, or for the operator's files", [
        name for name, status in page.value(REQUESTS)
        if status in (401, 403) or "/operator/" in name
        or (status == 404 and not name.endswith("/content"))], [])
    rig.open("senders/keys", "manage", OWN).shows("main", OWN, "yours")
    rig.open("", "send", OWN, rig.api_url).shows("#door", "role manage")
    rig.open("", "admin", None, rig.api_url).shows("#door", "only accounts' keys")


def turned_off(rig: ConsoleRig) -> None:
    for is_on, status in ((False, 404), (True, 200)):
        rig.relay.settings["api"]["console"] = is_on
        rig.relay.reload()
        rig.equal(f"the answers with api.console = {is_on}", [
            request(rig.relay.api, path).status
            for path in ("/", "/core/main.js", "/v1/openapi.json")], [status, status, 200])
        rig.equal("the operator's console", rig.relay.request("/").status, 200)


@pytest.mark.slow
def test_senders(rig: ConsoleRig) -> None:
    prepare(rig)
    for case in (bad_list, accounts, marks, developer, turned_off):
        with rig.case(case.__name__):
            case(rig)
