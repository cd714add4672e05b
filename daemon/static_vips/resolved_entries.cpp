#include "daemon/static_vips/resolved_entries.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/canary_label.hpp"
#include "base/prefix.hpp"
#include "base/text.hpp"
#include "dns/io/backend_lookup.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxNamedAddresses = 3;  // in one problem

const char* family_name(Family family) {
  return family == Family::v4 ? "IPv4" : "IPv6";
}

bool has_family(const std::vector<Endpoint>& endpoints, Family family) {
  return std::ranges::contains(endpoints, family,
                               [](const Endpoint& one) { return one.address.family(); });
}

bool has_family(const ExternalVip& entry, Family family) {
  return has_family(entry.backends, family) ||
         std::ranges::any_of(entry.sources, [family](const BackendSource& source) {
           return has_family(source.endpoints, family);
         });
}

void keep_families(const std::set<Family>& families, std::vector<Endpoint>& endpoints) {
  std::erase_if(endpoints,
                [&](const Endpoint& one) { return !families.contains(one.address.family()); });
}

/// Returns true if the entry has only a static VIP's basic keys, and no SRV name. Its names are
/// the operator's own servers, which may be link-local.
bool is_plain_entry(const ExternalVip& entry) {
  return !entry.labels && std::ranges::all_of(entry.sources, [](const BackendSource& source) {
    return source.port.has_value();
  });
}

class EntryResolver {
 public:
  EntryResolver(const config::Config& config, const HostCache& sources,
                std::vector<std::string>& problems)
      : sources_{sources},
        problems_{problems},
        vip_ranges_{*Prefix::parse(config.lb.vip_range_v4),
                    *Prefix::parse(config.lb.vip_range_v6)} {
    for (const ContainerNetwork& network : config.networks.all) {
      overlay_ranges_.push_back(network.subnet);
      if (network.subnet6) overlay_ranges_.push_back(*network.subnet6);
    }
  }

  /// Fills in the endpoints of the sources. Returns false if a first lookup is still running.
  bool resolve(ExternalVip& entry) {
    const bool is_plain = is_plain_entry(entry);
    bool is_complete = true;
    for (BackendSource& source : entry.sources) {
      is_complete = resolve_source(entry.vip, is_plain, source) && is_complete;
    }
    return is_complete;
  }

  /// Each family of a VIP is split separately. A family that only the entry had would receive all
  /// of its clients, whatever the entry's share.
  void match_families(ExternalVip& entry, const VipFamilies& vip) {
    const auto is_offered = [&entry](Family family) { return has_family(entry, family); };
    if (!is_offered(Family::v4) && !is_offered(Family::v6)) return;
    const bool has_match = std::ranges::any_of(vip.families, is_offered);
    if (!has_match && !vip.has_tasks) return prefer_ipv4(entry);
    const bool has_share = entry.labels->at(canary_key(entry.vip)) != "0";
    for (const Family family : vip.families) {
      if (!vip.has_tasks || is_offered(family) || (has_match && !has_share)) continue;
      report(
          "The [[vip]] entry of " + to_string(entry.vip) + " has no " + family_name(family) +
          " backend, so the VIP's " + family_name(family) +
          " clients reach only Mesos tasks; give the entry and the app the same address families");
    }
    keep_families(vip.families, entry.backends);
    for (BackendSource& source : entry.sources) keep_families(vip.families, source.endpoints);
  }

  /// Many names have IPv6 addresses that an IPv4-only cluster cannot reach.
  static void prefer_ipv4(ExternalVip& entry) {
    for (BackendSource& source : entry.sources) {
      if (has_family(source.endpoints, Family::v4)) keep_families({Family::v4}, source.endpoints);
    }
  }

 private:
  /// Returns what kind of address must not be a backend, or null.
  const char* objection_to(const IpAddress& address, const VipLabel& vip, bool is_plain) const {
    static const Prefix mapped_ipv4 = *Prefix::parse("::ffff:0:0/96");
    const auto contains = [&address](const Prefix& range) { return range.contains(address); };
    if (!address.is_unicast() || address.is_loopback() || mapped_ipv4.contains(address) ||
        std::ranges::any_of(vip_ranges_, contains)) {
      return "a loopback, non-unicast or VIP address";
    }
    // Link-local addresses include the metadata services of clouds.
    if (!is_plain && address.is_link_local()) return "a link-local address";
    // Another cluster probably has the same subnets, so this would be an unrelated container.
    if (std::ranges::any_of(overlay_ranges_, contains) && entry_origin(vip) == Origin::joined_vip) {
      return "an address in this cluster's overlay network";
    }
    return nullptr;
  }

  bool resolve_source(const VipLabel& vip, bool is_plain, BackendSource& source) {
    const HostCache::Entry& found = sources_.at(source.name);
    source.has_no_records = found.has_no_records;
    std::map<std::string_view, std::vector<std::string>> ignored;  // by objection
    for (const auto& [address, port] : found.addresses) {
      if (const char* const objection = objection_to(address, vip, is_plain)) {
        ignored[objection].push_back(address.to_string());
      } else {
        source.endpoints.push_back({address, port ? *port : *source.port});
      }
    }
    if (!found.attempted) return !source.endpoints.empty();
    const std::string subject = "The backend " + source.name + " of " + to_string(vip);
    if (!found.error.empty()) {
      report(subject + " cannot be resolved (" + found.error + "), so " + effect_of_error(source) +
             "; check the name, the service's instances and this node's name servers");
    } else if (!ignored.empty() && (!is_plain || source.endpoints.empty())) {
      const auto describe = [](const auto& group) {
        return some_of(group.second, kMaxNamedAddresses) + " (" + std::string{group.first} + ')';
      };
      report(subject + " resolves to addresses that are ignored: " + join(ignored, ", ", describe) +
             "; use a name with the servers' real, routable addresses");
    }
    if (found.omitted > 0) {
      report(subject + " has more than " + std::to_string(dns::kMaxSourceRecords) +
             " records, and the others are ignored; divide the service among several names");
    }
    return true;
  }

  static const char* effect_of_error(const BackendSource& source) {
    if (source.endpoints.empty()) return "it receives no connections";
    return source.has_no_records ? "its last addresses serve only as last resorts"
                                 : "its last addresses stay in use";
  }

  void report(std::string problem) {
    if (problems_.size() < kMaxVipProblems) problems_.push_back(std::move(problem));
  }

  const HostCache& sources_;
  std::vector<std::string>& problems_;
  std::vector<Prefix> vip_ranges_;
  std::vector<Prefix> overlay_ranges_;
};

bool is_same_vip(const VipLabel& a, const VipLabel& b) {
  return a.host == b.host && a.port == b.port && a.protocol == b.protocol;
}

}  // namespace

ResolvedEntries resolve_entries(const config::Config& config, const HostCache& sources,
                                const std::function<VipFamilies(const VipLabel&)>& families_of,
                                const std::vector<ExternalVip>& previous) {
  ResolvedEntries resolved{config.vips, {}};
  EntryResolver resolver{config, sources, resolved.problems};
  for (ExternalVip& entry : resolved.entries) {
    if (!resolver.resolve(entry)) {
      const auto earlier = std::ranges::find_if(
          previous, [&entry](const ExternalVip& one) { return is_same_vip(one.vip, entry.vip); });
      if (earlier != previous.end()) entry = *earlier;
    }
    if (entry_origin(entry.vip) == Origin::joined_vip) {
      resolver.match_families(entry, families_of(entry.vip));
    } else {
      EntryResolver::prefer_ipv4(entry);
    }
  }
  return resolved;
}

}  // namespace muster::daemon
