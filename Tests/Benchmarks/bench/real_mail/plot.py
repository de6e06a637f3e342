"""plot - draws the rate against the number of nodes, as SVG."""

import math

from svg import BLUE, GRID, ORANGE, document, text

from real_mail import report

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 640, 400, 70, 600, 90, 345
MEASURED, COMPUTED = BLUE, ORANGE


def line(points: list[tuple[float, float]], colour: str) -> list[str]:
    """What is computed has dashes and hollow points."""
    dashes, fill = ("6 5", "white") if colour == COMPUTED else ("none", colour)
    path = " ".join(f"{x:.0f},{y:.0f}" for x, y in points)
    stroke = f'stroke="{colour}" stroke-width="2"'
    return [f'<polyline points="{path}" fill="none" {stroke} stroke-dasharray="{dashes}"/>',
            *(f'<circle cx="{x:.0f}" cy="{y:.0f}" r="4" fill="{fill}" {stroke}/>'
              for x, y in points)]


def draw(results: report.Results, sizes: list[int], cores: int) -> str:
    """The computed rate is the one that fills the busiest node's cores, or its busiest thread."""
    def even(row: str) -> list[float]:
        return [report.median(results, report.title("even", size), row) for size in sizes]

    measured = even(report.RATE)
    computed = [1e6 / max(node / cores, thread) for node, thread in
                zip(even(report.BUSIEST_NODE), even(report.BUSIEST_THREAD), strict=True)]
    highest = max(*measured, *computed, 10)
    unit = 10 ** math.floor(math.log10(highest / 5))
    step = next(unit * n for n in (1, 2, 5, 10) if 6 * unit * n >= highest)
    top = step * math.ceil(highest / step)

    def place(size: int, rate: float) -> tuple[float, float]:
        return LEFT + (RIGHT - LEFT) * size / max(sizes), BOTTOM - (BOTTOM - TOP) * rate / top

    parts = [text(12, TOP - 16, "messages a second", "start"),
             text((LEFT + RIGHT) / 2, BOTTOM + 44, "nodes")]
    for mark in range(0, top + 1, step):
        y = place(0, mark)[1]
        parts += [f'<path d="M{LEFT} {y:.0f}H{RIGHT}" stroke="{GRID}"/>',
                  text(LEFT - 8, y + 4, f"{mark:,}", "end")]
    parts += [text(place(size, 0)[0], BOTTOM + 22, str(size)) for size in sizes]
    for y, colour, rates, legend in (
            (20, COMPUTED, computed, f"computed from CPU time: each node has {cores} cores"),
            (42, MEASURED, measured, f"measured: nodes, clients and hosts share {cores} cores")):
        points = list(map(place, sizes, rates))
        parts += line(points, colour) + line([(LEFT, y), (LEFT + 40, y)], colour)
        parts.append(text(LEFT + 54, y + 4, legend, "start"))
        parts += [text(point[0], point[1] - 10, f"{rate:,.0f}", colour=colour)
                  for point, rate in zip(points, rates, strict=True)]
    return document(WIDTH, HEIGHT, "Messages a second against the number of nodes", parts)
