#include "cli/show/marathon_line.hpp"

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {

std::string marathon_line(const boost::json::value& part) {
  if (!is_true(part, "wanted")) return {};
  std::string line;
  for (const auto& marathon : list(part, "marathons")) {
    const std::string name = text(marathon, "framework");
    const std::string asks = text(marathon, "asked_by");
    const std::string ill = text(marathon, "unhealthy_tasks");
    line += (line.empty() ? "" : "; ") + (name.empty() ? text(marathon, "framework_id") : name) +
            ": " + plural(text(marathon, "checked_tasks"), "task") + " checked" +
            (ill == "0" ? "" : ", " + ill + " unhealthy") + ", monitored by " + asks;
    const std::string polling_reason = text(marathon, "polling_reason");
    if (!polling_reason.empty()) line += ", which is polling (" + polling_reason + ')';
  }
  if (line.empty()) line = "no response from any Marathon yet";
  for (const auto& server : list(part, "servers")) {
    const std::string error = text(server, "last_error");
    if (!error.empty()) line += "; " + error;
  }
  return line;
}

}  // namespace muster::cli
