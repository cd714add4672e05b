#include <algorithm>
#include <spdlog/fmt/fmt.h>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/show/return_mode.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

/// Adds the columns SHARE and OPEN behind CONNECTIONS, if the VIP's backends can differ in them.
void add_load_columns(const api::VipReport& vip, Rows& rows) {
  constexpr std::ptrdiff_t kPosition = 3;
  const auto add_column = [&](const char* title, const auto& text_of) {
    for (std::size_t i = 0; i < rows.size(); ++i) {
      rows[i].insert(rows[i].begin() + kPosition, i == 0 ? title : text_of(vip.backends[i - 1]));
    }
  };
  const auto open_text = [](const api::BackendState& row) {
    return row.open_connections.has_value() ? std::to_string(*row.open_connections) : "-";
  };
  const bool has_open = std::ranges::any_of(
      vip.backends, [](const auto& row) { return row.open_connections.has_value(); });
  if (has_open) add_column("OPEN", open_text);
  if (has_open || vip.canary_percent.has_value()) {
    add_column("SHARE", [](const auto& row) { return fmt::format("{:.1f}%", 100 * row.share); });
  }
}

std::string show_vip_policy(const api::VipReport& vip) {
  std::string text = "  policy: " + printable(vip.policy);
  if (vip.policy_note.has_value()) text += " (" + printable(*vip.policy_note) + ')';
  if (vip.canary_percent.has_value()) text += fmt::format("\n  canary: {}%", *vip.canary_percent);
  if (vip.direct_return.has_value()) {
    text += "\n  outside clients: " + printable(describe_return_mode(*vip.direct_return));
  }
  return text + '\n';
}

std::string show_vip_report(const api::VipReport& vip) {
  Rows rows{{"  BACKEND", "STATE", "CONNECTIONS", "REASON", "TASK"}};
  for (const api::BackendState& row : vip.backends) {
    const bool known = !row.endpoint.empty();
    rows.push_back({"  " + (known ? row.endpoint : "-"), describe_backend_state(row),
                    known ? std::to_string(row.connections) : "", row.why,
                    row.source.has_value() ? *row.source : row.task});
  }
  add_load_columns(vip, rows);
  const std::string summary = vip.status.is_ok()
                                  ? "  " + describe_usable(vip.usable, vip.total, "backend") + '\n'
                                  : show_diagnosis(vip.status, "  ");
  return printable(vip.label) + "  " + vip.address + '\n' + show_vip_policy(vip) +
         (vip.planned ? "  " + std::string{kDryRunNotice} : "") + summary + '\n' + table(rows);
}

}  // namespace

int vip(const Target& target, const std::string& name) {
  const auto response = ask_for_matching_vips(target, name);
  if (!response) return complain(target, response.error());
  const auto vips = api::from_json<api::Vips>(*response);
  const auto found = find_vips(vips, name);
  if (found.empty()) return complain(why_no_vip(target, name));
  const auto all = fetch_reports(target, found);
  if (!all) return complain(target, all.error());
  if (target.json) {
    print_json(api::to_json(*all));
  } else {
    print(join(*all, "\n", show_vip_report));
  }
  const auto has_failed = [](const api::VipReport& one) { return one.status.has_failed(); };
  return std::ranges::any_of(*all, has_failed) ? kTrouble : kGood;
}

}  // namespace muster::cli
