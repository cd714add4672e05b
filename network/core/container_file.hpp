#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

/// The record that muster-cni writes for each attachment, named after its interface:
/// `containers/mu09000105`. A file without that interface is stale, and any process may remove it.
namespace muster::network {

inline constexpr std::string_view kContainersSubdirectory = "containers";  // in kStateSubdirectory
inline constexpr std::size_t kMaxContainerFileBytes = std::size_t{64} << 10;
inline constexpr std::size_t kMaxPorts = 256;
inline constexpr std::size_t kMaxContainerId = 1024;  // nested containers have long IDs

/// A port of the node that is forwarded to the container.
struct HostPort {
  Protocol protocol = Protocol::tcp;
  std::optional<IpAddress> address;  // of the node; if empty, every address
  Port port;
  Port container_port;
  /// Restricts a mapping without `address` to one family, as `0.0.0.0` and `::` request.
  std::optional<Family> family = {};

  bool applies_to(Family wanted) const noexcept {
    return address ? address->family() == wanted : family.value_or(wanted) == wanted;
  }
  friend auto operator<=>(const HostPort&, const HostPort&) = default;
};
/// `8080/tcp`, `10.0.0.1:8080/tcp`.
std::string to_string(const HostPort& port);

struct ContainerFile {
  std::string network;
  std::string container;  // the runtime's container ID
  std::string interface;  // inside the container: eth0
  IpAddress address;      // IPv4
  std::optional<IpAddress> address6;
  std::vector<HostPort> ports;
  std::chrono::sys_seconds since;
  /// The labels of network policy. They are recorded in every mode, so that enabling policy also
  /// protects running containers.
  std::string group = {};
  std::string allow = {};
  bool delays_reuse = false;  // other nodes may associate the address with this container
  std::string owner = {};     // TaskLabels::owner, if the labels are those of a task
  bool is_held = false;       // it may have task labels; see new_containers.hpp
  friend bool operator==(const ContainerFile&, const ContainerFile&) = default;
};

std::string encode(const ContainerFile& file);
/// The error is a message for the user.
Result<ContainerFile, std::string> decode_container_file(std::string_view json);

}  // namespace muster::network
