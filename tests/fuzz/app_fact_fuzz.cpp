#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/assert.hpp"
#include "daemon/gossip/fact_records.hpp"

// The input is the value of an app fact's record.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace muster;
  const auto bytes = std::as_bytes(std::span{data, size});
  const cluster::RecordWrite record{{cluster::ShardKind::external, AgentId{"peer"}},
                                    {cluster::RecordKind::app_fact, "peer/1"},
                                    std::vector<std::byte>{bytes.begin(), bytes.end()}};
  muster::daemon::FactRecords records{NodeId{"self"}};
  const bool is_valid = records.receive(record, false, {}, {});
  const auto any = [](const NodeId&) { return true; };
  const auto facts = records.list(any, any, {});
  MUSTER_ASSERT(facts.size() == (is_valid ? 1U : 0U));
  for (const auto& fact : facts) MUSTER_ASSERT(fact.since_seconds >= 0 && fact.last_seconds >= 0);
  return 0;
}
