#include "daemon/listings.hpp"

#include <algorithm>
#include <charconv>
#include <utility>
#include <variant>

#include <boost/json/array.hpp>

#include "daemon/arrival.hpp"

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
json::array texts(const Range& range, Text text) {
  json::array list;
  for (const auto& item : range) list.emplace_back(text(item));
  return list;
}

json::array addresses_of(const std::vector<IpAddress>& addresses) {
  return texts(addresses, [](const IpAddress& address) { return address.to_string(); });
}

json::object port_json(const TaskPort& port) {
  return {
      {"name", port.name},
      {"protocol", port.protocol},
      {"number", port.number.number()},
      {"endpoints", texts(port.endpoints, [](const Endpoint& e) { return to_string(e); })},
      {"vips", texts(port.vips, [](const VipLabel& label) { return vip_label(label); })},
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
      {"agent_addresses", addresses_of(task.agent_addresses)},
      {"agent_zone", task.agent_zone},
      {"state", to_string(task.state)},
      {"health", to_string(health_of(task))},
      {"health_reason", std::move(reason)},
      {"host_down", task.host_down},
      {"agent_unseen", unseen},
      {"addresses", addresses_of(task.addresses)},
      {"ports", texts(task.ports, port_json)},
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

VipFilter::VipFilter(std::string_view text) {
  if (const auto slash = text.rfind('/'); slash != std::string_view::npos) {
    protocol_ = text.substr(slash + 1);
    text = text.substr(0, slash);
  }
  wanted_ = text;
  if (const auto zone = wanted_.find(kZone); zone != std::string::npos) {
    wanted_.erase(zone, kZone.size());
  }
  std::erase_if(wanted_, [](char c) { return c == '[' || c == ']'; });
}

bool VipFilter::takes(const std::string& host_and_port, Protocol protocol) const {
  return wanted_.empty() ||
         (host_and_port == wanted_ && (protocol_.empty() || protocol_ == to_string(protocol)));
}

bool VipFilter::takes(const lb::Balancer::VipStatus& vip) const {
  const Endpoint& at = vip.vip.endpoint;
  return takes(host_and_port(vip), vip.vip.protocol) ||
         takes(with_port(at.address.to_string(), at.port), vip.vip.protocol);
}

bool VipFilter::takes(const Task& task) const {
  if (wanted_.empty()) return true;
  return std::ranges::any_of(task.ports, [&](const TaskPort& port) {
    return std::ranges::any_of(port.vips, [&](const VipLabel& label) {
      return takes(host_and_port(label), label.protocol);
    });
  });
}

bool TaskFilter::takes(const Task& task) const {
  const auto is_node = [this](const IpAddress& address) { return address.to_string() == node; };
  return (id.empty() || task.id.str() == id) && (app.empty() || task.name == app) &&
         (node.empty() || task.agent_id.str() == node ||
          std::ranges::any_of(task.agent_addresses, is_node)) &&
         vip.takes(task);
}

}  // namespace muster::daemon
