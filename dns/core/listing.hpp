#pragma once

#include <cstddef>
#include <memory>
#include <string_view>
#include <vector>

#include "dns/core/name_index.hpp"
#include "dns/core/record.hpp"
#include "dns/core/zone_snapshot.hpp"

namespace muster::dns {

struct Listing {
  std::vector<RecordView> records;
  bool more = false;  // there are others beyond `limit`
};

/// The records whose owner contains `part` (any case; empty: all of them), by name and type, at
/// most `limit`. Looks at every name: some 10 ms per 100,000, so not for the control thread. SOA
/// records are left out.
Listing list_records(const ZoneSnapshot&, std::string_view part, std::size_t limit);

/// Returns the same results as list_records(), without a scan for repeated requests. The second
/// request builds an index of the names, and later ones update it from the shards that have
/// changed.
class RecordSearch {
 public:
  /// Snapshots may arrive in any order.
  Listing list(const std::shared_ptr<const ZoneSnapshot>& zones, std::string_view part,
               std::size_t limit);

 private:
  void update_index(const std::shared_ptr<const ZoneSnapshot>& zones);

  bool was_used_ = false;
  NameIndex index_;
  std::shared_ptr<const ZoneSnapshot> indexed_;  // the snapshot whose names are in index_
};

}  // namespace muster::dns
