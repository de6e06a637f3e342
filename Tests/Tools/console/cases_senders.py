"""The section Senders."""

from console_rig import ConsoleRig


def run(rig: ConsoleRig) -> None:
    page = rig.open("senders")
    page.shows("h1", "Senders")
    page.check_looks("senders")
