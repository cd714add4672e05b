#include "metrics/page/runbook.hpp"

#include <algorithm>
#include <string>
#include <string_view>

#include <boost/algorithm/string/replace.hpp>

#include "metrics/markdown.hpp"
#include "metrics/page/page.hpp"

namespace muster::metrics {
namespace {

constexpr const char* kRunbookPolicy =
    "default-src 'none'; style-src 'self'; img-src 'self'; base-uri 'none'; "
    "frame-ancestors 'none'";

constexpr const char* kRunbookHeader = R"(<!doctype html>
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
)";

constexpr const char* kRunbookFooter = R"(</main>
<footer><p>File names in parentheses refer to other pages of the manual. The package installs
them under <code>/usr/share/doc/muster/</code>.</p></footer>
</html>
)";

/// Both pages have this heading. From there on, runbook.md only links to the tables of problems.md.
constexpr std::string_view kTablesHeading = "\n## Problem kinds\n";

std::string_view embedded_page(std::string_view name) {
  const auto& files = embedded_files();
  const auto file = std::ranges::find(files, name, &EmbeddedFile::name);
  return file == files.end() ? std::string_view{} : file->content;
}

/// Returns the runbook with the tables in place of its links to them, so that it is complete
/// without the other pages of the manual.
std::string runbook_with_tables() {
  const std::string_view runbook = embedded_page("runbook.md");
  const std::string_view problems = embedded_page("problems.md");
  std::string tables{problems.substr(std::min(problems.find(kTablesHeading), problems.size()))};
  boost::algorithm::replace_all(tables, "](../runbook.md#", "](#");
  boost::algorithm::replace_all(tables, "](../", "](");
  return std::string{runbook.substr(0, runbook.find(kTablesHeading))} + tables;
}

}  // namespace

HttpResponse runbook_response() {
  return {200,
          "text/html; charset=utf-8",
          kRunbookHeader + render_markdown(runbook_with_tables()) + kRunbookFooter,
          {{"Content-Security-Policy", kRunbookPolicy},
           {"X-Content-Type-Options", "nosniff"},
           {"Referrer-Policy", "no-referrer"},
           {"Cache-Control", "no-cache"}}};
}

}  // namespace muster::metrics
