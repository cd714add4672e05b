#include "cluster/core/precedence.hpp"

#include <doctest/doctest.h>

using namespace muster::cluster;

TEST_SUITE_BEGIN("cluster/core/word");

TEST_CASE("whose word counts") {
  struct Row {
    const char* what;
    PublisherState standing;
    bool same;
    bool named;
    Resolution verdict;
  };
  using enum PublisherState;
  using enum Resolution;
  const Row rows[] = {
      {"a follower takes what is new", follows, false, false, taken},
      {"and hears again what it has, or it would count as unconfirmed", follows, true, false,
       taken},
      {"what the former publisher wrote last, after we took over", takes_over, false, false, taken},
      {"our own adoption comes back", takes_over, true, false, confirms},
      {"a record from disk comes back late, and the snapshot has named the task", takes_over, false,
       true, answered},
      {"a task's end that the snapshot told is not undone by its last record", takes_over, false,
       true, answered},
      {"a publisher in the other half of a partition", publishes, false, true, answered},
      {"the same, of something that Mesos never named", publishes, false, false, answered},
      {"both say the same", publishes, true, true, confirms},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(resolve_conflict(row.standing, row.same, row.named) == row.verdict);
  }
}

TEST_SUITE_END();
