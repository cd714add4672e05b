#include "lb/core/calls.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace muster::lb {
namespace {

/// The weights of socket samples. An old socket may be long-lived, so it says little about the
/// rate.
constexpr double kNewSocketWeight = 1;
constexpr double kOldSocketWeight = 0.001;
constexpr double kMinWeight = kOldSocketWeight / 100;

/// Returns `nginx.service` for /system.slice/nginx.service, and an empty string for the root.
std::string_view cgroup_name(std::string_view cgroup) {
  return cgroup.substr(cgroup.rfind('/') + 1);
}

/// Returns true if the cgroup may contain several unrelated tasks.
bool is_shared(std::string_view cgroup) {
  constexpr std::array<std::string_view, 7> kSharedPrefixes{
      "docker.", "containerd.", "mesos-", "mesos_", "dcos-mesos", "podman.", "user@"};
  const std::string_view name = cgroup_name(cgroup);
  const bool slice = name.ends_with(".slice") || name == "init.scope";
  return name.empty() || slice || std::ranges::any_of(kSharedPrefixes, [name](auto start) {
           return name.starts_with(start);
         });
}

/// Returns a stable name for a container's cgroup, whose own name contains an ID that changes at
/// every start. Both /system.slice/docker-3f2a….scope and /docker/3f2a… become `docker container`.
/// Returns an empty string for other cgroups.
std::string container_kind(std::string_view cgroup) {
  const auto is_id = [](std::string_view text) {
    constexpr std::size_t kMinIdLength = 32;
    return text.size() >= kMinIdLength &&
           text.find_first_not_of("0123456789abcdef-") == std::string_view::npos;
  };
  constexpr std::string_view kScope = ".scope";
  std::string_view name = cgroup_name(cgroup);
  if (name.ends_with(kScope)) name.remove_suffix(kScope.size());
  std::string_view kind;
  if (is_id(name)) {
    kind = cgroup_name(cgroup.substr(0, cgroup.rfind('/')));
  } else if (const auto dash = name.rfind('-');
             dash != std::string_view::npos && is_id(name.substr(dash + 1))) {
    kind = name.substr(0, dash);
  } else {
    return {};
  }
  return std::string{kind} + (kind.empty() ? "container" : " container");
}

using CallTotals = std::map<std::pair<Caller, Vip>, Call>;

void add(CallTotals& totals, const Caller& from, const Vip& to, std::uint64_t open,
         double per_second) {
  Call& call = totals.try_emplace({from, to}, Call{.from = from, .to = to}).first->second;
  call.open += open;
  call.per_second += per_second;
}

/// Guesses the owner of a socket that was closed after conntrack was read.
Caller most_likely_caller(const HostCallers& host, const Vip& vip) {
  const auto shares = host.shares(vip);
  const auto largest = std::ranges::max_element(shares, {}, &std::pair<Caller, double>::second);
  return largest == shares.end() ? Caller{} : largest->first;
}

}  // namespace

void FlowCount::add_closed(double age_seconds) {
  ++closed;
  // The kernel rounds the remaining time down to whole seconds.
  if (age_seconds <= kRecentSeconds) ++recently_closed;
  latest_ages.insert(std::ranges::upper_bound(latest_ages, age_seconds), age_seconds);
  if (latest_ages.size() > kMinSample) latest_ages.pop_back();
}

double FlowCount::per_second(double retention_seconds) const noexcept {
  const auto recent_rate = static_cast<double>(recently_closed + reset) / kRecentSeconds;
  if (recently_closed + reset >= kMinSample) return recent_rate;
  const double window = latest_ages.size() < kMinSample ? retention_seconds : latest_ages.back();
  return static_cast<double>(latest_ages.size()) / window +
         static_cast<double>(reset) / kRecentSeconds;
}

void Flows::add(const Flow& flow, bool is_local) {
  auto found = counts.find({flow.source, flow.vip});
  const bool has_room = found != counts.end() || counts.size() < kMaxPairs;
  const bool needs_socket_lookup = is_local && flow.stage == Flow::Stage::open;
  if (!has_room || (needs_socket_lookup && local.size() >= kMaxLocalFlows)) {
    ++omitted;
    return;
  }
  if (found == counts.end()) found = counts.try_emplace({flow.source, flow.vip}).first;
  FlowCount& count = found->second;
  switch (flow.stage) {
    case Flow::Stage::open:
      ++count.open;
      if (is_local) local.push_back({flow.port, flow.vip});
      break;
    case Flow::Stage::reset:
      ++count.reset;
      break;
    case Flow::Stage::closed:
      count.add_closed(retention_seconds(flow.vip.protocol) - flow.remaining_seconds);
      break;
  }
}

Caller identify_caller(const SocketOwner& owner, const AddressBook& book) {
  if (const std::string* app = book.app_of_task(owner.task)) return {Caller::Kind::app, *app};
  const bool shared = is_shared(owner.cgroup);
  if (!shared) {
    std::set<std::string> apps;
    for (const Port port : owner.listening_ports) {
      if (const std::string* app = book.app_at_port(port)) apps.insert(*app);
    }
    if (apps.size() == 1) return {Caller::Kind::app, *apps.begin()};
  }
  std::string container = container_kind(owner.cgroup);
  if (!owner.program.empty() && (shared || !container.empty())) {
    return {Caller::Kind::process, owner.program};
  }
  return {Caller::Kind::process,
          container.empty() ? std::string{cgroup_name(owner.cgroup)} : std::move(container)};
}

void HostCallers::start_round() {
  scans_ = 0;
  for (auto& [vip, callers] : weights_) {
    for (auto& [caller, weight] : callers) weight /= 2;
    std::erase_if(callers, [](const auto& entry) { return entry.second < kMinWeight; });
  }
  std::erase_if(weights_, [](const auto& entry) { return entry.second.empty(); });
}

void HostCallers::start_scan() {
  ++scans_;
  previous_inodes_.swap(current_inodes_);
  current_inodes_.clear();
}

void HostCallers::add_sample(const Vip& vip, const Caller& caller, std::uint64_t inode) {
  const bool is_new = scans_ > 1 && !previous_inodes_.contains(inode);
  current_inodes_.insert(inode);
  weights_[vip][caller] += is_new ? kNewSocketWeight : kOldSocketWeight;
}

std::vector<std::pair<Caller, double>> HostCallers::shares(const Vip& vip) const {
  const auto found = weights_.find(vip);
  if (found == weights_.end()) return {};
  double total = 0;
  for (const auto& [caller, weight] : found->second) total += weight;
  std::vector<std::pair<Caller, double>> shares;
  for (const auto& [caller, weight] : found->second) shares.emplace_back(caller, weight / total);
  return shares;
}

std::vector<Call> aggregate_calls(const Flows& flows,
                                  const std::map<Flows::LocalFlow, Caller>& sockets,
                                  const HostCallers& host, const AddressBook& book) {
  CallTotals totals;
  for (const auto& [pair, count] : flows.counts) {
    const auto& [source, vip] = pair;
    const double rate = count.per_second(flows.retention_seconds(vip.protocol));
    if (!book.is_node(source)) {
      const std::string* app = book.app_at_address(source);
      const Caller from = app != nullptr ? Caller{Caller::Kind::app, *app}
                                         : Caller{Caller::Kind::address, source.to_string()};
      add(totals, from, vip, count.open, rate);
    } else if (rate > 0) {
      auto shares = host.shares(vip);
      if (shares.empty()) shares.emplace_back(Caller{}, 1);
      for (const auto& [caller, share] : shares) add(totals, caller, vip, 0, rate * share);
    }
  }
  for (const Flows::LocalFlow& entry : flows.local) {
    const auto found = sockets.find(entry);
    add(totals, found == sockets.end() ? most_likely_caller(host, entry.vip) : found->second,
        entry.vip, 1, 0);
  }
  std::vector<Call> calls;
  calls.reserve(totals.size());
  for (auto& [key, call] : totals) calls.push_back(std::move(call));
  return calls;
}

}  // namespace muster::lb
