// SPDX-License-Identifier: GPL-2.0-only
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

struct ipset;

namespace muster_ipset {

/// The name suffix and the ipset type of one kind of set.
struct Kind {
  const char* name;
  const char* type;
};
inline constexpr std::array kKinds{
    Kind{"vips", "hash:ip,port"},              // VIPs that accept new connections
    Kind{"refused", "hash:ip,port"},           // VIPs that reject connections immediately
    Kind{"paused", "hash:ip,port timeout 3"},  // VIPs whose SYNs are dropped
    Kind{"addresses", "hash:net"},             // the VIP range, and VIP addresses outside it
    Kind{"hairpin", "hash:net,net"},           // a local backend as both source and destination
    Kind{"bridges", "hash:net,iface"},         // a bridge's subnet and its interface
};

/// Returns `muster` or `muster6`, followed by `-try` for the temporary sets of a dry run.
std::string prefix(bool v6, bool dry_run = false);

/// Manages this network namespace's sets through libipset. Only one instance may exist, because the
/// library has global state. Methods return libipset's error message, or an empty string.
class Sets {
 public:
  Sets();
  Sets(const Sets&) = delete;
  Sets& operator=(const Sets&) = delete;
  ~Sets();

  /// Creates the sets that do not exist yet.
  std::string create(bool v6, bool dry_run);
  /// Returns true if create() created all of the family's sets.
  bool is_new(bool v6) const;
  /// Keeps or destroys the sets that create() has created since the last call.
  void finish_creation(bool keep);
  /// Destroys the family's sets and appends their names to `removed`.
  std::string destroy(bool v6, std::string& removed);

  /// Applies `add SET ELEMENT` and `del SET ELEMENT` lines in order; both are idempotent.
  /// Consecutive lines with the same operation and set form a batch. After a failure, the rest of
  /// that batch may have been applied, but no later batch.
  std::string edit(const std::vector<std::string>& lines);

 private:
  std::string run(const std::vector<std::string>& lines, bool exist = false);

  ipset* library_;
  std::string problem_;
  std::size_t lines_run_ = 0;  // the number of lines passed to libipset so far
  std::vector<std::string> created_;
};

/// Returns true if `line` is valid for edit(): it names one of muster's sets, and has only numeric
/// addresses. libipset would resolve a host name through DNS.
bool is_valid_edit(std::string_view line);

}  // namespace muster_ipset
