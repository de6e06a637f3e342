"""One-click unsubscribe: the fields, the page, and the effect."""

import base64
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

from selenium import webdriver
from selenium.webdriver import ActionChains, Keys
from selenium.webdriver.chrome.service import Service

from kit.messages import long_text
from kit.next_host import Session
from kit.system import PATIENCE_SECONDS, need, run, wait_for
from tenants.feedback.marks_rig import ONE_CLICK, ROUTED, MarksRig, link, return_domain, values

BOTH = {"list-unsubscribe", "list-unsubscribe-post"}
MULTIPART = (b'--x\r\nContent-Disposition: form-data; name="List-Unsubscribe"\r\n\r\n'
             b"One-Click\r\n--x--\r\n")


def test_fields(rig: MarksRig) -> None:
    rig.expect_mail("jo@local.test")
    node, boxes = rig.relay, rig.folder / "boxes"
    (boxes / "jo").mkdir(parents=True)
    del node.settings["feedback"]
    node.settings["route"][0]["sign_fields"] = ["from", "subject"]
    node.settings["route"].append({"domains": ["local.test"], "via": f"maildir:{boxes}/{{user}}"})
    rig.start()
    shop = rig.customer()
    for name, domain, text in [("by MX", "far.test", "Hi."), ("by a route", ROUTED, "Hi."),
                               ("large", "far.test", long_text("big", 1_500_000).decode())]:
        with rig.case(name):
            readers = [rig.reader(domain) for _ in range(3)]
            rig.post(shop, *readers, list="news", text=text)
            mails = [rig.arrived(to) for to in readers]
            rig.equal("different links", len({link(mail) for mail in mails}), 3)
            for mail in mails:
                rig.check("signed fields", BOTH.issubset(rig.signed(mail)), rig.signed(mail))
                rig.equal("the second", values(mail, "List-Unsubscribe-Post"), [ONE_CLICK.decode()])
                rig.equal("the sender", mail.sender, "ann@shop.test")
                rig.equal("tokens", values(mail, "Posthouse-Token"), [])
                sealed = link(mail).rpartition("/")[2].upper()
                rig.check("no address in the link", domain.encode() not in base64.b32decode(
                    sealed + "=" * (-len(sealed) % 8)))
    with rig.case("the sender's own"):
        mail = rig.send(shop, list="news", headers={"list-unsubscribe": "<mailto:off@shop.test>"})
        rig.equal("the fields", [values(mail, name) for name in sorted(BOTH)],
                  [["<mailto:off@shop.test>"], []])
        rig.check("a valid signature", rig.signed(mail))
    with rig.case("without a list"):
        rig.equal("links", values(rig.send(shop), "List-Unsubscribe"), [])
    with rig.case("by SMTP, without an account"):
        mail = rig.submit("Posthouse-List: News", "app@client.test")
        rig.equal("the click", rig.click(link(mail)).status, 200)
        node.send(mail.recipients[0], header="Posthouse-List: news")
        node.wait_for_event(event="suppressed")
        node.command("suppress", "remove", mail.recipients[0], "--list", "news")
        node.send(mail.recipients[0], header="Posthouse-List: news")
        wait_for("mail after the removal", lambda: rig.host.copies[mail.recipients[0]] == 2)
    with rig.case("the longest address"):
        mail = rig.send(shop, "x" * 311 + "@far.test", list="n" * 64)
        rig.check("short lines", max(map(len, mail.content.split(b"\r\n"))) <= 998)
        rig.equal("the click", rig.click(link(mail)).status, 200)
    with rig.case("a Maildir"):
        rig.post(shop, "jo@local.test", list="news")
        stored = wait_for("the file", lambda: list(boxes.glob("jo/new/*")))[0].read_text()
        rig.check("a signed link", stored.index("list-unsubscribe") < stored.index("<http://"))
    with rig.case("without api.url"):
        del node.settings["api"]["url"]
        node.reload()
        rig.equal("links", values(rig.send(shop, list="news"), "List-Unsubscribe"), [])
        node.daemon.wait_for_line("gets no unsubscribe link")


def test_cluster(rig: MarksRig) -> None:
    rig.cluster()
    rig.start()
    a, b, c = rig.relays
    shop, rival = rig.customer(), rig.customer("rival")
    reader, other = rig.reader(), rig.reader()
    rig.post(shop, reader, other, list="news", meta={"n": 7})
    url, others = link(rig.arrived(reader)), link(rig.arrived(other))
    with rig.case("a scanner"):
        for node in rig.relays:
            page = rig.visit(url, at=node)
            rig.equal("the page", (page.status, page.text.count("<button")), (200, 1))
            rig.check("no address", "@" not in page.text, page.text)
            rig.equal("HEAD", rig.visit(url, method="HEAD", at=node).status, 200)
        for damaged in (url[:-1], url[:-8], url + "a", url[:-9] + "aaaaaaaa" + url[-1]):
            rig.equal("a damaged link", rig.click(damaged).status, 404)
        sealed = values(rig.send(shop), "Posthouse-Token")[0].split()[1]
        rig.equal("the token of other mail", rig.click(f"/unsubscribe/{sealed}").status, 404)
        rig.equal("a huge form", rig.visit(url, b"x" * 16_385).status, 413)
        rig.equal("the entries", rig.entries(shop), [])
    with rig.case("many clicks"), ThreadPoolExecutor(6) as pool:
        answers = pool.map(lambda node: rig.click(url, at=node).status, rig.relays * 2)
        rig.equal("the answers", set(answers), {200})
        rig.equal("the entries", rig.entries(shop), [(reader, "news", "unsubscribe")])
        rig.equal("the events", rig.told("unsubscribed", "to", "account", "list", "meta"),
                  [(reader, "shop", "news", {"n": 7})])
        rig.check("no audit entry", "unsubscribe" not in a.command("audit"))
    rig.equal("what is stopped", [
        rig.is_stopped(shop, reader.upper(), list="news"), rig.is_stopped(shop, reader),
        rig.is_stopped(shop, reader, list="offers"), rig.is_stopped(shop, other, list="news"),
        rig.is_stopped(rival, reader, list="news")], [True, False, False, False, False])
    with rig.case("undone"):
        shop.request("/v1/suppressions/remove", {"addresses": [reader], "list": "news"})
        rig.check("mail again", not rig.is_stopped(shop, reader, list="news"))
        start, _, sealed = url.rpartition("/")
        answer = rig.visit(f"{start}/{sealed.upper()}", MULTIPART,
                           {"Content-Type": "multipart/form-data; boundary=x"}, at=b)
        b.kill()
        rig.equal("the answer", answer.status, 200)
        wait_for("a quorum", lambda: shop.request("/v1/suppressions").status == 200)
        rig.equal("the entries", rig.entries(shop), [(reader, "news", "unsubscribe")])
        rig.equal("the events", len(rig.told("unsubscribed", "to")), 2)
    with rig.case("without a quorum"):
        c.kill()
        rig.equal("the answers", (rig.visit(others).status, rig.click(others).status), (200, 503))
        c.start()


def test_queued(rig: MarksRig) -> None:
    node = rig.relay
    node.settings["delivery"]["connections_per_destination"] = 1
    rig.start()
    shop, reader = rig.customer(), rig.reader()
    url = link(rig.send(shop, reader, list="news"))
    rig.host.replies[reader] = "451 4.2.0 Later"
    deferred = rig.post(shop, reader, list="news").id
    node.wait_for_event(id=deferred, event="deferred")
    del rig.host.replies[reader]
    is_stuck, is_over = threading.Event(), threading.Event()

    def script(stage: str, _: Session) -> None:
        if stage == "dot":
            is_stuck.set()
            is_over.wait(PATIENCE_SECONDS)

    # The reader's copy waits behind the first one, in a lease that the node has already.
    rig.host.script = script
    first, last = rig.reader(), rig.reader()
    leased = rig.post(shop, first, reader, last, list="news").id
    rig.check("the first copy", is_stuck.wait(PATIENCE_SECONDS))
    rig.equal("the click", rig.click(url).status, 200)
    is_over.set()
    rig.arrived(first)
    rig.arrived(last)
    node.retry()
    rig.wait_until_empty()
    rig.equal("what was stopped", sorted(rig.told("suppressed", "id", "to")),
              sorted([(deferred, reader), (leased, reader)]))
    rig.equal("duplicates", rig.host.duplicates, 0)


def test_restored(rig: MarksRig) -> None:
    """From a backup that is older than the mail, on an empty disk, without the seal key."""
    node, backup = rig.relay, str(rig.folder / "backup")
    rig.start()
    shop = rig.customer()
    node.command("backup", "save", backup)
    mails = [rig.send(shop, list="news", meta={"n": 1}) for _ in range(2)]
    node.command("seal", "rotate")
    rig.equal("a click with a new seal key", rig.click(link(mails[0])).status, 200)
    for _ in range(2):
        node.stop()
        shutil.rmtree(node.data)
        run(rig.folder, rig.program, "backup", "restore", backup, "--yes", "--config",
            str(node.path))
        node.start()
        node.command("backup", "save", backup)
    new = [rig.submit("From: a@relay.test", "app@client.test") for _ in range(20)]
    rig.check("return addresses with large queue ids", all(map(return_domain, new)))
    rig.accepted(rig.bounce(mails[0].sender, mails[0].recipients[0]))
    rig.accepted(rig.bounce(mails[1].sender, new[0].recipients[0]))
    rig.equal("a click", rig.click(link(mails[1])).status, 200)
    rig.equal("the entries", rig.entries(shop), [(mails[1].recipients[0], "news", "unsubscribe")])
    rig.equal("the event", rig.told("unsubscribed", "to", "account", "meta"),
              [(mails[1].recipients[0], "shop", None)])
    rig.equal("the bounces", rig.told("late_bounce", "to", "account"),
              [(mails[0].recipients[0], "shop"), (None, "shop")])


def test_page(rig: MarksRig) -> None:
    need({"chromium": "chromium", "chromedriver": "chromium-driver"})
    rig.start()
    shop = rig.customer()
    mail = rig.send(shop, list="weekly-news")
    options = webdriver.ChromeOptions()
    # Chromium refuses its sandbox to root. It can resolve no name, so it stays on loopback.
    for option in ("headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage",
                   "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "no-proxy-server",
                   "window-size=360,740", f"user-data-dir={rig.folder}/chromium"):
        options.add_argument(f"--{option}")
    options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
    with webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options) as browser:
        browser.get(link(mail))
        text = browser.execute_script("return document.body.innerText")
        rig.check("the list and the sender", "weekly-news · shop.test" in text, text)
        rig.equal("the entries before", rig.entries(shop), [])
        ActionChains(browser).send_keys(Keys.TAB, Keys.ENTER).perform()
        wait_for("the answer", lambda: browser.title == "You are unsubscribed")
        rig.equal("the entries", rig.entries(shop),
                  [(mail.recipients[0], "weekly-news", "unsubscribe")])
        rig.equal("errors", [e for e in browser.get_log("browser") if e["source"] != "network"], [])
