"""The section Providers."""

from console_rig import ConsoleRig


def run(rig: ConsoleRig) -> None:
    page = rig.open("providers")
    page.shows("h1", "Providers")
    page.check_looks("providers")
