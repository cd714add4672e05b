find_package(CLI11 REQUIRED)
find_package(OpenSSL REQUIRED)

muster_library(dev::core
  HEADERS apps/app.hpp apps/app_fields.hpp apps/app_reader.hpp load/dns_query.hpp json_writer.hpp load/load_report.hpp
    marathon/marathon_api.hpp marathon/marathon_json.hpp marathon/marathon_json_parts.hpp marathon/marathon_state.hpp mesos/master_api.hpp
    mesos/master_faults.hpp mesos/master_json.hpp mesos/master_json_parts.hpp mesos/master_model.hpp mesos/master_state.hpp merge_toml.hpp cluster/network_plan.hpp
    cluster/overlay_networks.hpp apps/port_pool.hpp apps/task_group.hpp apps/task_plan.hpp terminal.hpp
    apps/app_recovery.hpp apps/app_validation.hpp apps/label_order.hpp
    marathon/marathon_checks.hpp marathon/marathon_instances.hpp marathon/marathon_model.hpp marathon/marathon_scheduler.hpp marathon/marathon_write_api.hpp
  SOURCES mesos/agent_api.cpp mesos/agent_json.cpp apps/app_fields.cpp apps/app_health.cpp apps/app_parse.cpp apps/app_ports.cpp apps/app_reader.cpp apps/app_text.cpp load/dns_query.cpp json_writer.cpp load/load_report.cpp
    marathon/marathon_api.cpp marathon/marathon_events.cpp marathon/marathon_info.cpp marathon/marathon_json.cpp marathon/marathon_json_parts.cpp marathon/marathon_state.cpp
    marathon/marathon_checks.cpp marathon/marathon_deployment_json.cpp marathon/marathon_instances.cpp marathon/marathon_model.cpp marathon/marathon_scheduler.cpp marathon/marathon_write_api.cpp
    mesos/master_api.cpp mesos/master_faults.cpp mesos/master_json_parts.cpp mesos/master_json_v0.cpp mesos/master_json_v1.cpp mesos/master_state.cpp merge_toml.cpp
    cluster/network_plan.cpp cluster/overlay_networks.cpp apps/port_pool.cpp apps/task_environment.cpp apps/task_plan.cpp terminal.cpp
    apps/app_pods.cpp apps/task_group.cpp
    apps/app_recovery.cpp apps/app_validation.cpp apps/label_order.cpp marathon/marathon_pod_json.cpp
  DEPENDS muster::base muster::dns::core Boost::json Boost::url fmt::fmt OpenSSL::Crypto)

muster_library(dev::io
  HEADERS apps/app_files.hpp apps/label_check.hpp cluster/cluster.hpp cluster/cluster_impl.hpp cluster/cni.hpp commands.hpp control.hpp cluster/daemons.hpp fail.hpp cluster/health.hpp
    cluster/agent_server.hpp
    http_server.hpp http_text.hpp cluster/launcher.hpp load/load.hpp marathon/marathon_server.hpp cluster/node.hpp cluster/reaper.hpp run.hpp cluster/sandbox.hpp
    load/serve.hpp cluster/supervisor.hpp cluster/port_forwarder.hpp cluster/user_namespace.hpp
  SOURCES apps/app_files.cpp cluster/cluster.cpp cluster/cni.cpp commands.cpp control.cpp cluster/daemons.cpp cluster/health.cpp
    cluster/agent_server.cpp
    http_server.cpp http_text.cpp cluster/launcher.cpp load/load.cpp
    marathon/marathon_server.cpp cluster/node.cpp cluster/reaper.cpp run.cpp cluster/sandbox.cpp load/serve.cpp cluster/supervisor.cpp
    cluster/port_forwarder.cpp cluster/user_namespace.cpp apps/label_check.cpp
  DEPENDS muster::dev::core muster::edge::core muster::marathon::core muster::mesos::core muster::base::io muster::metrics::gzip OpenSSL::SSL)

add_executable(muster-dev main.cpp)
target_link_libraries(muster-dev PRIVATE muster_options muster::dev::io CLI11::CLI11)
set_target_properties(muster-dev PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
