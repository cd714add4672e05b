muster_test(network_core_test LABEL unit
  SOURCES unit/network/address_request_test.cpp unit/network/container_dns_test.cpp
    unit/network/cni_test.cpp unit/network/dcos_overlay_test.cpp unit/network/files_test.cpp unit/network/tunnel_plan_test.cpp
    unit/network/previous_ranges_test.cpp
  DEPENDS muster::network::core)
muster_fuzzer(network_cni_fuzz muster::network::core)
muster_fuzzer(network_files_fuzz muster::network::core)

# The plugin as the Mesos agent runs it. bench/run network uses more containers.
set(cni_test e2e/cni_test.py $<TARGET_FILE:muster-cni>)
foreach(case traffic ports boot several refusals versions)
  muster_script_test("network: muster-cni on one node: ${case}" LABELS e2e asan TIMEOUT 200 COMMAND ${cni_test} ${case})
endforeach()
muster_script_test("network: muster-cni on one node: storm" PROCESSORS 2 COMMAND ${cni_test} storm 40)
muster_script_test("network: muster-cni on one node: kills" PROCESSORS 2 COMMAND ${cni_test} kills 160)
muster_script_test("network: muster-cni on one node: podman" LABELS long COMMAND ${cni_test} podman)
foreach(case check requests chaining host_ip shared_ports default_route udp_flows dns)
  muster_script_test("network: CNI specification: ${case}" LABELS e2e asan COMMAND e2e/cni_spec_test.py $<TARGET_FILE:muster-cni> ${case})
endforeach()
muster_script_test("network: the previous release's plugin shares files and tables with this one"
  COMMAND e2e/cni_spec_test.py $<TARGET_FILE:muster-cni> rollback)
muster_script_test("network: packet rules stop spoofing, leaks and outside hosts" COMMAND e2e/network_guard_test.py ${muster})
muster_script_test("network: containers with two networks resolve names while their daemon is stopped"
  COMMAND e2e/container_dns_test.py ${dev_and_muster})
muster_script_test("network: a saved nftables ruleset loads and carries traffic" COMMAND e2e/saved_ruleset_test.py ${dev_and_muster})

muster_script_test("network: containers reach each other on every host, despite restarts and deleted routes" TIMED TIMEOUT 500
  COMMAND e2e/network_test.py ${muster})
muster_script_test("network: each container gets an IP address, and faults are reported"
  COMMAND e2e/own_address_test.py ${dev_and_muster})
muster_script_test("network: nodes of a release without the overlay are excluded and reported"
  COMMAND e2e/network_older_test.py ${muster})
muster_script_test("network: nodes migrate from the DC/OS overlay one at a time" COMMAND e2e/network_adopt_test.py ${muster})

foreach(case repairs forwarding mtu agent adopt peers names)
  muster_script_test("network: faults are repaired or reported: ${case}" COMMAND e2e/network_health_test.py ${muster} ${case})
endforeach()
foreach(case subnet readd address routes)
  muster_script_test("network: containers survive a change: ${case}" COMMAND e2e/network_changes_test.py ${muster} ${case})
endforeach()
foreach(case previous_range saved_ruleset dns_port disabled_ipv6 upgrade)
  muster_script_test("network: running containers keep working: ${case}" COMMAND e2e/network_running_test.py ${muster} ${case})
endforeach()
foreach(case rulesets iptables nftables)
  muster_script_test("network: host firewalls: ${case}" COMMAND e2e/network_firewall_test.py ${muster} ${case})
endforeach()

# For bench/run network.
add_executable(network_load EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/network_load.cpp)
target_link_libraries(network_load PRIVATE muster_options)
add_executable(tunnel_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/tunnel_bench.cpp)
target_include_directories(tunnel_bench PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(tunnel_bench PRIVATE muster::network::overlay muster::cluster::core muster_options)
