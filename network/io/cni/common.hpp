#pragma once

// Helpers shared by the CNI operations.

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "network/core/cni.hpp"
#include "network/io/cni/attachments.hpp"
#include "network/io/links.hpp"
#include "network/io/rules.hpp"
#include "network/io/state_directory.hpp"

namespace muster::network::cni {

Error failure(Code code, std::string what, const ErrorCode& error, const std::string& detail = {});

/// Returns the interface alias that identifies the attachment, as shown by `ip link`.
std::string interface_alias(const AttachmentId& call);

/// The network namespace of a container.
class Sandbox {
 public:
  /// The error is a message for the user.
  static Result<Sandbox, std::string> open(const std::string& path);

  int fd() const noexcept { return fd_.get(); }
  /// Moves the process into the namespace and opens a socket there. Existing sockets are
  /// unaffected.
  Result<netlink::Socket> enter() const;

 private:
  explicit Sandbox(int fd) noexcept : fd_{fd} {}
  UniqueFd fd_;
};

/// Returns the node's interface of an attachment, if any. Also looks inside the container, in case
/// the plugin was killed before it set the alias.
std::optional<rtnl::Link> find_link(const std::vector<rtnl::Link>& veths, const AttachmentId& call);

/// Returns a function that classifies the container at an address relative to the one in `call`.
/// The arguments must outlive that function.
Rules::OwnerOf owner_lookup(netlink::Socket& routes, const StateDirectory& directory,
                            const AttachmentId& call);

}  // namespace muster::network::cni
