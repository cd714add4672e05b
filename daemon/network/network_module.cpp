#include "daemon/network/network_module.hpp"

#include <algorithm>
#include <set>
#include <span>
#include <spdlog/spdlog.h>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <boost/asio/post.hpp>

#include "api/status.hpp"
#include "base/exponential_delay.hpp"
#include "base/io/local_addresses.hpp"
#include "base/io/state_file.hpp"
#include "base/io/token.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/network/network_adoption.hpp"
#include "daemon/network/network_api.hpp"
#include "daemon/network/network_health.hpp"
#include "daemon/policy/policy_settings.hpp"
#include "daemon/state/cluster_state.hpp"
#include "host/agent_cni_check.hpp"
#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/overlay/removal.hpp"
#include "network/io/overlay/tunnel.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kStandaloneInterval{500};
/// How often to check for changes that cause no notification.
constexpr Duration kOverlayUpdateInterval{5'000};
/// Covers the timers of subnet allocation that last minutes or longer.
constexpr Duration kAllocationInterval{60'000};
constexpr Duration kOverlayIdleInterval{3'600'000};
constexpr Duration kAgentCheckInterval{30'000};
/// The check interval while the agent is misconfigured or unreachable, because it is probably about
/// to restart.
constexpr Duration kAgentRecheckInterval{10'000};
/// The longest pause for an agent that refuses the request, which it logs each time.
constexpr Duration kAgentRefusalInterval{600'000};
constexpr std::size_t kMaxAllocationBytes = std::size_t{64} << 20;

std::int64_t unix_seconds() {
  return std::chrono::duration_cast<std::chrono::seconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

bool file_contains(const std::filesystem::path& path, std::span<const std::byte> expected) {
  const auto contents = read_file(path, network::kMaxNodeFileBytes);
  return contents && std::ranges::equal(*contents, expected);
}

/// Writes node.json and the allocations. Without `changed`, writes them only if node.json is
/// damaged.
Result<void> write_overlay_files(const std::filesystem::path& directory,
                                 const network::NodeFile& node, const cluster::SubnetMap& subnets,
                                 bool changed) {
  const std::filesystem::path path = directory / network::kStateSubdirectory / network::kNodeFile;
  const std::string text = encode(node);
  const auto bytes = std::as_bytes(std::span{text});
  if (!changed && file_contains(path, bytes)) return {};
  if (!changed) spdlog::warn("network: {} was changed or deleted; restoring it", path.string());
  std::error_code ignored;
  std::filesystem::create_directories(path.parent_path(), ignored);
  if (auto done = replace_file(path, bytes); !done) return done;
  return replace_file(directory / "networks", cluster::save_subnets(subnets));
}

}  // namespace

NetworkModule::NetworkModule(Runtime& runtime, const ClusterState& cluster, GossipModule& gossip,
                             LbModule& lb, DnsHooks dns)
    : runtime_{runtime},
      config_{runtime.config},
      cluster_{cluster},
      gossip_{gossip},
      lb_{lb},
      dns_{std::move(dns)},
      state_{.config = config_,
             .subnets = cluster::Subnets{config_.networks.all, Clock::now()},
             .prober = network::PmtuProber{runtime.control(), [this] { dirty_ = true; }},
             .direct = DirectRouting{runtime.control(), [this] { dirty_ = true; }}} {
  state_.subnets.set_adopts(!config_.networks.adopt.empty());
  if (state_.is_configured()) restore();
  gossip.attach(cluster::ShardKind::networks, *this);
  lb.set_overlay(state_.traffic());
}

void NetworkModule::restore() {
  if (config_.state.directory.empty()) return;
  const auto saved = read_file(config_.state.directory / "networks", kMaxAllocationBytes);
  if (!saved) return;
  allocations_ = std::make_shared<cluster::SubnetMap>(cluster::load_subnets(*saved));
  state_.subnets.restore(*allocations_);
  state_.find_own_allocations();
  const auto last =
      read_file(config_.state.directory / network::kStateSubdirectory / network::kNodeFile,
                network::kMaxNodeFileBytes);
  if (!last) return;
  auto file =
      network::decode_node_file({reinterpret_cast<const char*>(last->data()), last->size()});
  if (file) node_file_ = *std::move(file);
  state_.update_previous_ranges(node_file_);
}

void NetworkModule::start(TaskGroup& tasks) {
  tasks.spawn(run());
  tasks.spawn(state_.prober.run());
  tasks.spawn(adopt());
  tasks.spawn(watch_agent());
  tasks.spawn(runtime_.checks.repeat(
      {"overlay_firewall", OverlayFirewall::kInterval, {HostEvent::firewall, HostEvent::gate}},
      [this](CheckRun& run) { return state_.firewall.check(run); }));
}

void NetworkModule::reload() {
  state_.subnets.set_networks(config_.networks.all);
  state_.subnets.set_adopts(!config_.networks.adopt.empty());
  adoption_timer_.cancel();
  agent_timer_.cancel();
  dirty_ = true;
  standalone_timer_.cancel();
}

/// Removes the overlay that a previous run left, if no network is configured now.
void NetworkModule::remove_previous_overlay() const {
  if (state_.is_configured() || config_.state.directory.empty()) return;
  asio::post(runtime_.disk, [file = config_.state.directory / network::kStateSubdirectory /
                                    network::kNodeFile] {
    std::error_code ignored;
    if (!std::filesystem::exists(file, ignored)) return;
    // Clear the file first, so that no new container joins a removed network.
    const std::string none = encode(network::NodeFile{});
    (void)replace_file(file, std::as_bytes(std::span{none}));
    const auto done = network::remove_from_kernel();
    if (!done) {
      spdlog::warn(
          "network: no overlay network is configured, but the previous one could not be removed: "
          "{}",
          done.error().message());
    } else if (!done->users.empty()) {
      spdlog::warn(
          "network: no overlay network is configured, but containers still use the previous one "
          "({}); restart muster after they exit to remove it",
          network::abbreviated_list(done->users));
    } else {
      std::filesystem::remove(file, ignored);
      spdlog::info("network: no overlay network is configured; removed the tunnel and its rules");
    }
  });
}

/// Without gossip, nothing calls update(), so this loop reconciles instead.
asio::awaitable<void> NetworkModule::run() {
  remove_previous_overlay();
  MemberList self_only;
  for (;;) {
    const bool updates =
        !gossip_.enabled() && (state_.is_configured() || state_.overlay != nullptr);
    if (updates) {
      // reconcile() recomputes everything for a new list, so replace the list only if it changed.
      if (self_only == nullptr || self_only->front().metadata != tags_) {
        Member self;
        self.metadata = tags_;
        self_only = std::make_shared<const std::vector<Member>>(1, std::move(self));
      }
      reconcile(self_only);
    }
    standalone_timer_.expires_after(updates ? kStandaloneInterval : kOverlayIdleInterval);
    (void)co_await standalone_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) break;
  }
  stopped_ = true;
  state_.direct.stop();
  if (state_.overlay != nullptr) state_.overlay->stop();
}

/// Imports DC/OS's subnet allocations once `network.adopt` is set.
asio::awaitable<void> NetworkModule::adopt() {
  std::unique_ptr<NetworkAdoption> adoption;
  for (;;) {
    state_.adoption_error.clear();
    try {
      if (!config_.networks.adopt.empty()) {
        adoption = std::make_unique<NetworkAdoption>(runtime_, state_.adoption_error);
        break;
      }
    } catch (const std::runtime_error& error) {  // the credentials for the master are unreadable
      state_.adoption_error = std::string{"network.adopt: "} + error.what();
    }
    adoption_timer_.expires_after(state_.adoption_error.empty() ? kOverlayIdleInterval
                                                                : kOverlayUpdateInterval);
    (void)co_await adoption_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
  co_await adoption->run(state_.subnets, [this] { dirty_ = true; });
}

/// Checks the local Mesos agent's CNI options.
asio::awaitable<void> NetworkModule::watch_agent() {
  ExponentialDelay refusal_pause{2 * kAgentRecheckInterval, kAgentRefusalInterval};
  for (;;) {
    Duration pause = kOverlayIdleInterval;
    if (state_.is_configured()) {
      auto checking = host::check_agent_cni(config::try_agent_options(config_),
                                            config_.networks.all, runtime_.workers);
      const auto problems = co_await std::move(checking);
      state_.agent_problems = problems ? *problems : host::AgentCniProblems{};
      pause = problems && problems->empty() ? kAgentCheckInterval : kAgentRecheckInterval;
      if (!problems && !problems.error().error.empty()) {
        pause = refusal_pause.next();
      } else {
        refusal_pause.reset();
      }
    }
    agent_timer_.expires_after(pause);
    (void)co_await agent_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
}

// ---- Gossip ----

void NetworkModule::set_identity(const NodeId& self, std::uint32_t /*epoch*/, bool may_write) {
  state_.subnets.set_self(self, may_write);
}

void NetworkModule::receive(std::span<const cluster::RecordWrite> records) {
  state_.subnets.receive(records);
  dirty_ = true;
  refresh();
}

bool NetworkModule::lost(const cluster::ShardId& shard) {
  state_.subnets.lost(shard);
  return true;
}

/// A new node is waiting for its subnet, and all other nodes for the route to it.
bool NetworkModule::members_changed(std::span<const Member> changed) {
  return std::ranges::any_of(
      changed, [](const Member& member) { return member.tag(kNetworkKey).has_value(); });
}

/// Uses the advertised members, whose changes can be detected by pointer.
void NetworkModule::refresh() {
  reconcile(gossip_.advertised_members());
  gossip_.write(state_.subnets.take_own());
  GossipModule::Tags tags = tags_;
  for (const auto key : {kNetworkKey, kNetworksKey, kDrainingKey}) {
    tags.emplace(key, "");  // removes the tags that are no longer set
  }
  gossip_.set_tags(tags);
}

// ---- Reconciliation ----

/// Updates the allocations, the kernel and this node's announcement, if anything may have changed.
void NetworkModule::reconcile(const MemberList& members) {
  const TimePoint now = Clock::now();
  const bool inputs_changed = dirty_ || members != members_;
  if ((!inputs_changed && now < next_update_) || stopped_ ||
      (!state_.is_configured() && state_.overlay == nullptr))
    return;
  dirty_ = false;
  next_update_ = now + kOverlayUpdateInterval;
  const auto own = config_.node.own();
  if (!own) return;  // reported by network_problems()
  const std::uint32_t mtu_before = state_.link_mtu;
  const std::uint32_t mtu = network::mtu_of_address(*own);
  state_.has_node_address = mtu != 0;
  if (state_.has_node_address) state_.link_mtu = mtu;
  if (std::exchange(members_, members) != members) state_.read_announcements(*members);
  const bool allocations_changed = update_allocations(inputs_changed, now);
  const bool bridges_changed = container_settings_.refresh(*own);
  const bool uplink_changed = state_.direct.refresh(config_.networks.direct, *own);
  if (inputs_changed || allocations_changed || bridges_changed || uplink_changed ||
      state_.link_mtu != mtu_before) {
    apply();
  } else {
    serve_dns();  // the DNS server may have become ready since the last call
    if (state_.overlay != nullptr) write_files();
  }
  state_.update_used_counts();
  tags_ = state_.is_configured() ? to_metadata(state_.own_announcement())
                                 : std::map<std::string, std::string>{};
}

/// Returns true if the allocations changed. A pass visits every subnet, so it is skipped while
/// nothing can change its result.
bool NetworkModule::update_allocations(bool inputs_changed, TimePoint now) {
  const NodeId publisher = gossip_.status().publisher;
  if (!inputs_changed && publisher == publisher_ && now < next_allocation_) return false;
  publisher_ = publisher;
  state_.subnets.decide(
      {.members = *members_,
       .publisher = publisher,
       .may_write = [this](const Member& node) { return gossip_.may_write(node); },
       .has_agent = [this](const IpAddress& at) { return has_agent(at); }},
      now, unix_seconds());
  state_.find_own_allocations();
  const bool changed = state_.subnets.all() != *allocations_;
  // A pass that hands records over takes effect in the next one.
  const bool is_settled = !inputs_changed && !changed && !state_.subnets.has_short_timers(now);
  next_allocation_ = is_settled ? now + kAllocationInterval : now;
  if (!changed) return false;
  log_lost_subnets(*allocations_);
  allocations_ = std::make_shared<cluster::SubnetMap>(state_.subnets.all());
  saved_ = false;
  return true;
}

bool NetworkModule::has_agent(const IpAddress& address) const {
  return std::ranges::any_of(cluster_.view().agents(), [&address](const auto& entry) {
    return std::ranges::find(entry.second->addresses, address) != entry.second->addresses.end();
  });
}

/// Logs the subnets that this node lost because a partition allocated them twice.
void NetworkModule::log_lost_subnets(const cluster::SubnetMap& before) {
  const IpAddress own = *config_.node.own();
  for (const auto& [key, record] : before) {
    const auto now = state_.subnets.all().find(key);
    if (record.node != own || now == state_.subnets.all().end() || now->second.node == own)
      continue;
    spdlog::error(
        "network: subnet {} of network {} was assigned twice and belongs to {}, which had it "
        "first; local containers in that subnet are unreachable from other nodes until you restart "
        "them",
        key.subnet.to_string(), key.network, now->second.node.to_string());
  }
}

void NetworkModule::apply() {
  if (state_.link_mtu == 0) return;  // reported by network_problems()
  state_.update_previous_ranges(node_file_);
  network::TunnelInput input{.self = *config_.node.own(),
                             .port = config_.networks.port,
                             .link_mtu = state_.link_mtu,
                             .networks = state_.active_networks(),
                             .subnets = {},
                             .announced_mtus = {},
                             .measured_mtus = state_.prober.reduced_mtus(),
                             .local_addresses = local_addresses()};
  input.subnets = state_.routed_subnets(input.networks);
  std::ranges::sort(input.local_addresses);
  for (const auto& [address, part] : state_.announcements)
    input.announced_mtus.emplace(address, part.mtu);
  network::OverlaySpec spec{.plan = plan_tunnel(input),
                            .networks = config_.networks.all,
                            .local_subnets = {},
                            .node = {},
                            .directory = {},
                            .forward_accept = config_.lb.enabled && !config_.lb.forward_accept
                                                  ? network::ForwardAccept::suggested
                                                  : network::ForwardAccept::ignored};
  update_probed_paths(input, spec.plan);
  spec.node = state_.node_file(spec.plan.mtu);
  update_firewall_check(input, spec);
  container_settings_.add_to(spec.node, config_, state_.subnets.all(), state_.announcements);
  for (const network::NodeNetwork& network : spec.node.networks) {
    spec.local_subnets.insert(spec.local_subnets.end(), network.subnets.begin(),
                              network.subnets.end());
    if (network.subnet6) spec.local_subnets.push_back(*network.subnet6);
  }
  if (const auto& state = config_.state.directory; !state.empty()) {
    spec.directory = (state / network::kStateSubdirectory).string();
  }
  state_.direct.add_to(spec, *members_, state_.overlay ? &state_.overlay->status() : nullptr);
  // Until the first check, the previous run's refusal stays in effect.
  const bool checked = state_.overlay != nullptr && state_.overlay->status().containers;
  network::NodeFile file = spec.node;
  file.refusal = checked ? state_.overlay->status().refusal : node_file_.refusal;
  dns_.set_ranges(ranges());
  set_node_file(std::move(file));
  if (state_.overlay == nullptr) {
    state_.overlay =
        std::make_unique<network::Overlay>(runtime_.control(), [this] { dirty_ = true; });
  }
  if (!metrics_) metrics_.emplace(runtime_.registry);
  metrics_->update(state_, spec.plan.members);
  state_.overlay->set_desired(std::move(spec));
  serve_dns();
}

/// Adds the policy settings, and passes the file to everything that depends on them.
void NetworkModule::set_node_file(network::NodeFile file) {
  PolicyLabelUse use = label_use_;
  // Mesos does not report the containers of other runtimes.
  if (state_.overlay != nullptr && state_.overlay->status().containers) {
    use.has_labels = use.has_labels || std::ranges::any_of(*state_.overlay->status().containers,
                                                           &network::LocalContainer::has_group);
  }
  set_policy_settings(config_, use, node_file_, file);
  node_file_ = std::move(file);
  write_files();
  if (listener_) listener_();
  lb::forward::OverlayTraffic traffic = state_.traffic();
  traffic.policy = policy_scope(node_file_);
  lb_.set_overlay(std::move(traffic));
}

void NetworkModule::set_policy_label_use(PolicyLabelUse use) {
  if (use == label_use_) return;
  label_use_ = std::move(use);
  // Before the first apply(), the node file is that of the previous run.
  if (state_.overlay != nullptr && !stopped_) set_node_file(node_file_);
}

network::PolicyMode NetworkModule::policy_mode() const {
  return network::parse_policy_mode(config_.policy.mode)
      .value_or(state_.is_configured() ? node_file_.policy_mode : network::PolicyMode::off);
}

/// Selects one path to probe for each other node, once the tunnel is up.
void NetworkModule::update_probed_paths(const network::TunnelInput& input,
                                        const network::TunnelPlan& plan) {
  std::map<std::string, IpAddress> own;
  if (state_.overlay != nullptr && state_.overlay->status().ready) {
    for (const network::OwnedSubnet& one : input.subnets) {
      const IpAddress at = network::node_address(one.subnet);
      if (std::ranges::binary_search(plan.addresses, at)) own.try_emplace(one.network, at);
    }
  }
  std::map<IpAddress, network::PmtuProber::Path> paths;
  for (const network::OwnedSubnet& one : input.subnets) {
    const auto from = own.find(one.network);
    if (one.node == input.self || from == own.end() || !state_.announcements.contains(one.node))
      continue;
    if (state_.announcements.at(one.node).find(network::configured_name(one.network)) == nullptr)
      continue;
    const std::uint32_t overhead = network::tunnel_overhead(one.node.family());
    const std::uint32_t peer_mtu =
        std::max<std::uint32_t>(state_.announcements.at(one.node).mtu, overhead);
    paths.try_emplace(one.node, network::PmtuProber::Path{one.node, from->second,
                                                          network::node_address(one.subnet),
                                                          std::min(plan.mtu, peer_mtu - overhead)});
  }
  std::vector<network::PmtuProber::Path> all;
  all.reserve(paths.size());
  for (const auto& entry : paths) all.push_back(entry.second);
  state_.prober.set_paths(std::move(all));
}

/// Uses the first and the last live peer. Omits the Mesos agent's port, which an operator may close
/// to containers on purpose.
void NetworkModule::update_firewall_check(const network::TunnelInput& input,
                                          const network::OverlaySpec& spec) {
  network::FirewallCheck check{.self = input.self, .forward_accept = spec.forward_accept};
  for (const network::OwnedSubnet& one : input.subnets) {
    if (one.node == input.self || !state_.announcements.contains(one.node)) continue;
    if (check.peers.size() == 2) check.peers.pop_back();
    check.peers.push_back({{one.node, *Port::from(input.port)}, one.subnet});
  }
  if (state_.firewall.set_input(spec.node, std::move(check))) {
    runtime_.checks.notify(HostEvent::firewall);
  }
}

/// Serves DNS on the gateway addresses, which exist once the tunnel is up.
void NetworkModule::serve_dns() {
  state_.dns_error.clear();
  if (!config_.dns.enabled || state_.overlay == nullptr) return;
  // A running container keeps its DNS server even if the subnet or the tunnel is gone. Errors are
  // ignored, because the address disappears with the last such container.
  if (const auto& containers = state_.overlay->status().containers) {
    std::set<IpAddress> gateways;
    for (const network::LocalContainer& container : *containers) {
      if (container.gateway) gateways.insert(*container.gateway);
    }
    for (const IpAddress& gateway : gateways) (void)dns_.listen(gateway);
  }
  if (!state_.overlay->status().ready) return;
  for (const ContainerNetwork& network : config_.networks.all) {
    const std::vector<Prefix> own = state_.own_subnets(network);
    if (own.empty()) continue;
    const IpAddress at = network::node_address(own.front());
    const std::string error = dns_.listen(at);
    if (error.empty()) continue;
    state_.dns_error = "DNS is unavailable in network " + network.name + ": cannot listen on " +
                       at.to_string() + ": " + error;
  }
}

/// Writes node.json and the allocations if they changed, and otherwise verifies node.json every few
/// seconds. A disk can hang, so only one job runs at a time.
void NetworkModule::write_files() {
  const network::NodeFile& node = node_file_;
  const bool changed = !saved_ || node != written_;
  if (config_.state.directory.empty() || (!changed && Clock::now() < next_file_check_)) return;
  if (write_job_.is_running()) {
    write_pending_ = write_pending_ || changed;
    return;
  }
  if (const std::string problem = validation_error(node); !problem.empty()) {
    state_.disk_error = problem;
    return;
  }
  written_ = node;
  saved_ = true;
  next_file_check_ = Clock::now() + kOverlayUpdateInterval / 2;
  auto write = [node, changed, subnets = allocations_, directory = config_.state.directory] {
    const auto done = write_overlay_files(directory, node, *subnets, changed);
    return done ? std::string{} : done.error().message();
  };
  write_job_.start(runtime_.disk, std::move(write), [this](const std::string& error) {
    state_.disk_error = error;
    if (error.empty()) {
      if (std::exchange(write_pending_, false)) write_files();
      return;
    }
    saved_ = false;  // retry at the next update
    log_once_.warn("network: cannot write the network files that new containers need: " + error);
  });
}

// ---- API and health ----

void NetworkModule::add_routes(Router& router) {
  router.get("/v1/networks", {.watchable = true}, [this](const Request&) {
    return Reply{[status = network_status(state_), problems = network_problems(state_)] {
      return list_response(describe_networks(status, problems));
    }};
  });
}

void NetworkModule::add_status(api::Status& status, TimePoint /*now*/) const {
  status.networks = state_.is_configured();
}

void NetworkModule::check_health(HealthReport& report) {
  check_networks(network_problems(state_), report);
  if (state_.is_configured()) state_.firewall.add_gate_reasons(report);
}

}  // namespace muster::daemon
