#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/cluster.hpp"
#include "cli/commands.hpp"

namespace muster::cli {

/// `web.marathon:80/tcp` for a VIP as /v1/vips has it: what labels and /v1/tasks?vip= call it.
std::string label_of(const api::Vip& vip);

/// Those that `name` may mean: `web`, `web.marathon`, the whole domain name, the address, each with
/// or without port and `/tcp` or `/udp`, and its label `/shop/web`. An exact match hides looser
/// ones.
api::Vips find_vips(const api::Vips& vips, std::string_view name);

/// What to say when there is none: names that look alike.
std::string no_such_vip(const api::Vips& vips, std::string_view name);

/// A task that somebody asks for as if it were a VIP, and the VIPs that it declares.
struct MeantTask {
  std::string name;
  std::set<std::string> vips;
  friend bool operator==(const MeantTask&, const MeantTask&) = default;
};
/// Of /v1/tasks, by its name, by that with a domain behind it, or by its app: `/shop/web` is
/// web.shop.
std::optional<MeantTask> find_task(const api::Tasks& tasks, const api::Vips& vips,
                                   std::string_view name);

/// The same with what the daemon knows besides: that it has no state yet, or a task of that name.
std::string why_no_vip(const Target&, const api::Vips& vips, std::string_view name);

}  // namespace muster::cli
