"""The status page as Docs/Guides/Page.md describes it."""

import functools
import http.server
import json
import re

from selenium.webdriver import Keys

from admin_rig import AdminRig
from browser import DESKTOP, PHONE, Browser, chromium
from kit.node import TOKEN
from kit.system import LOOPBACK, in_background, wait_for

MARKUP = "<img src=x onerror=alert(1)>"
WAITING = {"example.org": (7, "451 4.7.1 Greylisted, please try again later"),
           "example.net": (3, "452 4.2.2 The mailbox is full")}
# The least contrast between text and its card, WCAG 2 §1.4.3.
CONTRAST = 4.5


def luminance(colour: str) -> float:
    parts = [int(part) / 255 for part in re.findall(r"\d+", colour)[:3]]
    linear = [part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts]
    return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]


def check_looks(rig: AdminRig, page: Browser) -> None:
    for size, scheme in ((PHONE, "dark"), (DESKTOP, "light")):
        page.look(size, scheme)
        card = luminance(page.value("getComputedStyle(document.querySelector('section'))"
                                    ".backgroundColor"))
        rig.equal(f"a dark card when {scheme}", card < 0.1, scheme == "dark")
        for colour in set(page.value("[...document.querySelectorAll('main :is(p, span, td, h2, dt)')]"
                                     ".map(e => getComputedStyle(e).color)")):
            darker, lighter = sorted((card, luminance(colour)))
            rig.check(f"contrast of {colour}", (lighter + 0.05) / (darker + 0.05) >= CONTRAST)
        rig.check(f"no sideways scrolling at {size}",
                  page.value("document.documentElement.scrollWidth <= innerWidth"))


def held(rig: AdminRig) -> int:
    return int(rig.relay.request("/v1/queue?state=held").json["total"])


def fill_queue(rig: AdminRig) -> None:
    for domain, (count, reply) in WAITING.items():
        for to in (f"customer{number}@{domain}" for number in range(count)):
            rig.host.replies[to] = reply
            rig.insist(to, to, meta={"order": 4711}, **{"from": "shop@example.com"})
    wait_for("the attempts", lambda: rig.relay.get("/v1/queue?state=deferred")["total"] == 10)


def verbs(rig: AdminRig, page: Browser) -> None:
    page.use("#filter [name=domain]", "example.net", Keys.ENTER)
    page.shows("#listed", "3 messages")
    page.use("[value=drop]", Keys.ENTER)
    page.shows("#dialog", "Drop 3 recipients", "customer2@example.net", "--domain example.net")
    page.press(Keys.ESCAPE)
    page.use("[value=hold]", Keys.ENTER)
    page.shows("#dialog", "Hold 3 recipients")
    rig.equal("held after the dry run", held(rig), 0)
    page.press("Ticket 81")
    page.picture("dry-run")
    page.press(Keys.ENTER)
    page.shows("#listed", "Hold: 3 changed", "3 messages")
    rig.equal("held afterwards", held(rig), 3)


def hostile_text(rig: AdminRig, page: Browser) -> None:
    to = f'"{MARKUP}"@example.test'
    rig.host.replies[to] = f"451 4.0.0 {MARKUP} &amp; {'w' * 300}"
    queue_id = rig.insist(to, "hostile", meta={"a": f"{MARKUP}\u202eabc\u0085"}).id
    page.shows("#events", to, "&amp;")
    page.use("#events button", Keys.ENTER)
    page.shows("#ways", queue_id, to, f"{MARKUP} &amp;", "\\u{202e}abc\\u{85}")
    rig.equal("elements made of it", page.value("document.querySelectorAll('main img').length"), 0)


def signed_in(rig: AdminRig) -> None:
    rig.cluster()
    rig.require_token()
    for relay in rig.relays:
        relay.settings["delivery"]["retry"] = ["1h"]
    rig.start()
    fill_queue(rig)
    with chromium(rig) as page:
        page.open()
        page.shows("#status", "This node takes mail")
        page.use("#token", "wrong", Keys.ENTER)
        page.shows("#why", "the admin token is missing or wrong")
        rig.equal("data without the token", page.text("#inside"), "")
        page.use("#token", TOKEN, Keys.ENTER)
        page.shows("#health", "Healthy", "Can lose 1 more node")
        page.shows("#sites", "smtp:127.0.0.1", "<5m", "10")
        page.use("#sites button", Keys.ENTER)
        page.shows("#causes", "earlier attempts were deferred", "posthouse queue retry")
        page.shows("#live", "Waiting for events")

        def send() -> bool:
            rig.relay.inject(rig.recipient())
            if rig.options.pictures and page.text("#chart-start") == "60s ago":
                return False  # The chart is not yet filled.
            return bool(re.search(r"delivered (?!0\.0)\d", page.text("#rates")))

        wait_for("a rate", send)
        page.shows("#events", "accepted", "delivered", "250 2.0.0 ok")
        verbs(rig, page)
        page.use("#search input", "customer1@example.net", Keys.ENTER)
        page.shows("#ways", "accepted", "deferred", "The mailbox is full", "held", "4711",
                   "waiting")
        page.picture("page", is_whole=True)
        hostile_text(rig, page)
        rig.relays[2].kill()
        page.shows("#health", "Degraded", "Next: start c")
        page.shows("#nodes", "unreachable")
        check_looks(rig, page)
        page.look(PHONE, "dark")
        page.value("scrollTo(0, 0)")
        page.picture("phone")
        page.use("#sign-out", Keys.ENTER)
        page.shows("#door", "Key or admin token")
        rig.relay.kill()
        page.shows("#stale", "does not answer")
        rig.equal("errors", page.errors(), [])


def with_keys(rig: AdminRig) -> None:
    rig.start()
    reader, operator = (rig.relay.ask(f"key create {name} --role {role}")
                        for name, role in (("anna", "read"), ("bert", "operate")))
    rig.relay.settings["delivery"]["retry"] = ["1h"]
    rig.relay.reload()
    fill_queue(rig)
    with chromium(rig) as page:
        page.open()
        page.shows("#access", "Read-only")
        page.use("#use-key", Keys.ENTER)
        page.press(reader["token"], Keys.ENTER)
        page.shows("#access", "anna (read-only)")
        page.shows("#listed", "10 messages")
        rig.equal("a reader's verbs", page.text("#verbs"), "")
        page.use("#sign-out", Keys.ENTER)
        page.shows("#use-key", "Sign in")
        page.use("#use-key", Keys.ENTER)
        page.press(operator["token"], Keys.ENTER)
        page.shows("#access", "bert (operate)")
        verbs(rig, page)
        rig.equal("who held", rig.relay.wait_for_event(event="held")["actor"],
                  f"bert (key {operator['id']})")
        rig.command("key", "revoke", "bert")
        page.shows("#access", "Read-only")
        rig.equal("errors", page.errors(), [])


def without_token(rig: AdminRig) -> None:
    rig.start()
    policy = rig.relay.request("/").headers["Content-Security-Policy"]
    rig.check("a strict policy", "default-src 'none'" in policy and "unsafe" not in policy, policy)
    (rig.folder / "other").mkdir()
    other = http.server.ThreadingHTTPServer((LOOPBACK, 0), functools.partial(
        QuietFiles, directory=str(rig.folder / "other")))
    in_background(other.serve_forever)
    rig.callback(other.shutdown)
    post = ("fetch(arguments[0], {method: 'POST', mode: arguments[1], body: arguments[2], headers:"
            " {'Content-Type': 'application/json'}}).then(answer => answer.status, () => 'failed')")
    url = f"http://{rig.relay.admin}/v1/messages"
    mail = json.dumps({"from": "", "to": [rig.recipient()], "text": "Hi."})
    with chromium(rig) as page:
        page.open()
        page.shows("body", "Healthy", "Read-only", "No mail waits")
        rig.command("queue", "hold", "--domain", "example.org", "--for", "1h", "--yes")
        page.shows("#reasons", "hold new mail (domain example.org)", "run posthouse queue")
        rig.equal("verbs", page.text("#verbs"), "")
        rig.equal("errors", page.errors(), [])
        rig.equal("a POST of our own page", page.value(post, url, "cors", mail), 403)
        page.driver.get(f"http://{LOOPBACK}:{other.server_port}/")
        rig.equal("POSTs of another page",
                  [page.value(post, url, mode, mail) for mode in ("cors", "no-cors")], ["failed", 0])
    rig.check_no_other_mail()


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *arguments: object) -> None:
        pass
