#include "daemon/network/networks.hpp"

#include <algorithm>
#include <set>
#include <span>
#include <spdlog/spdlog.h>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/state_file.hpp"
#include "base/io/token.hpp"
#include "daemon/marathon/marathons.hpp"
#include "dns/io/sockets.hpp"
#include "network/core/addresses.hpp"
#include "network/core/previous_ranges.hpp"
#include "network/io/removal.hpp"
#include "network/io/tunnel.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kStandaloneInterval{500};
/// How often to check for changes that cause no notification.
constexpr Duration kOverlayUpdateInterval{5'000};
constexpr Duration kOverlayIdleInterval{3'600'000};
constexpr Duration kAgentCheckInterval{30'000};
/// The check interval while the agent is misconfigured or unreachable, because it is probably about
/// to restart.
constexpr Duration kAgentRecheckInterval{10'000};
constexpr std::size_t kMaxAllocationBytes = std::size_t{64} << 20;
constexpr unsigned kAnnounceStep = 16;  // the smallest change in used addresses to announce

/// Returns true if the node should request another subnet.
bool is_nearly_full(std::size_t used, std::size_t capacity) {
  constexpr std::size_t kFullPercent = 80;
  return used * 100 >= capacity * kFullPercent;
}

std::int64_t unix_seconds() {
  return std::chrono::duration_cast<std::chrono::seconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

std::optional<network::Mac> mac_of(std::uint64_t number) {
  if (number == 0) return std::nullopt;
  network::Mac mac{};
  for (std::size_t i = mac.size(); i > 0; number >>= 8) {
    mac[--i] = static_cast<std::uint8_t>(number & 0xFF);
  }
  return mac;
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

Networks::Networks(asio::any_io_executor control, asio::thread_pool& disk, const Config& config,
                   const cluster::Cluster& cluster, prometheus::Registry& registry,
                   ListenDns listen_dns)
    : control_{std::move(control)},
      disk_{disk},
      config_{config},
      cluster_{cluster},
      standalone_timer_{control_},
      paths_{control_, [this] { dirty_ = true; }},
      adoption_timer_{control_},
      agent_timer_{control_},
      registry_{registry},
      listen_dns_{std::move(listen_dns)},
      subnets_{config.networks.all, Clock::now()} {
  subnets_.set_adopts(!config.networks.adopt.empty());
  if (is_configured()) restore();
}

Networks::~Networks() = default;

/// Serves DNS on the gateway addresses, which exist once the tunnel is up.
void Networks::serve_dns() {
  dns_error_.clear();
  if (!config_.dns.enabled || overlay_ == nullptr) return;
  // A running container keeps its DNS server even if the subnet or the tunnel is gone. Errors are
  // ignored, because the address disappears with the last such container.
  if (const auto& containers = overlay_->status().containers) {
    std::set<IpAddress> gateways;
    for (const network::LocalContainer& container : *containers) {
      if (container.gateway) gateways.insert(*container.gateway);
    }
    for (const IpAddress& gateway : gateways) (void)listen_dns_(gateway);
  }
  if (!overlay_->status().ready) return;
  for (const ContainerNetwork& network : config_.networks.all) {
    const std::vector<Prefix> own = own_subnets(network);
    if (own.empty()) continue;
    const IpAddress at = network::node_address(own.front());
    const std::string error = listen_dns_(at);
    if (error.empty()) continue;
    dns_error_ = "DNS is unavailable in network " + network.name + ": cannot listen on " +
                 at.to_string() + ": " + error;
  }
}

/// Selects one path to probe for each other node, once the tunnel is up.
void Networks::update_probed_paths(const network::TunnelInput& input,
                                   const network::TunnelPlan& plan) {
  std::map<std::string, IpAddress> own;
  if (overlay_ != nullptr && overlay_->status().ready) {
    for (const network::OwnedSubnet& one : input.subnets) {
      const IpAddress at = network::node_address(one.subnet);
      if (std::ranges::binary_search(plan.addresses, at)) own.try_emplace(one.network, at);
    }
  }
  std::map<IpAddress, PathWatch::Path> paths;
  for (const network::OwnedSubnet& one : input.subnets) {
    const auto from = own.find(one.network);
    if (one.node == input.self || from == own.end() || !announcements_.contains(one.node)) continue;
    if (announcements_.at(one.node).find(network::configured_name(one.network)) == nullptr)
      continue;
    const std::uint32_t overhead = network::tunnel_overhead(one.node.family());
    const std::uint32_t peer_mtu =
        std::max<std::uint32_t>(announcements_.at(one.node).mtu, overhead);
    paths.try_emplace(one.node,
                      PathWatch::Path{one.node, from->second, network::node_address(one.subnet),
                                      std::min(plan.mtu, peer_mtu - overhead)});
  }
  std::vector<PathWatch::Path> all;
  all.reserve(paths.size());
  for (const auto& entry : paths) all.push_back(entry.second);
  paths_.set_paths(std::move(all));
}

asio::awaitable<void> Networks::adopt(asio::thread_pool& workers) {
  for (;;) {
    adoption_error_.clear();
    try {
      if (!config_.networks.adopt.empty()) {
        adoption_ = std::make_unique<NetworkAdoption>(control_, workers, config_, registry_);
        break;
      }
    } catch (const std::runtime_error& error) {  // the credentials for the master are unreadable
      adoption_error_ = std::string{"network.adopt: "} + error.what();
    }
    adoption_timer_.expires_after(adoption_error_.empty() ? kOverlayIdleInterval
                                                          : kOverlayUpdateInterval);
    (void)co_await adoption_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
  co_await adoption_->run(subnets_, [this] { dirty_ = true; });
}

asio::awaitable<void> Networks::watch_agent(asio::thread_pool& workers) {
  for (;;) {
    Duration pause = kOverlayIdleInterval;
    if (is_configured()) {
      auto checking =
          host::check_agent_cni(config::try_agent_options(config_), config_.networks.all, workers);
      const auto problems = co_await std::move(checking);
      agent_problems_ = problems.value_or(host::AgentCniProblems{});
      pause = problems && problems->empty() ? kAgentCheckInterval : kAgentRecheckInterval;
    }
    agent_timer_.expires_after(pause);
    (void)co_await agent_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
}

void Networks::restore() {
  if (config_.state.directory.empty()) return;
  const auto saved = read_file(config_.state.directory / "networks", kMaxAllocationBytes);
  if (!saved) return;
  allocations_ = cluster::load_subnets(*saved);
  subnets_.restore(allocations_);
  const auto last =
      read_file(config_.state.directory / network::kStateSubdirectory / network::kNodeFile,
                network::kMaxNodeFileBytes);
  if (!last) return;
  auto file =
      network::decode_node_file({reinterpret_cast<const char*>(last->data()), last->size()});
  if (file) node_file_ = *std::move(file);
  update_previous_ranges();
}

void Networks::reload() {
  subnets_.set_networks(config_.networks.all);
  subnets_.set_adopts(!config_.networks.adopt.empty());
  adoption_timer_.cancel();
  agent_timer_.cancel();
  dirty_ = true;
  standalone_timer_.cancel();
}

void Networks::set_self(const NodeId& self, bool may_write) {
  subnets_.set_self(self, may_write);
}

void Networks::receive_records(std::span<const cluster::RecordWrite> writes) {
  if (writes.empty()) return;
  subnets_.hear(writes);
  dirty_ = true;
}

/// Removes the overlay that a previous run left, if no network is configured now.
void Networks::remove_previous_overlay() const {
  if (is_configured() || config_.state.directory.empty()) return;
  asio::post(disk_, [file = config_.state.directory / network::kStateSubdirectory /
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

asio::awaitable<void> Networks::run(bool standalone) {
  remove_previous_overlay();
  MemberList self_only;
  for (;;) {
    const bool updates = standalone && (is_configured() || overlay_ != nullptr);
    if (updates) {
      // update() recomputes everything for a new list, so replace the list only if it changed.
      if (self_only == nullptr || self_only->front().metadata != metadata_) {
        Member self;
        self.metadata = metadata_;
        self_only = std::make_shared<const std::vector<Member>>(1, std::move(self));
      }
      update(self_only, {}, [](const Member&) { return true; });
    }
    standalone_timer_.expires_after(updates ? kStandaloneInterval : kOverlayIdleInterval);
    (void)co_await standalone_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) break;
  }
  stopped_ = true;
  if (overlay_ != nullptr) overlay_->stop();
}

bool Networks::has_agent(const IpAddress& address) const {
  return std::ranges::any_of(cluster_.view().agents(), [&address](const auto& entry) {
    return std::ranges::find(entry.second->addresses, address) != entry.second->addresses.end();
  });
}

const std::map<std::string, std::string>& Networks::update(
    const MemberList& members, const NodeId& publisher,
    const std::function<bool(const Member&)>& may_write) {
  const TimePoint now = Clock::now();
  const bool inputs_changed = dirty_ || members != members_;
  if ((!inputs_changed && now < next_update_) || stopped_ ||
      (!is_configured() && overlay_ == nullptr))
    return metadata_;
  dirty_ = false;
  next_update_ = now + kOverlayUpdateInterval;
  const auto own = config_.node.own();
  if (!own) return metadata_;  // reported by problems()
  const std::uint32_t mtu_before = link_mtu_;
  const std::uint32_t mtu = network::mtu_of_address(*own);
  has_node_address_ = mtu != 0;
  if (has_node_address_) link_mtu_ = mtu;
  read_announcements(members);
  subnets_.decide({.members = *members_,
                   .publisher = publisher,
                   .may_write = may_write,
                   .has_agent = [this](const IpAddress& at) { return has_agent(at); }},
                  now, unix_seconds());
  const bool allocations_changed = subnets_.all() != allocations_;
  if (allocations_changed) {
    log_lost_subnets(allocations_);
    allocations_ = subnets_.all();
    saved_ = false;
  }
  const bool bridges_changed = container_settings_.refresh(*own);
  if (inputs_changed || allocations_changed || bridges_changed || link_mtu_ != mtu_before) {
    apply();
  } else {
    serve_dns();  // the DNS server may have become ready since the last call
    if (overlay_ != nullptr) write_files(node_file_);
  }
  update_used_counts();
  metadata_ =
      is_configured() ? to_metadata(own_announcement()) : std::map<std::string, std::string>{};
  return metadata_;
}

/// Updates the announced address counts in steps, because every change is gossiped to all nodes.
void Networks::update_used_counts() {
  if (overlay_ == nullptr) return;
  for (const ContainerNetwork& network : config_.networks.all) {
    const auto& used = overlay_->status().container_counts;
    const auto found = used.find(network.name);
    const unsigned now = found == used.end() ? 0 : found->second;
    unsigned& announced = used_[network.name];
    const unsigned difference = now > announced ? now - announced : announced - now;
    const bool full = is_nearly_full(now, capacity(network));
    if (difference >= kAnnounceStep || (difference > 0 && (full || now == 0 || announced == 0)))
      announced = now;
  }
}

void Networks::read_announcements(const MemberList& members) {
  if (members == members_) return;
  members_ = members;
  announcements_.clear();
  unconfigured_.clear();
  unsupported_.clear();
  for (const Member& member : *members) {
    if (member.status != MemberStatus::alive) continue;
    if (const auto part = cluster::network_part(member)) {
      announcements_.insert_or_assign(part->address, *part);
    } else if (!member.endpoints.empty()) {
      const auto capabilities = member.metadata.find(std::string{kAbilitiesKey});
      const bool supports_overlay = capabilities != member.metadata.end() &&
                                    capabilities->second.find(kHasNetworks) != std::string::npos;
      (supports_overlay ? unconfigured_ : unsupported_)
          .push_back(member.endpoints.front().address.to_string());
    }
  }
  std::ranges::sort(unconfigured_);
  std::ranges::sort(unsupported_);
  update_down_hosts();
}

void Networks::update_down_hosts() {
  std::map<IpAddress, TimePoint> down;
  for (const Member& member : *members_) {
    if (member.status != MemberStatus::host_down) continue;
    const auto part = cluster::network_part(member);
    if (!part || announcements_.contains(part->address)) continue;  // or a new node has its address
    const auto known = down_since_.find(part->address);
    down.emplace(part->address, known == down_since_.end() ? Clock::now() : known->second);
  }
  down_since_ = std::move(down);
}

/// Logs the subnets that this node lost because a partition allocated them twice.
void Networks::log_lost_subnets(const cluster::SubnetMap& before) {
  const IpAddress own = *config_.node.own();
  for (const auto& [key, record] : before) {
    const auto now = subnets_.all().find(key);
    if (record.node != own || now == subnets_.all().end() || now->second.node == own) continue;
    spdlog::error(
        "network: subnet {} of network {} was assigned twice and belongs to {}, which had it "
        "first; local containers in that subnet are unreachable from other nodes until you restart "
        "them",
        key.subnet.to_string(), key.network, now->second.node.to_string());
  }
}

std::vector<Prefix> Networks::own_subnets(const ContainerNetwork& network) const {
  const std::string_view name = network::configured_name(network.name);
  std::vector<std::pair<std::int64_t, Prefix>> own;
  for (const auto& [key, record] : subnets_.all()) {
    if (key.network == name && record.node == config_.node.own() &&
        network.subnet.contains(key.subnet.address)) {
      own.emplace_back(record.since_seconds, key.subnet);
    }
  }
  std::ranges::sort(own);  // oldest first, so that the gateway stays the same
  std::vector<Prefix> out;
  out.reserve(own.size());
  for (const auto& [since, subnet] : own) out.push_back(subnet);
  return out;
}

/// Returns the subnets of all nodes, each with the name of the network whose range contains it.
std::vector<network::OwnedSubnet> Networks::routed_subnets(
    const std::vector<ContainerNetwork>& networks) const {
  std::vector<network::OwnedSubnet> subnets;
  subnets.reserve(subnets_.all().size());
  for (const ContainerNetwork& network : networks) {
    const std::string_view name = network::configured_name(network.name);
    for (const auto& [key, record] : subnets_.all()) {
      if (key.network != name || !network.subnet.contains(key.subnet.address)) continue;
      subnets.push_back({network.name, key.subnet, record.node, mac_of(record.mac)});
    }
  }
  return subnets;
}

std::size_t Networks::capacity(const ContainerNetwork& network) const {
  std::size_t capacity = 0;
  for (const Prefix& subnet : own_subnets(network)) {
    capacity += network::container_range(subnet, network.docker).size();
  }
  return capacity;
}

cluster::NetworkPart Networks::own_announcement() const {
  cluster::NetworkPart part{.address = *config_.node.own(),
                            .mtu = static_cast<std::uint16_t>(std::min(link_mtu_, 65535U)),
                            .port = config_.networks.port,
                            .networks = {}};
  for (const ContainerNetwork& network : config_.networks.all) {
    const auto used = used_.find(network.name);
    const unsigned count = used == used_.end() ? 0 : used->second;
    const auto owned = static_cast<unsigned>(own_subnets(network).size());
    const bool needs_more = owned > 0 && is_nearly_full(count, capacity(network));
    part.networks.push_back({.name = network.name,
                             .settings = cluster::settings_of(network),
                             .subnets = std::max(1U, owned + (needs_more ? 1 : 0)),
                             .used = count,
                             .draining = is_draining(network)});
  }
  return part;
}

network::NodeFile Networks::node_file(std::uint32_t mtu) const {
  network::NodeFile file;
  for (const ContainerNetwork& network : active_networks()) {
    network::NodeNetwork out{.name = network.name,
                             .cluster = network.subnet,
                             .cluster6 = network.subnet6,
                             .subnets = own_subnets(network),
                             .subnet6 = {},
                             .docker = network.docker,
                             .mtu = static_cast<std::uint16_t>(mtu),
                             .name_server = {}};
    if (!out.subnets.empty()) {
      if (network.subnet6) out.subnet6 = subnet6_of(*network.subnet6, out.subnets.front());
      if (config_.dns.enabled) out.name_server = network::node_address(out.subnets.front());
    }
    file.networks.push_back(std::move(out));
  }
  return file;
}

void Networks::apply() {
  if (link_mtu_ == 0) return;  // reported by problems()
  update_previous_ranges();
  network::TunnelInput input{.self = *config_.node.own(),
                             .port = config_.networks.port,
                             .link_mtu = link_mtu_,
                             .networks = active_networks(),
                             .subnets = {},
                             .announced_mtus = {},
                             .measured_mtus = paths_.reduced_mtus(),
                             .local_addresses = dns::local_addresses()};
  input.subnets = routed_subnets(input.networks);
  std::ranges::sort(input.local_addresses);
  for (const auto& [address, part] : announcements_)
    input.announced_mtus.emplace(address, part.mtu);
  network::OverlaySpec spec{
      .plan = plan_tunnel(input),
      .networks = config_.networks.all,
      .local_subnets = {},
      .node = {},
      .directory = {},
      .agent_port = config_.node.agent_port(),
      .suggest_forward_accept = config_.lb.enabled && !config_.lb.forward_accept};
  update_probed_paths(input, spec.plan);
  spec.node = node_file(spec.plan.mtu);
  container_settings_.add_to(spec.node, config_, subnets_.all(), announcements_);
  for (const network::NodeNetwork& network : spec.node.networks) {
    spec.local_subnets.insert(spec.local_subnets.end(), network.subnets.begin(),
                              network.subnets.end());
    if (network.subnet6) spec.local_subnets.push_back(*network.subnet6);
  }
  if (const auto& state = config_.state.directory; !state.empty()) {
    spec.directory = (state / network::kStateSubdirectory).string();
  }
  // Until the first check, the previous run's refusal stays in effect.
  const bool checked = overlay_ != nullptr && overlay_->status().containers;
  const std::string refusal = checked ? overlay_->status().refusal : node_file_.refusal;
  node_file_ = spec.node;
  node_file_.refusal = refusal;
  write_files(node_file_);
  report_ranges();
  if (overlay_ == nullptr) {
    overlay_ = std::make_unique<network::Overlay>(control_, [this] { dirty_ = true; });
  }
  update_metrics(spec.plan.members.size());
  overlay_->set_desired(std::move(spec));
  serve_dns();
}

/// Writes node.json and the allocations if they changed, and otherwise verifies node.json every few
/// seconds. A disk can hang, so only one job runs at a time.
void Networks::write_files(const network::NodeFile& node) {
  const bool changed = !saved_ || node != written_;
  if (config_.state.directory.empty() || (!changed && Clock::now() < next_file_check_)) return;
  if (writing_) {
    write_pending_ = write_pending_ || changed;
    return;
  }
  if (const std::string problem = validation_error(node); !problem.empty()) {
    disk_error_ = problem;
    return;
  }
  writing_ = true;
  written_ = node;
  saved_ = true;
  next_file_check_ = Clock::now() + kOverlayUpdateInterval / 2;
  asio::post(disk_, [this, node, changed, subnets = allocations_,
                     directory = config_.state.directory] {
    const auto done = write_overlay_files(directory, node, subnets, changed);
    asio::post(control_, [this, error = done ? std::string{} : done.error().message()] {
      writing_ = false;
      disk_error_ = error;
      if (error.empty()) {
        if (std::exchange(write_pending_, false)) write_files(node_file_);
        return;
      }
      saved_ = false;  // retry at the next update
      log_once_.warn("network: cannot write the network files that new containers need: " + error);
    });
  });
}

}  // namespace muster::daemon
