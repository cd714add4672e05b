#include "dev/apps/app_recovery.hpp"

#include <algorithm>
#include <optional>

#include "dev/apps/app_fields.hpp"

namespace muster::dev {
namespace {

constexpr double kMaxUnreachableSeconds = 4e9;  // still fits a timer; about 127 years

void read_volumes(const JsonPlace& app, App& into) {
  const auto container = app.find("container");
  const auto volumes = container ? container->find_filled("volumes") : std::nullopt;
  if (!volumes) return;
  volumes->notice("muster-dev mounts no volumes; a persistent volume only pins instances to nodes");
  for (const JsonPlace& volume : volumes->items()) {
    if (!volume.value().is_object() || !volume.find("persistent")) continue;
    into.resident = true;
    volume.read_if_valid("persistent", [&](const JsonPlace& persistent) {
      const auto path = volume.find("containerPath");
      const auto size = persistent.find("size");
      if (!path || !size) volume.fail("a persistent volume needs containerPath and size");
      into.volumes.push_back({.container_path = path->text(), .size = size->number(0, 1e12)});
    });
  }
}

void read_unreachable_strategy(const JsonPlace& strategy, App& into) {
  if (strategy.value().is_string()) {
    strategy.one_of({"disabled"});
    into.replaces_unreachable = false;
    return;
  }
  strategy.only({"inactiveAfterSeconds", "expungeAfterSeconds"});
  if (const auto seconds = strategy.find("inactiveAfterSeconds")) {
    into.inactive_after_seconds = seconds->number(0, kMaxUnreachableSeconds);
  }
  if (const auto seconds = strategy.find("expungeAfterSeconds")) {
    into.expunge_after_seconds = seconds->number(0, kMaxUnreachableSeconds);
  }
  into.expunge_after_seconds = std::max(into.expunge_after_seconds, into.inactive_after_seconds);
}

void read_upgrade_strategy(const JsonPlace& strategy, App& into) {
  strategy.only({"minimumHealthCapacity", "maximumOverCapacity"});
  if (const auto fraction = strategy.find("minimumHealthCapacity")) {
    into.minimum_health_capacity = fraction->number(0, 1);
  }
  if (const auto fraction = strategy.find("maximumOverCapacity")) {
    into.maximum_over_capacity = fraction->number(0, 1);
  }
}

void read_kill_selection(const JsonPlace& parent, App& into) {
  if (const auto selection = parent.find_filled("killSelection")) {
    into.kills_oldest_first =
        selection->one_of({"YOUNGEST_FIRST", "OLDEST_FIRST"}) == "OLDEST_FIRST";
  }
}

void read_pod_backoff(const JsonPlace& backoff, App& into) {
  if (const auto field = backoff.find("backoff"))
    into.backoff_seconds = field->number(0, kMaxSeconds);
  if (const auto field = backoff.find("backoffFactor"))
    into.backoff_factor = field->number(1, 1000);
  if (const auto field = backoff.find("maxLaunchDelay")) {
    into.max_launch_delay_seconds = field->number(0, kMaxSeconds);
  }
}

}  // namespace

void read_recovery(const JsonPlace& app, App& into) {
  read_volumes(app, into);
  if (const auto strategy = app.find_filled("unreachableStrategy")) {
    read_unreachable_strategy(*strategy, into);
  }
  // The data of a resident instance is on its agent, so Marathon waits for that agent to return.
  if (into.resident) {
    into.replaces_unreachable = false;
    // Marathon's defaults for such apps: a volume serves one task at a time.
    into.minimum_health_capacity = 0.5;
    into.maximum_over_capacity = 0;
  }
  if (const auto strategy = app.find_filled("upgradeStrategy")) {
    read_upgrade_strategy(*strategy, into);
  }
  read_kill_selection(app, into);
}

void read_pod_scheduling(const JsonPlace& scheduling, App& into) {
  scheduling.only({"backoff", "upgrade", "killSelection", "unreachableStrategy"}, {"placement"});
  if (const auto backoff = scheduling.find("backoff")) read_pod_backoff(*backoff, into);
  if (const auto upgrade = scheduling.find("upgrade")) read_upgrade_strategy(*upgrade, into);
  if (const auto strategy = scheduling.find_filled("unreachableStrategy")) {
    read_unreachable_strategy(*strategy, into);
  }
  read_kill_selection(scheduling, into);
}

}  // namespace muster::dev
