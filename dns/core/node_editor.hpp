#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "dns/core/zone_changes.hpp"
#include "dns/core/zone_node.hpp"

namespace muster::dns {

/// Determines which records of a name are served.
struct ServingRules {
  /// Omit records without a healthy source if another record of the same type has one.
  bool healthy_only = false;
  /// Omit local records, which would direct each client to its own host.
  bool hide_local = false;
  std::string domain{};  // in wire format; see NodeEditor::is_ambiguous()
};

/// Builds the new node (zone_node.hpp) of a name from its old node and its changes. Reuses buffers.
class NodeEditor {
 public:
  /// An RRset of up to this many bytes always fits in a TCP reply with header, question and OPT.
  static constexpr std::size_t kMaxInReply = 65'000;

  enum class Outcome : std::uint8_t { unchanged, written, removed };

  ServingRules rules{};

  /// `before` is null for a new name. `changes` all belong to one name and are sorted by type and
  /// payload. Removing a record that was never added is harmless.
  Outcome edit(const std::byte* before, std::span<const ZoneChange> changes,
               const ZoneChanges::Part& part, std::uint8_t zone);

  // Results of the last edit():
  std::string_view node() const noexcept { return node_; }
  int record_count_change() const noexcept { return record_count_change_; }
  int local_count_change() const noexcept { return local_count_change_; }
  /// Returns true if an RRset has just become too large for a reply.
  bool outgrew() const noexcept { return outgrew_; }

 private:
  struct Row {
    std::string_view payload;
    std::int32_t count;
    std::int32_t fit;
    std::uint32_t agents;
    std::uint8_t type;
    bool local;
    bool served;
    friend bool operator==(const Row& a, const Row& b) noexcept {
      return a.type == b.type && a.payload == b.payload;
    }
    friend bool operator<(const Row& a, const Row& b) noexcept {
      return a.type != b.type ? a.type < b.type : a.payload < b.payload;
    }
  };
  using Rows = std::span<Row>;

  bool sum_changes(std::span<const ZoneChange> changes, const ZoneChanges::Part& part);
  void merge(const std::byte* before);
  void keep(Row row);
  void select_served(Rows same_type) const;
  bool is_ambiguous(std::string_view owner) const;
  void write(std::string_view owner, NodeHead head);
  void write_set(Rows same_type);
  std::size_t reply_size(std::string_view owner, Rows same_type) const;

  std::vector<Row> sums_;  // the net change per record
  std::vector<Row> rows_;
  std::int64_t children_ = 0;
  std::string node_;
  int record_count_change_ = 0;
  int local_count_change_ = 0;
  bool outgrew_ = false;
};

}  // namespace muster::dns
