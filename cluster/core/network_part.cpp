#include "cluster/core/network_part.hpp"

#include <algorithm>
#include <charconv>
#include <system_error>

#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

constexpr int kHex = 16;

/// Removes and returns the text before the first `mark`.
std::string_view take_word(std::string_view& text, char mark) {
  const std::size_t end = std::min(text.find(mark), text.size());
  const std::string_view word = text.substr(0, end);
  text.remove_prefix(std::min(end + 1, text.size()));
  return word;
}

template <class Number>
bool read_number(std::string_view word, Number& out, int base = 10) {
  const char* const end = word.data() + word.size();
  const auto [last, error] = std::from_chars(word.data(), end, out, base);
  return error == std::errc{} && last == end && !word.empty();
}

std::optional<NetworkPart::Wish> read_wish(std::string_view text) {
  NetworkPart::Wish wish;
  wish.name = take_word(text, ':');
  const bool good = !wish.name.empty() && wish.name.size() <= kMaxNetworkName &&
                    read_number(take_word(text, ':'), wish.settings, kHex) &&
                    read_number(take_word(text, ':'), wish.subnets) &&
                    read_number(take_word(text, ':'), wish.used);
  return good ? std::optional{wish} : std::nullopt;
}

}  // namespace

const NetworkPart::Wish* NetworkPart::find(std::string_view network) const {
  const auto found = std::ranges::find(networks, network, &Wish::name);
  return found == networks.end() ? nullptr : &*found;
}

std::uint32_t settings_of(const ContainerNetwork& network) {
  const std::string text = network.subnet.to_string() + ' ' +
                           (network.subnet6 ? network.subnet6->to_string() : "") +
                           (network.docker ? " docker" : "");
  return static_cast<std::uint32_t>(content_hash(std::as_bytes(std::span{text})));
}

std::map<std::string, std::string> to_metadata(const NetworkPart& part) {
  std::string networks;
  std::string draining;
  for (const NetworkPart::Wish& wish : part.networks) {
    constexpr std::size_t kDigits = 8;
    char digits[kDigits];
    const auto end = std::to_chars(digits, digits + kDigits, wish.settings, kHex).ptr;
    networks += (networks.empty() ? "" : " ") + wish.name + ':' + std::string{digits, end} + ':' +
                std::to_string(wish.subnets) + ':' + std::to_string(wish.used);
    if (wish.draining) draining += (draining.empty() ? "" : " ") + wish.name;
  }
  std::map<std::string, std::string> metadata{
      {std::string{kNetworkKey},
       part.address.to_string() + ' ' + std::to_string(part.mtu) + ' ' + std::to_string(part.port)},
      {std::string{kNetworksKey}, networks}};
  if (!draining.empty()) metadata.emplace(kDrainingKey, draining);
  return metadata;
}

std::optional<NetworkPart> network_part(const Member& member) {
  const auto node = member.metadata.find(std::string{kNetworkKey});
  const auto networks = member.metadata.find(std::string{kNetworksKey});
  if (node == member.metadata.end() || networks == member.metadata.end()) return std::nullopt;
  std::string_view text = node->second;
  const auto address = IpAddress::parse(take_word(text, ' '));
  if (!address || !address->is_unicast()) return std::nullopt;
  NetworkPart part{.address = *address, .mtu = 0, .port = 0, .networks = {}};
  if (!read_number(take_word(text, ' '), part.mtu) || !read_number(take_word(text, ' '), part.port))
    return std::nullopt;
  for (text = networks->second; !text.empty() && part.networks.size() < kMaxNetworks;) {
    const auto wish = read_wish(take_word(text, ' '));
    if (wish && part.find(wish->name) == nullptr) part.networks.push_back(*wish);
  }
  const auto draining = member.metadata.find(std::string{kDrainingKey});
  if (draining == member.metadata.end()) return part;
  for (text = draining->second; !text.empty();) {
    const auto wish =
        std::ranges::find(part.networks, take_word(text, ' '), &NetworkPart::Wish::name);
    if (wish != part.networks.end()) wish->draining = true;
  }
  return part;
}

}  // namespace muster::cluster
