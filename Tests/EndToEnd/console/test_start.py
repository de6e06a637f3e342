"""The Overview of a relay that has had no mail."""

from selenium.webdriver import Keys

from console.console_rig import ConsoleRig


def test_checks_and_a_test_message(rig: ConsoleRig) -> None:
    page = rig.open("overview", "read")
    page.shows("#checks", "posthouse setup DOMAIN", "(on a, b, c)")
    page.shows("#test-message", f":{rig.relay.port}", "posthouse send")
    rig.equal("charts", page.count("#traffic"), 0)
    rig.open("overview").shows("#checks", "clock")
    page.check_looks("first-steps")
    page.use("#test-message [name=from]", "me@client.test")
    page.use("#test-message [name=to]", "ann@far.test", Keys.ENTER)
    rig.arrived("ann@far.test")
    page.shows("main", "ann@far.test", "me@client.test")
    rig.open("overview").shows("#traffic", "Delivered")
    page.choose("Run the checks")
    page.shows("#checks", "clock")
