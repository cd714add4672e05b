#pragma once

// Requests and words the daemon's diagnoses. The commands derive no verdicts of their own.

#include <string>
#include <string_view>
#include <vector>

#include "api/app.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

/// With `probe`, the daemon first tests the backends' ports.
Result<api::App, AskError> fetch_app(const Target& target, const std::string& app,
                                     bool probe = false);
/// Returns one report for each address of the VIP with this label.
Result<api::VipReports, AskError> fetch_vip(const Target& target, const std::string& label,
                                            bool probe = false);

/// Returns "host down" for the reason code `host_down`.
std::string reason_words(std::string_view reason);
/// Returns the cause, followed by the reason code in brackets.
std::string describe_cause(const api::Diagnosis& diagnosis);
/// Returns the lines that explain a diagnosis and its next step, or nothing if its state is "ok".
std::string show_diagnosis(const api::Diagnosis& diagnosis, const std::string& indent = {});

/// Returns the display text for the state of a backend.
template <class Backend>
std::string describe_backend_state(const Backend& backend) {
  return backend.last_resort ? "last resort" : backend.state;
}

/// Returns "2 of 3 backends are usable".
std::string describe_usable(std::uint64_t usable, std::uint64_t total, const char* noun);

/// Returns "60 connections refused, from /shop", or an empty string if no client fails.
std::string describe_failed_clients(const api::AppHealth& health, std::size_t max_callers);

/// Replaces names from /v1/calls and /v1/policy (`db.blue`) with app IDs (`/blue/db`). It keeps
/// the names that are unknown or ambiguous.
void replace_with_app_ids(const Target& target, const std::vector<std::string*>& names);

inline constexpr std::string_view kDryRunNotice =
    "planned only: load balancing is disabled on this node (lb.enabled = false)\n";

}  // namespace muster::cli
