#include "dev/apps/app_fields.hpp"

#include <algorithm>

#include "dev/apps/label_order.hpp"

namespace muster::dev {

namespace {

/// Marathon's PathId: parts of lower-case letters, digits, '-' and inner dots.
bool valid_id_part(std::string_view part) {
  const auto word = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  if (part.empty() || !word(part.front()) || !word(part.back())) return false;
  for (std::size_t i = 0; i < part.size(); ++i) {
    if (part[i] == '.' && !(part[i - 1] != '.' && word(part[i - 1]) && word(part[i + 1]))) {
      return false;
    }
    if (!word(part[i]) && part[i] != '-' && part[i] != '.') return false;
  }
  return true;
}

}  // namespace

std::optional<std::string> resolve_path(std::string_view written, const std::string& group) {
  std::string path = written.starts_with('/') ? "" : group;
  std::string_view rest{written};
  while (!rest.empty()) {
    const std::string_view part = rest.substr(0, rest.find('/'));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    if (part.empty() || part == ".") continue;
    if (part == "..") {
      path.resize(std::min(path.rfind('/'), path.size()));
      continue;
    }
    if (!valid_id_part(part)) return std::nullopt;
    (path += '/') += part;
  }
  return path;
}

std::string path_field(const JsonPlace& place, const std::string& group) {
  std::optional<std::string> path = resolve_path(place.text(), group);
  if (!path) place.expected(kWantedId);
  return *std::move(path);
}

std::vector<Label> labels_field(const JsonPlace& place) {
  std::vector<Label> out;
  for (const auto& member : place.object()) {
    const std::string key{member.key()};
    const std::optional<JsonPlace> value = place.find(key);
    if (!value) place.fail("\"" + key + "\" has no value; expected a string");
    out.push_back({.key = key, .value = value->text()});
  }
  return in_marathon_order(std::move(out));
}

std::vector<Label> environment_field(const JsonPlace& place) {
  std::vector<Label> out;
  for (const auto& member : place.object()) {
    const std::string name{member.key()};
    const std::optional<JsonPlace> value = place.find(name);
    if (!value) continue;
    if (name.empty() || name.find('=') != std::string::npos) {
      value->fail("the name of an environment variable must not be empty or contain '='");
    }
    if (value->value().is_object()) {
      value->notice("ignored: muster-dev does not support secrets; use a literal value");
      continue;
    }
    out.push_back({.key = name, .value = value->text()});
  }
  return out;
}

}  // namespace muster::dev
