"""The section Messages."""

from console_rig import ConsoleRig


def run(rig: ConsoleRig) -> None:
    page = rig.open("messages")
    page.shows("h1", "Messages")
    page.check_looks("messages")
