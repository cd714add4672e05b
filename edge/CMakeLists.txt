find_package(prometheus-cpp CONFIG REQUIRED COMPONENTS core)

muster_library(edge::core
  HEADERS
    core/additions.hpp core/runtime_responses.hpp core/apps.hpp core/backends.hpp core/runtime_commands.hpp core/compare.hpp core/config_text.hpp core/host_table.hpp
    core/label_names.hpp core/layout.hpp core/lookup.hpp core/dns_names.hpp core/marathon_lb_config.hpp core/dedicated_section.hpp core/dedicated_values.hpp
    core/port_rules.hpp core/proxy.hpp core/permissions.hpp core/validation.hpp core/routes.hpp core/rules.hpp core/sections.hpp core/rollout.hpp core/slots.hpp
    core/stats_csv.hpp core/templates.hpp core/label_syntax.hpp core/header_space.hpp
    core/access_rules.hpp core/canaries.hpp core/conditions.hpp core/host_patterns.hpp core/passthrough.hpp core/server_options.hpp
    core/canary_access.hpp core/culprit_search.hpp core/file_selection.hpp core/listeners.hpp
    core/cookies.hpp core/domains.hpp core/empty_apps.hpp core/recovery.hpp core/reload_schedule.hpp core/rule_files.hpp
    core/port_matching.hpp core/task_versions.hpp core/ejections.hpp core/route_moves.hpp core/traffic_counters.hpp
    core/haproxy_status.hpp core/node_probes.hpp core/operator_files.hpp core/port_checker.hpp core/scheduler.hpp
    core/client_trust.hpp core/internal_ports.hpp core/stray_rules.hpp
  SOURCES
    core/additions.cpp core/runtime_responses.cpp core/apps.cpp core/backends.cpp core/runtime_commands.cpp core/compare.cpp core/config_text.cpp core/host_table.cpp
    core/label_names.cpp core/layout.cpp core/lookup.cpp core/dns_names.cpp core/marathon_lb_config.cpp core/dedicated_values.cpp core/port_rules.cpp
    core/proxy.cpp core/permissions.cpp core/validation.cpp core/routes.cpp core/rules.cpp core/sections.cpp core/rollout.cpp core/slots.cpp
    core/stats_csv.cpp core/templates.cpp core/label_syntax.cpp core/header_space.cpp
    core/access_rules.cpp core/canaries.cpp core/conditions.cpp core/host_patterns.cpp core/passthrough.cpp core/server_options.cpp
    core/canary_access.cpp core/culprit_search.cpp core/file_selection.cpp core/listeners.cpp
    core/cookies.cpp core/domains.cpp core/empty_apps.cpp core/recovery.cpp core/reload_schedule.cpp core/rule_files.cpp
    core/port_matching.cpp core/task_versions.cpp core/ejections.cpp core/route_moves.cpp core/traffic_counters.cpp
    core/operator_files.cpp core/port_checker.cpp core/scheduler.cpp
    core/client_trust.cpp core/internal_ports.cpp core/stray_rules.cpp
  DEPENDS muster::base)

muster_library(edge::io
  HEADERS io/certificate_watch.hpp io/controller.hpp io/stats_collector.hpp io/edge.hpp io/config_directory.hpp io/haproxy_user.hpp io/port_probe.hpp io/start_watch.hpp io/validate_config.hpp
    io/addition_files.hpp
  SOURCES io/certificate_watch.cpp io/stats_collector.cpp io/controller.cpp io/edge.cpp
    io/addition_files.cpp
    io/config_directory.cpp io/haproxy_user.cpp io/port_probe.cpp io/start_watch.cpp io/validate_config.cpp
  DEPENDS muster::edge::core muster::edge::certs muster::base::io muster::metrics::instruments)

# A separate library and program, so that the daemon never reads private keys.
find_package(OpenSSL REQUIRED)
muster_library(edge::certs
  HEADERS io/haproxy_client.hpp io/certs/haproxy_check.hpp
    io/certs/selection.hpp io/certs/fields.hpp io/certs/directories.hpp io/certs/pem.hpp io/certs/report.hpp io/certs/thumbprint.hpp io/certs/trust.hpp
  SOURCES io/haproxy_client.cpp io/certs/haproxy_check.cpp
    io/certs/selection.cpp io/certs/fields.cpp io/certs/directories.cpp io/certs/pem.cpp io/certs/report.cpp io/certs/placeholder.cpp
    io/certs/thumbprint.cpp io/certs/trust.cpp
  DEPENDS muster::base::io muster::base::authorities OpenSSL::SSL Boost::json)

add_executable(muster-edge-certs io/certs/main.cpp)
target_link_libraries(muster-edge-certs PRIVATE muster_options muster::edge::certs)
set_target_properties(muster-edge-certs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
