"""Compares the figures of two relays, and formats them."""

import statistics

Figures = dict[str, float]
FAULTS = ("lost", "twice", "unnoticed", "false_alarm")
HEADING = (f"{'scene':25}{'relay':10} delivered lost twice    wait  after others wasted "
           "prolonged  told   cpu  late")


def is_worse(ours: Figures, theirs: Figures) -> bool:
    """Less mail arrives, or as much arrives and a wait is both 50 % and 5 minutes longer."""
    if ours["got"] != theirs["got"]:
        return ours["got"] < theirs["got"]
    return any(ours[key] > max(1.5 * theirs[key], theirs[key] + 5)
               for key in ("median", "after", "others"))


def median(phases: list[Figures]) -> Figures:
    """Gives the median of each figure, but hides no fault, and adds up the CPU time."""
    figures = {key: statistics.median_low(one[key] for one in phases) for key in phases[0]}
    figures |= {key: max(one[key] for one in phases) for key in FAULTS if key in figures}
    return figures | {"cpu": sum(one["cpu"] for one in phases)}


def line(scene: str, relay: str, figures: Figures) -> str:
    told = "{told}/{hopeless}".format_map(figures) if figures["hopeless"] else "-"
    late = "{late} at {late_at:.0f}".format_map(figures).rjust(9) if figures.get("late") else "-"
    columns = ("{got:5}/{good:<4}{lost:5}{twice:6}{median:4.0f}/{longest:<3.0f}{after:7.0f}"
               "{others:7.0f}{wasted:7}{prolonged:10.0f}").format_map(figures)
    return f"{scene:25}{relay:10}{columns}{told:>6}{figures['cpu']:6.1f}{late:>6}"
