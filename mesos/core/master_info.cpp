#include "mesos/core/master_info.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/json/scan.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "mesos/core/elements.hpp"

namespace muster::mesos {
namespace {

constexpr std::string_view kLabel = "json.info_";
constexpr std::size_t kMaxHostname = 253;

std::optional<std::uint64_t> sequence_of(std::string_view child) {
  if (!child.starts_with(kLabel)) return std::nullopt;
  child.remove_prefix(kLabel.size());
  return parse_number<std::uint64_t>(child);
}

}  // namespace

Result<MasterInfo, std::string> parse_master_info(std::string_view json) {
  std::string_view ip, port, hostname, pid;
  JsonScan scan{json};
  const bool is_object = scan.object([&](std::string_view key) {
    if (key == "address" && scan.peek() == '{') {
      scan.object([&](std::string_view inner) {
        if (inner == "ip") ip = scan.skip();
        if (inner == "port") port = scan.skip();
      });
    } else if (key == "hostname") {
      hostname = scan.skip();
    } else if (key == "pid") {
      pid = scan.skip();
    }
  });
  if (!is_object || !scan.finish()) return std::string{"expected a MasterInfo as JSON"};
  Problems ignored;
  ElementParser elements{ignored};
  std::string name = elements.text(hostname).value_or(std::string{});
  if (name.size() > kMaxHostname) name.clear();
  std::optional<Endpoint> found;
  const auto address = IpAddress::parse(elements.text(ip).value_or(std::string{}));
  const auto number = elements.number(port);
  const bool is_port = number && *number >= 1 && *number <= 65535;
  const auto valid =
      is_port ? Port::from(static_cast<std::uint16_t>(*number)) : std::optional<Port>{};
  if (address && valid) found = Endpoint{*address, *valid};
  if (!found) found = endpoint_of_pid(elements.text(pid).value_or(std::string{}));
  if (!found || !found->address.is_unicast()) {
    return std::string{"expected address.ip and address.port, or a pid like master@10.0.0.1:5050"};
  }
  return MasterInfo{*found, std::move(name)};
}

MesosLeader parse_get_master(std::string_view json) {
  const auto member = [](std::string_view object, std::string_view name) {
    std::string_view value;
    JsonScan scan{object};
    scan.object([&](std::string_view key) {
      if (key == name) value = scan.skip();
    });
    return value;
  };
  const std::string_view info = member(member(json, "get_master"), "master_info");
  Problems ignored;
  MesosLeader leader{ElementParser{ignored}.text(member(info, "id")).value_or(std::string{})};
  if (const auto master = parse_master_info(info)) leader.address = to_string(master->endpoint);
  return leader;
}

std::optional<std::string> version_that_streams_less(std::string_view json) {
  std::string_view member;
  JsonScan scan{json};
  scan.object([&](std::string_view key) {
    if (key == "version") member = scan.skip();
  });
  Problems ignored;
  const std::string version = ElementParser{ignored}.text(member).value_or(std::string{});
  const char* const end = version.data() + version.size();
  unsigned major = 0;
  unsigned minor = 0;
  const auto first = std::from_chars(version.data(), end, major);
  if (first.ec != std::errc{} || first.ptr == end || *first.ptr != '.') return std::nullopt;
  if (std::from_chars(first.ptr + 1, end, minor).ec != std::errc{}) return std::nullopt;
  if (major > 1 || (major == 1 && minor >= 7)) return std::nullopt;
  return std::string{cut_text(version, kMaxText)};
}

std::vector<std::string> master_nodes(const std::vector<std::string>& children) {
  std::vector<std::pair<std::uint64_t, std::string>> masters;
  for (const std::string& child : children) {
    if (const auto number = sequence_of(child)) masters.emplace_back(*number, child);
  }
  std::sort(masters.begin(), masters.end());
  if (masters.size() > kMaxMasters) masters.resize(kMaxMasters);
  std::vector<std::string> names;
  names.reserve(masters.size());
  for (auto& [number, name] : masters) names.push_back(std::move(name));
  return names;
}

}  // namespace muster::mesos
