#include "dns/io/server.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/local_addresses.hpp"
#include "base/io/log_once.hpp"
#include "base/io/random.hpp"
#include "base/io/state_file.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/names_file.hpp"
#include "dns/core/resolv_conf.hpp"
#include "dns/io/counters.hpp"
#include "dns/io/sockets.hpp"
#include "dns/io/tls_session.hpp"
#include "dns/io/worker.hpp"

namespace muster::dns {
namespace {

// A file that comes late, or is being written, is soon taken.
constexpr std::chrono::seconds kRereadAuthorities{10};

std::uint64_t random_seed() {
  std::uint64_t seed = 0;
  fill_random(&seed, sizeof seed);
  return seed;
}

// Grows over restarts, as a serial should (RFC 1912 §2.2), and needs no state to do it, as long as
// it never runs ahead of the clock: see Catalog::show().
std::uint32_t serial_now() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<std::uint32_t>(std::chrono::duration_cast<std::chrono::seconds>(now).count());
}

CatalogOptions catalog_options(const ServerOptions& options) {
  CatalogOptions out;
  out.domain = options.domain;
  out.ttl_seconds = options.ttl_seconds;
  out.naming = options.naming;
  out.soa = options.soa;
  out.soa_mname = options.soa_mname;
  out.soa_rname = options.soa_rname;
  out.public_addresses = options.public_addresses;
  out.cluster_key = options.cluster_key;
  out.cnames = options.cnames;
  out.healthy_only = options.healthy_only;
  out.hash_seed = random_seed();
  out.first_serial = serial_now();
  out.node_addresses = options.node_addresses;
  if (out.node_addresses.empty()) {
    for (const Endpoint& endpoint : options.listen) {
      if (!endpoint.address.is_unspecified()) out.node_addresses.push_back(endpoint.address);
    }
  }
  return out;
}

bool is_own(const Endpoint& upstream, const std::vector<Endpoint>& own,
            const std::vector<IpAddress>& local) {
  return std::any_of(own.begin(), own.end(), [&](const Endpoint& endpoint) {
    return reaches(upstream, endpoint) ||
           (endpoint.port == upstream.port && endpoint.address.is_unspecified() &&
            endpoint.address.family() == upstream.address.family() &&
            std::find(local.begin(), local.end(), upstream.address) != local.end());
  });
}

Cookies::Secret random_secret() {
  Cookies::Secret secret{};
  fill_random(secret.data(), secret.size());
  return secret;
}

bool has_tls(const ServerOptions& options) {
  const auto any = [](const std::vector<Upstream>& upstreams) {
    return std::any_of(upstreams.begin(), upstreams.end(),
                       [](const Upstream& upstream) { return upstream.tls; });
  };
  return any(options.upstreams) ||
         std::any_of(options.zone_upstreams.begin(), options.zone_upstreams.end(),
                     [&](const auto& zone) { return any(zone.second); });
}

}  // namespace

class Server::Impl {
 public:
  Impl(boost::asio::any_io_executor control, boost::asio::any_io_executor builder,
       ServerOptions options, prometheus::Registry& registry)
      : control_{std::move(control)},
        builder_{std::move(builder)},
        options_{std::move(options)},
        zones_{control_,
               builder_,
               catalog_options(options_),
               registry,
               [this] { notify(); },
               [this] { let_go(); }},
        counters_{std::make_shared<Counters>(std::max(1U, options_.workers), zone_labels())} {
    options_.workers = std::max(1U, options_.workers);
  }

  ~Impl() { stop(); }

  Result<void> bind(std::vector<UniqueFd> kept) {
    last_error_.clear();
    if (has_tls(options_)) {
      take_authorities(options_, TlsContext::load(options_.upstream_ca_file));
    }
    // First, what nobody wants: one on all addresses would keep its port from each of them.
    std::erase_if(kept, [&](const UniqueFd& fd) {
      const auto at = bound_to(fd);
      return !at || std::ranges::find(options_.listen, *at) == options_.listen.end();
    });
    std::vector<std::vector<ListenSockets>> per_address;
    for (const Endpoint& endpoint : options_.listen) {
      const std::optional<Port> port =
          options_.any_port ? std::nullopt : std::optional<Port>{endpoint.port};
      auto sockets = bind_listeners(endpoint.address, port, options_.workers, kept);
      if (!sockets) {
        last_error_ = "cannot listen on " +
                      (port ? to_string(endpoint) : endpoint.address.to_string()) + ": " +
                      sockets.error().message();
        bound_.clear();
        sockets_.clear();
        return sockets.error();
      }
      bound_.push_back(sockets->front().endpoint);
      for (const ListenSockets& one : *sockets) {
        sockets_.insert(sockets_.end(), {one.udp.get(), one.tcp.get()});
      }
      per_address.push_back(std::move(*sockets));
    }
    const ForwarderOptions forwarding = forwarder_options();
    for (unsigned i = 0; i < options_.workers; ++i) {
      auto& made = workers_.emplace_back(std::make_unique<Worker>(
          worker_options(forwarding, i), zones_.cell(), counters_->of_worker(i)));
      for (auto& sockets : per_address) made->add(std::move(sockets[i]));
    }
    return {};
  }

  void serve() {
    zones_.when_whole([this] { run_workers(); });
  }

  bool serve_kept(std::vector<std::byte> file, std::uint64_t state) {
    auto names = read_names(std::make_shared<const std::vector<std::byte>>(std::move(file)),
                            snapshot()->shared_table(), hash_of_options(), state);
    if (names == nullptr) return false;
    zones_.show_kept(std::move(names));
    kept_ = true;
    run_workers();
    return true;
  }

  std::uint64_t hash_of_options() const { return dns::hash_of_options(catalog_options(options_)); }

  Result<void> listen_also(const Endpoint& at) {
    const bool there = std::any_of(bound_.begin(), bound_.end(), [&](const Endpoint& one) {
      const bool all = one.address.is_unspecified() && one.address.family() == at.address.family();
      return one.port == at.port && (one.address == at.address || all);
    });
    if (there || workers_.empty()) return {};
    auto sockets = bind_listeners(at.address, at.port, options_.workers);
    if (!sockets) return sockets.error();
    bound_.push_back(at);
    for (std::size_t i = 0; i < workers_.size(); ++i) workers_[i]->join(std::move((*sockets)[i]));
    return {};
  }

  void withhold_vips() {
    for (const auto& worker : workers_) worker->withhold_vips();
  }

  void apply(const ClusterDelta& delta) { zones_.apply(delta); }
  void begin(std::shared_ptr<ClusterParts> parts) { zones_.begin(std::move(parts)); }

  void reconfigure(const ServerOptions& options) {
    ++reconfigured_;
    if (has_tls(options)) return read_authorities(options, false);
    last_error_.clear();
    tls_ = nullptr;
    believes_ = false;
    take_policy(options);
  }

  void stop() {
    *closed_ = true;
    reread_timer_.cancel();
    zones_.stop();
    for (const auto& worker : workers_) worker->stop();
    workers_.clear();
    zones_.cell().reap();
  }

  Status status() const {
    Status out;
    out.names = zones_.names();
    out.records = zones_.records();
    out.serial = snapshot()->serial();
    out.ready = snapshot()->complete();
    out.last_error = last_error_;
    for (const auto& [upstream, problem] : upstream_problems()) {
      out.last_error += (out.last_error.empty() ? "" : "; ") + describe(upstream, problem);
    }
    const auto is_failing = [this](const Upstream& at) {
      const auto first = troubles_.lower_bound({to_string(at), 0});
      return first != troubles_.end() && first->first.first == to_string(at);
    };
    for (const auto& [zone, upstreams] : options_.zone_upstreams) {
      if (upstreams.empty() || !std::ranges::all_of(upstreams, is_failing)) continue;
      out.last_error = "names in " + zone + " do not resolve; " + out.last_error;
    }
    out.upstreams = usable_upstreams_.size();
    out.upstreams_failing =
        static_cast<std::size_t>(std::ranges::count_if(usable_upstreams_, is_failing));
    out.upstreams_missing = upstreams_missing();
    return out;
  }

  const std::vector<Endpoint>& bound() const { return bound_; }
  const std::vector<int>& sockets() const { return sockets_; }
  const LoopProbe& loop_probe() const { return loop_probe_; }
  const Suffixes& suffixes() const { return zones_.suffixes(); }
  const std::shared_ptr<const ZoneSnapshot>& snapshot() const { return zones_.snapshot(); }
  std::shared_ptr<prometheus::Collectable> collectable() const { return counters_; }

 private:
  using Authorities = Result<std::shared_ptr<const TlsContext>, std::string>;

  // Where nothing waits for a disk, and then goes by `options`, whatever came of it.
  void read_authorities(const ServerOptions& options, bool again) {
    boost::asio::post(builder_, [this, closed = closed_, turn = reconfigured_, again, options,
                                 control = control_] {
      auto read = TlsContext::load(options.upstream_ca_file);
      boost::asio::post(control, [this, closed, turn, again, options, read = std::move(read)] {
        if (*closed || turn != reconfigured_) return;
        take_authorities(options, read);
        // Where it was in vain once more, the caches need not begin anew.
        if (read || !again) take_policy(options);
      });
    });
  }

  // A file that cannot be read is no reason not to serve. Upstreams with TLS go by what was read
  // before; if that is nothing they are refused, and never asked in the clear.
  void take_authorities(const ServerOptions& options, const Authorities& read) {
    if (read) {
      last_error_.clear();
      tls_ = *read;
      believes_ = true;
      return;
    }
    last_error_ = "cannot load upstream_ca_file: " + read.error() +
                  (believes_ ? "; the previous CA certificates stay in use"
                             : "; tls:// upstreams are disabled until the file is readable");
    if (!believes_) tls_ = TlsContext::of_nobody(options.upstream_ca_file);
    log_.warn("dns: " + last_error_);
    reread_timer_.expires_after(kRereadAuthorities);
    reread_timer_.async_wait(
        [this, closed = closed_, turn = reconfigured_](const ErrorCode& error) {
          if (!error && !*closed && turn == reconfigured_) read_authorities(options_, true);
        });
  }

  void run_workers() {
    if (std::exchange(running_, true)) return;
    for (const auto& worker : workers_) worker->run();
  }

  // What was shown before may be much memory, and a worker that nobody asks would keep it.
  void let_go() {
    zones_.reap();
    for (const auto& worker : workers_) {
      worker->let_go([this, closed = closed_, control = control_] {
        boost::asio::post(control, [this, closed] {
          if (!*closed) zones_.reap();
        });
      });
    }
  }

  // Another snapshot is shown: the secondaries are told.
  void notify() {
    if (snapshot()->complete() && std::exchange(kept_, false)) let_go();
    if (!options_.notify.empty() && !workers_.empty()) workers_.front()->notify();
  }

  void take_policy(const ServerOptions& options) {
    options_.upstream_ca_file = options.upstream_ca_file;
    options_.upstreams = options.upstreams;
    options_.zone_upstreams = options.zone_upstreams;
    options_.parallel_upstreams = options.parallel_upstreams;
    options_.ordered_upstreams = options.ordered_upstreams;
    options_.ordered_zones = options.ordered_zones;
    options_.forwards_home_arpa = options.forwards_home_arpa;
    options_.expects_upstreams = options.expects_upstreams;
    options_.cache_octets = options.cache_octets;
    options_.recursion_from = options.recursion_from;
    options_.transfer_to = options.transfer_to;
    options_.rate_limit = options.rate_limit;
    options_.query_log = options.query_log;
    troubles_.clear();
    ++policy_;
    const ForwarderOptions forwarding = forwarder_options();
    for (std::size_t i = 0; i < workers_.size(); ++i) workers_[i]->set(policy(forwarding, i));
  }

  std::vector<std::string> zone_labels() const {
    std::vector<std::string> out;
    for (const Zone& zone : snapshot()->table().zones) out.push_back(zone.label);
    return out;
  }

  ForwarderOptions forwarder_options() {
    const std::vector<IpAddress> local = local_addresses();
    const auto others = [&](std::vector<Upstream> upstreams) {
      std::erase_if(upstreams, [&](const Upstream& at) {
        const bool own = is_own(at.endpoint, bound_, local);
        if (own)
          log_.warn("dns: ignoring upstream " + to_string(at) +
                    ": the daemon itself listens on that address");
        return own;
      });
      return upstreams;
    };
    ForwarderOptions out;
    out.parallel = options_.parallel_upstreams;
    out.cache_octets = options_.cache_octets;
    out.ordered_upstreams = options_.ordered_upstreams;
    out.ordered_zones = options_.ordered_zones;
    out.forwards_home_arpa = options_.forwards_home_arpa;
    out.upstreams = usable_upstreams_ = others(options_.upstreams);
    count_upstream_problems();
    for (const auto& [zone, upstreams] : options_.zone_upstreams) {
      if (const auto name = Name::parse(zone)) {
        out.zone_upstreams.emplace(name->wire(), others(upstreams));
      }
    }
    return out;
  }

  Worker::Policy policy(const ForwarderOptions& forwarding, std::size_t worker) {
    Worker::Policy out;
    out.forwarder = forwarding;
    out.tls.context = tls_;
    out.tls.loop_probe = loop_probe_;
    out.tls.report = [this, closed = closed_, worker, policy = policy_](
                         const std::string& upstream, const UpstreamProblem& problem) {
      boost::asio::post(control_, [this, closed, worker, policy, upstream, problem] {
        if (!*closed && policy == policy_) note_upstream(upstream, worker, problem);
      });
    };
    std::vector<Prefix> recursion = options_.recursion_from;
    // What it listens on is this machine's, also where the address is yet to come.
    std::vector<IpAddress> own = local_addresses();
    for (const Endpoint& endpoint : bound_) {
      if (!endpoint.address.is_unspecified()) own.push_back(endpoint.address);
    }
    for (const IpAddress& address : own) recursion.push_back(Prefix::whole(address));
    out.recursion = AccessList{std::move(recursion)};
    out.transfer = AccessList{options_.transfer_to};
    // Each worker sees its share of a client's sockets, which may be all of them.
    out.rate_limit = options_.rate_limit;
    out.query_log = options_.query_log;
    out.rate_seed = random_seed();
    return out;
  }

  Worker::Options worker_options(const ForwarderOptions& forwarding, std::size_t worker) {
    Worker::Options out;
    out.policy = policy(forwarding, worker);
    out.rotation_seed = random_seed();
    out.cookies = cookies_;
    out.query_sink = options_.query_sink;
    if (worker != 0) return out;
    out.notify = options_.notify;
    for (const Zone& zone : snapshot()->table().zones) {
      if (!zone.fixed && !zone.partial) out.notify_apexes.push_back(zone.apex);
    }
    return out;
  }

  void note_upstream(const std::string& upstream, std::size_t worker,
                     const UpstreamProblem& problem) {
    if (problem.text.empty()) {
      troubles_.erase({upstream, worker});
    } else {
      log_.warn("dns: " + describe(upstream, problem));
      troubles_[{upstream, worker}] = problem;
    }
    count_upstream_problems();
  }

  static std::string describe(const std::string& upstream, const UpstreamProblem& problem) {
    return "upstream " + upstream + ": " + problem.text;
  }

  // Returns one problem for each failing upstream. If workers disagree, the most specific wins.
  std::map<std::string, UpstreamProblem> upstream_problems() const {
    std::map<std::string, UpstreamProblem> out;
    for (const auto& [key, problem] : troubles_) {
      UpstreamProblem& chosen = out.try_emplace(key.first, problem).first->second;
      if (problem.cause > chosen.cause) chosen = problem;
    }
    return out;
  }

  bool upstreams_missing() const { return options_.expects_upstreams && usable_upstreams_.empty(); }

  void count_upstream_problems() {
    std::array<std::uint64_t, UpstreamProblem::kCauseNames.size()> counts{};
    for (const auto& [upstream, problem] : upstream_problems()) {
      ++counts[static_cast<std::size_t>(problem.cause)];
    }
    UpstreamProblemCounts& gauges = counters_->upstream_problems();
    for (std::size_t i = 0; i < counts.size(); ++i) gauges.by_cause[i].set(counts[i]);
    gauges.missing.set(upstreams_missing() ? 1 : 0);
  }

  boost::asio::any_io_executor control_;
  boost::asio::any_io_executor builder_;
  ServerOptions options_;
  ZoneBuilder zones_;
  std::shared_ptr<Counters> counters_;
  std::shared_ptr<const Cookies> cookies_ = std::make_shared<const Cookies>(random_secret());
  LogOnce log_;
  std::vector<std::unique_ptr<Worker>> workers_;
  bool running_ = false;  // these
  bool kept_ = false;     // an earlier run's names are served, or held by a worker
  std::vector<Endpoint> bound_;
  std::vector<int> sockets_;  // the workers'
  std::string last_error_;
  std::shared_ptr<const TlsContext> tls_;  // null: no upstream has TLS
  bool believes_ = false;                  // tls_ has certificates that were read
  boost::asio::steady_timer reread_timer_{control_};
  std::uint64_t reconfigured_ = 0;  // times; what is read for an earlier one is too late
  std::uint64_t policy_ = 0;        // that the workers have; reports of an earlier one too
  /// By upstream and worker, what is wrong between them.
  std::map<std::pair<std::string, std::size_t>, UpstreamProblem> troubles_;
  std::vector<Upstream> usable_upstreams_;  // options_.upstreams without the server's own addresses
  LoopProbe loop_probe_{random_seed()};
  std::shared_ptr<bool> closed_ = std::make_shared<bool>(false);  // the control thread's
};

Server::Server(boost::asio::any_io_executor control, boost::asio::any_io_executor builder,
               ServerOptions options, prometheus::Registry& registry)
    : impl_{std::make_unique<Impl>(std::move(control), std::move(builder), std::move(options),
                                   registry)} {}

Server::~Server() = default;

Result<void> Server::bind(std::vector<UniqueFd> kept) {
  return impl_->bind(std::move(kept));
}

const std::vector<int>& Server::sockets() const noexcept {
  return impl_->sockets();
}

void Server::serve() {
  impl_->serve();
}

bool Server::serve_kept(std::vector<std::byte> file, std::uint64_t state) {
  return impl_->serve_kept(std::move(file), state);
}
std::uint64_t Server::hash_of_options() const {
  return impl_->hash_of_options();
}

Result<void> Server::listen_also(const Endpoint& at) {
  return impl_->listen_also(at);
}
void Server::withhold_vips() {
  impl_->withhold_vips();
}

Result<void> Server::start() {
  auto bound = bind();
  if (bound) serve();
  return bound;
}

std::vector<Endpoint> Server::bound() const {
  return impl_->bound();
}

void Server::apply(const ClusterDelta& delta) {
  impl_->apply(delta);
}
void Server::begin(std::shared_ptr<ClusterParts> parts) {
  impl_->begin(std::move(parts));
}

void Server::reconfigure(const ServerOptions& options) {
  impl_->reconfigure(options);
}

Server::Status Server::status() const {
  return impl_->status();
}

std::shared_ptr<const ZoneSnapshot> Server::snapshot() const {
  return impl_->snapshot();
}

const LoopProbe& Server::loop_probe() const noexcept {
  return impl_->loop_probe();
}

const Suffixes& Server::suffixes() const noexcept {
  return impl_->suffixes();
}

std::shared_ptr<prometheus::Collectable> Server::collectable() const {
  return impl_->collectable();
}

void Server::stop() {
  impl_->stop();
}

std::string ca_file_problem(const std::string& file) {
  const auto read = TlsContext::load(file);
  return read ? std::string{} : read.error();
}

std::vector<Upstream> name_servers(const std::string& file, const std::vector<Endpoint>& own) {
  const auto text = read_text(file);
  const std::vector<IpAddress> local = local_addresses();
  std::vector<Upstream> out = parse_resolv_conf(text ? *text : "", own);
  std::erase_if(out, [&](const Upstream& at) { return is_own(at.endpoint, own, local); });
  return out;
}

}  // namespace muster::dns
