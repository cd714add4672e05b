#pragma once

// The requests and responses of the control socket.

#include "api/json.hpp"

namespace muster::api {

struct ControlRequest {
  // NOLINTNEXTLINE(readability-identifier-naming): the key, `do`, is a C++ keyword
  std::string do_;  // "keys", "reload", "reload-keys", "drain" or "undrain"
  Omittable<std::string> task = {};
  Omittable<std::string> framework = {};
};
BOOST_DESCRIBE_STRUCT(ControlRequest, (), (do_, task, framework))

/// The response to a request that fails or returns no data. All other responses also have `ok`.
struct ControlResult {
  bool ok = false;
  Omittable<std::string> error = {};
};
BOOST_DESCRIBE_STRUCT(ControlResult, (), (ok, error))

/// The response to `reload`. `ok` is true whenever the daemon has processed the request.
struct Reload {
  bool ok = true;
  std::string failure = {};  // empty if the file is valid
  std::string applied = {};  // the changed keys, separated by commas
  Strings warnings = {};
  Strings restart_pending = {};  // the changed keys that only a restart applies
  bool changed = false;          // settings or gossip keys were applied
};
BOOST_DESCRIBE_STRUCT(Reload, (), (ok, failure, applied, warnings, restart_pending, changed))

struct GossipKey {
  std::string id;
  bool here = false;       // installed on this node
  bool seals = false;      // this node's primary key
  std::uint64_t have = 0;  // the number of nodes on which it is installed
  std::uint64_t seal = 0;  // the number of nodes on which it is the primary key
};
BOOST_DESCRIBE_STRUCT(GossipKey, (), (id, here, seals, have, seal))

struct OfflineNodeKeys {
  std::string node;
  std::string status;
  Strings keys;  // the primary key is first
};
BOOST_DESCRIBE_STRUCT(OfflineNodeKeys, (), (node, status, keys))

struct PublisherKey {
  std::string key;
  Strings nodes;
};
BOOST_DESCRIBE_STRUCT(PublisherKey, (), (key, nodes))

/// The response to `keys`.
struct Keys {
  bool ok = false;
  std::string file;
  std::uint64_t alive = 0;
  std::vector<GossipKey> keys;
  std::vector<OfflineNodeKeys> absent;
  std::vector<PublisherKey> publishers;
  // `muster keys add`, `use` and `drop` add these.
  Omittable<std::string> id = {};
  Omittable<bool> changed = {};
};
BOOST_DESCRIBE_STRUCT(Keys, (), (ok, file, alive, keys, absent, publishers, id, changed))

struct UndrainedNode {
  std::string address;
  std::string reason;  // "daemon_down" or "other_state"
};
BOOST_DESCRIBE_STRUCT(UndrainedNode, (), (address, reason))

/// The response to `drain` and `undrain`.
struct Drain {
  bool ok = false;
  std::string task;
  bool drained = false;
  bool gossip = false;
  std::vector<UndrainedNode> ignored_by;
};
BOOST_DESCRIBE_STRUCT(Drain, (), (ok, task, drained, gossip, ignored_by))

}  // namespace muster::api
