"""Draws muster's cost relative to other software as an SVG bar chart."""
import html
from typing import NamedTuple

MARGIN, LINE_HEIGHT, BAR_HEIGHT = 20, 24, 14
PEER_X, RATIO_X, BAR_X, BAR_WIDTH = 320, 550, 560, 300
HEADER_Y = 62

# The chart has its own background, so it stays readable if the page's theme differs from the browser's.
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.title { font-weight: 600 }
.background { fill: #ffffff } .muster { fill: #0969da } .peer { stroke: #8c959f }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .background { fill: #0d1117 } .muster { fill: #4493f8 } .peer { stroke: #6e7681 }
}
"""


class Bar(NamedTuple):
    work: str
    peer: str
    ratio: float


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes}>{html.escape(content)}</text>'


def draw(bars: list[Bar]) -> str:
    """Returns the SVG document. All bars share one linear scale, on which a line marks the peer's cost."""
    unit = BAR_WIDTH / max([1.1, *(bar.ratio for bar in bars)])
    width, height = BAR_X + BAR_WIDTH + MARGIN, HEADER_Y + len(bars) * LINE_HEIGHT + MARGIN
    title, right, parity = ' class="title"', ' text-anchor="end"', BAR_X + unit
    elements = [text(MARGIN, MARGIN + 10, "muster's time divided by the peer's. Shorter is better."),
                text(MARGIN, HEADER_Y, "Work", title), text(PEER_X, HEADER_Y, "Peer", title), text(RATIO_X, HEADER_Y, "Ratio", title + right),
                text(parity, HEADER_Y, "Peer = 1", title + ' text-anchor="middle"')]
    for line, bar in enumerate(bars, start=1):
        y = HEADER_Y + line * LINE_HEIGHT
        elements += [text(MARGIN, y, bar.work), text(PEER_X, y, bar.peer), text(RATIO_X, y, f"{bar.ratio:#.3g}", right),
                     f'<rect class="muster" x="{BAR_X}" y="{y - BAR_HEIGHT + 2}" width="{max(1, bar.ratio * unit):.1f}" height="{BAR_HEIGHT}"/>']
    elements.append(f'<line class="peer" x1="{parity:.1f}" x2="{parity:.1f}" y1="{HEADER_Y + 6}" y2="{height - MARGIN + 8}" stroke-width="2"/>')
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img">',
                      "<title>muster compared with other software</title>", f"<style>{STYLE}</style>",
                      f'<rect class="background" width="{width}" height="{height}" rx="6"/>', *elements, "</svg>", ""])
