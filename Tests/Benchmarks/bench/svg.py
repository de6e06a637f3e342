"""svg - the colours and elements that the plots of the benchmarks share."""

from html import escape

INK, GRID, BLUE, ORANGE = "#24292f", "#d8dee4", "#0969da", "#bc4c00"


def text(x: float, y: float, words: str, anchor: str = "middle", colour: str = INK) -> str:
    return (f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}">'
            f"{escape(words, quote=False)}</text>")


def document(width: int, height: int, title: str, parts: list[str]) -> str:
    """The picture has its own background, so that it is readable on light and dark pages."""
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" role="img" '
        f'width="{width}" font-family="sans-serif" font-size="13">',
        f"<title>{escape(title)}</title>",
        '<rect width="100%" height="100%" fill="white"/>', *parts, "</svg>\n"])
