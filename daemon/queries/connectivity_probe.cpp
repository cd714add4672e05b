#include "daemon/queries/connectivity_probe.hpp"

#include <algorithm>
#include <netinet/in.h>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/unicast.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/backend_prober.hpp"
#include "base/io/exceptions.hpp"
#include "base/io/resolver.hpp"
#include "base/io/socket_diag.hpp"
#include "base/io/to_asio.hpp"
#include "base/policy_labels.hpp"
#include "base/time.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;

constexpr Duration kProbeConnectTimeout{2'000};
constexpr Duration kProbeLookupTimeout{3'000};

/// The concurrent operations of one probe. It lives until the last has finished.
class ProbeRun : public std::enable_shared_from_this<ProbeRun> {
 public:
  ProbeRun(const asio::any_io_executor& control, ProbeDone done)
      : control_{control}, timer_{control}, resolver_{control}, done_{std::move(done)} {}

  void begin(const ProbeTargets& targets) {
    sockets_.reserve(targets.nodes.size() + 1);  // the handlers refer to the elements
    for (const Endpoint& at : targets.nodes) connect(at, "tcp " + to_string(at));
    if (targets.vip) {
      connect(*targets.vip, "vip");
      look_up(targets.vip_name, targets.vip->address);
    }
    timer_.expires_after(kProbeConnectTimeout);
    timer_.async_wait([self = shared_from_this()](const ErrorCode&) {
      ErrorCode ignored;
      for (tcp::socket& socket : self->sockets_) socket.close(ignored);
    });
    finish_one();
  }

 private:
  void connect(const Endpoint& at, std::string label) {
    ++pending_;
    tcp::socket& socket = sockets_.emplace_back(control_);
    ErrorCode not_opened;  // async_connect() reports a failure to open the socket
    socket.open(to_asio<tcp::endpoint>(at).protocol(), not_opened);
    socket.set_option(asio::ip::unicast::hops{kProbeTtl}, not_opened);
    socket.async_connect(
        to_asio<tcp::endpoint>(at),
        [self = shared_from_this(), &socket, label = std::move(label)](const ErrorCode& error) {
          ErrorCode ignored;
          socket.close(ignored);
          if (error == asio::error::operation_aborted) {
            self->failures_ += label + ' ' + kProbeTimedOut + '\n';
          } else if (error) {
            self->failures_ += label + ' ' + error.message() + '\n';
          }
          self->finish_one();
        });
  }
  void look_up(const std::string& name, const IpAddress& expected) {
    ++pending_;
    asio::co_spawn(control_, resolver_.resolve(name, kProbeLookupTimeout),
                   [self = shared_from_this(), expected](const std::exception_ptr& failure,
                                                         Result<std::vector<IpAddress>> found) {
                     log_isolated("a connectivity probe", failure);
                     if (failure || !found) {
                       self->failures_ += "name does not resolve\n";
                     } else if (std::ranges::find(*found, expected) == found->end()) {
                       self->failures_ += "name resolves to the wrong address " +
                                          found->front().to_string() + '\n';
                     }
                     self->finish_one();
                   });
  }
  void finish_one() {
    if (--pending_ > 0) return;
    timer_.cancel();
    done_(std::move(failures_));
  }

  asio::any_io_executor control_;
  asio::steady_timer timer_;
  Resolver resolver_;
  ProbeDone done_;
  std::vector<tcp::socket> sockets_;
  std::size_t pending_ = 1;  // begin() counts as one operation
  std::string failures_;
};

/// The local endpoints of this host's listening TCP sockets.
struct Listeners {
  std::set<Endpoint> all;
  std::set<Endpoint> full;  // their accept queue has no room
};

/// Returns no listeners after an error.
Listeners read_host_listeners() {
  Listeners listeners;
  const auto add = [&listeners](const auto& socket) {
    listeners.all.insert(socket.local);
    // For a listener, these fields are the queue's length and the backlog (sk_acceptq_is_full).
    if (socket.header.idiag_rqueue > socket.header.idiag_wqueue)
      listeners.full.insert(socket.local);
  };
  if (!diag::each_socket(IPPROTO_TCP, diag::kListening, 0, add)) return {};
  return listeners;
}

bool has_listener(const std::set<Endpoint>& listeners, const Endpoint& at) {
  return listeners.contains(at) || listeners.contains({IpAddress{IpAddress::V6{}}, at.port}) ||
         (at.address.is_v4() && listeners.contains({IpAddress{IpAddress::V4{}}, at.port}));
}

/// Returns the lines for the own ports whose accept queue was full before the probes, or is now.
/// The probes themselves can fill the queue of a frozen process.
std::string encode_busy_ports(const std::vector<PortTarget>& targets, std::set<Endpoint> full) {
  full.merge(read_host_listeners().full);
  std::string lines;
  for (const PortTarget& target : targets) {
    if (target.is_own && has_listener(full, target.endpoint)) lines += encode_busy_port(target);
  }
  return lines;
}

}  // namespace

void probe_ports(const asio::any_io_executor& control, const std::vector<PortTarget>& targets,
                 bool has_policy, ProbeDone done) {
  struct Run {
    std::size_t pending;
    ProbeDone done;
    std::string lines = {};
  };
  if (targets.empty()) return done("");
  const Listeners listeners = read_host_listeners();
  auto finish = [targets, full = listeners.full, done = std::move(done)](const std::string& lines) {
    done(lines + encode_busy_ports(targets, full));
  };
  const auto run = std::make_shared<Run>(Run{targets.size(), std::move(finish)});
  // Each callback keeps the prober alive until its probe has ended.
  const auto prober = std::make_shared<BackendProber>(
      control, BackendProber::Options{
                   .timeout = kProbeConnectTimeout, .requires_route = true, .is_uncounted = true});
  for (const PortTarget& target : targets) {
    const bool is_container = target.kind == PortKind::mapped || target.kind == PortKind::container;
    const bool is_protected = is_container && (has_policy || target.has_group);
    // A firewall can block a port for its own host too.
    const bool listens = target.is_own && has_listener(listeners.all, target.endpoint);
    prober->connect(
        target.endpoint, is_protected, [run, prober, target, listens](const ErrorCode& error) {
          const auto result =
              listens ? std::optional{ProbeResult::accepted} : diagnose_probe(error);
          run->lines += encode_port_result(
              target, result, error == asio::error::timed_out ? kProbeTimedOut : error.message());
          if (--run->pending == 0) run->done(std::move(run->lines));
        });
  }
}

void probe_connectivity(const asio::any_io_executor& control, ProbeTargets targets,
                        ProbeDone done) {
  std::make_shared<ProbeRun>(control, std::move(done))->begin(targets);
}

}  // namespace muster::daemon
