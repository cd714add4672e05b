#include "mesos/io/master_directory.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/assert.hpp"
#include "base/io/either.hpp"
#include "base/io/token.hpp"

namespace muster::mesos {

namespace asio = boost::asio;

namespace {

ZkOptions zookeeper_options(const ObserverOptions& observer) {
  ZkOptions options;
  options.url = *observer.zookeeper;
  options.auth_file = observer.zookeeper_auth_file;
  options.connect_timeout = observer.connect_timeout;
  options.session_timeout = observer.zookeeper_timeout;
  options.backoff_min = observer.backoff_min;
  options.backoff_max = std::min(observer.backoff_max, options.backoff_max);
  options.seed = observer.seed;
  return options;
}

}  // namespace

MasterDirectory::MasterDirectory(const asio::any_io_executor& control, asio::thread_pool& workers,
                                 Context context)
    : context_{std::move(context)},
      targets_{context_.options.masters},
      changed_{control, asio::steady_timer::time_point::max()} {
  MUSTER_ASSERT(context_.options.zookeeper || !context_.options.masters.empty());
  if (!context_.options.zookeeper) return;
  ZkDetector::Events events{
      .on_masters = [this](const std::vector<MasterInfo>& masters) { on_masters(masters); },
      .on_connected = [this](bool is_connected) { on_connected(is_connected); },
      .on_error =
          [this](const std::string& error) {
            has_logged_failure_ = true;
            on_error(error);
          }};
  detector_.emplace(control, workers, zookeeper_options(context_.options), std::move(events));
}

asio::awaitable<void> MasterDirectory::run() {
  for (;;) {
    while (!detector_ || !needs_zookeeper()) co_await changed_.async_wait(kToken);
    co_await either(detector_->run(), wait_until_unneeded());
    on_connected(false);
  }
}

asio::awaitable<void> MasterDirectory::wait_until_unneeded() {
  while (needs_zookeeper()) co_await changed_.async_wait(kToken);
}

asio::awaitable<void> MasterDirectory::wait_for_masters() {
  while (targets_.list().empty()) co_await changed_.async_wait(kToken);
}

void MasterDirectory::set_observing(bool is_observing) {
  is_observing_ = is_observing;
  changed_.cancel();
}

void MasterDirectory::set_saved_masters(std::vector<MasterInfo> masters,
                                        Observer::OnMasters on_change) {
  saved_masters_ = std::move(masters);
  save_masters_ = std::move(on_change);
}

/// While no master leads, the former leader stays in use, because it reports the end of its term.
void MasterDirectory::on_masters(const std::vector<MasterInfo>& masters) {
  zookeeper_has_leader_ = !masters.empty();
  if (masters.empty()) return on_error("ZooKeeper lists no leading master");
  if (save_masters_) save_masters_(masters);
  use_masters(masters);
}

void MasterDirectory::on_connected(bool is_connected) {
  context_.metrics.zookeeper_connected.Set(is_connected ? 1 : 0);
  is_connected_ = is_connected;
  if (is_connected && std::exchange(has_logged_failure_, false)) {
    spdlog::info("Mesos: reconnected to ZooKeeper");
  }
}

void MasterDirectory::on_error(const std::string& error) {
  context_.metrics.count_problem("zookeeper", error);
  if (!targets_.list().empty()) return;
  context_.on_error(error);
  if (!saved_masters_.empty()) use_masters(saved_masters_);
}

void MasterDirectory::use_masters(const std::vector<MasterInfo>& masters) {
  const bool is_https = context_.options.zookeeper_https;
  std::vector<MasterUrl> list;
  addresses_.clear();
  hostnames_.clear();
  for (const MasterInfo& info : masters) {
    if (!info.hostname.empty()) hostnames_.emplace(info.endpoint, info.hostname);
    const bool uses_name = is_https && !info.hostname.empty();  // certificates have names
    const MasterUrl url{is_https, uses_name ? info.hostname : info.endpoint.address.to_string(),
                        info.endpoint.port};
    if (std::ranges::find(list, url) != list.end()) continue;
    list.push_back(url);
    record_addresses(url.host, {info.endpoint.address});
  }
  const bool has_new_leader = targets_.list().empty() || targets_.list().front() != list.front();
  if (has_new_leader) {
    targets_.replace(std::move(list));
  } else {
    targets_.extend(std::move(list));
  }
  changed_.cancel();
  context_.on_list(has_new_leader);
}

MasterUrl MasterDirectory::tls_url(MasterUrl url) const {
  url.tls = true;
  if (const auto address = IpAddress::parse(url.host)) {
    const auto name = hostnames_.find({*address, url.port});
    if (name != hostnames_.end()) url.host = name->second;
  }
  return url;
}

MasterUrl MasterDirectory::listed_url(const MasterUrl& reached) const {
  if (!context_.options.implied_tls) return reached;
  for (const MasterUrl& listed : targets_.list()) {
    if (tls_url(listed) == tls_url(reached)) return listed;
  }
  return reached;
}

void MasterDirectory::record_addresses(const std::string& host,
                                       const std::vector<IpAddress>& addresses) {
  addresses_.insert_or_assign(host, addresses);
}

asio::awaitable<void> MasterDirectory::resolve_names(Duration limit) {
  if (context_.options.zookeeper) co_return;  // ZooKeeper lists the addresses
  for (const MasterUrl& url : context_.options.masters) {
    if (IpAddress::parse(url.host)) continue;
    const auto addresses = co_await context_.resolver.resolve(url.host, limit);
    if (addresses) record_addresses(url.host, *addresses);
  }
}

std::vector<IpAddress> MasterDirectory::addresses_of(const MasterUrl& url) const {
  if (const auto literal = IpAddress::parse(url.host)) return {*literal};
  const auto resolved = addresses_.find(url.host);
  return resolved == addresses_.end() ? std::vector<IpAddress>{} : resolved->second;
}

bool MasterDirectory::has_address(const MasterUrl& url, const std::string& address) const {
  const auto endpoint = Endpoint::parse(address);
  if (!endpoint || endpoint->port != url.port) return to_string(url) == address;
  return std::ranges::count(addresses_of(url), endpoint->address) > 0;
}

std::vector<Master> MasterDirectory::masters_for_publication(
    const std::optional<Master>& leader) const {
  std::map<Endpoint, Master> by_endpoint;
  for (const MasterUrl& url : targets_.list()) {
    for (const IpAddress& address : addresses_of(url)) {
      const Master master = replace_loopback({{address, url.port}, url.host, false});
      by_endpoint.emplace(master.endpoint, master);
    }
  }
  if (leader) {
    const Master master = replace_loopback(*leader);
    by_endpoint.insert_or_assign(master.endpoint, master);
  }
  std::vector<Master> masters;
  masters.reserve(by_endpoint.size());
  for (auto& [endpoint, master] : by_endpoint) {
    if (const auto name = hostnames_.find(endpoint); name != hostnames_.end()) {
      master.hostname = name->second;
    }
    masters.push_back(std::move(master));
  }
  return masters;
}

/// Omits the master's name, which may be "localhost".
Master MasterDirectory::replace_loopback(Master master) const {
  if (!own_address_ || !master.endpoint.address.is_loopback()) return master;
  return {{*own_address_, master.endpoint.port}, {}, master.leading};
}

}  // namespace muster::mesos
