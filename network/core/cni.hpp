#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "network/core/address_request.hpp"
#include "network/core/container_dns.hpp"
#include "network/core/container_file.hpp"
#include "network/core/node_file.hpp"
#include "network/core/policy.hpp"

/// The input and output of a CNI plugin (github.com/containernetworking/cni, SPEC.md).
///
/// Mesos specifies no version and understands only the oldest result format. It passes host ports
/// in `args`; other runtimes use `runtimeConfig`.
namespace muster::network::cni {

/// The supported versions, oldest first.
inline constexpr std::string_view kVersions[] = {"0.1.0", "0.2.0", "0.3.0",
                                                 "0.3.1", "0.4.0", "1.0.0"};
inline constexpr std::size_t kMaxConfigBytes = std::size_t{1} << 20;

/// The specification's error codes.
enum class Code : std::uint8_t {
  version = 1,
  unsupported_field = 2,
  unknown_container = 3,
  environment = 4,
  io = 5,
  decoding = 6,
  config = 7,
  try_again = 11,
  refused = 100,  // the first plugin-specific code
};

struct Error {
  Code code = Code::refused;
  std::string message;  // for the user
};

struct Config {
  std::string version{kVersions[0]};
  std::string name = {};                     // of the network
  std::string directory{kDefaultDirectory};  // the directory of kNodeFile
  std::vector<HostPort> ports = {};          // without duplicates
  /// The addresses in `prevResult`, which CHECK verifies.
  std::vector<IpAddress> addresses = {};
  /// `prevResult` as JSON, which ADD extends. Empty if no plugin precedes this one.
  std::string previous_result = {};
  AddressRequest request = {};
  DnsSettings dns = {};               // the `dns` section, overridden by `runtimeConfig.dns`
  std::optional<Policy> policy = {};  // from the network's labels
  /// Why these labels are invalid. It fails the launch only if policy is on.
  std::string policy_error = {};
  bool from_mesos = false;
};

Result<Config, Error> decode_config(std::string_view json);

/// Validate CNI_CONTAINERID and CNI_IFNAME.
bool is_container_id(std::string_view text) noexcept;
bool is_interface_name(std::string_view text) noexcept;

/// The result of ADD.
struct Attachment {
  std::string interface;       // eth0
  std::string node_interface;  // mu09000105
  std::string mac;
  std::string sandbox;  // path of the network namespace
  IpAddress address;
  IpAddress gateway;
  std::optional<IpAddress> address6;
  std::optional<IpAddress> gateway6;
  DnsSettings dns;
};

/// Returns the result of ADD, appended to Config::previous_result. Mesos reads only the `ip4` and
/// `ip6` of version 0.2.0, so `for_mesos` adds them in every version.
std::string encode(const Attachment& attachment, std::string_view version,
                   std::string_view previous_result = {}, bool for_mesos = false);
std::string encode(const Error& error, std::string_view version);
std::string encode_versions(std::string_view version);

}  // namespace muster::network::cni
