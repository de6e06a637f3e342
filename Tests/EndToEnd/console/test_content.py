"""Support staff find a message, read it and send it again. Its HTML can do nothing."""

import base64
import socket
from email.message import EmailMessage
from email.policy import SMTP

import pytest
from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, ConsoleRig
from kit.application import Application
from kit.node import Node
from kit.system import LOOPBACK, wait_for

DANA = "dana@reader.test"
DOT = base64.b64decode("R0lGODlhAQABAIAAAC9v6wAAACwAAAAAAQABAAACAkQBADs=")
FRAME = "document.querySelector('#content iframe')?.contentDocument"
INVOICE = """<style>h1 { color: rgb(1, 2, 90) } hr { background: url('cid:logo@ledger.test') }
</style><img src="CID:Logo%40ledger%2Etest" width=40><hr>
<h1>Your invoice</h1><p>Hello Dana, thank you for your order. You owe <b>42.00 €</b>.
<p><a href="OUTSIDE/pay">Pay now</a><img src="OUTSIDE/open.gif" alt="">"""
TRICKS = """<link rel=preconnect href=OUTSIDE><link rel=stylesheet href=OUTSIDE/a.css>
<meta http-equiv=refresh content="0;url=OUTSIDE"><base href=OUTSIDE><h1>Tricks</h1>
<style>@import "OUTSIDE/b.css"; h1 { background: url(OUTSIDE/c.png) }</style>
<script>parent.hasRun = true</script><img src=x onerror="parent.hasRun = true" name=body>
<svg onload="parent.hasRun = true"><image href="OUTSIDE/d.png"/></svg><iframe src=OUTSIDE></iframe>
<form action=OUTSIDE><input name=removeAttribute><button>Sign in</button></form>
<video src=OUTSIDE></video>
<a href="javascript:parent.hasRun = true">one</a><a href=OUTSIDE>two</a>"""


class KeepingRig(ConsoleRig):
    def configure(self, relay: Node) -> None:
        super().configure(relay)
        relay.settings["history"] = {"keep_content": "7d", "subjects": True,
                                     "enabled": relay.name != "c"}


def send(rig: ConsoleRig, app: Application, subject: str, html: str) -> str:
    mail = EmailMessage(SMTP)
    mail["From"], mail["To"] = "Ledger <billing@ledger.test>", f"Dana Whitfield <{DANA}>"
    mail["Subject"] = subject
    mail.set_content(f"Hello Dana, pay at https://ledger.test/pay?id=1.\n{HOSTILE}")
    mail.add_alternative(html, subtype="html")
    mail.add_attachment(DOT, "application", "octet-stream", cid="<logo@ledger.test>",
                        filename="logo.gif")
    mail.add_attachment(b"<p>page", "text", "html", filename="../x.html")
    sent = app.request("/v1/messages", {"from": "billing@ledger.test", "to": [DANA],
                                        "message": mail.as_bytes().decode()}).id
    rig.relay.wait_for_event(id=sent, event="delivered")
    return sent


def heading_is(rig: ConsoleRig, text: str) -> None:
    wait_for("the HTML", lambda: rig.page.value(f"{FRAME}.querySelector('h1')?.innerText") == text)


@pytest.mark.slow
def test_content(rig: KeepingRig) -> None:
    rig.expect_mail(DANA)
    app, rival = Application(rig.relay, "ledger"), Application(rig.relay, "rival")
    app.vouch_for("ledger.test")
    outside = rig.enter_context(socket.create_server((LOOPBACK, 0)))
    url = f"http://{LOOPBACK}:{outside.getsockname()[1]}"
    page = rig.open("messages/inbox")
    page.shows("#inbox", "No mail yet")
    invoice = send(rig, app, "Your invoice 4711", INVOICE.replace("OUTSIDE", url))
    tricks = send(rig, app, f"{HOSTILE} {'long ' * 2000}", TRICKS.replace("OUTSIDE", url))
    page.shows("#inbox", "Your invoice 4711", DANA, "Ledger <billing@ledger.test>")
    page.check_looks("inbox")
    as_support(rig, invoice)
    sandbox(rig, tricks)
    one_still_waits(rig, app)
    for role, account in (("operate", None), ("manage", "ledger")):
        rig.open(f"messages/{invoice}", role, account, account and rig.api_url)
        page.shows("#unkept", "requires the role support")
    rig.open(f"messages/{invoice}", "support", "ledger", rig.api_url).shows("#content", "Resend")
    heading_is(rig, "Your invoice")
    page.shows("main", "Resent as")
    page.check_looks("content-resent")
    rig.open(f"messages/{invoice}", "read").shows("#timeline", "delivered")
    rig.check("no content for a reader", not page.count("#content") and "4711" not in page.text())
    rig.open(f"messages/{invoice}", "manage", rival.account, rig.api_url).shows("h1", "No such")
    rig.token("platform")
    rig.relay.ask("account update ledger --platform platform")
    rig.open("", "platform").use("input", "ledger", Keys.ENTER)
    page.shows("#who", "ledger")
    rig.open(f"messages/{invoice}", "platform").shows("#content", "Resend")
    page.choose("Sign out")
    forgetful = rig.relays[2].admin
    rig.open(f"messages/{invoice}", url=rig.front(forgetful, forgetful))
    page.shows("main", "has no events", "Resend")
    rig.open("messages/inbox").choose("Delete all…")
    page.choose("Delete all")
    page.shows("#inbox", "No mail yet")
    rig.open(f"messages/{invoice}").shows("#unkept", "not kept")
    outside.setblocking(False)
    with pytest.raises(BlockingIOError):
        outside.accept()


def as_support(rig: ConsoleRig, invoice: str) -> None:
    page = rig.open("messages", "support")
    page.use("main input[name=q]", f"{DANA} invoice", Keys.ENTER)
    wait_for("one row", lambda: "invoice" in page.place and page.count("#found tbody tr") == 1)
    page.choose(DANA, "#found")
    heading_is(rig, "Your invoice")
    page.shows("#content", "Dana Whitfield", "../x.html", "1 picture not loaded", "Pay now")
    wait_for("the logo", lambda: page.value(f"{FRAME}.images[0].naturalWidth"))
    rig.equal("its style", page.value(f"getComputedStyle({FRAME}.querySelector('h1')).color"),
              "rgb(1, 2, 90)")
    rig.check("its background", "data:image" in page.value(
        f"getComputedStyle({FRAME}.querySelector('hr')).backgroundImage"))
    page.shows("#content", "1 embedded picture")
    rig.check("the logo to be no attachment", "logo.gif" not in page.text("#content .facts"))
    page.check_looks("content-html")
    page.choose("Resend…")
    page.check_looks("content-resend")
    page.choose("Resend")
    page.shows("#content .news", "Queued again")
    rig.relay.wait_for_event(id=page.text("#content .news a"), event="delivered")
    page.choose("Text")
    page.shows("#content pre", HOSTILE_SHOWN)
    rig.equal("the link", page.text("#content pre a"), "https://ledger.test/pay?id=1")
    page.choose("Header")
    page.shows("#content pre", "Received: ")
    page.check_looks("content-header")
    folder = rig.folder / "downloads"
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior",
                                {"behavior": "allow", "downloadPath": str(folder)})
    for title, name in (("../x.html", "x.html"), ("Download .eml", f"{invoice}.eml")):
        page.choose(title)
        wait_for(name, (folder / name).exists)


def one_still_waits(rig: ConsoleRig, app: Application) -> None:
    held, other = "held@reader.test", "bo@reader.test"
    rig.expect_mail(other)
    rig.relay.command("queue", "hold", "--to", held, "--for", "1h", "--yes")
    sent = app.request("/v1/messages", {"from": "billing@ledger.test", "to": [DANA, other, held],
                                        "subject": "New prices", "text": "Hello."}).id
    wait_for("two deliveries", lambda: len(rig.relay.events(id=sent, event="delivered")) == 2)
    page = rig.open(f"messages/{sent}?recipient=0", "support")
    page.choose("Resend…")
    page.shows("dialog", "1 other recipient", held)
    page.use("dialog [name=all]", Keys.SPACE)
    page.check_looks("content-partial")
    page.choose("Resend")
    page.shows("#content .news", "Queued again", held)
    again = page.text("#content .news a")
    wait_for("the resend", lambda: len(rig.relay.events(id=again, event="delivered")) == 2)
    rig.relay.command("queue", "drop", "--id", sent, "--yes")


def sandbox(rig: ConsoleRig, tricks: str) -> None:
    rig.equal("errors so far", rig.page.errors(), [])
    page = rig.open(f"messages/{tricks}", "support")
    heading_is(rig, "Tricks")
    page.shows("#content .facts", HOSTILE_SHOWN, "…")
    page.value(f"{FRAME}.querySelectorAll('a, button').forEach(one => one.click())")
    page.check_looks("content-tricks")
    heading_is(rig, "Tricks")
    rig.equal("scripts that have run", page.value("window.hasRun"), None)
    rig.open("messages", "support")
    refusals = page.errors()
    rig.check("only the browser's refusals", refusals and all(
        "Content Security Policy" in one or "sandboxed" in one for one in refusals), refusals)
