"""The section Overview."""

from console_rig import ConsoleRig


def run(rig: ConsoleRig) -> None:
    page = rig.open("overview")
    page.shows("h1", "Overview")
    page.check_looks("overview")
