#include "daemon/http/router.hpp"

namespace muster::daemon {

void Router::get(std::string path, RouteOptions options, Handler handler) {
  routes_.push_back({std::move(path), options, std::move(handler)});
}

const Router::Route* Router::find(const Request& request) const {
  for (const Route& route : routes_) {
    const bool matches = route.path.ends_with('/') ? request.path.starts_with(route.path)
                                                   : request.path == route.path;
    const char* const parameter = route.options.parameter;
    if (matches && (parameter == nullptr || request.has(parameter))) return &route;
  }
  return nullptr;
}

void Router::command(std::string name, CommandHandler handler) {
  commands_.emplace(std::move(name), std::move(handler));
}

json::value Router::run_command(const json::object& request, Control::Peer peer) const {
  const auto command = api::from_json<api::ControlRequest>(request);
  const auto found = commands_.find(command.do_);
  if (found == commands_.end()) return command_error("unknown request: " + command.do_);
  return found->second(command, peer);
}

}  // namespace muster::daemon
