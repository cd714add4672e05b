#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "lb/core/forward.hpp"
#include "lb/io/ipset/client.hpp"

namespace muster::lb::ipset {

/// The number of elements in each set, by set name.
using Sizes = std::map<std::string, std::uint32_t>;

/// Keeps muster's iptables rules installed and first in their chains. The kernel sends no
/// notifications for iptables, so a thread polls the reference counts of the ipsets, which reveal a
/// flush within a second. It checks the rule order less often. Thread-safe.
class Rules {
 public:
  struct Report {
    bool changed = false;
    /// Chains with a DROP policy and no accept rule from muster, such as `ip filter INPUT`.
    std::vector<std::string> dropping = {};
  };

  Rules(std::string helper, std::vector<Prefix> ranges, std::vector<forward::Accepted> accepted)
      : client_{std::move(helper)}, ranges_{std::move(ranges)}, accepted_{std::move(accepted)} {}
  Rules(const Rules&) = delete;
  Rules& operator=(const Rules&) = delete;
  ~Rules();

  /// Creates the sets and rules, or with `dry_run` only checks that this is possible. May wait 5 s
  /// per family for the iptables lock. Fails with an Errc, which problem() describes.
  Result<Report> install(bool dry_run);

  /// Like install(), with rules that accept connections to `accepted`.
  Result<Report> accept(const std::vector<forward::Accepted>& accepted);

  /// Starts monitoring in the calling thread's network namespace. The monitoring thread calls
  /// `on_loss` when the set sizes differ from those given to expect(), and when problem() changes.
  void watch(std::function<void()> on_loss);
  /// Suspends the size check until the next expect(). Call it before changing the sets.
  void suspend_size_check();
  void expect(Sizes sizes);
  void stop();

  /// Returns why the rules could not be installed, or an empty string.
  std::string problem();

 private:
  Result<Report> request_rules(const std::vector<Prefix>& ranges, bool dry_run = false);
  bool stopped();
  void poll(netlink::Socket& socket);
  void repair(const std::vector<Prefix>& damaged, bool all);
  void run();

  std::mutex request_mutex_;  // guards the members below; held while iptables runs
  Client client_;
  const std::vector<Prefix> ranges_;
  std::vector<forward::Accepted> accepted_;

  std::mutex mutex_;  // guards the members below
  std::condition_variable wake_;
  std::string problem_;
  std::optional<Sizes> sizes_;
  std::uint64_t changes_ = 0;
  bool stopped_ = false;

  // Used only by the monitoring thread.
  TimePoint last_order_check_{};
  std::uint64_t reported_changes_ = 0;  // the value of `changes_` at the last mismatch report
  std::function<void()> on_loss_;
  std::thread thread_;
};

}  // namespace muster::lb::ipset
