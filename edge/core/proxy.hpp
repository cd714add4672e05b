#pragma once

// Reconciles one HAProxy with the desired state. It produces runtime API commands for the running
// process and configuration files for the next one. Both derive from the same layout, so a reload
// applies only the changes that were waiting for it.

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "edge/core/apps.hpp"
#include "edge/core/config_text.hpp"
#include "edge/core/layout.hpp"
#include "edge/core/route_moves.hpp"
#include "edge/core/runtime_commands.hpp"
#include "edge/core/runtime_responses.hpp"
#include "edge/core/validation.hpp"

namespace muster::edge {

/// HAProxy's state, as reported by its stats socket or described by its configuration files.
struct HaproxyState {
  Backends backends;
  MapsByFile maps;
};
/// Returns the file names of all maps that muster maintains.
std::vector<std::string_view> all_maps();

/// Pending writes, by path relative to the configuration directory.
struct FileUpdates {
  bool all = false;  // the set is complete, so other backends are to be removed
  std::map<std::string, std::string> texts;
  std::string retained_digest = {};  // of the main file with MainSettings::retained_additions
};

class Proxy {
 public:
  explicit Proxy(MainSettings settings) : settings_{std::move(settings)} {}

  /// Replaces the known state. An unchanged state costs only a comparison.
  void adopt_haproxy_state(HaproxyState state);
  /// Returns the backends that have draining slots and are either unassigned or too full for a
  /// rolling deployment.
  std::vector<std::string> backends_short_of_slots() const;
  /// Frees the draining slots that have no connections left. `servers` may span several backends.
  void release_idle_slots(const std::vector<StatsRow>& servers);
  void set_settings(MainSettings settings);
  const MainSettings& settings() const noexcept { return settings_; }
  /// Sets the subset of wanted_binds() that HAProxy cannot open, with the reasons.
  void set_unavailable(std::map<Bind, std::string> binds);

  /// Returns the commands that bring HAProxy in line with `apps`, and assumes that they succeed.
  /// With `keep_ports`, no service port is removed, because Marathon has not reported them yet.
  std::vector<std::string> reconcile(Apps& apps, bool keep_ports);

  // The steps of reconcile(), for a caller that must not block its thread. `apps` must not change
  // between them.
  /// Takes the changes from `apps`.
  void queue_changes(Apps& apps, bool keep_ports);
  /// Examines up to `limit` queued ports. Returns true if more remain.
  bool update_demands(const Apps& apps, std::size_t limit);
  /// Returns true if apply_changes() will visit all apps, not only the changed ones.
  bool needs_full_pass() const noexcept { return needs_layout_ || send_maps_; }
  /// Returns the result of reconcile().
  std::vector<std::string> apply_changes(const Apps& apps);

  /// Returns the files that changed since the last call. Call it directly after reconcile().
  FileUpdates collect_file_updates(const Apps& apps);
  /// The read-only step of collect_file_updates().
  FileUpdates render_files(const Apps& apps) const;
  /// Records that `files`, the latest result of render_files(), will be written.
  void mark_written(const FileUpdates& files);
  /// Makes the next collect_file_updates() return all files.
  void mark_all_dirty() { write_all_ = true; }

  /// Returns true if collect_file_updates() would return more than changes of instances.
  bool has_structural_changes() const noexcept { return write_all_ || write_maps_; }
  bool has_unwritten_changes() const noexcept {
    return has_structural_changes() || !dirty_ports_.empty();
  }
  /// Returns true if a call since the last reconcile() requires another one before
  /// collect_file_updates().
  bool needs_reconcile() const noexcept {
    return needs_layout_ || send_maps_ || !pending_exclusions_.empty() || !ports_to_retry_.empty();
  }
  /// Returns the digest of the main file from the last collect_file_updates().
  const std::string& config_digest() const noexcept { return config_digest_; }
  /// Returns true if a process with this digest needs no reload for that file.
  bool accepts_digest(std::string_view digest) const {
    return digest == config_digest_ || (!digest.empty() && digest == retained_digest_);
  }

  /// Returns the dedicated sections of all apps. Call it directly after reconcile().
  std::vector<ConfigFragment> config_fragments(const Apps& apps) const;
  /// Excludes these ports from the next reconcile() until their labels or the settings change.
  void exclude_ports(std::map<AppPort, ExcludedPort> rejected) {
    pending_exclusions_ = std::move(rejected);
  }
  /// Ends all exclusions at the next reconcile().
  void retry_excluded();
  const std::map<AppPort, ExcludedPort>& excluded_ports() const noexcept { return excluded_; }

  /// Returns a one-word reason for a reload, or an empty string if none is needed. `running_digest`
  /// is the configuration digest of the running process.
  std::string_view reload_reason(std::string_view running_digest) const;
  /// Returns true if few spare backends remain. A reload at night adds more.
  bool short_of_spares() const noexcept { return layout_.short_of_spares; }
  /// Returns the backends in which an instance waits for a slot to drain.
  std::vector<std::string> backends_waiting_for_slots() const;

  /// An app port's backend in the running process.
  struct Placement {
    std::string backend;      // empty if unassigned
    bool waiting = false;     // needs a reload to get its backend
    std::size_t missing = 0;  // instances without a slot
  };
  Placement placement_of(const AppPort& port) const;
  /// Returns the routes of the running process.
  Routes::Tables current_routes(const Apps& apps) const { return routes_for(apps, layout_.now); }
  /// Returns the backends of the running process that have got a new app since the last call.
  std::vector<std::string> consume_reassigned_backends() { return std::exchange(reassigned_, {}); }
  /// Returns the routes that have passed to another app since the last call.
  RouteMoves consume_moves() { return std::exchange(moves_, {}); }
  const Backends& backends() const noexcept { return state_.backends; }
  /// Returns the app port that each backend is assigned to.
  const std::map<std::string, AppPort>& owners() const noexcept { return owners_; }
  /// Returns true if owners() may have changed since the last call.
  bool consume_owners_changed() { return std::exchange(owners_changed_, false); }
  /// Returns the listeners that were requested as of the last reconcile().
  const std::set<Bind>& wanted_binds() const noexcept { return wanted_binds_; }
  /// Returns the app ports whose service port is closed, with the reason.
  const std::map<AppPort, std::string>& closed_ports() const noexcept { return closed_ports_; }
  /// Returns the port numbers that the generated listeners use.
  std::set<Port> open_ports() const;
  ServicePorts service_ports(const Apps& apps) const;

 private:
  using Assignment = std::map<AppPort, std::string>;

  bool update_demand(const Apps& apps, const AppPort& port);
  bool is_excluded(const AppPort& port, const BackendSpec& wanted);
  bool apply_exclusions();
  bool matches_known_state(const HaproxyState& state) const;
  void assign_binds(const Apps& apps);
  void forget_shared_ports(const Apps& apps);
  void record_listener_moves(const Apps& apps, const std::map<Bind, AppPort>& previous_owners);
  std::string claim_bind(const AppPort& port, const PortRules& rules);
  bool owns_listener(const AppPort& port, const PortRules& rules) const;
  void place_port(const Apps& apps, const AppPort& port, std::vector<std::string>& commands);
  void drain_unassigned_backends(std::vector<std::string>& commands);
  MapsByFile maps_of(const Apps& apps, const Assignment& places) const;
  static Routes::Tables routes_for(const Apps& apps, const Assignment& places);
  void send_maps(const Apps& apps, std::vector<std::string>& commands);
  std::string backend_file(const Apps& apps, const std::string& backend, const AppPort* port) const;
  std::string port_text(const AppPort& port, const PortRules& rules, const std::string& backend,
                        std::size_t size, const std::set<Endpoint>& instances) const;
  std::string main_file(const Apps& apps, const MainSettings& settings) const;

  MainSettings settings_;
  std::map<Bind, AppPort> bind_owners_;  // the winning app port of each listener
  std::set<Bind> wanted_binds_;
  std::map<Bind, std::string> unavailable_binds_;  // with the reason
  std::map<AppPort, std::string> closed_ports_;
  HaproxyState state_;
  std::map<std::string, AppPort> owners_;
  std::vector<std::string> reassigned_;
  RouteMoves moves_;
  std::map<AppPort, BackendDemand> demands_;
  std::map<AppPort, std::size_t> unplaced_instances_;
  std::map<AppPort, ExcludedPort> pending_exclusions_;  // since the last reconcile()
  std::map<AppPort, ExcludedPort> excluded_;
  std::set<AppPort> ports_to_retry_;
  Layout layout_;
  std::string config_digest_;        // of the main file
  std::string retained_digest_;      // see FileUpdates
  std::set<AppPort> queued_ports_;   // for update_demands()
  std::set<AppPort> changed_ports_;  // for apply_changes()
  std::set<AppPort> ports_to_place_;
  std::set<AppPort> dirty_ports_;
  bool needs_layout_ = true;
  bool owners_changed_ = true;
  bool keep_ports_ = false;
  bool send_maps_ = false;
  bool write_maps_ = true;
  bool write_all_ = true;
};

}  // namespace muster::edge
