#include "mesos/core/label_hints.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/app.hpp"
#include "base/endpoint.hpp"
#include "base/nearest.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"

namespace muster::mesos {
namespace {

constexpr std::size_t kMaxHintedKey = 64;

/// Three letters resemble many words, so the value must also look like a VIP: `/web:80`.
std::string similar_vip_label(std::string_view key, std::string_view value) {
  const std::size_t stem = key.find_last_not_of("0123456789_- ") + 1;  // npos + 1 is 0
  const std::size_t colon = value.rfind(':');
  if (!is_one_typo_apart(key.substr(0, stem), "VIP") || colon == std::string_view::npos ||
      !Port::parse(trim(value.substr(colon + 1)))) {
    return {};
  }
  if (equals_ignoring_case(key.substr(0, stem), "IP") && !value.starts_with('/')) return {};
  const std::string_view index = trim(key.substr(stem), "_- ");
  return "VIP_" + std::string{index.empty() ? "0" : index};
}

std::string similar_ingress_label(std::string_view key) {
  constexpr std::string_view kStem = "HAPROXY";
  for (const std::size_t size : {kStem.size(), kStem.size() + 1, kStem.size() - 1}) {
    if (key.size() <= size + 1 || !std::string_view{"_-. "}.contains(key[size]) ||
        !is_one_typo_apart(key.substr(0, size), kStem)) {
      continue;
    }
    std::string label = std::string{kStem} + '_' + std::string{key.substr(size + 1)};
    std::ranges::replace(label, '-', '_');
    return label;
  }
  return {};
}

std::string similar_muster_label(std::string_view key) {
  if (equals_ignoring_case(key.substr(0, 6), "MASTER")) return {};  // a common word
  for (const std::string_view label : {"MUSTER_GROUP", "MUSTER_ALLOW", "MUSTER_SINGLE"}) {
    if (is_one_typo_apart(key, label)) return std::string{label};
  }
  return {};
}

/// Covers the labels of Traefik 1 and 2. The first matching part of the name applies.
std::string_view traefik_equivalent(std::string_view key) {
  constexpr auto kEquivalents = std::to_array<std::pair<std::string_view, std::string_view>>({
      {"traefik.enable", "HAPROXY_GROUP"},
      {".rule", "HAPROXY_0_VHOST and HAPROXY_0_PATH"},
      {".priority", "HAPROXY_0_BACKEND_WEIGHT"},
      {".stick", "HAPROXY_0_STICKY"},
      {".redirectscheme", "HAPROXY_0_REDIRECT_TO_HTTPS"},
      {".redirect.entrypoint", "HAPROXY_0_REDIRECT_TO_HTTPS"},
      {".sslredirect", "HAPROXY_0_REDIRECT_TO_HTTPS"},
      {".basic", "HAPROXY_0_AUTH"},
      {"sourcerange", "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL"},
      {".stripprefix", "HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH"},
      {".passthrough", "HAPROXY_0_SSL_PASSTHROUGH"},
      {".protocol", "HAPROXY_0_BACKEND_PROTOCOL"},
      {".server.scheme", "HAPROXY_0_BACKEND_PROTOCOL"},
      {".port", "the port index in HAPROXY_{n}_VHOST"},
  });
  const std::string name = ascii_lower(key);
  for (const auto& [part, label] : kEquivalents) {
    if (name.contains(part)) return label;
  }
  return "no equivalent";
}

}  // namespace

std::string traefik_label_hint(const std::vector<std::string_view>& keys) {
  return "muster ignores Traefik's labels: " + join(keys, ", ", [](std::string_view key) {
           return in_quotes(key) + " (" + std::string{traefik_equivalent(key)} + ')';
         });
}

std::string misspelled_label_hint(std::string_view key, std::string_view value) {
  const std::string_view name = trim(key);
  if (name.empty() || name.size() > kMaxHintedKey || is_edge_label(key)) return {};
  std::string label = similar_vip_label(name, value);
  // The first letter keeps the cost low for the many labels of other programs.
  if (label.empty() && ascii_lower(name.front()) == 'h') label = similar_ingress_label(name);
  if (label.empty() && ascii_lower(name.front()) == 'm') label = similar_muster_label(name);
  if (label.empty() || label == key) return {};
  return "the label " + in_quotes(key) + " is ignored; did you mean " + in_quotes(label) + '?';
}

}  // namespace muster::mesos
