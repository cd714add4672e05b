#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "dns/core/mesos_records.hpp"
#include "dns/core/record.hpp"
#include "dns/core/zone_draft.hpp"
#include "dns/core/zone_snapshot.hpp"

namespace muster::dns {

/// The times of a SOA record in seconds (RFC 1035 §3.3.13); DC/OS's values.
struct SoaTimes {
  std::uint32_t refresh = 60;
  std::uint32_t retry = 180;
  std::uint32_t expire = 86400;
  std::uint32_t minimum = 1;  // how long a resolver may remember that a name is not there
};

struct CatalogOptions {
  std::string domain = "mesos";
  std::uint32_t ttl_seconds = 5;
  SoaTimes soa{};           // of every zone
  std::string soa_mname{};  // of the domain; empty: ns1.<domain>
  std::string soa_rname{};  // of the domain; empty: root.ns1.<domain>
  Naming naming{};
  std::vector<IpAddress> node_addresses{};    // for ns1.<domain>, ns.spartan and thisnode
  std::vector<IpAddress> public_addresses{};  // for public.thisnode
  std::vector<std::pair<std::string, std::string>> aliases{};  // suffix -> zone, besides DC/OS' own
  /// Adds DC/OS's aliases `<zone>.<key>.dcos.directory`; empty: none.
  std::string cluster_key{};
  /// Names of ours that stand for another name, ours or not. Where the cluster has records of
  /// the same name, those are served instead.
  std::map<std::string, std::string> cnames{};
  /// Leaves records of tasks out that take no connections (their check fails or has not answered
  /// yet, or their host is down) while the same name has others of the same type.
  bool healthy_only = false;
  std::size_t max_names = 4'000'000;
  std::uint64_t hash_seed = 0;     // from outside: makes collisions unpredictable
  std::uint32_t first_serial = 1;  // e.g. unix time, so that it grows over restarts
};

/// Whether a name can be in `cnames`: why not, or empty. Of the zones that hold what runs only the
/// domain itself takes them.
std::string cname_problem(const CatalogOptions&, std::string_view name, std::string_view target);

/// Turns the cluster into zones. Each record has a count of who gives it, as several tasks may give
/// the same one; and what gave a record can say it again when it goes.
///
/// One thread. Costs what a delta changes.
class Catalog {
 public:
  static constexpr std::size_t kMaxProblems = 256;

  /// Throws std::invalid_argument for a domain, alias or cname that is wrong: checked at start.
  explicit Catalog(CatalogOptions);
  ~Catalog();
  Catalog(const Catalog&) = delete;
  Catalog& operator=(const Catalog&) = delete;

  /// stage() of the whole delta, then show() under the next serial.
  std::shared_ptr<const ZoneSnapshot> apply(const ClusterDelta&);

  /// Takes changes [from, from + count) of the delta, counted through all its vectors in their
  /// order, so that a large one can be taken in steps. See changes_in().
  void stage(const ClusterDelta&, std::size_t from, std::size_t count);
  static std::size_t changes_in(const ClusterDelta&) noexcept;

  /// Makes a snapshot of all that was taken. `complete` may only ever go from false to true. If
  /// anything changed the serial becomes `now`, in seconds on first_serial's clock: it never runs
  /// ahead, or secondaries would refuse what comes after a restart, or from another node.
  std::shared_ptr<const ZoneSnapshot> show(bool complete, std::uint32_t now);

  /// Something changed twice within a second, under one serial: who took the zone in between has to
  /// be shown another. show() does that, once it is called in a later second.
  bool owes_serial() const noexcept { return owes_serial_; }

  /// Whether show() would make the snapshot's table larger, and put every name in it anew.
  bool show_grows() const noexcept { return draft_.may_grow(changes_.size()); }

  const Suffixes& suffixes() const noexcept { return suffixes_; }
  const std::shared_ptr<const ZoneSnapshot>& snapshot() const noexcept { return snapshot_; }
  std::size_t names() const noexcept { return snapshot_->size(); }
  std::size_t records() const noexcept { return draft_.records(); }

  /// What was skipped since the last call; at most kMaxProblems.
  std::vector<Problem> take_problems() { return std::exchange(problems_, {}); }

 private:
  /// Whose a record is.
  struct Of {
    bool fit = true;           // nobody's whom healthy_only leaves out
    bool last_resort = false;  // served only if the name has no other record; never fit
    std::uint32_t agent = 0;   // a task's: a hash of its agent
    bool host = false;         // a task's or an agent's: its address is a host's
  };
  struct Address {
    std::uint64_t owner;  // a hash
    std::uint8_t size;
    bool local;  // it leads each client to itself
    std::array<char, 16> octets;
  };
  using Log = std::vector<Problem>*;
  void tell(const Record&, const Of&, int by);
  void tell_task(const Task&, int by, Log);
  void tell_service(const Record&, ZoneChange);
  void note_agent(const Change<Agent>&);
  void note_left_out();
  void note_problem(std::string kind, std::string where, std::string what);
  std::shared_ptr<const ZoneTable> make_zones() const;
  Suffixes make_suffixes() const;
  Zone& add_zone(ZoneTable&, std::string_view name) const;
  void add_own_zones(ZoneTable&) const;
  void add_special_zones(ZoneTable&) const;
  void add_aliases(ZoneTable&) const;
  std::string domain_mname() const;
  void add_fixed_records();

  CatalogOptions options_;
  Suffixes suffixes_;
  std::shared_ptr<const ZoneTable> table_;
  std::shared_ptr<const ZoneSnapshot> snapshot_;
  ZoneDraft draft_;
  ZoneChanges changes_;  // that the draft does not have yet
  std::set<Master> masters_;
  std::set<AgentId> local_agents_;  // whose only address is a loopback one
  std::size_t far_agents_ = 0;      // all others that have one
  std::vector<Address> addresses_;  // that the task which is being told has given
  std::vector<Problem> problems_;
  std::uint32_t serial_;
  bool owes_serial_ = false;
};

}  // namespace muster::dns
