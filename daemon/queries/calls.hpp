#pragma once

// The service map of the cluster.
//
// Each node identifies the callers of its own connections (lb/core/calls.hpp) and encodes them as a
// report, busiest first. CallTable sums the reports.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/queries.hpp"
#include "lb/core/address_book.hpp"
#include "lb/core/calls.hpp"

namespace muster::daemon {

/// Enough for about 1,000 calls.
inline constexpr std::size_t kMaxNodeReportBytes = std::size_t{64} * 1024;

/// The traffic from one caller to one destination on one node.
struct NodeCall {
  std::string kind;  // of the caller, as in /v1/calls
  std::string from;  // empty for an unidentified process
  std::string to;    // a VIP label, or a public name like `www.example.org`
  std::string app;   // the destination app; empty for a VIP, whose apps all nodes know
  std::uint64_t open = 0;
  double per_second = 0;
  double failed_per_second = 0;
};
NodeCall node_call(const lb::Call& call, const lb::AddressBook& book);

/// Drops the least busy calls to stay within `max_bytes`. `omitted` counts the connections that
/// belong to no call.
std::string encode_report(std::vector<NodeCall> calls, std::uint64_t omitted,
                          std::size_t max_bytes = kMaxNodeReportBytes);

/// The cluster's apps, and its VIPs by label.
struct CallNames {
  explicit CallNames(std::shared_ptr<const lb::AddressBook> known);
  std::shared_ptr<const lb::AddressBook> book;
  std::map<std::string, const lb::AddressBook::VipInfo*> vips;  // by vip_label()
  std::multimap<std::string, std::string_view> apps;            // by their lower-case names
  std::multimap<std::string_view, std::string> labels_by_app;
};

/// The result of looking up a name.
struct NameMatches {
  std::set<std::string> names;  // of apps and other callers
  std::string hint;             // similar names, if nothing matched
};

class CallTable {
 public:
  static constexpr std::size_t kMaxCalls = 10'000;

  /// Adds a node's report. Calls beyond kMaxCalls, which are its least busy, are only counted.
  void add(const std::string& node, std::string_view text);

  /// Accepts `web`, `/shop/web`, `Web.Marathon` and `web.marathon.l4lb.thisdcos.directory:80`.
  NameMatches find(std::string_view text, const CallNames& known) const;

  /// Returns the calls, busiest first. If `about` is not empty, returns only the
  /// calls from and to these apps, and adds their `vips`.
  api::Calls describe(const CallNames& known, const std::set<std::string>& about) const;

 private:
  struct Key {
    std::string kind;
    std::string from;
    std::string to;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Row {
    std::set<std::string> apps;
    std::set<std::string> nodes;
    std::uint64_t open = 0;
    double per_second = 0;
    double failed_per_second = 0;
  };

  std::map<Key, Row> rows_;
  std::uint64_t more_ = 0;
};

}  // namespace muster::daemon
