# In a unity unit, the names Plan, Change and nft of these tests would be ambiguous.
set_source_files_properties(unit/lb/forward_test.cpp unit/lb/ipvs_plan_test.cpp unit/lb/netlink_test.cpp
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

muster_test(lb_core_test LABEL unit
  SOURCES unit/lb/calls_test.cpp unit/lb/connect_attempts_test.cpp unit/lb/driver_limits_test.cpp unit/lb/range_conflicts_test.cpp unit/lb/forward_test.cpp unit/lb/ipset_protocol_test.cpp unit/lb/netns_test.cpp unit/lb/outliers_test.cpp unit/lb/plan_test.cpp unit/lb/slots_test.cpp unit/lb/slow_start_test.cpp unit/lb/probe_schedule_test.cpp unit/lb/vip_table_test.cpp
    unit/lb/vip_outages_test.cpp unit/lb/burst_buffer_test.cpp unit/lb/direct_return_test.cpp unit/lb/read_scheduler_test.cpp unit/lb/read_scheduler_sim_test.cpp
    unit/lb/departed_tasks_test.cpp unit/lb/superseded_test.cpp unit/lb/canary_test.cpp unit/lb/least_connections_test.cpp unit/lb/least_connections_sim_test.cpp
  DEPENDS muster::lb::core)
muster_test(lb_io_test LABEL unit
  SOURCES unit/lb/balancer_test.cpp unit/lb/connections_test.cpp unit/lb/fake_driver_test.cpp unit/lb/ipset_client_test.cpp unit/lb/ipvs_plan_test.cpp unit/lb/limits_test.cpp unit/lb/netlink_test.cpp unit/lb/programmer_test.cpp unit/lb/backend_prober_test.cpp
    unit/lb/removed_slots_test.cpp
  DEPENDS muster::lb::io)

muster_test(balancing_sim_test LABEL sim SOURCES sim/balancing_sim_test.cpp sim/loaded_vip.cpp DEPENDS muster::lb::core)

muster_fuzzer(netns_fuzz muster::lb::core)

# Tests the bpf driver's stub in every build: its symbols take precedence over the library's.
set(absent)
if(MUSTER_BPF)
  set(absent ${PROJECT_SOURCE_DIR}/lb/io/bpf/absent.cpp)
endif()
muster_test(lb_bpf_absent_test LABEL unit
  SOURCES unit/lb/bpf_absent_test.cpp ${absent}
  DEPENDS muster::lb::io)

add_library(muster_test_netns STATIC support/ipset_helper.cpp support/netns.cpp support/sockets.cpp)
target_include_directories(muster_test_netns PUBLIC ${PROJECT_SOURCE_DIR})
target_compile_definitions(muster_test_netns PRIVATE "MUSTER_IPSET=\"${PROJECT_BINARY_DIR}/muster-ipset\"")
target_link_libraries(muster_test_netns PUBLIC muster::base Threads::Threads PRIVATE muster_options)

muster_test(firewall_test LABEL scenario SOURCES scenarios/firewall_test.cpp DEPENDS muster::base::firewall muster_test_netns)

muster_test(lb_netns_test LABEL unit THREADS
  SOURCES unit/lb/calls_io_test.cpp unit/lb/netns_opener_test.cpp
  DEPENDS muster::lb::calls muster::lb::io muster_test_netns)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  muster_script_test("other systems: a kernel that cannot report the type of a namespace" LABELS unit TIMEOUT 60
    COMMAND support/older_kernel.py 3.10 $<TARGET_FILE:lb_netns_test>)
endif()

# A muster-ipset without the `ipvs` match and the rare set type hash:net,net, so that rule repair can be tested on
# kernels without IPVS.
if(TARGET muster-ipset)
  set(without_ipvs)
  foreach(file main.cpp rules.cpp rules.hpp run.cpp run.hpp sets.cpp sets.hpp)
    add_custom_command(OUTPUT without_ipvs/${file}
      COMMAND sed -e "s/ -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ//" -e "s/hash:net,net/hash:ip,port,ip/"
        ${PROJECT_SOURCE_DIR}/lb/ipset/${file} > without_ipvs/${file}
      DEPENDS ${PROJECT_SOURCE_DIR}/lb/ipset/${file} VERBATIM)
    list(APPEND without_ipvs ${CMAKE_CURRENT_BINARY_DIR}/without_ipvs/${file})
  endforeach()
  add_executable(muster_ipset_without_ipvs ${without_ipvs})
  set_target_properties(muster_ipset_without_ipvs PROPERTIES UNITY_BUILD "${tests_together}")
  target_link_libraries(muster_ipset_without_ipvs PRIVATE muster_options ipset)
  muster_test(lb_ipset_test LABEL unit
    SOURCES unit/lb/ipset_rules_test.cpp
    DEPENDS muster::lb::io muster_test_netns)
  target_compile_definitions(lb_ipset_test PRIVATE "MUSTER_IPSET_WITHOUT_IPVS=\"$<TARGET_FILE:muster_ipset_without_ipvs>\"")
  add_dependencies(lb_ipset_test muster_ipset_without_ipvs)
endif()

set(scenarios affinity container driver flow forward iptables life namespace namespace_size node policy refusal route size traffic)
list(APPEND scenarios balancing counter lookup notification optional_rules route_change traffic_metrics udp_response)
list(TRANSFORM scenarios REPLACE "(.+)" "scenarios/lb_\\1_test.cpp")
if(MUSTER_BPF)
  list(APPEND scenarios scenarios/lb_bpf_test.cpp)
  set_source_files_properties(scenarios/lb_bpf_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # it includes libbpf
endif()
muster_test(lb_scenarios LABEL scenario SOURCES ${scenarios} DEPENDS muster_test_netns muster::lb::io)
if(TARGET muster-ipset)
  add_dependencies(lb_scenarios muster-ipset)
endif()

# The same scenarios with the bpf driver, each in a separate cgroup and BPF file system.
if(MUSTER_BPF)
  target_compile_definitions(lb_scenarios PRIVATE MUSTER_HAS_BPF)
  doctest_discover_tests(lb_scenarios TEST_PREFIX "bpf:" TEST_LIST lb_scenarios_bpf
    EXTRA_ARGS --no-version  # any argument will do: doctest's script derives its file name from the arguments
    PROPERTIES LABELS lb LABELS scenario LABELS bpf TIMEOUT 300 SKIP_RETURN_CODE 77 ENVIRONMENT MUSTER_LB_DRIVER=bpf)
endif()

muster_pytest("namespaces: a daemon without CAP_SYS_ADMIN serves a container that bypasses the node" e2e/lb/namespace_test.py TIMED)
muster_pytest("lb: without a usable driver, DNS serves all names except those of VIPs" e2e/lb/unbalanced_test.py TIMEOUT 120)
muster_pytest("lb: exhausted source ports are named" e2e/lb/source_ports_test.py)
muster_pytest("lb: a VIP whose backends all fail is a problem until one recovers" e2e/lb/vip_outage_test.py)
muster_pytest("lb: least_connections and canaries" e2e/lb/balancing_test.py)
muster_pytest("lb: a restart keeps the backends, and flows to a missing VIP are flushed" e2e/lb/lb_restart_test.py SELECT "not slow")
muster_pytest("lb: a restart does not hide a VIP without backends, or wait for a dead agent" e2e/lb/lb_restart_test.py SELECT slow LABELS long TIMEOUT 600)
muster_pytest("lb: VIP and egress connections that begin during a firewall reload complete" e2e/lb/firewall_reload_test.py)
muster_pytest("lb: dead connections end, and working ones stay" e2e/lb/dead_connections_test.py LABELS e2e extended TIMEOUT 600)
muster_pytest("lb: a UDP flow that begins while rules are missing recovers" e2e/lb/udp_repair_test.py)
muster_pytest("service map: callers on the host network and in containers are identified" e2e/lb/calls_test.py)
muster_pytest("service map: failing connections count once, and every node lists a crash" e2e/lb/failing_calls_test.py)
if(TARGET muster-ipset)
  muster_pytest("muster-ipset: accepts only numeric input for muster's sets" e2e/lb/ipset_test.py LABELS unit TIMEOUT 60)
endif()

foreach(client curl nginx postgresql redis iperf3 prometheus dig)
  muster_script_test("clients: ${client} keeps working while backends change" LABELS long TIMEOUT 400
    COMMAND clients/clients_test.py ${dev_and_muster} ${PROJECT_SOURCE_DIR} ${client})
endforeach()
# Docker and firewalld are unpacked into build/firewalls and run in namespaces. They are never installed.
foreach(case docker docker-ipv6 docker-legacy docker-network firewalld firewalld-docker)
  muster_script_test("firewalls: ${case} coexists with muster" LABELS long TIMEOUT 600
    COMMAND firewalls/firewalls_test.py ${muster} ${PROJECT_SOURCE_DIR}/build/firewalls ${case})
endforeach()
muster_pytest("firewalls: the printed commands open firewalld for the overlay" firewalls/firewalld_overlay_test.py LABELS long TIMEOUT 600)
muster_pytest("docker: names, VIPs and the overlay on two nodes" docker/docker_test.py SELECT "native and not long" LABELS docker TIMEOUT 600)
muster_pytest("docker: direct return reaches a bridge container" docker/docker_return_test.py LABELS docker)
muster_pytest("docker: restarts under load, and problems" docker/docker_test.py SELECT "native and long" LABELS long TIMEOUT 900)
foreach(selection trixie sid upgrade)
  muster_pytest("docker: newer engines (${selection})" docker/docker_test.py SELECT ${selection} LABELS long TIMEOUT 1200)
endforeach()

# For bench/run lb.
add_executable(lb_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/lb_bench.cpp)
target_include_directories(lb_bench PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(lb_bench PRIVATE muster::lb::io muster::dns::io muster_options)

# For bench/run kube.
add_executable(flow_load EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/kube/flow_load.cpp)
target_link_libraries(flow_load PRIVATE muster_options)

# For bench/run namespaces.
add_executable(lb_namespace_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/namespaces/lb_namespace_bench.cpp)
target_link_libraries(lb_namespace_bench PRIVATE muster_test_main muster_test_netns muster::lb::io)
