#include "edge/core/marathon_lb_config.hpp"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <span>

#include "base/text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/templates.hpp"

namespace muster::edge {
namespace {

/// A rule's condition. Any entry of a list matches, and an empty list matches everything.
struct Condition {
  std::set<std::string> hosts;
  std::vector<PathPrefix> paths;
  bool known = true;
};

/// marathon-lb repeats the host rules in its HTTP and HTTPS frontends. The HTTPS rules are
/// complete, and the HTTP frontend adds only the redirects to HTTPS.
class MarathonLbConfigReader {
 public:
  MarathonLbConfig read(std::string_view config, std::string_view hosts) && {
    for (const std::string_view line : split(hosts, "\r\n")) {
      const auto words = split(line);
      if (words.size() == 2) hosts_.emplace_back(words[0], words[1]);
    }
    for (const std::string_view line : split(config, "\r\n")) {
      const auto words = config_words(line);
      if (!words.empty()) read_directive(words);
    }
    add_rules(https_.empty() ? http_ : https_);
    add_redirects();
    for (const auto& [bind, backend] : ports_) {
      PortRules& rules = backends_[backend].emplace_back();
      rules.port = bind.port;
      rules.dedicated.bind_address = bind.address;
    }
    for (auto& [backend, ports] : backends_) {
      for (std::size_t i = 0; i < ports.size(); ++i) ports[i].index = i;
      out_.routes.set({backend, {}, std::move(ports), {}});
    }
    std::ranges::sort(out_.unparsed_backends);
    out_.unparsed_backends.erase(
        std::unique(out_.unparsed_backends.begin(), out_.unparsed_backends.end()),
        out_.unparsed_backends.end());
    return std::move(out_);
  }

 private:
  using Words = std::span<const std::string>;
  struct Rule {
    std::string backend;
    Condition condition;
  };

  void read_directive(Words words) {
    static constexpr std::string_view kSections[]{"frontend", "backend",  "listen", "global",
                                                  "defaults", "userlist", "peers",  "resolvers"};
    if (std::ranges::find(kSections, words[0]) != std::end(kSections)) {
      frontend_ = words[0] == "frontend" && words.size() > 1 ? words[1] : "";
      acls_.clear();
      bind_.reset();
    } else if (words[0] == "bind" && words.size() > 1 && !frontend_.empty()) {
      read_bind(words[1]);
    } else if (frontend_.empty() || frontend_ == "marathon_http_appid_in") {
      return;
    } else if (words[0] == "acl" && words.size() > 3) {
      add_test(words.subspan(2), acls_[words[1]]);
    } else if (words[0] == "redirect" && words.size() > 2 && words[2] == "https") {
      redirects_.push_back(condition_of(words));
    } else if (words[0] == "use_backend" && words.size() > 1) {
      read_rule(words);
    }
  }

  void read_bind(const std::string& where) {
    const std::size_t colon = where.rfind(':');
    if (colon == std::string::npos) return;
    const auto port = Port::parse(std::string_view{where}.substr(colon + 1));
    if (port) bind_ = Bind{*port, IpAddress::parse(std::string_view{where}.substr(0, colon))};
    if (port && frontend_.starts_with("marathon_http"))
      out_.shared_frontends.emplace(frontend_, *port);
  }

  void read_rule(Words words) {
    auto& rules = frontend_ == "marathon_http_in" ? http_ : https_;
    if (words[1].starts_with("%[")) {  // looked up in the map of hosts
      for (const auto& [host, backend] : hosts_) rules.push_back({backend, {{host}, {}, true}});
      return;
    }
    Condition condition = condition_of(words);
    if (condition.hosts.empty() && !condition.paths.empty()) condition.hosts.emplace(kAnyHost);
    if (!condition.known) {
      out_.unparsed_backends.push_back(words[1]);
    } else if (!condition.hosts.empty()) {
      rules.push_back({words[1], condition});
    } else if (bind_) {
      ports_.emplace(*bind_, words[1]);
    }
  }

  /// `hdr(host) -i a.org b.org`, `path_beg -i /a`, `ssl_fc_sni a.org`.
  static void add_test(Words test, Condition& out) {
    if (const auto hosts = hosts_of_test(test)) {
      out.hosts.insert(hosts->begin(), hosts->end());
      return;
    }
    const bool any_case = test.size() > 1 && test[1] == "-i";
    for (const std::string& value : test.subspan(any_case ? 2 : 1)) {
      out.known = out.known && !value.starts_with('-');
      out.paths.push_back({any_case ? ascii_lower(value) : value, any_case});
    }
    out.known = out.known && test[0] == "path_beg";
  }

  Condition condition_of(Words words) const {
    Condition out;
    auto at = std::ranges::find(words, "if");
    while (at != words.end() && ++at != words.end()) {
      if (at->starts_with('!')) {  // tests for TLS or authentication
        if (*at == "!{") at = std::find(at, words.end(), "}");
        continue;
      }
      Condition test;
      if (*at == "{") {
        const auto end = std::find(at, words.end(), "}");
        if (end - at > 1) add_test({at + 1, end}, test);
        at = end;
      } else if (const auto acl = acls_.find(*at); acl != acls_.end()) {
        test = acl->second;
      } else {
        test.known = false;
      }
      out.known = out.known && test.known;
      out.hosts.merge(test.hosts);
      out.paths.insert(out.paths.end(), test.paths.begin(), test.paths.end());
    }
    return out;
  }

  static PortRules rules_of(const Condition& condition, std::int64_t weight) {
    PortRules out;
    out.mode = Mode::http;
    out.hosts.assign(condition.hosts.begin(), condition.hosts.end());
    out.paths = condition.paths;
    out.weight = weight;
    return out;
  }

  void add_rules(const std::vector<Rule>& rules) {
    auto weight = static_cast<std::int64_t>(rules.size());
    for (const Rule& rule : rules) {
      backends_[rule.backend].push_back(rules_of(rule.condition, weight--));
    }
  }

  /// Adds the redirects as rules of the lowest priority, so that they receive no requests.
  void add_redirects() {
    for (const Condition& condition : redirects_) {
      if (!condition.known || condition.hosts.empty()) continue;
      PortRules rules = rules_of(condition, std::numeric_limits<std::int64_t>::min());
      rules.redirect_to_https = true;
      backends_[""].push_back(std::move(rules));
    }
  }

  std::vector<std::pair<std::string, std::string>> hosts_;
  std::string frontend_;  // the current frontend, or empty
  std::map<std::string, Condition> acls_;
  std::optional<Bind> bind_;

  std::vector<Rule> http_;
  std::vector<Rule> https_;
  std::vector<Condition> redirects_;
  std::map<Bind, std::string> ports_;
  std::map<std::string, std::vector<PortRules>> backends_;
  MarathonLbConfig out_;
};

}  // namespace

MarathonLbConfig parse_marathon_lb_config(std::string_view config, std::string_view hosts) {
  return MarathonLbConfigReader{}.read(config, hosts);
}

std::string marathon_lb_backend_name(std::string_view app, Port service_port) {
  return task_prefix(app) + '_' + std::to_string(service_port.number());
}

}  // namespace muster::edge
