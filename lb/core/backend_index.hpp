#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "base/preference.hpp"
#include "base/task.hpp"

namespace muster::lb {

/// Indexes the endpoints of tasks by their VIP labels. A change of a task touches only the lists of
/// the labels that it declares.
class BackendIndex {
 public:
  /// The fields that many tasks have in common. They are stored once.
  struct Placement {
    FrameworkId framework;
    AgentId agent;
    std::vector<IpAddress> agent_addresses;
    std::string zone;
    VipPolicy policy;
    std::optional<std::uint8_t> canary_percent;
    std::string source;  // the DNS name from which a `[[vip]]` entry has the backend
  };
  struct PlacementState {
    std::size_t references = 0;
    bool is_local = false;  // the agent runs on this node
  };
  using PlacementEntry = std::pair<const Placement, PlacementState>;

  /// One endpoint of a task, for one label. A task without endpoints has one offer without any.
  struct Offer {
    TaskId task;
    PlacementEntry* entry;
    std::optional<Endpoint> endpoint;
    std::optional<Endpoint> container_endpoint;  // set if the task's own node must use another one
    TaskPreference preference = TaskPreference::never;
    bool host_down = false;
    bool has_group = false;  // network policy may deny some clients
    bool is_drained = false;

    const Placement& placement() const noexcept { return entry->first; }
    bool is_local() const noexcept { return entry->second.is_local; }
    friend bool operator==(const Offer&, const Offer&) = default;
  };
  using Offers = std::vector<Offer>;  // sorted by framework and task
  /// The labels have no policy, because that is no part of a VIP's identity. No list is empty.
  using OffersByLabel = std::map<VipLabel, Offers>;

  enum class LabelEvent : std::uint8_t { added, changed, removed };
  using Listener = std::function<void(const VipLabel&, LabelEvent)>;

  explicit BackendIndex(std::function<void(Problem)> report) : report_{std::move(report)} {}
  BackendIndex(const BackendIndex&) = delete;
  BackendIndex& operator=(const BackendIndex&) = delete;

  // These three call `notify` for each label whose backends may have changed.
  void apply(const Change<Task>& change, const Listener& notify);
  /// Sets the addresses of this node.
  void set_node(std::set<IpAddress> addresses, const Listener& notify);
  /// The cluster is on a single host while all Mesos agents have only loopback addresses.
  void set_single_host(bool is_single_host, const Listener& notify);

  /// Returns true if clients can be sent to the offer's endpoint, which must be set.
  bool is_usable(const Offer& offer) const;
  /// A reference to a list stays valid until the listener returns from LabelEvent::removed.
  const OffersByLabel& by_label() const noexcept { return offers_; }
  /// Returns false until a task has had the option `direct_return`.
  bool has_seen_direct_return() const noexcept { return has_seen_direct_return_; }

 private:
  /// Finds a Placement without a copy of the task's fields.
  struct PlacementQuery {
    const Task* task;
    VipPolicy policy;
    std::optional<std::uint8_t> canary_percent;
    std::string_view source;
  };
  struct PlacementOrder {
    using is_transparent = void;
    static auto fields(const Placement& placement) {
      return std::tie(placement.framework, placement.agent, placement.agent_addresses,
                      placement.zone, placement.policy, placement.canary_percent, placement.source);
    }
    static auto fields(const PlacementQuery& query) {
      const Task& task = *query.task;
      return std::tie(task.framework_id, task.agent_id, task.agent_addresses, task.agent_zone,
                      query.policy, query.canary_percent, query.source);
    }
    bool operator()(const auto& a, const auto& b) const { return fields(a) < fields(b); }
  };
  using LabeledOffer = std::pair<VipLabel, Offer>;

  bool is_local(const Placement& placement) const;
  /// `label` has no policy.
  PlacementEntry* find_or_add(const PlacementQuery& query);
  void release(PlacementEntry* entry);
  /// Sorted by label. The offers hold no references to their placements yet.
  std::vector<LabeledOffer> offers_of(const Task& task);
  void report_unusable_address(const Offer& offer) const;
  void replace(Offers& offers, const TaskKey& key, Offers replacements);
  void withdraw(const VipLabel& label, const TaskKey& key, const Listener& notify);
  void declare(const VipLabel& label, const TaskKey& key, Offers offers, const Listener& notify);
  /// Calls `visit` with each offer that has one of the placements, and then notifies its label.
  void visit_offers(const std::set<const PlacementEntry*>& entries,
                    const std::function<void(const Offer&)>& visit, const Listener& notify) const;

  std::function<void(Problem)> report_;
  std::set<IpAddress> node_;
  bool is_single_host_ = true;
  bool has_seen_direct_return_ = false;
  OffersByLabel offers_;
  OffersByLabel::value_type* last_declared_ = nullptr;  // consecutive tasks often share a label
  std::map<Placement, PlacementState, PlacementOrder> placements_;
};

}  // namespace muster::lb
