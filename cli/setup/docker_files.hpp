#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

/// The edits that `muster docker` makes in daemon.json and muster's configuration. They preserve
/// all other bytes of the files.
namespace muster::cli {

/// The value of the key `dns`, if it is set.
using DockerDns = std::optional<std::vector<std::string>>;

/// The settings of Docker's daemon.json that concern muster.
struct DockerSettings {
  DockerDns dns = {};
  std::string bridge = {};  // empty for the default
  std::string bip = {};     // the default bridge's address and prefix length, if they are set
  std::optional<bool> userland_proxy = {};
};

/// Accepts an empty file and a byte order mark, as Docker does. The error is a message.
Result<DockerSettings, std::string> parse_docker_settings(std::string_view bytes);

/// Sets the key `dns`, or removes it. parse_docker_settings() must accept `bytes`.
std::string with_docker_dns(std::string_view bytes, const DockerDns& dns);
/// Does the same for the key `userland-proxy`.
std::string with_docker_proxy(std::string_view bytes, std::optional<bool> enabled);

/// Returns `original` if the list is still as installed. Otherwise returns the edited list without
/// muster's address, which is the first of `installed`.
DockerDns dns_after_removal(const DockerDns& original, const DockerDns& installed,
                            DockerDns current);

/// Returns a list in JSON syntax.
std::string json_list(const std::vector<std::string>& items);

/// Appends a marked [docker] section to the text of a configuration file.
std::string with_docker_section(const std::string& text, const std::optional<IpAddress>& dns);
/// Reverts with_docker_section(), including later edits inside the section. A section without the
/// marker stays.
std::string without_docker_section(std::string text);

/// Returns the error if an edit makes a valid muster.toml invalid, and otherwise an empty string.
/// `name` is the file name in the message.
std::string config_edit_error(const std::string& before, const std::string& after,
                              const std::string& name);

}  // namespace muster::cli
