#pragma once

// Who calls whom, of all nodes together.
//
// Each node knows its own connections and works out who opened them (lb/core/calls.hpp). What it
// tells is one text, the busiest first and cut where it would be too long. CallTable adds those
// texts up.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <boost/json/object.hpp>

#include "lb/core/address_book.hpp"
#include "lb/core/calls.hpp"

namespace muster::daemon {

/// Octets of what one node tells: some 1,000 calls.
inline constexpr std::size_t kMostOfNode = std::size_t{64} * 1024;

/// What one node tells of one caller and what it calls.
struct NodeCall {
  std::string kind;  // "app", "process", "address", "edge"
  std::string from;  // empty: a process of which nothing is known
  std::string to;    // `web.marathon:80/tcp`, or where an edge is asked: `www.example.org`
  std::string app;   // behind that; empty for a VIP, as all nodes know its apps
  std::uint64_t open = 0;
  double per_second = 0;
};
NodeCall node_call(const lb::Call& call, const lb::AddressBook& book);

/// `beyond`: connections that are in no call.
std::string node_text(std::vector<NodeCall> calls, std::uint64_t beyond,
                      std::size_t most = kMostOfNode);

/// The cluster's VIPs by what people call them, and its apps.
struct CallNames {
  explicit CallNames(std::shared_ptr<const lb::AddressBook> known);
  std::shared_ptr<const lb::AddressBook> book;
  std::map<std::string, const lb::AddressBook::VipInfo*> vips;  // by vip_label()
};

/// Whom somebody asks about.
struct Meant {
  std::set<std::string> names;  // apps, or callers that are none
  std::string hint;             // if there is nobody: who may be meant, or nothing
};

class CallTable {
 public:
  static constexpr std::size_t kMaxCalls = 10'000;

  /// Busy ones are told first: what is beyond the bound is the least.
  void add(const std::string& node, std::string_view text);

  /// As people type it: `web`, `/shop/web`, `Web.Marathon`,
  /// `web.marathon.l4lb.thisdcos.directory:80`.
  Meant find(std::string_view text, const CallNames& known) const;

  /// `{"calls": […], "more"}`, the busiest first; with `about` only what these call, and who calls
  /// them, and their `vips`.
  boost::json::object json(const CallNames& known, const std::set<std::string>& about) const;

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
  };

  std::map<Key, Row> rows_;
  std::uint64_t more_ = 0;
};

}  // namespace muster::daemon
