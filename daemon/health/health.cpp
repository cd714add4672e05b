#include "daemon/health/health.hpp"

#include <algorithm>
#include <ctime>
#include <set>
#include <utility>

#include "base/assert.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kNamed = 3;  // of many
/// A stream's master speaks every 15 s.
constexpr Duration kNoNews{90'000};
constexpr std::chrono::seconds kDiffers{60};
constexpr double kNearlyUsed = lb::LimitWatch::kWarn;
constexpr double kUsed = 0.98;
constexpr std::int64_t kDay = std::int64_t{24} * 3600;
/// A certificate is renewed before its last tenth begins, and in its last two weeks at the latest.
constexpr std::int64_t kLastPart = 10;
constexpr std::int64_t kSoon = 14 * kDay;

using Findings = std::vector<Finding>;

void add(Findings& found, std::string_view kind, Level level, std::string text) {
  found.push_back({kind, level, std::move(text)});
}

std::string some_of(const std::vector<std::string>& names, std::size_t count) {
  std::string out;
  const std::size_t named = std::min({names.size(), kNamed, count});
  for (std::size_t i = 0; i < named; ++i) out += (i == 0 ? "" : ", ") + names[i];
  return count > named ? out + " and " + std::to_string(count - named) + " more" : out;
}

std::string some_of(const std::vector<std::string>& names) {
  return some_of(names, names.size());
}

std::string plural_of(std::size_t count, const std::string& one, const std::string& many) {
  return std::to_string(count) + ' ' + (count == 1 ? one : many);
}

std::string because(const std::string& reason) {
  return reason.empty() ? std::string{} : ": " + reason;
}

// ---- the other nodes ----

/// Empty: it is not.
std::string cut_off(const Others& others) {
  const std::size_t heard = others.alive - std::min<std::size_t>(others.alive, 1);
  const std::size_t lost = others.lost.hosts.size() + others.lost.daemons.size();
  const std::string port = std::to_string(others.port);
  const std::string ask = "; check that UDP and TCP port " + port + " is open between the nodes";
  if (others.isolated || (heard == 0 && lost > 1)) {
    return "This node is partitioned from the cluster: all other nodes are unreachable" + ask;
  }
  if (heard == 0 && lost == 0 && !others.trouble.empty()) {
    return "This node has not joined the cluster: " + others.trouble + ask;
  }
  const std::size_t hosts = others.lost.hosts.size();
  if (hosts <= 2 || hosts <= others.alive) return {};
  return "Possible network partition: this node reaches only " + std::to_string(heard) + " of " +
         std::to_string(heard + lost) + " other nodes" + ask;
}

void judge_others(const Parts& parts, Findings& found) {
  const Others& others = *parts.others;
  if (others.yielded) {
    return add(found, "gossip", Level::bad,
               "This node has stopped participating in gossip: " + others.trouble);
  }
  std::string alone = cut_off(others);
  const bool cut = !alone.empty();
  if (cut) {
    add(found, "cut_off", Level::bad, std::move(alone));
  } else if (!others.trouble.empty()) {
    const bool old = others.state_age > kDiffers || !parts.cluster.complete;
    add(found, "gossip", old ? Level::bad : Level::warn,
        "This node cannot synchronize state with the other nodes: " + others.trouble);
  } else if (others.state_age > kDiffers) {
    add(found, "gossip", Level::bad,
        "This node's state differs from that of the other nodes; restart the daemon to "
        "resynchronize (connections are not interrupted)");
  }
  if (others.held > 0) {
    add(found, "hosts_held", Level::warn,
        plural_of(others.held, "host", "hosts") +
            " failed simultaneously, which suggests a network partition: hold-down keeps the "
            "affected backends in service, and connections to them may fail");
  }
  if (cut) return;
  const auto& [hosts, daemons] = others.lost;
  std::string down;
  if (!hosts.empty()) {
    down = plural_of(hosts.size(), "host is", "hosts are") + " unreachable: " + some_of(hosts);
  }
  if (!daemons.empty()) {
    down += (down.empty() ? "" : "; ") +
            plural_of(daemons.size(), "daemon is unreachable although its host is up",
                      "daemons are unreachable although their hosts are up") +
            ": " + some_of(daemons);
  }
  if (!down.empty()) add(found, "nodes_down", Level::warn, std::move(down));
}

// ---- where the state comes from ----

/// Why Mesos is not heard; empty: it is, or another node hears it.
std::string no_news(const Parts& parts) {
  const auto& master = parts.master;
  const bool own = master && asks(*master);
  if (own && master->blind) return master->last_error;
  if (own && !master->last_error.empty())
    return "cannot reach a Mesos master: " + master->last_error;
  if (own && master->last_event != TimePoint{} &&
      parts.now - master->last_event > kNoNews + master->poll_interval) {
    return "the Mesos master " + master->master + " has stopped sending updates";
  }
  if (own || !parts.others || parts.others->publishes) return {};
  if (parts.others->deaf) {
    return "publisher " + parts.others->publisher + std::string{kPublisherHasNoTasks};
  }
  return parts.others->publisher.empty() ? "no publisher is elected" : std::string{};
}

void judge_state(const Parts& parts, bool cut, Findings& found) {
  const std::string silent = no_news(parts);
  if (!parts.cluster.complete) {
    const std::string trouble = parts.others ? parts.others->trouble : std::string{};
    const bool recovering = is_recovering(parts.cluster, parts.master ? &*parts.master : nullptr);
    add(found, "no_state", Level::bad,
        "This node has no cluster state yet" + because(silent) + because(trouble) +
            (recovering ? ": the Mesos master is waiting for its agents to reregister" : ""));
  } else if (!silent.empty() && !cut) {
    add(found, "state_old", Level::warn,
        "The cluster state is stale, and this node is serving the last known state" +
            because(silent));
  }
  if (parts.agent && parts.agent->state != "polling" && !parts.agent->last_error.empty()) {
    add(found, "agent_silent", Level::warn,
        "Cannot poll the local Mesos agent: " + parts.agent->last_error);
  }
  if (const std::size_t held = parts.cluster.held_tasks + parts.cluster.own_held; held > 0) {
    add(found, "tasks_held", Level::warn,
        plural_of(held, "task is", "tasks are") +
            " held: too many tasks disappeared from Mesos simultaneously, so muster keeps serving "
            "them for up to 10 minutes");
  }
  if (parts.unseen_agents > 0) {
    add(found, "agents_unseen", Level::warn,
        "The Mesos master cannot reach " +
            plural_of(parts.unseen_agents, "agent whose host is", "agents whose hosts are") +
            " up: the affected tasks are used only as last resort backends");
  }
  if (const auto& nodes = parts.untold_agents; !nodes.empty()) {
    add(found, "agents_untold", Level::warn,
        "The muster daemon is stopped on " + some_of(nodes) +
            ", so the task list for the Mesos agent there is stale; start the daemon");
  }
}

void judge_marathon(const MarathonChecks& checks, Findings& found) {
  std::string text;
  if (!checks.answered) {
    text = "Marathon is unreachable, so its health check results are stale" + because(checks.error);
  }
  if (!checks.unable.empty()) {
    text += (text.empty() ? "" : "; ") + std::string{"Marathon health checks are ignored on "} +
            some_of(checks.unable) + " because muster is too old there; upgrade it";
  }
  if (!text.empty()) add(found, "marathon", Level::warn, std::move(text));
}

// ---- the kernel ----

void judge_limits(const std::vector<lb::Limit>& limits, Findings& found) {
  for (const std::string_view kind : {"ports", "limits"}) {
    Level level = Level::warn;
    std::string text;
    for (const lb::Limit& limit : limits) {
      if ((limit.name == "ports") != (kind == "ports") || limit.ratio() < kNearlyUsed) continue;
      const bool full = limit.ratio() >= kUsed;
      if (full) level = Level::bad;
      text += (text.empty() ? "" : "; ") +
              std::string{full ? "Limit reached: " : "Limit nearly reached: "} + limit.what + ": " +
              limit.remedy;
    }
    if (!text.empty()) add(found, kind, level, std::move(text));
  }
}

void judge_namespaces(const lb::Balancer::NamespaceStatus& status, Findings& found) {
  if (status.error.empty() && status.trouble.empty()) return;
  std::vector<std::string> each;
  each.reserve(status.trouble.size());
  for (const auto& [where, why] : status.trouble) each.push_back(where + ": " + why);
  add(found, "namespaces", Level::warn,
      "VIPs are unavailable in some container network namespaces: " +
          (status.error.empty() ? some_of(each, each.size() + status.more) : status.error));
}

void judge_kernel(const Parts& parts, Findings& found) {
  if (!parts.left_behind.empty()) {
    add(found, "left_behind", Level::warn,
        "Load balancing is off on this node, but " + parts.left_behind);
  }
  if (parts.rules_changed >= ForeignChanges::kMany) {
    add(found, "rules_changed", Level::warn,
        "Another process repeatedly changes muster's kernel rules, which drops connections each "
        "time; run `nft monitor` to see the changes");
  }
  if (!parts.lb) return;
  const lb::Balancer::Status& lb = *parts.lb;
  if (!lb.healthy) {
    add(found, "kernel", Level::bad,
        (lb.driver.empty() ? "Load balancing is unavailable on this node"
                           : "The kernel's load balancer rules are out of sync") +
            because(lb.last_error));
  }
  judge_limits(lb.limits, found);
  if (lb.namespaces) judge_namespaces(*lb.namespaces, found);
}

// ---- names, the disk, certificates ----

void judge_dns(const Parts& parts, Findings& found) {
  if (!parts.resolver_undone.empty()) {
    add(found, "resolver", Level::warn, parts.resolver_undone);
  }
  if (!parts.dns) return;
  const dns::Server::Status& dns = *parts.dns;
  if (!dns.ready && parts.cluster.complete) {
    add(found, "dns", Level::bad, "Cluster names do not resolve: the DNS server is not ready");
  }
  if (dns.last_error.empty()) return;
  const bool all = dns.upstreams > 0 && dns.upstreams_failing >= dns.upstreams;
  add(found, "upstreams", all ? Level::bad : Level::warn,
      (all ? "External names do not resolve because all DNS upstreams are failing: "
           : "Some DNS upstreams are failing: ") +
          dns.last_error);
}

void judge_saving(const Saving& saving, Findings& found) {
  if (saving.error.empty() && !saving.hangs) return;
  add(found, "not_saved", Level::warn,
      "Cannot save the state, so a restart would load stale state: " + saving.path + ": " +
          (saving.hangs ? "the disk is not responding" : saving.error));
}

std::string day_of(std::int64_t unix_time) {
  const auto seconds = static_cast<std::time_t>(unix_time);
  std::tm parts{};
  std::array<char, 16> out{};
  if (gmtime_r(&seconds, &parts) == nullptr) return {};
  return {out.data(), std::strftime(out.data(), out.size(), "%Y-%m-%d", &parts)};
}

void judge_certificates(const Parts& parts, Findings& found) {
  Level level = Level::warn;
  std::string text;
  for (const auto& [what, begins, ends] : parts.certificates) {
    const std::int64_t left = ends - parts.unix_time;
    if (left > std::min(kSoon, (ends - begins) / kLastPart)) continue;
    if (left <= 0) level = Level::bad;
    text += (text.empty() ? "" : "; ") + what + (left <= 0 ? " expired on " : " expires on ") +
            day_of(ends);
  }
  for (const std::string& refused : parts.refused_certificates) {
    text += (text.empty() ? "Ignored certificate " : "; ignored certificate ") + refused;
  }
  if (!text.empty()) add(found, "certificates", level, std::move(text));
}

std::string first_names(const std::set<std::string>& names) {
  constexpr std::size_t kMaxShown = 5;
  std::string out;
  std::size_t shown = 0;
  for (const std::string& name : names) {
    if (shown == kMaxShown) return out + " and " + std::to_string(names.size() - shown) + " more";
    out += (shown++ == 0 ? "" : ", ") + name;
  }
  return out;
}

void judge_edge(const EdgeState& edge, Findings& found) {
  if (!edge.answers) {
    add(found, "edge", Level::bad, "Ingress is down on this node" + because(edge.error));
  } else if (!edge.lost_ports.empty()) {
    std::string ports = edge.lost_ports.size() == 1 ? "port" : "ports";
    for (const Port port : edge.lost_ports) ports += ' ' + std::to_string(port.number());
    add(found, "edge", Level::bad,
        "Ingress is down on " + ports +
            " of this node: another process is listening there; run `ss -ltnp` to identify it");
  } else if (!edge.error.empty()) {
    add(found, "edge", Level::warn, "The ingress configuration is out of date: " + edge.error);
  } else if (!edge.disk_error.empty()) {
    add(found, "edge", Level::warn,
        "Cannot write the HAProxy configuration, so HAProxy would restart with stale files: " +
            edge.disk_error);
  } else if (!edge.unlabelled.empty()) {
    add(found, "edge", Level::warn,
        "Ingress cannot route to new tasks: publisher " + edge.unlabelled +
            " runs a muster version that does not publish HAPROXY_ labels; upgrade it, or set "
            "marathon.urls");
  } else if (!edge.left_out.empty()) {
    std::string apps;
    for (const std::string& app : edge.left_out) apps += (apps.empty() ? "" : ", ") + app;
    add(found, "edge", Level::warn,
        "Ingress is down for " + apps +
            ": HAProxy rejects the configuration generated from the labels; run `muster edge` for "
            "details");
  } else if (!edge.health_error.empty()) {
    add(found, "edge", Level::warn,
        "The ingress health check endpoint is unavailable: " + edge.health_error);
  } else if (!edge.closed_apps.empty()) {
    add(found, "edge", Level::warn,
        "The ingress cannot open the service port of " + first_names(edge.closed_apps) +
            "; run `muster edge` for details");
  } else if (!edge.refused_files.empty()) {
    add(found, "edge", Level::warn,
        "The ingress ignores " + first_names(edge.refused_files) +
            " in edge.d; run `muster edge` for details");
  }
}

std::size_t place_of(std::string_view kind) {
  const auto* const at = std::ranges::find(kKinds, kind, &Kind::name);
  MUSTER_ASSERT(at != kKinds.end());
  return static_cast<std::size_t>(at - kKinds.begin());
}

}  // namespace

std::string_view to_string(Level level) noexcept {
  return level == Level::bad ? "bad" : "warn";
}

bool asks(const mesos::Observer::Status& master) {
  return !master.state.empty() && master.state != "idle";
}

bool is_recovering(const cluster::Cluster::Status& cluster, const mesos::Observer::Status* master) {
  return cluster.recovering && (master == nullptr || !master->blind);
}

std::vector<Finding> judge(const Parts& parts) {
  std::vector<Finding> found;
  if (parts.others) judge_others(parts, found);
  const bool cut = std::ranges::find(found, "cut_off", &Finding::kind) != found.end();
  judge_state(parts, cut, found);
  if (parts.marathon) judge_marathon(*parts.marathon, found);
  judge_kernel(parts, found);
  judge_dns(parts, found);
  judge_saving(parts.saving, found);
  if (parts.descriptors_used > kNearlyUsed) {
    add(found, "descriptors", Level::warn,
        "The daemon is running out of file descriptors, probably because of many HTTP or "
        "DNS-over-TCP clients, and will refuse new clients at the limit; a restart does not "
        "interrupt VIP connections");
  }
  judge_certificates(parts, found);
  if (!parts.vip_troubles.empty()) {
    add(found, "vips_declared", Level::warn, some_of(parts.vip_troubles));
  }
  if (parts.edge) judge_edge(*parts.edge, found);
  if (!parts.network_troubles.empty()) {
    add(found, "networks", Level::warn, some_of(parts.network_troubles));
  }
  if (const auto& [names, count] = parts.unserved; count > 0) {
    add(found, "vips_empty", Level::warn,
        plural_of(count, "VIP has", "VIPs have") +
            " no usable backend, so connections fail: " + some_of(names, count));
  }
  std::ranges::sort(found, {}, [](const Finding& one) { return place_of(one.kind); });
  return found;
}

std::size_t ForeignChanges::note(double total, TimePoint now) {
  if (total > total_ && (seen_.empty() || now - seen_.back() > kTogether)) seen_.push_back(now);
  total_ = total;
  if (seen_.size() > kMany) seen_.pop_front();
  while (!seen_.empty() && now - seen_.front() > kLately) seen_.pop_front();
  return seen_.size();
}

Problems::News Problems::take(std::vector<Finding> found, TimePoint now) {
  std::map<std::string_view, TimePoint> since;
  std::vector<Problem> problems;
  for (Finding& one : found) {
    const auto before = since_.find(one.kind);
    const TimePoint began = before == since_.end() ? now : before->second;
    since.emplace(one.kind, began);
    if (now - began < kKinds.at(place_of(one.kind)).patience) continue;
    problems.push_back({std::move(one), began});
  }
  std::ranges::stable_sort(problems, std::greater{}, &Problem::level);
  News news;
  const auto only_in = [](const std::vector<Problem>& these, const std::vector<Problem>& those) {
    std::vector<Problem> out;
    std::ranges::copy_if(these, std::back_inserter(out), [&](const Problem& one) {
      return std::ranges::find(those, one.kind, &Problem::kind) == those.end();
    });
    return out;
  };
  news.begun = only_in(problems, now_);
  news.over = only_in(now_, problems);
  since_ = std::move(since);
  now_ = std::move(problems);
  return news;
}

}  // namespace muster::daemon
