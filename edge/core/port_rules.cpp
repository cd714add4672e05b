#include "edge/core/port_rules.hpp"

#include <algorithm>
#include <utility>

#include "base/problems.hpp"
#include "edge/core/label_names.hpp"
#include "edge/core/own_values.hpp"
#include "edge/core/templates.hpp"
#include "edge/core/words.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kTruncationMark = "…";  // see keep_edge_label()

class PortReader {
 public:
  PortReader(std::size_t index, const PortLabels& labels, std::vector<LabelProblem>& problems)
      : labels_{labels}, problems_{problems} {
    rules_.index = index;
  }

  std::optional<PortRules> read(std::optional<Port> service_port, bool strict) && {
    if (!flag("ENABLED", !strict)) return std::nullopt;
    rules_.port = service_port;
    read_hosts();
    read_paths();
    read_mode();
    read_numbers();
    rules_.sticky = flag("STICKY", false);
    rules_.redirect_to_https = flag("REDIRECT_TO_HTTPS", false);
    rules_.hsts = flag("USE_HSTS", false);
    read_balance_of(text("BALANCE"));
    read_access_rules();
    read_rewriting();
    read_bind();
    for (const auto& [name, value] : labels_) {
      if (is_template(name) && name.find("HEALTHCHECK") == std::string_view::npos) {
        apply_template(name, value);
      }
    }
    check_route_limit();
    if (disabled_) return std::nullopt;
    return std::move(rules_);
  }

 private:
  void report(std::string_view name, std::string what) {
    problems_.push_back(
        {"HAPROXY_" + std::to_string(rules_.index) + '_' + std::string{name}, std::move(what)});
  }
  void disable(std::string_view name, const std::string& what) {
    disabled_ = true;
    report(name, what + "; the port is not exposed");
  }
  void reject_value(std::string_view name, std::string_view value, const std::string& expected) {
    disable(name, "is " + in_quotes(value) + ": expected " + expected);
  }

  bool has(std::string_view name) const { return labels_.contains(name); }

  /// Returns the trimmed value, or an empty string if the label is missing. A truncated value
  /// disables the port.
  std::string_view text(std::string_view name) {
    const auto found = labels_.find(name);
    if (found == labels_.end()) return {};
    if (found->second.ends_with(kTruncationMark)) {
      disable(name, "is longer than " + std::to_string(kMaxEdgeLabel) + " bytes");
      return {};
    }
    return trim(found->second);
  }

  /// Returns the items of a list. A truncated list loses only its last item.
  std::vector<std::string_view> items(std::string_view name, std::string_view separators) {
    const auto found = labels_.find(name);
    if (found == labels_.end()) return {};
    auto out = split(found->second, separators);
    if (found->second.ends_with(kTruncationMark)) {
      out.pop_back();
      report(name, "is longer than " + std::to_string(kMaxEdgeLabel) +
                       " bytes; the remaining entries are ignored");
    }
    return out;
  }

  bool flag(std::string_view name, bool fallback) {
    const std::string value = lower(text(name));
    if (value.empty()) return fallback;
    if (value == "true" || value == "t" || value == "yes" || value == "y") return true;
    if (value != "false" && value != "f" && value != "no" && value != "n" && value != "0") {
      report(name,
             "is " + in_quotes(value) + ", which is treated as false: expected true or false");
    }
    return false;
  }

  void read_hosts() {
    for (const std::string_view item : items("VHOST", " \t\r\n,")) {
      std::string host = lower(item);
      if (host.ends_with('.')) host.pop_back();
      if (!is_host(host)) {
        report("VHOST", "contains the invalid host " + in_quotes(item) +
                            ", which is ignored: expected a host name without a port, such as "
                            "www.example.org or *.example.org");
      } else if (std::ranges::find(rules_.hosts, host) == rules_.hosts.end()) {
        rules_.hosts.push_back(std::move(host));
      }
    }
  }

  /// `-i /api /v2`: flags come first, as in HAProxy's `path_beg`.
  void read_paths() {
    const auto words = items("PATH", kBlank);
    bool any_case = false;
    bool flags = true;
    for (const std::string_view word : words) {
      flags = flags && word.starts_with('-');
      if (flags && word == "-i") {
        any_case = true;
      } else if (flags && word == "--") {
        flags = false;
      } else if (flags) {
        return disable(
            "PATH", "contains the unsupported flag " + in_quotes(word) + ": only -i is supported");
      } else if (is_path(word)) {
        rules_.paths.push_back({any_case ? lower(word) : std::string{word}, any_case});
      } else {
        report("PATH", "contains the invalid path " + in_quotes(word) +
                           ", which is ignored: expected a URL-encoded path prefix, such as /api");
      }
    }
    if (words.empty()) return;
    if (rules_.paths.empty()) return disable("PATH", "contains no valid path");
    if (!has("VHOST")) report("PATH", "has no effect without a VHOST label");
  }

  void read_mode() {
    const std::string mode = lower(text("MODE"));
    if (!mode.empty() && mode != "http" && mode != "tcp") {
      return reject_value("MODE", mode, "http or tcp");
    }
    const bool http = mode.empty() ? !text("VHOST").empty() : mode == "http";
    rules_.mode = http ? Mode::http : Mode::tcp;
    if (http || rules_.hosts.empty()) return;
    rules_.hosts.clear();
    report("MODE", "is tcp, which cannot route by host name: VHOST has no effect");
  }

  void read_numbers() {
    if (const auto value = text("BACKEND_WEIGHT"); !value.empty()) {
      const auto weight = parse_number<std::int64_t>(value);
      if (!weight) return reject_value("BACKEND_WEIGHT", value, "an integer");
      rules_.weight = *weight;
    }
    if (rules_.weight == 0 && has("PATH")) rules_.weight = 1;
    if (const auto value = text("PORT"); !value.empty()) {
      rules_.port = Port::parse(value);
      if (!rules_.port) reject_value("PORT", value, "a port number from 1 to 65535");
    }
  }

  void read_balance_of(std::string_view value) {
    if (value.empty()) return;
    const auto balance = read_balance(value);
    if (!balance) {
      return reject_value("BALANCE", value,
                          "an HAProxy balancing algorithm, such as leastconn or source");
    }
    rules_.own.balance.clear();
    if (*balance == "roundrobin" || *balance == "leastconn") {
      rules_.balance = *balance == "leastconn" ? Balance::least_connections : Balance::round_robin;
    } else {
      rules_.own.balance = *balance;
    }
  }

  /// Reads the access rules. A rule that is invalid or cannot be enforced disables the port.
  void read_access_rules() {
    if (has("AUTH")) {
      rules_.own.auth = read_auth(trim(labels_.at("AUTH")));
      if (!rules_.own.auth) {  // the message omits the value, which contains a password
        disable("AUTH",
                "is invalid: expected realm:user:password, with a password hash from `mkpasswd -m "
                "sha-512`");
      } else if (rules_.mode != Mode::http) {
        disable("AUTH", "requires HAPROXY_" + std::to_string(rules_.index) + "_MODE=http");
      }
    }
    if (has("BACKEND_NETWORK_ALLOWED_ACL")) {
      const auto value = trim(labels_.at("BACKEND_NETWORK_ALLOWED_ACL"));
      const auto networks = read_networks(value);
      if (!networks) {
        return reject_value("BACKEND_NETWORK_ALLOWED_ACL", value,
                            "IP addresses or CIDR ranges, such as 10.0.0.0/8 192.168.1.7");
      }
      rules_.own.allowed = *networks;
    }
  }

  void read_rewriting() {
    const auto path = [this](std::string_view name, std::string& out) {
      const auto value = text(name);
      if (value.empty() || rules_.mode != Mode::http) return;
      if (!is_path(value)) return reject_value(name, value, "a path, such as /api");
      out = value;
    };
    path("HTTP_BACKEND_PROXYPASS_PATH", rules_.own.cut_path);
    path("HTTP_BACKEND_REVPROXY_PATH", rules_.own.location_path);
    while (rules_.own.location_path.ends_with('/')) rules_.own.location_path.pop_back();
    const auto value = text("HTTP_BACKEND_REDIR");
    if (value.empty() || rules_.hosts.empty()) return;
    if (!is_target(value))
      return reject_value("HTTP_BACKEND_REDIR", value, "a path, such as /start");
    rules_.root_redirect = value;
  }

  void read_bind() {
    OwnSection& own = rules_.own;
    if (const auto value = text("SSL_CERT"); !value.empty()) {
      const auto certificate = read_certificate(value);
      if (!certificate) return reject_value("SSL_CERT", value, "a file name");
      own.certificate = *certificate;
    }
    if (const auto value = text("BIND_ADDR"); !value.empty() && value != "*") {
      own.bind_address = IpAddress::parse(value);
      if (!own.bind_address) return reject_value("BIND_ADDR", value, "an IP address or *");
    }
    if (const auto value = text("BIND_OPTIONS"); !value.empty() && !read_bind_options(value, own)) {
      reject_value("BIND_OPTIONS", value,
                   "supported options, such as accept-proxy, alpn, ciphers or ssl-min-ver (set "
                   "other options in a file in /etc/muster/edge.d)");
    }
  }

  void apply_template(std::string_view name, std::string_view value) {
    if (value.ends_with(kTruncationMark)) {
      return disable(name, "is longer than " + std::to_string(kMaxEdgeLabel) + " bytes");
    }
    Template parsed = read_template(value);
    auto& settings = rules_.own.settings;
    std::ranges::move(parsed.settings, std::back_inserter(settings));
    rules_.redirect_to_https = rules_.redirect_to_https || parsed.redirect_to_https;
    read_balance_of(trim(parsed.balance));
    if (parsed.subdomains) add_subdomains();
    for (const std::string& line : parsed.left_out) {
      const std::string label{label_instead_of(line)};
      report(name, "contains the unsupported directive `" + line + "`, which is ignored: " +
                       (label.empty() ? "set it for all apps in a file in /etc/muster/edge.d"
                                      : "use the label " + label + " instead"));
    }
    for (const std::string& line : parsed.guards)
      disable(name, "contains the unsupported directive `" + line + advice(line));
  }

  static std::string advice(std::string_view line) {
    if (line.starts_with("server")) {
      return "`, which routes traffic to another server: define such a route in a file in "
             "/etc/muster/edge.d";
    }
    const std::string label{label_instead_of(line)};
    return "`, which may restrict access: see the labels AUTH and BACKEND_NETWORK_ALLOWED_ACL" +
           (label.empty() ? label : ", and " + label);
  }

  void check_route_limit() {
    const std::size_t hosts = rules_.hosts.size();
    const std::size_t paths = std::max<std::size_t>(rules_.paths.size(), 1);
    if (hosts * paths <= kMaxPortRoutes) return;
    disable("VHOST", "has " + std::to_string(hosts) + " hosts with " + std::to_string(paths) +
                         " paths each, which exceeds the per-port route limit of " +
                         std::to_string(kMaxPortRoutes));
  }

  void add_subdomains() {
    const auto hosts = rules_.hosts;
    for (const std::string& host : hosts) {
      const std::string below = "*." + host;
      if (host.starts_with('*') || std::ranges::find(hosts, below) != hosts.end()) continue;
      if (std::ranges::find(rules_.hosts, below) == rules_.hosts.end()) {
        rules_.hosts.push_back(below);
      }
    }
  }

  const PortLabels& labels_;
  std::vector<LabelProblem>& problems_;
  PortRules rules_;
  bool disabled_ = false;
};

}  // namespace

std::optional<PortRules> read_port(std::size_t index, const PortLabels& labels,
                                   std::optional<Port> service_port, bool strict,
                                   std::vector<LabelProblem>& problems) {
  return PortReader{index, labels, problems}.read(service_port, strict);
}

}  // namespace muster::edge
