#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <optional>
#include <sys/ioctl.h>
#include <thread>
#include <unistd.h>

#include <boost/json.hpp>

#include "base/time.hpp"
#include "cli/ask.hpp"
#include "cli/show/connection_rate.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

struct Row {
  std::string label;
  std::string address;
  std::size_t taking = 0;
  std::size_t backends = 0;
  std::optional<double> rate;
  double total = 0;
};

std::string short_number(double value) {
  char text[32];
  std::snprintf(text, sizeof text,
                value == 0 || value >= 10 ? "%.0f"
                : value < 1               ? "%.2f"
                                          : "%.1f",
                value);
  return text;
}

winsize terminal_size() {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0) {
    return {.ws_row = 24, .ws_col = 80, .ws_xpixel = 0, .ws_ypixel = 0};
  }
  return size;
}

// One sample in place of the one before. Rows that were asked for may scroll.
std::string frame(const std::string& text, const TopOptions& options) {
  const winsize size = terminal_size();
  const std::size_t rows = options.rows > 0 ? text.size() : size.ws_row;
  return "\x1b[H\x1b[2J" + fit(text, rows, size.ws_col);
}

class Top {
 public:
  std::vector<Row> sample(const json::value& vips, double now, bool stepped) {
    std::map<std::string, ConnectionRate> seen;
    std::vector<Row> rows;
    for (const json::value& vip : items(vips)) {
      Row row{.label = label_of(vip),
              .address = text(vip, "address"),
              .rate = {},
              .total = number(vip, "connections")};
      for (const json::value& backend : list(vip, "backend")) {
        row.taking += number(backend, "weight") > 0 ? 1U : 0U;
        ++row.backends;
      }
      // One VIP may have several addresses.
      const std::string key = row.label + ' ' + row.address;
      ConnectionRate rate = std::move(rates_[key]);
      row.rate = rate.update(now, row.total, stepped);
      seen.emplace(key, std::move(rate));
      rows.push_back(std::move(row));
    }
    rates_ = std::move(seen);
    std::ranges::stable_sort(rows, [](const Row& a, const Row& b) { return a.rate > b.rate; });
    return rows;
  }

 private:
  std::map<std::string, ConnectionRate> rates_;
};

std::string head(const json::value& status, const std::vector<Row>& rows) {
  std::optional<double> rate;
  std::size_t backends = 0;
  for (const Row& row : rows) {
    if (row.rate) rate = rate.value_or(0) + *row.rate;
    backends += row.backends;
  }
  const json::value none = json::object{};
  const json::value* cluster = at(status, "cluster");
  const json::value* observation = at(status, "observation");
  const json::value* node = at(status, "node");
  const auto part = [&](const json::value* found) -> const json::value& {
    return found == nullptr ? none : *found;
  };
  const std::string age = span(part(observation), "last_event_seconds");
  return printable(
             "muster on " + text(part(node), "addresses") +
             (is_true(status, "ready") ? ", ready" : ", NOT READY: " + text(status, "not_ready")) +
             (age.empty() ? "" : ", last Mesos update " + age + " ago")) +
         '\n' +
         printable(std::to_string(rows.size()) + " VIPs, " + std::to_string(backends) +
                   " backends, " + text(part(cluster), "tasks") + " tasks" +
                   (rate ? ", " + short_number(*rate) + " connections/s from this node" : "")) +
         "\n\n";
}

std::string shown(const std::vector<Row>& rows, std::size_t most) {
  std::vector<std::vector<std::string>> cells{{"CONN/S", "TOTAL", "BACKENDS", "VIP", "ADDRESS"}};
  for (const Row& row : rows) {
    if (cells.size() > most) break;
    std::string backends = std::to_string(row.backends);
    if (row.backends == 0)
      backends = "none";
    else if (row.taking < row.backends)
      backends = std::to_string(row.taking) + " of " + backends;
    cells.push_back({row.rate ? short_number(*row.rate) : "-",
                     std::to_string(static_cast<std::uint64_t>(row.total)), backends, row.label,
                     row.address});
  }
  return table(cells);
}

json::value as_json(const json::value& status, const std::vector<Row>& rows, std::size_t most) {
  json::array vips;
  for (const Row& row : rows) {
    if (vips.size() >= most) break;
    vips.push_back(json::object{
        {"vip", row.label},
        {"address", row.address},
        {"connections_per_second", row.rate ? json::value(*row.rate) : json::value(nullptr)},
        {"connections", static_cast<std::uint64_t>(row.total)},
        {"backends", row.backends},
        {"taking", row.taking}});
  }
  return json::object{{"ready", is_true(status, "ready")}, {"vips", std::move(vips)}};
}

}  // namespace

int top(const Target& target, const TopOptions& options) {
  const bool screen = isatty(STDOUT_FILENO) != 0 && !target.json;
  Top samples;
  for (unsigned i = 0; options.count == 0 || i < options.count; ++i) {
    if (i > 0) std::this_thread::sleep_for(std::chrono::seconds{options.interval_seconds});
    const auto status = ask_daemon(target, "/v1/status");
    auto vips = status ? ask_daemon(target, "/v1/vips") : status;
    if (!vips && !not_known_yet(target).empty())
      vips = json::value(json::array{});  // the first line says why
    if (!vips) return complain(vips.error().line);
    const std::chrono::duration<double> now = Clock::now().time_since_epoch();
    const json::value* lb = at(*status, "lb");
    const bool stepped = lb != nullptr && text(*lb, "driver") == "ipvs";
    const auto rows = samples.sample(*vips, now.count(), stepped);
    const std::size_t most = options.rows > 0 ? options.rows
                             : screen         ? terminal_size().ws_row
                                              : rows.size();
    if (target.json) {
      print_json(as_json(*status, rows, most));
    } else {
      const std::string text = head(*status, rows) + shown(rows, most);
      print(screen ? frame(text, options) : (i > 0 ? "\n" : "") + text);
    }
    std::fflush(stdout);
  }
  return kGood;
}

}  // namespace muster::cli
