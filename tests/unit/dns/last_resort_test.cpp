// The DNS records of unreachable, drained and replaced tasks.

#include <algorithm>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "dns_support.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

namespace {

using Addresses = std::vector<std::string>;

Task numbered_task(int number) {
  Task task = make_task("db." + std::to_string(number), "db");
  task.agent_id = AgentId{"a-S" + std::to_string(number)};
  task.agent_addresses = task.addresses = {ip("10.0.0." + std::to_string(number))};
  task.host_ports = {port(31000)};
  return task;
}

Addresses addresses_after(Catalog& catalog, const std::vector<Change<Task>>& changes) {
  ClusterDelta delta = complete_delta();
  delta.tasks = changes;
  const auto zones = catalog.apply(delta);
  Addresses found = ask(*zones, "db.marathon.mesos", type::kA).data(1);
  CHECK(ask(*zones, "_db._tcp.marathon.mesos", type::kSrv).data(1).size() == found.size());
  CHECK(ask(*zones, "db.marathon.autoip.dcos.thisdcos.directory", type::kA).data(1).size() ==
        found.size());
  std::ranges::sort(found);
  return found;
}

}  // namespace

TEST_CASE("DNS omits an unreachable or drained task while its app has a better task") {
  const Task first = numbered_task(1);
  Task unreachable = first;
  unreachable.host_down = unreachable.agent_unreachable = true;
  Task drained = first;
  drained.exclusion = Exclusion::drained;
  Task starting = numbered_task(2);
  starting.health = Health::pending;
  for (const bool healthy_only : {false, true}) {
    for (const Task& demoted : {unreachable, drained}) {
      CAPTURE(healthy_only);
      Catalog catalog{{.healthy_only = healthy_only}};
      addresses_after(catalog, {came(first)});
      CHECK(addresses_after(catalog, {became(first, demoted)}) == Addresses{"10.0.0.1"});
      // With healthy_only, a task that has not passed its Mesos check is no better than either.
      const Addresses with_starting = !healthy_only ? Addresses{"10.0.0.2"}
                                      : demoted.agent_unreachable
                                          ? Addresses{"10.0.0.1"}
                                          : Addresses{"10.0.0.1", "10.0.0.2"};
      CHECK(addresses_after(catalog, {came(starting)}) == with_starting);
      CHECK(addresses_after(catalog, {went(starting)}) == Addresses{"10.0.0.1"});
      CHECK(addresses_after(catalog, {came(numbered_task(3)), became(demoted, first)}) ==
            Addresses{"10.0.0.1", "10.0.0.3"});
    }
  }
}

TEST_CASE("DNS omits a replaced or superseded task even if its app has no other task") {
  for (const Exclusion exclusion : {Exclusion::replaced, Exclusion::superseded}) {
    const Task task = numbered_task(1);
    Task excluded = task;
    excluded.exclusion = exclusion;
    Catalog catalog{{}};
    addresses_after(catalog, {came(task)});
    CHECK(addresses_after(catalog, {became(task, excluded)}).empty());
  }
}
