#include "config/section.hpp"

#include <algorithm>
#include <charconv>
#include <sstream>

#include "base/nearest.hpp"
#include "base/redact.hpp"
#include "base/text.hpp"

namespace muster::config {
namespace {

std::string in_quotes(std::string_view text) {
  return '"' + std::string{text} + '"';
}

// How a value looks to the person who wrote it.
std::string shown(const toml::node& node) {
  if (node.is_string()) return in_quotes(mask_url_credentials(**node.as_string()));
  std::ostringstream out;
  node.visit([&](const auto& typed) { out << typed; });
  return mask_url_credentials(out.str());
}

std::optional<Duration> parse_duration(std::string_view text) {
  std::int64_t count = 0;
  const char* const end = text.data() + text.size();
  const auto [next, error] = std::from_chars(text.data(), end, count);
  if (error != std::errc{} || count < 0 || count > 1'000'000'000) return std::nullopt;
  const std::string_view unit{next, static_cast<std::size_t>(end - next)};
  if (unit == "ms") return Duration{count};
  if (unit == "s") return std::chrono::seconds{count};
  if (unit == "m") return std::chrono::minutes{count};
  if (unit == "h") return std::chrono::hours{count};
  return std::nullopt;
}

std::string shown(Duration duration) {
  const auto count = duration.count();
  if (count % 3'600'000 == 0 && count > 0)
    return in_quotes(std::to_string(count / 3'600'000) + "h");
  if (count % 60'000 == 0 && count > 0) return in_quotes(std::to_string(count / 60'000) + "m");
  if (count % 1'000 == 0) return in_quotes(std::to_string(count / 1'000) + "s");
  return in_quotes(std::to_string(count) + "ms");
}

// The section that has such a key; empty: none, or several.
std::string section_of(std::string_view key) {
  std::string found;
  for (const OptionHelp& option : config_options()) {
    const std::size_t dot = option.path.rfind('.');
    if (option.path.substr(dot + 1) != key) continue;
    if (!found.empty()) return {};
    found = option.path.substr(0, dot);
  }
  return found;
}

}  // namespace

std::string Section::full(std::string_view key) const {
  return path_.empty() ? std::string{key} : path_ + '.' + std::string{key};
}

std::string Section::where(const std::string& path, const toml::node& node) const {
  // What was set from outside may be a whole table.
  for (std::string above = path; !above.empty();) {
    if (const auto origin = document_.origins.find(above); origin != document_.origins.end()) {
      return origin->second + ": ";
    }
    const std::size_t dot = above.rfind('.');
    above.resize(dot == std::string::npos ? 0 : dot);
  }
  const auto& file = node.source().path;
  return (file ? *file : document_.file) + ':' + std::to_string(node.source().begin.line) + ": ";
}

void Section::fail(const toml::node& node, std::string_view key, std::string_view expected) const {
  throw ConfigError{where(full(key), node) + full(key) + ": expected " + std::string{expected} +
                    ", got " + shown(node)};
}

void Section::refuse(const toml::node& node, std::string_view key, const std::string& why) const {
  throw ConfigError{where(full(key), node) + full(key) + ": " + why};
}

void Section::refuse(std::string_view key, const std::string& why) const {
  refuse(*table_->get(key), key, why);
}

void Section::refuse(const std::string& why) const {
  throw ConfigError{where(path_, *table_) + path_ + ": " + why};
}

void Section::fail(std::string_view key, std::string_view expected) const {
  fail(*table_->get(key), key, expected);
}

const toml::node* Section::find(std::string_view key, Help help, std::string fallback) {
  know(key);
  document_.options.push_back(
      {full(key), help.fallback.empty() ? std::move(fallback) : std::string{help.fallback},
       std::string{help.meaning}, help.live});
  return table_ == nullptr ? nullptr : table_->get(key);
}

Section Section::table(std::string_view key) {
  know(key);
  const toml::node* node = table_ == nullptr ? nullptr : table_->get(key);
  if (node != nullptr && !node->is_table()) fail(*node, key, "a table");
  return Section{document_, config_, node == nullptr ? nullptr : node->as_table(), full(key)};
}

void Section::map(std::string_view key, Help help,
                  const std::function<void(Section&, const std::string&)>& take) {
  const toml::node* node = find(key, help, "none");
  if (node == nullptr) return;
  if (!node->is_table()) fail(*node, key, "a table");
  const std::size_t options = document_.options.size();
  Section items{document_, config_, node->as_table(), full(key)};
  for (const auto& [name, value] : *node->as_table()) take(items, std::string{name.str()});
  document_.options.resize(options);  // the user's keys are no options of ours
}

void Section::tables(std::string_view key, Help help, const std::function<void(Section&)>& take) {
  const toml::node* node = find(key, help, "none");
  if (node == nullptr) return;
  const toml::array* list = node->as_array();
  if (list == nullptr)
    fail(*node, key, "[[" + std::string{key} + "]] instead of [" + std::string{key} + ']');
  const std::size_t options = document_.options.size();
  for (const toml::node& one : *list) {
    if (!one.is_table()) fail(one, key, "a table");
    Section item{document_, config_, one.as_table(), full(key)};
    take(item);
    item.finish();
  }
  document_.options.resize(options);
}

void Section::text(std::string_view key, std::string& out, Help help) {
  const toml::node* node = find(key, help, in_quotes(out));
  if (node == nullptr) return;
  if (!node->is_string()) fail(*node, key, "a string");
  out = **node->as_string();
}

void Section::path(std::string_view key, std::filesystem::path& out, Help help) {
  std::string value = out.string();
  text(key, value, help);
  out = value;
  const bool given = has(key) && !document_.origins.contains(full(key));
  if (!given || out.empty() || out.is_absolute()) return;
  out = std::filesystem::path{document_.file}.parent_path() / out;
}

std::filesystem::path Section::file(std::string_view key, File::Kind kind, Help help) {
  std::filesystem::path out;
  path(key, out, help);
  if (!out.empty()) config_.files.push_back({full(key), kind, out});
  return out;
}

void Section::add_peer(std::string_view key, Peer::Kind kind, std::string host, Port port) {
  config_.peers.push_back({full(key), kind, std::move(host), port});
}

void Section::add_listener(std::string_view key, Listener::Kind kind,
                           std::optional<IpAddress> address, Port first, Port last) {
  config_.listeners.push_back({full(key), kind, address, first, last});
}

void Section::add_listeners(std::string_view key, Listener::Kind kind,
                            const std::vector<Endpoint>& all) {
  for (const Endpoint& at : all) add_listener(key, kind, at.address, at.port, at.port);
}

void Section::warn(std::string_view key, const std::string& text) {
  config_.warnings.push_back(full(key) + ": " + text);
}

void Section::boolean(std::string_view key, bool& out, Help help) {
  const toml::node* node = find(key, help, out ? "true" : "false");
  if (node == nullptr) return;
  if (!node->is_boolean()) fail(*node, key, "true or false");
  out = **node->as_boolean();
}

std::optional<std::int64_t> Section::whole_number(std::string_view key, std::int64_t low,
                                                  std::int64_t high, std::string fallback,
                                                  Help help) {
  const toml::node* node = find(key, help, std::move(fallback));
  if (node == nullptr) return std::nullopt;
  // Templates, such as those of Ansible 2.14, turn computed numbers into strings.
  const auto value = node->is_string() ? parse_number<std::int64_t>(**node->as_string())
                                       : node->value_exact<std::int64_t>();
  if (!value || *value < low || *value > high) {
    fail(*node, key, "an integer from " + std::to_string(low) + " to " + std::to_string(high));
  }
  return value;
}

void Section::duration(std::string_view key, Duration low, Duration high, Duration& out,
                       Help help) {
  const toml::node* node = find(key, help, shown(out));
  if (node == nullptr) return;
  const auto value = node->is_string() ? parse_duration(**node->as_string()) : std::nullopt;
  if (!value || *value < low || *value > high) {
    fail(*node, key,
         "a duration like \"500ms\", \"5s\" or \"10m\", from " + shown(low) + " to " + shown(high));
  }
  out = *value;
}

void Section::each_text(std::string_view key, std::string_view expected, Help help,
                        const std::function<Verdict(const std::string&)>& take) {
  const toml::node* node = find(key, help, "none");
  if (node == nullptr) return;
  const auto one = [&](const toml::node& item) {
    const Verdict verdict = item.is_string() ? take(**item.as_string()) : Verdict{false};
    if (!verdict.why.empty()) refuse(item, key, verdict.why);
    if (!verdict.good) fail(item, key, expected);
  };
  if (!node->is_array()) return one(*node);
  for (const toml::node& item : *node->as_array()) one(item);
}

void Section::one_text(std::string_view key, std::string_view expected, Help help,
                       const std::function<Verdict(const std::string&)>& take) {
  const toml::node* node = table_ == nullptr ? nullptr : table_->get(key);
  if (node != nullptr && node->is_array() && node->as_array()->size() != 1) {
    fail(*node, key, std::string{expected} + " (exactly one value)");
  }
  each_text(key, expected, help, take);
}

void Section::choice(std::string_view key, const std::vector<std::string_view>& words,
                     std::string& out, Help help) {
  const toml::node* node = find(key, help, in_quotes(out));
  if (node == nullptr) return;
  if (node->is_string() && std::ranges::find(words, **node->as_string()) != words.end()) {
    out = **node->as_string();
    return;
  }
  std::string expected;
  for (std::size_t i = 0; i < words.size(); ++i) {
    expected += (i == 0 ? "" : i + 1 == words.size() ? " or " : ", ") + in_quotes(words[i]);
  }
  fail(*node, key, expected);
}

void Section::finish() const {
  if (table_ == nullptr) return;
  for (const auto& [key, value] : *table_) {
    if (std::ranges::find(known_, key.str()) != known_.end()) continue;
    const std::string start = where(full(key.str()), value) + full(key.str()) + ": unknown key; ";
    if (const std::string home = section_of(key.str()); !home.empty()) {
      throw ConfigError{start + "it belongs in [" + home + ']'};
    }
    const auto meant = nearest(key.str(), known_);
    throw ConfigError{
        start + (meant ? "did you mean \"" + *meant + "\"? " : "") +
        (path_.empty() ? std::string{"valid sections: "} : "valid keys in [" + path_ + "]: ") +
        join(known_)};
  }
}

}  // namespace muster::config
