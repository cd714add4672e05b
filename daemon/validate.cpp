#include "daemon/validate.hpp"

#include <algorithm>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/io/to_asio.hpp"
#include "config/config_values.hpp"
#include "config/options.hpp"
#include "config/own_address.hpp"
#include "daemon/gossip/publishers.hpp"
#include "lb/core/cut_off.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {
namespace {

struct TcpListener {
  const char* key;
  Endpoint endpoint;
};

/// Returns the addresses that a start must be able to bind. DNS is not among them, because it can
/// listen on addresses that the node does not have yet.
std::vector<TcpListener> tcp_listeners(const Config& config) {
  std::vector<TcpListener> all;
  const auto add = [&all](const char* key, const std::vector<Endpoint>& endpoints) {
    for (const Endpoint& endpoint : endpoints) all.push_back({key, endpoint});
  };
  add("metrics.listen", config.metrics.listen);
  if (config.dns.enabled) add("dns.http_listen", config.dns.http_listen);
  if (config.gossip.enabled) add("gossip.listen", gossip_listen(config));
  return all;
}

ErrorCode try_bind(const Endpoint& endpoint) {
  boost::asio::io_context context;
  boost::asio::ip::tcp::acceptor acceptor{context};
  const boost::asio::ip::tcp::endpoint local{to_asio(endpoint.address), endpoint.port.number()};
  ErrorCode error;
  acceptor.open(local.protocol(), error);
  if (!error) acceptor.set_option(boost::asio::socket_base::reuse_address{true}, error);
  if (!error) acceptor.bind(local, error);
  return error;
}

}  // namespace

void require_gossip_key(const Config& config) {
  const Config::Gossip& gossip = config.gossip;
  if (!gossip.enabled || gossip.insecure || !gossip.key_file.empty()) return;
  const IpAddress at = gossip_listen(config).front().address;
  if (at.is_loopback()) return;
  throw ConfigError{"gossip.key_file: cannot listen on " + at.to_string() +
                    " without a gossip key; create one with `openssl rand -hex 32` and use it on "
                    "every node, or set gossip.insecure = true"};
}

void try_start(const Config& config, const std::function<void(const std::string&)>& later) {
  const auto attempt = [&](auto part) {
    try {
      part();
    } catch (const Unavailable& error) {
      later(error.what());
    }
  };
  attempt([&] { (void)observer_options(config.mesos); });
  if (config.mesos.speaks) attempt([&] { (void)agent_options(config); });
  if (!config.marathon.urls.empty()) attempt([&] { (void)marathon_options(config.marathon); });
  if (config.lb.enabled) {
    const auto driver = lb::make_driver(config.lb.driver);
    if (!driver) throw ConfigError{"lb.driver: " + driver.error().message()};
  }
  if (!config.gossip.enabled) return;
  require_gossip_key(config);
  attempt(
      [&] { (void)read_key_file(config.gossip.key_file, "gossip.key_file", gossip::kMaxKeys); });
  attempt([&] { (void)Publishers{config, NodeId{"next"}}; });
}

void try_restart(const Config& running, const Config& next,
                 const std::function<void(const std::string&)>& later) {
  const std::vector<TcpListener> open = tcp_listeners(running);
  for (const TcpListener& listener : tcp_listeners(next)) {
    const ErrorCode error = try_bind(listener.endpoint);
    const bool is_own_port = std::ranges::any_of(open, [&listener](const TcpListener& other) {
      return other.endpoint.port == listener.endpoint.port;
    });
    if (!error || (is_own_port && error == boost::asio::error::address_in_use)) continue;
    later(std::string{listener.key} + ": cannot listen on " + to_string(listener.endpoint) + ": " +
          error.message());
  }
  if (!next.lb.enabled) return;
  for (const std::string& range : {next.lb.vip_range_v4, next.lb.vip_range_v6}) {
    const std::string conflict = lb::cut_off(needed_addresses(next), *Prefix::parse(range));
    if (!conflict.empty()) later("lb: " + conflict);
  }
}

void check_live_options(const Config& running, const Config& next) {
  Config combined = running;
  (void)take_live_options(combined, next);
  constexpr std::string_view kWhere = "with the settings that are in use until a restart";
  check_vips(combined, kWhere);
  check_networks(combined, kWhere);
}

}  // namespace muster::daemon
