#include "daemon/networks.hpp"

#include <algorithm>
#include <span>
#include <spdlog/spdlog.h>
#include <system_error>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/state_file.hpp"
#include "base/io/token.hpp"
#include "daemon/marathons.hpp"
#include "network/core/addresses.hpp"
#include "network/io/removal.hpp"
#include "network/io/tunnel.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kStandaloneInterval{500};
/// How often to check for changes that cause no notification.
constexpr Duration kOverlayUpdateInterval{5'000};
constexpr Duration kOverlayIdleInterval{3'600'000};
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

}  // namespace

Networks::Networks(asio::any_io_executor control, asio::thread_pool& disk, const Config& config,
                   const cluster::Cluster& cluster, prometheus::Registry& registry,
                   ListenDns serve_dns)
    : control_{std::move(control)},
      disk_{disk},
      config_{config},
      cluster_{cluster},
      standalone_timer_{control_},
      paths_{control_, [this] { dirty_ = true; }},
      adoption_timer_{control_},
      registry_{registry},
      listen_dns_{std::move(serve_dns)},
      subnets_{config.networks.all, Clock::now()} {
  subnets_.set_adopts(!config.networks.adopt.empty());
  if (is_configured()) restore();
}

Networks::~Networks() = default;

/// Serves DNS on the gateway addresses, which exist once the tunnel is up.
void Networks::serve_dns() {
  dns_error_.clear();
  if (!config_.dns.enabled || !overlay_->status().works) return;
  for (const ContainerNetwork& network : config_.networks.all) {
    const std::vector<Prefix> own = own_subnets(network.name);
    if (own.empty()) continue;
    const IpAddress at = network::node_address(own.front());
    const std::string why = listen_dns_(at);
    if (why.empty()) continue;
    dns_error_ = "DNS is unavailable in network " + network.name + ": cannot listen on " +
                 at.to_string() + ": " + why;
  }
}

/// Selects one path to probe for each other node, once the tunnel is up.
void Networks::update_probed_paths(const network::TunnelInput& input,
                                   const network::TunnelPlan& plan) {
  std::map<std::string, IpAddress> own;
  if (overlay_ != nullptr && overlay_->status().works) {
    for (const network::OwnedSubnet& one : input.subnets) {
      const IpAddress at = network::node_address(one.subnet);
      if (std::ranges::binary_search(plan.own, at)) own.try_emplace(one.network, at);
    }
  }
  std::map<IpAddress, PathWatch::Path> paths;
  for (const network::OwnedSubnet& one : input.subnets) {
    const auto from = own.find(one.network);
    if (one.node == input.self || from == own.end() || !parts_.contains(one.node)) continue;
    const std::uint32_t overhead = network::tunnel_overhead(one.node.family());
    const std::uint32_t theirs = std::max<std::uint32_t>(parts_.at(one.node).mtu, overhead);
    paths.try_emplace(one.node,
                      PathWatch::Path{one.node, from->second, network::node_address(one.subnet),
                                      std::min(plan.mtu, theirs - overhead)});
  }
  std::vector<PathWatch::Path> all;
  all.reserve(paths.size());
  for (const auto& entry : paths) all.push_back(entry.second);
  paths_.want(std::move(all));
}

asio::awaitable<void> Networks::adopt(asio::thread_pool& workers) {
  while (config_.networks.adopt.empty()) {
    adoption_timer_.expires_after(kOverlayIdleInterval);
    (void)co_await adoption_timer_.async_wait(kToken);  // reload() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
  adoption_ = std::make_unique<NetworkAdoption>(control_, workers, config_, registry_);
  co_await adoption_->run(subnets_, [this] { dirty_ = true; });
}

void Networks::restore() {
  if (config_.state.directory.empty()) return;
  const auto saved = read_file(config_.state.directory / "networks", kMaxAllocationBytes);
  if (!saved) return;
  allocations_ = cluster::load_subnets(*saved);
  subnets_.restore(allocations_);
}

void Networks::reload() {
  subnets_.set_networks(config_.networks.all);
  subnets_.set_adopts(!config_.networks.adopt.empty());
  adoption_timer_.cancel();
  dirty_ = true;
  standalone_timer_.cancel();
}

void Networks::set_self(const NodeId& self, bool may_write) {
  subnets_.set_self(self, may_write);
}

void Networks::hear(std::span<const cluster::RecordWrite> writes) {
  if (writes.empty()) return;
  subnets_.hear(writes);
  dirty_ = true;
}

/// Removes the overlay that a previous run left, if no network is configured now.
void Networks::remove_previous_overlay() const {
  if (is_configured() || config_.state.directory.empty()) return;
  asio::post(disk_, [file = config_.state.directory / network::kFolder / network::kNodeFile] {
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
          network::some_of(done->users));
    } else {
      std::filesystem::remove(file, ignored);
      spdlog::info("network: no overlay network is configured; removed the tunnel and its rules");
    }
  });
}

asio::awaitable<void> Networks::run(bool alone) {
  remove_previous_overlay();
  MemberList only;
  for (;;) {
    if (alone && (is_configured() || overlay_ != nullptr)) {
      // decide() recomputes everything for a new list, so replace the list only if it changed.
      if (only == nullptr || only->front().metadata != metadata_) {
        Member self;
        self.metadata = metadata_;
        only = std::make_shared<const std::vector<Member>>(1, std::move(self));
      }
      decide(only, {}, [](const Member&) { return true; });
    }
    standalone_timer_.expires_after(alone && is_configured() ? kStandaloneInterval
                                                             : kOverlayIdleInterval);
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

const std::map<std::string, std::string>& Networks::decide(
    const MemberList& members, const NodeId& publisher,
    const std::function<bool(const Member&)>& may_write) {
  const TimePoint now = Clock::now();
  const bool told = dirty_ || members != members_;
  if ((!told && now < next_update_) || stopped_ || (!is_configured() && overlay_ == nullptr))
    return metadata_;
  dirty_ = false;
  next_update_ = now + kOverlayUpdateInterval;
  const auto own = config_.node.own();
  if (!own) return metadata_;  // reported by troubles()
  const std::uint32_t mtu_before = link_mtu_;
  if (const std::uint32_t mtu = network::mtu_of_address(*own); mtu != 0) link_mtu_ = mtu;
  read_announcements(members);
  subnets_.decide({.members = *members_,
                   .publisher = publisher,
                   .may_write = may_write,
                   .has_agent = [this](const IpAddress& at) { return has_agent(at); }},
                  now, unix_seconds());
  const bool given = subnets_.all() != allocations_;
  if (given) {
    log_lost_subnets(allocations_);
    allocations_ = subnets_.all();
    saved_ = false;
  }
  const bool bridges_changed = container_settings_.refresh(*own);
  if (told || given || bridges_changed || link_mtu_ != mtu_before || !disk_error_.empty()) {
    apply();
  } else {
    serve_dns();  // the DNS server may have become ready since the last call
  }
  update_used_counts();
  metadata_ = is_configured() ? to_metadata(own_part()) : std::map<std::string, std::string>{};
  return metadata_;
}

/// Updates the announced address counts in steps, because every change is gossiped to all nodes.
void Networks::update_used_counts() {
  if (overlay_ == nullptr) return;
  for (const ContainerNetwork& network : config_.networks.all) {
    const auto& used = overlay_->status().used;
    const auto found = used.find(network.name);
    const unsigned now = found == used.end() ? 0 : found->second;
    unsigned& told = used_[network.name];
    const unsigned difference = now > told ? now - told : told - now;
    const bool full = is_nearly_full(now, capacity(network));
    if (difference >= kAnnounceStep || (difference > 0 && (full || now == 0 || told == 0)))
      told = now;
  }
}

void Networks::read_announcements(const MemberList& members) {
  if (members == members_) return;
  members_ = members;
  parts_.clear();
  without_.clear();
  too_old_.clear();
  for (const Member& member : *members) {
    if (member.status != MemberStatus::alive) continue;
    if (const auto part = cluster::network_part(member)) {
      parts_.insert_or_assign(part->address, *part);
    } else if (!member.endpoints.empty()) {
      const auto can = member.metadata.find(std::string{kAbilitiesKey});
      const bool knows =
          can != member.metadata.end() && can->second.find(kHasNetworks) != std::string::npos;
      (knows ? without_ : too_old_).push_back(member.endpoints.front().address.to_string());
    }
  }
  std::ranges::sort(without_);
  std::ranges::sort(too_old_);
}

/// Logs the subnets that this node lost because a partition allocated them twice.
void Networks::log_lost_subnets(const cluster::SubnetMap& before) {
  const IpAddress own = *config_.node.own();
  for (const auto& [key, record] : before) {
    const auto now = subnets_.all().find(key);
    if (record.node != own || now == subnets_.all().end() || now->second.node == own) continue;
    lost_subnets_.push_back(key.subnet.to_string());
    spdlog::error(
        "network: subnet {} of network {} was assigned twice and belongs to {}, which had it "
        "first; local containers in that subnet are unreachable from other nodes until you restart "
        "them",
        key.subnet.to_string(), key.network, now->second.node.to_string());
  }
}

std::vector<Prefix> Networks::own_subnets(const std::string& network) const {
  std::vector<std::pair<std::int64_t, Prefix>> own;
  for (const auto& [key, record] : subnets_.all()) {
    if (key.network == network && record.node == config_.node.own()) {
      own.emplace_back(record.since_seconds, key.subnet);
    }
  }
  std::ranges::sort(own);  // oldest first, so that the gateway stays the same
  std::vector<Prefix> out;
  out.reserve(own.size());
  for (const auto& [since, subnet] : own) out.push_back(subnet);
  return out;
}

std::size_t Networks::capacity(const ContainerNetwork& network) const {
  std::size_t capacity = 0;
  for (const Prefix& subnet : own_subnets(network.name)) {
    capacity += network::for_containers(subnet, network.docker).size();
  }
  return capacity;
}

cluster::NetworkPart Networks::own_part() const {
  cluster::NetworkPart part{.address = *config_.node.own(),
                            .mtu = static_cast<std::uint16_t>(std::min(link_mtu_, 65535U)),
                            .port = config_.networks.port,
                            .networks = {}};
  for (const ContainerNetwork& network : config_.networks.all) {
    const auto used = used_.find(network.name);
    const unsigned count = used == used_.end() ? 0 : used->second;
    const auto has = static_cast<unsigned>(own_subnets(network.name).size());
    const bool needs_more = has > 0 && is_nearly_full(count, capacity(network));
    part.networks.push_back({.name = network.name,
                             .settings = cluster::settings_of(network),
                             .subnets = std::max(1U, has + (needs_more ? 1 : 0)),
                             .used = count});
  }
  return part;
}

network::NodeFile Networks::node_file(std::uint32_t mtu) const {
  network::NodeFile file;
  for (const ContainerNetwork& network : config_.networks.all) {
    network::NodeNetwork out{.name = network.name,
                             .cluster = network.subnet,
                             .cluster6 = network.subnet6,
                             .subnets = own_subnets(network.name),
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
  if (link_mtu_ == 0) return;  // reported by troubles()
  network::TunnelInput input{.self = *config_.node.own(),
                             .port = config_.networks.port,
                             .link_mtu = link_mtu_,
                             .networks = config_.networks.all,
                             .subnets = {},
                             .mtus = {},
                             .found = paths_.smaller()};
  input.subnets.reserve(subnets_.all().size());
  for (const auto& [key, record] : subnets_.all()) {
    input.subnets.push_back({key.network, key.subnet, record.node, mac_of(record.mac)});
  }
  for (const auto& [address, part] : parts_) input.mtus.emplace(address, part.mtu);
  network::OverlayWish wish{.plan = plan_tunnel(input),
                            .networks = config_.networks.all,
                            .own = {},
                            .node = {},
                            .folder = {}};
  update_probed_paths(input, wish.plan);
  wish.node = node_file(wish.plan.mtu);
  container_settings_.add_to(wish.node, config_, subnets_.all(), parts_);
  for (const network::NodeNetwork& network : wish.node.networks) {
    wish.own.insert(wish.own.end(), network.subnets.begin(), network.subnets.end());
    if (network.subnet6) wish.own.push_back(*network.subnet6);
  }
  if (const auto& state = config_.state.directory; !state.empty()) {
    wish.folder = (state / network::kFolder).string();
  }
  write_files(wish.node);
  if (overlay_ == nullptr) {
    overlay_ = std::make_unique<network::Overlay>(control_, [this] { dirty_ = true; });
  }
  update_metrics(wish.plan.members.size());
  overlay_->want(std::move(wish));
  serve_dns();
}

/// Writes node.json and the allocations. A disk can hang, so only one write runs at a time, and
/// changes made in the meantime are written afterwards.
void Networks::write_files(const network::NodeFile& node) {
  if (writing_ || config_.state.directory.empty() || (saved_ && node == written_)) return;
  if (const std::string problem = problem_of(node); !problem.empty()) {
    log_once_.warn("network: " + problem);
    return;
  }
  writing_ = true;
  written_ = node;
  saved_ = true;
  asio::post(disk_, [this, node, subnets = allocations_, directory = config_.state.directory] {
    std::error_code ignored;
    std::filesystem::create_directory(directory / network::kFolder, ignored);
    const std::string text = encode(node);
    auto done = replace_file(directory / network::kFolder / network::kNodeFile,
                             std::as_bytes(std::span{text}));
    if (done) done = replace_file(directory / "networks", cluster::save_subnets(subnets));
    asio::post(control_, [this, error = done ? std::string{} : done.error().message()] {
      writing_ = false;
      disk_error_ = error;
      if (error.empty()) {
        dirty_ = true;  // write any changes made in the meantime
        return;
      }
      written_ = {};  // retry at the next update
      log_once_.warn("network: cannot write the network files that new containers need: " + error);
    });
  });
}

}  // namespace muster::daemon
