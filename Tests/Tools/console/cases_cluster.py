"""The section Cluster."""

from console_rig import ConsoleRig


def run(rig: ConsoleRig) -> None:
    page = rig.open("cluster")
    page.shows("h1", "Cluster")
    page.check_looks("cluster")
