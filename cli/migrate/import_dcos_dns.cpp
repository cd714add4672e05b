#include <algorithm>
#include <array>
#include <map>

#include <boost/json.hpp>

#include "base/endpoint.hpp"
#include "base/parse_endpoint.hpp"
#include "base/text.hpp"
#include "cli/migrate/import_draft.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::int64_t kDefaultDnsPort = 53;
constexpr std::array<const char*, 5> kDcosKeys{"upstream_resolvers", "forward_zones",
                                               "bind_interface", "bind_ips", "udp_port"};

class DcosDnsImporter {
 public:
  DcosDnsImporter(JsonSettings& in, const ImportHints& hints) : in_{in}, hints_{hints} {}

  ImportedConfig run() {
    out_.line("# Generated from the DC/OS DNS configuration.");
    out_.line("[mesos]");
    write_masters();
    out_.line("\n[lb]");
    out_.line("# dcos-net balances by open connections, which protects clients from a slow task.");
    out_.line("# However, a task that returns errors quickly then gets up to twice its share.");
    out_.set("algorithm", toml_string("least_connections"));
    out_.line("\n[dns]");
    write_listen();
    out_.line("# Prefer the Mesos agent's address to the container's, as Mesos-DNS does on DC/OS.");
    out_.set("ip_sources", toml_array({"host", "netinfo"}));
    if (in_.has("upstream_resolvers")) {
      out_.set("upstreams",
               toml_array(servers("upstream_resolvers", *in_.find("upstream_resolvers"))));
    } else {
      out_.set("upstreams", toml_array({"8.8.8.8", "4.2.2.1"}));  // dcos_dns_router.erl
    }
    out_.line("# dcos-net treats its upstreams as equivalent, and uses the first response.");
    out_.set("forward", toml_string("hedged"));
    out_.line("# Forward external queries for clients in the overlay and private networks.");
    out_.set("recursion_from", toml_array({"9.0.0.0/8", "198.51.100.0/24", "10.0.0.0/8",
                                           "172.16.0.0/12", "192.168.0.0/16"}));
    write_zones();
    for (const std::string& key : in_.unread_keys())
      out_.note(key, "ignored: muster has no equivalent");
    return out_.finish();
  }

 private:
  void write_masters() {
    std::vector<std::string> urls;
    urls.reserve(hints_.masters.size());
    for (const std::string& master : hints_.masters) urls.push_back("http://" + master);
    if (!urls.empty()) return out_.set("masters", toml_array(urls));
    out_.line("# masters = [\"http://10.0.0.1:5050\"]   # the IP addresses of your Mesos masters");
    out_.note("masters", "missing from the DC/OS file; set mesos.masters to their addresses");
  }

  void write_listen() {
    const std::int64_t port = in_.integer("udp_port", 1, 65535, kDefaultDnsPort);
    if (in_.integer("tcp_port", 1, 65535, port) != port) {
      out_.note("tcp_port", "ignored: muster uses the same port for UDP and TCP");
    }
    std::vector<std::string> addresses = in_.texts("bind_ips");
    const std::string interface { trim(in_.text("bind_interface")) };
    if (addresses.empty() && interface == "spartan") {
      addresses = {"127.0.0.1", "198.51.100.1", "198.51.100.2", "198.51.100.3"};
    } else if (addresses.empty() && !interface.empty()) {
      addresses = {"127.0.0.1"};
      out_.note("bind_interface",
                "muster binds to addresses, not interfaces; add the addresses of " + interface +
                    " to dns.listen");
    } else if (addresses.empty()) {
      addresses = {"0.0.0.0"};
    }
    const std::vector<std::string> excluded = in_.texts("bind_ip_blacklist");
    const bool binds_all = addresses.front() == "0.0.0.0";
    if (binds_all && !excluded.empty()) {
      out_.note("bind_ip_blacklist",
                "muster cannot exclude addresses; list the addresses to use in dns.listen");
    }
    std::vector<std::string> endpoints;
    for (const std::string& text : addresses) {
      const auto address = IpAddress::parse(text);
      if (!address) in_.fail("bind_ips", "addresses, got " + toml_string(text));
      if (std::ranges::find(excluded, text) != excluded.end()) continue;
      const Endpoint endpoint{*address, *Port::from(static_cast<std::uint64_t>(port))};
      endpoints.push_back(port == kDefaultDnsPort ? text : to_string(endpoint));
    }
    out_.set("listen", toml_array(endpoints));
  }

  // "1.1.1.1", "1.1.1.1:53" or, up to DC/OS 1.10, ["1.1.1.1", 53].
  std::string server(const char* key, const json::value& value) const {
    std::string text;
    if (value.is_string()) text = trim(value.get_string());
    if (const json::array* pair = value.if_array(); pair != nullptr && pair->size() == 2) {
      const json::value& port = pair->back();
      if (pair->front().is_string() && port.is_int64()) {
        text = std::string{pair->front().get_string()} + ':' + std::to_string(port.get_int64());
      }
    }
    if (!parse_endpoint(text, kDefaultDnsPort)) {
      in_.fail(key, "addresses like \"8.8.8.8\" or \"8.8.8.8:53\", got " + json::serialize(value));
    }
    return text;
  }

  std::vector<std::string> servers(const char* key, const json::value& list) const {
    if (!list.is_array()) in_.fail(key, "a list of addresses");
    std::vector<std::string> out;
    for (const json::value& item : list.get_array()) out.push_back(server(key, item));
    return out;
  }

  // {"zone": [...]} or, up to DC/OS 1.10, [["zone", [...]]].
  void write_zones() {
    constexpr const char* kKey = "forward_zones";
    const json::value* const value = in_.find(kKey);
    if (value == nullptr) return;
    std::map<std::string, std::vector<std::string>> found;
    if (const json::object* object = value->if_object()) {
      for (const auto& [zone, list] : *object) found[ascii_lower(zone)] = servers(kKey, list);
    } else if (const json::array* pairs = value->if_array()) {
      for (const json::value& item : *pairs) {
        const json::array* pair = item.if_array();
        if (pair == nullptr || pair->size() != 2 || !pair->front().is_string()) {
          in_.fail(
              kKey,
              R"(a list of [zone, servers] pairs, like [["corp.example", [["10.9.9.9", 53]]]])");
        }
        found[ascii_lower(pair->front().get_string())] = servers(kKey, pair->back());
      }
    } else {
      in_.fail(kKey, "an object of lists");
    }
    if (!found.empty()) out_.line("\n[dns.zones]");
    for (const auto& [zone, list] : found) out_.set(toml_string(zone), toml_array(list));
  }

  JsonSettings& in_;
  const ImportHints& hints_;
  ImportDraft out_;
};

}  // namespace

bool is_dcos_dns(const JsonSettings& in) {
  return !in.has("masters") && !in.has("zk") &&
         std::ranges::any_of(kDcosKeys, [&](const char* key) { return in.has(key); });
}

ImportedConfig import_dcos_dns(JsonSettings& in, const ImportHints& hints) {
  return DcosDnsImporter{in, hints}.run();
}

}  // namespace muster::cli
