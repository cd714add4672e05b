#include "cli/setup/keys.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <iostream>
#include <optional>
#include <random>
#include <span>
#include <sstream>
#include <unistd.h>
#include <vector>

#include "base/io/state_file.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/control_client.hpp"
#include "cli/table.hpp"
#include "gossip/io/seal.hpp"
#include "gossip/io/sign.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxKeyFile = std::size_t{64} * 1024;
constexpr std::size_t kMaxNamed = 5;

struct Line {
  std::string text;
  std::optional<gossip::Key> key;
};

std::vector<Line> lines_of(const std::string& file) {
  std::vector<Line> lines;
  std::istringstream in{file};
  for (std::string one; std::getline(in, one);) {
    const auto key = gossip::parse_key(one);
    lines.push_back({one, key ? std::optional{*key} : std::nullopt});
  }
  return lines;
}

std::string key_file_text(const std::vector<Line>& lines) {
  std::string text;
  for (const Line& line : lines) text += line.text + '\n';
  return text;
}

std::vector<Line>::iterator find_key(std::vector<Line>& lines, const std::string& id) {
  return std::find_if(lines.begin(), lines.end(), [&](const Line& line) {
    return line.key && gossip::key_id(*line.key) == id;
  });
}

int list_keys(const KeysOptions& options) {
  const auto answer = ask_control(options.socket, {"keys"});
  if (!answer) return complain(answer.error().line);
  if (options.json) {
    print_json(*answer);
    return kGood;
  }
  const auto known = api::from_json<api::Keys>(*answer);
  Rows rows{{"KEY", "LOCAL", "INSTALLED ON", "PRIMARY ON"}};
  for (const api::GossipKey& key : known.keys) {
    rows.push_back({key.id,
                    !key.here   ? "no"
                    : key.seals ? "seals"
                                : "opens",
                    std::to_string(key.have) + " of " + std::to_string(known.alive),
                    std::to_string(key.seal)});
  }
  print(table(rows));
  Rows away{{"OFFLINE NODE", "KEYS"}};
  for (const api::OfflineNodeKeys& node : known.absent) {
    away.push_back({node.node + ", " + node.status, join(node.keys)});
  }
  if (away.size() > 1) print('\n' + table(away));
  Rows seats{{"PUBLISHER KEY", "SIGNING NODES"}};
  for (const api::PublisherKey& publisher : known.publishers) {
    seats.push_back({publisher.key, join(publisher.nodes)});
  }
  if (seats.size() > 1) print('\n' + table(seats));
  return kGood;
}

int public_of() {
  for (std::string line; std::getline(std::cin, line);) {
    if (line.empty() || line.front() == '#') continue;
    const auto secret = gossip::parse_key(line);
    if (!secret) break;
    print(gossip::to_string(gossip::public_key(*secret)) + '\n');
    return kGood;
  }
  return complain(
      "invalid key: expected 64 hexadecimal digits on stdin, as printed by `muster keys new`",
      kUsage);
}

int new_key() {
  std::random_device entropy;  // the kernel's, on this system
  std::string text;
  for (std::size_t i = 0; i < 2 * gossip::kKeyBytes; ++i) {
    text += "0123456789abcdef"[entropy() & 15U];
  }
  print(text + '\n');
  return kGood;
}

/// Nodes that are away, and that would hear nobody who did this when they come back; empty: none.
std::string left_alone(const KeysOptions& options, const api::Keys& known) {
  std::string names;
  std::size_t count = 0;
  for (const api::OfflineNodeKeys& node : known.absent) {
    const bool has = std::ranges::count(node.keys, options.id) > 0;
    const bool seals = has && node.keys.front() == options.id;
    if (options.action == "use" ? has : !seals) continue;
    if (++count <= kMaxNamed) names += (names.empty() ? "" : ", ") + node.node;
  }
  if (count > kMaxNamed) names += " and others";
  return names;
}

/// What speaks against it; empty: nothing.
std::string danger(const KeysOptions& options, const api::Keys& known) {
  api::GossipKey key;  // as no node has it, where nobody knows it
  for (const api::GossipKey& one : known.keys) {
    if (one.id == options.id) key = one;
  }
  // This node reads the file again, and has it then.
  const std::size_t have = key.have + (key.here ? 0 : 1);
  if (options.action == "use" && have < known.alive) {
    return "the key is missing on " + plural(known.alive - have, "node") +
           ", which could not decrypt this node's gossip; run `muster keys add` there first";
  }
  if (options.action == "drop" && key.seal > 0) {
    return "the key is still the primary key on " + plural(key.seal, "node") +
           " (possibly including this one); run `muster keys use` there with another key first";
  }
  if (const std::string away = left_alone(options, known); !away.empty()) {
    return std::string{"offline nodes "} +
           (options.action == "use" ? "do not have the key" : "still encrypt with the key") +
           " and could not rejoin the cluster: " + away;
  }
  return {};
}

/// Why `file` is not the one to change; empty: it is.
std::string wrong_file(const std::filesystem::path& file, const std::string& daemons) {
  if (daemons.empty()) return "cannot change keys: the daemon runs without gossip.key_file";
  if (file == daemons) return {};
  const std::string ours = file.empty() ? "not set" : file.string();
  return "cannot change keys: gossip.key_file is " + daemons + " in the running daemon but " +
         ours +
         " in the configuration file; pass the daemon's file with --config, or restart the daemon";
}

int change_keys(const KeysOptions& options) {
  const auto response = ask_control(options.socket, {"keys"});
  if (!response) return complain(response.error().line);
  const auto known = api::from_json<api::Keys>(*response);
  const std::string wrong = wrong_file(options.file, known.file);
  if (!wrong.empty()) return complain(wrong);
  std::string key;
  if (options.action == "add") std::getline(std::cin, key);
  // A link stays one: what it leads to is replaced.
  std::error_code missing;
  const std::filesystem::path path = std::filesystem::canonical(options.file, missing);
  if (missing) return complain(options.file.string() + ": " + missing.message());
  const auto octets = read_file(path, kMaxKeyFile);
  if (!octets) return complain(path.string() + ": " + octets.error().message());
  const std::string before{reinterpret_cast<const char*>(octets->data()), octets->size()};
  std::string after;
  if (options.action == "add") {
    if (!gossip::parse_key(key))
      return complain("invalid key: expected 64 hexadecimal digits on stdin", kUsage);
    after = with_key(before, key);
    if (after.empty())
      return complain(
          "cannot add the key: it is already installed, or the limit of 8 keys is reached", kUsage);
  } else {
    after = options.action == "use" ? with_key_first(before, options.id)
                                    : without_key(before, options.id);
    if (after.empty())
      return complain(
          "cannot " + options.action + " key " + options.id +
              (options.action == "use" ? ": not installed" : ": not installed, or the only key") +
              "; see `muster keys list`",
          kUsage);
    const std::string why = options.force ? std::string{} : danger(options, known);
    if (!why.empty())
      return complain("cannot " + options.action + " key " + options.id + ": " + why +
                          " (--force overrides this check)",
                      kTrouble);
  }
  const auto written = replace_file(path, std::as_bytes(std::span{after}));
  if (!written) return complain(path.string() + ": " + written.error().message());
  const auto reloaded = ask_control(options.socket, {"reload-keys"});
  if (!reloaded) return complain(reloaded.error().line);
  return list_keys(options);
}

}  // namespace

std::string with_key(const std::string& file, const std::string& key) {
  auto lines = lines_of(file);
  const auto parsed = gossip::parse_key(key);
  const auto count = std::count_if(lines.begin(), lines.end(),
                                   [](const Line& line) { return line.key.has_value(); });
  if (!parsed || find_key(lines, gossip::key_id(*parsed)) != lines.end() ||
      static_cast<std::size_t>(count) >= gossip::kMaxKeys) {
    return {};
  }
  lines.push_back({key, *parsed});
  return key_file_text(lines);
}

std::string with_key_first(const std::string& file, const std::string& id) {
  auto lines = lines_of(file);
  const auto wanted = find_key(lines, id);
  if (wanted == lines.end()) return {};
  const auto first = std::find_if(lines.begin(), lines.end(),
                                  [](const Line& line) { return line.key.has_value(); });
  std::rotate(first, wanted, wanted + 1);
  return key_file_text(lines);
}

std::string without_key(const std::string& file, const std::string& id) {
  auto lines = lines_of(file);
  const auto wanted = find_key(lines, id);
  if (wanted == lines.end()) return {};
  lines.erase(wanted);
  const bool left = std::any_of(lines.begin(), lines.end(),
                                [](const Line& line) { return line.key.has_value(); });
  return left ? key_file_text(lines) : std::string{};
}

bool edits_keys(const std::string& action) {
  return action == "add" || action == "use" || action == "drop";
}

int keys(const KeysOptions& options) {
  if (options.action == "list") return list_keys(options);
  if (options.action == "new") return new_key();
  if (options.action == "public") return public_of();
  const bool named = options.action == "use" || options.action == "drop";
  if (named && options.id.empty())
    return complain(options.action + ": missing key ID; see `muster keys list`", kUsage);
  return change_keys(options);
}

}  // namespace muster::cli
