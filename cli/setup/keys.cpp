#include "cli/setup/keys.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <functional>
#include <iostream>
#include <optional>
#include <random>
#include <span>
#include <sstream>
#include <unistd.h>
#include <vector>

#include "base/file_text.hpp"
#include "base/hex.hpp"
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
constexpr std::size_t kIdDigits = 8;

struct Line {
  std::string text;
  std::string id;  // empty if the line is not a key
};

std::vector<Line> lines_of(const std::string& file) {
  std::vector<Line> lines;
  std::istringstream in{std::string{without_byte_order_mark(file)}};
  for (std::string one; std::getline(in, one);) {
    const auto key = gossip::parse_key(one);
    lines.push_back({one, key ? gossip::key_id(*key) : ""});
  }
  return lines;
}

/// `changed` is the result of an edit, if there was one.
int list_keys(const KeysOptions& options, std::optional<bool> changed = {}) {
  const auto answer = ask_control(options.socket, {"keys"});
  if (!answer) return complain(answer.error().line);
  auto known = api::from_json<api::Keys>(*answer);
  if (changed) {
    known.id = options.id;
    known.changed = *changed;
  }
  if (options.json) {
    print_json(api::to_json(known));
    return kGood;
  }
  if (changed) print("key " + options.id + (*changed ? ": done\n" : ": nothing to change\n"));
  Rows rows{{"KEY", "LOCAL", "INSTALLED ON", "PRIMARY ON"}};
  for (const api::GossipKey& key : known.keys) {
    rows.push_back({key.id,
                    !key.here   ? "absent"
                    : key.seals ? "primary"
                                : "installed",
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
  std::array<std::uint32_t, gossip::kKeyBytes / sizeof(std::uint32_t)> key{};
  std::ranges::generate(key, std::ref(entropy));
  print(to_hex(key) + '\n');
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

/// Returns which nodes have the key and encrypt with it.
api::GossipKey usage_of(const std::string& id, const api::Keys& known) {
  const auto found = std::ranges::find(known.keys, id, &api::GossipKey::id);
  return found == known.keys.end() ? api::GossipKey{} : *found;
}

/// What speaks against it; empty: nothing.
std::string danger(const KeysOptions& options, const api::Keys& known) {
  const api::GossipKey key = usage_of(options.id, known);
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
  if (const std::string away = left_alone(options, known);
      !away.empty() && !options.ignore_offline) {
    return std::string{"offline nodes "} +
           (options.action == "use" ? "do not have the key" : "still encrypt with the key") +
           " and could not rejoin the cluster: " + away +
           "; if they are retired, add --ignore-offline";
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

/// `key` is the key to add.
int change_keys(const KeysOptions& options, const std::string& key) {
  const auto response = ask_control(options.socket, {"keys"});
  if (!response) return complain(response.error().line);
  const auto known = api::from_json<api::Keys>(*response);
  const std::string wrong = wrong_file(options.file, known.file);
  if (!wrong.empty()) return complain(wrong);
  // A link stays one: what it leads to is replaced.
  std::error_code missing;
  const std::filesystem::path path = std::filesystem::canonical(options.file, missing);
  if (missing) return complain(options.file.string() + ": " + missing.message());
  const auto octets = read_file(path, kMaxKeyFile);
  if (!octets) return complain(path.string() + ": " + octets.error().message());
  const std::string before{reinterpret_cast<const char*>(octets->data()), octets->size()};
  const std::string failure = "cannot " + options.action + " key " + options.id + ": ";
  const std::string after = edit_key_file(before, options, key);
  if (after.empty()) {
    const char* const obstacle = options.action == "add"   ? "the limit of 8 keys is reached"
                                 : options.action == "use" ? "not installed"
                                                           : "it is the only key";
    return complain(failure + obstacle + "; see `muster keys list`", kUsage);
  }
  // An interrupted run may have written the file without reloading it.
  const api::GossipKey loaded = usage_of(options.id, known);
  const bool is_loaded =
      options.action == "use" ? loaded.seals : loaded.here == (options.action == "add");
  if (after == before && is_loaded) return list_keys(options, false);
  const std::string why = options.force || options.action == "add" ? "" : danger(options, known);
  if (!why.empty()) return complain(failure + why + " (--force overrides this check)", kTrouble);
  const auto written = replace_file(path, std::as_bytes(std::span{after}));
  if (!written) return complain(path.string() + ": " + written.error().message());
  const auto reloaded = ask_control(options.socket, {"reload-keys"});
  if (!reloaded) return complain(reloaded.error().line);
  return list_keys(options, true);
}

}  // namespace

std::string edit_key_file(const std::string& file, const KeysOptions& options,
                          const std::string& key) {
  std::vector<Line> lines = lines_of(file);
  const auto is_key = [](const Line& line) { return !line.id.empty(); };
  const auto count = static_cast<std::size_t>(std::ranges::count_if(lines, is_key));
  const auto primary = std::ranges::find_if(lines, is_key);
  const auto wanted = std::ranges::find(lines, options.id, &Line::id);
  if (wanted == lines.end()) {
    if (options.action == "drop") return file;
    if (options.action == "use" || count >= gossip::kMaxKeys) return {};
    lines.push_back({key, options.id});
  } else if (options.action == "drop") {
    if (count == 1) return {};
    lines.erase(wanted);
  } else {
    if (options.action == "add" || wanted == primary) return file;
    std::rotate(primary, wanted, wanted + 1);
  }
  return join(lines, "", [](const Line& line) { return line.text + '\n'; });
}

bool edits_keys(const std::string& action) {
  return action == "add" || action == "use" || action == "drop";
}

int keys(const KeysOptions& options) {
  if (options.action == "list") return list_keys(options);
  if (options.action == "new") return new_key();
  if (options.action == "public") return public_of();
  KeysOptions change = options;
  std::string key;
  if (options.action == "add" || options.id == "-") {
    std::getline(std::cin, key);
    const auto parsed = gossip::parse_key(key);
    if (!parsed) return complain("invalid key: expected 64 hexadecimal digits on stdin", kUsage);
    change.id = gossip::key_id(*parsed);
  }
  // Without this check, `drop` would report a malformed ID as a key that is already gone.
  if (change.id.size() != kIdDigits ||
      change.id.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return complain(
        options.action + ": missing key ID, or not 8 hexadecimal digits; see `muster keys list`",
        kUsage);
  }
  return change_keys(change, key);
}

}  // namespace muster::cli
