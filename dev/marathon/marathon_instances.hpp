#pragma once

#include "dev/marathon/marathon_model.hpp"

namespace muster::dev {

/// Carries out the lifecycle of one app's instances at one point in time: their creation, launch,
/// status updates, relaunch and end. It does not decide how many instances run.
///
/// An instance that has ended stays in the record until remove_ended(), so that callers can iterate
/// over the instances while they stop them.
class InstanceLifecycle {
 public:
  InstanceLifecycle(AppRecord& record, Outbox& outbox, WallTime now)
      : record_{record}, outbox_{outbox}, now_{now} {}

  /// Schedules an instance of the latest version. A stopped resident instance is resumed first.
  void start();
  /// Kills the instance's task, and does not relaunch it.
  void stop(Instance& instance);
  void launch(Instance& instance, InstanceTask task);
  /// Applies a Mesos status update. Returns true if the number of instances needs a check.
  bool update(Instance& instance, const MesosStatus& status, std::size_t check);
  /// Applies the unreachableStrategy, as Marathon does when Mesos repeats the status of an
  /// unreachable task. Returns true if an instance needs a replacement.
  bool reconcile();
  void remove_ended();

 private:
  void emit_condition(const Instance& instance);
  void emit_status(const Instance& instance, const MesosStatus& status, std::size_t check = 0);
  void update_mesos_health(Instance& instance, const MesosStatus& status);
  void schedule_relaunch(Instance& instance);
  bool is_overdue(const Instance& instance, double seconds) const;
  /// Forgets an unreachable instance without waiting for its task to end.
  static void expunge(Instance& instance);

  AppRecord& record_;
  Outbox& outbox_;
  WallTime now_;
};

}  // namespace muster::dev
