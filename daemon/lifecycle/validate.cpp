#include "daemon/lifecycle/validate.hpp"

#include <algorithm>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/io/to_asio.hpp"
#include "config/own_address.hpp"
#include "daemon/config.hpp"
#include "daemon/gossip/publishers.hpp"
#include "dns/io/server.hpp"
#include "lb/core/range_conflicts.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {
namespace {

/// Returns true for the listeners whose ports are tested before a restart. DNS sockets are handed
/// over to the next run, and the ingress retries.
bool is_required(const config::Listener& listener) {
  return listener.kind == config::Listener::Kind::http ||
         listener.kind == config::Listener::Kind::gossip;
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
  const IpAddress at = config::gossip_listen(config).front().address;
  if (at.is_loopback()) return;
  throw ConfigError{"gossip.key_file: cannot listen on " + at.to_string() +
                    " without a gossip key; create one with `openssl rand -hex 32` and use it on "
                    "every node, or set gossip.insecure = true"};
}

void try_start(const Config& config, const std::function<void(const std::string&)>& warn) {
  const auto attempt = [&](auto part) {
    try {
      part();
    } catch (const Unavailable& error) {
      warn(error.what());
    }
  };
  attempt([&] { (void)config::observer_options(config.mesos); });
  const http::Access& agent = config.mesos.agent_access;
  if (config::can_poll_agent(config) || !agent.secret_file.empty() || !agent.token_file.empty()) {
    attempt([&] { (void)config::agent_options(config); });
  }
  if (!config.marathon.urls.empty())
    attempt([&] { (void)config::marathon_options(config.marathon); });
  if (config.lb.enabled && !lb::is_driver_name(config.lb.driver)) {
    throw ConfigError{"lb.driver: " + make_error_code(lb::Errc::bad_driver).message()};
  }
  if (!config.gossip.enabled) return;
  require_gossip_key(config);
  attempt(
      [&] { (void)read_key_file(config.gossip.key_file, "gossip.key_file", gossip::kMaxKeys); });
  attempt([&] { (void)Publishers{config, NodeId{"next"}}; });
}

std::vector<std::string> ca_bundle_errors(const Config& config) {
  std::vector<std::string> errors;
  for (const config::File& file : config.files) {
    if (file.kind == config::File::Kind::ca_bundle && !dns::ca_file_problem(file.path).empty()) {
      errors.push_back(file.path.string() + ": " + file.key + ": expected PEM certificates");
    }
  }
  return errors;
}

void try_listeners(const Config& running, const Config& next,
                   const std::function<void(const std::string&)>& warn) {
  for (const config::Listener& listener : next.listeners) {
    if (!is_required(listener)) continue;
    const bool is_own_port = std::ranges::any_of(running.listeners, [&listener](const auto& open) {
      return is_required(open) && open.first == listener.first;
    });
    for (const Endpoint& endpoint : config::endpoints_of(listener, next.node)) {
      const ErrorCode error = try_bind(endpoint);
      if (error == boost::system::errc::address_not_available) continue;  // it may arrive later
      if (!error || (is_own_port && error == boost::asio::error::address_in_use)) continue;
      warn(listener.key + ": cannot listen on " + to_string(endpoint) + ": " + error.message());
    }
  }
}

std::vector<std::string> absent_listen_addresses(const Config& config) {
  std::vector<std::string> warnings;
  for (const config::Listener& listener : config.listeners) {
    if (!is_required(listener)) continue;
    for (const Endpoint& endpoint : config::endpoints_of(listener, config.node)) {
      if (try_bind(endpoint) != boost::system::errc::address_not_available) continue;
      warnings.push_back(listener.key + ": " + to_string(endpoint) +
                         " is unreachable until an interface has that address");
    }
  }
  return warnings;
}

void try_restart(const Config& running, const Config& next,
                 const std::function<void(const std::string&)>& warn) {
  try_listeners(running, next, warn);
  if (!next.lb.enabled) return;
  for (const std::string& range : {next.lb.vip_range_v4, next.lb.vip_range_v6}) {
    const std::string conflict =
        lb::find_range_conflict(config::needed_addresses(next), *Prefix::parse(range));
    if (!conflict.empty()) warn("lb: " + conflict);
  }
}

}  // namespace muster::daemon
