find_package(prometheus-cpp CONFIG REQUIRED COMPONENTS core)

muster_library(edge::core
  HEADERS
    core/additions.hpp core/answers.hpp core/apps.hpp core/backends.hpp core/commands.hpp core/compare.hpp core/config_text.hpp core/host_table.hpp
    core/label_names.hpp core/layout.hpp core/lookup.hpp core/names.hpp core/old_config.hpp core/own_section.hpp core/own_values.hpp
    core/port_rules.hpp core/proxy.hpp core/reach.hpp core/refused.hpp core/routes.hpp core/rules.hpp core/sections.hpp core/share.hpp core/slots.hpp
    core/stats_csv.hpp core/templates.hpp core/words.hpp
    core/access_rules.hpp core/app_id.hpp core/canaries.hpp core/conditions.hpp core/host_patterns.hpp core/passthrough.hpp core/server_options.hpp
    core/culprit_search.hpp core/file_selection.hpp core/listeners.hpp
  SOURCES
    core/additions.cpp core/answers.cpp core/apps.cpp core/backends.cpp core/commands.cpp core/compare.cpp core/config_text.cpp core/host_table.cpp
    core/label_names.cpp core/layout.cpp core/lookup.cpp core/names.cpp core/old_config.cpp core/own_values.cpp core/port_rules.cpp
    core/proxy.cpp core/proxy_files.cpp core/reach.cpp core/refused.cpp core/routes.cpp core/rules.cpp core/sections.cpp core/share.cpp core/slots.cpp
    core/stats_csv.cpp core/templates.cpp core/words.cpp
    core/access_rules.cpp core/app_id.cpp core/canaries.cpp core/conditions.cpp core/host_patterns.cpp core/passthrough.cpp core/server_options.cpp
    core/culprit_search.cpp core/file_selection.cpp core/listeners.cpp
  DEPENDS muster::base)

muster_library(edge::io
  HEADERS io/certificate_watch.hpp io/controller.hpp io/counts.hpp io/edge.hpp io/folder.hpp io/haproxy_user.hpp io/port_probe.hpp io/start_watch.hpp io/trial.hpp
  SOURCES io/certificate_watch.cpp io/counts.cpp io/edge.cpp io/edge_ports.cpp io/edge_recovery.cpp io/edge_refused.cpp io/edge_reload.cpp
    io/edge_settings.cpp io/folder.cpp io/haproxy_user.cpp io/port_probe.cpp io/start_watch.cpp io/trial.cpp
  DEPENDS muster::edge::core muster::edge::certs muster::base::io prometheus-cpp::core)

# A separate library and program, so that the daemon never reads private keys.
find_package(OpenSSL REQUIRED)
muster_library(edge::certs
  HEADERS io/ask.hpp io/certs/haproxy_check.hpp
    io/certs/choice.hpp io/certs/fields.hpp io/certs/folders.hpp io/certs/pem.hpp io/certs/report.hpp io/certs/thumbprint.hpp
  SOURCES io/ask.cpp io/certs/haproxy_check.cpp
    io/certs/choice.cpp io/certs/fields.cpp io/certs/folders.cpp io/certs/pem.cpp io/certs/report.cpp io/certs/stand_in.cpp
    io/certs/thumbprint.cpp
  DEPENDS muster::base::io OpenSSL::SSL Boost::json)

add_executable(muster-edge-certs io/certs/program.cpp)
target_link_libraries(muster-edge-certs PRIVATE muster_options muster::edge::certs)
set_target_properties(muster-edge-certs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
