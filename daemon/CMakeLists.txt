find_package(CLI11 REQUIRED)
find_package(prometheus-cpp REQUIRED COMPONENTS core)

# Apart from the program, so that tests can reach the configuration.
muster_library(daemon::config
  HEADERS cluster_peers.hpp config.hpp config_section.hpp config_values.hpp
  SOURCES config.cpp config_dns.cpp config_document.cpp config_edge.cpp config_marathon.cpp config_networks.cpp config_overrides.cpp config_section.cpp
    cluster_peers.cpp config_together.cpp config_values.cpp config_vips.cpp
  DEPENDS muster::base muster::cluster::core muster::dns::core muster::edge::core muster::lb::core muster::mesos::io muster::network::core)

muster_library(daemon::parts
  HEADERS access_of.hpp agent_place.hpp changes.hpp control.hpp identity.hpp kept_names.hpp key_rings.hpp notify.hpp only_one.hpp
    port_owner.hpp saver.hpp upstreams.hpp
  SOURCES access_of.cpp agent_place.cpp changes.cpp control.cpp identity.cpp kept_names.cpp key_rings.cpp notify.cpp only_one.cpp
    port_owner.cpp saver.cpp upstreams.cpp
  DEPENDS muster::base::io muster::cluster::core muster::dns::io muster::gossip::core Boost::json prometheus-cpp::core)

muster_library(daemon::system
  HEADERS system.hpp
  SOURCES system.cpp
  DEPENDS muster::base::http muster::lb::io)

muster_library(daemon::address
  HEADERS own_address.hpp
  SOURCES own_address.cpp
  DEPENDS muster::daemon::config muster::base::io muster::mesos::core)

muster_library(daemon::vips
  HEADERS address_guard.hpp host_cache.hpp static_vips.hpp
  SOURCES address_guard.cpp host_cache.cpp static_vips.cpp
  DEPENDS muster::daemon::config muster::base::io muster::cluster::core muster::dns::io muster::lb::core)

muster_library(daemon::publishers
  HEADERS publishers.hpp
  SOURCES publishers.cpp
  DEPENDS muster::daemon::config muster::cluster::core muster::gossip::io)

muster_library(daemon::listings
  HEADERS calls.hpp listings.hpp rehearsal.hpp vip_feed.hpp
  SOURCES calls.cpp listings.cpp rehearsal.cpp vip_feed.cpp
  DEPENDS muster::base muster::cluster::core muster::daemon::programs muster::lb::io Boost::json)

muster_library(daemon::programs
  HEADERS arrival.hpp connection_sums.hpp failed_checks.hpp restart_times.hpp watched_lists.hpp
  SOURCES arrival.cpp connection_sums.cpp failed_checks.cpp restart_times.cpp watched_lists.cpp
  DEPENDS muster::base muster::base::io muster::gossip::core muster::metrics)

# Of the parts it judges it needs the headers alone.
muster_library(daemon::judgement
  HEADERS judgement.hpp lost_nodes.hpp unserved_vips.hpp
  SOURCES judgement.cpp lost_nodes.cpp unserved_vips.cpp
  DEPENDS muster::base::io)

# By itself, so that a commit compiles nothing else anew.
set(revision ${CMAKE_CURRENT_BINARY_DIR}/revision.cpp)
add_custom_target(muster_revision BYPRODUCTS ${revision}
  COMMAND ${CMAKE_COMMAND} -DOUT=${revision} -DSOURCE=${PROJECT_SOURCE_DIR} -DGIVEN=${MUSTER_REVISION}
    -P ${PROJECT_SOURCE_DIR}/cmake/Revision.cmake VERBATIM)
add_library(muster_version STATIC ${revision})
target_compile_definitions(muster_version PUBLIC MUSTER_VERSION="${PROJECT_VERSION}")
target_include_directories(muster_version PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(muster_version PRIVATE muster_options)
add_dependencies(muster_version muster_revision)

add_executable(muster api.cpp api_arrived.cpp api_calls.cpp api_connections.cpp api_connectivity.cpp api_edge.cpp api_marathon.cpp api_mesos_dns.cpp api_networks.cpp api_status.cpp api_vip_changes.cpp
  command_help.cpp command_line.cpp container_settings.cpp daemon.cpp daemon_vips.cpp node_listeners.cpp
  connection_resets.cpp daemon_drain.cpp drain_support.cpp
  daemon_edge.cpp daemon_problems.cpp daemon_requests.cpp daemon_state.cpp daemon_watch.cpp logging.cpp main.cpp marathons.cpp mesh.cpp
  mesh_agent.cpp mesh_keys.cpp mesh_place.cpp network_adoption.cpp networks.cpp networks_status.cpp next_start.cpp node_calls.cpp open_connections.cpp options.cpp path_watch.cpp
  preflight.cpp preflight_networks.cpp questions.cpp reach.cpp served_folders.cpp
  agent_cni_check.cpp networks_changes.cpp networks_problems.cpp)
target_include_directories(muster PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(muster PRIVATE muster_options muster_version muster::daemon::address muster::daemon::config muster::daemon::judgement muster::daemon::listings
  muster::daemon::parts muster::daemon::programs muster::daemon::publishers muster::daemon::system muster::cli muster::cli::keys
  muster::cluster::core muster::dns::io muster::edge::io muster::gossip::io muster::lb::calls muster::lb::io muster::marathon::io muster::mesos::io
  muster::daemon::vips muster::metrics muster::network::overlay
  muster::metrics::page muster::allocator
  Boost::json CLI11::CLI11 spdlog::spdlog)
set_target_properties(muster PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})

