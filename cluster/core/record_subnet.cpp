// Encoding of the records that assign overlay subnets to nodes.

#include "base/container_network.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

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

void fields(auto& codec, MaybeConst<SubnetRecord> auto& record) {
  codec.required(1, record.node);
  codec.number(2, record.since_seconds, Emit::always);
  codec.number(3, record.unused_since_seconds);
  codec.number(4, record.mac);
}

Result<std::vector<std::byte>, DecodeError> encode(const SubnetRecord& record) {
  return FieldWriter::encode(record);
}

Result<SubnetRecord, DecodeError> decode_subnet(Bytes bytes) {
  auto record = FieldReader::decode(bytes, SubnetRecord{IpAddress{IpAddress::V4{}}, 0, {}, 0});
  if (record && !record->node.is_unicast()) return DecodeError::bad_value;
  return record;
}

}  // namespace muster::cluster
