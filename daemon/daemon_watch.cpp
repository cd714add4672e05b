#include <algorithm>
#include <csignal>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "daemon/config.hpp"
#include "daemon/daemon_impl.hpp"
#include "host/namespace_directories.hpp"
#include "host/system_resolver.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kRound{1'000};
constexpr unsigned kRoundsToLook = 10;

}  // namespace

/// What nobody tells a running daemon, and it has to look for.
asio::awaitable<void> Daemon::Impl::look_around() {
  asio::steady_timer timer{context_};
  for (unsigned round = 0;; ++round) {
    note_age();
    update_edge_knowledge();
    update_edge_dns_names();
    look_for_problems();
    log_first_readiness();
    calls_.look_whether_asked();
    if (round % kRoundsToLook == 0) {
      // A queue holds some 100 of them at least, and systemd starts a unit a few times a second.
      if (only_) only_->dismiss();
      look_at_resolver();
      if (!left_behind_.empty()) look_whether_left();
      look_for_driver();
    }
    timer.expires_after(kRound);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return;
  }
}

// What Mesos said last, or what the others hold by the word of a node that hears Mesos.
void Daemon::Impl::note_age() {
  if (!cluster_.status(Clock::now()).complete) return;
  const bool follows = mesh_ != nullptr && mesh_->status().role != cluster::Role::publisher;
  if (!follows && observer_ != nullptr) {
    known_at_ = std::max(known_at_, observer_->status().last_event);
  }
  if (!follows) return;
  const Mesh::Status& status = mesh_->status();
  const bool told = status.alive > 1 && !status.publisher.empty() && !status.deaf;
  if (told) known_at_ = std::max(known_at_, Clock::now() - mesh_->state_age());
}

// Who writes resolv.conf, a DHCP client or cloud-init, does not know of `muster resolv install`.
void Daemon::Impl::look_at_resolver() {
  if (dns_ == nullptr || std::exchange(looking_at_resolver_, true)) return;
  asio::post(disk_, [this, listen = config_.dns.listen] {
    std::string found = host::resolv_undone(listen);
    asio::post(context_, [this, found = std::move(found)]() mutable {
      looking_at_resolver_ = false;
      if (!found.empty() && found != resolver_undone_) spdlog::warn("dns: {}", found);
      resolver_undone_ = std::move(found);
    });
  });
}

// Where the kernel could not balance: somebody may have loaded a module since, or let go of
// iptables' lock. What is served goes on while the daemon starts anew.
void Daemon::Impl::look_for_driver() {
  if (balancer_ == nullptr || balances_ || std::exchange(trying_driver_, true)) return;
  asio::post(workers_, [this, lb = config_.lb, needed = config::needed_addresses(config_)] {
    lb::DriverConfig config = config::driver_config(lb);
    config.needed = needed;
    const auto driver = lb::make_driver(lb.driver, config.table, lb.ipset_helper);
    const bool can = driver && (*driver)->open(config);
    asio::post(context_, [this, can] {
      trying_driver_ = can;
      if (!can) return;
      spdlog::warn("lb: a load balancer driver is now available; restarting");
      can_balance_ = true;
      ::raise(SIGTERM);
    });
  });
}

// An earlier run withdraws nothing when it ends: who switches balancing off has to be told.
void Daemon::Impl::look_for_left_behind() {
  if (balances_) {
    asio::post(disk_, [config = config_] {
      host::record_namespace_directories(config.state.directory, config.lb.namespace_folders);
    });
    look_beside();
    return;
  }
  if (lb::present() == 0) return;
  if (!only_ && !host::OnlyOne::acquire()) return;  // they are another muster's
  left_behind_ =
      "rules from a previous run still route traffic using stale state; run `muster cleanup` to "
      "remove them";
  spdlog::warn("lb: load balancing is off, but {}", left_behind_);
}

// Containers' namespaces that lb.namespace_folders has named before keep what they had then.
void Daemon::Impl::look_beside() {
  asio::post(workers_, [config = config_] {
    const std::vector<std::string> folders =
        host::former_namespace_directories(config.state.directory, config.lb.namespace_folders);
    const lb::Beside done =
        lb::cleanup_beside(folders, config.lb.namespace_folders, config.lb.namespace_helper);
    std::string names;
    for (const std::string& folder : folders) names += (names.empty() ? "" : ", ") + folder;
    const std::string there = "lb: lb.namespace_folders does not include " + names +
                              "; in the network namespaces listed there, ";
    if (!done.removed.empty()) spdlog::info("{}rules from a previous run were removed", there);
    if (!done.problem.empty()) {
      spdlog::info(
          "{}rules from a previous run may still be active ({}); stop muster and run `muster "
          "cleanup` to remove them",
          there, done.problem);
    }
  });
}

// Somebody may have done what was asked for.
void Daemon::Impl::look_whether_left() {
  asio::post(workers_, [this] {
    if (lb::present() == 0) asio::post(context_, [this] { left_behind_.clear(); });
  });
}

}  // namespace muster::daemon
