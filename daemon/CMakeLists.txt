find_package(prometheus-cpp REQUIRED COMPONENTS core)

# A separate library, so that a new commit recompiles nothing else.
set(revision ${CMAKE_CURRENT_BINARY_DIR}/revision.cpp)
add_custom_target(muster_revision BYPRODUCTS ${revision}
  COMMAND ${CMAKE_COMMAND} -DOUT=${revision} -DSOURCE=${PROJECT_SOURCE_DIR} -DGIVEN=${MUSTER_REVISION}
    -P ${PROJECT_SOURCE_DIR}/cmake/Revision.cmake VERBATIM)
add_library(muster_version STATIC ${revision})
target_compile_definitions(muster_version PUBLIC MUSTER_VERSION="${PROJECT_VERSION}")
target_include_directories(muster_version PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(muster_version PRIVATE muster_options)
add_dependencies(muster_version muster_revision)

muster_library(daemon
  DIRECTORIES . apps diagnosis dns edge gossip health http lb lifecycle marathon mesos network policy queries relay self_test state static_vips
  DEPENDS muster_version muster::api muster::config muster::host
    muster::cluster::core muster::dns::io muster::edge::io muster::gossip::io muster::lb::calls muster::lb::io muster::lb::relay
    muster::marathon::io muster::mesos::io muster::network::overlay muster::metrics muster::metrics::page
    Boost::json prometheus-cpp::core spdlog::spdlog)

# Each unity unit spends about 5 s on the shared headers, so small directories share a unit.
foreach(group "apps;diagnosis" "dns;edge" "health;http" "marathon;mesos" "lifecycle;state" "network;relay" "policy;static_vips")
  list(JOIN group _ name)
  list(TRANSFORM group APPEND /*.cpp)
  file(GLOB sources ${group})
  set_source_files_properties(${sources} PROPERTIES UNITY_GROUP ${name})
endforeach()
set_source_files_properties(daemon.cpp PROPERTIES UNITY_GROUP lifecycle_state)
