#pragma once

// From tasks to VIPs: which address leads to which backends.
//
// The problem: labels are free text, written by many people. Two apps may claim one address. One
// app may claim the address of a machine, and every node would then send that machine's
// connections to the app. And with 100,000 tasks a change of one must not cost a look at all.
//
// How it works:
//
// 1. A task's labels become offers: for each VIP label the endpoints of the task, with their
//    policy, place and health (`offers_of`). They are kept by label and task (`Declared`). What
//    follows from this node's addresses is worked out each time anew.
// 2. A label names a VIP by an address, or by a name. The address of a name comes from the
//    cluster's allocations.
// 3. One declaration owns an address at a time (`owners_`). Backends of different declarations
//    never mix. A label cannot claim an address that the cluster itself uses.
// 4. `desired` makes the `Service` of one VIP: it takes the offers to its owner, chooses
//    those that can serve (`select`: health, host, zone), leaves out those that do not answer
//    (`BackendHealth`), and lets new ones begin slowly (`SlowStart`).
// 5. `apply` says which VIPs may have changed. The caller asks for those alone, and compares them
//    with the kernel.
//
// A VIP exists as long as a task declares it, also without a backend that can serve: connections
// are then refused at once, where an address that nobody serves would let them hang.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "base/task.hpp"
#include "lb/core/backend_health.hpp"
#include "lb/core/policy_scope.hpp"
#include "lb/core/published_ports.hpp"
#include "lb/core/reserved_addresses.hpp"
#include "lb/core/select.hpp"
#include "lb/core/service.hpp"
#include "lb/core/slow_start.hpp"

namespace muster::lb {

/// The Vips this node should serve, kept up to date by deltas: the cost is what changed.
///
/// A Vip is there while a task declares it; a named one also needs an address from `vips`. It is
/// there even if no task of it is fit, so that it refuses at once rather than hangs. Where an
/// address is claimed twice, names go by the alphabet; backends of different declarations never
/// mix. Who writes an address out has it only if it is nobody's: that of a machine of the cluster
/// would take that machine away from all others, that of a named Vip all of its connections. A name
/// has its address also while it has no task, as allocations do.
class VipTable final : private BackendHealth::Declarations {
 public:
  /// More Vips than the address plan of any cluster has; what comes on top is left out.
  static constexpr std::size_t kMaxVips = 100'000;
  /// One slot each is the least a backend can have (slots.hpp).
  static constexpr std::size_t kMaxBackends = 8192;
  /// Problems kept until take_problems(); the rest is only not reported.
  static constexpr std::size_t kMaxProblems = 256;

  explicit VipTable(Policy policy = Policy::random) : policy_{policy} {}
  VipTable(const VipTable&) = delete;
  VipTable& operator=(const VipTable&) = delete;

  /// The addresses of this node, as often as they change; returns the Vips whose Service may differ
  /// now, sorted. A task whose agent has one of them runs here: it is served at its container's own
  /// address where there is one, and needs care when it dials itself. The node's zone is that of
  /// the agent with such an address.
  std::vector<Vip> set_node(const std::set<IpAddress>& addresses);

  /// Replaces the reserved addresses. Returns the VIPs that appear or disappear, sorted.
  std::vector<Vip> set_reserved(ReservedAddresses reserved);

  /// Returns the VIPs whose Service may differ now, sorted.
  std::vector<Vip> set_policy_scope(PolicyScope scope);
  /// Replaces this node's published ports. A connection is translated only once, so a backend at
  /// such a port is served at its container. Returns the VIPs that may have changed, sorted.
  std::vector<Vip> set_published_ports(PublishedPorts ports);
  /// Maps the VIP's backends in local containers to the host endpoints that their tasks declare.
  std::map<Endpoint, Endpoint> host_endpoints(const Vip& vip) const;

  /// Takes in what changed; returns the Vips whose Service may differ now, sorted. Up to and with
  /// the first `complete` delta backends count as known for long; those that come after `now`
  /// start slowly where their Vip's policy says so.
  std::vector<Vip> apply(const ClusterDelta& delta, TimePoint now = {});

  /// After an ejection or its end, the VIP's Service may differ.
  BackendHealth& health() noexcept { return health_; }
  const BackendHealth& health() const noexcept { return health_; }
  /// Those that start slowly get more, and backends whose rest is over by `now` are tried; returns
  /// the Vips whose Service may differ now.
  std::vector<Vip> advance(TimePoint now);
  /// Returns when advance() or BackendHealth::take_due_probes() has work to do.
  std::optional<TimePoint> next() const;
  const SlowStart& slow_start() const noexcept { return slow_start_; }

  /// See BackendHealth::set_inherited(). These backends are no part of a Service.
  void set_inherited(std::map<Vip, std::set<Endpoint>> backends);
  /// Returns the backends of the VIP's drained tasks.
  std::set<Endpoint> drained(const Vip& vip) const;

  /// What `vip` should be; none: nobody declares it.
  std::optional<Service> desired(const Vip& vip) const;
  /// The same once all of its backends have warmed up: with the weights that were declared.
  std::optional<Service> warmed_up(const Vip& vip) const;

  /// Backends of `vip` that could serve and get nothing from this node, because others are nearer
  /// (VipPolicy::locality) or because of a canary label; sorted.
  std::vector<Endpoint> standby(const Vip& vip) const;

  struct Fault {
    bool host_down = false;
    bool last_resort = false;
    std::optional<FailureCause> failure = {};  // of connections from this node
    bool refuses() const noexcept { return failure && is_refusal(*failure); }
  };
  /// Returns the backends that have a fault, whether or not they still receive connections.
  std::map<Endpoint, Fault> faults(const Vip& vip) const;
  /// Returns the tasks that declare the VIP, sorted.
  std::vector<TaskKey> tasks_of(const Vip& vip) const;
  /// Returns why an address label cannot be a VIP on this node, or an empty string.
  std::string_view whose(const VipLabel& label) const;

  /// The address of this node by which the cluster knows it: its agent's, else its master's. None:
  /// there is neither, or not yet.
  std::optional<IpAddress> known_by(Family family) const;

  /// As desired(vip)->name, but cheap; empty: nobody declares it.
  std::string name_of(const Vip& vip) const;

  bool is_declared(const Vip& vip) const { return owners_.contains(vip); }
  /// Returns true if a `[[vip]]` entry provides the backends. `vip` must be declared.
  bool is_static(const Vip& vip) const;
  std::vector<Vip> vips() const;
  /// Returns the VIPs that the label stands for on this node, whether or not a task declares it.
  std::vector<Vip> vips_of(const VipLabel& label) const;
  /// Returns the declared VIPs of the labels with this address or name, sorted. The name may lack
  /// its framework, and the result may include similar names.
  std::vector<Vip> vips_of_host(const std::string& host) const;
  std::size_t size() const noexcept { return owners_.size(); }

  std::vector<Problem> take_problems();

 private:
  /// Where tasks run: once for all that a framework has on an agent, and for each VIP policy.
  struct Place {
    FrameworkId framework;
    AgentId agent;
    std::vector<IpAddress> addresses;
    std::string zone;
    VipPolicy policy;
    std::optional<std::uint8_t> canary_percent;
  };
  struct AtPlace {
    std::size_t offers = 0;  // never none
    bool local = false;      // it is this node
  };
  /// Finds a Place without building one.
  struct PlaceQuery {
    const Task* task;
    VipPolicy policy;
    std::optional<std::uint8_t> canary_percent;
  };
  struct IsBefore {
    using is_transparent = void;
    static auto parts(const Place& place) {
      return std::tie(place.framework, place.agent, place.addresses, place.zone, place.policy,
                      place.canary_percent);
    }
    static auto parts(const PlaceQuery& query) {
      const Task& task = *query.task;
      return std::tie(task.framework_id, task.agent_id, task.agent_addresses, task.agent_zone,
                      query.policy, query.canary_percent);
    }
    bool operator()(const auto& a, const auto& b) const { return parts(a) < parts(b); }
  };
  using Places = std::map<Place, AtPlace, IsBefore>;

  /// One endpoint that a task offers to the Vips of a label. A task with more of them has as many
  /// offers, one without any has one that says so. There are very many: what tasks have in common
  /// is in `place`.
  struct Offer {
    TaskId task;
    Places::value_type* place;
    std::optional<Endpoint> at;      // none: it has no backend
    std::optional<Endpoint> inside;  // where its own node reaches it, if that is elsewhere
    TaskPreference preference = TaskPreference::never;
    bool host_down = false;
    bool has_group = false;  // network policy may deny some clients
    bool is_drained = false;
    friend bool operator==(const Offer&, const Offer&) = default;
  };
  using Offers = std::vector<Offer>;  // by framework and task
  using Offered = std::span<const Offer>;
  using Declared = std::map<VipLabel, Offers>;

  /// Finds or adds the place.
  Places::value_type* place_of(const PlaceQuery& query);
  /// By label. Their places may be new, and have no offers yet.
  std::vector<std::pair<VipLabel, Offer>> offers_of(const Task& task);
  /// Whether clients can be sent there.
  bool accepts(const Offer& offer) const;
  /// Says so if they cannot.
  void report_unusable_address(const Offer& offer);
  static std::pair<Offers::iterator, Offers::iterator> range_of(Offers& offers, const TaskKey& key);
  /// Those that follow may be none.
  void replace(Offers& offers, const TaskKey& key, std::vector<Offer> by);
  void leave(Places::value_type* place);
  /// Vips with tasks at these places may have changed.
  void touch_at(const std::function<bool(const Place&)>& concerned, std::set<Vip>& touched,
                bool recheck_addresses);
  /// Adds the VIPs that have a backend at one of these ports.
  void touch_published(const PublishedPorts& ports, std::set<Vip>& touched) const;
  /// Calls `visit` with each offer of an endpoint of that family that clients can be sent to, and
  /// with the endpoint as this node reaches it.
  template <class Visit>
  void each_backend(Offered offers, const Vip& vip, Visit visit) const {
    for (const Offer& offer : offers) {
      if (!offer.at || !accepts(offer)) continue;
      const Endpoint endpoint = reachable_endpoint(offer, vip.protocol);
      if (endpoint.address.family() == vip.endpoint.address.family()) visit(offer, endpoint);
    }
  }
  /// Returns the endpoint to which this node's clients are sent. The offer must have an endpoint.
  Endpoint reachable_endpoint(const Offer& offer, Protocol protocol) const;
  /// Whether one of them is this node's.
  bool is_here(const std::vector<IpAddress>& addresses) const;
  Candidates candidates_of(const Vip& vip, Offered offers) const;
  std::vector<Backend> select_from(const Vip& vip, Offered offers, const Candidates& candidates,
                                   VipPolicy::Locality locality) const;
  Distance distance_of(const Offer& offer) const;
  static VipPolicy policy_of(Offered offers);
  static bool has_canary(Offered offers);
  /// What a node's configuration declares (`[[vip]]`) is no task's: those that name it are left
  /// out.
  Offered offers_to(const Vip& vip) const;
  Policy spread_of(const VipPolicy& policy) const;
  Policy policy_for(const Vip& vip, const VipPolicy& policy) const;
  void update_slow_start(const std::set<Vip>& touched, TimePoint now);
  /// Says which have more backends than there is room for.
  void report_oversized_vips(const std::set<Vip>& touched);
  /// Returns the active class, and the better classes, whose members all refuse connections.
  std::vector<Endpoint> usable_backends(const Vip& vip, bool bypasses_host) const override;
  bool has_network_policy(const Vip& vip, const Endpoint& backend) const override;
  bool ejects_for_timeouts(const Vip& vip) const override;
  bool has_canary_label(const Vip& vip) const override;
  /// Whoever comes to where another's backend was has no past.
  void forget_replaced_backends(const std::set<Vip>& touched, const ClusterDelta& delta);
  void apply_agent(const Change<Agent>& change, std::set<Vip>& touched);
  /// `agent`: this node's; null: none is known.
  void set_agent(const Agent* agent, std::set<Vip>& touched);
  /// How many have an address.
  struct Holders {
    std::size_t machines = 0;  // agents and masters
    std::size_t names = 0;
    std::size_t schedulers = 0;
    std::size_t static_backends = 0;
    friend auto operator<=>(const Holders&, const Holders&) = default;
  };
  /// `address` is that of one more of a kind, or of one less.
  void count_holder(const IpAddress& address, std::size_t Holders::*kind, bool more,
                    std::set<Vip>& touched);
  /// `address` is this node's from now on, or no more.
  void set_own(const IpAddress& address, bool own, std::set<Vip>& touched);
  /// Counts schedulers and the backends of static VIPs as holders of their addresses.
  void count_servers(const ClusterDelta& delta, std::set<Vip>& touched);
  void apply_task(const Change<Task>& change, std::set<Vip>& touched);
  void apply_allocation(const Change<VipAllocation>& change, std::set<Vip>& touched);
  void apply_former(const Change<FormerVip>& change, std::set<Vip>& touched);
  /// `update` changes which Vips the labels of `host` are.
  template <class Update>
  void relabel(const decltype(VipLabel::host)& host, std::set<Vip>& touched, Update update);
  bool is_former(const VipLabel& label, const Vip& vip) const;
  void own(const VipLabel& label, std::set<Vip>& touched);
  void disown(const VipLabel& label, std::set<Vip>& touched);
  void problem(Problem found);

  Policy policy_;
  std::set<IpAddress> node_;
  ReservedAddresses reserved_;
  PolicyScope scope_;
  PublishedPorts published_;
  AgentId node_agent_;
  std::string node_zone_;
  std::map<AgentId, std::shared_ptr<const Agent>> agents_;
  std::size_t far_agents_ = 0;            // that have an address which is not a loopback one
  std::map<IpAddress, Holders> holders_;  // never of nobody
  std::map<VipName, VipAllocation> allocations_;
  std::map<VipName, std::vector<IpAddress>> former_;
  /// Without their policies: those are no part of what names a Vip. Never holds an empty list.
  /// Labels of one name are neighbours.
  Declared declared_;
  Declared::value_type* declared_last_ = nullptr;  // of it, where a task was put last
  Places places_;
  BackendHealth health_{*this};
  SlowStart slow_start_;
  bool complete_ = false;  // the first whole state has been taken in
  /// Vip -> the declarations that resolve to it; never none. First those whose address it is
  /// (false), then those whose it was.
  std::map<Vip, std::map<std::pair<bool, VipLabel>, const Offers*>> owners_;
  std::set<VipLabel> left_out_;  // for want of room
  std::vector<Problem> problems_;
};

}  // namespace muster::lb
