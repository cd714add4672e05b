#include <cstdlib>
#include <random>

#include "dev/cluster/cluster_impl.hpp"

namespace muster::dev {

namespace {

constexpr double kRestartSeconds = 1;  // a real Marathon takes about 10 s

}  // namespace

void Cluster::start_marathon() {
  marathon_ = std::make_unique<Marathon>(std::random_device{}());
  marathon_server_ = std::make_unique<MarathonServer>(MarathonServer::Context{
      .executor = io_.get_executor(),
      .marathon = *marathon_,
      .net = network_.master.get(),
      .addresses = {master_address(), standby_address()},
      .framework_id = master_->framework_id(),
      .credentials = options_.marathon_credentials,
      .kill = [this](const std::string& task_id) { launcher_->kill_unhealthy(task_id); }});
  marathon_server_->start();
}

std::string Cluster::marathon_command(const std::string& action, const std::string& value) {
  if (action == "failover") {
    marathon_server_->fail_over();
    return "failing over to the standby Marathon; Marathon health check results are reset";
  }
  if (action == "refuse") {
    marathon_server_->refuse(value);
    return "Marathon state: " + marathon_server_->state();
  }
  if (action == "start") {
    marathon_server_->recover();
    return "Marathon is running normally";
  }
  const double seconds = action == "away" ? std::strtod(value.c_str(), nullptr) : kRestartSeconds;
  marathon_server_->stop_for(seconds);
  return "stopped Marathon; it will restart without its health check results";
}

}  // namespace muster::dev
