#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/migrate/compare.hpp"
#include "cli/migrate/json_settings.hpp"
#include "cli/show/backend_states.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::string_view kVipZone = ".l4lb.thisdcos.directory";
constexpr std::size_t kMostResolved = 64;  // names asked for: others follow by the same rule

/// `web.marathon:80/tcp` for `web.marathon.l4lb.thisdcos.directory:80`, as label_of() has ours.
/// dcos-net writes an IPv6 address without brackets.
std::string label_there(const json::value& vip) {
  const std::string whole = lower_case(text(vip, "vip"));
  const std::size_t colon = std::min(whole.rfind(':'), whole.size());
  std::string host = whole.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (host.ends_with(kVipZone)) host.resize(host.size() - kVipZone.size());
  if (const auto address = IpAddress::parse(host)) host = address->to_string();
  return host + whole.substr(colon) + '/' + lower_case(text(vip, "protocol"));
}

std::optional<IpAddress> address_in(const std::string& label) {
  return IpAddress::parse(label.substr(0, label.rfind(':')));
}

/// A VIP on each side.
struct Sides {
  bool there = false;
  bool here = false;
  std::set<Endpoint> backends;                       // there
  std::map<Endpoint, const json::value*> endpoints;  // of tasks that declare it here
  std::set<IpAddress> addresses;                     // here
};

class VipComparer {
 public:
  VipComparer(const json::value& theirs, const OurVips& ours) {
    for (const json::value& vip : items(theirs)) {
      Sides& sides = sides_[label_there(vip)];
      sides.there = true;
      for (const json::value& backend : list(vip, "backend")) {
        const auto address = IpAddress::parse(text(backend, "ip"));
        const auto port = Port::parse(text(backend, "port"));
        if (address && port) sides.backends.insert({*address, *port});
      }
    }
    for (const json::value& vip : items(ours.vips)) {
      Sides& sides = sides_[label_of(vip)];
      sides.here = true;
      if (const auto at = Endpoint::parse(text(vip, "address")))
        sides.addresses.insert(at->address);
    }
    for (const json::value& task : items(ours.tasks)) add(task);
  }

  Comparison run(const std::function<std::vector<IpAddress>(const std::string&)>& resolve) {
    for (const auto& [label, sides] : sides_) {
      if (sides.there && sides.here) {
        compare_backends(label, sides);
      } else if (sides.there) {
        only_there(label, sides);
      } else if (sides.here) {
        only_here(label, sides);
      }
    }
    const std::size_t both = alike_ + differing_;
    if (both == 0 && out_.look.size() > 1) {
      out_.look.insert(
          out_.look.begin(),
          "no VIPs in common: check that dcos-net and muster belong to the same cluster");
    }
    out_.alike.push_back(plural(std::to_string(alike_), "VIP") + " with the same backends");
    compare_addresses(resolve);
    return std::move(out_);
  }

 private:
  void add(const json::value& task) {
    for (const json::value& port : list(task, "ports")) {
      for (const json::value& vip : list(port, "vips")) {
        if (!vip.is_string()) continue;
        const std::string label{vip.get_string()};
        const auto vip_address = address_in(label);
        Sides& sides = sides_[label];
        for (const json::value& one : list(port, "endpoints")) {
          const auto at =
              one.is_string() ? Endpoint::parse(std::string_view{one.get_string()}) : std::nullopt;
          if (!at || (vip_address && vip_address->family() != at->address.family())) continue;
          sides.endpoints.emplace(*at, &task);
        }
      }
    }
  }

  void compare_backends(const std::string& label, const Sides& sides) {
    const std::size_t before = out_.look.size();
    for (const Endpoint& backend : sides.backends) {
      if (sides.endpoints.contains(backend)) continue;
      out_.look.push_back(label + ": " + to_string(backend) +
                          " is a backend in dcos-net, but muster has no task that declares it");
    }
    for (const auto& [endpoint, task] : sides.endpoints) {
      if (sides.backends.contains(endpoint) || !is_fit(*task)) continue;
      out_.look.push_back(label + ": " + to_string(endpoint) + " (" + text(*task, "id") +
                          ") is a backend in muster but not in dcos-net");
    }
    ++(out_.look.size() == before ? alike_ : differing_);
  }

  void only_there(const std::string& label, const Sides& sides) {
    if (sides.endpoints.empty()) {
      out_.look.push_back(label + " is a VIP in dcos-net, but muster has no task that declares it");
    } else if (address_in(label)) {
      out_.better.push_back(label +
                            " is rejected by muster: the address belongs to a host or a named VIP, "
                            "whose connections it would capture");
    } else {
      out_.look.push_back(label + " has no address in muster yet");
    }
  }

  void only_here(const std::string& label, const Sides& sides) {
    const bool usable = std::ranges::any_of(
        sides.endpoints, [](const auto& endpoint) { return is_fit(*endpoint.second); });
    if (usable) {
      out_.look.push_back(label + " is a VIP in muster but not in dcos-net");
    } else {
      out_.better.push_back(label +
                            " has no healthy backend: muster refuses connections immediately, "
                            "while with dcos-net they hang");
    }
  }

  // Clients may hold an address for longer than a node is switched.
  void compare_addresses(const std::function<std::vector<IpAddress>(const std::string&)>& resolve) {
    std::size_t same = 0;
    std::size_t asked = 0;
    for (const auto& one : sides_) {
      const std::string& label = one.first;
      const Sides& sides = one.second;
      if (!sides.there || !sides.here || address_in(label) || asked == kMostResolved) continue;
      const std::string name = label.substr(0, label.rfind(':')) + std::string{kVipZone};
      const std::vector<IpAddress> found = resolve(name + '.');
      if (found.empty()) break;  // nobody here knows such names: then none is worth its timeout
      ++asked;
      const bool known = std::ranges::all_of(
          found, [&](const IpAddress& address) { return sides.addresses.contains(address); });
      if (known) {
        ++same;
        continue;
      }
      out_.look.push_back(
          name + " resolves to " + found.front().to_string() + " in dcos-net and to " +
          sides.addresses.begin()->to_string() +
          " in muster: set lb.vip_range_v4 to the range that DC/OS was installed with");
    }
    if (asked > 0)
      out_.alike.push_back(plural(std::to_string(same), "named VIP") + " with the same address");
  }

  std::map<std::string, Sides> sides_;
  Comparison out_;
  std::size_t alike_ = 0;
  std::size_t differing_ = 0;
};

}  // namespace

Comparison compare_vips(const json::value& theirs, const OurVips& ours,
                        const std::function<std::vector<IpAddress>(const std::string&)>& resolve) {
  return VipComparer{theirs, ours}.run(resolve);
}

}  // namespace muster::cli
