#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/commands.hpp"
#include "edge/core/layout.hpp"

namespace muster::edge {

// Parsers for HAProxy's runtime API. Columns are located by name, so that other versions work too.
// Unrecognized lines are ignored.

/// Parses muster's backends from `show servers state`. A disabled slot with an address counts as
/// busy, because this output has no connection counts.
Backends read_servers(std::string_view response);

/// Parses `show map FILE`.
Map read_map(std::string_view response);

struct ProcessInfo {
  std::uint64_t pid = 0;
  std::string version;
  std::string description;  // see main_text()
  std::uint64_t uptime_seconds = 0;
  friend bool operator==(const ProcessInfo&, const ProcessInfo&) = default;
};
/// Parses `show info`. Returns nothing for any other text.
std::optional<ProcessInfo> read_info(std::string_view response);

/// One row of `show stat`.
struct Counts {
  std::string backend;
  std::string server;          // "BACKEND" for the total
  std::uint64_t sessions = 0;  // current, including queued
  std::uint64_t total = 0;
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;
  std::uint64_t connect_errors = 0;
  std::uint64_t retries = 0;
  std::map<std::string, std::uint64_t> responses;  // by status class; empty in TCP mode
  std::uint64_t response_milliseconds = 0;         // the mean of the last 1,024
  std::uint64_t per_second = 0;                    // new sessions in the last second
  friend bool operator==(const Counts&, const Counts&) = default;
};
std::vector<Counts> read_counts(std::string_view response);

/// The master process's reload counters, from `show proc`.
struct Reloads {
  std::uint64_t done = 0;
  std::uint64_t failed = 0;
  friend bool operator==(const Reloads&, const Reloads&) = default;
};
std::optional<Reloads> read_reloads(std::string_view response);

}  // namespace muster::edge
