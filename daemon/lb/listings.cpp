#include "daemon/lb/listings.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/marathon_id.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "daemon/apps/findings.hpp"
#include "daemon/http/responses.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kDefaultRecords = 1'000;
constexpr std::size_t kMaxRecords = 100'000;  // about 10 MB of JSON

std::string with_port(const std::string& host, Port port) {
  return host + ':' + std::to_string(port.number());
}

/// Returns an empty string for an address VIP, whose name in the balancer is its address.
std::string name_of(const lb::Balancer::VipStatus& vip) {
  return vip.name == to_string(vip.vip.endpoint) ? std::string{} : vip.name;
}

std::string host_and_port(const lb::Balancer::VipStatus& vip) {
  const std::string name = name_of(vip);
  return with_port(name.empty() ? vip.vip.endpoint.address.to_string() : name,
                   vip.vip.endpoint.port);
}

/// Returns the DNS name and port, or the endpoint of an address VIP.
std::string full_name_of(const lb::Balancer::VipStatus& vip) {
  const std::string name = name_of(vip);
  return name.empty() ? to_string(vip.vip.endpoint)
                      : with_port(name + std::string{kVipSuffix}, vip.vip.endpoint.port);
}

api::DirectReturn describe_return_mode(const lb::ReturnMode& mode) {
  if (!mode.reason) return {.mode = "direct"};
  api::DirectReturn described{"masquerade", std::string{to_string(*mode.reason)}, explain(mode)};
  if (mode.node) described.node = mode.node->to_string();
  return described;
}

api::TaskPort describe_port(const TaskPort& port) {
  return {.name = port.name,
          .protocol = port.protocol,
          .number = port.number.number(),
          .endpoints = to_strings(port.endpoints),
          .vips = convert_all(port.vips, [](const VipLabel& label) { return vip_label(label); })};
}

}  // namespace

decltype(VipLabel::host) label_host(const lb::Balancer::VipStatus& vip) {
  std::string name = name_of(vip);
  if (name.empty()) return vip.vip.endpoint.address;
  return VipName{std::move(name)};
}

std::string vip_label(const lb::Balancer::VipStatus& vip) {
  return host_and_port(vip) + '/' + std::string{to_string(vip.vip.protocol)};
}

std::string vip_label(const VipLabel& label) {
  return with_port(host_text(label), label.port) + '/' + std::string{to_string(label.protocol)};
}

std::string_view backend_state(const lb::Balancer::VipStatus::B& backend) {
  if (backend.weight > 0) return "in";
  if (backend.rests) return "ejected";
  if (backend.pending) return "pending";
  return backend.stands_by ? "standby" : "draining";
}

bool is_last_resort(const lb::Balancer::VipStatus::B& backend) {
  return backend.weight > 0 && (backend.host_down || backend.last_resort || backend.fails);
}

api::Vip describe_vip(const lb::Balancer::VipStatus& vip) {
  std::vector<api::Backend> backends;
  backends.reserve(vip.backends.size());
  for (const auto& backend : vip.backends) {
    backends.push_back({.ip = backend.endpoint.address.to_string(),
                        .port = backend.endpoint.port.number(),
                        .endpoint = to_string(backend.endpoint),
                        .weight = backend.weight,
                        .connections = backend.connections,
                        .ejected = backend.rests,
                        .starting = backend.starts,
                        .standby = backend.stands_by,
                        .pending = backend.pending,
                        .state = std::string{backend_state(backend)},
                        .last_resort = is_last_resort(backend),
                        .share = backend.share});
    if (backend.open_connections) backends.back().open_connections = *backend.open_connections;
    if (backend.host_endpoint) backends.back().host_endpoint = to_string(*backend.host_endpoint);
    if (backend.source && !backend.source->empty()) backends.back().source = *backend.source;
  }
  api::Vip listed{.vip = full_name_of(vip),
                  .protocol = std::string{to_string(vip.vip.protocol)},
                  .address = to_string(vip.vip.endpoint),
                  .connections = vip.connections,
                  .quarantined = vip.quarantined,
                  .backend = std::move(backends),
                  .policy = std::string{to_string(vip.policy)},
                  .affinity_seconds = vip.affinity_seconds};
  if (vip.canary_percent) listed.canary_percent = *vip.canary_percent;
  if (!vip.policy_note.empty()) listed.policy_note = std::string{vip.policy_note};
  if (vip.direct_return) listed.direct_return = describe_return_mode(*vip.direct_return);
  return listed;
}

api::VipCounts summarize_vip(const lb::Balancer::VipStatus& vip) {
  const auto is_active = [](const auto& backend) { return backend.weight > 0; };
  return {.vip = full_name_of(vip),
          .protocol = std::string{to_string(vip.vip.protocol)},
          .address = to_string(vip.vip.endpoint),
          .connections = vip.connections,
          .backends = vip.backends.size(),
          .active_backends =
              static_cast<std::uint64_t>(std::ranges::count_if(vip.backends, is_active))};
}

api::Task describe_task(const Task& task) {
  const auto created_ms = uuid_time_ms(task.id);
  return {.id = task.id.str(),
          .name = task.name,
          .made_at = created_ms ? std::optional{*created_ms / 1000} : std::nullopt,
          .discovery_name = task.discovery_name,
          .framework = task.framework_name,
          .framework_id = task.framework_id.str(),
          .agent_id = task.agent_id.str(),
          .agent_addresses = to_strings(task.agent_addresses),
          .agent_zone = task.agent_zone,
          .state = std::string{to_string(task.state)},
          .health = std::string{to_string(health_of(task))},
          .health_reason = {},
          .host_down = task.host_down,
          .agent_unseen = task.agent_unreachable,
          .exclusion = std::string{to_string(task.exclusion)},
          .addresses = to_strings(task.addresses),
          .ports = convert_all(task.ports, describe_port),
          .app = app_id_of(task),
          .reason = std::string{to_string(task_reason(task))}};
}

std::optional<std::size_t> record_limit(std::string_view text) {
  if (text.empty()) return kDefaultRecords;
  const auto limit = parse_number<std::size_t>(text);
  return limit ? std::optional{std::min(*limit, kMaxRecords)} : std::nullopt;
}

VipFilter::VipFilter(std::string_view text)
    : empty_{text.empty()}, query_{VipQuery::parse(text)}, label_query_{query_} {}

VipFilter::VipFilter(std::string_view text, const TaskIndex& index) : VipFilter{text} {
  if (empty_) return;
  if (index.has_vip_name(query_.host)) min_match_ = VipQuery::Match::exact;
  const auto address = IpAddress::parse(query_.host);
  const auto name = address ? index.vip_named_by(*address) : std::nullopt;
  if (name) label_query_.host = name->str();
}

std::vector<Vip> VipFilter::select(const lb::Balancer& balancer) const {
  if (empty_) return balancer.known_vips();
  const lb::VipTable& table = balancer.table();
  std::vector<Vip> vips = table.vips_of_host(label_query_.host);
  std::erase_if(vips, [&](const Vip& vip) {
    return !matches(lb::VipStatus{.name = table.name_of(vip), .vip = vip, .backends = {}});
  });
  // Only an address can also belong to a former allocation, or to a VIP that no task declares.
  const bool is_name = !query_.host.contains(':') && !IpAddress::parse(query_.host);
  if (is_name || !vips.empty()) return vips;
  return balancer.known_vips([this](const auto& vip) { return matches(vip); });
}

StoredTasks VipFilter::candidates(const TaskIndex& index, std::size_t limit) const {
  return index.vip_candidates(query_.host, limit);
}

bool VipFilter::matches(const VipQuery& query, const std::string& host, Port port,
                        Protocol protocol) const {
  return query.match(host, std::to_string(port.number()), to_string(protocol)) >= min_match_;
}

bool VipFilter::matches(const lb::Balancer::VipStatus& vip) const {
  if (empty_) return true;
  const Endpoint& at = vip.vip.endpoint;
  const std::string name = name_of(vip);
  return (!name.empty() && matches(query_, name, at.port, vip.vip.protocol)) ||
         matches(query_, at.address.to_string(), at.port, vip.vip.protocol);
}

bool VipFilter::matches(const TaskPort& port) const {
  return empty_ || std::ranges::any_of(port.vips, [this](const VipLabel& label) {
           const auto* name = std::get_if<VipName>(&label.host);
           return name != nullptr ? matches(label_query_, name->str(), label.port, label.protocol)
                                  : matches(query_, std::get<IpAddress>(label.host).to_string(),
                                            label.port, label.protocol);
         });
}

bool VipFilter::matches(const Task& task) const {
  return empty_ ||
         std::ranges::any_of(task.ports, [this](const TaskPort& port) { return matches(port); });
}

std::size_t count_backends(const lb::Balancer& balancer, const std::vector<Vip>& vips) {
  std::size_t backends = 0;
  for (const Vip& vip : vips) {
    backends += std::max<std::size_t>(balancer.table().count_backends(vip), 1);
    if (backends > kMaxLookupItems) break;
  }
  return backends;
}

std::size_t count_items(const StoredTasks& tasks) {
  constexpr std::size_t kBytesPerItem = 100;  // a task with one port
  std::size_t items = 0;
  for (const auto& task : tasks)
    items += std::max<std::size_t>(task->head().size() / kBytesPerItem, 1);
  return items;
}

StoredTasks TaskFilter::candidates(const TaskIndex& index, std::size_t limit) const {
  if (!app.empty()) return index.app_candidates(app, limit);
  if (!id.empty()) return index.with_id(id);
  return node.empty() ? vip.candidates(index, limit) : index.on_agent(node);
}

bool TaskFilter::matches(const Task& task) const {
  const auto is_node = [this](const IpAddress& address) { return address.to_string() == node; };
  return (id.empty() || task.id.str() == id) &&
         app.matches(task.id, task.name, task.discovery_name) &&
         (node.empty() || task.agent_id.str() == node ||
          std::ranges::any_of(task.agent_addresses, is_node)) &&
         vip.matches(task);
}

}  // namespace muster::daemon
