#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/layout.hpp"
#include "edge/core/runtime_commands.hpp"

namespace muster::edge {

// Parsers for HAProxy's runtime API. Columns are located by name, so that other versions work too.
// Unrecognized lines are ignored.

/// Parses muster's backends from `show servers state`. A disabled slot with an address counts as
/// busy, because this output has no connection counts.
Backends parse_server_state(std::string_view response);

/// Parses `show map FILE`.
Map parse_map_response(std::string_view response);

struct ProcessInfo {
  std::uint64_t pid = 0;
  std::string version;
  std::string description;  // see main_config_text()
  std::uint64_t uptime_seconds = 0;
  std::uint64_t connections = 0;
  std::uint64_t max_connections = 0;
  std::string invocation = {};  // from `show env INVOCATION_ID`, if that follows
  friend bool operator==(const ProcessInfo&, const ProcessInfo&) = default;
};
/// Parses `show info`. Returns nothing for any other text.
std::optional<ProcessInfo> parse_process_info(std::string_view response);

/// One row of `show stat`.
struct StatsRow {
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
  std::uint64_t redispatches = 0;                  // retries on another server
  std::optional<Endpoint> address = {};            // of a server
  std::uint64_t other_responses = 0;  // without a status, or with one outside the classes
  std::uint64_t denied_responses = 0;
  std::uint64_t client_aborts = 0;
  friend bool operator==(const StatsRow&, const StatsRow&) = default;
};
std::vector<StatsRow> parse_stats(std::string_view response);

/// The master process's reload counters, from `show proc`.
struct ReloadCounts {
  std::uint64_t done = 0;
  std::uint64_t failed = 0;
  friend bool operator==(const ReloadCounts&, const ReloadCounts&) = default;
};
std::optional<ReloadCounts> parse_reload_counts(std::string_view response);
/// Returns the IDs of the master and of all workers, including old ones, from `show proc`.
std::vector<std::string> parse_process_ids(std::string_view response);

}  // namespace muster::edge
