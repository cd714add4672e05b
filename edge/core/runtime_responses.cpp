#include "edge/core/runtime_responses.hpp"

#include <algorithm>
#include <charconv>

#include "base/fields.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kMaxSlots = 10'000;  // per backend; bounds the memory for bad input
constexpr unsigned kForcedMaintenance =
    0x01;  // of srv_admin_state, as `set server … state` sets it
constexpr unsigned kForcedDrain = 0x08;

std::uint64_t number(std::string_view text) {
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

/// Gives access to a row's cells by column name.
class Rows {
 public:
  Rows(std::string_view heading, char separator) : separator_{separator} {
    while (heading.starts_with('#') || heading.starts_with(' ')) heading.remove_prefix(1);
    names_ = split_fields(heading, separator);
  }
  void set_line(std::string_view line) { cells_ = split_fields(line, separator_); }
  std::string_view operator[](std::string_view name) const {
    const auto at = static_cast<std::size_t>(std::ranges::find(names_, name) - names_.begin());
    return at < cells_.size() ? cells_[at] : std::string_view{};
  }

 private:
  char separator_;
  std::vector<std::string_view> names_;
  std::vector<std::string_view> cells_;
};

}  // namespace

Backends parse_server_state(std::string_view response) {
  Backends backends;
  std::optional<Rows> row;
  while (!response.empty()) {
    const std::string_view line = take_field(response, '\n');
    if (line.starts_with("# ")) row.emplace(line, ' ');
    if (!row || line.empty() || line.starts_with('#')) continue;
    row->set_line(line);
    const std::string name{(*row)["be_name"]};
    const std::string_view server = (*row)["srv_name"];
    const std::uint64_t position = server.starts_with('s') ? number(server.substr(1)) : 0;
    const bool managed = parse_pooled_name(name) || is_dedicated_backend(name);
    if (!managed || position == 0 || position > kMaxSlots) continue;
    Slots& slots = backends[name];
    slots.resize(std::max(slots.size(), static_cast<std::size_t>(position)));
    Slot& slot = slots[position - 1];
    const auto address = IpAddress::parse((*row)["srv_addr"]);
    const auto port = Port::from(number((*row)["srv_port"]));
    if (address && port && !address->is_unspecified()) slot.endpoint = Endpoint{*address, *port};
    slot.enabled = (number((*row)["srv_admin_state"]) & (kForcedMaintenance | kForcedDrain)) == 0;
    slot.busy = !slot.enabled && slot.endpoint.has_value();
  }
  return backends;
}

Map parse_map_response(std::string_view response) {
  Map map;
  while (!response.empty()) {
    const std::string_view line = take_field(response, '\n');
    if (!line.starts_with("0x")) continue;
    const auto parts = split_fields(line, ' ');
    if (parts.size() == 3) map.emplace(parts[1], parts[2]);
  }
  return map;
}

std::optional<ProcessInfo> parse_process_info(std::string_view response) {
  ProcessInfo info;
  while (!response.empty()) {
    const std::string_view line = take_field(response, '\n');
    if (line.starts_with("INVOCATION_ID=") && consists_of(line, "_="))
      info.invocation = line.substr(line.find('=') + 1);
    const std::size_t colon = line.find(": ");
    if (colon == std::string_view::npos) continue;
    const std::string_view name = line.substr(0, colon);
    const std::string_view value = line.substr(colon + 2);
    if (name == "Pid") info.pid = number(value);
    if (name == "Version") info.version = value;
    if (name == "description") info.description = value;
    if (name == "CurrConns") info.connections = number(value);
    if (name == "Maxconn") info.max_connections = number(value);
    if (name == "Uptime_sec") info.uptime_seconds = number(value);
  }
  return info.pid == 0 || info.version.empty() ? std::nullopt : std::optional{info};
}

std::vector<StatsRow> parse_stats(std::string_view response) {
  std::vector<StatsRow> all;
  std::optional<Rows> row;
  while (!response.empty()) {
    const std::string_view line = take_field(response, '\n');
    if (line.starts_with("# ")) row.emplace(line, ',');
    if (!row || line.empty() || line.starts_with('#')) continue;
    row->set_line(line);
    const Rows& cells = *row;
    StatsRow counts{.backend = std::string{cells["pxname"]},
                    .server = std::string{cells["svname"]},
                    .sessions = number(cells["scur"]) + number(cells["qcur"]),
                    .total = number(cells["stot"]),
                    .bytes_in = number(cells["bin"]),
                    .bytes_out = number(cells["bout"]),
                    .connect_errors = number(cells["econ"]),
                    .retries = number(cells["wretr"]),
                    .responses = {},
                    .response_milliseconds = number(cells["rtime"]),
                    .redispatches = number(cells["wredis"]),
                    .address = Endpoint::parse(cells["addr"])};
    for (const char* name : {"1xx", "2xx", "3xx", "4xx", "5xx"}) {
      const std::string_view cell = cells[std::string{"hrsp_"} + name];
      if (!cell.empty()) counts.responses.emplace(name, number(cell));
    }
    counts.other_responses = number(cells["hrsp_other"]);
    counts.denied_responses = number(cells["dresp"]);
    counts.client_aborts = number(cells["cli_abrt"]);
    all.push_back(std::move(counts));
  }
  return all;
}

// "15113  master  1 [failed: 0]  0d00h00m15s  2.6.12"
std::optional<ReloadCounts> parse_reload_counts(std::string_view response) {
  constexpr std::string_view kFailed = "[failed: ";
  while (!response.empty()) {
    const std::string_view line = take_field(response, '\n');
    const std::size_t master = line.find("master");
    if (master == std::string_view::npos || line.starts_with('#')) continue;
    const std::size_t count = line.find_first_of("0123456789", master);
    if (count == std::string_view::npos) return std::nullopt;
    const std::size_t failed = line.find(kFailed);
    return ReloadCounts{
        number(line.substr(count)),
        failed == std::string_view::npos ? 0 : number(line.substr(failed + kFailed.size()))};
  }
  return std::nullopt;
}

std::vector<std::string> parse_process_ids(std::string_view response) {
  std::vector<std::string> ids;
  while (!response.empty()) {
    std::string_view line = take_field(response, '\n');
    const std::string_view id = take_field(line, ' ');
    if (number(id) != 0) ids.emplace_back(id);
  }
  return ids;
}

}  // namespace muster::edge
