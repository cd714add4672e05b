#include <algorithm>
#include <stdexcept>
#include <string_view>

#include "dns/core/catalog.hpp"
#include "dns/core/wire_name.hpp"

namespace muster::dns {
namespace {

std::string wire_of(std::string_view text) {
  const auto name = Name::parse(text);
  if (!name || name->wire().size() < 2) {
    throw std::invalid_argument{"\"" + std::string{text} + "\" is not a domain name"};
  }
  return std::string{name->wire()};
}

// Of the domain, which every name of the cluster is below.
std::string wire_of_domain(std::string_view text) {
  std::string out = wire_of(text);
  if (join({"root", "ns1"}, out).empty()) {
    throw std::invalid_argument{"\"" + std::string{text} + "\" is too long to have subdomains"};
  }
  return out;
}

std::string soa_record(const std::string& mname, const std::string& rname, std::uint32_t ttl,
                       const SoaTimes& times) {
  const auto put32 = [](std::string& to, std::uint32_t value) {
    for (unsigned shift = 32; shift > 0;) {
      shift -= 8;
      to += static_cast<char>(value >> shift & 0xFF);
    }
  };
  std::string data = mname + rname;
  // The serial is filled in when it is sent.
  for (const std::uint32_t value : {0U, times.refresh, times.retry, times.expire, times.minimum}) {
    put32(data, value);
  }
  std::string out{'\0', static_cast<char>(type::kSoa), '\0', static_cast<char>(kClassIn)};
  put32(out, ttl);
  out += static_cast<char>(data.size() >> 8);
  out += static_cast<char>(data.size() & 0xFF);
  return out + data;
}

}  // namespace

std::shared_ptr<const ZoneTable> Catalog::make_zones() const {
  auto table = std::make_shared<ZoneTable>();
  table->ttl_seconds = options_.ttl_seconds;
  add_own_zones(*table);
  add_special_zones(*table);
  add_aliases(*table);
  if (table->apexes.size() > ZoneTable::kMaxZones) throw std::invalid_argument{"too many aliases"};
  std::stable_sort(table->apexes.begin(), table->apexes.end(),
                   [](const Apex& a, const Apex& b) { return a.wire.size() > b.wire.size(); });
  return table;
}

Suffixes Catalog::make_suffixes() const {
  const std::string dcos = wire_of("dcos.thisdcos.directory");
  return {.mesos = wire_of_domain(options_.domain),
          .agentip = std::string{join({"agentip"}, dcos)},
          .containerip = std::string{join({"containerip"}, dcos)},
          .autoip = std::string{join({"autoip"}, dcos)},
          .dcos = dcos,
          .l4lb = wire_of("l4lb.thisdcos.directory"),
          .zk = wire_of("zk"),
          .naming = options_.naming};
}

Zone& Catalog::add_zone(ZoneTable& table, std::string_view name) const {
  const bool own = name == options_.domain;
  Zone& zone = table.zones.emplace_back();
  zone.label = name;
  zone.apex = wire_of(name);
  const std::string mname = own ? domain_mname() : wire_of("ns.spartan");
  const std::string rname = !own ? std::string{join({"hostmaster"}, mname)}
                            : options_.soa_rname.empty()
                                ? std::string{join({"root", "ns1"}, zone.apex)}
                                : wire_of(options_.soa_rname);
  // A negative answer is kept for the smaller of its TTL and MINIMUM (RFC 2308 §5): so the record's
  // own TTL must not be below what was asked for.
  const std::uint32_t ttl = std::max(options_.ttl_seconds, options_.soa.minimum);
  zone.soa = soa_record(mname, rname, ttl, options_.soa);
  zone.negative_soa = soa_record(mname, rname, options_.soa.minimum, options_.soa);
  table.apexes.push_back({zone.apex, static_cast<std::uint8_t>(table.zones.size() - 1), false});
  return zone;
}

void Catalog::add_own_zones(ZoneTable& table) const {
  add_zone(table, options_.domain);
  for (const char* const name : {"l4lb.thisdcos.directory", "dcos.thisdcos.directory", "zk"}) {
    add_zone(table, name);
  }
  table.zones[1].vips = true;
  for (const char* const name :
       {"thisdcos.directory", "thisnode.thisdcos.directory", "spartan", "localhost"}) {
    add_zone(table, name).fixed = true;
  }
  table.zones.back().wildcard = true;  // RFC 6761 §6.3: and so is every name below it
}

// Never to be asked of the world (RFC 7686, 6761, 8375). Not .local: it is multicast's (RFC 6762),
// but many a site's own domain is below it, and its name servers are the upstreams.
void Catalog::add_special_zones(ZoneTable& table) const {
  for (const char* const name : {"onion", "invalid", "home.arpa"}) {
    Zone& zone = add_zone(table, name);
    zone.fixed = true;
    zone.special = true;
  }
  add_zone(table, "in-addr.arpa").partial = true;
  add_zone(table, "ip6.arpa").partial = true;
}

void Catalog::add_aliases(ZoneTable& table) const {
  const auto alias = [&](std::string_view from, std::string_view to) {
    const std::string wire = wire_of(to);
    const auto zone = std::find_if(table.zones.begin(), table.zones.end(),
                                   [&](const Zone& at) { return at.apex == wire; });
    if (zone == table.zones.end()) {
      throw std::invalid_argument{"alias for \"" + std::string{to} + "\" does not refer to a zone"};
    }
    table.apexes.push_back(
        {wire_of(from), static_cast<std::uint8_t>(zone - table.zones.begin()), true});
  };
  alias("mesos.thisdcos.directory", options_.domain);
  alias("dclb.thisdcos.directory", "l4lb.thisdcos.directory");
  alias("dclb.thisdcos.global", "l4lb.thisdcos.directory");
  alias("l4lb.thisdcos.global", "l4lb.thisdcos.directory");
  alias("dcos.thisdcos.global", "dcos.thisdcos.directory");
  alias("mesos.thisdcos.global", options_.domain);
  alias("thisnode.thisdcos.global", "thisnode.thisdcos.directory");
  alias("thisdcos.global", "thisdcos.directory");
  for (const auto& [from, to] : options_.aliases) alias(from, to);
  if (!options_.cluster_key.empty()) {
    const std::string under = options_.cluster_key + ".dcos.directory";
    alias(under, "thisdcos.directory");
    for (const char* const zone : {"dcos", "l4lb", "thisnode"}) {
      alias(std::string{zone} + '.' + under, std::string{zone} + ".thisdcos.directory");
    }
    alias("mesos." + under, options_.domain);
  }
}

std::string Catalog::domain_mname() const {
  return options_.soa_mname.empty() ? std::string{join({"ns1"}, wire_of(options_.domain))}
                                    : wire_of(options_.soa_mname);
}

void Catalog::add_fixed_records() {
  const RecordSink sink = [this](const Record& record) { tell(record, {}, 1); };
  const std::string ns1 = domain_mname();
  const std::string spartan = wire_of("ns.spartan");
  for (const Zone& zone : table_->zones) {
    if (zone.partial) continue;
    put_name(sink, zone.apex, type::kNs, zone.apex == suffixes_.mesos ? ns1 : spartan);
  }
  for (const IpAddress& address : options_.node_addresses) {
    put_address(sink, ns1, address);
    put_address(sink, spartan, address);
    put_address(sink, wire_of("thisnode.thisdcos.directory"), address);
  }
  for (const IpAddress& address : options_.public_addresses) {
    put_address(sink, wire_of("public.thisnode.thisdcos.directory"), address);
  }
  constexpr IpAddress::V4 kLoopback4{127, 0, 0, 1};
  constexpr IpAddress::V6 kLoopback6{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};
  // DC/OS nodes probe this name, with type ANY, before they trust the resolver.
  put_address(sink, wire_of("ready.spartan"), IpAddress{kLoopback4});
  for (const IpAddress& loopback : {IpAddress{kLoopback4}, IpAddress{kLoopback6}}) {
    put_address(sink, wire_of("localhost"), loopback);
    put_address(sink, join({"*"}, wire_of("localhost")), loopback);
    put_name(sink, reverse_name(loopback), type::kPtr, wire_of("localhost"));
  }
  for (const auto& [name, target] : options_.cnames) {
    const std::string problem = cname_problem(options_, name, target);
    if (!problem.empty()) throw std::invalid_argument{problem};
    put_name(sink, wire_of(name), type::kCname, wire_of(target));
  }
}

std::string cname_problem(const CatalogOptions& options, std::string_view name,
                          std::string_view target) {
  const auto owner = Name::parse(name);
  const std::string shown = "cname \"" + std::string{name} + "\": ";
  if (!owner || owner->wire().size() < 2) return shown + "expected a domain name";
  if (const auto to = Name::parse(target); !to || to->wire().size() < 2) {
    return shown + "expected a domain name as the target, got \"" + std::string{target} + '"';
  }
  for (const char* const taken : {"l4lb.thisdcos.directory", "dcos.thisdcos.directory",
                                  "mesos.thisdcos.directory", "thisnode.thisdcos.directory"}) {
    if (owner->is_within(*Name::parse(taken))) {
      return shown + "names under " + taken + " are reserved for the cluster";
    }
  }
  const auto below = [&](std::string_view zone) {
    const auto apex = Name::parse(zone);
    return apex && owner->is_within(*apex) && *owner != *apex;
  };
  if (below("thisdcos.directory") || below(options.domain)) return {};
  return shown + "expected a name under thisdcos.directory or " + options.domain;
}

}  // namespace muster::dns
