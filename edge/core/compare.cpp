#include "edge/core/compare.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "edge/core/words.hpp"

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
  Comparer(const OldConfig& there, const Routes& here) : marathon_lb_{there}, muster_{here} {
    for (const auto& [bind, port] : here.ports()) service_ports_.emplace(port, bind.port);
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
  /// Returns marathon-lb's name for the port. An unknown service port is assumed to match `there`.
  std::string name_of(const AppPort& port, std::string_view there) const {
    const auto known = service_ports_.find(port);
    if (known != service_ports_.end()) return old_name(port.app, known->second);
    const std::string name = task_prefix(port.app);
    const bool same = there.starts_with(name + '_') && Port::parse(there.substr(name.size() + 1));
    return same ? std::string{there} : name;
  }

  void compare_request(const std::string& host, const std::string& path) {
    const Route* const there = marathon_lb_.routes.find(host, path);
    const Route* const here = muster_.find(host, path);
    Difference found{host + path, {}, {}, false, false};
    if (there != nullptr) {
      found.there = there->to.app;
      found.https_there = there->to_https;
    }
    if (here != nullptr) {
      found.here = name_of(here->to, found.there);
      found.https_here = here->to_https;
    }
    add(std::move(found));
  }

  void compare_bind(const Bind& bind) {
    const auto look = [&bind](const Routes& routes) {
      const auto found = routes.ports().find(bind);
      return found == routes.ports().end() ? nullptr : &found->second;
    };
    const AppPort* const there = look(marathon_lb_.routes);
    const AppPort* const here = look(muster_);
    const std::string name = there == nullptr ? std::string{} : there->app;
    const std::string address = bind.address ? bind.address->to_string() : std::string{};
    add({address + ':' + std::to_string(bind.port.number()), name,
         here == nullptr ? std::string{} : name_of(*here, name), false, false});
  }

  void add(Difference found) {
    if (found.there != found.here || found.https_there != found.https_here) {
      out_.push_back(std::move(found));
    }
  }

  const OldConfig& marathon_lb_;
  const Routes& muster_;
  std::map<AppPort, Port> service_ports_;
  std::vector<Difference> out_;
};

}  // namespace

std::vector<Difference> compare(const OldConfig& there, const Routes& here) {
  return Comparer{there, here}.compare();
}

}  // namespace muster::edge
