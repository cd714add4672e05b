// Checks that each limit in docs/reference/limits.md and daemon/README.md matches the code and has
// a boundary test.

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "base/app.hpp"
#include "base/probe_schedule.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/external.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/vip_allocator.hpp"
#include "daemon/diagnosis/app_directory.hpp"
#include "daemon/http/blocking_queries.hpp"
#include "daemon/policy/denial_log.hpp"
#include "daemon/queries/calls.hpp"
#include "daemon/state/changes.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/forwarder.hpp"
#include "dns/core/upstream_stream.hpp"
#include "dns/io/backend_lookup.hpp"
#include "dns/io/relay.hpp"
#include "dns/io/tcp_connections.hpp"
#include "edge/core/empty_apps.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/rules.hpp"
#include "gossip/core/asker.hpp"
#include "gossip/core/dead_hosts.hpp"
#include "gossip/core/shard_types.hpp"
#include "gossip/core/types.hpp"
#include "lb/core/calls.hpp"
#include "lb/core/departed_tasks.hpp"
#include "lb/core/direct_return.hpp"
#include "lb/core/forward.hpp"
#include "lb/core/netns_choice.hpp"
#include "lb/core/outliers.hpp"
#include "lb/core/slow_start.hpp"
#include "lb/core/vip_table.hpp"
#include "lb/io/connections.hpp"
#include "lb/io/kernel/limits.hpp"
#include "lb/io/nft/counted_vips.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/io/client.hpp"
#include "mesos/core/master_info.hpp"
#include "mesos/core/zk_wire.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"
#include "metrics/http_server.hpp"
#include "network/core/policy.hpp"
#include "network/core/previous_ranges.hpp"
#include "tests/support/source_dir.hpp"

namespace muster {
namespace {

namespace fs = std::filesystem;

/// Formats a number like 1,000,000.
std::string format_count(std::size_t number) {
  std::string text = std::to_string(number);
  for (std::size_t at = text.size(); at > 3;) text.insert(at -= 3, ",");
  return text;
}

/// Formats a size as the page does: 64 KB, 1 MiB, 1 GiB.
std::string format_bytes(std::size_t number) {
  const char* const units[] = {" bytes", " KB", " MiB", " GiB"};
  std::size_t unit = 0;
  for (; unit < 3 && number % 1024 == 0; ++unit) number /= 1024;
  return format_count(number) + units[unit];
}

struct Line {
  std::string_view name;     // the first cell of the row
  std::size_t limit;         // must appear in the second cell; 0 if only the test checks it
  std::size_t second_limit;  // 0 if the row has only one
  std::string_view test;     // the name of the boundary test
};

constexpr Line kLines[] = {
    {"Tasks", cluster::kMaxTasks, 0, "more tasks than allowed are refused one by one"},
    {"VIPs", cluster::kMaxVips, lb::VipTable::kMaxVips,
     "a VIP that there was no room for is served once there is"},
    {"VIP addresses with direct return", lb::kMaxReturnAddresses, 0,
     "direct return: the limit of addresses"},
    {"Nodes with tasks, per VIP address with direct return", lb::kMaxReturnNodes, 0,
     "direct return: the limit of nodes"},
    {"SRV targets of a backend's name, and its addresses of each family", dns::kMaxSourceRecords, 0,
     "test_records_above_the_limit_are_cut_stably_and_reported"},
    {"VIPs per task", cluster::kMaxVipsPerPort, 0,
     "a task has so many VIPs and no more, since all share the room for them"},
    {"Data of one task", cluster::kMaxTaskBytes, 0,
     "a task's record has 64 KB and not an octet more"},
    {"Configuration file", std::size_t{1} << 20, 0, "a configuration file can have 1 MiB"},
    {"Ingress labels", kMaxEdgeLabel, kMaxEdgeLabels,
     "an overlong edge label is marked as truncated, and too many labels become one marker"},
    {"Drained and undrained tasks", cluster::kMaxDrains, 0,
     "drains above the limit are refused, and existing ones can still be undone"},
    {"Open connections that `least_connections` counts with `nft`, per node and address family",
     lb::nft::kMaxCountedElements, 0, "least_connections: a full set drops no connection"},
    {"Backends per VIP", lb::VipTable::kMaxBackends, 0,
     "where there are more backends than a VIP can have, those that serve come first"},
    {"Ended tasks with open connections, per node", lb::DepartedTasks::kMaxTasks, 0,
     "departed tasks: their number, their attempts and their lifetime are limited"},
    {"Queued resets of containers' connections, per node", 100'000, 0,
     "resets above the queue's limit are counted as errors"},
    {"Nodes that declare static VIPs", cluster::External::kMaxNodes, 0,
     "static VIPs from nodes above the limit are ignored"},
    {"DNS names", 4'000'000, 330'000,
     "names beyond the bound are left out, which is said once for each time they come"},
    {"Records per DNS response", 4'000, 1'200,
     "4,000 addresses and 1,200 SRV records of one name fit a TCP message"},
    {"Upstreams across all zones", dns::Forwarder::kMaxUpstreams, 0,
     "as many upstreams as are served may be named, over all zones, and no more"},
    {"Master state", std::size_t{1} << 30, 0,
     "a state as large as is read is taken, and one octet more leaves the last one serving"},
    {"Mesos agent state", std::size_t{64} << 20, 0,
     "an agent's state as large as is read is taken, and one octet more changes nothing"},
    {"JSON per task, agent or framework", std::size_t{8} << 20, 0,
     "a task of 8 MiB is read whole, and of a larger one the parts up to 1 MiB"},
    {"Masters in ZooKeeper", mesos::kMaxMasters, 0,
     "masters are the json.info nodes, by number, and nothing else"},
    {"ZooKeeper response", mesos::zk::kMaxFrame, 0,
     "an answer of ZooKeeper has up to 1 MiB, and a larger one ends the connection"},
    {"Marathon response", std::size_t{256} << 20, 0,
     "a response at the size limit is accepted, and a larger one is ignored"},
    {"Labels per Marathon app", marathon::kMaxLabels, marathon::kMaxLabel,
     "labels are limited in number and length, and package labels are skipped"},
    {"Ingress apps without tasks", edge::kMaxEmptyApps, 0,
     "edge ownership: the number of apps without tasks is limited"},
    {"Ingress routes (hosts × paths) per port", edge::kMaxPortRoutes, 0,
     "edge rules: a port that exceeds the host or path limit is not served"},
    {"Gossip members", gossip::kMaxMembers, 0,
     "where no member more is taken the newcomer is told, and those there are unharmed"},
    {"Dead hosts that a starting node learns of", gossip::kMaxDeadHosts, 0,
     "the 64 most recent dead hosts are reported"},
    {"Gossip shards", gossip::kMaxShards, 0,
     "two shards for each of 10,000 agents fit, and empty ones take no place from more"},
    {"Records per gossip shard", gossip::kMaxShardRecords, gossip::kMaxShardBytes,
     "a shard that is full takes changes, and room that was made"},
    {"Gossip record size", gossip::kMaxValue, 0,
     "a shard that is full takes changes, and room that was made"},
    {"Gossip member metadata", gossip::kMaxProfileBytes, 0,
     "what a member says of itself has 1,000 octets and not one more"},
    {"Pending queries per TLS upstream", dns::UpstreamStream::kMaxOutstanding, 0,
     "1,024 questions are under way to a TLS upstream, and more go to the next one"},
    {"Pending and unanswered queries per TLS connection", dns::UpstreamStream::kMaxIds, 0,
     "abandoned queries take no room, and the connection is replaced before IDs run out"},
    {"TCP connections to upstreams", dns::Relay::kMaxTcp, dns::Relay::kMaxTcp / 4,
     "slow names can hold 256 TCP connections to upstreams, and no more"},
    {"Pending forwarded names; waiting clients", dns::Forwarder::kMaxExchanges,
     dns::Forwarder::kMaxWaiters, "clients that wait are bounded, and what is over gets SERVFAIL"},
    {"Forwarded queries per TCP connection", dns::TcpConnections::kMaxForwarding, 0,
     "a TCP connection forwards 100 queries at a time, and further queries wait"},
    {"Copies of one forwarded response", dns::Forwarder::kMaxBurst, 0,
     "a large answer that very many wait for over TCP is cut for each"},
    {"Unread DNS responses per TCP connection", dns::TcpConnections::kMaxUnread, 0,
     "a TCP client is disconnected if its pending replies exceed the buffer limit"},
    {"DNS TCP connections", dns::TcpConnections::kMaxConnections,
     dns::TcpConnections::kMaxPerClient,
     "so many TCP connections of one client, and of all, and the one silent longest makes room"},
    {"HTTP connections", 64, 0, "when all connections are taken, the one idle longest makes room"},
    {"Blocking or cluster-wide HTTP requests", daemon::BlockingQueries::kMaxWaitingRequests,
     daemon::BlockingQueries::kMaxWaiters,
     "so many clients wait as there is room for, and take no place from anybody else"},
    {"Concurrent cluster-wide queries", gossip::kMaxAsked, 0,
     "a query above the concurrency limit is refused"},
    {"Queued HTTP requests for over 1,000 tasks or backends", 32, 0,
     "a list collects its data only in its turn, and lookups do not wait for it"},
    {"Tasks or backends in all running diagnoses of over 500", 25'000, 0,
     "large queries wait together up to a limit of items, and lists do not wait for them"},
    {"Service map pairs counted per node", lb::Flows::kMaxPairs, lb::Flows::kMaxLocalFlows,
     "flows beyond the size limits are counted as omitted"},
    {"Service map report per node", daemon::kMaxNodeReportBytes, 0,
     "a node's report keeps the busiest calls and counts the omitted connections"},
    {"Service map pairs per cluster", daemon::CallTable::kMaxCalls, 0,
     "the service map has a size limit and counts the connections beyond it"},
    {"Records in `/v1/records`", 100'000, 0, "the record limit has a default and a maximum"},
    {"Subdomain levels that an ingress suffix template matches", edge::kMaxSubdomainDepth, 0,
     "edge recipes: a suffix pattern matches a limited number of subdomain levels"},
    {"Previous overlay ranges that stay routed", network::kMaxPreviousRanges, 0,
     "the number of previous ranges is limited"},
    {"Entries in `MUSTER_ALLOW`", network::kMaxAllowEntries, 0,
     "the number of entries in MUSTER_ALLOW is limited"},
    {"Network policy groups", network::kMaxGroups, 0,
     "members of groups above the limit stay unknown"},
    {"Listed policy denials per node", daemon::DenialLog::kMaxRows, 0,
     "a full denial log drops its oldest row"},
    {"Listed ports per caller and app", daemon::DenialLog::kMaxRowsPerCaller, 0,
     "a caller's rows in the denial log are limited"},
    {"Change history", daemon::RecentChanges::kMax, 0,
     "recent changes: masses are one line, that grows while they come, and memory is bounded"},
    {"Per-VIP metric series", lb::ConnectionMetrics::kMaxSeries, 0,
     "connection series end at a bound, and that of all others does not fall either"},
    {"Per-backend metric series", lb::ConnectionMetrics::kMaxBackendSeries, 0,
     "series of backends end at a bound, and one has the rest"},
    {"IPv4 affinity clients (`nft`)", 65'536, 0,
     "65,536 clients with affinity are remembered, and more are balanced as without"},
    {"Container network namespaces", lb::netns::kMaxServed, 0,
     "of thousands of files as many are served as there is room for, and the rest is counted"},
    {"Files per namespace directory", lb::netns::kMaxEntries, 0,
     "so many files of a folder are looked at, and the rest is counted"},
    {"Namespace directories", lb::netns::kMaxFolders, 0,
     "as many folders may name namespaces as muster-netns takes"},
    {"Firewall chains (`lb.forward_accept`)", lb::forward::kMaxChains, 0,
     "more chains than there is room for are left, and said to drop"},
    {"Out-of-range VIPs accepted in those chains", lb::forward::kMaxServices, 0,
     "of VIPs outside the ranges so many are accepted, and the rest is counted"},
    {"Backends in slow start", lb::SlowStart::kMaxStarting, 0,
     "of backends that start so many do so slowly, the rest at once"},
    {"Backends tracked by outlier detection", lb::Outliers::kMaxTracked, 0,
     "pasts are bounded, and forgotten in time"},
    {"Backends ejected or being probed", ProbeSchedule::kMaxTracked, 0,
     "probes are limited, and results for removed backends are ignored"},
};

std::string read(const fs::path& path) {
  std::ifstream in{path};
  return {std::istreambuf_iterator<char>{in}, {}};
}

/// The cells of the rows below a heading.
std::vector<std::vector<std::string>> rows_below(const std::string& heading,
                                                 const char* file = "docs/reference/limits.md") {
  std::istringstream page{read(fs::path{testing::source_dir()} / file)};
  std::vector<std::vector<std::string>> rows;
  bool below = false;
  for (std::string line; std::getline(page, line);) {
    if (line.starts_with("## ")) below = line == "## " + heading;
    if (!below || !line.starts_with("| ")) continue;
    std::vector<std::string> cells;
    for (std::size_t at = 2, end = 0; (end = line.find(" |", at)) != std::string::npos;) {
      cells.push_back(line.substr(at, end - at));
      at = end + 3;
    }
    rows.push_back(std::move(cells));
  }
  REQUIRE(rows.size() > 1);
  rows.erase(rows.begin());  // the header
  return rows;
}

/// Returns the source of all C++ tests, with adjacent string literals joined.
std::string all_tests() {
  std::string text;
  for (const char* directory : {"tests/unit", "tests/sim", "tests/scenarios"}) {
    for (const auto& file :
         fs::recursive_directory_iterator{fs::path{testing::source_dir()} / directory}) {
      if (file.path().extension() != ".cpp") continue;
      if (file.path().filename() == "limits_page_test.cpp") continue;  // it lists every name
      text += read(file.path());
    }
  }
  text = std::regex_replace(text, std::regex{"\"\\s*\n\\s*\""}, "");
  for (const auto& file :
       fs::recursive_directory_iterator{fs::path{testing::source_dir()} / "tests/e2e"}) {
    if (file.path().extension() == ".py") text += read(file.path());
  }
  return text;
}

/// Rows whose limit is a constant private to config/vips.cpp, with that constant's name.
constexpr std::pair<const char*, const char*> kStaticVipRows[] = {
    {"Static VIPs (`[[vip]]`) per node", "kMaxVips"},
    {"Backends per static VIP", "kMaxBackends"},
};

std::size_t static_vip_limit(const std::string& constant) {
  const std::string source = read(fs::path{testing::source_dir()} / "config/vips.cpp");
  std::smatch match;
  REQUIRE(std::regex_search(source, match, std::regex{constant + " = ([0-9]+);"}));
  return std::stoul(match[1].str());
}

TEST_CASE("docs/reference/limits.md lists the limits in the code, and each has a test") {
  const std::string tests = all_tests();
  std::map<std::string, std::string> page;
  for (const auto& row : rows_below("Size limits")) page[row[0]] = row[1];
  for (const auto& row : rows_below("Internal limits", "daemon/README.md")) page[row[0]] = row[1];
  for (const Line& line : kLines) {
    CAPTURE(line.name);
    const std::string cell = page[std::string{line.name}];
    page.erase(std::string{line.name});
    for (const std::size_t limit : {line.limit, line.second_limit}) {
      CAPTURE(limit);
      const bool listed = cell.contains(format_count(limit)) || cell.contains(format_bytes(limit));
      CHECK((listed || limit == 0));
    }
    const std::string test{line.test};
    CHECK((tests.contains('"' + test + '"') || tests.contains("def " + test + '(')));
  }
  for (const auto& [row, constant] : kStaticVipRows) {
    CHECK(page[row] == format_count(static_vip_limit(constant)));
    page.erase(row);
  }
  for (const auto& [name, cell] : page) FAIL_CHECK("no test is listed for: " << name);
}

TEST_CASE("the default limits in options match docs/reference/limits.md") {
  const Port port = *Port::from(1);
  const metrics::HttpOptions http{.listen = {IpAddress{IpAddress::V4{}}, port}};
  CHECK(http.max_connections == 64);
  CHECK(http.max_listings == 32);
  CHECK(http.max_held_items == 25'000);
  CHECK(daemon::kMaxLookupItems == 1'000);
  CHECK(daemon::kMaxDiagnosedItems == 500);
  CHECK(cluster::ClusterOptions{}.max_tasks == cluster::kMaxTasks);
  CHECK(dns::CatalogOptions{}.max_names == 4'000'000);
  CHECK(marathon::ClientOptions{}.max_response_bytes == std::size_t{256} << 20);
  CHECK(mesos::ObserverOptions{}.max_response_bytes == std::size_t{1} << 30);
  CHECK(mesos::AgentPollerOptions{.agent = {false, "a", port}}.max_response_bytes == std::size_t{64}
                                                                                         << 20);
}

TEST_CASE("docs/reference/limits.md lists all monitored kernel limits") {
  std::vector<std::string> named;
  for (const auto& row : rows_below("Kernel limits")) named.push_back(row[0]);
  for (const lb::Limit& limit : lb::read_limits()) {
    CAPTURE(limit.name);
    CHECK(std::ranges::find(named, '`' + std::string{limit.name} + '`') != named.end());
  }
  CHECK(lb::LimitWatch::kWarn == 0.8);
  CHECK(read(fs::path{testing::source_dir()} / "docs/reference/limits.md").contains("80%"));
}

}  // namespace
}  // namespace muster
