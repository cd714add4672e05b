#include "dns/core/lookup_response.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "dns/core/types.hpp"

namespace muster::dns {
namespace {

constexpr int kMaxAliases = 16;  // in a chain of CNAME records; a longer one counts as a loop
constexpr std::uint32_t kLargestTtl = std::numeric_limits<std::int32_t>::max();  // RFC 2181 §8

struct ReceivedRecord {
  Name owner;
  std::uint16_t type;
  std::uint32_t ttl;
  std::span<const std::byte> data;
  std::span<const std::byte> from_data;  // from the start of `data` to the end of the message
};
using ReceivedRecords = std::vector<ReceivedRecord>;

template <class Item>
void sort_unique(std::vector<Item>& items) {
  std::ranges::sort(items);
  items.erase(std::ranges::unique(items).begin(), items.end());
}

/// Every error makes `reader_` fail, which read() checks once, at the end.
class LookupReader {
 public:
  explicit LookupReader(std::span<const std::byte> message) : message_{message}, reader_{message} {}

  Result<LookupResponse, LookupError> read() {
    reader_.u16();  // the ID
    if ((reader_.u16() & flag::kTruncated) != 0) return LookupError::truncated;
    const std::uint16_t questions = reader_.u16();
    const std::uint16_t answer_count = reader_.u16();
    const std::uint16_t authority_count = reader_.u16();
    const std::uint16_t additional_count = reader_.u16();
    const auto question = Name::decode(message_, reader_);
    const std::uint16_t qtype = reader_.u16();
    reader_.u16();  // the class
    if (questions != 1 || !question) return LookupError::malformed;
    ReceivedRecords answers = read_section(answer_count);
    read_section(authority_count);
    const ReceivedRecords additional = read_section(additional_count);

    const std::optional<Name> owner = follow_aliases(*question, answers);
    if (!owner) return LookupError::alias_loop;
    const std::size_t others = std::erase_if(answers, [&](const ReceivedRecord& record) {
      return record.type != qtype || record.owner != *owner;
    });
    // Records of another name or type do not show that this name has none.
    if (answers.empty() && others > 0 && *owner == *question) return LookupError::malformed;
    LookupResponse response;
    if (qtype == type::kSrv) {
      response.targets = read_targets(answers);
      add_target_addresses(additional, response.targets);
    } else {
      for (const ReceivedRecord& record : answers) add_address(record, response.addresses);
      sort_unique(response.addresses);
    }
    response.ttl = std::chrono::seconds{ttl_};
    response.is_stale = std::ranges::any_of(additional, has_stale_option);
    if (!reader_.ok()) return LookupError::malformed;
    return response;
  }

 private:
  ReceivedRecords read_section(std::uint16_t count) {
    ReceivedRecords records;
    for (; count > 0 && reader_.ok(); --count) {
      auto owner = Name::decode(message_, reader_);
      const std::uint16_t record_type = reader_.u16();
      reader_.u16();  // the class
      const std::uint32_t ttl = reader_.u32();
      const std::uint16_t size = reader_.u16();
      const auto from_data = message_.last(reader_.remaining());
      const auto data = reader_.take(size);
      if (!owner) reader_.fail();
      if (!reader_.ok()) break;
      records.push_back(
          {std::move(*owner), record_type, ttl > kLargestTtl ? 0 : ttl, data, from_data});
    }
    return records;
  }

  /// Reads the name that fills the record's data after `offset`.
  std::optional<Name> read_name(const ReceivedRecord& record, std::size_t offset) {
    ByteReader data{record.from_data};
    data.take(offset);
    auto name = Name::decode(message_, data);
    if (name && data.remaining() + record.data.size() == record.from_data.size()) {
      return std::move(*name);
    }
    reader_.fail();
    return std::nullopt;
  }

  /// Returns the name that owns the records, or nothing if the aliases form a loop.
  std::optional<Name> follow_aliases(Name name, const ReceivedRecords& answers) {
    for (int step = 0; step <= kMaxAliases; ++step) {
      const auto alias = std::ranges::find_if(answers, [&name](const ReceivedRecord& record) {
        return record.type == type::kCname && record.owner == name;
      });
      auto target = alias == answers.end() ? std::nullopt : read_name(*alias, 0);
      if (!target) return name;
      ttl_ = std::min(ttl_, alias->ttl);
      name = std::move(*target);
    }
    return std::nullopt;
  }

  template <class Bytes>
  void add_address_of_size(const ReceivedRecord& record, std::vector<IpAddress>& addresses) {
    std::array<std::byte, sizeof(Bytes)> bytes{};
    if (record.data.size() != bytes.size()) return reader_.fail();
    std::ranges::copy(record.data, bytes.begin());
    addresses.emplace_back(std::bit_cast<Bytes>(bytes));
    ttl_ = std::min(ttl_, record.ttl);
  }

  void add_address(const ReceivedRecord& record, std::vector<IpAddress>& addresses) {
    if (record.type == type::kA) add_address_of_size<IpAddress::V4>(record, addresses);
    if (record.type == type::kAaaa) add_address_of_size<IpAddress::V6>(record, addresses);
  }

  std::vector<ServiceTarget> read_targets(const ReceivedRecords& answers) {
    constexpr std::size_t kTargetOffset = 6;  // after the priority, the weight and the port
    std::map<std::uint16_t, std::vector<ServiceTarget>> by_priority;
    for (const ReceivedRecord& record : answers) {
      ByteReader data{record.data};
      const std::uint16_t priority = data.u16();
      data.u16();  // the weight
      const auto port = Port::from(data.u16());
      auto name = read_name(record, kTargetOffset);
      ttl_ = std::min(ttl_, record.ttl);
      // The target "." means that the service is not available (RFC 2782).
      if (!name || !port || name->wire().size() == 1) continue;
      by_priority[priority].push_back({std::move(*name), *port});
    }
    if (by_priority.empty()) return {};
    sort_unique(by_priority.begin()->second);
    return std::move(by_priority.begin()->second);
  }

  /// A server may omit additional records without notice (RFC 2181 §9). A target's addresses
  /// therefore count only if they include every family that the section has.
  void add_target_addresses(const ReceivedRecords& additional,
                            std::vector<ServiceTarget>& targets) {
    std::map<std::string_view, std::vector<IpAddress>> by_target;
    for (const ServiceTarget& target : targets) by_target.try_emplace(target.name.wire());
    std::set<Family> families;
    for (const ReceivedRecord& record : additional) {
      const auto target = by_target.find(record.owner.wire());
      if (target == by_target.end()) continue;
      add_address(record, target->second);
      if (!target->second.empty()) families.insert(target->second.back().family());
    }
    for (ServiceTarget& target : targets) {
      const std::vector<IpAddress>& addresses = by_target.at(target.name.wire());
      const auto has_family = [&addresses](Family family) {
        return std::ranges::contains(addresses, family, &IpAddress::family);
      };
      if (!std::ranges::all_of(families, has_family)) continue;
      target.addresses = addresses;
      sort_unique(target.addresses);
    }
  }

  static bool has_stale_option(const ReceivedRecord& record) {
    if (record.type != type::kOpt) return false;
    for (ByteReader options{record.data}; options.remaining() > 0;) {
      const std::uint16_t code = options.u16();
      ByteReader value{options.take(options.u16())};
      if (code == option::kExtendedError && value.u16() == ede::kStale) return true;
    }
    return false;
  }

  std::span<const std::byte> message_;
  ByteReader reader_;
  std::uint32_t ttl_ = kLargestTtl;
};

}  // namespace

std::string_view to_string(LookupError error) noexcept {
  switch (error) {
    case LookupError::malformed:
      return "the response is malformed";
    case LookupError::truncated:
      return "the response does not fit into one DNS message";
    case LookupError::alias_loop:
      return "its CNAME records form a loop";
  }
  return "unknown";
}

Result<LookupResponse, LookupError> parse_lookup_response(std::span<const std::byte> message) {
  return LookupReader{message}.read();
}

}  // namespace muster::dns
