#include "cli/show/problems.hpp"

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {

std::string show_problems(const boost::json::value& status) {
  std::string out;
  for (const boost::json::value& one : list(status, "problems")) {
    out += text(one, "level") == "bad" ? "✗ " : "! ";
    out += printable(text(one, "text")) + " (for " + span(one, "since_seconds") + ")\n";
  }
  return out;
}

}  // namespace muster::cli
