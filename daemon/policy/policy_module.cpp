#include "daemon/policy/policy_module.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "cluster/core/participant.hpp"
#include "daemon/edge/edge_module.hpp"
#include "daemon/gossip/capabilities.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/health.hpp"
#include "daemon/network/network_module.hpp"
#include "daemon/policy/closed_containers.hpp"
#include "daemon/policy/policy_api.hpp"
#include "daemon/policy/policy_settings.hpp"
#include "daemon/policy/policy_summary.hpp"
#include "daemon/policy/task_policy.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/state/cluster_state.hpp"
#include "host/docker_ports.hpp"
#include "network/core/addresses.hpp"
#include "network/core/docker_containers.hpp"

namespace muster::daemon {
namespace {

/// A restarted daemon knows all members after this time.
constexpr Duration kPolicyJoinTime{10'000};
/// A new publisher reports within this time that it has no master.
constexpr Duration kPolicyPublisherGrace = cluster::Participant::kStreamGrace + Duration{2'000};
/// How long a repair or the denial of an unidentified caller remains a problem.
constexpr Duration kPolicyRepairNotice{60'000};
/// A replaced Docker container is closed until Mesos reports it, which takes less than this.
constexpr Duration kClosedTaskDelay{10'000};

/// Three of the master's heartbeats. An older state may be missing a task that is starting.
constexpr Duration kRecentStateAge{45'000};

/// Returns true if every address has the same network and owner under both node files.
bool has_same_ranges(const network::NodeFile& a, const network::NodeFile& b) {
  return std::ranges::equal(a.networks, b.networks, [](const auto& x, const auto& y) {
    return std::tie(x.name, x.cluster, x.cluster6, x.subnets, x.subnet6, x.docker) ==
           std::tie(y.name, y.cluster, y.cluster6, y.subnets, y.subnet6, y.docker);
  });
}

std::string_view mode_capability(network::PolicyMode mode) {
  return mode == network::PolicyMode::enforce ? kEnforcingCapability : kAuditingCapability;
}

std::string settings_capability(const Config::Policy& policy) {
  return std::string{kPolicySettingsPrefix} + policy_settings_digest(policy);
}

/// Records that all of these addresses belong to one node, as do those known to share one with
/// them.
void add_node(std::vector<IpAddress> addresses, network::NodeAddresses& nodes) {
  std::set<IpAddress> all{addresses.begin(), addresses.end()};
  for (const IpAddress& address : addresses) {
    const auto known = nodes.find(address);
    if (known != nodes.end()) all.insert(known->second.begin(), known->second.end());
  }
  addresses.assign(all.begin(), all.end());
  for (const IpAddress& address : addresses) nodes[address] = addresses;
}

/// Returns the ports that Docker publishes to other hosts and to containers.
std::vector<host::DockerPort> exposed_docker_ports(host::DockerPortsCell& cell) {
  std::vector<host::DockerPort> ports = host::DockerPortsCell::Reader{cell}.get();
  std::erase_if(ports,
                [](const auto& one) { return one.published.endpoint.address.is_loopback(); });
  return ports;
}

std::vector<std::string> describe_open_nodes(const std::vector<Member>& members) {
  std::vector<std::string> nodes;
  for (const Member& member : members) {
    if (member.status == MemberStatus::alive && member.tag(kNetworkKey) &&
        !has_capability(member, kFilteringCapability)) {
      nodes.push_back(member.address());
    }
  }
  if (nodes.empty()) return {};
  return {"containers on " + some_of(nodes, kMaxListed) +
          " are open because policy is off there, and their calls through VIPs and host ports can "
          "be denied; set policy.mode as on this node"};
}

}  // namespace

PolicyModule::PolicyModule(Runtime& runtime, const ClusterState& cluster, GossipModule& gossip,
                           NetworkModule& network, QueryModule& queries, EdgeModule& edge)
    : runtime_{runtime},
      cluster_{cluster},
      gossip_{gossip},
      network_{network},
      edge_{edge},
      may_have_table_{network.node_file().policy_mode != network::PolicyMode::off},
      was_auto_{network.node_file().policy_auto},
      previous_task_label_networks_{network.node_file().policy_task_label_networks} {
  advertise();
  network.set_listener([this] { configure(); });
  queries.add_call_source([this] {
    return [denied = denials_.recent_calls(Clock::now())](std::vector<NodeCall>& calls) {
      calls.insert(calls.end(), denied.begin(), denied.end());
    };
  });
}

/// Extends the capabilities, because a node has no room for further tags. They include the names of
/// Docker's bridges, whose addresses would belong to containers on a node without them.
void PolicyModule::advertise() {
  std::string words{kCapabilities};
  advertised_mode_ = network_.policy_mode();
  if (advertised_mode_ != network::PolicyMode::off) {
    words.append(" ").append(kFilteringCapability);
    words.append(" ").append(mode_capability(advertised_mode_));
    words.append(" ").append(settings_capability(runtime_.config.policy));
  }
  if (runtime_.config.edge.enabled) words.append(" ").append(kIngressCapability);
  const std::size_t limit =
      gossip::kMaxMetadataText -
      (runtime_.config.lb.direct_return ? kIpv6RelayCapability.size() + 1 : 0);
  for (const ContainerNetwork& network : runtime_.config.networks.all) {
    const std::string bridge = ' ' + network::docker_bridge_name(network.name);
    if (network.docker && words.size() + bridge.size() <= limit) words += bridge;
  }
  gossip_.set_tag(kCapabilitiesTag, words);
}

/// A follower waits for a new publisher to report whether it has a master, because an early
/// confirmation does not show that the state comes from Mesos.
void PolicyModule::track_confirmation() {
  if (confirmed_by_mesos_) return;
  const NodeId& publisher = gossip_.status().publisher;
  if (publisher_since_ == TimePoint{} || publisher != publisher_) {
    publisher_ = publisher;
    publisher_since_ = Clock::now();
  }
  const TimePoint earliest =
      gossip_.is_follower() ? publisher_since_ + kPolicyPublisherGrace : runtime_.started;
  confirmed_by_mesos_ = cluster_.confirmed_at() >= earliest && cluster_.view().all_confirmed() &&
                        !cluster_.is_processing();
}

/// A saved state may be older than the kernel's sets.
bool PolicyModule::has_current_state() const {
  return cluster_.delivered_complete() && confirmed_by_mesos_;
}

bool PolicyModule::has_recent_state() const {
  return has_current_state() && Clock::now() - cluster_.confirmed_at() < kRecentStateAge;
}

/// Mode `auto` stays on after the last label is gone. Nodes that join later then have it off.
bool PolicyModule::is_needed() const {
  return runtime_.config.policy.is_always_on() ||
         labels_.use(network_.node_file(), true).has_labels;
}

bool PolicyModule::knows_all_nodes() const {
  return Clock::now() - runtime_.started >= kPolicyJoinTime;
}

network::PolicyEnforcer::Settings PolicyModule::current_settings() const {
  network::PolicyEnforcer::Settings settings;
  settings.node = network_.node_file();
  // Without networks or a state directory, muster-cni cannot attach containers.
  if (settings.node.networks.empty() || runtime_.config.state.directory.empty())
    settings.node.policy_mode = network::PolicyMode::off;
  if (settings.node.policy_mode == network::PolicyMode::off) return settings;
  settings.directory = (runtime_.config.state.directory / network::kStateSubdirectory).string();
  settings.containers_complete = has_current_state();
  settings.has_recent_tasks = has_recent_state();
  settings.nodes_complete = knows_all_nodes();
  add_node_addresses(settings);
  return settings;
}

/// Defines the addresses of each node: those that it advertises, and its gateways in the overlay.
void PolicyModule::add_node_addresses(network::PolicyEnforcer::Settings& settings) const {
  for (const IpAddress& address : runtime_.config.node.addresses()) settings.own.insert(address);
  add_node({settings.own.begin(), settings.own.end()}, settings.nodes);
  std::set<IpAddress> not_enforcing;
  std::map<IpAddress, const Member*> member_at;  // the other nodes
  const gossip::MemberList members = gossip_.advertised_members();
  for (const Member& member : *members) {
    std::vector<IpAddress> addresses;
    addresses.reserve(member.endpoints.size() + 1);
    for (const Endpoint& endpoint : member.endpoints) addresses.push_back(endpoint.address);
    if (member.agent_endpoint) addresses.push_back(member.agent_endpoint->address);
    const auto part = cluster::network_part(member);
    if (part) addresses.push_back(part->address);
    std::erase_if(addresses, [](const IpAddress& address) { return address.is_loopback(); });
    add_node(addresses, settings.nodes);
    if (part && member.id != gossip_.self()) member_at[part->address] = &member;
    if (settings.node.policy_mode == network::PolicyMode::enforce &&
        !has_capability(member, kEnforcingCapability)) {
      not_enforcing.insert(addresses.begin(), addresses.end());
    }
    if (member.id == gossip_.self()) settings.own.insert(addresses.begin(), addresses.end());
    if (has_capability(member, kIngressCapability)) {
      settings.edges.insert(addresses.begin(), addresses.end());
    }
  }
  for (const auto& [key, record] : network_.allocations()) {
    const network::NodeNetwork* const network = network_of(settings.node, key.subnet.address);
    if (network == nullptr) continue;
    std::vector<Prefix> subnets{key.subnet};
    if (network->cluster6) subnets.push_back(subnet6_of(*network->cluster6, key.subnet));
    std::vector<IpAddress> gateways;
    for (const Prefix& subnet : subnets) {
      gateways.push_back(network::node_address(subnet));
      // A node in audit mode also relays the clients that the labels do not allow.
      if (!not_enforcing.contains(record.node))
        settings.relays.insert(network::relay_address(subnet));
    }
    const auto member = member_at.find(record.node);
    if (member == member_at.end()
            ? network->docker
            : has_capability(*member->second, network::docker_bridge_name(network->name))) {
      const Prefix half = network::docker_half(key.subnet);
      gateways.push_back(network::node_address(half));
      if (network->cluster6)
        gateways.push_back(network::node_address(network::docker_half6(subnets.back(), half)));
    }
    for (const IpAddress& gateway : gateways) add_node({record.node, gateway}, settings.nodes);
    for (std::set<IpAddress>* const set : {&settings.edges, &settings.own}) {
      if (set->contains(record.node)) set->insert(gateways.begin(), gateways.end());
    }
  }
}

/// The kernel lets HAProxy reach the containers of its own node, so the ingress checks them itself.
void PolicyModule::update_ingress(const network::PolicyEnforcer::Settings& settings) {
  if (local_ && local_->settings.node == settings.node && local_->settings.own == settings.own)
    return;
  if (settings.node.policy_mode != network::PolicyMode::enforce || settings.own.empty()) {
    return edge_.set_policy_check({});
  }
  const std::vector<IpAddress> own{settings.own.begin(), settings.own.end()};
  edge_.set_policy_check([node = settings.node, own](const Task& task, const TaskPort& port) {
    return denies_ingress(node, own, task, port);
  });
}

/// Applies the node file and the member list.
void PolicyModule::configure() {
  network::PolicyEnforcer::Settings settings = current_settings();
  const bool is_on = settings.node.policy_mode != network::PolicyMode::off;
  const bool leaves_auto =
      std::exchange(was_auto_, settings.node.policy_auto) && !settings.node.policy_auto;
  if (is_on ? local_ && local_->settings == settings : !may_have_table_ && !leaves_auto) return;
  const bool was_on = std::exchange(may_have_table_, is_on);
  update_ingress(settings);
  if (enforcer_ == nullptr) {
    enforcer_ = std::make_unique<network::PolicyEnforcer>(
        runtime_.control(), [this](const auto& report) { on_report(report); }, was_on,
        previous_task_label_networks_);
  }
  if (!local_ || local_->settings.node.policy_mode != settings.node.policy_mode) {
    spdlog::info("policy: the mode is {}", to_string(settings.node.policy_mode));
  }
  if (!is_on) {
    local_.reset();
    return enforcer_->configure(std::move(settings), {}, {});
  }
  if (local_ && has_same_ranges(local_->settings.node, settings.node) &&
      local_->settings.own == settings.own &&
      local_->settings.node.policy_default_deny == settings.node.policy_default_deny &&
      local_->settings.node.policy_egress_deny.empty() ==
          settings.node.policy_egress_deny.empty()) {
    local_->settings = settings;
    return enforcer_->configure(std::move(settings));
  }
  LocalPolicy rebuilt{settings, ContainerIndex{settings.node, settings.own}};
  if (local_) {  // the next report is up to a second away
    rebuilt.containers = local_->containers;
    rebuilt.admitted = local_->admitted;
  }
  local_.emplace(std::move(rebuilt));
  const TimePoint now = Clock::now();
  network::MembershipChanges unused;
  for (const auto& entry : cluster_.view().tasks()) {
    local_->index.apply({nullptr, entry.second}, now, unused);
  }
  enforcer_->set_task_labels(*local_->index.consume_task_labels(), local_->index.waiting_tasks());
  (void)local_->index.consume_remote_changes();
  enforcer_->configure(std::move(settings), local_->index.remote_members(),
                       local_->index.protected_remote_containers());
}

void PolicyModule::track_labeled_tasks(const ClusterDelta& delta) {
  const auto own = runtime_.config.node.addresses();
  for (const auto& [before, after] : delta.tasks) {
    if (before && has_group_label(*before->edge_labels)) labeled_apps_.erase(key_of(*before));
    if (after && has_group_label(*after->edge_labels) && after->state == TaskState::running &&
        std::ranges::find_first_of(own, after->agent_addresses) != own.end()) {
      labeled_apps_.emplace(key_of(*after), describe_labeled_app(*after));
    }
  }
}

void PolicyModule::apply(const ClusterDelta& delta) {
  track_labeled_tasks(delta);
  if (local_) update_enforcer(delta);
  for (const Change<Task>& change : delta.tasks) labels_.apply(change);
  network_.set_policy_label_use(labels_.use(network_.node_file(), has_current_state()));
}

void PolicyModule::update_enforcer(const ClusterDelta& delta) {
  const TimePoint now = Clock::now();
  network::MembershipChanges changes;
  for (const Change<Task>& change : delta.tasks) local_->index.apply(change, now, changes);
  network::RemoteChanges remote = local_->index.consume_remote_changes();
  if (!changes.empty() || !remote.empty()) enforcer_->update(std::move(changes), std::move(remote));
  if (auto labels = local_->index.consume_task_labels()) {
    enforcer_->set_task_labels(*std::move(labels), local_->index.waiting_tasks());
  }
}

void PolicyModule::poll() {
  track_confirmation();
  network_.set_policy_label_use(labels_.use(network_.node_file(), has_current_state()));
  if (advertised_mode_ != network_.policy_mode()) advertise();
  if (local_ && (local_->settings.containers_complete != has_current_state() ||
                 local_->settings.has_recent_tasks != has_recent_state() ||
                 local_->settings.nodes_complete != knows_all_nodes())) {
    configure();
  }
}

void PolicyModule::track_closed_containers(TimePoint now) {
  auto previous = std::exchange(closed_since_, {});
  for (const ClosedContainer& closed : closed_containers(*local_)) {
    closed_since_[closed.address] = previous.try_emplace(closed.address, now).first->second;
  }
}

void PolicyModule::track_held_containers(const network::PolicyEnforcer::Report& report) {
  for (const auto& [denial, packets] : report.denials) {
    if (denial.kind == network::CallerKind::own_node || denial.kind == network::CallerKind::probe)
      continue;
    local_->denied_while_held.insert(denial.destination.address);
  }
  std::erase_if(local_->denied_while_held, [this](const IpAddress& address) {
    const bool may_exist = network::is_plugin_address(local_->settings.node, address) ||
                           network::may_have_container(local_->docker_links, address);
    return !may_exist || !local_->is_held(address);
  });
}

AppFactList PolicyModule::closed_tasks() const {
  AppFactList facts;
  if (!local_ || !local_->enforces({})) return facts;
  for (const auto& [address, since] : closed_since_) {
    const auto closed = find_closed_container(*local_, address);
    if (!closed || Clock::now() - since < kClosedTaskDelay) continue;
    for (const Task* task : local_->index.running_tasks(address)) {
      facts.push_back({.app = app_id_of(*task),
                       .kind = FactKind::unserved,
                       .target = task->id.str(),
                       .detail = closed->cause,
                       .reason = Reason::container_closed,
                       .next_step = closed->fix});
    }
  }
  return facts;
}

void PolicyModule::on_report(const network::PolicyEnforcer::Report& report) {
  if (!local_) return;
  if (packets_ == nullptr) {
    packets_ = &metrics::counter_family(runtime_.registry, "muster_policy_packets_total",
                                        "Packets that network policy does not allow, by verdict");
    repairs_ = &metrics::counter(runtime_.registry, "muster_policy_repairs_total",
                                 "Times that the policy rules were restored after another process "
                                 "had changed them");
  }
  for (const auto& [verdict, packets] :
       {std::pair{"denied", report.counts.denied}, std::pair{"audited", report.counts.audited},
        std::pair{"unknown_source", report.counts.unknown_source}}) {
    packets_->Add({{"verdict", verdict}}).Increment(static_cast<double>(packets));
  }
  const TimePoint now = Clock::now();
  error_ = report.error;
  if (!error_.empty()) log_once_.warn("policy: " + error_);
  if (report.repaired) {
    repaired_at_ = now;
    repairs_->Increment();
    log_once_.warn("policy: restored the rules that another process had changed or flushed");
  }
  local_->containers = report.containers;
  local_->docker_links = report.docker_links;
  local_->closed_without_file = report.closed_without_file;
  local_->admitted = report.admitted;
  track_closed_containers(now);
  track_held_containers(report);
  local_->docker_ports = exposed_docker_ports(runtime_.docker_ports);
  local_->filters_bridges = ::access("/proc/sys/net/bridge", F_OK) == 0;
  for (const auto& [denial, packets] : report.denials) {
    const auto row = local_->describe(denial);
    if (!row) continue;
    (denial.kind == network::CallerKind::own_node ? local_callers_ : denials_)
        .add(*row, packets, now);
    // A container without a group would deny the caller under any identity.
    const network::ContainerFile* const server = local_->find_container(denial.destination.address);
    if (row->kind == "unidentified" && row->enforced && server != nullptr &&
        !server->group.empty()) {
      unidentified_ = row;
      unidentified_->to = local_->app_id_at(denial.destination.address);
      unidentified_at_ = now;
    }
  }
  if (report.lost_denials) denials_.add_loss(now);
}

std::vector<std::string> PolicyModule::cluster_problems() const {
  if (!is_needed()) return {};
  return open_node_problems_.get(gossip_.advertised_members(), describe_open_nodes);
}

/// This node advertises its own settings, so a reload also changes the members.
std::vector<std::string> PolicyModule::settings_problems() const {
  return settings_problems_.get(gossip_.advertised_members(),
                                [this](const auto& members) { return compare_settings(members); });
}

/// Compares the other nodes that have policy on with this one.
std::vector<std::string> PolicyModule::compare_settings(const std::vector<Member>& members) const {
  const Config::Policy& policy = runtime_.config.policy;
  const network::PolicyMode mode = advertised_mode_;
  const std::string own_settings = settings_capability(policy);
  std::map<std::string, std::vector<std::string>> nodes;  // by problem
  for (const Member& member : members) {
    if (member.status != MemberStatus::alive || !member.tag(kNetworkKey) ||
        !has_capability(member, kFilteringCapability) || member.id == gossip_.self()) {
      continue;
    }
    const bool enforces = has_capability(member, kEnforcingCapability);
    std::string problem;
    if (mode == network::PolicyMode::off) {
      problem = "this node's containers are open because policy.mode is off; set it as on ";
    } else if (!has_capability(member, mode_capability(mode))) {
      problem = "containers are open where policy.mode is audit; it is " +
                std::string{to_string(mode)} + " here, but " + (enforces ? "enforce" : "audit") +
                " on ";
    } else if (!has_capability(member, own_settings)) {
      problem =
          "verdicts depend on placement, because policy.always, policy.default_deny or "
          "policy.egress_deny differ; use the same values here and on ";
    }
    if (!problem.empty()) nodes[problem].push_back(member.address());
  }
  std::vector<std::string> found;
  found.reserve(nodes.size());
  for (const auto& [problem, addresses] : nodes) {
    found.push_back(problem + some_of(addresses, kMaxListed));
  }
  return found;
}

std::vector<std::string> PolicyModule::problems_while_off() const {
  const bool has_networks = !runtime_.config.networks.all.empty();
  const bool is_off = runtime_.config.policy.mode == "off";
  std::vector<std::string> found;
  if (has_networks && is_off) found = settings_problems();
  std::set<std::string> apps;
  for (const auto& entry : labeled_apps_) apps.insert(entry.second);
  if (apps.empty() || (has_networks && !is_off)) return found;
  found.push_back("the policy labels of " +
                  some_of(std::vector<std::string>{apps.begin(), apps.end()}, kMaxListed) +
                  " have no effect, because " +
                  (has_networks
                       ? "policy.mode is off; set it, or remove the labels"
                       : "this node has no overlay network; add one, or remove the labels"));
  return found;
}

std::vector<std::string> PolicyModule::problems(TimePoint now) const {
  if (!local_) return problems_while_off();
  std::vector<std::string> found = describe_closed_containers(*local_);
  if (std::string held = describe_held_containers(*local_); !held.empty()) {
    found.push_back(std::move(held));
  }
  for (std::string& text : cluster_problems()) found.push_back(std::move(text));
  for (std::string& text : settings_problems()) found.push_back(std::move(text));
  if (const std::vector<std::string> apps = edge_.apps_denied_by_policy(); !apps.empty()) {
    found.push_back("the ingress cannot reach " + some_of(apps, kMaxListed) +
                    "; add @edge to MUSTER_ALLOW, or remove HAPROXY_GROUP");
  }
  if (unidentified_ && now - unidentified_at_ < kPolicyRepairNotice) {
    found.push_back(
        "app " + unidentified_->to + " denied a caller whose address node " + unidentified_->from +
        " had replaced; run `muster status` there, and connect through the app's own VIP");
  }
  if (!error_.empty()) found.insert(found.begin(), "containers may be open: " + error_);
  if (repaired_at_ != TimePoint{} && now - repaired_at_ < kPolicyRepairNotice) {
    found.push_back(
        "another process changed or flushed the nftables table muster_policy, and containers may "
        "have been open until it was restored; stop that process from flushing the ruleset");
  }
  if (local_->index.exceeds_group_limit()) {
    found.push_back("the cluster has more than " + std::to_string(network::kMaxGroups) +
                    " groups, so members of the newest are denied; merge groups and restart them");
  }
  for (std::string& text : local_->unprotected_apps(now)) found.push_back(std::move(text));
  return found;
}

void PolicyModule::check_health(HealthReport& report) {
  check_policy(problems(report.now), !error_.empty(), report);
}

api::Policy PolicyModule::local_part() const {
  api::Policy part;
  api::PolicyNode& node = part.nodes.emplace_back(api::PolicyNode{"", "off", 0});
  const TimePoint now = Clock::now();
  part.problems = problems(now);
  if (!local_) return part;
  node.mode = to_string(local_->settings.node.policy_mode);
  part.apps = local_->apps();
  for (const api::PolicyApp& app : part.apps)
    node.containers += app.group.empty() ? 0 : app.containers;
  part.unprotected = local_->open_apps();
  part.denied = denials_.rows(now);
  part.local_callers = local_callers_.rows(now);
  part.truncated = denials_.is_truncated(now) || local_callers_.is_truncated(now);
  // An unknown group is no health problem, because its app may only be scaled to zero.
  if (local_->settings.containers_complete) {
    for (std::string& text : local_->unknown_groups()) part.problems.push_back(std::move(text));
  }
  return part;
}

void PolicyModule::add_routes(Router& router) {
  add_policy_routes(router, gossip_.queries(), cluster_,
                    {.part = [this] { return local_part(); },
                     .verdicts =
                         [this](const VerdictRequest& request) {
                           return local_ ? local_->verdicts(request)
                                         : std::vector<api::PolicyVerdict>{};
                         }});
}

}  // namespace muster::daemon
