#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "api/control.hpp"
#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lifecycle/control.hpp"

namespace muster::daemon {

/// An HTTP request, with accessors for its query parameters.
struct Request : metrics::HttpRequest {
  bool has(const std::string& name) const { return query.contains(name); }
  /// Returns an empty string if the parameter is missing.
  std::string text(const std::string& name) const {
    const auto found = query.find(name);
    return found == query.end() ? std::string{} : found->second;
  }
  /// Returns nothing if the parameter is missing or is not a number of this type.
  template <class Number>
  std::optional<Number> number(const std::string& name) const {
    return parse_number<Number>(text(name));
  }
};

/// Returns a number that changes whenever a list may have changed. It must be cheap.
using Revision = std::function<std::uint64_t()>;

struct RouteOptions {
  /// The route responds with 503 until the cluster state is complete.
  bool needs_state = false;
  /// The route supports blocking queries (`?index=N&wait=60s`).
  bool watchable = false;
  /// The route is also served on `dns.http_listen`, which other hosts may reach.
  bool mesos_dns = false;
  /// If set, the route matches only requests that have this query parameter.
  const char* parameter = nullptr;
  /// May return a Revision that covers only the requested list, and changes only with a delta of
  /// the cluster. Blocking queries then learn of changes at once, and ignore all others.
  std::function<Revision(const Request&)> revision_of = {};
};

/// The table of HTTP routes and control socket commands. Handlers run on the control thread.
class Router {
 public:
  /// Must be quick: it copies the data that it needs, and leaves serialization to the Reply. Before
  /// it copies much, it returns a Queue, unless the request has its turn.
  using Handler = std::function<Reply(const Request&)>;
  struct Route {
    std::string path;
    RouteOptions options;
    Handler handler;
  };

  /// A path that ends with a slash matches all paths below it. The first matching route applies.
  void get(std::string path, RouteOptions options, Handler handler);
  /// Returns null if no route matches. Add no routes afterwards.
  const Route* find(const Request& request) const;

  using CommandHandler = std::function<json::value(const api::ControlRequest&, Control::Peer)>;
  /// Registers the handler for control requests whose field `do` is `name`.
  void command(std::string name, CommandHandler handler);
  json::value run_command(const json::object& request, Control::Peer peer) const;

 private:
  std::vector<Route> routes_;
  std::map<std::string, CommandHandler> commands_;
};

/// Returns the response to a control request that failed.
inline json::value command_error(const std::string& message) {
  return api::to_json(api::ControlResult{false, message});
}

}  // namespace muster::daemon
