#include "cli/show/status.hpp"

#include <algorithm>
#include <thread>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

// Each *_line() function returns an empty string if its line is to be omitted.
namespace muster::cli {
namespace {

constexpr std::int64_t kStaleSeconds = 60;  // even an idle master sends a heartbeat every 15 s
constexpr std::size_t kMaxNamespaceErrors = 3;

std::string mesos_line(const api::ObservationStatus& mesos) {
  if (!mesos.last_event_seconds) {
    if (mesos.source.starts_with("node ")) return {};  // another node observes the master
    return with_error("no response from any master yet", mesos.last_error);
  }
  return with_error(mesos.state + (mesos.master.empty() ? "" : ' ' + mesos.master) +
                        (mesos.polls_because.empty() ? "" : " (" + mesos.polls_because + ")") +
                        ", last event " + span(mesos.last_event_seconds) + " ago",
                    mesos.last_error);
}

std::string agent_line(const api::AgentStatus& agent) {
  if (agent.source.empty() || agent.source == "master") return {};
  const api::Age age = *agent.last_answer_seconds;
  return with_error(
      *agent.agent + (*agent.state == "polling" ? " reports the local tasks" : " is unreachable") +
          ", last response " + (age ? span(age) + " ago" : "never") + ", " +
          plural(*agent.tasks, "task") +
          (*agent.held_tasks == 0 ? "" : ", " + std::to_string(*agent.held_tasks) + " held"),
      *agent.last_error);
}

std::string describe_marathon(const api::MarathonFramework& marathon) {
  std::string text = (marathon.framework.empty() ? marathon.framework_id : marathon.framework) +
                     ": " + plural(marathon.checked_tasks, "task") + " checked";
  if (marathon.unhealthy_tasks > 0) {
    text += ", " + std::to_string(marathon.unhealthy_tasks) + " unhealthy";
  }
  text += ", monitored by " + marathon.asked_by;
  if (marathon.polling_reason.empty()) return text;
  return text + ", which is polling (" + marathon.polling_reason + ')';
}

std::string marathon_line(const api::MarathonStatus& status) {
  if (!status.wanted && status.marathons.empty() && status.servers.empty()) return {};
  std::string line = join(status.marathons, "; ", describe_marathon);
  if (line.empty()) line = status.wanted ? "no response from any Marathon yet" : "not connected";
  for (const auto& server : status.servers) line = with_error(line, server.last_error);
  return line;
}

std::string gossip_line(const api::GossipStatus& gossip) {
  if (!gossip.enabled) return {};
  const std::string& obstacle = *gossip.never_publishes;
  return with_error(*gossip.role + ", " + std::to_string(*gossip.members_alive) + " of " +
                        std::to_string(*gossip.members_known) + " members alive" +
                        (obstacle.empty() ? "" : "; cannot become publisher: " + obstacle),
                    *gossip.last_error);
}

std::string cluster_line(const api::ClusterStatus& cluster) {
  std::string line = plural(cluster.tasks, "task") + ", " + plural(cluster.agents, "agent") + ", " +
                     plural(cluster.frameworks, "framework");
  if (cluster.recovering) line += ", master recovering";
  if (cluster.held_tasks > 0) line += ", " + std::to_string(cluster.held_tasks) + " tasks held";
  if (cluster.age_seconds >= kStaleSeconds) {
    line += ", stale: last updated " + span(cluster.age_seconds) + " ago";
  }
  if (cluster.unseen_agents > 0) {
    line += "; " + plural(cluster.unseen_agents, "agent") +
            " unreachable from Mesos, but the host is up";
  }
  if (!cluster.silent_agents.empty()) {
    line += "; the daemon cannot reach the Mesos agent on " + join(cluster.silent_agents) +
            " and uses task data from the master";
  }
  return line;
}

std::string namespaces_line(const api::NamespaceStatus& status) {
  const std::size_t failed = status.not_served.size() + status.more;
  if (status.served + status.opening + failed == 0 && status.error.empty()) return {};
  std::string line = std::to_string(status.served) + " served";
  if (status.opening > 0) line += ", " + std::to_string(status.opening) + " being set up";
  const std::size_t listed = std::min(status.not_served.size(), kMaxNamespaceErrors);
  for (std::size_t i = 0; i < listed; ++i) {
    line += "; cannot serve " + status.not_served[i].where + ": " + status.not_served[i].why;
  }
  if (failed > kMaxNamespaceErrors) {
    line += "; " + std::to_string(failed - listed) + " more not served";
  }
  return with_error(line, status.error);
}

std::string dns_line(const api::DnsStatus& dns) {
  const auto* const addresses = std::get_if<api::Strings>(&dns.listen);
  if (addresses == nullptr) return "off";
  return with_error(join(*addresses) + ", " + std::to_string(*dns.names) + " names, " +
                        std::to_string(*dns.records) + " records, serial " +
                        std::to_string(*dns.serial),
                    *dns.last_error);
}

std::string self_test_line(const std::vector<api::SelfTestResult>& results) {
  std::vector<std::string> parts;
  for (const std::string_view outcome : {"failed", "passed"}) {
    std::vector<std::string> paths;
    api::Age oldest;
    for (const api::SelfTestResult& one : results) {
      if (one.result != outcome) continue;
      paths.push_back(one.path);
      oldest = std::max(oldest, one.age_seconds);
    }
    if (paths.empty()) continue;
    parts.push_back(join(paths) + ' ' + std::string{outcome} + ' ' + span(oldest) + " ago");
  }
  for (const api::SelfTestResult& one : results) {
    if (one.result == "not_tested") parts.push_back(one.path + " not tested: " + one.detail);
  }
  return join(parts, "; ");
}

/// Lists the failing apps, and then the impairments of other apps and of VIPs.
void add_impaired(const api::Status& status, Rows& rows) {
  constexpr std::size_t kMaxRows = 5;
  std::vector<std::string> lines;
  const auto add = [&lines](const std::string& name, const std::string& text,
                            const std::string& reason) {
    lines.push_back(name + text + " [" + reason + "]; run `muster trace " + name + '`');
  };
  for (const auto& [id, name, tasks, health] : status.apps.failing) {
    add(id,
        ": " + health.status.state + " for " + span(health.since_seconds) + ", " +
            describe_usable(health.usable, health.wanted, "instance"),
        health.status.reason);
  }
  for (const api::Impairment& entry : status.impaired) {
    if (std::ranges::count(status.apps.failing, entry.app, &api::AppSummary::id) > 0) continue;
    const std::string count =
        entry.count == 0 ? "" : ": " + plural(entry.count, entry.app.empty() ? "backend" : "task");
    add(entry.app.empty() ? entry.vip : entry.app, count, entry.reason);
  }
  const std::size_t shown = std::min(lines.size(), kMaxRows);
  for (std::size_t i = 0; i < shown; ++i) rows.push_back({i == 0 ? "impaired" : "", lines[i]});
  const std::uint64_t more = lines.size() - shown + status.more_impaired;
  if (more > 0) rows.push_back({"", "and " + std::to_string(more) + " more; run `muster apps`"});
}

std::string show_status(const api::Status& status) {
  Rows rows;
  const auto add = [&rows](const char* title, const std::string& line) {
    if (!line.empty()) rows.push_back({title, line});
  };
  add("muster", status.version + ", up " + span(status.uptime_seconds));
  add("ready", status.ready ? "yes" : "no: " + join(status.not_ready));
  if (!status.restart_pending.empty()) add("restart", "needed for " + join(status.restart_pending));
  add("node", status.node.addresses.empty() ? "no route to other nodes; set node.address"
                                            : join(status.node.addresses));
  add("source", status.observation.source + ": " + status.observation.reason);
  add("mesos", mesos_line(status.observation));
  add("agent", agent_line(status.agent));
  add("marathon", marathon_line(status.marathon));
  add("gossip", gossip_line(status.gossip));
  add("cluster", cluster_line(status.cluster));
  add("lb", balancer_line(status.lb));
  if (const auto& namespaces = *status.lb.namespaces) {
    add("namespaces", namespaces_line(*namespaces));
  }
  add("dns", dns_line(status.dns));
  add("self-test", self_test_line(status.self_test));
  add_impaired(status, rows);
  return show_problems(status) + (status.problems.empty() ? "" : "\n") + table(rows);
}

/// Returns the request for a status whose checks have all run after `start`.
std::string gate_path(TimePoint start) {
  // Without a margin, a slower request would outdate the checks that the first one has started.
  // The daemon never extends it to the time before its last reload.
  constexpr Duration kMargin{100};
  const auto elapsed = std::chrono::floor<Duration>(Clock::now() - start);
  const Duration age = elapsed < kMargin ? elapsed : elapsed + kMargin;
  return "/v1/status?max_check_age_ms=" + std::to_string(age.count());
}

/// With the largest age, the daemon runs only the checks that have no result since its last reload.
constexpr const char* kAnyCheckAgePath = "/v1/status?max_check_age_ms=4294967295";

bool is_unfinished_check(const std::string& cause) {
  return cause.ends_with(" check has not finished yet");
}

}  // namespace

std::string show_problems(const api::Status& status) {
  return join(status.problems, "", [](const api::Problem& problem) {
    return (problem.level == "bad" ? "✗ " : "! ") + printable(problem.text) + " (for " +
           span(problem.since_seconds) + ")\n";
  });
}

std::string balancer_line(const api::LoadBalancerStatus& lb) {
  if (lb.driver == "off") return with_error(lb.driver, lb.last_error);
  return with_error(lb.driver + (*lb.guard == "iptables" ? " with iptables" : "") + ", " +
                        plural(*lb.vips - *lb.dual_stack_vips, "VIP") + ", " +
                        plural(*lb.backends, "backend"),
                    lb.last_error);
}

int status(const Target& target, bool readiness_only) {
  const auto is_ready = +[](const api::Status& node) { return node.ready; };
  const auto is_healthy =
      +[](const api::Status& node) { return node.ready && node.problems.empty(); };
  return show_document(target, "/v1/status", show_status, readiness_only ? is_ready : is_healthy);
}

int wait_for_node(const Target& target, unsigned seconds) {
  constexpr Duration kRetryInterval{250};
  constexpr Duration kCheckTimeout{10'000};  // twice the timeout of an upstream's probe
  const TimePoint start = Clock::now();
  const TimePoint deadline = start + std::chrono::seconds{seconds};
  for (;; std::this_thread::sleep_for(kRetryInterval)) {
    const auto response = ask_daemon(target, seconds == 0 ? kAnyCheckAgePath : gate_path(start));
    const bool is_last = Clock::now() >= deadline;
    if (!response && is_last) return complain(response.error().line);
    if (!response) continue;
    const auto node = api::from_json<api::Status>(*response);
    const api::Strings& causes = node.waiting_for;
    if (!causes.empty() && !is_last) continue;
    // `--wait 0` does not wait for a fault to end, but it needs results for the current settings.
    const bool awaits_checks = !causes.empty() && std::ranges::all_of(causes, is_unfinished_check);
    if (seconds == 0 && awaits_checks && Clock::now() < start + kCheckTimeout) continue;
    target.json ? print_json(*response) : print(show_status(node));
    if (causes.empty()) return kGood;
    return complain("timed out after " + std::to_string(seconds) + " s: " + join(causes, "; "),
                    kTrouble);
  }
}

}  // namespace muster::cli
