#include "daemon/next_start.hpp"

#include "daemon/options.hpp"
#include "daemon/own_address.hpp"
#include "daemon/publishers.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {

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

}  // namespace muster::daemon
