#include "dns/core/wire_name.hpp"

#include <algorithm>

namespace muster::dns {
namespace {

// Whether there was room for the label and there still is for the suffix.
bool put_label(WireName& name, std::string_view label, std::string_view suffix) noexcept {
  if (label.empty() || label.size() > Name::kMaxLabelSize) return false;
  const std::size_t size = std::string_view{name}.size() + 1 + label.size() + suffix.size();
  if (size > Name::kMaxWireSize) return false;
  name.put(static_cast<char>(label.size()));
  name.put(label);
  return true;
}

void end_with(WireName& name, std::string_view suffix, bool good) noexcept {
  if (good) {
    name.put(suffix);
  } else {
    name.clear();
  }
}

}  // namespace

// Each has one return statement, so that the name is made where the caller has it, and not copied.
WireName join(std::initializer_list<std::string_view> labels, std::string_view suffix) noexcept {
  WireName out;
  bool good = !suffix.empty();
  for (const std::string_view label : labels) good = good && put_label(out, label, suffix);
  end_with(out, suffix, good);
  return out;
}

WireName join_dotted(std::string_view dotted, std::string_view suffix) noexcept {
  WireName out;
  bool good = !suffix.empty();
  for (std::size_t at = 0; good && at <= dotted.size();) {
    const std::size_t dot = std::min(dotted.find('.', at), dotted.size());
    good = put_label(out, dotted.substr(at, dot - at), suffix);
    at = dot + 1;
  }
  end_with(out, suffix, good);
  return out;
}

WireName reverse_name(const IpAddress& address) noexcept {
  constexpr std::string_view kDigits = "0123456789abcdef";
  WireName out;
  const auto octets = address.octets();
  for (auto octet = octets.rbegin(); octet != octets.rend(); ++octet) {
    if (address.is_v4()) {
      const std::size_t digits = *octet < 10 ? 1 : *octet < 100 ? 2 : 3;
      out.put(static_cast<char>(digits));
      if (digits > 2) out.put(kDigits[*octet / 100]);
      if (digits > 1) out.put(kDigits[*octet / 10 % 10]);
      out.put(kDigits[*octet % 10]);
    } else {
      for (const int digit : {*octet & 15, *octet >> 4}) {
        out.put('\1');
        out.put(kDigits[static_cast<std::size_t>(digit)]);
      }
    }
  }
  out.put(address.is_v4() ? std::string_view{"\7in-addr\4arpa\0", 14}
                          : std::string_view{"\3ip6\4arpa\0", 10});
  return out;
}

}  // namespace muster::dns
