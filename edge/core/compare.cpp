#include "edge/core/compare.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "base/text.hpp"

namespace muster::edge {
namespace {

using PathsByHost = std::map<std::string, std::set<std::string>>;  // paths by host

/// Adds every path prefix at which the routing can change.
void add_route_prefixes(const Routes& routes, PathsByHost& out) {
  for (const auto& entry : routes.paths()) {
    const auto parts = split(entry.first, ">");  // host with optional path, zone, path
    const std::string_view first = parts.front();
    const std::size_t slash = std::min(first.find('/'), first.size());
    auto& paths = out[std::string{first.substr(0, slash)}];
    paths.insert("/");
    if (slash < first.size()) paths.emplace(first.substr(slash));
    for (std::size_t i = 1; i < parts.size(); ++i) paths.emplace(parts[i]);
  }
}

class Comparer {
 public:
  Comparer(const MarathonLbConfig& marathon_lb, const Routes& local, const ClosedTest& is_closed)
      : marathon_lb_{marathon_lb}, muster_{local}, is_closed_{is_closed} {
    for (const auto& [bind, port] : local.ports()) service_ports_.emplace(port, bind.port);
  }

  std::vector<Difference> compare() && {
    PathsByHost places;
    add_route_prefixes(marathon_lb_.routes, places);
    add_route_prefixes(muster_, places);
    for (const auto& [host, paths] : places) {
      for (const std::string& path : paths) compare_request(host, path);
    }
    std::set<Bind> binds;
    for (const auto& entry : marathon_lb_.routes.ports()) binds.insert(entry.first);
    for (const auto& entry : muster_.ports()) binds.insert(entry.first);
    for (const Bind& bind : binds) compare_bind(bind);
    return std::move(out_);
  }

 private:
  /// Returns marathon-lb's name for the port. An unknown service port is assumed to match
  /// `marathon_lb`.
  std::string name_of(const AppPort& port, std::string_view marathon_lb) const {
    const auto known = service_ports_.find(port);
    if (known != service_ports_.end()) return marathon_lb_backend_name(port.app, known->second);
    const std::string name = task_prefix(port.app);
    const bool same =
        marathon_lb.starts_with(name + '_') && Port::parse(marathon_lb.substr(name.size() + 1));
    return same ? std::string{marathon_lb} : name;
  }

  std::string state_of(const AppPort& port, bool service_port) const {
    return is_closed_ && is_closed_(port, service_port) ? ", closed" : "";
  }

  void compare_request(const std::string& host, const std::string& path) {
    const Route* const marathon_lb = marathon_lb_.routes.find(host, path);
    const Route* const local = muster_.find(host, path);
    Difference found{host + path, {}, {}, false, false};
    if (marathon_lb != nullptr) {
      found.marathon_lb_backend = marathon_lb->to.app;
      found.marathon_lb_redirects = marathon_lb->to_https;
    }
    if (local != nullptr) {
      found.muster_backend =
          name_of(local->to, found.marathon_lb_backend) + state_of(local->to, false);
      found.muster_redirects = local->to_https;
    }
    add(std::move(found));
  }

  void compare_bind(const Bind& bind) {
    const auto owner_in = [&bind](const Routes& routes) {
      const auto found = routes.ports().find(bind);
      return found == routes.ports().end() ? nullptr : &found->second;
    };
    const AppPort* const marathon_lb = owner_in(marathon_lb_.routes);
    const AppPort* const local = owner_in(muster_);
    const std::string name = marathon_lb == nullptr ? std::string{} : marathon_lb->app;
    const std::string address = bind.address ? bind.address->to_string() : std::string{};
    add({address + ':' + std::to_string(bind.port.number()), name,
         local == nullptr ? std::string{} : name_of(*local, name) + state_of(*local, true), false,
         false});
  }

  void add(Difference found) {
    if (found.marathon_lb_backend != found.muster_backend ||
        found.marathon_lb_redirects != found.muster_redirects) {
      out_.push_back(std::move(found));
    }
  }

  const MarathonLbConfig& marathon_lb_;
  const Routes& muster_;
  const ClosedTest& is_closed_;
  std::map<AppPort, Port> service_ports_;
  std::vector<Difference> out_;
};

}  // namespace

std::vector<Difference> compare(const MarathonLbConfig& marathon_lb, const Routes& local,
                                const ClosedTest& is_closed) {
  return Comparer{marathon_lb, local, is_closed}.compare();
}

}  // namespace muster::edge
