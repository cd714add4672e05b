#include "dev/cluster/agent_server.hpp"

#include <utility>

namespace muster::dev {
namespace {

HttpServer::Options options_with(std::function<ApiResponse(const ApiRequest&)> handler) {
  HttpServer::Options options;
  options.handler = std::move(handler);
  return options;
}

}  // namespace

AgentServer::AgentServer(const boost::asio::any_io_executor& executor, const Master& master,
                         MesosAgent agent, WallTime started, int listening_socket)
    : master_{master},
      agent_{std::move(agent)},
      started_{started},
      faults_{fault_actions()},
      http_{executor,
            options_with([this](const ApiRequest& request) { return respond(request); })} {
  http_.listen(listening_socket);
}

MasterFaults::Acts AgentServer::fault_actions() {
  const auto unsupported = [] {
    return std::string{"this fault applies only to a master, not to a Mesos agent"};
  };
  return {
      .say = [unsupported](const std::string&) { return unsupported(); },
      .hang_up = unsupported,
      .agent =
          [this](std::string_view action, std::int64_t) {
            if (action != "forget" && action != "remember") {
              return std::string{"\"act\" must be forget or remember"};
            }
            hides_tasks_ = action == "forget";
            return std::string{};
          },
      .framework = [unsupported](std::string_view) { return unsupported(); },
      .fail_over = unsupported,
  };
}

ApiResponse AgentServer::respond(const ApiRequest& request) {
  if (auto response = faults_.control(request)) return std::move(*response);
  const Master empty{master_.identity(), 1, started_};
  ApiResponse response = agent_answer(request, hides_tasks_ ? empty : master_, agent_, started_);
  faults_.spoil(request, response);
  return response;
}

}  // namespace muster::dev
