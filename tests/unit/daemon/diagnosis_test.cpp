// Tests the status of backends, VIPs, routes and apps.

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/task_origin.hpp"
#include "daemon/apps/label_faults.hpp"
#include "daemon/diagnosis/app_status.hpp"
#include "daemon/diagnosis/port_inspection.hpp"
#include "daemon/diagnosis/route_status.hpp"
#include "tests/support/golden.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

using namespace testing;
using VipStatus = lb::Balancer::VipStatus;

Task web_task(int host) {
  const std::string address = "10.0.0." + std::to_string(host);
  Task made = task("web." + std::to_string(host), {named("web.marathon", 80)}, {address + ":80"});
  made.agent_addresses = {ip(address)};
  return made;
}

TaskList shared_tasks(const std::vector<Task>& tasks) {
  TaskList list;
  for (const Task& one : tasks) list.push_back(std::make_shared<const Task>(one));
  return list;
}

VipStatus web_vip(std::vector<VipStatus::B> backends) {
  return {.name = "web.marathon", .vip = tcp("11.0.0.1:80"), .backends = std::move(backends)};
}

VipStatus::B serving(int host) {
  return {.endpoint = at("10.0.0." + std::to_string(host) + ":80"), .weight = 1};
}

api::VipReport vip_report(const VipStatus& vip, const TaskList& tasks, const NodeFindings& node) {
  return diagnose_vip(vip, tasks, node).report;
}

std::string verdict_of(const api::Diagnosis& diagnosis) {
  return diagnosis.state + ' ' + diagnosis.reason;
}

TEST_CASE("every reason has a distinct code and a next step") {
  for (auto i = 1; i <= static_cast<int>(kLastReason); ++i) {
    const auto reason = static_cast<Reason>(i);
    CHECK(parse_reason(to_string(reason)) == reason);
    CHECK_FALSE(to_api(AppFinding{Severity::failed, reason}).next_step.empty());
  }
  CHECK(to_string(Reason::kernel_pending) == "kernel_pending");
  CHECK(to_string(Reason::reload_pending) == "reload_pending");
}

TEST_CASE("the findings of a later release keep their codes") {
  const api::Diagnosis first{"failed", "new_code", "cause", "step"};
  const api::Diagnosis second{"degraded", "newer_code", "cause", "step"};
  DiagnosisInput input{.id = "/web", .tasks = shared_tasks({web_task(1)})};
  input.parts.push_back({.labels = {second, first, second}});
  CHECK(diagnose_app(input).findings == std::vector{first, second});
}

TEST_CASE("a host explains why connections to its port fail") {
  const auto cause = [](const PortState& facts, Protocol protocol = Protocol::tcp) {
    return explain_port(at("10.0.0.1:80"), protocol, facts).cause;
  };
  for (const char* bound : {"0.0.0.0", "::", "10.0.0.1"}) {
    CHECK(cause({.tcp_listeners = {ip("127.0.0.1"), ip(bound)}}).empty());
  }
  CHECK(cause({}) == "no process on 10.0.0.1 listens on port 80");
  CHECK(cause({.tcp_listeners = {ip("127.0.0.1")}}).ends_with("only on 127.0.0.1:80"));
  CHECK(cause({.udp_sockets = {ip("::")}}).ends_with("for UDP, not for TCP"));
  CHECK(cause({.udp_sockets = {ip("::")}}, Protocol::udp).empty());
  CHECK(cause({.tcp_listeners = {ip("::")}}, Protocol::udp).ends_with("for TCP, not for UDP"));
  CHECK(cause({.tcp_listeners = {ip("::")}, .unaccepted = 3}).contains("frozen"));
  CHECK(cause({.dropping_chain = "ip filter INPUT"}).starts_with("firewall chain ip filter INPUT"));
  CHECK(cause({.tcp_listeners = {ip("::")}, .translating_chain = "ip nat PREROUTING"})
            .starts_with("NAT chain ip nat PREROUTING"));
}

TEST_CASE("each backend has a state and a reason") {
  std::vector<Task> tasks;
  for (int host = 1; host <= 9; ++host) tasks.push_back(web_task(host));
  tasks[1].health = Health::unhealthy;
  tasks[3].state = TaskState::starting;
  tasks[6].host_down = true;
  tasks[7].host_down = tasks[7].agent_unreachable = true;
  tasks[8].state = TaskState::staging;
  tasks[8].ports[0].endpoints.clear();
  const VipStatus vip =
      web_vip({serving(1),
               {.endpoint = at("10.0.0.2:80")},
               {.endpoint = at("10.0.0.5:80"), .rests = true, .fails = true, .refuses = true},
               {.endpoint = at("10.0.0.6:80"), .stands_by = true},
               {.endpoint = at("10.0.0.99:80"), .weight = 1, .pending = true}});
  const api::VipReport report = vip_report(vip, shared_tasks(tasks), {});
  std::string lines;
  for (const api::BackendState& row : report.backends) {
    lines += row.state + " [" + row.reason + "]: " + row.why + '\n';
  }
  check_golden("cli_backend_reasons", lines + report.status.cause + '\n');
  CHECK(verdict_of(report.status) == "degraded host_down");
  CHECK(report.usable == 2);
}

TEST_CASE("a last resort fails the VIP unless only its Mesos agent is unreachable") {
  Task only = web_task(1);
  only.host_down = true;
  VipStatus vip = web_vip({serving(1)});
  vip.backends[0].host_down = true;
  const auto verdict = [&] { return verdict_of(vip_report(vip, shared_tasks({only}), {}).status); };
  CHECK(verdict() == "failed host_down");
  CHECK(vip_report(vip, shared_tasks({only}), {}).backends.at(0).last_resort);
  only.agent_unreachable = true;
  CHECK(verdict() == "degraded agent_unreachable");
  vip.backends[0].fails = true;
  CHECK(verdict() == "failed connection_timeout");
}

TEST_CASE("a probe overrides the load balancer's last result") {
  VipStatus vip = web_vip({serving(1)});
  NodeFindings node{.probes = {{at("10.0.0.1:80"), ProbeResult::refused}}};
  const TaskList tasks = shared_tasks({web_task(1)});
  CHECK(verdict_of(vip_report(vip, tasks, node).status) == "failed connection_refused");
  CHECK_FALSE(*vip_report(vip, tasks, node).backends.at(0).probe_passed);
  vip.backends[0].fails = true;
  node.probes.begin()->second = ProbeResult::accepted;
  CHECK(vip_report(vip, tasks, node).status.is_ok());
  CHECK(*vip_report(vip, tasks, node).backends.at(0).probe_passed);
}

TEST_CASE("a replaced task does not degrade its VIP") {
  Task replaced = web_task(2);
  replaced.exclusion = Exclusion::replaced;
  const auto report = vip_report(web_vip({serving(1)}), shared_tasks({web_task(1), replaced}), {});
  CHECK(report.status.is_ok());
  CHECK(report.total == 1);
}

TEST_CASE("a local container's backend is matched to its task by the published port") {
  const Task local = web_task(1);
  const VipStatus vip =
      web_vip({{.endpoint = at("172.17.0.2:8080"), .weight = 1, .host_endpoint = at("10.0.0.1:80")},
               serving(2)});
  const auto report = vip_report(vip, shared_tasks({local, web_task(2)}), {});
  REQUIRE(report.backends.size() == 2);
  CHECK(report.backends[1].task == "web.1");
  CHECK(report.status.is_ok());
}

TEST_CASE("a static VIP works, but the app that declares its name fails") {
  Task server = web_task(9);
  server.framework_id = FrameworkId{std::string{kStaticVipFrameworkId}};
  DiagnosisInput facts{.id = "/web", .tasks = shared_tasks({web_task(1)})};
  facts.vips.push_back({web_vip({serving(9)}), shared_tasks({server, web_task(1)})});
  const api::App app = diagnose_app(facts);
  CHECK(app.vips.at(0).status.is_ok());
  CHECK(verdict_of(app.status) == "failed vip_shadowed");
}

TEST_CASE("an app reports one fault once, and failures before stale state") {
  Task sick = web_task(2);
  sick.health = Health::unhealthy;
  DiagnosisInput facts{.id = "/web", .tasks = shared_tasks({web_task(1), sick})};
  facts.vips.push_back({web_vip({serving(1), {.endpoint = at("10.0.0.2:80")}}), facts.tasks});
  CHECK(diagnose_app(facts).findings.size() == 1);
  facts.node.problems.push_back(from_api({"degraded", "state_old", "stale", "wait"}));
  facts.parts.push_back({.labels = {to_api(diagnose_label({"vip_label", "invalid"}))}});
  std::vector<std::string> verdicts;
  for (const auto& finding : diagnose_app(facts).findings) verdicts.push_back(verdict_of(finding));
  CHECK(verdicts == std::vector<std::string>{"failed label_invalid", "degraded state_old",
                                             "degraded unhealthy"});
}

TEST_CASE("an ingress group that another load balancer may serve is no failure") {
  const auto verdict = [](const std::string& group, const api::Strings& served) {
    Task exposed = web_task(1);
    exposed.edge_labels = Shared{Labels{{"HAPROXY_GROUP", group}}};
    DiagnosisInput facts{.id = "/web", .tasks = shared_tasks({exposed})};
    facts.parts.push_back({.edge_groups = served});
    return verdict_of(diagnose_app(facts).status);
  };
  CHECK(verdict("extrenal", {"external"}) == "failed no_edge_group");
  CHECK(verdict("partners", {"external"}) == "inactive no_edge_group");
  CHECK(verdict("internal", {"external"}) == "inactive no_edge_group");
  CHECK(verdict("extrenal", {}) == "ok ok");
}

TEST_CASE("a label's value is shown only if its whole name is public") {
  const auto is_shown = [](const std::string& name) {
    Task exposed = web_task(1);
    exposed.edge_labels = Shared{Labels{{"HAPROXY_" + name, "text"}}};
    const auto labels = diagnose_app({.id = "/web", .tasks = shared_tasks({exposed})}).labels;
    CHECK(labels.at(0).hidden == labels.at(0).value.empty());
    CHECK(labels.at(1).value == "web.marathon:80/tcp");
    return labels.at(0).value == "text";
  };
  for (const std::string name :
       {"GROUP", "DEPLOYMENT_ALT_PORT", "DEPLOYMENT_COLOUR", "DEPLOYMENT_GROUP", "0_BACKEND_WEIGHT",
        "0_BIND_ADDR", "0_ENABLED", "0_GROUP", "0_HTTP_BACKEND_PROXYPASS_PATH",
        "0_HTTP_BACKEND_REVPROXY_PATH", "0_MODE", "0_PATH", "0_PORT", "0_REDIRECT_TO_HTTPS",
        "0_SSL_CERT", "0_SSL_PASSTHROUGH", "0_STICKY", "0_USE_HSTS", "12_VHOST"}) {
    CHECK_MESSAGE(is_shown(name), name);
  }
  for (const std::string name :
       {"0_AUTH", "0_HTTP_FRONTEND_ACL", "0_HTTP_FRONTEND_ACL_WITH_PATH",
        "0_HTTPS_FRONTEND_ACL_WITH_AUTH_AND_PATH", "0_HTTP_FRONTEND_ACL_WIHT_PATH", "0_SECRET_PATH",
        "TOKEN_GROUP", "0_0_PATH", "_PATH", "0", "0_"}) {
    CHECK_FALSE_MESSAGE(is_shown(name), name);
  }
}

TEST_CASE("a node with outdated state does not blame an app for having no tasks") {
  DiagnosisInput facts{.id = "/web"};
  CHECK(verdict_of(diagnose_app(facts).status) == "failed no_tasks");
  facts.node.problems = {{Severity::degraded, Reason::cut_off}};
  const api::App app = diagnose_app(facts);
  CHECK(verdict_of(app.status) == "failed cut_off");
  CHECK(app.findings.size() == 1);
}

TEST_CASE("a denial that several nodes report is listed once") {
  const auto denial = [](std::uint64_t port, std::int64_t age) {
    api::PolicyDenial row;
    row.port = port;
    row.packets = 2;
    row.last_seconds = age;
    return row;
  };
  DiagnosisInput facts{.id = "/web", .tasks = shared_tasks({web_task(1)})};
  facts.parts.push_back({.denied = {denial(80, 9), denial(81, 7)}});
  facts.parts.push_back({.denied = {denial(80, 5)}});
  const api::App app = diagnose_app(facts);
  REQUIRE(app.denied.size() == 2);
  CHECK(app.denied[0].port == 80);
  CHECK(app.denied[0].packets == 4);
  CHECK(app.denied[0].last_seconds == 5);
}

TEST_CASE("a route fails if it is excluded or shadowed, whatever its instances do") {
  api::Edge ingress;
  ingress.haproxy.answers = true;
  api::EdgeApp app;
  app.app = "/web";
  app.instances = {{"10.0.0.1:80", "in", "web.1"}};
  const auto verdict = [&] {
    diagnose_route(app, ingress);
    return verdict_of(app.status);
  };
  CHECK(verdict() == "ok ok");
  ingress.shadowed = {{"/api", 0, "a", "/b"}, {"/web", 1, "c", "/d"}};
  CHECK(verdict() == "ok ok");
  ingress.shadowed.push_back({"/web", 0, "www.example.org", "/blog"});
  CHECK(verdict() == "failed route_shadowed");
  app.left_out = "too long";
  CHECK(verdict() == "failed route_rejected");
}

TEST_CASE("a VIP distinguishes a canceled readiness check from a pending one") {
  Task unready = web_task(2);
  unready.health_by_marathon = Health::pending;
  const auto reason = [&](const NodeFindings& node) {
    return vip_report(web_vip({serving(1)}), shared_tasks({web_task(1), unready}), node)
        .status.reason;
  };
  CHECK(reason({}) == "health_pending");
  CHECK(reason({.canceled_tasks = {key_of(unready)}}) == "readiness_canceled");
}

}  // namespace
}  // namespace muster::daemon
