#include "network/io/policy/policy_enforcer.hpp"

#include <algorithm>
#include <optional>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/conntrack.hpp"
#include "base/io/cpu_time.hpp"
#include "base/io/kernel_features.hpp"
#include "base/io/named_pool.hpp"
#include "base/io/nft/table_watch.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/time.hpp"
#include "network/core/addresses.hpp"
#include "network/io/policy/policy_connections.hpp"
#include "network/io/policy/policy_schema.hpp"

namespace muster::network {
namespace {

using Descriptor = boost::asio::posix::stream_descriptor;

constexpr Duration kPolicyTick{1'000};
constexpr Duration kPolicyCheckInterval{30'000};
/// A plugin that has read the previous mode may create the tables again within this time.
constexpr Duration kPolicyRemovalTime{10'000};
/// A connection that stays open is reported again long before the daemon forgets its caller.
constexpr Duration kPolicySweepInterval{3'600'000};
/// Keeps a fight with another process from using a whole core.
constexpr Duration kPolicyRepairPause{50};
/// No event reports the address of a Docker container, so it is polled while the link is new.
constexpr Duration kFirstAddressPoll{10};
/// Reading the tables or conntrack takes at most one part in this many of a core.
constexpr int kPolicyIdleFactor = 50;

/// A counter restarts at zero when its table is replaced.
std::uint64_t counter_increase(std::uint64_t before, std::uint64_t now) {
  return now >= before ? now - before : now;
}

/// Returns true if a running container that muster-cni has protected is missing from the rules.
bool has_lost_rules(netlink::Socket& socket, const std::vector<ContainerFile>& containers) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  return routes && std::ranges::any_of(containers, [&](const ContainerFile& file) {
           // muster-cni sets `delays_reuse` only while policy is on.
           if (file.group.empty() || !file.delays_reuse) return false;
           // The link comes up after the rules are added, so it is checked first.
           const auto link = rtnl::find_link(*routes, container_interface(file.address));
           return link && *link && (*link)->is_up &&
                  !find_policy_element(socket, policy_schema::kContainers, file.address);
         });
}

/// Dumps the objects that match one attribute, and calls `each` with the attributes of each object.
template <class Header>
Result<void> dump_matching(netlink::Socket& socket, std::uint16_t type, std::uint16_t filter,
                           std::uint32_t value, const std::function<void(netlink::Bytes)>& each) {
  netlink::Writer query;
  query.begin(type, NLM_F_REQUEST | NLM_F_DUMP, socket.next_sequence(), Header{});
  query.u32(filter, value);
  query.end();
  return socket.request(query.bytes(), [&each](const netlink::Message& message) {
    each(message.attributes(sizeof(Header)));
  });
}

/// Reads the ports of Docker's overlay bridges, and the addresses in their containers' network
/// namespaces. This needs CAP_NET_ADMIN, but neither setns() nor the Docker socket.
DockerLinks read_docker_links(const NodeFile& node) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return std::nullopt;
  std::map<std::string, std::optional<std::uint32_t>> namespaces;  // their IDs, by link
  const auto add_link = [&namespaces](netlink::Bytes link) {
    namespaces.emplace(netlink::find(link, IFLA_IFNAME).text(),
                       netlink::find(link, IFLA_LINK_NETNSID).u32());
  };
  for (const NodeNetwork& network : node.networks) {
    if (!network.docker) continue;
    const auto bridge = rtnl::find_link(*socket, docker_bridge_name(network.name));
    if (!bridge || (*bridge && !dump_matching<ifinfomsg>(*socket, RTM_GETLINK, IFLA_MASTER,
                                                         (*bridge)->index, add_link))) {
      return std::nullopt;
    }
  }
  std::vector<DockerLink> links;
  for (const auto& [name, id] : namespaces) {
    DockerLink& link = links.emplace_back(DockerLink{name, {}});
    const auto add_address = [&](netlink::Bytes attributes) {
      const auto address = rtnl::parse_address(netlink::find(attributes, IFA_ADDRESS).value);
      if (address && is_overlay_address(node, *address)) link.addresses.push_back(*address);
    };
    if (id)
      (void)dump_matching<ifaddrmsg>(*socket, RTM_GETADDR, IFA_TARGET_NETNSID, *id, add_address);
  }
  return links;
}

/// Clears the fields that change with the cluster, and that no policy rule depends on.
NodeFile without_unused_fields(NodeFile node) {
  node.policy_labels_seen = false;
  for (NodeNetwork& network : node.networks) network.second_name_server.reset();
  return node;
}

void add_udp_ports(const RemoteContainer& container, std::set<Endpoint>& ports) {
  if (!container.bypasses_host_ports) return;
  for (const RemoteHostPort& port : container.host_ports) {
    if (port.protocol == Protocol::udp) ports.insert(port.host);
  }
}

}  // namespace

/// All members belong to the worker thread, except for post() and the destructor.
class PolicyEnforcer::Worker {
 public:
  Worker(boost::asio::any_io_executor control, std::function<void(Report)> on_report, bool was_on,
         std::vector<std::string> task_label_networks)
      : control_{std::move(control)},
        on_report_{std::make_shared<std::function<void(Report)>>(std::move(on_report))},
        admitted_networks_{std::move(task_label_networks)},
        expects_tables_{was_on} {}
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  ~Worker() {
    thread_.stop();
    thread_.join();
  }

  void post(std::function<void()> job) { boost::asio::post(thread_, std::move(job)); }
  void configure(Settings settings);
  void replace_containers(Memberships containers, RemoteContainers protected_containers);
  void update(const MembershipChanges& changes, const RemoteChanges& protected_containers);
  void set_task_labels(TaskLabelsByAddress labels, WaitingTasks waiting);

 private:
  bool is_on() const { return settings_.node.policy_mode != PolicyMode::off; }
  bool has_rules_for(const NodeFile& node) const;
  void update_nodes(const NodeAddresses& previous);
  bool open();
  void turn_off();
  void flush();
  TaskKnowledge task_knowledge() const {
    return {task_labels_, waiting_, settings_.containers_complete && settings_.has_recent_tasks};
  }
  void apply_task_labels();
  void update_leases(const StateDirectory& directory);
  Result<void> save_task_labels(const StateDirectory& directory);
  Result<void> save_admitted(const StateDirectory& directory, const PresentContainers& present);
  void check_links(Duration next_poll);
  bool reconcile(bool expects_change = false);
  void check_for_missed_damage();
  void watch();
  void watch_links();
  void repair();
  void schedule_tick();
  void tick();
  void update_connections();
  void end_denied_connections();
  void redirect_udp_flows();
  void read_callers(Report& report);
  void send_report();

  boost::asio::any_io_executor control_;
  std::shared_ptr<std::function<void(Report)>> on_report_;
  NamedPool thread_{"policy"};
  boost::asio::steady_timer tick_timer_{thread_};
  boost::asio::steady_timer repair_timer_{thread_};
  boost::asio::steady_timer address_timer_{thread_};
  std::optional<PolicyTable> table_;
  std::optional<nft::TableWatch> watch_;
  std::optional<Descriptor> descriptor_;
  std::optional<netlink::Socket> link_events_;
  Descriptor link_descriptor_{thread_};

  Settings settings_;
  PolicyPeers peers_;
  MembershipChanges pending_;
  RemoteChanges replaced_;              // the values that the kernel still has
  std::set<Endpoint> moved_udp_ports_;  // remote host ports whose flows may have the wrong server
  std::set<Denial> open_connections_;   // not reported yet
  TaskLabelsByAddress task_labels_;
  WaitingTasks waiting_;
  std::map<std::string, UniqueFd> leases_;      // of open starts, by network
  std::vector<std::string> admitted_networks_;  // those with task labels at the last admission
  std::set<IpAddress> admitted_;                // Docker's
  DockerLinks docker_links_;
  std::shared_ptr<const std::vector<ContainerFile>> containers_ =
      std::make_shared<const std::vector<ContainerFile>>();
  std::int64_t containers_version_ = 0;
  std::string error_;
  bool ticking_ = false;
  bool expects_tables_;  // the next check reports running containers that have lost their rules
  bool repaired_ = false;
  bool containers_replaced_ = false;  // the kernel may lack any of the peers' containers
  bool labels_changed_ = false;       // the kernel lacks the saved task labels
  bool repair_scheduled_ = false;
  bool sweep_due_ = false;  // open connections may no longer be allowed
  TimePoint last_check_{};
  TimePoint next_optional_check_{};
  TimePoint next_repair_{};
  TimePoint last_sweep_{};
  TimePoint next_sweep_{};
  TimePoint remove_until_{};
  std::optional<PolicyCounts> counts_;  // empty before the first report
  std::map<Denial, std::uint64_t> denials_;
};

void PolicyEnforcer::Worker::replace_containers(Memberships containers,
                                                RemoteContainers protected_containers) {
  peers_.containers = std::move(containers);
  peers_.protected_containers = std::move(protected_containers);
  containers_replaced_ = true;
  pending_.clear();
  for (const auto& [address, container] : peers_.protected_containers) {
    add_udp_ports(container, moved_udp_ports_);
  }
}

/// Returns true if the last reconcile() has applied the peers, and an equivalent node file.
bool PolicyEnforcer::Worker::has_rules_for(const NodeFile& node) const {
  return watch_ && error_.empty() && !containers_replaced_ &&
         without_unused_fields(node) == without_unused_fields(settings_.node);
}

void PolicyEnforcer::Worker::update_nodes(const NodeAddresses& previous) {
  const auto change = table_->update_nodes(settings_.node, peers_, previous, *containers_);
  if (!change || *change == NodeChange::restrictive) sweep_due_ = true;
  if (!change) reconcile(true);
}

void PolicyEnforcer::Worker::configure(Settings settings) {
  if (has_rules_for(settings.node)) flush();  // the queued changes refer to the previous nodes
  const bool is_incremental = has_rules_for(settings.node);
  settings_ = std::move(settings);
  peers_.containers_complete = settings_.containers_complete;
  const NodeAddresses previous_nodes = std::exchange(peers_.nodes, settings_.nodes);
  peers_.edges = settings_.edges;
  peers_.relays = settings_.relays;
  peers_.nodes_complete = settings_.nodes_complete;
  if (is_on()) {
    if (!link_events_ && !docker_subnets(settings_.node, Family::v4).empty()) watch_links();
    if (is_incremental &&
        !(settings_.containers_complete && table_->has_unconfirmed_containers())) {
      update_nodes(previous_nodes);
      apply_task_labels();  // they depend on the completeness of the state
    } else {
      sweep_due_ = true;
      reconcile(is_incremental);
    }
  } else {
    turn_off();
    remove_until_ = Clock::now() + kPolicyRemovalTime;
  }
  if (!std::exchange(ticking_, true)) schedule_tick();
}

void PolicyEnforcer::Worker::turn_off() {
  expects_tables_ = false;
  leases_.clear();
  admitted_networks_.clear();
  pending_.clear();
  replaced_.clear();
  descriptor_.reset();
  watch_.reset();
  auto table = PolicyTable::open();
  const auto removed = table ? table->remove() : Result<std::size_t>{table.error()};
  if (!removed) {
    spdlog::warn("policy: cannot remove the nftables table {}: {}", kPolicyTable,
                 removed.error().message());
  }
}

/// Returns false after setting `error_`.
bool PolicyEnforcer::Worker::open() {
  if (watch_) return true;
  auto table = PolicyTable::open();
  auto opened =
      table ? nft::TableWatch::open({kPolicyTable}, {table->socket().port()}) : table.error();
  if (!opened) {
    error_ = "cannot open a netlink socket: " + opened.error().message();
    return false;
  }
  table_.emplace(std::move(*table));
  watch_.emplace(std::move(*opened));
  descriptor_.emplace(thread_, ::dup(watch_->fd()));
  watch();
  return true;
}

void PolicyEnforcer::Worker::update(const MembershipChanges& changes,
                                    const RemoteChanges& protected_containers) {
  // Changes that are already queued join the same transaction.
  if (pending_.empty() && replaced_.empty()) post([this] { flush(); });
  for (const auto& [address, container] : protected_containers) {
    const auto old = peers_.protected_containers.extract(address);
    replaced_.try_emplace(address, old ? std::optional{old.mapped()} : std::nullopt);
    if (old) add_udp_ports(old.mapped(), moved_udp_ports_);
    if (!container) continue;
    add_udp_ports(*container, moved_udp_ports_);
    if (container->bypasses_host_ports && !container->host_ports.empty()) sweep_due_ = true;
    peers_.protected_containers.emplace(address, *container);
  }
  for (const auto& [address, group] : changes) {
    pending_.insert_or_assign(address, group);
    const auto old = peers_.containers.find(address);
    if (old != peers_.containers.end() && !old->second.empty()) sweep_due_ = true;
    if (group) {
      peers_.containers.insert_or_assign(address, *group);
    } else {
      peers_.containers.erase(address);
    }
  }
}

void PolicyEnforcer::Worker::flush() {
  if ((pending_.empty() && replaced_.empty()) || !is_on()) return;
  if (!error_.empty() || !table_->update(settings_.node, peers_, pending_, replaced_))
    reconcile(true);
  pending_.clear();
  replaced_.clear();
}

void PolicyEnforcer::Worker::set_task_labels(TaskLabelsByAddress labels, WaitingTasks waiting) {
  task_labels_ = std::move(labels);
  waiting_ = std::move(waiting);
  apply_task_labels();
}

void PolicyEnforcer::Worker::apply_task_labels() {
  if (!is_on()) return;
  const auto directory = StateDirectory::open(settings_.directory);
  if (!directory) return;
  if (!save_task_labels(*directory) || labels_changed_) reconcile();
}

/// Without a lease, muster-cni holds new containers. The next tick admits them if it has failed.
void PolicyEnforcer::Worker::update_leases(const StateDirectory& directory) {
  std::map<std::string, UniqueFd> previous = std::exchange(leases_, {});
  for (const std::string& network : settings_.node.policy_task_label_networks) {
    if (task_knowledge().expects_labels(network)) continue;
    UniqueFd& lease = leases_[network] = std::move(previous[network]);
    if (!lease.valid()) lease = directory.lease_open_starts(network);
  }
}

Result<void> PolicyEnforcer::Worker::save_task_labels(const StateDirectory& directory) {
  update_leases(directory);
  const auto previous = directory.task_labeled_containers();
  const bool is_current = settings_.containers_complete;
  docker_links_ = read_docker_links(settings_.node);
  const std::vector<ContainerFile> files = directory.containers();
  auto current = task_labeled_containers(files, task_labels_, is_current, previous);
  const auto docker =
      docker_containers(settings_.node, task_labels_, is_current, docker_links_, previous);
  current.insert(current.end(), docker.begin(), docker.end());
  if (current != previous) {
    // The connections that a container accepted before its labels were known must end.
    sweep_due_ = labels_changed_ = true;
    if (auto saved = directory.save_task_labeled_containers(current); !saved) return saved;
  }
  return save_admitted(directory, {files, docker, docker_links_});
}

Result<void> PolicyEnforcer::Worker::save_admitted(const StateDirectory& directory,
                                                   const PresentContainers& present) {
  const auto previous = directory.admitted_containers();
  const auto current =
      admit_containers(settings_.node, task_knowledge(), present, previous, admitted_networks_);
  if (current != previous) {
    labels_changed_ = true;
    if (auto saved = directory.save_admitted_containers(current); !saved) return saved;
  }
  admitted_ = admitted_docker_addresses(current);
  if (docker_links_) admitted_networks_ = settings_.node.policy_task_label_networks;
  return {};
}

/// Returns true if the kernel differed although none of the inputs had changed. The link of a
/// container without a file is such an input, and is not tracked.
bool PolicyEnforcer::Worker::reconcile(bool expects_change) {
  last_check_ = Clock::now();
  const auto cpu_start = thread_cpu_time();
  const bool was_applied = watch_ && error_.empty() && !containers_replaced_ && pending_.empty() &&
                           replaced_.empty() && table_->closed_without_file().empty();
  if (!open()) return false;
  const auto directory = StateDirectory::open(settings_.directory);
  if (!directory) {
    error_ = "cannot open " + settings_.directory + ": " + directory.error().message();
    return false;
  }
  if (std::exchange(expects_tables_, false) &&
      has_lost_rules(table_->socket(), directory->containers_with_task_labels())) {
    repaired_ = true;
  }
  const auto previous_version = std::exchange(containers_version_, directory->containers_version());
  const auto saved = save_task_labels(*directory);
  expects_change = std::exchange(labels_changed_, false) || expects_change;
  containers_replaced_ = false;
  replaced_.clear();
  const auto outcome = table_->reconcile(settings_.node, peers_, *directory, expects_change);
  error_.clear();
  if (!saved) {
    error_ = "cannot save task labels in " + settings_.directory + ": " + saved.error().message();
  }
  if (!outcome) {
    error_ = "cannot apply the nftables table " + std::string{kPolicyTable} + ": " +
             outcome.error().message();
    if (are_header_changes_forbidden()) {
      error_ += std::string{"; "} + kHeaderChangesForbidden + ", so run muster as root on the host";
    }
  } else if (*outcome == nft::TableChange::table) {
    counts_ = PolicyCounts{};
    denials_.clear();
  }
  if (outcome && *outcome >= nft::TableChange::rules) sweep_due_ = true;
  containers_ =
      std::make_shared<const std::vector<ContainerFile>>(directory->containers_with_task_labels());
  next_optional_check_ = last_check_ + (thread_cpu_time() - cpu_start) * kPolicyIdleFactor;
  return outcome && *outcome != nft::TableChange::none && was_applied && !expects_change &&
         directory->containers_version() == previous_version;
}

/// The sweep is unconditional, because an expected change can hide damage.
void PolicyEnforcer::Worker::check_for_missed_damage() {
  expects_tables_ = expects_tables_ || error_.empty();
  flush();
  if (reconcile()) repaired_ = true;
  sweep_due_ = true;
  update_connections();
}

void PolicyEnforcer::Worker::watch() {
  descriptor_->async_wait(Descriptor::wait_read, [this](const ErrorCode& error) {
    if (error || !watch_) return;
    const nft::TableWatch::Changes changes = watch_->drain();
    if (changes.foreign) repair();
    if (changes.lost) {
      check_for_missed_damage();
    } else if (changes.plugin_replaced) {
      reconcile();
    }
    watch();
  });
}

/// Docker can reuse an address before the next tick, which covers any failure here.
/// It has its own subscription, so that closing a reused address never waits for the control
/// thread.
void PolicyEnforcer::Worker::watch_links() {
  if (!link_events_) {
    auto socket = netlink::Socket::open(NETLINK_ROUTE);
    if (!socket || !socket->join(RTNLGRP_LINK)) return;
    link_events_ = *std::move(socket);
    link_descriptor_ = {thread_, ::dup(link_events_->fd())};
  }
  link_descriptor_.async_wait(Descriptor::wait_read, [this](const ErrorCode& error) {
    if (error) return;
    link_events_->drain();
    check_links(kFirstAddressPoll);
    watch_links();
  });
}

void PolicyEnforcer::Worker::check_links(Duration next_poll) {
  if (read_docker_links(settings_.node) != docker_links_) apply_task_labels();
  const auto lacks_address = [](const DockerLink& link) { return link.addresses.empty(); };
  if (settings_.node.policy_task_label_networks.empty() || next_poll >= kPolicyTick ||
      !docker_links_ || std::ranges::none_of(*docker_links_, lacks_address)) {
    return;
  }
  address_timer_.expires_after(next_poll);
  address_timer_.async_wait([this, next_poll](const ErrorCode& error) {
    if (!error) check_links(2 * next_poll);
  });
}

void PolicyEnforcer::Worker::repair() {
  if (std::exchange(repair_scheduled_, true)) return;
  repair_timer_.expires_at(next_repair_);
  repair_timer_.async_wait([this](const ErrorCode& error) {
    repair_scheduled_ = false;
    if (error || !is_on()) return;
    repaired_ = sweep_due_ = true;
    reconcile(true);
    update_connections();
    next_repair_ = Clock::now() + kPolicyRepairPause;
  });
}

void PolicyEnforcer::Worker::schedule_tick() {
  tick_timer_.expires_after(kPolicyTick);
  tick_timer_.async_wait([this](const ErrorCode& error) {
    if (!error) tick();
  });
}

void PolicyEnforcer::Worker::tick() {
  const TimePoint now = Clock::now();
  if (!is_on()) {
    turn_off();
    ticking_ = now < remove_until_;
    if (ticking_) schedule_tick();
    return;
  }
  if (read_docker_links(settings_.node) != docker_links_) apply_task_labels();
  for (const auto& entry : leases_) StateDirectory::renew_lease(entry.second);
  const auto directory = StateDirectory::open(settings_.directory);
  const bool files_changed = directory && directory->containers_version() != containers_version_;
  const bool is_check_due = files_changed || now - last_check_ >= kPolicyCheckInterval;
  if (!error_.empty() || (is_check_due && now >= next_optional_check_)) {
    reconcile();
  } else if (files_changed) {
    containers_ = std::make_shared<const std::vector<ContainerFile>>(
        directory->containers_with_task_labels());
    update_nodes(peers_.nodes);  // muster-cni leaves the set of a new address range empty
  }
  send_report();  // also notices the connections that conntrack has picked up
  sweep_due_ = sweep_due_ || now - last_sweep_ >= kPolicySweepInterval;
  update_connections();
  schedule_tick();
}

void PolicyEnforcer::Worker::update_connections() {
  const TimePoint start = Clock::now();
  if (!error_.empty() || start < next_sweep_) return;
  const auto cpu_start = thread_cpu_time();
  if (!moved_udp_ports_.empty()) redirect_udp_flows();
  if (sweep_due_) end_denied_connections();
  next_sweep_ = start + (thread_cpu_time() - cpu_start) * kPolicyIdleFactor;
}

void PolicyEnforcer::Worker::end_denied_connections() {
  // Missing knowledge must not end a connection.
  if (!settings_.containers_complete || !settings_.nodes_complete) return;
  sweep_due_ = false;
  last_sweep_ = Clock::now();
  auto sweep = sweep_connections(table_->socket(), settings_, *containers_,
                                 table_->remote_containers(), peers_.protected_containers);
  if (!sweep) {
    spdlog::warn("policy: cannot end connections that are no longer allowed: {}",
                 sweep.error().message());
    return;
  }
  if (sweep->ended > 0) {
    spdlog::debug("policy: ended {} connections that are no longer allowed", sweep->ended);
  }
  open_connections_.merge(sweep->tolerated);
}

/// A UDP flow keeps its translation for as long as its client sends.
void PolicyEnforcer::Worker::redirect_udp_flows() {
  std::map<Endpoint, Endpoint> targets;
  for (const auto& [address, container] : peers_.protected_containers) {
    if (!container.bypasses_host_ports) continue;
    targets.merge(host_port_targets(address, container, Protocol::udp, peers_.nodes));
  }
  std::set<Endpoint> moved;
  for (const Endpoint& port : std::exchange(moved_udp_ports_, {})) {
    moved.insert(port);
    const auto node = peers_.nodes.find(port.address);
    if (node == peers_.nodes.end()) continue;
    for (const IpAddress& address : node->second) moved.insert({address, port.port});
  }
  const auto is_stale = [&](const Endpoint& destination, const std::optional<Endpoint>& server) {
    const auto target = targets.find(destination);
    return moved.contains(destination) &&
           server != (target == targets.end() ? destination : target->second);
  };
  for (const Family family : {Family::v4, Family::v6}) {
    (void)conntrack::forget_udp(table_->socket(), family, is_stale);
  }
}

void PolicyEnforcer::Worker::read_callers(Report& report) {
  KernelDenials denials = read_denials(table_->socket());
  for (const auto& [denial, packets] : denials.packets) {
    const std::uint64_t increase = counter_increase(denials_[denial], packets);
    if (increase > 0) report.denials[denial] = increase;
  }
  denials_ = std::move(denials.packets);
  for (const auto& full : denials.full_sets) {
    report.lost_denials = true;
    if (!table_->forget_callers(full.first, full.second)) continue;
    std::erase_if(denials_, [&full](const auto& entry) {
      return std::pair{entry.first.source.family(), entry.first.kind} == full;
    });
  }
}

void PolicyEnforcer::Worker::send_report() {
  Report report{.error = error_,
                .repaired = std::exchange(repaired_, false),
                .containers = containers_,
                .docker_links = docker_links_,
                .admitted = admitted_,
                .counts = {},
                .denials = {}};
  if (table_) report.closed_without_file = table_->closed_without_file();
  const PolicyCounts counts = table_ ? read_policy_counts(table_->socket()) : PolicyCounts{};
  if (table_ && counts != counts_) {
    // The metrics start at zero, even if a previous run has left counters.
    const PolicyCounts before = std::exchange(counts_, counts).value_or(counts);
    report.counts = {counter_increase(before.denied, counts.denied),
                     counter_increase(before.audited, counts.audited),
                     counter_increase(before.unknown_source, counts.unknown_source)};
    if (counts.picked_up != before.picked_up) sweep_due_ = true;
    read_callers(report);
  }
  for (const Denial& open : std::exchange(open_connections_, {})) report.denials.try_emplace(open);
  boost::asio::post(control_, [weak = std::weak_ptr{on_report_}, report = std::move(report)] {
    if (const auto on_report = weak.lock()) (*on_report)(report);
  });
}

PolicyEnforcer::PolicyEnforcer(boost::asio::any_io_executor control,
                               std::function<void(Report)> on_report, bool was_on,
                               std::vector<std::string> task_label_networks)
    : worker_{std::make_unique<Worker>(std::move(control), std::move(on_report), was_on,
                                       std::move(task_label_networks))} {}

PolicyEnforcer::~PolicyEnforcer() = default;

void PolicyEnforcer::configure(Settings settings) {
  worker_->post([worker = worker_.get(), settings = std::move(settings)]() mutable {
    worker->configure(std::move(settings));
  });
}

void PolicyEnforcer::configure(Settings settings, Memberships containers,
                               RemoteContainers protected_containers) {
  worker_->post([worker = worker_.get(), settings = std::move(settings),
                 containers = std::move(containers),
                 remote = std::move(protected_containers)]() mutable {
    worker->replace_containers(std::move(containers), std::move(remote));
    worker->configure(std::move(settings));
  });
}

void PolicyEnforcer::set_task_labels(TaskLabelsByAddress labels, WaitingTasks waiting) {
  worker_->post(
      [worker = worker_.get(), labels = std::move(labels), waiting = std::move(waiting)]() mutable {
        worker->set_task_labels(std::move(labels), std::move(waiting));
      });
}

void PolicyEnforcer::update(MembershipChanges changes, RemoteChanges protected_containers) {
  worker_->post([worker = worker_.get(), changes = std::move(changes),
                 remote = std::move(protected_containers)] { worker->update(changes, remote); });
}

}  // namespace muster::network
