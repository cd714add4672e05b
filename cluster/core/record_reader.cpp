#include "cluster/core/record_reader.hpp"

#include <cstring>

#include "base/utf8.hpp"

namespace muster::cluster {
namespace {

template <class Array>
IpAddress address_from(Bytes bytes) {
  Array raw{};
  std::memcpy(raw.data(), bytes.data(), raw.size());
  return IpAddress{raw};
}

}  // namespace

bool FieldReader::check(bool is_valid, DecodeError error) {
  if (!is_valid && !has_failed_) {
    has_failed_ = true;
    error_ = error;
  }
  return !has_failed_;
}

bool FieldReader::advance() {
  if (has_failed_ || in_.remaining() == 0) return false;
  const std::uint64_t id = in_.varint();
  const std::uint64_t size = in_.varint();
  if (!check(in_.ok() && size <= in_.remaining(), DecodeError::truncated)) return false;
  if (!check(id > id_ || (id == id_ && may_repeat_), DecodeError::bad_order)) return false;
  id_ = id;
  value_ = in_.take(static_cast<std::size_t>(size));
  is_consumed_ = false;
  may_repeat_ = true;  // An unknown field may be a list.
  return true;
}

bool FieldReader::seek_repeated(std::uint64_t id) {
  while (is_consumed_ || id_ < id) {
    if (!advance()) return false;
  }
  is_consumed_ = id_ == id;
  return is_consumed_;
}

bool FieldReader::seek(std::uint64_t id) {
  if (!seek_repeated(id)) return false;
  may_repeat_ = false;
  return true;
}

bool FieldReader::finish() {
  while (advance()) {
  }
  return check(!has_missing_field_, DecodeError::missing_field) && check(!has_bad_value_);
}

bool FieldReader::finish_nested(FieldReader& nested) {
  const bool is_valid = nested.finish();
  return check(is_valid, nested.error_);
}

std::uint8_t FieldReader::read_byte() {
  return check(value_.size() == 1) ? std::to_integer<std::uint8_t>(value_[0]) : std::uint8_t{0};
}

bool FieldReader::read_flag(Validate when) {
  const std::uint8_t value = read_byte();
  if (value > 1) has_bad_value_ = true;
  if (when == Validate::first) check(value <= 1);
  return value == 1;
}

std::uint64_t FieldReader::read_number(std::uint64_t max) {
  const std::uint64_t value = ByteReader{value_}.u64();
  check(value_.size() == 8 && value <= max);
  return value;
}

void FieldReader::parse(Bytes bytes, std::optional<Port>& port) {
  port = Port::from(ByteReader{bytes}.u16());
  check(bytes.size() == 2 && port);
}

void FieldReader::parse(Bytes bytes, std::optional<IpAddress>& address) {
  if (bytes.size() == 4) {
    address = address_from<IpAddress::V4>(bytes);
  } else if (check(bytes.size() == 16)) {
    address = address_from<IpAddress::V6>(bytes);
  }
}

void FieldReader::parse(Bytes bytes, std::optional<Endpoint>& endpoint) {
  if (!check(bytes.size() >= 2)) return;
  std::optional<IpAddress> address;
  std::optional<Port> port;
  parse(bytes.first(bytes.size() - 2), address);
  parse(bytes.last(2), port);
  if (address && port) endpoint = Endpoint{*address, *port};
}

void FieldReader::text(std::uint64_t id, std::string& value) {
  if (!seek(id) || !check(value_.size() <= kMaxTextBytes, DecodeError::too_long)) return;
  value.assign(reinterpret_cast<const char*>(value_.data()), value_.size());
  // Other releases may truncate a name inside a character. The repaired text must not grow, so that
  // it can be encoded again.
  if (!is_utf8(value)) value = cut_text(to_utf8(value), value_.size());
}

void FieldReader::packed_ports(std::uint64_t id, std::vector<Port>& ports, std::size_t max_size,
                               Validate when) {
  if (!seek(id) || !check(value_.size() % 2 == 0)) return;
  const std::size_t count = value_.size() / 2;
  if (when == Validate::first && !check(count <= max_size, DecodeError::too_long)) return;
  ports.reserve(count);
  for (std::size_t i = 0; i < count && !has_failed_; ++i) {
    append(value_.subspan(2 * i, 2), ports, max_size);
  }
}

void FieldReader::vip_host(std::uint64_t address_id, std::uint64_t name_id,
                           std::variant<IpAddress, VipName>& host) {
  std::optional<IpAddress> address;
  std::string name;
  optional(address_id, address);
  text(name_id, name);
  if (address) {
    if (!name.empty()) has_bad_value_ = true;
    host = *address;
  } else {
    if (name.empty()) has_missing_field_ = true;
    if (!valid_id(name)) has_bad_value_ = true;
    host = VipName{std::move(name)};
  }
}

void FieldReader::labels(std::uint64_t id, Labels& all) {
  while (seek_repeated(id)) {
    FieldReader nested{value_};
    std::pair<std::string, std::string> label;
    label_fields(nested, label);
    if (finish_nested(nested) && check(all.size() < kMaxAppLabels, DecodeError::too_long)) {
      all.insert(std::move(label));
    }
  }
}

void FieldReader::labels(std::uint64_t id, Shared<Labels>& all) {
  Labels found;
  labels(id, found);
  if (!found.empty()) all = Shared{std::move(found)};
}

}  // namespace muster::cluster
