#include "daemon/daemon.hpp"

#include <chrono>
#include <future>
#include <random>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "config/own_address.hpp"
#include "daemon/config.hpp"
#include "daemon/daemon_impl.hpp"
#include "daemon/gossip/agent_address.hpp"
#include "daemon/http/api.hpp"
#include "host/notify.hpp"
#include "host/port_owner.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {
namespace {

constexpr std::uint16_t kNamesPort = 53;  // where containers ask for names
constexpr Duration kSaveDelay{2000};      // a burst of changes costs one write of the state file

}  // namespace

Daemon::Impl::Impl(Config config, std::function<Config()> reload)
    : config_{config::with_own_address(std::move(config))},
      reload_{std::move(reload)},
      problems_{prometheus::BuildCounter()
                    .Name("muster_cluster_problems_total")
                    .Help("Skipped records and Mesos updates, by kind")
                    .Register(registry_)},
      speaking_{
          prometheus::BuildGauge()
              .Name("muster_cluster_speaking_agents")
              .Help(
                  "Mesos agents whose tasks are reported by their local node instead of the master")
              .Register(registry_)
              .Add({})},
      held_own_{prometheus::BuildGauge()
                    .Name("muster_cluster_held_own_tasks")
                    .Help("Tasks that are missing from the local Mesos agent's response and kept "
                          "by hold-down")
                    .Register(registry_)
                    .Add({})},
      cluster_{config::cluster_options(config_)} {
  const auto control = context_.get_executor();
  if (config_.mesos.has_masters()) {
    observer_ = std::make_unique<mesos::Observer>(
        control, workers_, config::observer_options(config_.mesos), registry_,
        [this](Observation observation) { observe(std::move(observation)); });
  }
  if (config_.mesos.source_is_agent) {
    agent_ = std::make_unique<mesos::AgentPoller>(
        control, workers_, config::agent_options(config_), registry_,
        [this](const Observation& observation) { observe_agent_state(observation); });
  }
  marathons_ = std::make_unique<Marathons>(control, workers_, config_, cluster_, registry_,
                                           [this](const ClusterDelta& delta) { deliver(delta); });
  networks_ = std::make_unique<Networks>(
      control, disk_, config_, cluster_, registry_, [this](const IpAddress& at) -> std::string {
        if (dns_ == nullptr) return {};
        const auto done = dns_->listen_also({at, *Port::from(kNamesPort)});
        return done ? std::string{} : done.error().message();
      });
  if (config_.gossip.enabled) {
    if (observer_ != nullptr) observer_->set_active(false);
    mesh_ = std::make_unique<Mesh>(
        control, workers_, disk_, config_, cluster_, external_, *marathons_, *networks_,
        observer_.get(), registry_, [this](const ClusterDelta& delta) { deliver(delta); },
        [this](std::vector<std::string> lines) {
          changes_.note_members(std::move(lines), std::chrono::system_clock::now());
        });
    questions_.ask_by(*mesh_);
  }
  if (mesh_ == nullptr) {
    const IpAddress none{IpAddress::V4{}};
    cluster_.set_self({},
                      place_agent(config_.node.agent, none, config_.node.v4, config_.node.v6).own);
  }
  if (!config_.state.directory.empty()) {
    saver_ = std::make_unique<Saver>(
        control, disk_.get_executor(), kSaveDelay, std::random_device{}(), registry_,
        [this] { return begin_save(); }, [this] { return has_names(); },
        [this](const ErrorCode& error) {
          log_once_.warn("state: cannot write " + (config_.state.directory / "state").string() +
                         ": " + error.message() +
                         "; after a restart, this node may have to wait for Mesos");
        });
  }
  if (config_.lb.enabled) {
    auto driver = lb::make_driver(config_.lb.driver, "muster", config_.lb.ipset_helper);
    if (!driver) throw ConfigError{"lb.driver: " + driver.error().message()};
    lb::BalancerOptions options = config::balancer_options(config_);
    options.on_verdict = [this](std::string what, std::string text) {
      changes_.note(std::move(what), std::move(text), std::chrono::system_clock::now());
    };
    balancer_ = std::make_unique<lb::Balancer>(control, std::move(*driver), options, registry_);
    exposition_.add(balancer_->connections());
  }
  networks_->on_ranges_change(
      [this](lb::forward::OverlayTraffic traffic) { apply_overlay_ranges(std::move(traffic)); });
  if (config_.dns.enabled) {
    const dns::ServerOptions options =
        config::dns_options(config_, config::dns_upstreams(config_), overlay_ranges_);
    upstreams_ = options.upstreams;
    dns_ = std::make_unique<dns::Server>(control, workers_.get_executor(), options, registry_);
    exposition_.add(dns_->collectable());
  }
  make_edge();
  make_http();
}

void Daemon::Impl::make_http() {
  const ApiSources sources{config_,
                           cluster_,
                           observer_.get(),
                           agent_.get(),
                           mesh_.get(),
                           balancer_.get(),
                           left_behind_,
                           dns_.get(),
                           exposition_,
                           started_,
                           changes_,
                           known_at_,
                           resolver_undone_,
                           found_,
                           *marathons_,
                           edge_.get(),
                           edge_certificates_.get(),
                           questions_,
                           names_,
                           deltas_,
                           context_.get_executor(),
                           answers_,
                           counts_,
                           *networks_,
                           calls_,
                           health_error_};
  answer_others(sources);
  is_ready_ = [sources] { return not_ready(sources).empty(); };
  const auto serve = [&](const char* option, const Endpoint& at, std::vector<std::string> names,
                         auto handler) {
    metrics::HttpOptions options{.listen = at, .allowed_hosts = std::move(names)};
    options.machine_name = true;
    auto server = std::make_unique<metrics::HttpServer>(
        context_.get_executor(), answers_, std::move(options), registry_, std::move(handler));
    http_.push_back({std::move(server), at, option});
  };
  // By our own names too: nobody else can make those point anywhere.
  std::vector<std::string> names = config_.metrics.allowed_hosts;
  names.emplace_back("thisnode.thisdcos.directory");
  for (const Endpoint& at : config_.metrics.listen) {
    serve("metrics.listen", at, names, make_api(sources));
  }
  prepare_health(sources);
  if (!config_.dns.enabled) return;
  names.insert(names.end(), {'.' + config_.dns.domain, ".thisdcos.directory"});
  for (const Endpoint& at : config_.dns.http_listen) {
    serve("dns.http_listen", at, names, make_mesos_dns_api(sources));
  }
}

// This and take_over_kernel(): everything that can refuse to start, before anything runs.
bool Daemon::Impl::listen() {
  for (const Http& http : http_) {
    if (const auto done = http.server->start(); !done) {
      spdlog::error("http: cannot listen on {}: {}{}", to_string(http.at), done.error().message(),
                    host::bind_advice(done.error(), {http.at}, http.option));
      return false;
    }
  }
  auto kept = host::take_kept_sockets();
  if (dns_ != nullptr) {
    if (const auto done = dns_->bind(std::move(kept)); !done) {
      spdlog::error("dns: {}{}", dns_->status().last_error,
                    host::bind_advice(done.error(), config_.dns.listen, "dns.listen"));
      return false;
    }
    host::keep_sockets(dns_->sockets());
  }
  if (balancer_ != nullptr) {
    auto only = host::OnlyOne::acquire();
    if (!only) {
      spdlog::error(
          "lb: another muster daemon is already load balancing on this node; stop it, or set "
          "lb.enabled = false for this daemon");
      return false;
    }
    only_.emplace(std::move(*only));
    if (!only_->taken())
      spdlog::warn("lb: cannot check whether another muster daemon is load balancing on this node");
  }
  return true;
}

bool Daemon::Impl::take_over_kernel() {
  if (balancer_ == nullptr) return true;
  const auto done = balancer_->start();
  balances_ = done.has_value();
  if (balances_) return true;
  const std::string detail = balancer_->status().last_error;
  const std::string why = (detail.empty() ? "" : detail + ": ") + done.error().message();
  // Nothing but another start could mend these.
  if (done.error() == lb::Errc::not_permitted || done.error() == lb::Errc::bad_range) {
    spdlog::error("lb: {}", why);
    return false;
  }
  // Names and the mesh are of use all the same, and the node stays in reach of who mends it.
  spdlog::error("lb: load balancing is unavailable, so this node does not resolve VIP names: {}",
                why);
  return true;
}

/// Logs the load balancer driver and the listen addresses. Mesh::start() logs those of gossip.
void Daemon::Impl::log_startup() const {
  if (balances_) {
    spdlog::info("lb: using the {} driver", balancer_->status().driver);
  } else if (balancer_ == nullptr) {
    spdlog::info("lb: disabled (lb.enabled = false)");
  }
  for (const Http& http : http_) {
    spdlog::info("http: listening on {} ({})", to_string(http.server->bound()), http.option);
  }
  if (dns_ == nullptr) {
    spdlog::info("dns: disabled (dns.enabled = false)");
  } else {
    for (const Endpoint& at : dns_->bound()) spdlog::info("dns: listening on {}", to_string(at));
  }
  if (mesh_ == nullptr) spdlog::info("gossip: disabled");
}

/// Logs one line when the conditions of /readyz first hold. Later failures are logged as problems.
void Daemon::Impl::log_first_readiness() {
  if (logged_ready_ || !is_ready_()) return;
  logged_ready_ = true;
  spdlog::info("node is ready: {} tasks, {} named VIPs", cluster_.view().tasks().size(),
               cluster_.view().vips().size());
}

int Daemon::Impl::run() {
  bool started = listen();
  if (started) {
    spdlog::info("muster {} is starting", kVersion);
    remove_stale_edge_config();
    serve_kept_names();
    // Beside each other: what stands in the kernel, and what stands in the file.
    auto taken = std::async(std::launch::async, [this] { return take_over_kernel(); });
    const auto restored = restore();
    started = taken.get();
    if (started) look_for_left_behind();
    address_guard_.reload(host::system_upstreams(config_.dns.listen).servers);
    static_vips_.declare_initial();
    if (restored && edge_ != nullptr) edge_->apply(*restored);
    if (started && restored && note(*restored) && balances_) {
      balancer_->restore(*restored);
    }
  }
  if (started) {
    if (dns_ != nullptr && balancer_ != nullptr && !balances_) dns_->withhold_vips();
    if (dns_ != nullptr) dns_->serve();
    started = mesh_ == nullptr || mesh_->start();
  }
  if (started) {
    serves_since_ = Clock::now();
    log_startup();
    for (const Http& http : http_) tasks_.spawn(http.server->run());
    open_control();
    if (balances_) tasks_.spawn(balancer_->run());
    if (edge_ != nullptr) tasks_.spawn(edge_->run());
    tasks_.spawn(serve_health());
    if (observer_ != nullptr) tasks_.spawn(observer_->run());
    if (agent_ != nullptr) {
      spdlog::info("cluster: polling the local Mesos agent at {} for tasks",
                   agent_->status().agent);
      tasks_.spawn(agent_->run());
      tasks_.spawn(watch_agent());
    }
    if (marathons_->client() != nullptr) tasks_.spawn(marathons_->run());
    if (mesh_ != nullptr) {
      tasks_.spawn(mesh_->run());
      tasks_.spawn(mesh_->find_others());
    }
    tasks_.spawn(networks_->run(mesh_ == nullptr));
    tasks_.spawn(networks_->watch_paths());
    tasks_.spawn(networks_->adopt(workers_));
    tasks_.spawn(networks_->watch_agent(workers_));
    static_vips_.spawn(tasks_);
    address_guard_.spawn(tasks_);
    tasks_.spawn(watch_cluster_timer());
    if (balances_) tasks_.spawn(resets_.run());
    tasks_.spawn(watch_names());
    if (dns_ != nullptr) tasks_.spawn(follow_upstreams());
    if (saver_ != nullptr) tasks_.spawn(saver_->run());
    tasks_.spawn(wait_for_signal());
    tasks_.spawn(host::keep_watchdog());
    tasks_.spawn(end_start());
    tasks_.spawn(look_around());
    host::notify("READY=1");
    run_with_bulk(context_);
  }
  if (mesh_ != nullptr) mesh_->stop();
  if (dns_ != nullptr) dns_->stop();
  workers_.join();
  answers_.join();
  counts_.join();
  if (!started) host::drop_kept_sockets();
  const int status = started && !starts_anew() ? 0 : 1;
  finish_saving(status);
  return status;
}

Daemon::Daemon(Config config, std::function<Config()> reload)
    : impl_{std::make_unique<Impl>(std::move(config), std::move(reload))} {}
Daemon::~Daemon() = default;
int Daemon::run() {
  return impl_->run();
}
bool Daemon::starts_anew() const {
  return impl_->starts_anew();
}

}  // namespace muster::daemon
