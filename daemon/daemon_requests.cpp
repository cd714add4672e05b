#include <algorithm>
#include <csignal>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/json/array.hpp>

#include "daemon/config.hpp"
#include "daemon/daemon_impl.hpp"
#include "daemon/validate.hpp"
#include "host/notify.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kLookAtUpstreams{5000};  // two small files

}  // namespace

// Without it everything works but what it is for: no reason not to serve.
void Daemon::Impl::open_control() {
  const auto& path = config_.control.socket;
  if (path.empty()) return;
  control_ =
      std::make_unique<Control>(context_.get_executor(), path,
                                [this](const boost::json::object& request, Control::Peer peer) {
                                  return control(request, peer);
                                });
  if (const auto done = control_->start(); !done) {
    spdlog::warn(
        "control: cannot open the socket {}: {}; `muster keys` and `muster drain` will not work",
        path.string(), done.error().message());
    control_.reset();
    return;
  }
  tasks_.spawn(control_->run());
}

boost::json::object Daemon::Impl::control(const boost::json::object& request, Control::Peer peer) {
  const auto no = [](const std::string& why) {
    return boost::json::object{{"ok", false}, {"error", why}};
  };
  const boost::json::string& what = request.at("do").get_string();
  if (what == "drain" || what == "undrain") return control_drain(request, what == "drain", peer);
  if (what != "keys" && what != "reload-keys") return no("unknown request: " + std::string{what});
  if (mesh_ == nullptr) return no("gossip is disabled on this node, so it has no keys");
  if (what == "reload-keys") {
    spdlog::info("control: user {} (pid {}) requested a reload of the gossip keys", peer.uid,
                 peer.pid);
    if (const std::string wrong = mesh_->reload_keys(); !wrong.empty()) return no(wrong);
    return {{"ok", true}};
  }
  const KeyRings rings = mesh_->keys();
  boost::json::array keys;
  for (const KeyUse& use : rings.keys) {
    keys.push_back(boost::json::object{{"id", use.id},
                                       {"here", use.here},
                                       {"seals", use.seals},
                                       {"have", use.have},
                                       {"seal", use.seal}});
  }
  boost::json::array absent;
  for (const AbsentRing& ring : rings.absent) {
    absent.push_back(
        boost::json::object{{"node", ring.node},
                            {"status", to_string(ring.status)},
                            {"keys", boost::json::array(ring.keys.begin(), ring.keys.end())}});
  }
  boost::json::array publishers;
  for (const auto& [key, nodes] : mesh_->seats()) {
    publishers.push_back(boost::json::object{
        {"key", key}, {"nodes", boost::json::array(nodes.begin(), nodes.end())}});
  }
  return {{"ok", true},
          {"file", config_.gossip.key_file.string()},
          {"alive", mesh_->status().alive},
          {"keys", std::move(keys)},
          {"absent", std::move(absent)},
          {"publishers", std::move(publishers)}};
}

// Where dns.upstreams is not set they are the network's, which may give them long after we start,
// and others later. The files are read where nothing waits for a disk that hangs.
asio::awaitable<void> Daemon::Impl::follow_upstreams() {
  asio::steady_timer timer{context_};
  for (;;) {
    timer.expires_after(kLookAtUpstreams);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return;
    if (!config_.dns.use_system_upstreams || std::exchange(looking_at_upstreams_, true)) continue;
    asio::post(disk_, [this, own = config_.dns.listen] {
      asio::post(context_, [this, found = host::system_upstreams(own)] { take_upstreams(found); });
    });
  }
}

// None is no reason to forget those that were: the file may be half written.
void Daemon::Impl::take_upstreams(const host::SystemUpstreams& found) {
  looking_at_upstreams_ = false;
  if (!config_.dns.use_system_upstreams) return;  // a reload has set them meanwhile
  if (!found.problem.empty() && upstreams_.empty()) log_once_.warn("dns: " + found.problem);
  const std::vector<dns::Upstream>& upstreams = found.servers;
  if (upstreams.empty() || upstreams == upstreams_) return;
  upstreams_ = upstreams;
  reconfigure_dns();
  address_guard_.reload(upstreams);
  spdlog::info("dns: the system's name servers changed; the first upstream is now {}",
               to_string(upstreams.front()));
}

// Uses the known upstreams, so that the control thread does not read resolv.conf.
void Daemon::Impl::reconfigure_dns() {
  dns_->reconfigure(config::dns_options(config_, upstreams_, overlay_ranges_));
}

void Daemon::Impl::apply_overlay_ranges(lb::forward::OverlayTraffic traffic) {
  if (traffic.ranges != overlay_ranges_) {  // reconfiguring empties the DNS caches
    overlay_ranges_ = traffic.ranges;
    if (dns_ != nullptr) reconfigure_dns();
  }
  if (balancer_ != nullptr) balancer_->set_overlay(std::move(traffic));
}

// Applies what can change while it serves, and names the rest. All or nothing of a file is taken.
void Daemon::Impl::reload() {
  const bool has_keys = mesh_ != nullptr && !config_.gossip.key_file.empty();
  if (has_keys && mesh_->reload_keys().empty()) spdlog::info("SIGHUP: reloaded the gossip keys");
  std::optional<Config> next;
  config::ConfigChange change;
  try {
    next = reload_();
    if (!next->node.own()) next->node.found = config_.node.found;
    const auto warn = [](const std::string& missing) {
      spdlog::warn("SIGHUP: the daemon cannot restart until this is fixed: {}", missing);
    };
    try_start(*next, warn);
    try_restart(config_, *next, warn);
    change = config::apply_reloadable_keys(config_, *next);
  } catch (const ConfigError& error) {
    spdlog::error("SIGHUP: the configuration is invalid and was not applied: {}", error.what());
    return;
  }
  for (const std::string& doubt : next->warnings) spdlog::warn("SIGHUP: {}", doubt);
  if (dns_ != nullptr) {
    const dns::ServerOptions dns =
        config::dns_options(config_, config::dns_upstreams(config_), overlay_ranges_);
    upstreams_ = dns.upstreams;
    dns_->reconfigure(dns);
  }
  networks_->reload();
  static_vips_.reload();
  address_guard_.reload(host::system_upstreams(config_.dns.listen).servers);
  // A level that hides this line is set after it.
  const auto level = spdlog::level::from_str(config_.log.level);
  spdlog::set_level(std::min(level, spdlog::get_level()));
  spdlog::info("SIGHUP: {}",
               change.applied.empty() ? "nothing to apply" : "applied " + change.applied);
  if (!change.needs_restart.empty()) {
    spdlog::warn(
        "SIGHUP: these changes require a restart, which does not interrupt connections: {}",
        change.needs_restart);
  }
  spdlog::set_level(level);
}

asio::awaitable<void> Daemon::Impl::wait_for_signal() {
  asio::signal_set signals{context_, SIGTERM, SIGINT, SIGHUP};
  for (;;) {
    const auto [error, number] = co_await signals.async_wait(kToken);
    if (error) co_return;
    if (number != SIGHUP) {
      spdlog::info("{}: shutting down; load balancing continues in the kernel",
                   number == SIGINT ? "SIGINT" : "SIGTERM");
      break;
    }
    reload();
  }
  host::notify("STOPPING=1");
  tasks_.stop();
}

}  // namespace muster::daemon
