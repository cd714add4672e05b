#include <algorithm>
#include <set>
#include <spdlog/spdlog.h>
#include <utility>

#include "daemon/config.hpp"
#include "daemon/daemon_impl.hpp"
#include "daemon/http/api.hpp"
#include "edge/io/config_directory.hpp"
#include "host/port_owner.hpp"

// Connects the ingress to the rest of the daemon.
namespace muster::daemon {
namespace {

/// Marathon usually responds within a second. Until then, HAProxy's state is kept, because the
/// results of Marathon's health checks are unknown.
constexpr Duration kMarathonTimeout{15'000};
/// The saved state is older than HAProxy's, so it is used only if no update arrives in this time.
constexpr Duration kFirstUpdateTimeout{60'000};
constexpr Duration kSettleTime{1'000};  // lets the first update be applied completely
constexpr Duration kHealthPortRetry{5'000};

/// The entry under kAbilitiesKey of a node that publishes HAPROXY_ labels.
constexpr std::string_view kLabelCapability = "edge";

/// Returns the publisher's address if its version does not publish HAPROXY_ labels.
std::string publisher_without_labels(const Mesh& mesh) {
  const gossip::MemberList members = mesh.members();
  const auto publisher = std::ranges::find(*members, mesh.status().publisher, &Member::id);
  if (publisher == members->end()) return {};
  const auto abilities = publisher->metadata.find(std::string{kAbilitiesKey});
  const bool publishes_labels = abilities != publisher->metadata.end() &&
                                abilities->second.find(kLabelCapability) != std::string::npos;
  return publishes_labels ? std::string{} : mesh.status().publisher_at;
}

}  // namespace

void Daemon::Impl::make_edge() {
  if (!config_.edge.enabled) return;
  edge_ = std::make_unique<edge::Edge>(context_.get_executor(), disk_,
                                       config::edge_options(config_), registry_);
  exposition_.add(edge_->stats_collector());
  edge_certificates_ = std::make_unique<edge::CertificateWatch>(
      context_.get_executor(), disk_, config_.edge.certificates, registry_,
      [this] { edge_->set_certificate_files(edge_certificates_->report()->copies); });
}

// Without this, every boot would start HAProxy with stale instances.
void Daemon::Impl::remove_stale_edge_config() const {
  const std::filesystem::path directory = config_.edge.settings.directory;
  // With a different state directory, the files belong to another daemon, such as in muster-dev.
  if (edge_ != nullptr || directory.parent_path() != config_.state.directory) return;
  if (!edge::remove_main_file(directory)) return;
  spdlog::warn(
      "edge: the [edge] section was removed, so HAProxy will not start again; a running HAProxy "
      "keeps serving stale routes until you run `systemctl stop muster-edge`");
}

void Daemon::Impl::prepare_health(const ApiSources& sources) {
  if (edge_ == nullptr || config_.edge.health_port == 0) return;
  for (const IpAddress& address : config_.edge.settings.addresses) {
    const Endpoint at{address, *Port::from(config_.edge.health_port)};
    metrics::HttpOptions options{.listen = at, .allowed_hosts = config_.metrics.allowed_hosts};
    options.allowed_hosts.push_back('.' + config_.dns.domain);
    options.machine_name = true;
    options.any_host_paths = {"/_haproxy_health_check"};
    health_.push_back({std::make_unique<metrics::HttpServer>(context_.get_executor(), answers_,
                                                             std::move(options), registry_,
                                                             make_edge_api(sources)),
                       at});
  }
}

/// Returns true if the health port is open on all addresses.
bool Daemon::Impl::listen_for_health() {
  health_error_.clear();
  for (Health& one : health_) {
    if (one.open) continue;
    const auto done = one.server->start();
    one.open = done.has_value();
    if (one.open) {
      if (one.error)
        spdlog::info("edge: the health port is available again; listening on {}",
                     to_string(one.at));
      tasks_.spawn(one.server->run());
      continue;
    }
    // Look up the port's owner only once, because that reads all of /proc.
    if (std::exchange(one.error, done.error()) != done.error()) {
      one.why = "cannot listen on " + to_string(one.at) + ": " + done.error().message() +
                host::bind_advice(done.error(), {one.at}, "edge.health_port");
      spdlog::warn("edge: {}", one.why);
    }
    health_error_ = one.why;
  }
  return health_error_.empty();
}

/// Retries until the port is free. Other software, such as Prometheus, has the same default port.
asio::awaitable<void> Daemon::Impl::serve_health() {
  asio::steady_timer timer{context_};
  while (!listen_for_health()) {
    timer.expires_after(kHealthPortRetry);
    const auto [stopped] = co_await timer.async_wait(kToken);
    if (stopped) co_return;
  }
}

/// Reports to the ingress how complete the cluster state is.
void Daemon::Impl::update_edge_knowledge() {
  if (edge_ == nullptr) return;
  edge_certificates_->refresh();
  const Marathons::Status marathon = marathons_->status();
  const TimePoint now = Clock::now();
  edge::ClusterKnowledge known = edge::ClusterKnowledge::all;
  const bool fresh = known_at_ > serves_since_ && !working_ && cluster_.view().all_confirmed();
  if (edge_first_update_ == TimePoint{} && fresh) edge_first_update_ = now;
  const bool settled = edge_first_update_ != TimePoint{} && now - edge_first_update_ >= kSettleTime;
  if (!cluster_.status(now).complete || (!settled && now - started_ < kFirstUpdateTimeout)) {
    known = edge::ClusterKnowledge::nothing;
  } else if (marathon.wanted && !marathon.answered) {
    known = now - started_ < kMarathonTimeout ? edge::ClusterKnowledge::nothing
                                              : edge::ClusterKnowledge::without_marathon;
  }
  edge_->set_knowledge(known);
}

/// Updates `edge.mesos`, which resolves to all healthy edge nodes.
void Daemon::Impl::update_edge_dns_names() {
  std::set<IpAddress> edges;
  const bool serves = edge_ != nullptr && edge_->is_ready();
  if (mesh_ != nullptr) {
    mesh_->tell_edge(serves);
    edges = mesh_->edges();
  } else if (serves && config_.node.own()) {
    edges.insert(*config_.node.own());
  }
  ClusterDelta delta = edge_names_.update(edges);
  if (delta.empty() || dns_ == nullptr) return;
  delta.complete = complete_;
  dns_->apply(delta);
}

std::optional<EdgeState> Daemon::Impl::edge_state() const {
  if (edge_ == nullptr) return std::nullopt;
  const edge::Edge::Status& status = edge_->status();
  EdgeState state{status.responsive, status.error, status.disk_error, {}};
  for (const auto& [port, refused] : edge_->proxy().excluded_ports())
    state.left_out.insert(port.app);
  for (const auto& [port, reason] : edge_->proxy().closed_ports())
    state.closed_apps.insert(port.app);
  for (const auto& [file, reason] : status.rejected_files) state.refused_files.insert(file);
  state.lost_ports = edge_->unavailable_http_ports();
  state.health_error = health_error_;
  // Marathon provides the labels, too.
  if (mesh_ != nullptr && !marathons_->status().answered)
    state.unlabelled = publisher_without_labels(*mesh_);
  return state;
}

}  // namespace muster::daemon
