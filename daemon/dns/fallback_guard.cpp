#include "daemon/dns/fallback_guard.hpp"

#include <spdlog/spdlog.h>
#include <utility>

#include "dns/io/fallback_table.hpp"
#include "dns/io/server.hpp"
#include "host/notify.hpp"

namespace muster::daemon {

boost::asio::awaitable<void> FallbackGuard::refresh(CheckRun& run, boost::asio::thread_pool& disk,
                                                    std::vector<Endpoint> listen) {
  auto read = [listen = std::move(listen)] {
    return dns::find_fallbacks(dns::name_servers("/etc/resolv.conf", {}), listen);
  };
  auto reading = run.on_thread<dns::FallbackSetup>(disk, std::move(read));
  setup_ = co_await std::move(reading);
  run.run_here([this] { apply(); });
}

void FallbackGuard::set_clients_need_fallbacks(bool need) {
  if (std::exchange(clients_need_fallbacks_, need) != need) apply();
}

void FallbackGuard::set_recursion_from(std::vector<Prefix> clients) {
  if (clients == recursion_from_) return;
  recursion_from_ = std::move(clients);
  apply();
}

void FallbackGuard::stop() {
  if (!setup_ || host::has_service_manager()) return;
  setup_.emplace();
  apply();
}

void FallbackGuard::apply() {
  if (!setup_) return;
  const dns::FallbackSetup wanted = clients_need_fallbacks_ ? dns::FallbackSetup{} : *setup_;
  if (wanted.empty() && !may_have_table_) return;
  const auto changed = dns::reconcile_fallback_table(wanted, recursion_from_);
  may_have_table_ = !wanted.empty() || !changed;
  if (wanted.empty()) return;
  if (!changed) {
    log_once_.warn("dns: cannot drop musl's parallel queries to the fallback servers: " +
                   changed.error().message() +
                   "; cluster names can fail in Alpine programs until muster has nftables and "
                   "CAP_NET_ADMIN");
  } else if (*changed > 0) {
    spdlog::info("dns: dropping musl's parallel queries to the fallbacks in /etc/resolv.conf");
  }
}

}  // namespace muster::daemon
