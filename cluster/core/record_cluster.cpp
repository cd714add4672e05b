// Encoding of the records of agents, frameworks, masters and VIPs, and of the two marker records.

#include "cluster/core/record_fields.hpp"
#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

void fields(auto& codec, MaybeConst<AgentRecord> auto& agent) {
  codec.text(1, agent.hostname);
  codec.list(2, agent.addresses, kMaxAddresses);
  codec.optional(3, agent.port);
  codec.text(4, agent.zone);
  codec.flag(5, agent.unseen, Validate::last);
}

Result<std::vector<std::byte>, DecodeError> encode(const Agent& agent) {
  return encode(AgentRecord{agent, false});
}

Result<std::vector<std::byte>, DecodeError> encode(const AgentRecord& agent) {
  if (!valid_id(agent.id.str())) return DecodeError::bad_key;
  return FieldWriter::encode(agent);
}

Result<AgentRecord, DecodeError> decode_agent(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::agent) return DecodeError::bad_kind;
  if (!valid_id(key.id)) return DecodeError::bad_key;
  return FieldReader::decode(bytes, AgentRecord{{AgentId{key.id}, {}, {}, {}, {}}, false});
}

void fields(auto& codec, MaybeConst<Framework> auto& framework) {
  codec.text(1, framework.name);
  codec.text(2, framework.hostname);
  codec.optional(3, framework.endpoint);
  codec.list(4, framework.addresses, kMaxAddresses);
}

Result<std::vector<std::byte>, DecodeError> encode(const Framework& framework) {
  if (!valid_id(framework.id.str())) return DecodeError::bad_key;
  return FieldWriter::encode(framework);
}

Result<Framework, DecodeError> decode_framework(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::framework) return DecodeError::bad_kind;
  if (!valid_id(key.id)) return DecodeError::bad_key;
  return FieldReader::decode(bytes, Framework{FrameworkId{key.id}, {}, {}, {}});
}

void fields(auto& codec, MaybeConst<Master> auto& master) {
  codec.text(1, master.hostname);
  codec.flag(2, master.leading, Validate::last);
}

Result<std::vector<std::byte>, DecodeError> encode(const Master& master) {
  return FieldWriter::encode(master);
}

Result<Master, DecodeError> decode_master(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::master) return DecodeError::bad_kind;
  const auto endpoint = Endpoint::parse(key.id);
  // Only the canonical text is valid, so that a master cannot have two keys.
  if (!endpoint || to_string(*endpoint) != key.id) return DecodeError::bad_key;
  return FieldReader::decode(bytes, Master{*endpoint, {}, false});
}

void fields(auto& codec, MaybeConst<VipRecord> auto& vip) {
  codec.optional(1, vip.allocation.v4, sizeof(IpAddress::V4));
  codec.optional(2, vip.allocation.v6, sizeof(IpAddress::V6));
  codec.number(3, vip.term, Emit::always);
  codec.number(4, vip.sequence, Emit::always);
  codec.number(5, vip.since_seconds, Emit::always);
  codec.number(6, vip.unused_since_seconds);
  codec.list(7, vip.former, kMaxFormerAddresses);
  codec.number(8, vip.former_until_seconds, vip.former.empty() ? Emit::never : Emit::always);
}

Result<std::vector<std::byte>, DecodeError> encode(const VipRecord& record) {
  const auto& [name, v4, v6] = record.allocation;
  if (!valid_id(name.str())) return DecodeError::bad_key;
  if ((v4 && !v4->is_v4()) || (v6 && !v6->is_v6())) return DecodeError::bad_value;
  return FieldWriter::encode(record);
}

Result<VipRecord, DecodeError> decode_vip(const RecordKey& key, Bytes bytes) {
  if (key.kind != RecordKind::vip) return DecodeError::bad_kind;
  if (!valid_id(key.id)) return DecodeError::bad_key;
  auto record = FieldReader::decode<VipRecord>(bytes);
  if (!record) return record;
  record->allocation.name = VipName{key.id};
  // Without former addresses, the time has no meaning and must not make equal records differ.
  if (record->former.empty()) record->former_until_seconds = 0;
  return record;
}

void fields(auto& codec, MaybeConst<CompleteRecord> auto& record) {
  codec.number(1, record.agents, Emit::always);
  codec.number(2, record.speakers);
}

Result<std::vector<std::byte>, DecodeError> encode(const CompleteRecord& record) {
  return FieldWriter::encode(record);
}

Result<CompleteRecord, DecodeError> decode_complete(const RecordKey& key, Bytes bytes) {
  if (key != complete_key()) return DecodeError::bad_key;
  return FieldReader::decode<CompleteRecord>(bytes);
}

void fields(auto& codec, MaybeConst<SpeakerRecord> auto& record) {
  codec.text(1, record.node);
  codec.flag(2, record.resigned, Validate::last);
}

Result<std::vector<std::byte>, DecodeError> encode(const SpeakerRecord& record) {
  return FieldWriter::encode(record);
}

Result<SpeakerRecord, DecodeError> decode_speaker(const RecordKey& key, Bytes bytes) {
  if (key != speaker_key()) return DecodeError::bad_key;
  return FieldReader::decode<SpeakerRecord>(bytes);
}

}  // namespace muster::cluster
