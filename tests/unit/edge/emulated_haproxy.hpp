#pragma once

#include <map>
#include <sstream>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/proxy.hpp"

namespace muster::edge::testing {

/// Emulates HAProxy: reads files at startup, then runs commands. A command fails the test if the
/// real HAProxy would reject it, or if it would misroute connections.
class EmulatedHaproxy {
 public:
  /// Starts a new process with these files.
  void start(const std::map<std::string, std::string>& files) {
    state_ = {};
    for (const auto& [name, text] : files) {
      if (name.starts_with(kBackendsDirectory)) state_.backends.merge(read_backends(text));
      if (name.ends_with(".map")) state_.maps[name] = read_map_text(text);
    }
    mark_ = config_digest_of(files.at(std::string{kMainFile}));
  }

  /// Runs the commands. They are lost if HAProxy is not running.
  void execute(const std::vector<std::string>& commands) {
    if (mark_.empty()) return;
    for (const std::string& command : commands) {
      INFO("command: ", command);
      REQUIRE(run(command) == Effect::applied);
    }
  }

  /// Runs commands that may have been meant for an earlier process. Like the real HAProxy, it
  /// applies unsafe ones. Returns false if it has rejected any.
  bool try_execute(const std::vector<std::string>& commands) {
    bool accepted = true;
    for (const std::string& command : commands) accepted &= run(command) != Effect::rejected;
    return accepted;
  }

  /// Returns the state that the runtime API would report.
  HaproxyState found() const {
    HaproxyState out = state_;
    for (auto& [backend, slots] : out.backends) {
      for (Slot& slot : slots) slot.busy = !slot.enabled && slot.endpoint;
    }
    return out;
  }
  const std::string& mark() const { return mark_; }
  HaproxyState& state() { return state_; }

  /// Returns the endpoints of the backend's enabled servers.
  std::set<Endpoint> serving(const std::string& backend) const {
    std::set<Endpoint> out;
    for (const Slot& slot : state_.backends.at(backend)) {
      if (slot.enabled) out.insert(slot.endpoint.value());
    }
    return out;
  }

 private:
  enum class Effect { applied, unsafe, rejected };

  Effect run(const std::string& command) {
    std::istringstream words{command};
    std::string what;
    std::string of;
    std::string where;
    words >> what >> of >> where;
    if (of == "map") return change_map(what, where.substr(where.rfind('/') + 1), words);
    REQUIRE(what + ' ' + of == "set server");
    const std::size_t slash = where.find('/');
    const auto backend = state_.backends.find(where.substr(0, slash));
    const std::size_t index = std::stoul(where.substr(slash + 2)) - 1;
    if (backend == state_.backends.end() || index >= backend->second.size())
      return Effect::rejected;
    Slot& slot = backend->second[index];
    std::string field;
    std::string value;
    words >> field >> value;
    if (field == "state") {
      REQUIRE((value == "ready" || value == "maint"));
      slot.enabled = value == "ready";
      if (!slot.enabled) slot.busy = true;  // until a test clears it
      return slot.enabled && !slot.endpoint ? Effect::unsafe : Effect::applied;
    }
    REQUIRE(field == "addr");
    std::string port;
    words >> port >> port;
    slot.endpoint = Endpoint{*IpAddress::parse(value), *Port::parse(port)};
    return slot.enabled || slot.busy ? Effect::unsafe : Effect::applied;
  }

  Effect change_map(const std::string& what, const std::string& name, std::istringstream& words) {
    Map& map = state_.maps.at(name);
    std::string key;
    std::string value;
    words >> key >> value;
    // HAProxy accepts a duplicate key, but the first entry wins.
    if (what == "add" && map.contains(key)) return Effect::unsafe;
    if (what != "add" && !map.contains(key)) return Effect::rejected;
    if (what == "del") {
      map.erase(key);
    } else {
      map[key] = value;
    }
    return Effect::applied;
  }

  HaproxyState state_;
  std::string mark_;
};

}  // namespace muster::edge::testing
