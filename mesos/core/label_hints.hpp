#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace muster::mesos {

/// Returns a message if a label that muster does not read resembles one that it does, such as
/// `VPI_0`, and otherwise an empty string. The message never contains the value, which may be a
/// secret.
std::string misspelled_label_hint(std::string_view key, std::string_view value);

/// Returns a message with the ingress labels that correspond to these `traefik.*` label names.
std::string traefik_label_hint(const std::vector<std::string_view>& keys);

}  // namespace muster::mesos
