"""Draws the manual's charts as SVG: muster's cost relative to other software, and the latency with a slow task."""
import html
import math
from typing import NamedTuple

from results import format_ratio

MARGIN, LINE_HEIGHT, BAR_HEIGHT = 20, 24, 14
PEER_X, RATIO_X, BAR_X, BAR_WIDTH = 320, 550, 560, 300
HEADER_Y = 62
MAX_DRAWN_RATIO = 4  # a longer bar would make the others too short to compare
PLOT_LEFT, PLOT_TOP, PLOT_WIDTH, PLOT_HEIGHT = 80, 80, 770, 220
TICK_SECONDS, TICK_MILLISECONDS = 5, 100

# The chart has its own background, so it stays readable if the page's theme differs from the browser's.
STYLE = """
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.title { font-weight: 600 }
.background { fill: #ffffff } .muster { fill: #0969da } .peer { stroke: #8c959f }
.grid { stroke: #8c959f; opacity: 0.25 }
polyline { fill: none; stroke-width: 2.5; stroke-linejoin: round }
.line0 { stroke: #2f81f7 } .line1 { stroke: #db6d28; stroke-dasharray: 8 3 } .line2 { stroke: #8c959f; stroke-dasharray: 2 2 }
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


def document(title: str, width: int, height: int, elements: list[str]) -> str:
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img">',
                      f"<title>{title}</title>", f"<style>{STYLE}</style>",
                      f'<rect class="background" width="{width}" height="{height}" rx="6"/>', *elements, "</svg>", ""])


def draw(bars: list[Bar]) -> str:
    """Returns the SVG document. All bars share one linear scale, on which a line marks the peer's cost.

    A bar beyond the scale ends in an arrow.
    """
    unit = BAR_WIDTH / min(MAX_DRAWN_RATIO, max([1.1, *(bar.ratio for bar in bars)]))
    width, height = BAR_X + BAR_WIDTH + MARGIN, HEADER_Y + len(bars) * LINE_HEIGHT + MARGIN
    title, right, parity = ' class="title"', ' text-anchor="end"', BAR_X + unit
    elements = [text(MARGIN, MARGIN + 10, "muster's time divided by the peer's. Shorter is better."),
                text(MARGIN, HEADER_Y, "Work", title), text(PEER_X, HEADER_Y, "Peer", title), text(RATIO_X, HEADER_Y, "Ratio", title + right),
                text(parity, HEADER_Y, "Peer = 1", title + ' text-anchor="middle"')]
    for line, bar in enumerate(bars, start=1):
        y = HEADER_Y + line * LINE_HEIGHT
        elements += [text(MARGIN, y, bar.work), text(PEER_X, y, bar.peer), text(RATIO_X, y, format_ratio(bar.ratio), right),
                     f'<rect class="muster" x="{BAR_X}" y="{y - BAR_HEIGHT + 2}" width="{min(BAR_WIDTH, max(1, bar.ratio * unit)):.1f}" height="{BAR_HEIGHT}"/>']
        if bar.ratio > MAX_DRAWN_RATIO:
            elements.append(text(BAR_X + BAR_WIDTH + 3, y, "→"))
    elements.append(f'<line class="peer" x1="{parity:.1f}" x2="{parity:.1f}" y1="{HEADER_Y + 6}" y2="{height - MARGIN + 8}" stroke-width="2"/>')
    return document("muster compared with other software", width, height, elements)


def draw_latency(series: dict[str, list[tuple[float, float]]]) -> str:
    """Returns the SVG document. Each point is the time in seconds since the task became slow, and the latency in milliseconds."""
    times, latencies = zip(*(point for points in series.values() for point in points))
    start, end = math.floor(min(times)), math.ceil(max(times))
    ceiling = math.ceil(max(latencies) / TICK_MILLISECONDS) * TICK_MILLISECONDS

    def x(seconds: float) -> float:
        return round(PLOT_LEFT + PLOT_WIDTH * (seconds - start) / (end - start), 1)

    def y(milliseconds: float) -> float:
        return round(PLOT_TOP + PLOT_HEIGHT * (1 - milliseconds / ceiling), 1)

    elements = [text(MARGIN, MARGIN + 10, "Mean latency in each second. At 0 s, one of five tasks becomes six times slower.", ' class="title"'),
                f'<line class="peer" x1="{x(0)}" x2="{x(0)}" y1="{y(0)}" y2="{y(ceiling)}"/>']
    for tick in range(0, ceiling + 1, TICK_MILLISECONDS):
        elements += [f'<line class="grid" x1="{x(start)}" x2="{x(end)}" y1="{y(tick)}" y2="{y(tick)}"/>',
                     text(PLOT_LEFT - 8, y(tick) + 4, f"{tick} ms", ' text-anchor="end"')]
    elements += [text(x(tick), y(0) + 20, f"{tick} s", ' text-anchor="middle"') for tick in range(0, end + 1, TICK_SECONDS)]
    for index, (name, points) in enumerate(series.items()):
        legend_x, legend_y = PLOT_LEFT + 200 * index, PLOT_TOP - LINE_HEIGHT
        coordinates = " ".join(f"{x(seconds)},{y(latency)}" for seconds, latency in points)
        elements += [f'<polyline class="line{index}" points="{legend_x},{legend_y} {legend_x + 30},{legend_y}"/>', text(legend_x + 38, legend_y + 4, name),
                     f'<polyline class="line{index}" points="{coordinates}"><title>{html.escape(name)}</title></polyline>']
    return document("Latency with one slow task", PLOT_LEFT + PLOT_WIDTH + 30, PLOT_TOP + PLOT_HEIGHT + 2 * MARGIN, elements)
