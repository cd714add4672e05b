// Finds the listeners that HAProxy cannot open. One such listener would prevent a start, and would
// make a reload pause all other listeners for two seconds.

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/port_probe.hpp"

namespace muster::edge {
namespace {

constexpr Duration kPortCheckInterval{1'000};

}  // namespace

/// Returns an empty string if HAProxy can open `bind`. Adds it to `busy` if its port is in use.
std::string Edge::Controller::unavailable_reason(const Bind& bind, bool haproxy_down,
                                                 std::set<Bind>& busy) const {
  const ConfigItem item{ConfigItem::Kind::port, std::to_string(bind.port.number()), {}};
  if (search_.is_culprit(item)) return std::string{kCulpritReason};
  if (search_.is_withheld(item)) return std::string{kWithheldReason};
  const auto known = status_.unavailable_binds.find(bind);
  const bool was_unavailable = known != status_.unavailable_binds.end();
  // The process that had a port of edge.ports may be restarting. Leave the port to it, unless an
  // app needs it.
  if (was_unavailable && !bind.address && options_.settings.ports.contains(bind.port) &&
      !apps_.routes().ports().contains(bind)) {
    return known->second;
  }
  const bool configured =
      configured_ports_.contains(bind.port) || loaded_ports_.contains(bind.port);
  if (configured && !haproxy_down) {
    const auto failure = bind.address ? probe_bind(*bind.address, std::nullopt) : std::nullopt;
    if (failure) return failure->reason;
    // With a listener on another address, a port can be configured and still be in use here.
    if (!was_unavailable || loaded_ports_.contains(bind.port)) return {};
  }
  for (const IpAddress& address :
       bind.address ? std::vector{*bind.address} : options_.settings.addresses) {
    const auto failure = probe_bind(address, bind.port);
    if (!failure) continue;
    if (!failure->in_use) return failure->reason;
    busy.insert(bind);
    // A starting HAProxy has its ports before its stats socket responds, so require two checks.
    if (!configured || was_unavailable || busy_binds_.contains(bind)) return failure->reason;
  }
  return {};
}

void Edge::Controller::check_ports() {
  if (!proxy_.has_structural_changes() && !failure_ && Clock::now() < next_port_check_) return;
  next_port_check_ = Clock::now() + kPortCheckInterval;
  const bool haproxy_down = !status_.responsive && has_no_listener(options_.settings.stats_socket);
  if (haproxy_down) loaded_ports_ = configured_ports_;
  // If the files were deleted while the daemon was down, HAProxy still has its ports.
  if (std::exchange(ports_unknown_, false) && !haproxy_down) loaded_ports_ = proxy_.open_ports();
  std::map<Bind, std::string> unavailable;
  std::set<Bind> busy;
  for (const Bind& bind : proxy_.wanted_binds()) {
    std::string reason = unavailable_reason(bind, haproxy_down, busy);
    if (!reason.empty()) unavailable.emplace(bind, std::move(reason));
  }
  // If HAProxy came up during the check, the ports in use are its own.
  if (haproxy_down && !has_no_listener(options_.settings.stats_socket)) return;
  busy_binds_ = std::move(busy);
  for (const auto& [bind, reason] : unavailable) {
    if (status_.unavailable_binds.contains(bind)) continue;
    spdlog::warn("edge: skipping port {}: {}", bind.port.number(), reason);
    ++exclusions_;
  }
  status_.unavailable_binds = unavailable;
  proxy_.set_unavailable(std::move(unavailable));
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
