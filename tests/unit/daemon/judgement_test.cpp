#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "daemon/health/health.hpp"
#include "tests/support/golden.hpp"
#include "tests/unit/daemon/message_checks.hpp"

namespace muster::daemon {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;

constexpr TimePoint kStart{hours{1000}};

/// A node of three that another one tells what there is.
Parts healthy() {
  Parts parts;
  parts.now = kStart;
  parts.unix_time = 1'800'000'000;
  parts.cluster.complete = true;
  parts.master = mesos::Observer::Status{};
  parts.master->state = "idle";
  parts.agent = mesos::AgentPoller::Status{};
  parts.agent->state = "polling";
  parts.others = Others{};
  parts.others->alive = 3;
  parts.others->port = 61420;
  parts.others->publisher = "10.0.0.2";
  parts.lb = lb::Balancer::Status{};
  parts.lb->driver = "nft";
  parts.lb->healthy = true;
  parts.lb->limits = {{.name = "ports", .used = 10, .most = 28'000}};
  parts.dns = dns::Server::Status{};
  parts.dns->ready = true;
  parts.dns->upstreams = 2;
  parts.saving.path = "/var/lib/muster/state";
  return parts;
}

std::string golden_line(const Finding& finding) {
  return std::string{finding.kind} + " (" + std::string{to_string(finding.level)} +
         "): " + finding.text + '\n';
}

TEST_CASE("a healthy node has no problem") {
  CHECK(judge(healthy()).empty());

  Parts alone = healthy();  // without gossip, it asks the master itself
  alone.others.reset();
  alone.agent.reset();
  alone.master->state = "subscribed";
  alone.master->last_event = kStart - seconds{15};
  CHECK(judge(alone).empty());

  Parts first = healthy();  // with gossip, and nobody else
  first.others->alive = 1;
  first.others->publisher.clear();
  first.others->publishes = true;
  first.master->state = "polling";
  first.master->last_event = kStart - minutes{2};
  first.master->poll_interval = minutes{2};
  CHECK(judge(first).empty());
}

TEST_CASE("what is wrong is named, with its cause") {
  struct Row {
    void (*breaks)(Parts&);
    std::string kind;
    Level level;
    std::vector<std::string> identifiers;  // inputs and commands that the text must contain
  };
  const std::vector<Row> rows{
      {[](Parts& p) { p.others->isolated = true; }, "cut_off", Level::bad, {"61420"}},
      {[](Parts& p) {
         p.others->alive = 1;
         p.others->lost.hosts = {"10.0.0.2", "10.0.0.3"};
       },
       "cut_off",
       Level::bad,
       {"61420"}},
      {[](Parts& p) {  // a firewall that refuses, and so answers for the host
         p.others->alive = 1;
         p.others->lost.daemons = {"10.0.0.2", "10.0.0.3"};
       },
       "cut_off",
       Level::bad,
       {"61420"}},
      {[](Parts& p) {
         p.others->alive = 5;
         p.others->lost.hosts = std::vector<std::string>(15, "10.0.0.9");
       },
       "cut_off",
       Level::bad,
       {"4 of 19"}},
      {[](Parts& p) {
         p.others->alive = 1;
         p.others->trouble = "no address in gossip.join is reachable";
       },
       "cut_off",
       Level::bad,
       {"no address in gossip.join is reachable"}},
      {[](Parts& p) { p.others->lost.hosts = {"10.0.0.2"}; },
       "nodes_down",
       Level::warn,
       {"1 ", "10.0.0.2"}},
      {[](Parts& p) {
         p.others->lost.daemons = {"a", "b", "c", "d", "e"};
       },
       "nodes_down",
       Level::warn,
       {"5 ", "a, b, c", "2 "}},
      {[](Parts& p) { p.others->trouble = "no state from 10.0.0.2: TCP port 61420 refuses"; },
       "gossip",
       Level::warn,
       {"no state from 10.0.0.2: TCP port 61420 refuses"}},
      {[](Parts& p) { p.others->state_age = minutes{2}; }, "gossip", Level::bad, {}},
      {[](Parts& p) {
         p.others->yielded = true;
         p.others->trouble = "the node at 10.0.0.3 has the same node ID as this node";
       },
       "gossip",
       Level::bad,
       {"10.0.0.3"}},
      {[](Parts& p) { p.others->held = 4; }, "hosts_held", Level::warn, {"4 "}},
      {[](Parts& p) { p.others->deaf = true; }, "state_old", Level::warn, {"10.0.0.2"}},
      {[](Parts& p) { p.others->publisher.clear(); }, "state_old", Level::warn, {}},
      {[](Parts& p) {
         p.master->state = "waiting";
         p.master->last_error = "cannot connect: Connection refused";
       },
       "state_old",
       Level::warn,
       {"Connection refused"}},
      {[](Parts& p) {
         p.master->state = "subscribed";
         p.master->master = "10.0.0.9:5050";
         p.master->last_event = kStart - minutes{2};
       },
       "state_old",
       Level::warn,
       {"10.0.0.9:5050"}},
      {[](Parts& p) {
         p.master->state = "polling";
         p.master->blind = true;
         p.master->last_error = "resources are in use, and no task is shown";
       },
       "state_old",
       Level::warn,
       {"no task is shown"}},
      {[](Parts& p) {
         p.cluster.complete = false;
         p.dns->ready = false;
         p.master->state = "waiting";
         p.master->last_error = "cannot connect: Connection refused";
       },
       "no_state",
       Level::bad,
       {"Connection refused"}},
      {[](Parts& p) {
         p.agent->state = "waiting";
         p.agent->last_error = "http://10.0.0.1:5051: no answer";
       },
       "agent_silent",
       Level::warn,
       {"http://10.0.0.1:5051: no answer"}},
      {[](Parts& p) { p.marathon = MarathonChecks{.answered = false, .error = "it refused"}; },
       "marathon",
       Level::warn,
       {"it refused"}},
      {[](Parts& p) {
         p.marathon = MarathonChecks{.answered = true, .unable = {"10.0.0.2", "10.0.0.3"}};
       },
       "marathon",
       Level::warn,
       {"10.0.0.2, 10.0.0.3"}},
      {[](Parts& p) { p.edge = EdgeState{.answers = false, .error = "HAProxy does not run"}; },
       "edge",
       Level::bad,
       {"HAProxy does not run"}},
      {[](Parts& p) { p.edge = EdgeState{.answers = true, .error = "it refuses"}; },
       "edge",
       Level::warn,
       {"it refuses"}},
      {[](Parts& p) { p.edge = EdgeState{.answers = true, .disk_error = "no space"}; },
       "edge",
       Level::warn,
       {"no space"}},
      {[](Parts& p) {
         p.edge = EdgeState{.answers = true, .left_out = {"/a", "/b"}};
       },
       "edge",
       Level::warn,
       {"/a, /b"}},
      {[](Parts& p) {
         p.edge = EdgeState{.answers = true, .lost_ports = {*Port::from(80), *Port::from(443)}};
       },
       "edge",
       Level::bad,
       {"80 443"}},
      {[](Parts& p) { p.edge = EdgeState{.answers = true, .health_error = "cannot listen"}; },
       "edge",
       Level::warn,
       {"cannot listen"}},
      {[](Parts& p) { p.edge = EdgeState{.answers = true, .unlabelled = "10.0.0.2"}; },
       "edge",
       Level::warn,
       {"10.0.0.2", "marathon.urls"}},
      {[](Parts& p) { p.cluster.held_tasks = 1; }, "tasks_held", Level::warn, {"1 "}},
      {[](Parts& p) { p.unseen_agents = 2; }, "agents_unseen", Level::warn, {"2 "}},
      {[](Parts& p) { p.untold_agents = {"10.0.0.2"}; },
       "agents_untold",
       Level::warn,
       {"10.0.0.2"}},
      {[](Parts& p) { p.vip_troubles = {"db.external:5432 is declared differently on a, b"}; },
       "vips_declared",
       Level::warn,
       {"db.external:5432"}},
      {[](Parts& p) { p.network_troubles = {"network dcos has no free subnet"}; },
       "networks",
       Level::warn,
       {"dcos"}},
      {[](Parts& p) { p.rules_changed = 3; }, "rules_changed", Level::warn, {"nft monitor"}},
      {[](Parts& p) { p.descriptors_used = 0.9; }, "descriptors", Level::warn, {}},
      {[](Parts& p) {
         p.lb->healthy = false;
         p.lb->last_error = "this machine does not have 10.0.0.7: see node.address";
       },
       "kernel",
       Level::bad,
       {"10.0.0.7"}},
      {[](Parts& p) {
         p.lb = lb::Balancer::Status{};
         p.lb->last_error = "this kernel has no nf_tables";
       },
       "kernel",
       Level::bad,
       {"nf_tables"}},
      {[](Parts& p) {
         p.lb.reset();
         p.left_behind = "rules from a previous run are active; run `muster cleanup`";
       },
       "left_behind",
       Level::warn,
       {"muster cleanup"}},
      {[](Parts& p) {
         p.lb->limits = {{"ports", 27'990, 28'000, "source ports towards 11.0.0.1:80", "widen"}};
       },
       "ports",
       Level::bad,
       {"11.0.0.1:80", "widen"}},
      {[](Parts& p) {
         p.lb->limits = {{"conntrack", 81, 100, "the table", "raise it"},
                         {"orphans", 99, 100, "orphans", "find them"}};
       },
       "limits",
       Level::bad,
       {"the table", "raise it", "orphans", "find them"}},
      {[](Parts& p) {
         p.lb->namespaces = lb::Balancer::NamespaceStatus{};
         p.lb->namespaces->trouble = {{"/run/netns/a", "it is gone"}};
         p.lb->namespaces->more = 4;
       },
       "namespaces",
       Level::warn,
       {"/run/netns/a", "4 "}},
      {[](Parts& p) { p.dns->ready = false; }, "dns", Level::bad, {}},
      {[](Parts& p) {
         p.dns->upstreams_failing = 1;
         p.dns->last_error = "upstream 10.0.0.53: timed out";
       },
       "upstreams",
       Level::warn,
       {"10.0.0.53"}},
      {[](Parts& p) {
         p.dns->upstreams_failing = 2;
         p.dns->last_error = "upstream tls://a: refused; upstream tls://b: refused";
       },
       "upstreams",
       Level::bad,
       {"tls://a", "tls://b"}},
      {[](Parts& p) { p.resolver_undone = "/etc/resolv.conf was overwritten"; },
       "resolver",
       Level::warn,
       {"/etc/resolv.conf"}},
      {[](Parts& p) { p.saving.error = "No space left on device"; },
       "not_saved",
       Level::warn,
       {"/var/lib/muster/state", "No space left on device"}},
      {[](Parts& p) { p.saving.hangs = true; },
       "not_saved",
       Level::warn,
       {"/var/lib/muster/state"}},
      {[](Parts& p) {
         p.unserved = {{"a:80", "b:80", "c:80"}, 5};
       },
       "vips_empty",
       Level::warn,
       {"5 ", "a:80, b:80, c:80", "2 "}},
  };
  std::set<std::string_view> kinds{"certificates"};  // below
  std::string report;
  for (const Row& row : rows) {
    CAPTURE(row.kind);
    Parts parts = healthy();
    row.breaks(parts);
    const std::vector<Finding> found = judge(parts);
    REQUIRE(found.size() == 1);
    CHECK(found.front().kind == row.kind);
    CHECK(found.front().level == row.level);
    testing::check_mentions(found.front().text, row.identifiers);
    kinds.insert(found.front().kind);
    report += golden_line(found.front());
  }
  CHECK(kinds.size() == kKinds.size());

  Parts parts = healthy();
  parts.certificates = {{"Certificate A", 0, parts.unix_time + 1},
                        {"Certificate B", 0, parts.unix_time - 1}};
  parts.refused_certificates = {"www.pem: no private key"};
  for (const Finding& finding : judge(parts)) report += golden_line(finding);
  testing::check_golden("problem_texts", report);
}

TEST_CASE("a certificate is told of in its last part") {
  struct Row {
    int days, left;
    std::string expiry_date;  // empty if no problem is expected
  };
  const std::vector<Row> rows{
      {365, 15, ""},         {365, 13, "2027-01-28"}, {90, 10, ""},
      {90, 8, "2027-01-23"}, {365, -1, "2027-01-14"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.days);
    CAPTURE(row.left);
    Parts parts = healthy();
    constexpr std::int64_t kDay = 86'400;
    const std::int64_t ends = parts.unix_time + row.left * kDay;
    parts.certificates = {{"the Mesos master's certificate", ends - row.days * kDay, ends}};
    const std::vector<Finding> found = judge(parts);
    REQUIRE(found.size() == (row.expiry_date.empty() ? 0 : 1));
    if (row.expiry_date.empty()) continue;
    CHECK(found.front().kind == "certificates");
    testing::check_mentions(found.front().text, {parts.certificates.front().what, row.expiry_date});
    CHECK(found.front().level == (row.left < 0 ? Level::bad : Level::warn));
  }
}

TEST_CASE("what is over soon is no problem, and each problem is news twice") {
  daemon::Problems problems;
  const Finding old{"state_old", Level::warn, "old"};
  const Finding cut{"cut_off", Level::bad, "cut"};
  CHECK(problems.take({old}, kStart).begun.empty());
  CHECK(problems.take({}, kStart + seconds{5}).over.empty());
  CHECK(problems.take({old}, kStart + seconds{21}).begun.empty());  // it began anew
  CHECK(problems.now().empty());

  CHECK(problems.take({old}, kStart + seconds{41}).begun.size() == 1);
  CHECK(problems.take({old}, kStart + seconds{42}).begun.empty());
  REQUIRE(problems.now().size() == 1);
  CHECK(problems.now().front().since == kStart + seconds{21});

  problems.take({cut, old}, kStart + seconds{50});
  problems.take({old, cut}, kStart + seconds{60});
  REQUIRE(problems.now().size() == 2);
  CHECK(problems.now().front().kind == "cut_off");  // the worst first

  const auto over = problems.take({cut}, kStart + seconds{61}).over;
  REQUIRE(over.size() == 1);
  CHECK(over.front().kind == "state_old");
}

TEST_CASE("a host that is away for long was removed") {
  const auto member = [](const char* id, MemberStatus status) {
    Member out;
    out.id = NodeId{id};
    out.status = status;
    out.endpoints = {*Endpoint::parse("10.0.0.2:61420")};
    return out;
  };
  LostNodes lost;
  const std::vector<Member> members{
      member("a", MemberStatus::host_down), member("b", MemberStatus::daemon_down),
      member("c", MemberStatus::alive), member("d", MemberStatus::left)};
  for (const auto after : {minutes{0}, minutes{59}, minutes{60}, minutes{90}}) {
    CAPTURE(after.count());
    const LostNodes::Found found = lost.look(members, kStart + after);
    CHECK(found.hosts.size() == (after < hours{1} ? 1 : 0));
    CHECK(found.daemons == std::vector<std::string>{"10.0.0.2"});
  }
}

TEST_CASE("rules that are changed now and then are no trouble, and again and again they are") {
  ForeignChanges changes;
  CHECK(changes.note(7, kStart) == 1);
  CHECK(changes.note(7, kStart + seconds{1}) == 1);
  CHECK(changes.note(8, kStart + seconds{2}) == 1);  // the same restart of a firewall
  CHECK(changes.note(9, kStart + minutes{20}) == 2);
  CHECK(changes.note(10, kStart + minutes{31}) == 2);  // the first is long ago
  CHECK(changes.note(11, kStart + minutes{32}) == 3);
  CHECK(changes.note(12, kStart + minutes{33}) == 3);
  CHECK(changes.note(12, kStart + minutes{90}) == 0);
}

// ---- VIPs that nothing serves ----

std::shared_ptr<const Task> task(Health health, TaskState state = TaskState::running) {
  Task out;
  out.state = state;
  out.health = health;
  out.ports = {{.name = "http",
                .protocol = "tcp",
                .number = *Port::from(8080),
                .container_port = {},
                .endpoints = {*Endpoint::parse("10.0.0.2:8080")},
                .vips = {{VipName{"web.marathon"}, *Port::from(80), Protocol::tcp}}}};
  return std::make_shared<const Task>(std::move(out));
}

class Vips {
 public:
  /// The only task becomes another; null: there is none.
  void become(std::shared_ptr<const Task> next, int second) {
    ClusterDelta delta;
    delta.tasks = {{std::exchange(task_, next), next}};
    vips_.note(delta, kStart + seconds{second});
  }
  std::size_t unserved(int second) { return vips_.look(kStart + seconds{second}).count; }
  UnservedVips vips_;

 private:
  std::shared_ptr<const Task> task_;
};

TEST_CASE("a VIP whose instances are all unfit is found, and one that is deployed is not") {
  const auto good = task(Health::healthy);
  const auto bad = task(Health::unhealthy);
  const auto young = task(Health::pending);
  const auto staging = task(Health::unchecked, TaskState::staging);
  Vips vips;
  vips.become(staging, 0);
  vips.become(young, 100);
  CHECK(vips.unserved(599) == 0);  // it has much to load
  CHECK(vips.unserved(600) == 1);
  CHECK(vips.vips_.look(kStart + seconds{600}).names ==
        std::vector<std::string>{"web.marathon:80"});

  vips.become(good, 700);
  CHECK(vips.unserved(700) == 0);
  vips.become(bad, 1000);
  CHECK(vips.unserved(1059) == 0);
  CHECK(vips.unserved(1060) == 1);
  vips.become(good, 1100);
  CHECK(vips.unserved(1200) == 0);

  vips.become(nullptr, 2000);  // scaled down, and up again
  CHECK(vips.unserved(2100) == 0);
  vips.become(staging, 2110);
  CHECK(vips.unserved(2169) == 0);
  vips.become(good, 2169);
  vips.become(nullptr, 3000);  // for good
  CHECK(vips.unserved(4000) == 0);
}

TEST_CASE("a VIP whose app fails at every start stays found in between") {
  const auto young = task(Health::pending);
  Vips vips;
  vips.become(task(Health::healthy), 0);
  vips.become(nullptr, 10);
  for (int start = 20; start < 80; start += 20) {
    vips.become(young, start);
    vips.become(nullptr, start + 10);
  }
  CHECK(vips.unserved(80) == 0);  // half of that time nothing declared it
  for (int start = 80; start < 140; start += 20) {
    vips.become(young, start);
    vips.become(nullptr, start + 10);
  }
  CHECK(vips.unserved(140) == 1);
  CHECK(vips.unserved(249) == 1);
  CHECK(vips.unserved(250) == 0);  // it was removed
}

}  // namespace
}  // namespace muster::daemon
