"""plot - draws the measured rate to one provider against the number of nodes, as SVG."""

import math

from svg import BLUE, GRID, document, text

from real_mail import report

WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 640, 350, 70, 600, 40, 295


def draw(results: report.Results, sizes: list[int]) -> str:
    rates = [report.median(results, report.title("addresses", size), report.FAR_RATE)
             for size in sizes]
    highest = max(*rates, 10)
    unit = 10 ** math.floor(math.log10(highest / 5))
    step = next(unit * n for n in (1, 2, 5, 10) if 6 * unit * n >= highest)
    top = step * math.ceil(highest / step)

    def place(size: int, rate: float) -> tuple[float, float]:
        return LEFT + (RIGHT - LEFT) * size / max(sizes), BOTTOM - (BOTTOM - TOP) * rate / top

    parts = [text(12, TOP - 16, "messages a second to one provider", "start"),
             text((LEFT + RIGHT) / 2, BOTTOM + 44, "nodes, each with its own address")]
    for mark in range(0, top + 1, step):
        y = place(0, mark)[1]
        parts += [f'<path d="M{LEFT} {y:.0f}H{RIGHT}" stroke="{GRID}"/>',
                  text(LEFT - 8, y + 4, f"{mark:,}", "end")]
    parts += [text(place(size, 0)[0], BOTTOM + 22, str(size)) for size in sizes]
    points = list(map(place, sizes, rates))
    path = " ".join(f"{x:.0f},{y:.0f}" for x, y in points)
    parts.append(f'<polyline points="{path}" fill="none" stroke="{BLUE}" stroke-width="2"/>')
    for (x, y), rate in zip(points, rates, strict=True):
        parts += [f'<circle cx="{x:.0f}" cy="{y:.0f}" r="4" fill="{BLUE}"/>',
                  text(x, y - 10, f"{rate:,.0f}", colour=BLUE)]
    return document(WIDTH, HEIGHT, "Messages a second against the number of nodes", parts)
