#include <algorithm>
#include <cerrno>
#include <chrono>
#include <fcntl.h>
#include <map>
#include <set>
#include <spdlog/spdlog.h>
#include <string_view>
#include <sys/resource.h>
#include <unistd.h>

#include "daemon/daemon_impl.hpp"

// What judge() sees of the daemon, and who hears what it finds.
namespace muster::daemon {
namespace {

Others others_of(const Mesh& mesh, LostNodes& lost, TimePoint now) {
  const Mesh::Status& status = mesh.status();
  Others out;
  out.alive = status.alive;
  out.held = status.held;
  out.publishes = status.role == cluster::Role::publisher;
  out.publisher = status.publisher_at;
  out.deaf = status.deaf;
  out.isolated = mesh.isolated();
  out.yielded = mesh.yielded();
  out.trouble = mesh.trouble();
  out.state_age = mesh.state_age();
  const gossip::MemberList members = mesh.members();
  out.lost = lost.look(*members, now);
  const auto self = std::ranges::find(*members, mesh.self(), &Member::id);
  if (self != members->end() && !self->endpoints.empty()) {
    out.port = self->endpoints.front().port.number();
  }
  return out;
}

std::optional<MarathonChecks> checks_of(const Marathons& marathons) {
  const Marathons::Status status = marathons.status();
  if (!status.wanted) return std::nullopt;
  MarathonChecks out{.answered = status.answered, .error = {}, .unable = status.unable};
  if (marathons.client() == nullptr) return out;
  for (const auto& server : marathons.client()->status().servers) {
    if (out.error.empty()) out.error = server.last_error;
  }
  return out;
}

/// Agents that Mesos knows and whose tasks only a node tells that has stopped in order.
std::vector<std::string> untold_agents(const cluster::Table& view, const Mesh& mesh) {
  std::map<std::string_view, const Member*> stopped;
  const gossip::MemberList members = mesh.members();
  for (const Member& member : *members) {
    if (member.status == MemberStatus::left) stopped.emplace(member.id.str(), &member);
  }
  std::vector<std::string> at;
  if (stopped.empty()) return at;
  for (const auto& [agent, speaker] : view.speakers()) {
    const auto node = stopped.find(speaker.node);
    const bool runs = view.agent(agent) != nullptr && !view.unseen().contains(agent);
    if (!runs || speaker.resigned || node == stopped.end()) continue;
    at.push_back(address_of(*node->second));
  }
  return at;
}

std::set<AgentId> lost_agents_on_live_hosts(const cluster::Cluster& cluster) {
  std::set<AgentId> lost = cluster.view().unseen();
  const cluster::DownHosts& down = cluster.liveness().down();
  std::erase_if(lost, [&](const AgentId& id) {
    const auto agent = cluster.view().agent(id);
    return agent != nullptr && down.covers(*agent);
  });
  return lost;
}

void add_certificates(const std::map<std::string, http::Validity>& from, const std::string& peer,
                      const std::string& option, std::vector<Certificate>& all) {
  for (const auto& [whose, validity] : from) {
    all.push_back({whose == "client" ? "This node's client certificate (" + option + ')'
                                     : "The Mesos " + peer + "'s certificate",
                   validity.begins, validity.ends});
  }
}

/// A new descriptor gets the lowest number that is free: to count them all takes long.
double descriptors_used() {
  rlimit most{};
  if (::getrlimit(RLIMIT_NOFILE, &most) != 0 || most.rlim_cur == 0) return 0;
  const int lowest = ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
  if (lowest < 0) return errno == EMFILE ? 1 : 0;
  ::close(lowest);
  return static_cast<double>(lowest) / static_cast<double>(most.rlim_cur);
}

}  // namespace

Parts Daemon::Impl::parts() {
  Parts parts;
  parts.now = Clock::now();
  const auto wall = std::chrono::system_clock::now().time_since_epoch();
  parts.unix_time = std::chrono::duration_cast<std::chrono::seconds>(wall).count();
  parts.cluster = cluster_.status(parts.now);
  parts.unseen_agents = cluster_.view().unseen().size();
  if (observer_ != nullptr) {
    parts.master = observer_->status();
    // One that asks no master knows no certificates of now.
    if (asks(*parts.master)) {
      add_certificates(observer_->certificates(), "master", "mesos.cert_file", parts.certificates);
    }
  }
  if (agent_ != nullptr) {
    parts.agent = agent_->status();
    add_certificates(agent_->certificates(), "agent", "mesos.agent_cert_file", parts.certificates);
  }
  if (mesh_ != nullptr) {
    parts.others = others_of(*mesh_, lost_nodes_, parts.now);
    parts.vip_troubles = mesh_->vip_troubles();
    parts.untold_agents = untold_agents(cluster_.view(), *mesh_);
  }
  const std::vector<std::string>& unresolved = static_vips_.troubles();
  parts.vip_troubles.insert(parts.vip_troubles.end(), unresolved.begin(), unresolved.end());
  parts.marathon = checks_of(*marathons_);
  parts.network_troubles = networks_->problems();
  if (balancer_ != nullptr) {
    parts.lb = balancer_->status();
    parts.rules_changed = foreign_.note(parts.lb->foreign_changes, parts.now);
  }
  parts.left_behind = left_behind_;
  if (dns_ != nullptr) parts.dns = dns_->status();
  parts.resolver_undone = resolver_undone_;
  if (saver_ != nullptr) {
    parts.saving = {.path = (config_.state.directory / "state").string(),
                    .error = saver_->error(),
                    .hangs = saver_->hangs(parts.now)};
  }
  parts.descriptors_used = descriptors_used();
  const auto outages =
      balancer_ != nullptr ? balancer_->check_outages() : UnservedVips::ConnectionOutages{};
  parts.unserved = unserved_.look(parts.now, outages, lost_agents_on_live_hosts(cluster_));
  parts.edge = edge_state();
  if (edge_certificates_ != nullptr && edge_certificates_->report()) {
    for (const auto& one : edge_certificates_->report()->certificates) {
      parts.certificates.push_back(
          {"The ingress certificate " + one.file, one.not_before, one.not_after});
    }
    for (const auto& one : edge_certificates_->report()->rejected) {
      parts.refused_certificates.push_back(one.file + ": " + one.reason);
    }
  }
  return parts;
}

void Daemon::Impl::name_empty_vips(const std::vector<std::string>& names) {
  std::erase_if(empty_vip_gauges_, [&](const auto& known) {
    const bool served = std::ranges::find(names, known.first) == names.end();
    if (served) empty_vips_.Remove(known.second);
    return served;
  });
  for (const std::string& name : names) {
    if (empty_vip_gauges_.contains(name)) continue;
    prometheus::Gauge& gauge = empty_vips_.Add({{"name", name}});
    gauge.Set(1);
    empty_vip_gauges_.emplace(name, &gauge);
  }
}

void Daemon::Impl::look_for_problems() {
  const Parts now = parts();
  name_empty_vips(now.unserved.names);
  const Problems::News news = found_.take(judge(now), now.now);
  for (const Problems::Problem& one : news.begun) {
    spdlog::warn("problem ({}): {}", one.kind, one.text);
  }
  for (const Problems::Problem& one : news.over) {
    const auto lasted = std::chrono::duration_cast<std::chrono::seconds>(now.now - one.since);
    spdlog::info("problem ({}) resolved after {} s", one.kind, lasted.count());
  }
  for (const Kind& kind : kKinds) {
    const bool lasts =
        std::ranges::find(found_.now(), kind.name, &Problems::Problem::kind) != found_.now().end();
    found_gauges_.Add({{"kind", std::string{kind.name}}}).Set(lasts ? 1 : 0);
  }
}

}  // namespace muster::daemon
