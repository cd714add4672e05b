"""Checks the HTML that the build embeds as /runbook."""

import pathlib
import re
import runpy

SOURCE = pathlib.Path(__file__).resolve().parents[3]
render = runpy.run_path(str(SOURCE / "metrics/page/render_runbook.py"))["render"]
TABLES = "\n## Problem kinds\n"


def test_released_anchors_and_all_links_resolve():
    html = render((SOURCE / "docs/runbook.md").read_text(), (SOURCE / "docs/reference/problems.md").read_text())
    content = html[html.index("<main>"):]
    released = re.findall(r"^[a-z].*", (SOURCE / "tests/page/runbook_anchors.txt").read_text(), re.M)
    links = re.findall(r'href="(?!https?://)([^"]*)"', content)
    targets = {f"#{name}" for name in re.findall(r' id="([^"]*)"', content)}
    assert released and links
    assert {*links, *(f"#{name}" for name in released)} - targets == set()


def test_link_to_another_page_becomes_its_file_name():
    html = render("[VIP\nlabels](vips.md#labels), [site](https://example.org/)" + TABLES, TABLES + "[`a`](../runbook.md#b)")
    assert 'VIP\nlabels <span class="manual">(vips.md)</span>, <a href="https://example.org/">site</a>' in html
    assert '<a href="#b"><code>a</code></a>' in html


def test_former_anchor_directly_precedes_its_heading():
    html = render('<a id="former"></a>\n## Output of `muster status`, no_state\n' + TABLES, TABLES)
    assert '<main>\n<a id="former"></a>\n<h2 id="output-of-muster-status-no_state">' in html
