#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <prometheus/registry.h>

#include "base/io/named_pool.hpp"
#include "base/time.hpp"
#include "daemon/config.hpp"
#include "daemon/health/host_checks.hpp"
#include "daemon/module.hpp"
#include "daemon/version.hpp"
#include "host/docker_ports.hpp"
#include "metrics/exposition.hpp"

namespace muster::daemon {

namespace asio = boost::asio;

/// The configuration, metrics and threads that all modules share. It outlives the modules.
struct Runtime {
  explicit Runtime(Config initial) : config{std::move(initial)} {}

  asio::any_io_executor control() { return context.get_executor(); }

  metrics::Workers http_workers() { return {.lookups = lookups, .lists = lists}; }

  /// Returns the reasons why /readyz fails, or nothing if the node is ready.
  std::vector<std::string> readiness_failures() const {
    std::vector<std::string> reasons;
    for (const Module* module : modules) module->check_readiness(reasons);
    return reasons;
  }

  /// Shuts the modules down gracefully, and starts them again within the same process.
  void restart() const { restart_with(config); }

  /// Like restart(), but the next run uses the given configuration.
  std::function<void(Config)> restart_with;
  Config config;  // a reload updates it in place
  prometheus::Registry registry;
  metrics::Exposition exposition{registry, {kVersion, kRevision}};
  /// DockerModule writes it. After a failed read of the kernel, the previous ports stay.
  host::DockerPortsCell docker_ports{std::make_shared<const std::vector<host::DockerPort>>()};
  asio::io_context context{1};       // the control thread
  NamedPool workers{"parser", 2};    // parse large documents; more threads would only add memory
  NamedPool lookups{"lookups"};      // builds short HTTP responses
  NamedPool lists{"lists"};          // builds long HTTP responses
  NamedPool conntrack{"conntrack"};  // reads conntrack, which can take a second
  NamedPool disk{"disk"};            // accesses files, so that a hung disk blocks nothing else
  HostChecks checks{registry};
  const TimePoint started = Clock::now();
  std::vector<Module*> modules;  // in the order of their sections in /v1/status
};

}  // namespace muster::daemon
