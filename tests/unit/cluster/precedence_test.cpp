#include "cluster/core/precedence.hpp"

#include <doctest/doctest.h>

using namespace muster::cluster;

TEST_SUITE_BEGIN("cluster/core/precedence");

TEST_CASE(
    "resolve_conflict accepts, ignores or overwrites a record depending on the publisher state") {
  struct Row {
    const char* what;
    PublisherState state;
    bool same;
    bool in_snapshot;
    Resolution expected;
  };
  using enum PublisherState;
  using enum Resolution;
  const Row rows[] = {
      {"a follower receives a new record", follower, false, false, accept},
      {"a repeated record confirms a follower's row", follower, true, false, accept},
      {"a late record from the previous publisher", taking_over, false, false, accept},
      {"this node's own record returns", taking_over, true, false, ignore},
      {"a late saved record of a task that the snapshot lists", taking_over, false, true,
       overwrite},
      {"a late record of a task that the snapshot ended", taking_over, false, true, overwrite},
      {"a publisher on the other side of a partition", publishing, false, true, overwrite},
      {"likewise, for an object that Mesos never reported", publishing, false, false, overwrite},
      {"both publishers agree", publishing, true, true, ignore},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(resolve_conflict(row.state, row.same, row.in_snapshot) == row.expected);
  }
}

TEST_SUITE_END();
