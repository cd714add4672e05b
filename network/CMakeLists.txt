muster_library(network::core
  HEADERS core/address_request.hpp core/addresses.hpp core/cni.hpp core/docker_containers.hpp core/container_dns.hpp core/container_file.hpp core/dcos_overlay.hpp core/json_fields.hpp core/node_file.hpp core/tunnel_plan.hpp
    core/new_containers.hpp core/policy.hpp core/previous_ranges.hpp core/bgp.hpp core/bird_config.hpp core/direct_routes.hpp core/path_selector.hpp
  SOURCES core/address_request.cpp core/addresses.cpp core/cni.cpp core/docker_containers.cpp core/container_dns.cpp core/container_file.cpp core/dcos_overlay.cpp core/json_fields.cpp core/node_file.cpp core/tunnel_plan.cpp
    core/new_containers.cpp core/policy.cpp core/previous_ranges.cpp core/bgp.cpp core/bird_config.cpp core/direct_routes.cpp core/path_selector.cpp
  DEPENDS muster::base Boost::json)

muster_library(network::io
  HEADERS io/state_directory.hpp io/links.hpp io/listeners.hpp io/rules.hpp io/rules_schema.hpp io/uplinks.hpp
    io/policy/policy_egress.hpp io/policy/policy_rule_writer.hpp io/policy/policy_reader.hpp io/policy/policy_remote.hpp io/policy/policy_schema.hpp io/policy/policy_table.hpp
  SOURCES io/state_directory.cpp io/links.cpp io/links_source_routing.cpp io/listeners.cpp io/rules.cpp io/rules_schema.cpp io/uplinks.cpp
    io/policy/policy_egress.cpp io/policy/policy_rule_writer.cpp io/policy/policy_reader.cpp io/policy/policy_remote.cpp io/policy/policy_schema.cpp io/policy/policy_table.cpp
  DEPENDS muster::network::core muster::base::netlink)

# Started for each container, so a launch waits for all that it loads: with every library in it, the C library too, it
# takes half of the time.
add_executable(muster-cni io/cni/attach.cpp io/cni/check.cpp io/cni/detach.cpp io/cni/main.cpp io/cni/common.cpp io/cni/resolver.cpp)
target_include_directories(muster-cni PRIVATE ${PROJECT_SOURCE_DIR})
set_target_properties(muster-cni PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(muster-cni PRIVATE muster_options)
if(MUSTER_PRIVATE_LIBSTDCXX)
  set_target_properties(muster-cni PROPERTIES INSTALL_RPATH $ORIGIN/../../lib/muster)  # from libexec/cni
endif()
find_library(MUSTER_JSON_ARCHIVE libboost_json.a)
if(MUSTER_SANITIZE OR MUSTER_PORTABLE OR NOT MUSTER_JSON_ARCHIVE)
  target_link_libraries(muster-cni PRIVATE muster::network::io)
else()
  set_target_properties(muster-cni PROPERTIES MUSTER_STATIC ON)
  if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug")  # only optimized builds are static, and a search path crashes them
    set_target_properties(muster-cni PROPERTIES SKIP_BUILD_RPATH ON INSTALL_RPATH "")
  endif()
  target_link_options(muster-cni PRIVATE -Wl,--gc-sections)
  foreach(part network_io network_core base_netlink base_system base)  # as files, which bring no shared libraries along
    target_link_libraries(muster-cni PRIVATE $<TARGET_FILE:muster_${part}>)
    add_dependencies(muster-cni muster_${part})
  endforeach()
  target_link_libraries(muster-cni PRIVATE ${MUSTER_JSON_ARCHIVE})
endif()

# What the daemon does between nodes; muster-cni needs nothing of it.
muster_library(network::overlay
  HEADERS io/overlay/overlay.hpp io/overlay/overlay_reconciler.hpp io/overlay/path_probe.hpp io/overlay/pmtu_prober.hpp io/overlay/removal.hpp io/overlay/tunnel.hpp io/overlay/tunnel_guard.hpp io/overlay/tunnel_messages.hpp io/overlay/tunnel_watch.hpp
    io/bgp/bgp_sessions.hpp io/bgp/vip_lease.hpp io/bgp/vip_obstacles.hpp
    io/overlay/container_links.hpp io/overlay/kernel_requirements.hpp io/overlay/overlay_inspection.hpp io/overlay/path_checks.hpp
    io/policy/egress_filter.hpp io/policy/policy_connections.hpp io/policy/policy_enforcer.hpp io/direct/direct_guard.hpp io/direct/direct_router.hpp io/direct/route_probe.hpp
  SOURCES io/overlay/overlay.cpp io/overlay/overlay_reconciler.cpp io/overlay/path_probe.cpp io/overlay/pmtu_prober.cpp io/overlay/removal.cpp io/overlay/tunnel.cpp io/overlay/tunnel_entries.cpp io/overlay/tunnel_guard.cpp
    io/overlay/tunnel_watch.cpp io/bgp/bgp_sessions.cpp io/bgp/vip_lease.cpp io/bgp/vip_obstacles.cpp
    io/overlay/container_links.cpp io/overlay/kernel_requirements.cpp io/overlay/overlay_inspection.cpp io/overlay/path_checks.cpp
    io/overlay/path_checks_firewall.cpp
    io/policy/egress_filter.cpp io/policy/policy_connections.cpp io/policy/policy_enforcer.cpp io/direct/direct_guard.cpp io/direct/direct_router.cpp io/direct/route_probe.cpp
  DEPENDS muster::network::io muster::base::firewall muster::base::vxlan muster::base::io)
