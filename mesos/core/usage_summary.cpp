#include "mesos/core/usage_summary.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include "base/json/scan.hpp"
#include "mesos/core/snapshot_builder.hpp"

namespace muster::mesos {
namespace {

/// An agent or a framework.
struct SummaryEntry {
  std::string_view id;
  bool uses_resources = false;
  std::vector<std::string_view> framework_ids;  // of an agent
};

/// Mesos generates these IDs, and they need no escapes.
std::string_view read_summary_id(JsonScan& scan) {
  const std::string_view text = scan.skip();
  return text.size() >= 2 && text.front() == '"' ? text.substr(1, text.size() - 2) : "";
}

SummaryEntry read_summary_entry(JsonScan& scan) {
  SummaryEntry entry;
  scan.object([&](std::string_view key) {
    if (key == "id") entry.id = read_summary_id(scan);
    if (key == "used_resources") entry.uses_resources = any_resources(scan);
    if (key == "framework_ids") {
      scan.array([&] { entry.framework_ids.push_back(read_summary_id(scan)); });
    }
  });
  return entry;
}

}  // namespace

std::optional<UsageSummary> UsageSummary::parse(std::string_view json) {
  UsageSummary summary;
  JsonScan scan{json};
  const auto read_agent = [&] {
    const SummaryEntry agent = read_summary_entry(scan);
    if (!agent.uses_resources) return;
    summary.has_busy_agent_ = true;
    for (const auto id : agent.framework_ids) summary.on_busy_agents_.emplace(std::string{id});
  };
  const auto read_framework = [&] {
    const SummaryEntry framework = read_summary_entry(scan);
    summary.frameworks_[FrameworkId{std::string{framework.id}}] |= framework.uses_resources;
  };
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "slaves") scan.array(read_agent);
    if (key == "frameworks") scan.array(read_framework);
  });
  if (!is_object || !scan.ok()) return std::nullopt;
  return summary;
}

bool UsageSummary::shows_usage(const std::set<FrameworkId>& subscribed,
                               const std::set<FrameworkId>& served) const {
  if (subscribed.empty() && frameworks_.empty()) return has_busy_agent_;
  const bool has_busy_framework = std::ranges::any_of(frameworks_, [&](const auto& framework) {
    const auto& [id, uses_resources] = framework;
    return uses_resources && (subscribed.empty() || subscribed.contains(id) || served.contains(id));
  });
  if (has_busy_framework) return true;
  const auto is_busy = [](const auto& framework) { return framework.second; };
  if (!frameworks_.empty() && std::ranges::none_of(frameworks_, is_busy)) return false;
  // The agents are less exact, so they count only for a framework that the summary hides.
  const auto is_hidden_and_busy = [this](const FrameworkId& id) {
    return !frameworks_.contains(id) && on_busy_agents_.contains(id);
  };
  return std::ranges::any_of(subscribed, is_hidden_and_busy) ||
         std::ranges::any_of(served, is_hidden_and_busy);
}

}  // namespace muster::mesos
