#include <utility>

#include "base/container_network.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

// Encoding of the records that assign overlay subnets to nodes.
namespace muster::cluster {

RecordKey record_key(const SubnetKey& key) {
  return {RecordKind::subnet, key.network + '/' + key.subnet.to_string()};
}

std::optional<SubnetKey> parse_subnet_key(const RecordKey& key) {
  const std::size_t slash = key.id.find('/');
  if (key.kind != RecordKind::subnet || slash == 0 || slash == std::string::npos) {
    return std::nullopt;
  }
  const auto subnet = Prefix::parse(std::string_view{key.id}.substr(slash + 1));
  if (!subnet || !subnet->address.is_v4() || subnet->length != kNodeSubnetLength) {
    return std::nullopt;
  }
  return SubnetKey{key.id.substr(0, slash), *subnet};
}

Result<std::vector<std::byte>, DecodeError> encode(const SubnetRecord& record) {
  FieldWriter out;
  out.address(subnet_field::node, record.node);
  out.u64(subnet_field::since_seconds, static_cast<std::uint64_t>(record.since_seconds));
  if (record.unused_since_seconds) {
    out.u64(subnet_field::unused_since_seconds,
            static_cast<std::uint64_t>(*record.unused_since_seconds));
  }
  if (record.mac != 0) out.u64(subnet_field::mac, record.mac);
  return std::move(out).finish();
}

Result<SubnetRecord, DecodeError> decode_subnet(Bytes bytes) {
  const auto fields = open_record(bytes);
  if (!fields) return fields.error();
  std::optional<IpAddress> node;
  std::uint64_t since = 0;
  std::optional<std::uint64_t> unused;
  std::uint64_t mac = 0;
  const auto failure =
      read_fields(*fields, subnet_field::mac, 0, [&](std::uint64_t number, Bytes value) -> Failure {
        if (number == subnet_field::node) return store(read_address(value), node);
        if (number == subnet_field::since_seconds) return store(read_u64(value), since);
        if (number == subnet_field::mac) return store(read_u64(value), mac);
        return store(read_u64(value), unused);
      });
  if (failure) return *failure;
  if (!node) return DecodeError::missing_field;
  if (!node->is_unicast()) return DecodeError::bad_value;
  SubnetRecord record{*node, static_cast<std::int64_t>(since), std::nullopt, mac};
  if (unused) record.unused_since_seconds = static_cast<std::int64_t>(*unused);
  return record;
}

}  // namespace muster::cluster
