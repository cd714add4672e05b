#include <algorithm>
#include <set>
#include <spdlog/spdlog.h>
#include <utility>

#include "daemon/api.hpp"
#include "daemon/daemon_impl.hpp"
#include "daemon/options.hpp"
#include "daemon/port_owner.hpp"
#include "edge/io/folder.hpp"

// The way in from outside: what it is given, and what it says of itself.
namespace muster::daemon {
namespace {

/// Marathon mostly answers within a second of a start. Until then what HAProxy has is the best that
/// is known: nobody has heard yet which instances fail Marathon's checks.
constexpr Duration kMarathonsTurn{15'000};
/// What was on the disk is older than what HAProxy has. Only if nobody tells any more for so long
/// is it the best that is known.
constexpr Duration kNewsTurn{60'000};
constexpr Duration kSettles{1'000};  // for all that the first news bring
constexpr Duration kTryHealth{5'000};

/// Of what Member::metadata has of a node's abilities (kAbilitiesKey): it tells of HAPROXY_ labels.
constexpr std::string_view kKnowsLabels = "edge";

/// The address of the node that tells what runs, if its muster is of before there were edges.
std::string unlabelled_by(const Mesh& mesh) {
  const gossip::MemberList members = mesh.members();
  const auto teller = std::ranges::find(*members, mesh.status().publisher, &Member::id);
  if (teller == members->end()) return {};
  const auto can = teller->metadata.find(std::string{kAbilitiesKey});
  const bool knows =
      can != teller->metadata.end() && can->second.find(kKnowsLabels) != std::string::npos;
  return knows ? std::string{} : mesh.status().publisher_at;
}

}  // namespace

void Daemon::Impl::make_edge() {
  if (!config_.edge.enabled) return;
  edge_ = std::make_unique<edge::Edge>(context_.get_executor(), disk_, edge_options(config_),
                                       registry_);
  exposition_.add(edge_->counter());
  edge_certificates_ = std::make_unique<edge::CertificateWatch>(
      context_.get_executor(), disk_, config_.edge.certificates, registry_,
      [this] { edge_->set_certificate_files(edge_certificates_->report()->copies); });
}

// Otherwise each boot would start HAProxy, with instances that ended long ago.
void Daemon::Impl::forget_edge() const {
  const std::filesystem::path& folder = config_.edge.directory;
  // A muster with its state elsewhere is another one, such as a node of muster-dev.
  if (edge_ != nullptr || folder.parent_path() != config_.state.directory) return;
  if (!edge::remove_main_file(folder)) return;
  spdlog::warn(
      "edge: the [edge] section was removed, so HAProxy will not start again; a running HAProxy "
      "keeps serving stale routes until you run `systemctl stop muster-edge`");
}

void Daemon::Impl::prepare_health(const ApiSources& sources) {
  if (edge_ == nullptr || config_.edge.health_port == 0) return;
  for (const IpAddress& address : config_.edge.addresses) {
    const Endpoint at{address, *Port::from(config_.edge.health_port)};
    metrics::HttpOptions options{.listen = at, .allowed_hosts = config_.metrics.allowed_hosts};
    options.allowed_hosts.push_back('.' + config_.dns.domain);
    options.machine_name = true;
    health_.push_back({std::make_unique<metrics::HttpServer>(context_.get_executor(), answers_,
                                                             std::move(options), registry_,
                                                             make_edge_api(sources)),
                       at});
  }
}

/// False: not everywhere yet.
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
    // The program that has the port is looked up once: that reads all of /proc.
    if (std::exchange(one.error, done.error()) != done.error()) {
      one.why = "cannot listen on " + to_string(one.at) + ": " + done.error().message() +
                bind_advice(done.error(), {one.at}, "edge.health_port");
      spdlog::warn("edge: {}", one.why);
    }
    health_error_ = one.why;
  }
  return health_error_.empty();
}

/// Its port is that of other programs, too, such as Prometheus: one that has it may leave it.
asio::awaitable<void> Daemon::Impl::serve_health() {
  asio::steady_timer timer{context_};
  while (!listen_for_health()) {
    timer.expires_after(kTryHealth);
    const auto [stopped] = co_await timer.async_wait(kToken);
    if (stopped) co_return;
  }
}

void Daemon::Impl::tell_edge() {
  if (edge_ == nullptr) return;
  edge_certificates_->look();
  const Marathons::Status marathon = marathons_->status();
  const TimePoint now = Clock::now();
  edge::Known known = edge::Known::all;
  const bool fresh = known_at_ > serves_since_ && !working_ && cluster_.view().all_confirmed();
  if (edge_told_ == TimePoint{} && fresh) edge_told_ = now;
  const bool told = edge_told_ != TimePoint{} && now - edge_told_ >= kSettles;
  if (!cluster_.status(now).complete || (!told && now - started_ < kNewsTurn)) {
    known = edge::Known::nothing;
  } else if (marathon.wanted && !marathon.answered) {
    known = now - started_ < kMarathonsTurn ? edge::Known::nothing : edge::Known::without_marathon;
  }
  edge_->set_known(known);
}

/// `edge.mesos` has those that serve, wherever they are.
void Daemon::Impl::name_edges() {
  std::set<IpAddress> edges;
  const bool serves = edge_ != nullptr && edge_->serves();
  if (mesh_ != nullptr) {
    mesh_->tell_edge(serves);
    edges = mesh_->edges();
  } else if (serves && config_.node.own()) {
    edges.insert(*config_.node.own());
  }
  ClusterDelta delta = edge_names_.look(edges);
  if (delta.empty() || dns_ == nullptr) return;
  delta.complete = complete_;
  dns_->apply(delta);
}

std::optional<EdgeState> Daemon::Impl::edge_state() const {
  if (edge_ == nullptr) return std::nullopt;
  const edge::Edge::Status& status = edge_->status();
  EdgeState state{status.answers, status.error, status.disk_error, {}};
  for (const auto& [port, refused] : edge_->proxy().left_out()) state.left_out.insert(port.app);
  state.lost_ports = edge_->lost_ports();
  state.health_error = health_error_;
  // Marathon has them, too.
  if (mesh_ != nullptr && !marathons_->status().answered) state.unlabelled = unlabelled_by(*mesh_);
  return state;
}

}  // namespace muster::daemon
