#pragma once

#include <string>
#include <string_view>

namespace muster::metrics {

/// Converts the subset of Markdown that the runbook uses to an HTML fragment: headings, paragraphs,
/// flat lists, tables, code blocks, inline code, bold text and links.
///
/// Headings get the same ids as on GitHub. A line that consists of `<a id="name"></a>` becomes an
/// anchor; all other HTML is escaped. Only fragments and HTTP(S) URLs become links. The daemon does
/// not serve the rest of the manual, so a link to another page becomes its label and file name.
std::string render_markdown(std::string_view markdown);

}  // namespace muster::metrics
