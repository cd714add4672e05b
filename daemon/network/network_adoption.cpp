#include "daemon/network/network_adoption.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/http/redirect.hpp"
#include "base/io/token.hpp"
#include "daemon/config.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::daemon {
namespace {

constexpr Duration kAdoptInterval{30'000};
/// How often to check whether this node allocates subnets.
constexpr Duration kAllocatorCheckInterval{1'000};
constexpr Duration kAdoptConnectTimeout{5'000};
constexpr Duration kAdoptResponseTimeout{30'000};

std::uint64_t as_number(const network::Mac& mac) {
  std::uint64_t number = 0;
  for (const std::uint8_t byte : mac) number = number << 8 | byte;
  return number;
}

}  // namespace

NetworkAdoption::NetworkAdoption(Runtime& runtime, std::string& error)
    : config_{runtime.config},
      resolver_{runtime.control()},
      // These requests share the metrics of all other requests to masters.
      metrics_{runtime.registry,
               {.who = "master",
                .log = "DC/OS overlay",
                .problems = "muster_mesos_problems_total",
                .expiry = "muster_mesos_certificate_expiry_timestamp_seconds"}},
      asker_{runtime.control(),
             runtime.workers,
             config::master_access(config_.mesos),
             {kAdoptConnectTimeout, kAdoptResponseTimeout},
             metrics_},
      error_{error} {}

asio::awaitable<void> NetworkAdoption::run(cluster::Subnets& subnets,
                                           std::function<void()> on_change) {
  asio::steady_timer timer{co_await asio::this_coro::executor};
  for (Duration pause{0};; pause = kAllocatorCheckInterval) {
    const std::string url = config_.networks.adopt;
    const bool polls =
        !url.empty() && std::ranges::any_of(config_.networks.all, [&](const auto& one) {
          return subnets.is_allocator(one.name);
        });
    if (!polls) error_.clear();
    if (polls) {
      auto pending = fetch_allocations(url);
      const auto allocations = co_await std::move(pending);
      if (allocations) {
        error_.clear();
        subnets.adopt(valid_allocations(*allocations));
        on_change();
        pause = kAdoptInterval;
      } else {
        error_ = "network.adopt: " + allocations.error();
      }
    }
    timer.expires_after(std::max(pause, kAllocatorCheckInterval));
    (void)co_await timer.async_wait(kToken);
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
  }
}

asio::awaitable<Result<NetworkAdoption::Allocations, std::string>>
NetworkAdoption::fetch_allocations(std::string text) {
  const auto url =
      http::Url::parse(text.substr(0, text.size() - network::kOverlayStatePath.size()));
  if (!url) co_return url.error();
  auto addresses = co_await resolver_.resolve(url->host, kAdoptConnectTimeout);
  if (!addresses) {
    co_return http::sentence(*url, "cannot resolve the host name: " + addresses.error().message());
  }
  http::HttpRequest request;
  request.target = network::kOverlayStatePath;
  request.authorization = co_await asker_.authorization();
  auto pending = asker_.ask(*url, *std::move(addresses), std::move(request));
  auto response = co_await std::move(pending);
  if (!response) co_return response.error();
  if (response->head.status != 200) {
    co_return http::sentence(
        *url, "HTTP status " + std::to_string(response->head.status) +
                  "; check that this is the leading master and that it runs the DC/OS overlay");
  }
  std::string body;
  const std::string read_error =
      co_await http::read_answer(response->session, response->head, body,
                                 {network::kMaxOverlayStateBytes, kAdoptResponseTimeout});
  if (!read_error.empty()) co_return http::sentence(*url, read_error);
  auto allocations = network::decode_overlay_state(body);
  if (!allocations) co_return http::sentence(*url, allocations.error());
  co_return *std::move(allocations);
}

/// Returns the allocations that are a /24 within a configured network.
cluster::SubnetMap NetworkAdoption::valid_allocations(const Allocations& allocations) {
  cluster::SubnetMap out;
  for (const network::OverlaySubnet& one : allocations) {
    const auto network =
        std::ranges::find(config_.networks.all, one.network, &ContainerNetwork::name);
    if (network == config_.networks.all.end()) continue;
    if (one.subnet.length != kNodeSubnetLength || !network->subnet.contains(one.subnet.address)) {
      error_ = "network.adopt: " + one.node.to_string() + " has " + one.subnet.to_string() +
               " in network " + one.network + ", which is not a /24 within " +
               network->subnet.to_string();
      continue;
    }
    // Timestamp 0 makes the record win against any later allocation.
    out.emplace(cluster::SubnetKey{one.network, one.subnet},
                cluster::SubnetRecord{one.node, 0, std::nullopt, as_number(one.mac)});
  }
  return out;
}

}  // namespace muster::daemon
