#include "daemon/lb/listings.hpp"

#include <algorithm>
#include <charconv>
#include <utility>
#include <variant>

#include <boost/json/array.hpp>

#include "daemon/queries/rollout.hpp"

namespace muster::daemon {
namespace {

namespace json = boost::json;

constexpr std::size_t kDefaultRecords = 1'000;
constexpr std::size_t kMaxRecords = 100'000;  // some 10 MB of JSON
constexpr std::string_view kZone = ".l4lb.thisdcos.directory";

std::string with_port(const std::string& host, Port port) {
  return host + ':' + std::to_string(port.number());
}

/// A named VIP's name; empty: its address is all it has. The balancer calls such a one by that.
std::string name_of(const lb::Balancer::VipStatus& vip) {
  return vip.name == to_string(vip.vip.endpoint) ? std::string{} : vip.name;
}

std::string host_and_port(const lb::Balancer::VipStatus& vip) {
  const std::string name = name_of(vip);
  return with_port(name.empty() ? vip.vip.endpoint.address.to_string() : name,
                   vip.vip.endpoint.port);
}

std::string host_and_port(const VipLabel& label) {
  const auto* name = std::get_if<VipName>(&label.host);
  return with_port(name != nullptr ? name->str() : std::get<IpAddress>(label.host).to_string(),
                   label.port);
}

template <class Range, class Text>
json::array json_list(const Range& range, Text text) {
  json::array list;
  for (const auto& item : range) list.emplace_back(text(item));
  return list;
}

json::array address_list(const std::vector<IpAddress>& addresses) {
  return json_list(addresses, [](const IpAddress& address) { return address.to_string(); });
}

json::object port_json(const TaskPort& port) {
  return {
      {"name", port.name},
      {"protocol", port.protocol},
      {"number", port.number.number()},
      {"endpoints", json_list(port.endpoints, [](const Endpoint& e) { return to_string(e); })},
      {"vips", json_list(port.vips, [](const VipLabel& label) { return vip_label(label); })},
  };
}

}  // namespace

std::string vip_label(const lb::Balancer::VipStatus& vip) {
  return host_and_port(vip) + '/' + std::string{to_string(vip.vip.protocol)};
}

std::string vip_label(const VipLabel& label) {
  return host_and_port(label) + '/' + std::string{to_string(label.protocol)};
}

json::object vip_json(const lb::Balancer::VipStatus& vip) {
  const std::string endpoint = to_string(vip.vip.endpoint);
  const std::string name = name_of(vip);
  json::array backends;
  for (const auto& backend : vip.backends) {
    backends.push_back(json::object{
        {"ip", backend.endpoint.address.to_string()},
        {"port", backend.endpoint.port.number()},
        {"endpoint", to_string(backend.endpoint)},
        {"weight", backend.weight},
        {"connections", backend.connections},
        {"ejected", backend.rests},
        {"starting", backend.starts},
        {"standby", backend.stands_by},
        {"pending", backend.pending},
    });
  }
  return {
      {"vip",
       name.empty() ? endpoint : with_port(name + std::string{kZone}, vip.vip.endpoint.port)},
      {"protocol", to_string(vip.vip.protocol)},
      {"address", endpoint},
      {"connections", vip.connections},
      {"quarantined", vip.quarantined},
      {"backend", std::move(backends)},
      {"policy", to_string(vip.policy)},
      {"affinity_seconds", vip.affinity_seconds},
  };
}

json::object task_json(const Task& task, bool unseen, std::string reason) {
  const auto made = made_at(task.id);
  return {
      {"id", task.id.str()},
      {"name", task.name},
      {"made_at", made ? json::value(*made) : json::value(nullptr)},
      {"discovery_name", task.discovery_name},
      {"framework", task.framework_name},
      {"framework_id", task.framework_id.str()},
      {"agent_id", task.agent_id.str()},
      {"agent_addresses", address_list(task.agent_addresses)},
      {"agent_zone", task.agent_zone},
      {"state", to_string(task.state)},
      {"health", to_string(health_of(task))},
      {"health_reason", std::move(reason)},
      {"host_down", task.host_down},
      {"agent_unseen", unseen},
      {"exclusion", to_string(task.exclusion)},
      {"addresses", address_list(task.addresses)},
      {"ports", json_list(task.ports, port_json)},
  };
}

std::optional<std::size_t> record_limit(std::string_view text) {
  if (text.empty()) return kDefaultRecords;
  std::size_t limit = 0;
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, limit);
  if (error != std::errc{} || at != end) return std::nullopt;
  return std::min(limit, kMaxRecords);
}

VipFilter::VipFilter(std::string_view text)
    : empty_{text.empty()}, query_{VipQuery::parse(text)}, label_query_{query_} {}

VipFilter::VipFilter(std::string_view text, const cluster::Table& view) : VipFilter{text} {
  if (empty_) return;
  const auto address = IpAddress::parse(query_.host);
  for (const auto& entry : view.vips()) {
    const VipAllocation& vip = *entry.second;
    if (vip.name.str() == query_.host) least_ = VipQuery::Match::exact;
    if (address && (vip.v4 == address || vip.v6 == address)) label_query_.host = vip.name.str();
  }
}

bool VipFilter::takes(const VipQuery& query, const std::string& host, Port port,
                      Protocol protocol) const {
  return query.match(host, std::to_string(port.number()), to_string(protocol)) >= least_;
}

bool VipFilter::takes(const lb::Balancer::VipStatus& vip) const {
  if (empty_) return true;
  const Endpoint& at = vip.vip.endpoint;
  const std::string name = name_of(vip);
  return (!name.empty() && takes(query_, name, at.port, vip.vip.protocol)) ||
         takes(query_, at.address.to_string(), at.port, vip.vip.protocol);
}

bool VipFilter::takes(const TaskPort& port) const {
  return empty_ || std::ranges::any_of(port.vips, [this](const VipLabel& label) {
           const auto* name = std::get_if<VipName>(&label.host);
           return name != nullptr ? takes(label_query_, name->str(), label.port, label.protocol)
                                  : takes(query_, std::get<IpAddress>(label.host).to_string(),
                                          label.port, label.protocol);
         });
}

bool VipFilter::takes(const Task& task) const {
  return empty_ ||
         std::ranges::any_of(task.ports, [this](const TaskPort& port) { return takes(port); });
}

bool TaskFilter::takes(const Task& task) const {
  const auto is_node = [this](const IpAddress& address) { return address.to_string() == node; };
  return (id.empty() || task.id.str() == id) && app.matches(task.id, task.name) &&
         (node.empty() || task.agent_id.str() == node ||
          std::ranges::any_of(task.agent_addresses, is_node)) &&
         vip.takes(task);
}

}  // namespace muster::daemon
