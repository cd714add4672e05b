muster_library(network::core
  HEADERS core/address_request.hpp core/addresses.hpp core/cni.hpp core/docker_containers.hpp core/container_dns.hpp core/container_file.hpp core/dcos_overlay.hpp core/json_fields.hpp core/node_file.hpp core/tunnel_plan.hpp
    core/policy.hpp core/previous_ranges.hpp core/bgp.hpp core/bird_config.hpp core/direct_routes.hpp core/path_selector.hpp
  SOURCES core/address_request.cpp core/addresses.cpp core/cni.cpp core/docker_containers.cpp core/container_dns.cpp core/container_file.cpp core/dcos_overlay.cpp core/json_fields.cpp core/node_file.cpp core/tunnel_plan.cpp
    core/policy.cpp core/previous_ranges.cpp core/bgp.cpp core/bird_config.cpp core/direct_routes.cpp core/path_selector.cpp
  DEPENDS muster::base Boost::json)

muster_library(network::io
  HEADERS io/state_directory.hpp io/links.hpp io/listeners.hpp io/rule_writer.hpp io/rules.hpp io/rules_schema.hpp io/uplinks.hpp
    io/policy_egress.hpp io/policy_rule_writer.hpp io/policy_reader.hpp io/policy_remote.hpp io/policy_schema.hpp io/policy_table.hpp
  SOURCES io/state_directory.cpp io/links.cpp io/links_source_routing.cpp io/listeners.cpp io/rules.cpp io/rules_schema.cpp io/uplinks.cpp
    io/policy_egress.cpp io/policy_rule_writer.cpp io/policy_reader.cpp io/policy_remote.cpp io/policy_schema.cpp io/policy_table.cpp
  DEPENDS muster::network::core muster::base::netlink)

# Started for each container, so a launch waits for all that it loads: with every library in it, the C library too, it
# takes half of the time.
add_executable(muster-cni io/cni/attach.cpp io/cni/check.cpp io/cni/detach.cpp io/cni/main.cpp io/cni/common.cpp io/cni/resolver.cpp)
target_include_directories(muster-cni PRIVATE ${PROJECT_SOURCE_DIR})
set_target_properties(muster-cni PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(muster-cni PRIVATE muster_options)
find_library(MUSTER_JSON_ARCHIVE libboost_json.a)
if(MUSTER_SANITIZE OR MUSTER_PORTABLE OR NOT MUSTER_JSON_ARCHIVE)
  target_link_libraries(muster-cni PRIVATE muster::network::io)
else()
  set_target_properties(muster-cni PROPERTIES MUSTER_STATIC ON)
  target_link_options(muster-cni PRIVATE -Wl,--gc-sections)
  foreach(part network_io network_core base_netlink base_system base)  # as files, which bring no shared libraries along
    target_link_libraries(muster-cni PRIVATE $<TARGET_FILE:muster_${part}>)
    add_dependencies(muster-cni muster_${part})
  endforeach()
  target_link_libraries(muster-cni PRIVATE ${MUSTER_JSON_ARCHIVE})
endif()

# What the daemon does between nodes; muster-cni needs nothing of it.
muster_library(network::overlay
  HEADERS io/overlay.hpp io/overlay_reconciler.hpp io/path_probe.hpp io/pmtu_prober.hpp io/removal.hpp io/tunnel.hpp io/tunnel_guard.hpp io/tunnel_messages.hpp io/tunnel_watch.hpp
    io/bgp_sessions.hpp io/vip_lease.hpp io/vip_obstacles.hpp
    io/container_links.hpp io/firewall_rule.hpp io/firewall_trace.hpp io/kernel_requirements.hpp io/overlay_inspection.hpp io/path_checks.hpp
    io/egress_filter.hpp io/policy_connections.hpp io/policy_enforcer.hpp io/direct_guard.hpp io/direct_router.hpp io/route_probe.hpp
  SOURCES io/overlay.cpp io/overlay_reconciler.cpp io/path_probe.cpp io/pmtu_prober.cpp io/removal.cpp io/tunnel.cpp io/tunnel_device.cpp io/tunnel_entries.cpp io/tunnel_guard.cpp
    io/tunnel_watch.cpp io/bgp_sessions.cpp io/vip_lease.cpp io/vip_obstacles.cpp
    io/container_links.cpp io/firewall_rule.cpp io/firewall_trace.cpp io/firewall_xt.cpp io/kernel_requirements.cpp io/overlay_inspection.cpp io/path_checks.cpp
    io/path_checks_firewall.cpp
    io/egress_filter.cpp io/policy_connections.cpp io/policy_enforcer.cpp io/direct_guard.cpp io/direct_router.cpp io/route_probe.cpp
  DEPENDS muster::network::io muster::base::io)
