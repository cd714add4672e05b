#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "cluster/core/records.hpp"

/// The numbers on the wire, for the two who write and read them.
namespace muster::cluster {

/// Per record. A number never changes its meaning and is never used again.
namespace task_field {
enum : std::uint64_t {
  name = 1,
  discovery_name,
  state,
  health,
  address,
  host_ports,
  port,
  edge_label,
  end
};
}
namespace port_field {
enum : std::uint64_t {
  name = 1,
  protocol,
  number,
  not_discovery,
  container_port,
  endpoint,
  vip,       // kFirstVips of them, and no more: versions that know no `more_vips` refuse the task
  more_vips  // the same, of those behind them
};
inline constexpr std::size_t kFirstVips = 64;
}  // namespace port_field
namespace vip_label_field {
enum : std::uint64_t {
  address = 1,
  name,
  port,
  protocol,
  spread,
  locality,
  affinity,
  no_ejection,
  slow_start
};
}
namespace agent_field {
enum : std::uint64_t { hostname = 1, address, port, zone, unseen };
}
namespace framework_field {
enum : std::uint64_t { name = 1, hostname, endpoint, address };
}
namespace master_field {
enum : std::uint64_t { hostname = 1, leading };
}
namespace vip_field {
enum : std::uint64_t {
  v4 = 1,
  v6,
  term,
  sequence,
  since_seconds,
  unused_since_seconds,
  former,
  former_until_seconds,
};
}
namespace complete_field {
enum : std::uint64_t { agents = 1, speakers };
}
namespace speaker_field {
enum : std::uint64_t { node = 1, resigned };
}
namespace watcher_field {
enum : std::uint64_t { node = 1, epoch };
}
namespace checked_field {
enum : std::uint64_t { health = 1, since_seconds, cause };
}
namespace connection_field {
enum : std::uint64_t { node = 1, epoch, connected, polling_reason };
}
namespace app_status_field {
enum : std::uint64_t { instances = 1, has_checks };
}
namespace app_field {
enum : std::uint64_t { service_ports = 1, label };
}
namespace subnet_field {
enum : std::uint64_t { node = 1, since_seconds, unused_since_seconds, mac };
}
namespace instance_field {
enum : std::uint64_t { single = 1, started_ms, replaced };
}
namespace drain_field {
enum : std::uint64_t { changed_ms = 1, drained };
}
namespace label_field {
enum : std::uint64_t { name = 1, value };
}

constexpr std::uint64_t bit(std::uint64_t number) {
  return std::uint64_t{1} << number;
}

inline bool valid_id(std::string_view id) {
  return !id.empty() && id.size() <= kMaxIdBytes && id.find('\0') == std::string_view::npos;
}

}  // namespace muster::cluster
