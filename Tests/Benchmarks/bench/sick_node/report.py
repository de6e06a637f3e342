"""Judges the scenes' results, and makes a table of them."""

import dataclasses
import math

from sick_node.scene import BUSY, KILLED, RECOVERY_SECONDS, SICKNESSES, Result, Scene

NAMING_SECONDS = 60
LAG_SECONDS = 1


def seconds(value: float, digits: int = 0) -> str:
    return "never" if value == math.inf else f"{value:.{digits}f} s"


def baseline(scene: Scene) -> Scene:
    return scene if scene.fault == BUSY else dataclasses.replace(scene, fault=KILLED)


def failures(result: Result, results: dict[Scene, Result]) -> list[str]:
    found = result.errors + [f"false alarm: {alarm}" for alarm in sorted(result.false_alarms)]
    if not result.accepted:
        return found or ["no mail was accepted"]
    if result.lost:
        found.append(f"{result.lost} lost, bounced or expired")
    killed = results[baseline(result.scene)].delay_p99
    if result.delay_p99 == math.inf or result.delay_p99 > max(2 * killed, killed + 2):
        found.append(f"delay {seconds(result.delay_p99, 2)} against {seconds(killed, 2)}")
    if result.scene.fault != BUSY:
        if result.named_after > NAMING_SECONDS:
            found.append(f"named: {seconds(result.named_after)}")
        if result.back_after > RECOVERY_SECONDS:
            found.append(f"not back after {RECOVERY_SECONDS} s")
    return found


def is_spoilt(result: Result, results: dict[Scene, Result]) -> bool:
    """The benchmark itself was starved, and that may have failed a scene or widened a limit."""
    if result.lag < LAG_SECONDS or result.lost or result.has_crashed:
        return False
    return result.scene.fault == KILLED or bool(failures(result, results))


def line(result: Result) -> str:
    text = (f"{result.scene}: {result.accepted} accepted, {result.lost} lost, {result.queued} "
            f"still queued, {result.duplicates} twice, p99 {seconds(result.delay_p99, 2)}, "
            f"own lag {seconds(result.lag, 1)}")
    if result.scene.fault == BUSY:
        return f"{text}, {result.refused_probes} strangers refused"
    return (f"{text}, named {seconds(result.named_after)} {sorted(result.symptoms)}, "
            f"back {seconds(result.back_after)}")


def row(fault: str, results: list[Result]) -> str:
    symptoms = sorted({f"`{label}`" for one in results for label in one.symptoms})
    cells = [SICKNESSES[fault].value if fault in SICKNESSES else fault,
             f"{sum(one.lost for one in results)} of {sum(one.accepted for one in results):,}",
             seconds(max(one.delay_p99 for one in results), 2),
             seconds(max(one.named_after for one in results)), ", ".join(symptoms),
             seconds(max(one.back_after for one in results))]
    return f"| {' | '.join(cells)} |"


def table(results: list[Result]) -> str:
    """Each time is the worst of a fault's scenes."""
    lines = ["| fault | lost or bounced | delay, p99 | named after | as | works again after |",
             "|---|--:|--:|--:|---|--:|"]
    lines += [row(fault, own) for fault in (KILLED, *SICKNESSES)
              if (own := [one for one in results if one.scene.fault == fault])]
    if busy := [one for one in results if one.scene.fault == BUSY]:
        lines += ["", f"Without a fault, {sum(one.accepted for one in busy):,} good messages, "
                      f"5 % for dead domains and {sum(one.refused_probes for one in busy):,} "
                      f"refused strangers caused {sum(len(one.false_alarms) for one in busy)} "
                      "false alarms."]
    return "\n".join(lines)
