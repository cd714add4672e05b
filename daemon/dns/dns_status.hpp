#pragma once

#include <string>

#include "api/cluster.hpp"
#include "api/status.hpp"
#include "daemon/health/health.hpp"
#include "dns/io/server.hpp"

namespace muster::dns {
class RecordSearch;
struct Listing;
}  // namespace muster::dns

// The DNS module's documents and health rules.
namespace muster::daemon {

struct ResolverHealth {
  std::string error = {};    // why the host's resolver no longer uses muster
  std::string warning = {};  // why it sends some external names to other servers
};

struct DnsHealth {
  dns::Server::Status server = {};
  bool has_state = true;
  ResolverHealth resolver = {};
  std::string probe_error = {};  // the result of probe_upstreams()
  bool uses_system_upstreams = false;
};
void check_dns(const DnsHealth& dns, HealthReport& report);

/// `server` is null if DNS is disabled.
api::DnsStatus dns_status(const dns::Server* server, const std::string& resolver_error);
/// The body of /v1/records.
api::Records describe_records(const dns::Listing& found, std::uint32_t serial);

}  // namespace muster::daemon
