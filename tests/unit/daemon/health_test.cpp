#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "base/gossip_tags.hpp"
#include "base/text.hpp"
#include "daemon/apps/app_health.hpp"
#include "daemon/dns/dns_status.hpp"
#include "daemon/edge/edge_health.hpp"
#include "daemon/gossip/gossip_health.hpp"
#include "daemon/health/node_rules.hpp"
#include "daemon/lb/lb_status.hpp"
#include "daemon/lifecycle/address_module.hpp"
#include "daemon/lifecycle/config_module.hpp"
#include "daemon/marathon/marathon_status.hpp"
#include "daemon/mesos/mesos_status.hpp"
#include "daemon/network/bgp_health.hpp"
#include "daemon/network/docker_module.hpp"
#include "daemon/network/network_health.hpp"
#include "daemon/policy/policy_summary.hpp"
#include "daemon/relay/direct_return_module.hpp"
#include "daemon/self_test/results.hpp"
#include "daemon/state/cluster_state.hpp"
#include "tests/support/golden.hpp"
#include "tests/unit/daemon/message_checks.hpp"

namespace muster::daemon {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;

constexpr TimePoint kStart{hours{1000}};

constexpr std::int64_t kUnixTime = 1'800'000'000;

/// The inputs of all health rules.
struct Inputs {
  cluster::Cluster::Status cluster = {};
  StateHealth state = {.file = "/var/lib/muster/state"};
  mesos::Observer::Status master = {};
  std::optional<mesos::AgentPoller::Status> agent = mesos::AgentPoller::Status{};
  std::vector<std::string> stopped_reporters = {};
  std::optional<GossipHealth> gossip =
      GossipHealth{.alive = 3, .port = 61420, .publisher = "10.0.0.2"};
  MarathonStatus marathon = {};
  LbHealth lb = {.balancer = lb::Balancer::Status{}};
  VipOutageTimes vip_outages = {};
  self_test::Results self_test = {};
  DnsHealth dns = {};
  EdgeHealth edge = {.responsive = true};
  std::vector<std::string> route_conflicts = {};
  std::vector<std::string> network_problems = {};
  std::vector<std::string> docker_problems = {};
  std::vector<std::string> policy_problems = {};
  BgpHealth bgp = {};
  std::string relay_error = {};
  AddressHealth address = {};
  ConfigHealth config = {};
  double descriptors_used = 0;
  std::vector<Certificate> certificates = {};
  std::vector<std::string> rejected_certificates = {};
};

HealthReport make_report(const Inputs& in) {
  HealthReport report{kStart, {}, in.certificates, in.rejected_certificates};
  check_state(in.state, report);
  in.self_test.check_health(report);
  check_agents(in.agent ? &*in.agent : nullptr, in.stopped_reporters, report);
  check_observer(in.master, true, report);
  check_marathon(in.marathon, report);
  if (in.gossip) check_gossip(*in.gossip, report);
  check_lb(in.lb, report);
  check_vip_outages(in.vip_outages, report);
  check_dns(in.dns, report);
  check_edge(in.edge, report);
  check_route_conflicts(in.route_conflicts, report);
  check_networks(in.network_problems, report);
  check_docker(in.docker_problems, report);
  check_policy(in.policy_problems, false, report);
  check_bgp(in.bgp, report);
  check_direct_return(in.relay_error, report);
  check_address(in.address, report);
  check_config(in.config, report);
  check_state_source(in.cluster, &in.master, in.gossip ? &*in.gossip : nullptr, report);
  check_certificates(kUnixTime, report);
  check_descriptors(in.descriptors_used, report);
  return report;
}

std::vector<Finding> check_all(const Inputs& in) {
  return make_report(in).findings;
}

/// Returns a follower in a cluster of three nodes.
Inputs healthy() {
  Inputs in;
  in.cluster.complete = true;
  in.master.state = mesos::SessionState::idle;
  in.master.access_error.clear();
  in.gossip->publisher_live_for = minutes{1};
  in.agent->state = "polling";
  in.lb.balancer->driver = "nft";
  in.lb.balancer->healthy = true;
  in.lb.balancer->limits = {{.name = "ports", .used = 10, .most = 28'000}};
  in.dns.server.ready = true;
  in.dns.server.upstreams = 2;
  return in;
}

std::string golden_line(const Finding& finding) {
  return std::string{finding.kind} + " (" + std::string{to_string(finding.level)} +
         "): " + finding.text + '\n';
}

TEST_CASE("a healthy node has no problem") {
  CHECK(check_all(healthy()).empty());

  Inputs alone = healthy();  // without gossip, the node connects to the master
  alone.gossip.reset();
  alone.agent.reset();
  alone.master.state = mesos::SessionState::subscribed;
  alone.master.last_event = kStart - seconds{15};
  CHECK(check_all(alone).empty());

  Inputs first = healthy();  // with gossip, but no other node
  first.gossip->alive = 1;
  first.gossip->publisher.clear();
  first.gossip->is_publisher = true;
  first.master.state = mesos::SessionState::polling;
  first.master.last_event = kStart - minutes{2};
  first.master.poll_interval = minutes{2};
  CHECK(check_all(first).empty());
}

TEST_CASE("each problem kind is reported with its cause") {
  struct Row {
    void (*inject)(Inputs&);
    std::string kind;
    Level level;
    std::vector<std::string> identifiers;  // inputs and commands that the text must contain
  };
  const std::vector<Row> rows{
      {[](Inputs& p) { p.gossip->isolated = true; }, "cut_off", Level::bad, {"61420"}},
      {[](Inputs& p) {
         p.gossip->alive = 1;
         p.gossip->down.hosts = {"10.0.0.2", "10.0.0.3"};
       },
       "cut_off",
       Level::bad,
       {"61420"}},
      {[](Inputs& p) {  // a firewall that rejects packets looks like a live host
         p.gossip->alive = 1;
         p.gossip->down.daemons = {"10.0.0.2", "10.0.0.3"};
       },
       "cut_off",
       Level::bad,
       {"61420"}},
      {[](Inputs& p) {
         p.gossip->alive = 5;
         p.gossip->down.hosts = std::vector<std::string>(15, "10.0.0.9");
       },
       "cut_off",
       Level::bad,
       {"4 of 19"}},
      {[](Inputs& p) {
         p.gossip->alive = 1;
         p.gossip->error = "no address in gossip.join is reachable";
       },
       "cut_off",
       Level::bad,
       {"no address in gossip.join is reachable"}},
      {[](Inputs& p) {  // the node has missed a key rotation
         p.gossip->alive = 1;
         p.gossip->rejection = "wrong key; check gossip.key_file on both nodes";
         p.gossip->key_id = "1a2b3c4d";
       },
       "cut_off",
       Level::bad,
       {"gossip.key_file", "1a2b3c4d"}},
      {[](Inputs& p) {
         p.gossip->leader = {"11111111", "10.0.0.1:5050"};
         p.gossip->other_leaders = {{"10.9.0.2", {"22222222", "10.9.0.1:5050"}}};
       },
       "cluster_conflict",
       Level::warn,
       {"10.0.0.1:5050", "10.9.0.1:5050", "10.9.0.2", "gossip.cluster"}},
      {[](Inputs& p) { p.gossip->down.hosts = {"10.0.0.2"}; },
       "nodes_down",
       Level::warn,
       {"1 ", "10.0.0.2"}},
      {[](Inputs& p) {
         p.gossip->down.daemons = {"a", "b", "c", "d", "e"};
       },
       "nodes_down",
       Level::warn,
       {"5 ", "a, b, c", "2 "}},
      {[](Inputs& p) { p.gossip->error = "no state from 10.0.0.2: TCP port 61420 refuses"; },
       "gossip",
       Level::warn,
       {"no state from 10.0.0.2: TCP port 61420 refuses"}},
      {[](Inputs& p) { p.gossip->state_age = minutes{2}; }, "gossip", Level::bad, {}},
      {[](Inputs& p) {
         p.gossip->duplicate_id = true;
         p.gossip->error = "the node at 10.0.0.3 has the same node ID as this node";
       },
       "gossip",
       Level::bad,
       {"10.0.0.3"}},
      {[](Inputs& p) { p.gossip->publisher_has_no_master = true; },
       "state_old",
       Level::warn,
       {"10.0.0.2"}},
      {[](Inputs& p) { p.gossip->publisher.clear(); }, "state_old", Level::warn, {}},
      {[](Inputs& p) {
         p.master.state = mesos::SessionState::waiting;
         p.master.last_error = "cannot connect: Connection refused";
       },
       "state_old",
       Level::warn,
       {"Connection refused"}},
      {[](Inputs& p) {
         p.master.state = mesos::SessionState::subscribed;
         p.master.master = "10.0.0.9:5050";
         p.master.last_event = kStart - minutes{2};
       },
       "state_old",
       Level::warn,
       {"10.0.0.9:5050"}},
      {[](Inputs& p) {
         p.master.state = mesos::SessionState::polling;
         p.master.blind = true;
         p.master.last_error = "resources are in use, and no task is shown";
       },
       "state_old",
       Level::warn,
       {"no task is shown"}},
      {[](Inputs& p) {
         p.cluster.complete = p.dns.has_state = false;
         p.dns.server.ready = false;
         p.master.state = mesos::SessionState::waiting;
         p.master.last_error = "cannot connect: Connection refused";
       },
       "no_state",
       Level::bad,
       {"Connection refused"}},
      {[](Inputs& p) {
         p.agent->state = "waiting";
         p.agent->last_error = "http://10.0.0.1:5051: no answer";
       },
       "agent_silent",
       Level::warn,
       {"http://10.0.0.1:5051: no answer"}},
      {[](Inputs& p) {
         p.marathon = MarathonStatus{.configured = true, .reachable = false, .error = "it refused"};
       },
       "marathon",
       Level::warn,
       {"it refused"}},
      {[](Inputs& p) {
         p.marathon =
             MarathonStatus{.configured = true, .reachable = true, .unreachable = {"team"}};
       },
       "marathon",
       Level::warn,
       {"team"}},
      {[](Inputs& p) { p.gossip->unsupported_nodes = {"10.0.0.2 (0.8.0)"}; },
       "old_release",
       Level::warn,
       {"10.0.0.2 (0.8.0)", "0.9.0"}},
      {[](Inputs& p) { p.edge = EdgeHealth{.responsive = false, .error = "HAProxy does not run"}; },
       "edge",
       Level::bad,
       {"HAProxy does not run"}},
      {[](Inputs& p) { p.edge = EdgeHealth{.responsive = true, .error = "it refuses"}; },
       "edge",
       Level::warn,
       {"it refuses"}},
      {[](Inputs& p) { p.edge = EdgeHealth{.responsive = true, .disk_error = "no space"}; },
       "edge",
       Level::warn,
       {"no space"}},
      {[](Inputs& p) { p.edge = EdgeHealth{.responsive = true, .is_retrying = true}; },
       "edge",
       Level::warn,
       {"retrying"}},
      {[](Inputs& p) {
         p.edge = EdgeHealth{.responsive = true, .rejected_apps = {"/a", "/b"}};
       },
       "edge",
       Level::warn,
       {"/a, /b"}},
      {[](Inputs& p) {
         p.edge = EdgeHealth{.responsive = true,
                             .unavailable_ports = {*Port::from(80), *Port::from(443)},
                             .unavailable_reason = "another process on this node uses it"};
       },
       "edge",
       Level::bad,
       {"80 443"}},
      {[](Inputs& p) {
         p.edge = EdgeHealth{.responsive = true, .health_port_error = "cannot listen"};
       },
       "edge",
       Level::warn,
       {"cannot listen"}},
      {[](Inputs& p) { p.state.held_tasks = 1; }, "tasks_held", Level::warn, {"1 "}},
      {[](Inputs& p) { p.state.unreachable_agents = 2; }, "agents_unseen", Level::warn, {"2 "}},
      {[](Inputs& p) { p.state.shared_single_vips = {"db.marathon:5432 (a.1, b.1)"}; },
       "vips_single",
       Level::warn,
       {"db.marathon:5432"}},
      {[](Inputs& p) { p.stopped_reporters = {"10.0.0.2"}; },
       "agents_untold",
       Level::warn,
       {"10.0.0.2"}},
      {[](Inputs& p) {
         p.lb.static_vip_problems = {"db.external:5432 is declared differently on a, b"};
       },
       "vips_declared",
       Level::warn,
       {"db.external:5432"}},
      {[](Inputs& p) { p.network_problems = {"network dcos has no free subnet"}; },
       "networks",
       Level::warn,
       {"dcos"}},
      {[](Inputs& p) { p.bgp.sessions.down = {*network::BgpPeer::parse("10.0.0.254")}; },
       "bgp",
       Level::bad,
       {"10.0.0.254", "systemctl status bird"}},
      {[](Inputs& p) {
         p.bgp.sessions = {.up = {*network::BgpPeer::parse("10.0.0.254")},
                           .down = {*network::BgpPeer::parse("fe80::1%eth1")},
                           .has_listener = true};
       },
       "bgp",
       Level::warn,
       {"fe80::1%eth1"}},
      {[](Inputs& p) { p.bgp.sessions_error = "cannot list TCP sockets"; },
       "bgp",
       Level::warn,
       {"TCP sockets"}},
      {[](Inputs& p) { p.bgp.vip_obstacles[Family::v6] = "IP forwarding is disabled"; },
       "bgp",
       Level::bad,
       {"IPv6", "forwarding"}},
      {[](Inputs& p) { p.relay_error = "firewall chain ip filter INPUT drops UDP port 61423"; },
       "direct_return",
       Level::bad,
       {"61423"}},
      {[](Inputs& p) { p.docker_problems = {"Docker network dcos is missing"}; },
       "docker",
       Level::warn,
       {"dcos"}},
      {[](Inputs& p) { p.policy_problems = {"app db is not protected"}; },
       "policy",
       Level::warn,
       {"db"}},
      {[](Inputs& p) {
         const auto failure = self_test::Check::failure("DNS queries to 127.0.0.1:53 fail");
         for (int i = 0; i < 3; ++i) p.self_test.record({{self_test::Path::dns, failure}}, kStart);
       },
       "self_test",
       Level::bad,
       {"127.0.0.1:53"}},
      {[](Inputs& p) { p.edge.emptied_directory = "/var/lib/muster-edge"; },
       "edge",
       Level::bad,
       {"/var/lib/muster-edge"}},
      {[](Inputs& p) { p.route_conflicts = {"a.org goes to /blog instead of /web"}; },
       "route_shadowed",
       Level::warn,
       {"/blog", "/web"}},
      {[](Inputs& p) {
         p.gossip->down.daemons = {"10.0.0.3"};
         p.gossip->failed_handshakes = {{"10.0.0.3", "wrong key"}};
       },
       "nodes_down",
       Level::warn,
       {"10.0.0.3", "key"}},
      {[](Inputs& p) { p.lb.foreign_changes = 3; }, "rules_changed", Level::warn, {"nft monitor"}},
      {[](Inputs& p) { p.descriptors_used = 0.9; }, "descriptors", Level::warn, {}},
      {[](Inputs& p) {
         p.lb.balancer->healthy = false;
         p.lb.balancer->last_error = "this machine does not have 10.0.0.7: see node.address";
       },
       "kernel",
       Level::bad,
       {"10.0.0.7"}},
      {[](Inputs& p) {
         p.lb.balancer = lb::Balancer::Status{};
         p.lb.balancer->last_error = "this kernel has no nf_tables";
       },
       "kernel",
       Level::bad,
       {"nf_tables"}},
      {[](Inputs& p) {
         p.lb.balancer.reset();
         p.lb.stale_rules = "rules from a previous run are active; run `muster cleanup`";
       },
       "left_behind",
       Level::warn,
       {"muster cleanup"}},
      {[](Inputs& p) {
         p.lb.balancer->limits = {
             {"ports", 27'990, 28'000, "source ports towards 11.0.0.1:80", "widen"}};
       },
       "ports",
       Level::bad,
       {"11.0.0.1:80", "widen"}},
      {[](Inputs& p) {
         p.lb.balancer->limits = {{"conntrack", 81, 100, "the table", "raise it"},
                                  {"orphans", 99, 100, "orphans", "find them"}};
       },
       "limits",
       Level::bad,
       {"the table", "raise it", "orphans", "find them"}},
      {[](Inputs& p) {
         p.lb.balancer->namespaces = lb::Balancer::NamespaceStatus{};
         p.lb.balancer->namespaces->trouble = {{"/run/netns/a", "it is gone"}};
         p.lb.balancer->namespaces->more = 4;
       },
       "namespaces",
       Level::warn,
       {"/run/netns/a", "4 "}},
      {[](Inputs& p) { p.dns.server.ready = false; }, "dns", Level::bad, {}},
      {[](Inputs& p) {
         p.dns.server.upstreams_failing = 1;
         p.dns.server.last_error = "upstream 10.0.0.53: timed out";
       },
       "upstreams",
       Level::warn,
       {"10.0.0.53"}},
      {[](Inputs& p) {
         p.dns.server.upstreams_failing = 2;
         p.dns.server.last_error = "upstream tls://a: refused; upstream tls://b: refused";
       },
       "upstreams",
       Level::bad,
       {"tls://a", "tls://b"}},
      {[](Inputs& p) { p.dns.server.upstreams_missing = true; },
       "upstreams",
       Level::bad,
       {"dns.upstreams"}},
      {[](Inputs& p) { p.dns.resolver.error = "/etc/resolv.conf was overwritten"; },
       "resolver",
       Level::bad,
       {"/etc/resolv.conf"}},
      {[](Inputs& p) { p.address.missing = {*IpAddress::parse("10.0.0.7")}; },
       "address",
       Level::bad,
       {"10.0.0.7"}},
      {[](Inputs& p) {
         p.address = {{*IpAddress::parse("10.0.0.7")}, true};
       },
       "address",
       Level::bad,
       {"10.0.0.7", "node.address"}},
      {[](Inputs& p) { p.address.missing_listeners = {"10.0.0.7:61421 (metrics.listen)"}; },
       "address",
       Level::warn,
       {"metrics.listen"}},
      {[](Inputs& p) { p.config.start_error = "muster.toml:7: nonsense: unknown key"; },
       "config",
       Level::warn,
       {"muster.toml:7"}},
      {[](Inputs& p) { p.config.reload_error = "vip.backends: in the VIP range"; },
       "config",
       Level::warn,
       {"vip.backends"}},
      {[](Inputs& p) { p.config.path_error = "/srv: state.directory: read-only"; },
       "config",
       Level::warn,
       {"state.directory"}},
      {[](Inputs& p) { p.state.save_error = "No space left on device"; },
       "not_saved",
       Level::warn,
       {"/var/lib/muster/state", "No space left on device"}},
      {[](Inputs& p) { p.state.disk_hangs = true; },
       "not_saved",
       Level::warn,
       {"/var/lib/muster/state"}},
      {[](Inputs& p) {
         for (const char* name : {"a:80", "b:80", "c:80", "d:80", "e:80"}) p.vip_outages[name] = {};
       },
       "vips_empty",
       Level::bad,
       {"5 ", "a:80, b:80, c:80", "2 "}},
  };
  std::set<std::string_view> kinds{"certificates"};  // tested below
  std::string report;
  for (const Row& row : rows) {
    CAPTURE(row.kind);
    Inputs inputs = healthy();
    row.inject(inputs);
    const std::vector<Finding> found = check_all(inputs);
    REQUIRE(found.size() == 1);
    CHECK(found.front().kind == row.kind);
    CHECK(found.front().level == row.level);
    testing::check_mentions(found.front().text, row.identifiers);
    kinds.insert(found.front().kind);
    report += golden_line(found.front());
  }
  CHECK(kinds.size() == kKinds.size());

  Inputs inputs = healthy();
  inputs.certificates = {{"Certificate A", 0, kUnixTime + 1}, {"Certificate B", 0, kUnixTime - 1}};
  inputs.rejected_certificates = {"www.pem: no private key"};
  for (const Finding& finding : check_all(inputs)) report += golden_line(finding);
  testing::check_golden("problem_texts", report);
}

TEST_CASE("this node's own faults close the gate without a delay") {
  const std::vector<std::pair<std::string, void (*)(Inputs&)>> rows{
      {"resolv.conf", [](Inputs& p) { p.dns.resolver.error = "resolv.conf was overwritten"; }},
      {"10.0.0.35", [](Inputs& p) { p.dns.probe_error = "10.0.0.35 does not respond"; }},
      {"upstreams", [](Inputs& p) { p.dns.server.upstreams_failing = 2; }},
      {"401", [](Inputs& p) { p.marathon = {.configured = true, .error = "http://m: 401: no"}; }},
      {"403",
       [](Inputs& p) {
         p.marathon = {.configured = true, .reachable = true, .access_error = "403"};
       }},
      {"401", [](Inputs& p) { p.master.access_error = "http://m:5050: 401: rejected"; }},
      {"refused", [](Inputs& p) { p.master.access_error = "refused"; }},
      {"10.0.0.2", [](Inputs& p) { p.gossip->publisher_has_no_master = true; }},
      {"10.0.0.9", [](Inputs& p) { p.gossip->untrusted_publisher = "10.0.0.9"; }},
      {"not listed", [](Inputs& p) { p.gossip->signing_error = "its key is not listed"; }},
      {"conf.d", [](Inputs& p) { p.config.start_error = "conf.d/a.toml is unreadable"; }},
      {"mesos.masters", [](Inputs& p) { p.config.restart_pending = {"mesos.masters"}; }},
      {"validated", [](Inputs& p) { p.config.has_unvalidated_change = true; }},
      {"Ingress", [](Inputs& p) { p.edge.responsive = false; }},
      {"kernel", [](Inputs& p) { p.lb.balancer->healthy = false; }},
  };
  for (const auto& row : rows) {
    Inputs inputs = healthy();
    row.second(inputs);
    testing::check_mentions(join(make_report(inputs).gate_reasons()), {row.first});
  }
}

TEST_CASE("faults of apps, other nodes and other services leave the gate open") {
  const std::vector<void (*)(Inputs&)> rows{
      [](Inputs& p) { p.vip_outages["web:80"] = {}; },
      [](Inputs& p) { p.edge.rejected_apps = {"/web"}; },
      [](Inputs& p) { p.edge.is_retrying = true; },
      [](Inputs& p) { p.edge.unavailable_ports = {*Port::from(80)}; },
      [](Inputs& p) { p.gossip->down.hosts = {"10.0.0.3"}; },
      [](Inputs& p) {
        p.gossip->other_leaders = {{"10.9.0.2", {"2", "10.9.0.1:5050"}}};
      },
      [](Inputs& p) { p.stopped_reporters = {"10.0.0.3"}; },
      [](Inputs& p) { p.state.held_tasks = 9; },
      [](Inputs& p) { p.marathon = {.configured = true, .error = "http://m: cannot connect"}; },
      [](Inputs& p) { p.dns.server.upstreams_missing = true; },
      [](Inputs& p) { p.dns.resolver.warning = "example.com also goes to 10.0.0.53"; },
      [](Inputs& p) { p.network_problems = {"node 10.0.0.3 has another MTU"}; },
      [](Inputs& p) {
        p.dns.server.upstreams_failing = 1;
        p.dns.server.last_error = "upstream 10.0.0.53: timed out";
      },
      [](Inputs& p) {
        p.agent->state = "waiting";
        p.agent->last_error = "http://10.0.0.1:5051: cannot connect: Connection refused";
      },
  };
  for (std::size_t i = 0; i < rows.size(); ++i) {
    CAPTURE(i);
    Inputs inputs = healthy();
    rows[i](inputs);
    const HealthReport report = make_report(inputs);
    CHECK(report.findings.size() == 1);
    CHECK(join(report.gate_reasons()) == "");
  }
}

TEST_CASE("a certificate is reported shortly before it expires") {
  struct Row {
    int validity_days, days_left;
    std::string expiry_date;  // empty if no problem is expected
  };
  const std::vector<Row> rows{
      {365, 15, ""},         {365, 13, "2027-01-28"}, {90, 10, ""},
      {90, 8, "2027-01-23"}, {365, -1, "2027-01-14"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.validity_days);
    CAPTURE(row.days_left);
    Inputs inputs = healthy();
    constexpr std::int64_t kDay = 86'400;
    const std::int64_t expiry = kUnixTime + row.days_left * kDay;
    inputs.certificates = {
        {"the Mesos master's certificate", expiry - row.validity_days * kDay, expiry}};
    const std::vector<Finding> found = check_all(inputs);
    REQUIRE(found.size() == (row.expiry_date.empty() ? 0 : 1));
    if (row.expiry_date.empty()) continue;
    CHECK(found.front().kind == "certificates");
    testing::check_mentions(found.front().text,
                            {inputs.certificates.front().name, row.expiry_date});
    CHECK(found.front().level == (row.days_left < 0 ? Level::bad : Level::warn));
  }
}

TEST_CASE("a finding becomes a problem after its delay, and its start and end are reported once") {
  HealthTracker tracker;
  const Finding old{"state_old", Level::warn, "old"};
  const Finding cut{"cut_off", Level::bad, "cut"};
  CHECK(tracker.update({old}, kStart).started.empty());
  CHECK(tracker.update({}, kStart + seconds{5}).resolved.empty());
  CHECK(tracker.update({old}, kStart + seconds{21}).started.empty());  // the delay has restarted
  CHECK(tracker.problems().empty());

  CHECK(tracker.update({old}, kStart + seconds{41}).started.size() == 1);
  CHECK(tracker.update({old}, kStart + seconds{42}).started.empty());
  REQUIRE(tracker.problems().size() == 1);
  CHECK(tracker.problems().front().since == kStart + seconds{21});

  tracker.update({cut, old}, kStart + seconds{50});
  tracker.update({old, cut}, kStart + seconds{60});
  REQUIRE(tracker.problems().size() == 2);
  CHECK(tracker.problems().front().kind == "cut_off");  // the most serious first

  const auto resolved = tracker.update({cut}, kStart + seconds{61}).resolved;
  REQUIRE(resolved.size() == 1);
  CHECK(resolved.front().kind == "state_old");
}

TEST_CASE("only live members of a release before 0.9.0 are unsupported") {
  const auto is_unsupported = [](const char* version, MemberStatus status = MemberStatus::alive) {
    Member member;
    member.status = status;
    if (version != nullptr) member.metadata.emplace(kVersionTag, version);
    return !find_unsupported_nodes({member}).empty();
  };
  for (const char* version : {"0.1.0", "0.8.0", "0.8.12"}) CHECK(is_unsupported(version));
  for (const char* version : {"0.9.0", "0.9.1", "0.10.0", "0.100.0", "1.0.0", "10.0.0-rc1"}) {
    CHECK_FALSE(is_unsupported(version));
  }
  CHECK(is_unsupported(nullptr));
  CHECK_FALSE(is_unsupported("0.8.0", MemberStatus::left));
}

TEST_CASE("a host that is down for an hour counts as removed") {
  const auto member = [](const char* id, MemberStatus status) {
    Member out;
    out.id = NodeId{id};
    out.status = status;
    out.endpoints = {*Endpoint::parse("10.0.0.2:61420")};
    return out;
  };
  DownNodes down;
  const std::vector<Member> members{
      member("a", MemberStatus::host_down), member("b", MemberStatus::daemon_down),
      member("c", MemberStatus::alive), member("d", MemberStatus::left)};
  for (const auto after : {minutes{0}, minutes{59}, minutes{60}, minutes{90}}) {
    CAPTURE(after.count());
    const DownNodes::Addresses found = down.update(members, kStart + after);
    CHECK(found.hosts.size() == (after < hours{1} ? 1 : 0));
    CHECK(found.daemons == std::vector<std::string>{"10.0.0.2"});
  }
}

TEST_CASE("foreign rule changes are counted within a window, and a burst counts once") {
  ForeignChanges changes;
  CHECK(changes.update(7, kStart) == 1);
  CHECK(changes.update(7, kStart + seconds{1}) == 1);
  CHECK(changes.update(8, kStart + seconds{2}) == 1);  // the same restart of a firewall
  CHECK(changes.update(9, kStart + minutes{20}) == 2);
  CHECK(changes.update(10, kStart + minutes{31}) == 2);  // the first has left the window
  CHECK(changes.update(11, kStart + minutes{32}) == 3);
  CHECK(changes.update(12, kStart + minutes{33}) == 3);
  CHECK(changes.update(12, kStart + minutes{90}) == 0);
}

TEST_CASE("a master that hides its tasks from the credentials is not recovering") {
  cluster::Cluster::Status cluster;
  cluster.recovering = true;
  mesos::Observer::Status master;
  CHECK(is_recovering(cluster, &master));
  master.blind = true;
  CHECK_FALSE(is_recovering(cluster, &master));
}

}  // namespace
}  // namespace muster::daemon
