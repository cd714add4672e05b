#include "metrics/page/runbook.hpp"

#include <algorithm>
#include <string>
#include <string_view>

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

std::string html_of(std::string_view runbook) {
  return kRunbookHeader + render_markdown(runbook) + kRunbookFooter;
}

}  // namespace

HttpResponse runbook_response() {
  const auto& files = embedded_files();
  const auto runbook = std::ranges::find(files, "runbook.md", &EmbeddedFile::name);
  return {200,
          "text/html; charset=utf-8",
          html_of(runbook == files.end() ? std::string_view{} : runbook->content),
          {{"Content-Security-Policy", kRunbookPolicy},
           {"X-Content-Type-Options", "nosniff"},
           {"Referrer-Policy", "no-referrer"},
           {"Cache-Control", "no-cache"}}};
}

}  // namespace muster::metrics
