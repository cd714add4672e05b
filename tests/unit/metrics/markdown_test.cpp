#include "metrics/markdown.hpp"

#include <string>

#include <doctest/doctest.h>

using muster::metrics::render_markdown;

TEST_SUITE_BEGIN("metrics/markdown");

TEST_CASE("markdown: headings get GitHub's ids, and explicit anchors are kept") {
  CHECK(render_markdown("<a id=\"old-name\"></a>\n## Output of `muster status`, no_state\n") ==
        "<a id=\"old-name\"></a>\n"
        "<h2 id=\"output-of-muster-status-no_state\">Output of <code>muster status</code>, "
        "no_state</h2>\n");
  CHECK(render_markdown("#hash") == "<p>#hash</p>\n");
}

TEST_CASE("markdown: paragraphs and list items continue over line breaks") {
  CHECK(render_markdown("one **two\nthree**\n\nfour\n- a\n  b\n- c\n\n2. d\n3. e") ==
        "<p>one <strong>two three</strong></p>\n<p>four</p>\n"
        "<ul><li>a b</li><li>c</li></ul>\n<ol start=\"2\"><li>d</li><li>e</li></ol>\n");
}

TEST_CASE("markdown: code is not interpreted") {
  CHECK(render_markdown("```sh\n# a **b**\n\n  c <d\n```\n") ==
        "<pre tabindex=\"0\"><code># a **b**\n\n  c &lt;d\n</code></pre>\n");
  CHECK(render_markdown("    - a\n") == "<pre tabindex=\"0\"><code>- a\n</code></pre>\n");
  CHECK(render_markdown("`[a](#b) **c**`") == "<p><code>[a](#b) **c**</code></p>\n");
}

TEST_CASE("markdown: tables have a header row, and cells may contain escaped bars") {
  CHECK(render_markdown("| A | B |\n|---|---|\n| `x \\| y` | |\n") ==
        "<table><thead><tr><th>A</th><th>B</th></tr></thead>"
        "<tbody><tr><td><code>x | y</code></td><td></td></tr></tbody></table>\n");
}

TEST_CASE("markdown: only fragments and HTTP URLs become links") {
  CHECK(render_markdown("[x] [`[edge]`](#a)") ==
        "<p>[x] <a href=\"#a\"><code>[edge]</code></a></p>\n");
  CHECK(render_markdown("[a](https://example.org/?b&c)") ==
        "<p><a href=\"https://example.org/?b&amp;c\">a</a></p>\n");
  CHECK(render_markdown("[VIPs](vips.md#labels)") ==
        "<p>VIPs <span class=\"manual\">(vips.md)</span></p>\n");
  CHECK(render_markdown("[a](javascript:b)").find("href") == std::string::npos);
}

TEST_CASE("markdown: HTML in the source is escaped") {
  CHECK(render_markdown("<b>&") == "<p>&lt;b&gt;&amp;</p>\n");
  CHECK(render_markdown("<a id=\"a\" class=\"b\"></a>").starts_with("<p>&lt;a id=&quot;"));
  CHECK(render_markdown("[a](#\"b)") == "<p><a href=\"#&quot;b\">a</a></p>\n");
}

TEST_CASE("markdown: unclosed markup stays text, and truncated input is accepted") {
  CHECK(render_markdown("`a **b [c](d") == "<p>`a **b [c](d</p>\n");
  const std::string source = "# a\n<a id=\"b\"></a>\n| c |\n|-|\n\n1. [d](#e)\n  ```\n\n f\n  ```";
  for (std::size_t size = 1; size <= source.size(); ++size) {
    CHECK(render_markdown(source.substr(0, size)).starts_with("<"));
  }
}

TEST_SUITE_END();
