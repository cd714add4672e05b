#include "gossip/io/seed_resolver.hpp"

#include <set>
#include <utility>

#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "gossip/io/node.hpp"

namespace muster::gossip {

namespace asio = boost::asio;

namespace {

constexpr std::size_t kMaxHostName = 253;
constexpr Duration kLookupTimeout{3'000};
constexpr Duration kLookupIntervalAlone{3'000};
constexpr Duration kLookupIntervalJoined{60'000};

}  // namespace

std::optional<std::vector<SeedResolver::HostPort>> SeedResolver::parse(
    const std::vector<std::string>& texts) {
  if (texts.size() > kMaxJoinNames) return std::nullopt;
  std::vector<HostPort> names;
  for (const std::string& text : texts) {
    if (const auto literal = Endpoint::parse(text)) {
      names.push_back({literal->address.to_string(), literal->port});
      continue;
    }
    const auto colon = text.find(':');
    if (colon == 0 || colon == std::string::npos || colon > kMaxHostName) return std::nullopt;
    const auto port = Port::parse(std::string_view{text}.substr(colon + 1));
    if (!port) return std::nullopt;
    names.push_back({text.substr(0, colon), *port});
  }
  return names;
}

SeedResolver::SeedResolver(const asio::any_io_executor& executor, Resolver::Options options,
                           std::vector<HostPort> names, Callbacks callbacks)
    : hosts_{executor, callbacks.on_resolved, std::move(options)},
      timer_{executor},
      names_{std::move(names)},
      callbacks_{std::move(callbacks)} {
  std::set<std::string> hosts;
  for (const HostPort& name : names_) hosts.insert(name.host);
  hosts_.set_hosts(hosts);
}

std::vector<Endpoint> SeedResolver::endpoints() const {
  std::vector<Endpoint> all;
  for (const HostPort& name : std::set<HostPort>(names_.begin(), names_.end())) {
    for (const HostAddress& one : hosts_.at(name.host).addresses)
      all.push_back({one.address, name.port});
  }
  return all;
}

asio::awaitable<void> SeedResolver::run() {
  if (names_.empty()) co_return;
  for (;;) {
    for (const HostPort& name : names_) {
      co_await hosts_.refresh(name.host, kLookupTimeout);
      if (hosts_.is_stopped()) co_return;
      const std::string& error = hosts_.at(name.host).error;
      if (!error.empty()) callbacks_.on_error("cannot resolve " + name.host + ": " + error);
    }
    const TimePoint finished = Clock::now();
    for (;;) {
      const Duration interval =
          callbacks_.is_joined() ? kLookupIntervalJoined : kLookupIntervalAlone;
      if (Clock::now() >= finished + interval) break;
      ErrorCode error;
      timer_.expires_after(Duration{1'000});
      co_await timer_.async_wait(asio::redirect_error(asio::use_awaitable, error));
      if (hosts_.is_stopped()) co_return;
    }
  }
}

}  // namespace muster::gossip
