#include "edge/io/edge.hpp"

#include <spdlog/spdlog.h>
#include <utility>

#include "base/delta_queue.hpp"
#include "edge/core/rule_files.hpp"
#include "edge/io/controller.hpp"

namespace muster::edge {

namespace asio = boost::asio;

Edge::Edge(asio::any_io_executor control, asio::thread_pool& disk, EdgeOptions options,
           prometheus::Registry& registry)
    : controller_{
          std::make_unique<Controller>(std::move(control), disk, std::move(options), registry)} {}

Edge::~Edge() = default;

const Edge::Status& Edge::status() const noexcept {
  return controller_->scheduler_.status();
}

const Apps& Edge::apps() const noexcept {
  return controller_->apps_;
}

bool Edge::has_served_clients(const AppPort& port, Port service_port) const {
  return controller_->used_ports_.contains(port) ||
         controller_->used_service_ports_.contains(service_port);
}

const Proxy& Edge::proxy() const noexcept {
  return controller_->proxy_;
}

const std::shared_ptr<StatsCollector>& Edge::stats_collector() const noexcept {
  return controller_->stats_collector_;
}

asio::awaitable<void> Edge::run() {
  return controller_->run();
}

void Edge::apply(const ClusterDelta& delta) {
  std::deque<ClusterDelta>& deltas = controller_->deltas_;
  enqueue_delta(deltas, delta, kTasksPerSlice);
  if (delta.tasks.size() > kTasksPerSlice) {
    deltas.back().tasks = {};
    for (std::size_t i = 0; i < delta.tasks.size(); ++i) {
      if (i % kTasksPerSlice == 0) deltas.emplace_back().complete = delta.complete;
      deltas.back().tasks.push_back(delta.tasks[i]);
    }
  }
  controller_->timer_.cancel();
}

void Edge::set_knowledge(ClusterKnowledge knowledge) {
  if (controller_->scheduler_.knowledge() == knowledge) return;
  controller_->scheduler_.set_knowledge(knowledge);
  spdlog::debug("edge: cluster state is {}", knowledge == ClusterKnowledge::all ? "complete"
                                             : knowledge == ClusterKnowledge::nothing
                                                 ? "unknown"
                                                 : "missing the Marathon apps");
  controller_->timer_.cancel();
}

void Edge::set_policy_check(PolicyCheck check) {
  controller_->policy_check_ = std::move(check);
  controller_->timer_.cancel();
}

void Edge::set_certificate_files(std::set<std::string> files) {
  controller_->change_proxy([&proxy = controller_->proxy_, files = std::move(files)] {
    MainSettings settings = proxy.settings();
    settings.certificate_files = files;
    proxy.set_settings(std::move(settings));
  });
  controller_->timer_.cancel();
}

void Edge::set_internal_networks(std::vector<Prefix> networks) {
  controller_->change_proxy([&proxy = controller_->proxy_, networks = std::move(networks)] {
    MainSettings settings = proxy.settings();
    settings.trust.internal_networks = networks;
    proxy.set_settings(std::move(settings));
  });
  controller_->timer_.cancel();
}

// After a repair, the ports stay closed until HAProxy has loaded the rules.
std::set<std::string> Edge::closed_rule_files() const {
  std::set<std::string> names;
  const FileVersions& versions = controller_->scheduler_.operator_files().versions();
  for (const auto* files : {&versions.active, &versions.loaded}) {
    for (const auto& [name, text] : *files) {
      if (text == kClosedRules) names.insert(name);
    }
  }
  return names;
}

std::set<Port> Edge::open_ports() const {
  const std::set<std::string> closed = closed_rule_files();
  std::set<Port> ports = proxy().open_ports();
  std::erase_if(ports, [&](Port port) {
    return closed.contains(proxy().settings().is_ingress_port(port) ? "http.cfg" : "tcp.cfg");
  });
  return ports;
}

std::vector<Port> Edge::unavailable_http_ports() const {
  const MainSettings& settings = proxy().settings();
  std::vector<Port> out;
  for (const std::uint16_t number : {settings.http, settings.https}) {
    const auto port = Port::from(number);
    if (port && status().unavailable_binds.contains({*port, {}})) out.push_back(*port);
  }
  return out;
}

}  // namespace muster::edge
