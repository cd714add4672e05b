#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::network {

/// Periodically probes whether full-sized container packets reach each other node. A path with a
/// smaller MTU than its endpoints' interfaces would otherwise drop them silently. Control thread
/// only.
class PmtuProber {
 public:
  /// The time in which all paths are probed, for up to 100 paths.
  static constexpr Duration kRound{10'000};
  static constexpr Duration kMinProbeInterval{100};
  /// Finding a reduced MTU takes about 10 s, so probes run concurrently.
  static constexpr std::size_t kMaxConcurrentProbes = 16;

  /// The number of consecutive failed probes after which a node counts as unresponsive.
  static constexpr unsigned kMaxFailures = 2;

  struct Path {
    IpAddress node;
    IpAddress from;  // overlay addresses
    IpAddress to;
    std::uint32_t mtu = 0;  // expected from the interfaces' MTUs
    friend bool operator==(const Path&, const Path&) = default;
  };

  /// Calls `on_change` when a probe result changes.
  PmtuProber(boost::asio::any_io_executor control, std::function<void()> on_change);

  /// Sets the paths to probe, one for each node.
  void set_paths(std::vector<Path> paths);
  /// Runs until canceled.
  boost::asio::awaitable<void> run();

  /// Returns the measured MTU of each path that is smaller than expected, by node.
  const std::map<IpAddress, std::uint32_t>& reduced_mtus() const noexcept { return reduced_mtus_; }
  /// Returns whether full-sized packets reach the node, or nothing if that is unknown.
  std::optional<bool> carries_full_mtu(const IpAddress& node) const;
  /// Returns true if not even small packets get a response from the node.
  bool is_unresponsive(const IpAddress& node) const;

 private:
  boost::asio::awaitable<void> probe(Path path);
  void record_result(const Path& path, std::optional<std::uint32_t> size);

  boost::asio::any_io_executor control_;
  std::function<void()> on_change_;
  boost::asio::steady_timer timer_;
  std::vector<Path> paths_;
  std::set<IpAddress> in_flight_;
  std::set<IpAddress> verified_;
  std::map<IpAddress, unsigned> failures_;  // consecutive unanswered probes
  std::map<IpAddress, std::uint32_t> reduced_mtus_;
  std::uint32_t last_reduced_mtu_ = 0;
};

}  // namespace muster::network
