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
    for (const std::string& command : commands) run(command);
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
  void run(const std::string& command) {
    std::istringstream words{command};
    std::string what;
    std::string of;
    std::string where;
    words >> what >> of >> where;
    INFO("command: ", command);
    if (of == "map") {
      change_map(what, where.substr(where.rfind('/') + 1), words);
      return;
    }
    REQUIRE(what + ' ' + of == "set server");
    const std::size_t slash = where.find('/');
    Slots& slots = state_.backends.at(where.substr(0, slash));
    Slot& slot = slots.at(std::stoul(where.substr(slash + 2)) - 1);
    std::string field;
    std::string value;
    words >> field >> value;
    if (field == "state") {
      REQUIRE((value == "ready" || value == "maint"));
      slot.enabled = value == "ready";
      REQUIRE((!slot.enabled || slot.endpoint));
      if (!slot.enabled) slot.busy = true;  // until a test clears it
      return;
    }
    REQUIRE(field == "addr");
    REQUIRE(!slot.enabled);
    REQUIRE(!slot.busy);
    std::string port;
    words >> port >> port;
    slot.endpoint = Endpoint{*IpAddress::parse(value), *Port::parse(port)};
  }

  void change_map(const std::string& what, const std::string& name, std::istringstream& words) {
    Map& map = state_.maps.at(name);
    std::string key;
    std::string value;
    words >> key >> value;
    REQUIRE(map.contains(key) == (what != "add"));
    if (what == "del") {
      map.erase(key);
    } else {
      map[key] = value;
    }
  }

  HaproxyState state_;
  std::string mark_;
};

}  // namespace muster::edge::testing
