#include "lb/core/ipset_protocol.hpp"

#include "base/assert.hpp"

namespace muster::lb::ipset {
namespace {

std::string_view set_suffix(Kind kind) {
  switch (kind) {
    case Kind::vips:
      return "vips";
    case Kind::refused:
      return "refused";
    case Kind::paused:
      return "paused";
    case Kind::addresses:
      return "addresses";
    case Kind::hairpin:
      return "hairpin";
    case Kind::bridges:
      return "bridges";
  }
  MUSTER_ASSERT(false);
}

}  // namespace

std::string set_name(Family family, Kind kind) {
  return std::string{family == Family::v4 ? "muster-" : "muster6-"} + std::string{set_suffix(kind)};
}

void Edits::line(bool add, Family family, Kind kind, const std::string& element) {
  const std::string text =
      std::string{add ? "\nadd " : "\ndel "} + set_name(family, kind) + " " + element;
  if (requests_.empty() || requests_.back().size() + text.size() > kMaxRequest) {
    requests_.emplace_back("edit");
  }
  requests_.back() += text;
}

void Edits::change(bool add, Kind kind, const Vip& vip) {
  const IpAddress& address = vip.endpoint.address;
  line(add, address.family(), kind,
       address.to_string() + "," + std::string{to_string(vip.protocol)} + ":" +
           std::to_string(vip.endpoint.port.number()));
}

void Edits::change(bool add, Kind kind, const IpAddress& address) {
  const std::string text = address.to_string();
  line(add, address.family(), kind, kind == Kind::hairpin ? text + "," + text : text);
}

void Edits::change(bool add, const Prefix& network) {
  line(add, network.address.family(), Kind::addresses, network.to_string());
}

void Edits::change(bool add, const Prefix& network, std::string_view bridge) {
  line(add, network.address.family(), Kind::bridges,
       network.to_string() + "," + std::string{bridge});
}

std::string rules_request(const std::vector<Prefix>& ranges,
                          std::span<const forward::Accepted> accepted, bool dry_run) {
  std::string text = dry_run ? "try" : "rules";
  for (const Prefix& range : ranges) {
    text += std::string{range.address.is_v4() ? "\n4 " : "\n6 "} + range.last().to_string();
  }
  for (const forward::Accepted& rule : accepted) {
    // The other rules serve overlay networks, which require nf_tables and so never use this guard.
    if (rule.way != forward::Way::to_vips) continue;
    text += "\naccept ";
    if (!rule.service) {
      text += rule.to.to_string();
    } else {
      text += rule.to.address.to_string() + " " + std::string{to_string(rule.service->first)} +
              " " + std::to_string(rule.service->second.number());
    }
  }
  return text;
}

std::optional<Response> parse_response(std::string_view text) {
  Response response;
  if (text.starts_with("no ")) {
    response.reason = text.substr(3);
    return response;
  }
  if (text != "ok" && !text.starts_with("ok\n")) return std::nullopt;
  response.ok = true;
  text.remove_prefix(2);
  while (!text.empty()) {
    text.remove_prefix(1);
    const std::string_view line = text.substr(0, text.find('\n'));
    response.lines.emplace_back(line);
    text.remove_prefix(line.size());
  }
  return response;
}

}  // namespace muster::lb::ipset
