// Reads the small sections that belong to no feature.

#include "base/parse_endpoint.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"

namespace muster::config {

void read_node(Section node, Config::Node& out) {
  node.each_text("address", "one IPv4 and/or one IPv6 address of this node",
                 {"[Node address](configuration.md#node-address), or one per IP family. Also the "
                  "source of local VIP connections",
                  "detected"},
                 [&](const std::string& text) {
                   const auto address = IpAddress::parse(text);
                   if (!address || !address->is_unicast()) return false;
                   auto& slot = address->is_v4() ? out.v4 : out.v6;
                   if (slot) return false;
                   slot = address;
                   return true;
                 });
  node.one_text("agent", "an address and port like \"10.0.0.1:5051\"",
                {"Local Mesos agent. Other nodes probe it before declaring this host down",
                 "`node.address`, port 5051"},
                [&](const std::string& text) {
                  out.agent = parse_endpoint(text, kAgentPort);
                  return out.agent && out.agent->address.is_unicast();
                });
  node.finish();
}

void read_metrics(Section metrics, Config::Metrics& out) {
  constexpr std::string_view kListen =
      "an address and port like \"127.0.0.1:61421\", or a list of them";
  if (metrics.has("listen")) out.listen.clear();
  metrics.each_text(
      "listen", kListen,
      {"Listen addresses of the HTTP API, metrics and status page", "`\"127.0.0.1:61421\"`"},
      [&](const std::string& text) {
        const auto endpoint = Endpoint::parse(text);
        if (endpoint) out.listen.push_back(*endpoint);
        return endpoint.has_value();
      });
  if (out.listen.empty()) metrics.fail("listen", kListen);
  refuse_link_local(metrics, "listen", out.listen);
  metrics.add_listeners("listen", Listener::Kind::http, out.listen);
  metrics.each_text("allowed_hosts", "a host name or a list of them",
                    {"Additional accepted `Host` headers. Others are rejected, which keeps web "
                     "pages from reading the API",
                     "none"},
                    [&](const std::string& text) {
                      if (!text.empty()) out.allowed_hosts.push_back(text);
                      return !text.empty();
                    });
  metrics.finish();
}

void read_state(Section state, Config::State& out) {
  state.path("directory", out.directory,
             {"Directory of the saved state, served after a restart until Mesos responds. `\"\"` "
              "disables saving"});
  state.finish();
}

void read_control(Section control, Config::Control& out) {
  control.path(
      "socket", out.socket,
      {"Control socket (mode 0660) for `muster keys`, `drain` and `reload`. `\"\"` disables it"});
  control.finish();
}

void read_self_test(Section self_test, Config::SelfTest& out) {
  self_test.boolean("enabled", out.enabled,
                    {"Run the [self-test](self-test.md) of VIPs, DNS and the ingress", {}, true});
  self_test.finish();
}

void read_log(Section log, Config::Log& out) {
  log.choice(
      "level", {"debug", "info", "warn", "warning", "error"}, out.level,
      {"Minimum log level: `\"debug\"`, `\"info\"`, `\"warn\"` (or `\"warning\"`) or `\"error\"`",
       {},
       true});
  log.choice("format", {"text", "json"}, out.format,
             {"Format of the log on stderr: `\"text\"` or `\"json\"`"});
  log.finish();
}

}  // namespace muster::config
