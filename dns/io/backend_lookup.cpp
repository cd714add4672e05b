#include "dns/io/backend_lookup.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <utility>

#include <boost/asio/error.hpp>

#include "base/external_vip.hpp"
#include "base/io/either.hpp"
#include "dns/core/lookup_response.hpp"
#include "dns/core/types.hpp"

namespace muster::dns {
namespace {

using boost::asio::awaitable;

constexpr std::size_t kConcurrentTargets = 16;  // of one SRV name
/// Some networks drop AAAA queries, which must not delay the IPv4 addresses for long.
constexpr Duration kIpv6Timeout{1'000};
/// How long the queries omit EDNS after the name server has turned out not to support it.
constexpr std::chrono::minutes kWithoutEdns{10};

using Message = Result<std::vector<std::byte>>;

bool has_failed(const Message& message) {
  return !message && message.error() != boost::asio::error::host_not_found;
}

class BackendResolvers {
 public:
  BackendResolvers(const boost::asio::any_io_executor& executor,
                   const std::vector<Endpoint>& servers)
      : hosts_file_{executor, {.hosts_file_only = true}},
        with_edns_{executor, {.servers = servers, .edns = true}},
        without_edns_{executor, {.servers = servers}} {}

  Resolver& hosts_file() { return hosts_file_; }
  Resolver& dns() { return Clock::now() < edns_from_ ? without_edns_ : with_edns_; }

  /// Some servers drop or reject queries with EDNS, but Consul omits records without it. A response
  /// without EDNS therefore counts only if the queries before and after it fail.
  awaitable<Message> query_with_fallback(std::string name, std::uint16_t record_type,
                                         Duration timeout) {
    Resolver& first = dns();
    Message message = co_await first.query(name, record_type, timeout);
    if (!has_failed(message) || &first == &without_edns_) co_return message;
    Message fallback = co_await without_edns_.query(name, record_type, timeout);
    if (has_failed(fallback)) co_return fallback;
    message = co_await with_edns_.query(name, record_type, timeout);
    if (!has_failed(message)) co_return message;
    edns_from_ = Clock::now() + kWithoutEdns;
    co_return fallback;
  }

 private:
  Resolver hosts_file_;
  Resolver with_edns_;
  Resolver without_edns_;
  TimePoint edns_from_ = TimePoint::min();
};

/// One lookup of one name. It collects the addresses of all queries that the name needs.
class SourceLookup {
 public:
  SourceLookup(BackendResolvers& resolvers, HostAddresses previous, Duration timeout)
      : resolvers_{resolvers}, previous_{std::move(previous)}, timeout_{timeout} {}

  awaitable<void> resolve_host(std::string name) {
    const auto listed = co_await resolvers_.hosts_file().resolve(name, timeout_);
    if (listed) {
      add(*listed, std::nullopt, std::chrono::seconds{0});
      co_return;
    }
    for (std::string& absolute : resolvers_.dns().search_names(name)) {
      co_await query_addresses(std::move(absolute), std::nullopt);
      if (!addresses_.empty() || !error_.empty()) break;
    }
  }

  awaitable<void> resolve_service(std::string name) {
    // A search domain with a wildcard could replace a service that has no instances.
    if (!name.ends_with('.')) name += '.';
    auto response =
        read(co_await resolvers_.query_with_fallback(name, type::kSrv, timeout_), error_);
    if (!response) co_return;
    std::vector<ServiceTarget>& targets = response->targets;
    while (targets.size() > kMaxSourceRecords) {
      targets.pop_back();
      ++omitted_;
    }
    for (ServiceTarget& target : targets) {
      add(target.addresses, target.port, response->ttl);
      if (target.addresses.empty()) unresolved_.push_back(std::move(target));
    }
    co_await resolve_targets(std::min(unresolved_.size(), kConcurrentTargets));
  }

  LookupResult take_result() {
    if (!error_.empty()) return {.error = std::move(error_)};
    if (addresses_.empty()) return {.error = "it has no records", .has_no_records = true};
    const auto is_v6 = [](const HostAddress& one) { return one.address.is_v6(); };
    if (has_ipv6_failed_) addresses_.insert_range(previous_ | std::views::filter(is_v6));
    LookupResult result{.ttl = ttl_, .omitted = omitted_};
    std::size_t v4_count = 0;
    std::size_t v6_count = 0;
    for (const HostAddress& one : addresses_) {
      if (++(is_v6(one) ? v6_count : v4_count) <= kMaxSourceRecords) {
        result.addresses.push_back(one);
      } else {
        ++result.omitted;
      }
    }
    return result;
  }

 private:
  /// Returns nothing if the name has no records, or after it has set `error`.
  std::optional<LookupResponse> read(const Message& message, std::string& error) const {
    if (has_failed(message))
      error = "the name servers failed, refused the query or did not respond";
    if (!message) return std::nullopt;
    auto response = parse_lookup_response(*message);
    if (!response) {
      error = to_string(response.error());
    } else if (response->is_stale && !previous_.empty()) {
      error = "its name servers fail, and the resolver has only expired records";
    } else if (!response->addresses.empty() || !response->targets.empty()) {
      return std::move(*response);
    }
    return std::nullopt;
  }

  /// `port` is set for the target of an SRV record.
  awaitable<void> query_addresses(std::string name, std::optional<Port> port) {
    std::string v4_error;
    std::string v6_error;
    const auto v4 =
        read(co_await resolvers_.query_with_fallback(name, type::kA, timeout_), v4_error);
    // A host name that has never had an IPv4 address does not depend on its A query.
    const bool needs_v4 = port || (!previous_.empty() && previous_.front().address.is_v4());
    if (!v4_error.empty() && needs_v4) {
      error_ = std::move(v4_error);
      co_return;
    }
    const auto v6 = read(
        co_await resolvers_.dns().query(name, type::kAaaa, v4 ? kIpv6Timeout : timeout_), v6_error);
    if (v4) add(v4->addresses, port, v4->ttl);
    if (v6) add(v6->addresses, port, v6->ttl);
    has_ipv6_failed_ = has_ipv6_failed_ || !v6_error.empty();
    if (!v4 && !v6 && error_.empty()) error_ = v4_error.empty() ? v6_error : v4_error;
  }

  awaitable<void> resolve_targets(std::size_t workers) {
    if (workers > 1) {
      co_await both(resolve_targets(workers / 2), resolve_targets(workers - workers / 2));
    }
    while (!unresolved_.empty() && error_.empty()) {
      const ServiceTarget target = std::move(unresolved_.back());
      unresolved_.pop_back();
      co_await query_addresses(target.name.to_string(), target.port);
    }
  }

  void add(const std::vector<IpAddress>& addresses, std::optional<Port> port,
           std::chrono::seconds ttl) {
    for (const IpAddress& address : addresses) addresses_.insert({address, port});
    ttl_ = std::min(ttl_, ttl);
  }

  BackendResolvers& resolvers_;
  HostAddresses previous_;
  Duration timeout_;
  std::vector<ServiceTarget> unresolved_;
  std::set<HostAddress> addresses_;
  std::chrono::seconds ttl_ = std::chrono::seconds::max();
  std::size_t omitted_ = 0;
  std::string error_;
  bool has_ipv6_failed_ = false;  // the previous IPv6 addresses then stay
};

awaitable<LookupResult> look_up_source(std::shared_ptr<BackendResolvers> resolvers,
                                       std::string name, HostAddresses previous, Duration timeout) {
  SourceLookup lookup{*resolvers, std::move(previous), timeout};
  if (name.starts_with(kSrvPrefix)) {
    co_await lookup.resolve_service(name.substr(kSrvPrefix.size()));
  } else {
    co_await lookup.resolve_host(std::move(name));
  }
  co_return lookup.take_result();
}

}  // namespace

HostCache::Lookup make_backend_lookup(const boost::asio::any_io_executor& executor,
                                      const std::vector<Endpoint>& servers) {
  const auto resolvers = std::make_shared<BackendResolvers>(executor, servers);
  return [resolvers](std::string name, HostAddresses previous, Duration timeout) {
    return look_up_source(resolvers, std::move(name), std::move(previous), timeout);
  };
}

}  // namespace muster::dns
