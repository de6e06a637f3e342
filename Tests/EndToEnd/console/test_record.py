"""The section Messages as support uses it: subjects, refusals, causes, pages and exports."""

import csv

import pytest
from selenium.webdriver import Keys

from console.console_rig import HOSTILE, HOSTILE_SHOWN, ConsoleRig
from kit.system import wait_for

DANA = "dana.whitfield@buyer.test"
SUBJECTS = ["Your invoice for March", HOSTILE, "חשבונית 17 עבור מרץ!", "long" * 2500]


@pytest.mark.slow
def test_record(rig: ConsoleRig) -> None:
    node, shop = rig.relay, rig.customer()
    node.request("/v1/accounts/shop", {"subjects": True}, method="PATCH")
    node.ask("account pause shop --reason 'unpaid bill'")
    mail = {"from": "Shop <billing@shop.test>", "return_path": "b-17@shop.test", "text": "Hi"}
    for subject in SUBJECTS:
        last = shop.request("/v1/messages", mail | {"to": [DANA], "subject": subject}).id
    shop.request("/v1/messages/batch", {"messages": [
        mail | {"to": [f"r{number}.{one}@crowd.test" for one in range(9)]}
        for number in range(23)]})
    shop.request("/v1/messages", mail | {"to": [DANA], "from": "a@other.test", "subject": "Reset"})
    refused = node.wait_for_event(event="refused")["id"]

    page = rig.open(f"messages?q={DANA}", "support")
    page.shows("#found", HOSTILE_SHOWN, "Shop <billing@shop.test>", "refused")
    page.check_looks("record-search")
    page.use("main [name=q]", Keys.END, " invoice", Keys.ENTER)
    page.lacks("#found", "refused")
    page.choose(DANA, "#found")
    page.shows("#subject", SUBJECTS[0])
    page.shows("#verdict", "account is paused", "unpaid bill")
    rig.open(f"messages/{last}").shows("#subject", "longl…")
    rig.check("no useless Release", "Release" not in page.text(".heading"))
    page.check_looks("record-paused")
    rig.open(f"messages/{refused}").shows("#verdict", "never queued", "550")
    page.check_looks("record-refused")
    rig.open("messages?q=invoice", "read").shows("#found", "cannot search subjects")

    rig.open("messages/queue").shows("#queued", "25 of 27")
    page.check_looks("record-queue")
    page.choose("Show more")
    page.shows("#queued", "27 of 27")
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior",
                                {"behavior": "allow", "downloadPath": str(rig.folder)})
    for place, name, rows in (("messages/queue", "queue.csv", 211),
                              ("messages", "history.csv", 212)):
        rig.open(place).choose("Export CSV")
        saved = rig.folder / name
        text = wait_for(name, lambda saved=saved: saved.exists() and saved.read_text("utf-8-sig"))
        subjects = [row["subject"] for row in csv.DictReader(text.splitlines())]
        rig.equal(name, (len(subjects), SUBJECTS[2] in subjects), (rows, True))
