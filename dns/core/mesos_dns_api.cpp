#include "dns/core/mesos_dns_api.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstring>
#include <tuple>
#include <utility>

#include "base/json/writer.hpp"
#include "base/text.hpp"
#include "dns/core/name.hpp"
#include "dns/core/responder.hpp"
#include "dns/core/text.hpp"
#include "dns/core/types.hpp"

namespace muster::dns::mesos_dns_api {
namespace {

constexpr std::size_t kSrvFixed = 6;  // priority, weight, port

// What Mesos-DNS makes of a name in a path: every ".*" is left out, and the final dot is there.
std::string cleaned(std::string_view text) {
  std::string out{text};
  for (std::size_t at = out.find(".*"); at != std::string::npos; at = out.find(".*", at)) {
    out.erase(at, 2);
  }
  out = ascii_lower(out);
  if (out.empty() || out.back() != '.') out += '.';
  return out;
}

// The data of every record of one type at a node.
template <class Visit>
void each_data(NodeView node, std::uint16_t rtype, Visit visit) {
  const auto set = node.served(rtype);
  if (set) set->each_served([&](std::size_t row) { visit(std::string_view{set->data(row)}); });
}

std::string port_of(std::string_view srv) {
  const auto octet = [&](std::size_t at) {
    return static_cast<unsigned>(static_cast<unsigned char>(srv[at]));
  };
  return std::to_string(octet(4) << 8 | octet(5));
}

/// Appends an address, or an SRV record's target in the form of Mesos-DNS: `host.:port`.
void append_value(std::uint16_t rtype, std::string_view data, std::string& text) {
  const std::byte* const bytes = std::as_bytes(std::span{data}).data();
  if (rtype == type::kA) {
    text += IpAddress{read_as<IpAddress::V4>(bytes)}.to_string();
  } else if (rtype == type::kAaaa) {
    text += IpAddress{read_as<IpAddress::V6>(bytes)}.to_string();
  } else {
    append_wire_text(data.substr(kSrvFixed), text);
    text += ':';
    text += port_of(data);
  }
}

std::vector<std::string> all(const std::byte* node, std::uint16_t rtype) {
  std::vector<std::string> out;
  if (node == nullptr) return out;
  each_data(NodeView{node}, rtype,
            [&](std::string_view data) { append_value(rtype, data, out.emplace_back()); });
  return out;
}

void put_task(JsonWriter& json, const Task& task, const Suffixes& suffixes) {
  bool has_records = false;
  std::vector<std::tuple<std::string, std::uint16_t, std::string>> records;
  const auto add = [&](const Record& record) {
    has_records = true;
    const bool is_listed =
        record.type == type::kA || record.type == type::kAaaa || record.type == type::kSrv;
    if (is_listed && record.owner.ends_with(suffixes.mesos)) {
      records.emplace_back(record.owner, record.type, record.data);
    }
  };
  task_records(task, suffixes, add, nullptr);
  if (!has_records) return;
  std::ranges::sort(records);
  records.erase(std::unique(records.begin(), records.end()), records.end());
  json.open('{').key("name").text(task.name).key("id").text(task.id.str());
  json.key("records").open('[');
  std::string name;
  std::string value;
  for (const auto& [owner, rtype, data] : records) {
    name.clear();
    value.clear();
    append_wire_text(owner, name);
    append_value(rtype, data, value);
    json.open('{').key("name").text(name).key("host").text(value);
    json.key("rtype").text(type_text(rtype)).close('}');
  }
  json.close(']').close('}');
}

/// The names of the domain, sorted as in Mesos-DNS's output.
class SortedNames {
 public:
  explicit SortedNames(const ZoneSnapshot& zones) {
    constexpr std::size_t kBytesPerName = 64;
    entries_.reserve(zones.size());
    names_.reserve(zones.size() * kBytesPerName);
    zones.for_each([this](NodeView node) {
      if (node.zone() == 0) add(node);  // the domain is the first zone
    });
    std::ranges::sort(entries_, [this](const Entry& a, const Entry& b) {
      return a.start != b.start ? a.start < b.start : name_of(a) < name_of(b);
    });
  }

  /// An upper bound, unless names need escapes.
  std::size_t max_bytes() const { return max_bytes_; }

  /// Writes an object with the values of each name that has records of this type.
  void write(std::uint16_t rtype, JsonWriter& json) const {
    constexpr std::size_t kPrefetchDistance = 8;
    std::vector<std::string> values;  // its strings are reused
    json.open('{');
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      const Entry& ahead = entries_[std::min(i + kPrefetchDistance, entries_.size() - 1)];
      if ((ahead.types & type_bit(rtype)) != 0) {
        __builtin_prefetch(ahead.node);
        __builtin_prefetch(&names_[ahead.name_at]);
      }
      if ((entries_[i].types & type_bit(rtype)) == 0) continue;
      std::size_t count = 0;
      each_data(NodeView{entries_[i].node}, rtype, [&](std::string_view data) {
        if (count == values.size()) values.emplace_back();
        values[count].clear();
        append_value(rtype, data, values[count++]);
      });
      const auto used = std::span{values}.first(count);
      std::ranges::sort(used);
      json.key(name_of(entries_[i])).texts(used);
    }
    json.close('}');
  }

 private:
  struct Entry {
    std::pair<std::uint64_t, std::uint64_t> start;  // of the name; it decides most comparisons
    const std::byte* node;
    std::uint32_t name_at;  // CatalogOptions::max_names keeps all names below 4 GiB
    std::uint16_t name_size;
    std::uint8_t types;
  };

  static std::uint8_t type_bit(std::uint16_t rtype) {
    return rtype == type::kA ? 1 : rtype == type::kAaaa ? 2 : 4;
  }
  std::string_view name_of(const Entry& entry) const {
    return {&names_[entry.name_at], entry.name_size};
  }

  void add(NodeView node) {
    constexpr std::size_t kMaxAddressBytes = 48;
    std::uint8_t types = 0;
    for (const std::uint16_t rtype : {type::kA, type::kAaaa, type::kSrv}) {
      const auto set = node.served(rtype);
      if (!set) continue;
      types |= type_bit(rtype);
      max_bytes_ += node.name().size() + kMaxAddressBytes +
                    set->served() * (rtype == type::kSrv ? Name::kMaxWireSize : kMaxAddressBytes);
    }
    if (types == 0) return;
    const std::size_t at = names_.size();
    append_wire_text(node.name(), names_);
    std::array<std::uint64_t, 2> start{};
    std::memcpy(start.data(), &names_[at], std::min(sizeof start, names_.size() - at));
    static_assert(std::endian::native == std::endian::little);
    entries_.push_back({.start = {std::byteswap(start[0]), std::byteswap(start[1])},
                        .node = node.data(),
                        .name_at = static_cast<std::uint32_t>(at),
                        .name_size = static_cast<std::uint16_t>(names_.size() - at),
                        .types = types});
  }

  std::vector<Entry> entries_;
  std::string names_;
  std::size_t max_bytes_ = 0;
};

}  // namespace

std::string version(std::string_view version) {
  JsonWriter json;
  json.open('{')
      .key("Service")
      .text("Mesos-DNS")
      .key("URL")
      .text("https://github.com/mesosphere/mesos-dns");
  json.key("Version").text("muster " + std::string{version}).close('}');
  return json.take();
}

std::string config(const MesosDnsSettings& from, std::uint32_t serial) {
  JsonWriter json;
  json.open('{');
  json.key("RefreshSeconds").number(from.refresh_seconds).key("Port").number(from.port);
  json.key("Timeout").number(from.timeout).key("StateTimeoutSeconds").number(from.timeout);
  json.key("ZkDetectionTimeout").number(0).key("HttpPort").number(from.http_port);
  json.key("TTL").number(from.ttl).key("SRVRecordDefaultWeight").number(from.srv_weight);
  json.key("SOASerial").number(serial).key("SOARefresh").number(from.soa_refresh);
  json.key("SOARetry").number(from.soa_retry).key("SOAExpire").number(from.soa_expire);
  json.key("SOAMinttl").number(from.soa_minimum).key("SOAMname").text(from.soa_mname);
  json.key("SOARname").text(from.soa_rname).key("Masters").texts(from.masters);
  json.key("ZoneResolvers").open('{');
  for (const auto& [zone, resolvers] : from.zone_resolvers) json.key(zone).texts(resolvers);
  json.close('}').key("Resolvers").texts(from.resolvers);
  json.key("IPSources").texts(from.ip_sources).key("Zk").text("");
  json.key("Domain").text(from.domain).key("File").text(from.file);
  json.key("Listener").text(from.listener).key("HTTPListener").text(from.http_listener);
  json.key("RecurseOn").boolean(from.external_on).key("DnsOn").boolean(true);
  json.key("HttpOn").boolean(true).key("ExternalOn").boolean(from.external_on);
  json.key("EnforceRFC952").boolean(from.rfc952).key("SetTruncateBit").boolean(true);
  json.key("EnumerationOn").boolean(from.enumeration_on).key("MesosHTTPSOn").boolean(false);
  json.key("CACertFile").text("").key("CertFile").text("").key("KeyFile").text("");
  json.key("MesosCredentials").open('{').key("Principal").text("").key("Secret").text("");
  json.close('}').key("IAMConfigFile").text("").key("MesosAuthentication").text("");
  json.close('}');
  return json.take();
}

std::string hosts(const ZoneSnapshot& zones, std::string_view host) {
  const std::string name = cleaned(host);
  JsonWriter json;
  json.open('[');
  const auto put = [&](std::string_view of, std::string_view ip) {
    json.open('{').key("host").text(of).key("ip").text(ip).close('}');
  };
  bool any = false;
  if (const auto parsed = Name::parse(name)) {
    const std::byte* const node = find_node(zones, parsed->wire());
    for (const std::uint16_t rtype : {type::kA, type::kAaaa}) {
      for (const std::string& ip : all(node, rtype)) {
        put(name, ip);
        any = true;
      }
    }
  }
  if (!any) put("", "");
  json.close(']');
  return json.take();
}

std::string services(const ZoneSnapshot& zones, std::string_view service) {
  JsonWriter json;
  json.open('[');
  const auto put = [&](std::string_view of, std::string_view host, std::string_view ip,
                       std::string_view port) {
    json.open('{').key("service").text(of).key("host").text(host);
    json.key("ip").text(ip).key("port").text(port).close('}');
  };
  bool any = false;
  const auto parsed = Name::parse(cleaned(service));
  const std::byte* const node = parsed ? find_node(zones, parsed->wire()) : nullptr;
  if (node != nullptr) {
    each_data(NodeView{node}, type::kSrv, [&](std::string_view srv) {
      const std::string_view target = srv.substr(kSrvFixed);
      const std::byte* const at = find_node(zones, target);
      for (const std::uint16_t rtype : {type::kA, type::kAaaa}) {
        const std::vector<std::string> addresses = all(at, rtype);
        if (addresses.empty()) continue;
        put(service, wire_text(target), addresses.front(), port_of(srv));
        any = true;
      }
    });
  }
  if (!any) put("", "", "", "");
  json.close(']');
  return json.take();
}

std::string enumerate(std::span<const std::shared_ptr<const Framework>> frameworks,
                      std::size_t tasks, const std::function<Task(std::size_t)>& task_at,
                      const Suffixes& suffixes) {
  constexpr std::size_t kBytesPerTask = 2'000;
  JsonWriter json;
  json.reserve(tasks * kBytesPerTask);
  json.open('{').key("frameworks").open('[');
  std::size_t next = 0;
  for (const auto& framework : frameworks) {
    json.open('{').key("tasks").open('[');
    for (; next < tasks; ++next) {
      const Task task = task_at(next);
      if (task.framework_id > framework->id) break;
      put_task(json, task, suffixes);
    }
    json.close(']').key("name").text(framework->name).close('}');
  }
  return json.close(']').close('}').take();
}

std::string axfr(const ZoneSnapshot& zones, const MesosDnsSettings& settings) {
  constexpr std::size_t kHeaderBytes = 1'024;
  const SortedNames names{zones};
  JsonWriter json;
  json.reserve(kHeaderBytes + names.max_bytes());
  json.open('{').key("TTL").number(settings.ttl).key("Serial").number(zones.serial());
  json.key("RefreshSeconds").number(settings.refresh_seconds);
  json.key("Mname").text(settings.soa_mname).key("Rname").text(settings.soa_rname);
  json.key("Domain").text(settings.domain).key("Records").open('{');
  names.write(type::kA, json.key("As"));
  names.write(type::kAaaa, json.key("AAAAs"));
  names.write(type::kSrv, json.key("SRVs"));
  json.close('}').close('}');
  return json.take();
}

}  // namespace muster::dns::mesos_dns_api
