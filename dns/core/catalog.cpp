#include "dns/core/catalog.hpp"

#include <algorithm>
#include <functional>
#include <span>
#include <stdexcept>
#include <string_view>

#include "base/preference.hpp"
#include "dns/core/name_hash.hpp"
#include "dns/core/text.hpp"
#include "dns/core/wire_name.hpp"

namespace muster::dns {
namespace {

// So many changes are worked in at once, and with more names more: each time costs about as much as
// there are names.
constexpr std::size_t kMergeAt = std::size_t{1} << 17;

bool is_loopback(const Record& record) {
  constexpr std::string_view kLoopback6{"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\1", 16};
  return (record.type == type::kA && record.data[0] == '\x7F') ||
         (record.type == type::kAaaa && record.data == kLoopback6);
}

// Another thread has made the tasks of a large state, long ago and in another order: each pointer
// of theirs leads out of the processor's cache. So those that come next are fetched ahead, in
// steps.
void fetch_ahead(std::span<const Change<Task>> coming) {
  constexpr std::size_t kCacheLine = 64;
  const auto at = [coming](std::size_t index) {
    return index < coming.size() ? coming[index].after.get() : nullptr;
  };
  if (const Task* task = at(3)) {
    for (std::size_t line = 0; line < sizeof(Task); line += kCacheLine) {
      __builtin_prefetch(reinterpret_cast<const char*>(task) + line);
    }
  }
  if (const Task* task = at(2)) {
    __builtin_prefetch(&task->id.str());
    __builtin_prefetch(task->agent_addresses.data());
    __builtin_prefetch(task->addresses.data());
    __builtin_prefetch(task->host_ports.data());
    __builtin_prefetch(task->ports.data());
  }
  if (const Task* task = at(1)) {
    __builtin_prefetch(task->id.str().data());
    for (const TaskPort& port : task->ports) __builtin_prefetch(port.endpoints.data());
  }
}

template <class T>
bool take_slice(const std::vector<T>& all, std::size_t& from, std::size_t& count, auto visit) {
  if (from >= all.size()) {
    from -= all.size();
    return count > 0;
  }
  const std::size_t take = std::min(count, all.size() - from);
  for (std::size_t i = 0; i < take; ++i) visit(all[from + i]);
  count -= take;
  from = 0;
  return count > 0;
}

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

Catalog::Catalog(CatalogOptions options)
    : options_{std::move(options)},
      suffixes_{make_suffixes()},
      table_{make_zones()},
      snapshot_{
          std::make_shared<const ZoneSnapshot>(table_, options_.hash_seed, options_.first_serial)},
      draft_{*snapshot_, options_.max_names},
      serial_{options_.first_serial} {
  draft_.editor().rules = {.healthy_only = options_.healthy_only, .domain = suffixes_.mesos};
  add_fixed_records();
  show(false, serial_);
}

Catalog::~Catalog() = default;

std::shared_ptr<const ZoneSnapshot> Catalog::apply(const ClusterDelta& delta) {
  stage(delta, 0, changes_in(delta));
  return show(snapshot_->complete() || delta.complete, serial_ + 1);
}

std::size_t Catalog::changes_in(const ClusterDelta& delta) noexcept {
  return delta.tasks.size() + delta.agents.size() + delta.frameworks.size() + delta.masters.size() +
         delta.vips.size();
}

void Catalog::stage(const ClusterDelta& delta, std::size_t from, std::size_t count) {
  const auto exchange = [&](const auto& change, const auto& tell_all) {
    if (change.after) tell_all(*change.after, 1, &problems_);
    // What goes was complained about when it came.
    if (change.before) tell_all(*change.before, -1, Log{});
    if (problems_.size() > kMaxProblems) problems_.resize(kMaxProblems);
    if (changes_.size() >= std::max(kMergeAt, draft_.names())) draft_.merge(changes_);
  };
  const auto sink = [this](int by) {
    return [this, by](const Record& record) { tell(record, {}, by); };
  };
  const auto task = [&](const Change<Task>& change) {
    fetch_ahead({&change, delta.tasks.data() + delta.tasks.size()});
    exchange(change, [&](const Task& value, int by, Log log) { tell_task(value, by, log); });
  };
  const auto agent = [&](const Change<Agent>& change) {
    exchange(change, [&](const Agent& value, int by, Log) {
      agent_records(value, suffixes_,
                    [&](const Record& record) { tell(record, {.host = true}, by); });
    });
    note_agent(change);
  };
  const auto framework = [&](const Change<Framework>& change) {
    exchange(change, [&](const Framework& value, int by, Log) {
      framework_records(value, suffixes_, sink(by));
    });
  };
  const auto vip = [&](const Change<VipAllocation>& change) {
    exchange(change, [&](const VipAllocation& value, int by, Log log) {
      vip_records(value, suffixes_, sink(by), log);
    });
  };
  if (!take_slice(delta.tasks, from, count, task)) return;
  if (!take_slice(delta.agents, from, count, agent)) return;
  if (!take_slice(delta.frameworks, from, count, framework)) return;
  const std::set<Master> before = masters_;
  const bool more = take_slice(delta.masters, from, count, [&](const Change<Master>& change) {
    if (change.before) masters_.erase(*change.before);
    if (change.after) masters_.insert(*change.after);
  });
  if (before != masters_) {
    master_records(masters_, suffixes_, sink(1));
    master_records(before, suffixes_, sink(-1));
  }
  if (more) take_slice(delta.vips, from, count, vip);
}

void Catalog::tell_task(const Task& task, int by, Log log) {
  // A name has three ranks of records. With healthy_only, the last resorts of a VIP are the middle
  // one. The lowest rank is served only if the name would otherwise not resolve.
  const TaskPreference preference = preference_of(task);
  const bool is_lowest = options_.healthy_only
                             ? preference == TaskPreference::never
                             : task.agent_unreachable || task.exclusion == Exclusion::drained;
  const Of of{.fit = options_.healthy_only ? preference == TaskPreference::serving : !is_lowest,
              .last_resort = is_lowest,
              .agent = static_cast<std::uint32_t>(std::hash<std::string>{}(task.agent_id.str())),
              .host = true};
  task_records(
      task, suffixes_, [&](const Record& record) { tell(record, of, by); }, log);
  addresses_.clear();
}

void Catalog::tell(const Record& record, const Of& of, int by) {
  // Only reverse names depend on where they come from: a task that moves changes no other.
  // Other records use the same sum to count last resorts: see Givers.
  const std::uint32_t last_resorts = of.last_resort ? 1 : 0;
  const std::uint32_t agents = record.type == type::kPtr ? of.agent : last_resorts;
  const ZoneChange change{.key = name_hash(options_.hash_seed, record.owner),
                          .count = by,
                          .agents = by > 0 ? agents : 0 - agents,
                          .fit = of.fit,
                          .local = of.host && is_loopback(record)};
  if (record.type == type::kSrv) return tell_service(record, change);
  changes_.add(record, change);
  if (of.agent == 0 || address_size(record.type) == 0) return;
  Address address{};
  address.owner = change.key;
  address.size = static_cast<std::uint8_t>(record.data.copy(address.octets.data(), 16));
  address.local = change.local;
  // Each port repeats its target's address, but a response must not (RFC 2181 §5).
  const auto same = [&](const Address& known) {
    return known.owner == address.owner && known.size == address.size &&
           known.octets == address.octets;
  };
  if (std::ranges::none_of(addresses_, same)) addresses_.push_back(address);
}

/// A task's SRV records point at names of its own, whose addresses it tells before. A loopback
/// address leads each client to itself; it is meant so where no agent has another, as then all of
/// the cluster is on one machine. Nor does a record help whose target has no other.
void Catalog::tell_service(const Record& record, ZoneChange change) {
  std::array<std::string, 2> found;  // IPv4, IPv6; no allocation for few
  bool far = addresses_.empty();
  if (!far) {
    const std::uint64_t target = name_hash(options_.hash_seed, srv_target(record.data));
    for (const Address& address : addresses_) {
      if (address.owner != target) continue;
      found[address.size == 4 ? 0 : 1].append(address.octets.data(), address.size);
      far = far || !address.local;
    }
    far = far || (found[0].empty() && found[1].empty());
  }
  change.local = !far;
  changes_.add(record, change, found[0], found[1]);
}

void Catalog::note_agent(const Change<Agent>& change) {
  const bool spread = far_agents_ > 0;
  const auto is_far = [](const Agent& agent) {
    return std::ranges::any_of(agent.addresses,
                               [](const IpAddress& address) { return !address.is_loopback(); });
  };
  const auto complain = [&](const AgentId& agent) {
    note_problem("dns_loopback", "agent " + agent.str(),
                 "the Mesos agent and its tasks are omitted from DNS because the agent has a "
                 "loopback address; start the agent with a routable --ip or --hostname");
  };
  if (change.before && is_far(*change.before) && far_agents_ > 0) --far_agents_;
  if (change.before) local_agents_.erase(change.before->id);
  if (change.after && is_far(*change.after)) {
    ++far_agents_;
  } else if (change.after && !change.after->addresses.empty()) {
    local_agents_.insert(change.after->id);
    if (spread) complain(change.after->id);
  }
  if (spread == (far_agents_ > 0)) return;
  if (!spread) std::ranges::for_each(local_agents_, complain);
  draft_.editor().rules.hide_local = !spread;
  draft_.reconsider_local(changes_);
}

std::shared_ptr<const ZoneSnapshot> Catalog::show(bool complete, std::uint32_t now) {
  while (!changes_.empty()) draft_.merge(changes_);
  changes_.trim();
  note_left_out();
  complete = complete || snapshot_->complete();
  const bool changed = draft_.changed() || complete != snapshot_->complete();
  if (!changed && (!owes_serial_ || now <= serial_)) return snapshot_;
  owes_serial_ = now <= serial_ && snapshot_->complete();  // before that nobody is given a zone
  serial_ = std::max(serial_, now);
  snapshot_ = draft_.finish(serial_, complete);
  return snapshot_;
}

void Catalog::note_left_out() {
  if (draft_.take_full()) {
    note_problem("dns_full", "DNS",
                 "the limit of " + std::to_string(options_.max_names) +
                     " names is reached; the most recently added tasks have no DNS records");
  }
  // Whoever finds instances by such a name should know: some get no requests.
  for (const std::string& name : draft_.take_outgrown()) {
    note_problem("dns_records", wire_text(name),
                 "the records do not fit in one DNS message, so responses are truncated (TC); use "
                 "/v1/services, /v1/hosts or /v1/records for the full set");
  }
}

void Catalog::note_problem(std::string kind, std::string where, std::string what) {
  if (problems_.size() >= kMaxProblems) return;
  problems_.push_back({std::move(kind), std::move(where), std::move(what)});
}

// ---- zones -------------------------------------------------------------------------------------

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
    table.apexes.back().keeps_alias = true;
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
