find_package(CLI11 REQUIRED)
find_package(OpenSSL REQUIRED)

muster_library(dev::core
  HEADERS app.hpp app_fields.hpp app_reader.hpp base64.hpp dns_query.hpp json_writer.hpp load_report.hpp
    marathon_api.hpp marathon_json.hpp marathon_json_parts.hpp marathon_state.hpp master_api.hpp
    master_faults.hpp master_json.hpp master_json_parts.hpp master_model.hpp master_state.hpp merge_toml.hpp network_plan.hpp
    own_networks.hpp port_pool.hpp task_group.hpp task_plan.hpp terminal.hpp
    app_recovery.hpp
  SOURCES agent_api.cpp agent_json.cpp app_fields.cpp app_health.cpp app_parse.cpp app_ports.cpp app_reader.cpp app_text.cpp base64.cpp dns_query.cpp json_writer.cpp load_report.cpp
    marathon_api.cpp marathon_checks.cpp marathon_events.cpp marathon_info.cpp marathon_json.cpp marathon_json_parts.cpp marathon_readiness.cpp marathon_state.cpp
    master_api.cpp master_faults.cpp master_json_parts.cpp master_json_v0.cpp master_json_v1.cpp master_state.cpp merge_toml.cpp
    network_plan.cpp own_networks.cpp port_pool.cpp task_environment.cpp task_plan.cpp terminal.cpp
    app_pods.cpp task_group.cpp
    app_recovery.cpp
  DEPENDS muster::base muster::dns::core Boost::json Boost::url)

muster_library(dev::io
  HEADERS app_files.hpp cluster.hpp cluster_impl.hpp cni.hpp commands.hpp control.hpp daemons.hpp fail.hpp fd.hpp health.hpp
    http_server.hpp http_text.hpp launcher.hpp load.hpp marathon_server.hpp node.hpp reaper.hpp run.hpp sandbox.hpp
    serve.hpp supervisor.hpp
  SOURCES app_files.cpp cluster.cpp cluster_control.cpp cluster_faults.cpp cluster_marathon.cpp cni.cpp commands.cpp control.cpp daemons.cpp health.cpp
    http_server.cpp http_text.cpp launcher.cpp launcher_control.cpp launcher_health.cpp launcher_unreachable.cpp load.cpp
    marathon_faults.cpp marathon_server.cpp node.cpp reaper.cpp run.cpp sandbox.cpp serve.cpp supervisor.cpp
  DEPENDS muster::dev::core muster::base::io muster::metrics::gzip OpenSSL::SSL)

add_executable(muster-dev main.cpp)
target_link_libraries(muster-dev PRIVATE muster_options muster::dev::io CLI11::CLI11)
set_target_properties(muster-dev PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
