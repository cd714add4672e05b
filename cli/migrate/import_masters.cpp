#include <algorithm>
#include <utility>

#include "base/endpoint.hpp"
#include "base/redact.hpp"
#include "base/text.hpp"
#include "cli/migrate/import_draft.hpp"
#include "dns/core/cluster_name.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::cli {
namespace {

/// A Mesos master or a ZooKeeper server.
struct Server {
  std::string host;  // without brackets
  std::string url;
};

bool is_loopback_host(const std::string& host) {
  const auto address = IpAddress::parse(host);
  return address ? address->is_loopback() : ascii_lower(host) == "localhost";
}

/// Normalizes a ZooKeeper URL. Accepts the scheme in any case, spaces after commas, and a trailing
/// slash, which appears in the Mesos-DNS manual.
std::string normalize_zookeeper_url(std::string_view text) {
  constexpr std::string_view kScheme = "zk://";
  std::string zk{trim(text)};
  if (ascii_lower(zk).starts_with(kScheme)) zk.replace(0, kScheme.size(), kScheme);
  const std::size_t credentials_end = zk.rfind('@');
  const std::size_t from = credentials_end == std::string::npos
                               ? std::min(kScheme.size(), zk.size())
                               : credentials_end + 1;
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

  // Mesos-DNS prefers ZooKeeper if both settings are present.
  void run() {
    const std::string zk = normalize_zookeeper_url(in_.text("Zk"));
    std::vector<Server> masters;
    for (const std::string& text : in_.texts("Masters")) {
      // A template can leave empty entries.
      if (!trim(text).empty()) masters.push_back(parse_master(text));
    }
    if (zk.empty() && masters.empty()) in_.fail("Masters", "masters or zk, but neither is set");
    if (zk.empty()) return set_masters("Masters", masters);
    const auto servers = zookeeper_servers(zk);
    if (!std::ranges::any_of(
            servers, [&](const Server& server) { return is_served_by_muster(server.host); })) {
      if (!masters.empty())
        out_.note("Masters", "not needed: muster discovers the masters through ZooKeeper");
      set_zookeeper(zk);
      warn_about_loopback("zk", servers);
      return;
    }
    std::erase_if(masters, [&](const Server& server) { return is_served_by_muster(server.host); });
    if (masters.empty()) {
      for (const std::string& listed : hints_.masters) masters.push_back(parse_master(listed));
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

  bool lists_only_http_urls() const { return lists_only_http_urls_; }

 private:
  void set_masters(const char* key, const std::vector<Server>& masters) {
    std::vector<std::string> urls;
    for (const Server& master : masters) {
      if (std::ranges::find(urls, master.url) == urls.end()) urls.push_back(master.url);
    }
    out_.set("masters", toml_array(urls));
    lists_only_http_urls_ =
        std::ranges::all_of(urls, [](const std::string& url) { return url.starts_with("http:"); });
    warn_about_loopback(key, masters);
  }

  bool is_served_by_muster(const std::string& host) const {
    return dns::is_cluster_name(host, context_.domain);
  }

  void warn_about_loopback(const char* key, const std::vector<Server>& servers) {
    const auto loopback = std::ranges::find_if(
        servers, [](const Server& server) { return is_loopback_host(server.host); });
    if (loopback == servers.end()) return;
    out_.note(key, loopback->host +
                       " is a loopback address, and muster runs on every node; use an address that "
                       "all nodes can reach");
  }

  // Mesos-DNS accepts only host:port, but URLs are a common mistake and are accepted here.
  Server parse_master(const std::string& text) const {
    bool https = context_.https;
    std::string authority{trim(text)};
    for (const std::string_view scheme : {"http://", "https://"}) {
      if (!ascii_lower(authority).starts_with(scheme)) continue;
      authority.erase(0, scheme.size());
      https = https || scheme == "https://";
    }
    while (authority.ends_with('/')) authority.pop_back();
    const std::size_t colon = std::min(authority.rfind(':'), authority.size());
    std::string host = authority.substr(0, colon);
    const bool bracketed = host.starts_with('[') && host.ends_with(']');
    if (bracketed) host = host.substr(1, host.size() - 2);
    const bool valid = colon < authority.size() && Port::parse(authority.substr(colon + 1)) &&
                       !host.empty() && host.find_first_of(" /@[]?#") == std::string::npos &&
                       bracketed == (host.contains(':'));
    if (!valid) {
      in_.fail("Masters", "host:port, got " + toml_string(mask_url_credentials(text)));
    }
    return {host, (https ? "https://" : "http://") + authority};
  }

  std::vector<Server> zookeeper_servers(const std::string& zk) const {
    const auto url = mesos::ZkUrl::parse(zk);
    if (!url) in_.fail_with("Zk", url.error());
    std::vector<Server> out;
    for (const auto& server : url->servers) out.push_back({server.host, {}});
    return out;
  }

  void set_zookeeper(const std::string& zk) {
    const std::size_t credentials_end = zk.rfind('@');
    const bool has_secret = credentials_end != std::string::npos;
    out_.set("masters", toml_string(has_secret ? "zk://" + zk.substr(credentials_end + 1) : zk));
    out_.set("https", context_.https ? "true" : "false");
    if (!has_secret) return;
    constexpr const char* kFile = "/etc/muster/zk-auth";
    out_.set("zk_auth_file", toml_string(kFile));
    out_.note("zk", std::string{"the credentials are not copied; write user:password to "} + kFile);
  }

  JsonSettings& in_;
  const ImportHints& hints_;
  MastersContext context_;
  ImportDraft& out_;
  bool lists_only_http_urls_ = false;
};

}  // namespace

bool import_masters(JsonSettings& in, const ImportHints& hints, const MastersContext& context,
                    ImportDraft& out) {
  MastersImporter importer{in, hints, context, out};
  importer.run();
  return importer.lists_only_http_urls();
}

}  // namespace muster::cli
