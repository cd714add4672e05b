#pragma once

#include <vector>

#include "dev/marathon/marathon_instances.hpp"
#include "dev/marathon/marathon_model.hpp"

namespace muster::dev {

/// Decides, at one point in time, which of an app's instances to start and to stop.
class AppScheduler {
 public:
  AppScheduler(AppRecord& record, Outbox& outbox, WallTime now)
      : record_{record}, outbox_{outbox}, now_{now}, lifecycle_{record, outbox, now} {}

  /// Does all that the app's deployment can do now, and ends the deployment if it is complete.
  void advance_deployment();
  /// Starts or stops instances of any version until their number is right.
  void scale();

 private:
  /// Each returns true if the step is complete.
  bool advance_scale(Deployment& deployment);
  bool advance_restart(Deployment& deployment);
  bool advance_stop();

  void begin_restart(Deployment& deployment);
  /// Stops up to `count` instances of earlier versions.
  void stop_old(std::size_t count);
  bool is_old(const Instance& instance) const;
  bool is_available(const Instance& instance) const;
  std::vector<Instance*> wanted_instances();
  std::size_t stopping_count() const;

  AppRecord& record_;
  Outbox& outbox_;
  WallTime now_;
  InstanceLifecycle lifecycle_;
};

}  // namespace muster::dev
