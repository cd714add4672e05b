#include "dns/core/mesos_dns_api.hpp"

#include <algorithm>
#include <array>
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

std::string shown(std::uint16_t rtype, std::string_view data) {
  return data_text(rtype, std::as_bytes(std::span{data}), 0, data.size());
}

std::string port_of(std::string_view srv) {
  const auto octet = [&](std::size_t at) {
    return static_cast<unsigned>(static_cast<unsigned char>(srv[at]));
  };
  return std::to_string(octet(4) << 8 | octet(5));
}

/// Appends an address, or an SRV record's target in the form of Mesos-DNS: `host.:port`.
void append_value(std::uint16_t rtype, std::string_view data, std::string& text) {
  if (rtype != type::kSrv) {
    text += shown(rtype, data);
    return;
  }
  append_wire_text(data.substr(kSrvFixed), text);
  text += ':';
  text += port_of(data);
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

/// The names that have records of one type, with the JSON text of each.
class NamedSets {
 public:
  explicit NamedSets(std::uint16_t rtype) : rtype_{rtype} {}

  void add(NodeView node) {
    std::size_t count = 0;
    each_data(node, rtype_, [&](std::string_view data) {
      if (count == values_.size()) values_.emplace_back();
      values_[count].clear();
      append_value(rtype_, data, values_[count++]);
    });
    if (count == 0) return;
    const auto values = std::span{values_}.first(count);
    std::ranges::sort(values);
    name_.clear();
    append_wire_text(node.name(), name_);
    Entry& entry = entries_.emplace_back();
    for (std::size_t i = 0; i < entry.start.size() * sizeof(std::uint64_t); ++i) {
      std::uint64_t& word = entry.start[i / sizeof(std::uint64_t)];
      word = word << 8U | (i < name_.size() ? static_cast<unsigned char>(name_[i]) : 0U);
    }
    entry.name_at = names_.size();
    names_ += name_;
    names_ += '\0';
    entry.text_at = texts_.written().size() + (entries_.size() > 1 ? 1 : 0);  // behind the comma
    texts_.key(name_).texts(values);
    entry.text_size = texts_.written().size() - entry.text_at;
  }

  std::size_t bytes() const { return texts_.written().size(); }

  /// Writes one object, sorted by name as Mesos-DNS does.
  void write(JsonWriter& json) {
    std::ranges::sort(entries_, [this](const Entry& a, const Entry& b) {
      if (a.start != b.start) return a.start < b.start;
      return std::strcmp(&names_[a.name_at], &names_[b.name_at]) < 0;
    });
    json.open('{');
    for (const Entry& entry : entries_) {
      json.raw(texts_.written().substr(entry.text_at, entry.text_size));
    }
    json.close('}');
  }

 private:
  struct Entry {
    std::array<std::uint64_t, 2> start;  // of the name; it decides most comparisons
    std::size_t name_at;
    std::size_t text_at;
    std::size_t text_size;
  };

  std::uint16_t rtype_;
  std::vector<Entry> entries_;
  std::string names_;
  JsonWriter texts_;
  std::string name_;  // these two buffers are reused for each node
  std::vector<std::string> values_;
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
  std::array<std::pair<const char*, NamedSets>, 3> kinds{{{"As", NamedSets{type::kA}},
                                                          {"AAAAs", NamedSets{type::kAaaa}},
                                                          {"SRVs", NamedSets{type::kSrv}}}};
  zones.for_each([&kinds](NodeView node) {
    if (node.zone() != 0) return;  // the domain is the first zone
    for (auto& [key, sets] : kinds) sets.add(node);
  });
  std::size_t bytes = 1'024;  // the other keys
  for (const auto& [key, sets] : kinds) bytes += sets.bytes();
  JsonWriter json;
  json.reserve(bytes);
  json.open('{').key("TTL").number(settings.ttl).key("Serial").number(zones.serial());
  json.key("RefreshSeconds").number(settings.refresh_seconds);
  json.key("Mname").text(settings.soa_mname).key("Rname").text(settings.soa_rname);
  json.key("Domain").text(settings.domain).key("Records").open('{');
  for (auto& [key, sets] : kinds) sets.write(json.key(key));
  json.close('}').close('}');
  return json.take();
}

}  // namespace muster::dns::mesos_dns_api
