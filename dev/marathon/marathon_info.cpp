#include <cmath>
#include <string_view>

#include "dev/cluster/network_plan.hpp"
#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace {

// Marathon's default settings. marathon_info() adds the cluster-specific ones.
constexpr std::string_view kConfiguration =
    R"("checkpoint":true,"decline_offer_duration":120000,"default_network_name":"dcos",)"
    R"("env_vars_prefix":null,"executor":"//cmd","failover_timeout":604800,)"
    R"("framework_name":"marathon","ha":true,)"
    R"("launch_token":100,"launch_token_refresh_interval":30000,)"
    R"("leader_proxy_connection_timeout_ms":5000,"leader_proxy_read_timeout_ms":10000,)"
    R"("local_port_max":20000,"local_port_min":10000,"max_instances_per_offer":100,)"
    R"("mesos_bridge_name":"mesos-bridge","mesos_heartbeat_failure_threshold":5,)"
    R"("mesos_heartbeat_interval":15000,"mesos_role":"*","mesos_user":"root",)"
    R"("min_revive_offers_interval":5000,"offer_matching_timeout":3000,)"
    R"("on_elected_prepare_timeout":180000,"reconciliation_initial_delay":15000,)"
    R"("revive_offers_for_new_apps":true,)"
    R"("revive_offers_repetitions":3,"scale_apps_initial_delay":15000,)"
    R"("scale_apps_interval":300000,"store_cache":true,"task_launch_confirm_timeout":300000,)"
    R"("task_launch_timeout":300000,"task_lost_expunge_initial_delay":300000,)"
    R"("task_lost_expunge_interval":30000,"task_reservation_timeout":20000,"webui_url":null)";

constexpr std::string_view kZookeeper =
    R"({"zk":"zk://localhost:2181/marathon","zk_compression":true,)"
    R"("zk_compression_threshold":65536,"zk_connection_timeout":10000,)"
    R"("zk_max_node_size":1024000,"zk_max_versions":50,"zk_session_timeout":10000,)"
    R"("zk_timeout":10000})";

}  // namespace

std::string marathon_info(const std::string& framework_id, const std::string& leader,
                          const MarathonOptions& options) {
  const std::string master = master_address() + ":" + std::to_string(kMasterPort);
  const std::string settings =
      std::string{options.task_killing ? R"("features":["vips","task_killing"],)"
                                       : R"("features":["vips"],)"} +
      R"("reconciliation_interval":)" +
      std::to_string(std::llround(options.reconciliation_seconds * 1000)) + ",";
  JsonWriter out;
  out.begin_object().text("name", "marathon").text("version", kMarathonVersion);
  out.text("buildref", "unknown").boolean("elected", true).text("leader", leader);
  out.text("frameworkId", framework_id);
  out.raw("marathon_config", R"({"access_control_allow_origin":null,"hostname":")" +
                                 master_address() + R"(","master":")" + master +
                                 R"(","mesos_leader_ui_url":"http://)" + master + R"(/",)" +
                                 settings + std::string{kConfiguration} + "}");
  out.raw("zookeeper_config", kZookeeper);
  out.begin_object("http_config").integer("http_port", kMarathonPort);
  return std::move(out.integer("https_port", 8443).end_object().end_object()).str();
}

}  // namespace muster::dev
