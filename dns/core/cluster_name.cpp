#include "dns/core/cluster_name.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace muster::dns {
namespace {

std::string_view without_dot(std::string_view name) {
  if (name.ends_with('.')) name.remove_suffix(1);
  return name;
}

bool is_below(std::string_view host, std::string_view zone) {
  if (zone.empty() || host.size() < zone.size()) return false;
  const std::string_view end = host.substr(host.size() - zone.size());
  const bool at_label_boundary =
      host.size() == zone.size() || host[host.size() - zone.size() - 1] == '.';
  return at_label_boundary && equals_ignoring_case(end, zone);
}

}  // namespace

bool is_cluster_name(std::string_view host, std::string_view domain) {
  const std::string_view name = without_dot(host);
  if (is_below(name, "thisnode.thisdcos.directory")) return false;  // always resolves locally
  return std::ranges::any_of(
      std::initializer_list<std::string_view>{without_dot(domain), "zk", "thisdcos.directory",
                                              "thisdcos.global"},
      [&](std::string_view zone) { return is_below(name, zone); });
}

}  // namespace muster::dns
