#include "host/upstreams.hpp"

#include <algorithm>

#include "dns/io/server.hpp"
#include "host/resolved_config.hpp"
#include "host/resolver_text.hpp"
#include "host/system_resolver.hpp"

namespace muster::host {
namespace {

/// Collects distinct servers, except muster and systemd-resolved. If systemd-resolved received its
/// own query back from muster, it would merge the two queries, and both would time out.
class ServerList {
 public:
  ServerList(const HostFiles& files, const std::vector<Endpoint>& own) : files_{files}, own_{own} {}

  void add(const dns::Upstream& server) {
    const auto is_own = [&](const Endpoint& at) { return dns::reaches(server.endpoint, at); };
    if (std::ranges::any_of(own_, is_own)) return;
    auto& list = is_resolved_stub(server.endpoint.address.to_string()) ? stubs_ : servers_;
    if (std::ranges::find(list, server) == list.end()) list.push_back(server);
  }
  void add_file(const HostFiles::Path& path) {
    const std::string file = files_.full_path(files_.follow_links(path));
    for (const dns::Upstream& server : dns::name_servers(file, own_)) add(server);
  }

  bool empty() const { return servers_.empty(); }
  const std::vector<dns::Upstream>& servers() const { return servers_; }
  const std::vector<dns::Upstream>& stubs() const { return stubs_; }

 private:
  const HostFiles& files_;
  const std::vector<Endpoint>& own_;
  std::vector<dns::Upstream> servers_;
  std::vector<dns::Upstream> stubs_;
};

void add_resolvconf_servers(const HostFiles& files, ServerList& list) {
  for (const HostFiles::Path& record : resolvconf_records(files)) list.add_file(record);
  if (!list.empty()) list.add_file("etc/resolvconf/resolv.conf.d/base");
}

/// If resolv.conf is muster's copy of a manager's file, adds the servers of the original, which
/// can be newer.
void add_servers_of_original(const HostFiles& files, ServerList& list) {
  const std::string text = files.read(kResolvConf);
  if (text.find(kInstallMarker) != 1 || files.is_link(kResolvConf)) return;
  if (files.is_link(kResolvConfBackup)) {
    list.add_file(kResolvConfBackup);
    if (list.empty()) add_resolvconf_servers(files, list);
  } else if (files.exists(kNetworkManagerDropIn) && text.contains(kNetworkManagerSignature)) {
    list.add_file(kNetworkManagerResolvConf);
  }
}

}  // namespace

SystemUpstreams system_upstreams(const std::vector<Endpoint>& own,
                                 const std::filesystem::path& root) {
  const HostFiles files{root};
  ServerList list{files, own};
  add_servers_of_original(files, list);
  if (list.empty()) {
    for (const std::string& text : replaced_resolved_servers(files)) {
      if (const auto server = dns::Upstream::parse(text)) list.add(*server);
    }
    if (!list.empty()) list.add_file(kResolvedServerList);
  }
  if (list.empty()) list.add_file(kResolvConf);
  if (list.empty() && list.stubs().empty()) {
    // resolvconf omits all servers after a loopback address, which releases up to 0.3.0 added.
    add_resolvconf_servers(files, list);
    if (list.empty() && files.exists(kOpenresolvHead)) list.add_file(kOpenresolvBackup);
    // With muster's drop-in, NetworkManager does not update a resolvconf that is installed later.
    if (list.empty() && files.exists(kNetworkManagerDropIn)) {
      list.add_file(kNetworkManagerResolvConf);
    }
  }
  const bool sees_resolved = files.exists(kResolvedServerList);
  const std::string server_list = files.full_path(kResolvedServerList);
  const bool queries_muster =
      dns::name_servers(server_list, own) != dns::name_servers(server_list, {});
  const auto stubs = list.empty() && !queries_muster ? list.stubs() : std::vector<dns::Upstream>{};
  if (list.empty()) list.add_file(kResolvedServerList);
  if (!list.empty()) return {list.servers(), {}, stubs};
  // A container may see only the address of the node's systemd-resolved.
  if (!sees_resolved && !list.stubs().empty()) return {list.stubs(), {}};
  return {{},
          files.full_path(sees_resolved ? kResolvedServerList : kResolvConf) +
              " lists no name server other than muster, so queries for external names are "
              "refused; set dns.upstreams",
          stubs};
}

std::vector<dns::Upstream> fallback_servers(const std::vector<Endpoint>& own,
                                            const std::filesystem::path& root) {
  const HostFiles files{root};
  ServerList list{files, own};
  list.add_file(kResolvConf);
  if (!list.stubs().empty()) list.add_file(kResolvedServerList);
  return list.servers();
}

}  // namespace muster::host
