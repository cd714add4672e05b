#include <algorithm>
#include <utility>

#include "base/endpoint.hpp"
#include "cli/migrate/import_draft.hpp"
#include "dns/core/cluster_name.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::cli {
namespace {

/// Where a master or a ZooKeeper server is.
struct Server {
  std::string host;  // without brackets
  std::string url;
};

bool is_this_machine(const std::string& host) {
  const auto address = IpAddress::parse(host);
  return address ? address->is_loopback() : lower_case(host) == "localhost";
}

/// ZooKeeper's URL, however it was written: the scheme in any case, blanks behind commas, and a
/// slash at the end, as Mesos-DNS's manual has it.
std::string tidy_zookeeper(std::string_view text) {
  constexpr std::string_view kScheme = "zk://";
  std::string zk = without_blanks(text);
  if (lower_case(zk).starts_with(kScheme)) zk.replace(0, kScheme.size(), kScheme);
  const std::size_t secret = zk.rfind('@');
  const std::size_t from =
      secret == std::string::npos ? std::min(kScheme.size(), zk.size()) : secret + 1;
  std::string hosts = zk.substr(from);
  std::erase(hosts, ' ');
  const std::size_t path = hosts.find('/');
  while (path < hosts.size() && hosts.size() > path + 1 && hosts.ends_with('/')) hosts.pop_back();
  return zk.substr(0, from) + hosts;
}

class MastersImporter {
 public:
  MastersImporter(JsonSettings& in, const ImportHints& hints, MastersContext context,
                  ImportDraft& out)
      : in_{in}, hints_{hints}, context_{std::move(context)}, out_{out} {}

  // Mesos-DNS goes by ZooKeeper where there is one.
  void run() {
    const std::string zk = tidy_zookeeper(in_.text("Zk"));
    std::vector<Server> masters;
    for (const std::string& text : in_.texts("Masters")) {
      // Of a template that had nothing to fill in.
      if (!without_blanks(text).empty()) masters.push_back(master(text));
    }
    if (zk.empty() && masters.empty()) in_.fail("Masters", "masters or zk, but neither is set");
    if (zk.empty()) return set_masters("Masters", masters);
    const auto servers = zookeeper_servers(zk);
    if (!std::ranges::any_of(servers, [&](const Server& at) { return is_own(at.host); })) {
      if (!masters.empty())
        out_.note("Masters", "not needed: muster discovers the masters through ZooKeeper");
      set_zookeeper(zk);
      warn_of_loopback("zk", servers);
      return;
    }
    std::erase_if(masters, [&](const Server& at) { return is_own(at.host); });
    if (masters.empty()) {
      for (const std::string& beside : hints_.masters) masters.push_back(master(beside));
    }
    if (masters.empty()) {
      set_zookeeper(zk);
    } else {
      out_.note("zk",
                "ignored: its host names resolve only through muster, so muster contacts the "
                "masters directly");
      set_masters("Masters", masters);
    }
  }

 private:
  void set_masters(const char* key, const std::vector<Server>& masters) {
    std::vector<std::string> urls;
    for (const Server& one : masters) {
      if (std::ranges::find(urls, one.url) == urls.end()) urls.push_back(one.url);
    }
    out_.set("masters", list_of(urls));
    warn_of_loopback(key, masters);
  }

  bool is_own(const std::string& host) const { return dns::is_cluster_name(host, context_.domain); }

  void warn_of_loopback(const char* key, const std::vector<Server>& servers) {
    const auto here =
        std::ranges::find_if(servers, [](const Server& at) { return is_this_machine(at.host); });
    if (here == servers.end()) return;
    out_.note(key, here->host +
                       " is a loopback address, and muster runs on every node; use an address that "
                       "all nodes can reach");
  }

  // host:port is all that Mesos-DNS takes; people write URLs, too.
  Server master(const std::string& text) const {
    bool https = context_.https;
    std::string at = without_blanks(text);
    for (const std::string_view scheme : {"http://", "https://"}) {
      if (!lower_case(at).starts_with(scheme)) continue;
      at.erase(0, scheme.size());
      https = https || scheme == "https://";
    }
    while (at.ends_with('/')) at.pop_back();
    const std::size_t colon = std::min(at.rfind(':'), at.size());
    std::string host = at.substr(0, colon);
    const bool bracketed = host.starts_with('[') && host.ends_with(']');
    if (bracketed) host = host.substr(1, host.size() - 2);
    const bool good = colon < at.size() && Port::parse(at.substr(colon + 1)) && !host.empty() &&
                      host.find_first_of(" /@[]?#") == std::string::npos &&
                      bracketed == (host.find(':') != std::string::npos);
    if (!good) {
      in_.fail("Masters", "host:port, got " + in_toml(mesos::without_credentials(text)));
    }
    return {host, (https ? "https://" : "http://") + at};
  }

  std::vector<Server> zookeeper_servers(const std::string& zk) const {
    const auto url = mesos::ZkUrl::parse(zk);
    if (!url) in_.refuse("Zk", url.error());
    std::vector<Server> out;
    for (const auto& server : url->servers) out.push_back({server.host, {}});
    return out;
  }

  void set_zookeeper(const std::string& zk) {
    const std::size_t at = zk.rfind('@');
    const bool has_secret = at != std::string::npos;
    out_.set("masters", in_toml(has_secret ? "zk://" + zk.substr(at + 1) : zk));
    if (context_.https) out_.set("https", "true");
    if (!has_secret) return;
    constexpr const char* kFile = "/etc/muster/zk-auth";
    out_.set("zk_auth_file", in_toml(kFile));
    out_.note("zk", std::string{"the credentials are not copied; write user:password to "} + kFile);
  }

  JsonSettings& in_;
  const ImportHints& hints_;
  MastersContext context_;
  ImportDraft& out_;
};

}  // namespace

void import_masters(JsonSettings& in, const ImportHints& hints, const MastersContext& context,
                    ImportDraft& out) {
  MastersImporter{in, hints, context, out}.run();
}

}  // namespace muster::cli
