#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"

namespace muster::dns {

/// One record as somebody contributes it, borrowed from there; owner and data in wire form. The TTL
/// is the catalog's.
struct Record {
  std::string_view owner;  // lower-cased
  std::uint16_t type = 0;
  std::string_view data;  // RDATA, uncompressed
};

/// Is told records one by one; each holds for the call only.
using RecordSink = std::function<void(const Record&)>;

/// These tell nothing if a name is empty.
void put_address(const RecordSink&, std::string_view owner, const IpAddress&);
void put_name(const RecordSink&, std::string_view owner, std::uint16_t type,
              std::string_view target);
/// Priority 0, as Mesos-DNS has it.
void put_service(const RecordSink&, std::string_view owner, std::string_view target, Port port,
                 std::uint16_t weight);

/// Returns the target's wire name, which follows priority, weight and port in SRV data.
inline std::string_view srv_target(std::string_view data) {
  return data.substr(6);
}

/// A record for people and for /v1/records.
struct RecordView {
  std::string name;
  std::string type;
  std::string data;
  friend auto operator<=>(const RecordView&, const RecordView&) = default;
};

}  // namespace muster::dns
