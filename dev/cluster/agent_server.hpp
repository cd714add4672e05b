#pragma once

#include <string>

#include <boost/asio/any_io_executor.hpp>

#include "dev/http_server.hpp"
#include "dev/mesos/master_faults.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {

/// Serves the HTTP API of one emulated Mesos agent, with its injected faults.
class AgentServer {
 public:
  /// Takes ownership of `listening_socket`. `master` supplies the agent's tasks.
  AgentServer(const boost::asio::any_io_executor& executor, const Master& master, MesosAgent agent,
              WallTime started, int listening_socket);

  /// The agent has lost its work directory, and has registered as a new agent.
  void set_id(const std::string& agent_id) { agent_.id = agent_id; }

 private:
  MasterFaults::Acts fault_actions();
  ApiResponse respond(const ApiRequest& request);

  const Master& master_;
  MesosAgent agent_;
  WallTime started_;
  MasterFaults faults_;
  bool hides_tasks_ = false;  // the "forget" fault
  HttpServer http_;
};

}  // namespace muster::dev
