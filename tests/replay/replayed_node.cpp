#include "tests/replay/replayed_node.hpp"

#include "base/io/periodic.hpp"

namespace muster::testing::replay {
namespace {

constexpr Duration kPollInterval{1'000};  // as in the daemon

}  // namespace

ReplayedNode::ReplayedNode(daemon::Runtime& runtime)
    : runtime_{runtime},
      state_{runtime,
             {.deliver = [this](const ClusterDelta& delta) { deliver(delta); },
              .before_timer = [this] { mesos_.report_master_activity(); },
              .zones = {}}} {}

void ReplayedNode::start() {
  mesos_.start(tasks_);
  marathon_.start(tasks_);
  state_.start(tasks_);
  tasks_.spawn(every(kPollInterval, [this] { mesos_.poll(); }));
}

void ReplayedNode::add_live_host(const IpAddress& address) {
  Member member;
  member.id = NodeId{address.to_string()};
  member.endpoints = {{address, *Port::from(61420)}};
  deliver(state_.cluster().set_members({&member, 1}, Clock::now()));
}

std::set<std::string> ReplayedNode::backends(const std::string& vip) const {
  std::set<std::string> addresses;
  for (const Vip& declared : vips_.vips()) {
    const auto service = vips_.desired(declared);
    if (!service || service->name + ':' + std::to_string(declared.endpoint.port.number()) != vip)
      continue;
    for (const Backend& backend : service->backends) {
      if (backend.weight > 0) addresses.insert(to_string(backend.endpoint));
    }
  }
  return addresses;
}

/// Mirrors Daemon::deliver().
void ReplayedNode::deliver(const ClusterDelta& delta) {
  if (const auto held = marathon_.hold_new_tasks(delta)) return deliver(*held);
  mesos_.request_snapshot_if_needed();
  if (state_.record(delta)) vips_.apply(delta, Clock::now());
}

}  // namespace muster::testing::replay
