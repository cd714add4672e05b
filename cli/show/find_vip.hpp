#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/app.hpp"
#include "api/cluster.hpp"
#include "cli/ask.hpp"

namespace muster::cli {

/// `web.marathon:80/tcp` for a VIP as /v1/vips has it: what labels and /v1/tasks?vip= call it.
std::string label_of(const std::string& vip, const std::string& protocol);
inline std::string label_of(const api::Vip& vip) {
  return label_of(vip.vip, vip.protocol);
}

/// Lists all VIPs without their backends. The response also parses as api::Vips.
inline constexpr const char* kVipCountsPath = "/v1/vips?summary=true";

/// Those that `name` may mean: `web`, `web.marathon`, the whole domain name, the address, each with
/// or without port and `/tcp` or `/udp`, and its label `/shop/web`. An exact match hides looser
/// ones.
api::Vips find_vips(const api::Vips& vips, std::string_view name);

/// Requests only the VIPs that match `name`.
Result<boost::json::value, AskError> ask_for_matching_vips(const Target& target,
                                                           std::string_view name);

/// What to say when there is none: names that look alike.
std::string no_such_vip(const api::Vips& vips, std::string_view name);

/// Returns the daemon's reports on these VIPs. With `probe`, it first tests their backends.
Result<api::VipReports, AskError> fetch_reports(const Target& target, const api::Vips& vips,
                                                bool probe = false);

/// Returns the app names that a user may mean by a name that matches no VIP, the likeliest first:
/// `/shop/web`, or `web` for `web.marathon.mesos`.
std::vector<std::string> candidate_apps(const api::Vips& vips, std::string_view name);

/// Explains why no VIP has this name. The node may have no state yet, or the name is an app's.
std::string why_no_vip(const Target& target, std::string_view name);

}  // namespace muster::cli
