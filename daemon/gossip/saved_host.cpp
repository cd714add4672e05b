#include "daemon/gossip/saved_host.hpp"

#include <algorithm>
#include <cstddef>
#include <sstream>

#include "base/io/state_file.hpp"
#include "host/assigned_addresses.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxHostFileBytes = 1024;  // a boot ID and up to three addresses

bool is_complete(const SavedHost& host) {
  return !host.boot_id.empty() && !host.addresses.empty();
}

}  // namespace

std::optional<SavedHost> load_host(const std::filesystem::path& directory) {
  if (directory.empty()) return std::nullopt;
  const auto bytes = read_file(directory / "host", kMaxHostFileBytes);
  if (!bytes) return std::nullopt;
  std::istringstream in{std::string{reinterpret_cast<const char*>(bytes->data()), bytes->size()}};
  SavedHost saved;
  in >> saved.boot_id;
  for (std::string word; in >> word;) {
    const auto address = IpAddress::parse(word);
    if (!address) return std::nullopt;
    saved.addresses.push_back(*address);
  }
  if (!is_complete(saved)) return std::nullopt;
  return saved;
}

Result<void> store_host(const std::filesystem::path& directory, const SavedHost& host) {
  if (directory.empty() || !is_complete(host)) return {};
  std::string text = host.boot_id + '\n';
  for (const IpAddress& address : host.addresses) text += address.to_string() + '\n';
  return replace_file(directory / "host", text);
}

bool is_another_host(const SavedHost& saved, const SavedHost& current) {
  if (!is_complete(current) || saved.boot_id == current.boot_id) return false;
  auto assigned = host::AssignedAddresses::read();
  if (!assigned) return false;
  return std::ranges::none_of(saved.addresses, [&](const IpAddress& address) {
    // A configured address counts before an interface has it.
    return std::ranges::find(current.addresses, address) != current.addresses.end() ||
           assigned->interface_of(address).has_value();
  });
}

}  // namespace muster::daemon
