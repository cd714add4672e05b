"""Renders the page /runbook during the build: render_runbook.py RUNBOOK.md PROBLEMS.md OUT.html"""

import pathlib
import re
import sys

from markdown_it import MarkdownIt
from mdit_py_plugins.anchors import anchors_plugin

# Both pages have this heading. From there on, the runbook only links to the tables of problems.md.
TABLES_HEADING = "\n## Problem kinds\n"
PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Runbook · muster</title>
<link rel="icon" href="page/icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="page/page.css">
<link rel="stylesheet" href="page/runbook.css">
<header class="top">
<p class="brand"><img src="page/icon.svg" alt="" width="26" height="26"> muster</p>
<nav><a href="./">Status page</a></nav>
</header>
<main>
{content}</main>
<footer><p>File names in parentheses refer to other pages of the manual. The package installs
them under <code>/usr/share/doc/muster/</code>.</p></footer>
</html>
"""


def render(runbook: str, problems: str) -> str:
    """Returns the runbook with the tables in place of its links to them. Headings get the same ids as on GitHub."""
    tables = problems[problems.index(TABLES_HEADING):].replace("](../runbook.md#", "](#").replace("](../", "](")
    renderer = MarkdownIt("commonmark").enable("table").use(anchors_plugin, max_level=6)
    html = renderer.render(runbook[:runbook.index(TABLES_HEADING)] + tables)
    # The daemon does not serve the rest of the manual, so a link to another page becomes its label and file name.
    html = re.sub(r'<a href="(?!#|https?://)([^"#]*)[^"]*">(.*?)</a>', r'\2 <span class="manual">(\1)</span>', html, flags=re.S)
    # runbook.css highlights the heading that directly follows the targeted anchor.
    html = re.sub(r'<p>((?:<a id="[^"]*"></a>\s*)+)</p>', r"\1", html)
    return PAGE.format(content=html.replace("<pre>", '<pre tabindex="0">'))  # lets keyboard users scroll long lines


if __name__ == "__main__":
    *sources, output = map(pathlib.Path, sys.argv[1:])
    output.write_text(render(*(source.read_text("utf-8") for source in sources)), "utf-8")
