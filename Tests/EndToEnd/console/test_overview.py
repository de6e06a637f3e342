"""The Overview: its two answers, the ways from a problem to its cause, and the charts."""

import contextlib
import re

from selenium.webdriver import ActionChains, Keys

from console.console_rig import MARKUP, ConsoleRig
from kit.messages import STRANGER, message
from kit.next_host import NextHost
from kit.smtp_client import Client
from kit.system import wait_for

HOST = "127.0.1.44"
LISTED = f"554 5.7.1 Client host [127.0.0.1] blocked using zen.spamhaus.org {MARKUP}"
GRUMPY = "#problems li:has(a[href$='/grumpy'])"


def charts(rig: ConsoleRig) -> None:
    rig.deliver(rig.relay.port)
    wait_for("a count", lambda: rig.relay.get("/v1/stats?since=1h")["total"]["delivered"])
    page = rig.open("overview", "read")
    page.shows("#safety", "The cluster is safe", "any one zone", "east", "leader")
    page.shows("#traffic", "per minute", "Delivered")
    rig.check("a bar, with mail from before the page was opened",
              page.value("document.querySelector('#traffic .bars.good').getBBox().height") > 0)
    page.choose("Month")
    page.shows("#traffic", "per day")
    rig.equal("the URL", page.place, "overview?range=month")
    page.use("#traffic .plot", Keys.END)
    page.shows("#traffic .tip", "(UTC)", "delivered", "accepted")
    page.choose("deferred", "#traffic .legend")
    rig.equal("bars of a hidden series", page.count("#traffic .bars.warn"), 0)

    keys = ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.LEFT, Keys.LEFT)
    page.use("#traffic .plot", Keys.END)
    keys.key_up(Keys.SHIFT).send_keys(Keys.ENTER).perform()
    page.shows("#traffic", "per hour, from")
    rig.open("overview?range=day", "read").shows("#traffic .plot", "0")
    plot = page.driver.find_element("css selector", "#traffic .plot")
    page.value("arguments[0].scrollIntoView()", plot)
    ActionChains(page.driver, duration=0).drag_and_drop_by_offset(plot, 100, 0).perform()
    page.shows("#traffic", "per minute, from")
    rig.check("the range in the URL", re.fullmatch(r"overview\?since=.+&until=.+", page.place))
    rig.open("overview?since=x&until=&range=constructor", "read").shows("#traffic", "per minute")
    rig.equal("complaints about a damaged URL", page.text("#stale"), "")
    page.choose("Delivered", "#traffic")
    page.shows("tbody", "delivered")


def incoming_mail(rig: ConsoleRig) -> None:
    rig.expect_mail("postmaster@client.test")
    with Client(rig.relay.port, STRANGER) as client:
        for _ in range(7):
            client.submit(message(), "postmaster").must_be(250)
    page = rig.open("overview", "read")
    page.shows("#traffic", "Own mail")
    page.choose("Incoming mail")
    wait_for("the count",
             lambda: re.search(r"Accepted\s+7\b", page.text("#traffic"), re.IGNORECASE))
    rig.equal("the URL", page.place, "overview?incoming=true")
    page.check_looks("overview-incoming")


def blocked_address(rig: ConsoleRig) -> None:
    host = rig.enter_context(contextlib.closing(NextHost(
        HOST, script=lambda stage, _: LISTED if stage == "mail" else None)))
    for relay in rig.relays:
        relay.settings["route"].insert(0, {"domains": ["grumpy.test"], "tls": "none",
                                           "verify": "none", "via": f"smtp://{HOST}:{host.port}"})
        relay.settings.setdefault("provider", []).append(
            {"name": "grumpy", "domains": ["grumpy.test"],
             "on": [{"reply": "blocked using", "do": "pause 1h"}]})
        relay.reload()
    recipient = rig.recipient("grumpy.test")
    rig.relay.send(recipient)
    wait_for("the pause's mark", lambda: any(
        one["subject"] == "grumpy" for one in rig.relay.get("/v1/annotations")["annotations"]))
    page = rig.open("overview", "read")
    page.shows(GRUMPY, "grumpy", MARKUP, "Next:")
    rig.check("no green answer", page.count("#flow .overview-answer:is(.warn, .bad)"))
    page.shows("#safety", "The cluster is safe")
    page.shows("#changes", "grumpy", MARKUP)
    rig.check("a span in the chart", page.count("#traffic .span.warn"))
    rig.equal("a reader's buttons", page.text(f"{GRUMPY} button"), "")
    page.choose("Command line", GRUMPY)
    page.shows(GRUMPY, "posthouse why grumpy")
    page.check_looks("overview-blocked")
    page.choose("See the provider", GRUMPY)
    page.shows("main", "grumpy", "spamhaus")
    rig.equal("the URL", page.place, "providers/grumpy")

    host.expected.add(recipient)
    host.script = lambda *_: None
    rig.open("overview", "operate").choose("Resume…", GRUMPY)
    page.shows("dialog", "Resume grumpy?", "posthouse provider resume grumpy")
    page.check_looks("overview-resume")
    page.press(Keys.ENTER)
    page.shows("#toasts", "Resume grumpy")
    page.lacks("#problems", "grumpy")


def standing_rule(rig: ConsoleRig) -> None:
    rule = rig.relay.ask(f"queue hold --domain ruled.test --for 1h --yes --reason '{MARKUP}'")
    rig.open("overview").shows("#rules", "hold new mail (domain ruled.test)", MARKUP)
    rig.relay.request("/v1/rules/cancel", {"id": rule["rule"]["id"]})


def no_quorum(rig: ConsoleRig) -> None:
    for relay in rig.relays[1:]:
        relay.kill()
    page = rig.open("overview")
    page.shows("#safety", "No quorum", "unreachable")
    page.shows("#problems", "Zone north is down", "Zone west is down")
    page.shows("#flow", "Mail has stopped")
    rig.check("no leader without a quorum", "leader" not in page.text(".overview-node"))
    page.check_looks("overview-no-quorum")


def test_overview(rig: ConsoleRig) -> None:
    for case in (charts, incoming_mail, blocked_address, standing_rule, no_quorum):
        with rig.case(case.__name__):
            case(rig)
