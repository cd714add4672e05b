muster_test(network_core_test LABEL unit
  SOURCES unit/network/cni_test.cpp unit/network/dcos_overlay_test.cpp unit/network/files_test.cpp unit/network/tunnel_plan_test.cpp
  DEPENDS muster::network::core)
muster_fuzzer(network_cni_fuzz muster::network::core)
muster_fuzzer(network_files_fuzz muster::network::core)

# The plugin as the Mesos agent runs it, on a node in namespaces of its own. More containers: bench/run network.
foreach(case "traffic" "ports" "boot" "several" "refusals" "versions" "podman" "storm 40" "kills 160")
  string(REPLACE " " ";" arguments "${case}")
  list(GET arguments 0 name)
  add_test(NAME "network: muster-cni on one node: ${name}"
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/cni_test.py $<TARGET_FILE:muster-cni> ${arguments})
  set_tests_properties("network: muster-cni on one node: ${name}" PROPERTIES
    LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)
endforeach()

add_test(NAME "network: nodes of an earlier release take no part, and are named"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/network_older_test.py $<TARGET_FILE:muster>)
set_tests_properties("network: nodes of an earlier release take no part, and are named" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

add_test(NAME "network: containers reach each other on every host, whatever happens to daemons and entries"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/network_test.py $<TARGET_FILE:muster>)
set_tests_properties("network: containers reach each other on every host, whatever happens to daemons and entries" PROPERTIES
  LABELS "e2e;timing" PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

add_test(NAME "network: nodes leave DC/OS's overlay one at a time"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/network_adopt_test.py $<TARGET_FILE:muster>)
set_tests_properties("network: nodes leave DC/OS's overlay one at a time" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

# For bench/run network.
add_executable(network_load EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/network_load.cpp)
target_link_libraries(network_load PRIVATE muster_options)
add_executable(tunnel_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/tunnel_bench.cpp)
target_include_directories(tunnel_bench PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(tunnel_bench PRIVATE muster::network::overlay muster::cluster::core muster_options)
