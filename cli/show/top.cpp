#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <sys/ioctl.h>
#include <thread>
#include <unistd.h>

#include "api/reports.hpp"
#include "api/status.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "cli/ask.hpp"
#include "cli/show/connection_rate.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"
#include "cli/terminal.hpp"

namespace muster::cli {
namespace {

using Row = api::TopRow;

// One sample in place of the one before. Rows that were asked for may scroll.
std::string frame(const std::string& text, const TopOptions& options) {
  const winsize size = terminal_size();
  const std::size_t rows = options.rows > 0 ? text.size() : size.ws_row;
  return "\x1b[H\x1b[2J" + fit(text, rows, size.ws_col);
}

api::VipCountsList read_summaries(const boost::json::value& response) {
  auto summaries = api::from_json<api::VipCountsList>(response);
  if (std::ranges::any_of(summaries, &api::VipCounts::backends)) return summaries;
  // A daemon of 0.9.0 lists the backends instead of counting them.
  const auto vips = api::from_json<api::Vips>(response);
  for (auto&& [summary, vip] : std::views::zip(summaries, vips)) {
    summary.backends = vip.backend.size();
    for (const api::Backend& backend : vip.backend) {
      summary.active_backends += backend.weight > 0 ? 1U : 0U;
    }
  }
  return summaries;
}

class Top {
 public:
  std::vector<Row> sample(const api::VipCountsList& vips, double now, bool stepped) {
    std::map<std::string, ConnectionRate> seen;
    std::vector<Row> rows;
    for (const api::VipCounts& vip : vips) {
      Row row{label_of(vip.vip, vip.protocol),
              vip.address,
              {},
              vip.connections,
              vip.backends,
              vip.active_backends};
      // One VIP may have several addresses.
      const std::string key = row.vip + ' ' + row.address;
      auto known = rates_.extract(key);
      ConnectionRate& rate = known ? seen.insert(std::move(known)).position->second : seen[key];
      row.connections_per_second = rate.update(now, static_cast<double>(row.connections), stepped);
      rows.push_back(std::move(row));
    }
    rates_ = std::move(seen);
    std::ranges::stable_sort(rows, [](const Row& a, const Row& b) {
      return a.connections_per_second > b.connections_per_second;
    });
    return rows;
  }

 private:
  std::map<std::string, ConnectionRate> rates_;
};

std::string head(const api::Status& status, const std::vector<Row>& rows) {
  std::optional<double> rate;
  std::size_t backends = 0;
  std::set<std::string_view> vips;  // a dual-stack VIP has two rows
  for (const Row& row : rows) {
    vips.insert(row.vip);
    if (row.connections_per_second) rate = rate.value_or(0) + *row.connections_per_second;
    backends += row.backends;
  }
  const std::string age = span(status.observation.last_event_seconds);
  return printable("muster on " + join(status.node.addresses) +
                   (status.ready ? ", ready" : ", NOT READY: " + join(status.not_ready)) +
                   (age.empty() ? "" : ", last Mesos update " + age + " ago")) +
         '\n' +
         printable(std::to_string(vips.size()) + " VIPs, " + std::to_string(backends) +
                   " backends, " + std::to_string(status.cluster.tasks) + " tasks" +
                   (rate ? ", " + format_rate(*rate) + " connections/s from this node" : "")) +
         "\n\n";
}

std::string shown(const std::vector<Row>& rows) {
  std::vector<std::vector<std::string>> cells{{"CONN/S", "TOTAL", "BACKENDS", "VIP", "ADDRESS"}};
  for (const Row& row : rows) {
    std::string backends = std::to_string(row.backends);
    if (row.backends == 0)
      backends = "none";
    else if (row.taking < row.backends)
      backends = std::to_string(row.taking) + " of " + backends;
    cells.push_back({row.connections_per_second ? format_rate(*row.connections_per_second) : "-",
                     std::to_string(row.connections), backends, row.vip, row.address});
  }
  return table(cells);
}

}  // namespace

int top(const Target& target, const TopOptions& options) {
  const bool screen = isatty(STDOUT_FILENO) != 0 && !target.json;
  Top samples;
  for (unsigned i = 0; options.count == 0 || i < options.count; ++i) {
    if (i > 0) std::this_thread::sleep_for(std::chrono::seconds{options.interval_seconds});
    const auto response = ask_daemon(target, "/v1/status");
    if (!response) return complain(response.error().line);
    const auto status = api::from_json<api::Status>(*response);
    const auto listed = ask_daemon(target, kVipCountsPath);
    // While the node has no state, the first line says why.
    if (!listed && not_known_yet(target).empty()) return complain(listed.error().line);
    const auto vips = listed ? read_summaries(*listed) : api::VipCountsList{};
    const std::chrono::duration<double> now = Clock::now().time_since_epoch();
    auto rows = samples.sample(vips, now.count(), status.lb.driver == "ipvs");
    const std::string summary = head(status, rows);
    const std::size_t most = options.rows > 0 ? options.rows
                             : screen         ? terminal_size().ws_row
                                              : rows.size();
    rows.resize(std::min(rows.size(), most));
    if (target.json) {
      print_json(api::to_json(api::TopSample{status.ready, std::move(rows)}));
    } else {
      const std::string text = summary + shown(rows);
      print(screen ? frame(text, options) : (i > 0 ? "\n" : "") + text);
    }
    std::fflush(stdout);
  }
  return kGood;
}

}  // namespace muster::cli
