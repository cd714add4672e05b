#include "api/queries.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr Duration kConnectivityTimeout{45'000};  // exceeds the daemon's limit for all rounds

std::string show_connectivity(const api::Connectivity& test) {
  Rows rows{{"FROM", "TO", "CHECK", "ERROR", "FIX"}};
  for (const api::FailedPath& path : test.failed) {
    rows.push_back({path.from, path.to, path.what, path.why, path.remedy});
  }
  std::string notes;
  for (const std::string& note : *test.untested) notes += "not tested: " + printable(note) + '\n';
  if (!test.failed.empty()) return table(rows) + notes;
  // In a large cluster, each node tests only some peers.
  const bool all = test.nodes <= test.tries + 1;
  return plural(test.nodes, "node") + ": each reaches " +
         (all ? "every other node" : std::to_string(test.tries) + " others") + " over UDP and TCP" +
         (test.vip.empty() ? "; no VIP available to test"
                           : ", and " + printable(test.vip) + " by name") +
         '\n' + notes;
}

}  // namespace

int connectivity(const Target& target) {
  return show_document<api::Connectivity>(
      target, "/v1/connectivity?unprotected=true", show_connectivity,
      [](const api::Connectivity& test) { return test.failed.empty(); }, kConnectivityTimeout);
}

}  // namespace muster::cli
