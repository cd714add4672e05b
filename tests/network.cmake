muster_test(network_core_test LABEL unit PARSERS
  SOURCES unit/network/address_request_test.cpp unit/network/bgp_test.cpp unit/network/container_dns_test.cpp unit/network/container_labels_test.cpp
    unit/network/cni_test.cpp unit/network/dcos_overlay_test.cpp unit/network/files_test.cpp unit/network/tunnel_plan_test.cpp
    unit/network/new_containers_test.cpp unit/network/policy_test.cpp unit/network/previous_ranges_test.cpp unit/network/direct_routes_test.cpp unit/network/path_selector_test.cpp
  DEPENDS muster::network::core)
muster_fuzzer(network_bgp_fuzz muster::network::core)
muster_fuzzer(network_cni_fuzz muster::network::core)
muster_fuzzer(network_files_fuzz muster::network::core)
muster_fuzzer(network_policy_fuzz muster::network::core)

muster_pytest("network: muster-cni on one node" e2e/network/cni_test.py TIMEOUT 400)
muster_pytest("network: muster-cni follows the CNI specification" e2e/network/cni_spec_test.py TIMEOUT 400)
muster_pytest("network: muster-cni with concurrent and killed calls" e2e/network/cni_stress_test.py PROCESSORS 2 TIMEOUT 400)
muster_pytest("network: muster-cni with Podman" e2e/network/cni_podman_test.py LABELS long)

muster_pytest("network: containers reach each other on every host, despite restarts and deleted routes" e2e/network/network_test.py
  TIMED TIMEOUT 500)
muster_pytest("network: packet rules stop spoofing, leaks and outside hosts" e2e/network/network_guard_test.py)
muster_pytest("network: faults are repaired or reported" e2e/network/network_health_test.py TIMEOUT 500)
muster_pytest("network: containers survive changes of ranges, addresses and routes" e2e/network/network_changes_test.py TIMEOUT 500)
muster_pytest("network: running containers keep working" e2e/network/network_running_test.py TIMEOUT 500)
muster_pytest("network: host firewalls are reported or opened" e2e/network/network_firewall_test.py TIMEOUT 400)
muster_pytest("network: a firewall that blocks the overlay closes the gate, also in an owned table" e2e/network/overlay_gate_test.py
  LABELS extended TIMEOUT 400)
muster_pytest("network: nodes migrate from the DC/OS overlay one at a time" e2e/network/network_adopt_test.py)
muster_pytest("network: containers with two networks resolve names while their daemon is stopped" e2e/network/container_dns_test.py)
muster_pytest("network: a saved nftables ruleset loads and carries traffic" e2e/network/saved_ruleset_test.py)
muster_pytest("network: each container gets an IP address, and faults are reported" e2e/network/own_address_test.py)
muster_pytest("network: direct routes are probed, and fall back to the tunnel" e2e/routing/network_direct_test.py TIMED TIMEOUT 900)
muster_pytest("network: BIRD announces subnets to a router" e2e/routing/network_bgp_test.py TIMEOUT 500)
muster_pytest("network: nodes announce VIPs only while they serve them" e2e/routing/bgp_vips_test.py TIMEOUT 600)
muster_pytest("network: the documented BIRD router works" e2e/routing/bgp_peering_test.py SELECT bird_router TIMEOUT 600)
muster_pytest("network: the documented FRR router, local settings and link-local peers work" e2e/routing/bgp_peering_test.py
  SELECT "not bird_router" LABELS long TIMEOUT 600)
muster_pytest("direct return: the tunnel, its filter, repairs and changes of mode" e2e/routing/relay_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("direct return: IPv6" e2e/routing/relay_ipv6_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("direct return: connections survive changes of their app" e2e/routing/app_changes_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("direct return: old conntrack entries do not capture reused ports" e2e/routing/reused_ports_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("direct return: the commands show the mode and name each fault" e2e/routing/relay_diagnosis_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("network: outside clients lose only their connections to a dead node" e2e/routing/task_node_failure_test.py
  LABELS extended TIMEOUT 600)
muster_pytest("network: outside clients reach announced VIPs" e2e/routing/lb_outside_test.py TIMEOUT 500)
muster_pytest("network: lb.forward_accept opens no VIP to other hosts" e2e/routing/other_hosts_test.py TIMEOUT 400)
muster_pytest("network: moved connections of outside clients are reset" e2e/routing/masquerading_test.py LABELS extended TIMEOUT 500)
muster_pytest("network: keepalived moves the next hop of the VIPs only when needed" e2e/routing/floating_address_test.py
  SELECT vips LABELS extended TIMEOUT 600)
muster_pytest("network: keepalived moves the address of the ingress only when needed" e2e/routing/floating_address_test.py
  SELECT ingress LABELS extended TIMEOUT 600)
set(main_entry_node_cases "see_the_client or is_added or scales or small_mtu")
muster_pytest("network: direct return keeps connections when entry nodes change" e2e/routing/entry_nodes_test.py
  SELECT "${main_entry_node_cases}" LABELS extended TIMEOUT 600)
muster_pytest("network: direct return keeps connections through failures, drains and restarts" e2e/routing/entry_nodes_test.py
  SELECT "not (${main_entry_node_cases})" LABELS long TIMEOUT 900)
muster_pytest("network: an upgrade and a rollback break no connection with direct return" e2e/routing/direct_return_upgrade_test.py
  LABELS long TIMEOUT 600)
if(MUSTER_BPF)
  muster_pytest("bpf: outside clients reach announced VIPs" e2e/routing/lb_outside_test.py LABELS bpf TIMEOUT 500)
  muster_pytest("bpf: moved connections of outside clients are reset" e2e/routing/masquerading_test.py LABELS bpf TIMEOUT 500)
  set_property(TEST "bpf: outside clients reach announced VIPs" "bpf: moved connections of outside clients are reset"
    APPEND PROPERTY ENVIRONMENT MUSTER_LB_DRIVER=bpf)
endif()

muster_pytest("policy: containers stay closed through launches, restarts and damaged rules" e2e/policy/policy_test.py TIMED TIMEOUT 500)
muster_pytest("policy: the rules follow changes of the nodes cheaply" e2e/policy/policy_nodes_test.py)
muster_pytest("policy: labels protect by default, also while a container starts" e2e/policy/policy_defaults_test.py)
muster_pytest("policy: the kernel's verdicts match an independent model" e2e/policy/policy_model_test.py)
muster_pytest("policy: a sample of callers keep their identity on every path" e2e/policy/policy_matrix_test.py)
muster_pytest("policy: all callers keep their identity on every path" e2e/policy/policy_matrix_test.py LABELS long TIMEOUT 3000)
set_property(TEST "policy: all callers keep their identity on every path" APPEND PROPERTY ENVIRONMENT POLICY_MATRIX=all)
muster_pytest("docker: a sample of the reachability table" docker/reachability_test.py SELECT "sample and not long" LABELS docker TIMEOUT 600)
muster_pytest("docker: the reachability table, with both engines and the last release" docker/reachability_test.py SELECT "not sample" LABELS long TIMEOUT 1800)
muster_pytest("policy: a sample of Docker callers and targets" docker/docker_policy_test.py SELECT "sample and not long" LABELS docker TIMEOUT 600)
muster_pytest("policy: all Docker callers and targets, with both engines" docker/docker_policy_test.py SELECT whole LABELS long TIMEOUT 1800)
muster_pytest("policy: the example of the manual isolates two tenants" e2e/policy/policy_example_test.py)
if(MUSTER_BPF)
  muster_pytest("policy: the example with the bpf driver" e2e/policy/policy_example_test.py LABELS bpf TIMEOUT 500)
  set_tests_properties("policy: the example with the bpf driver" PROPERTIES ENVIRONMENT_MODIFICATION MUSTER_LB_DRIVER=set:bpf)
endif()

# For bench/run network and bench/run policy.
add_executable(network_load EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/network/network_load.cpp)
target_link_libraries(network_load PRIVATE muster_options)
add_executable(tunnel_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/network/tunnel_bench.cpp)
target_include_directories(tunnel_bench PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(tunnel_bench PRIVATE muster::network::overlay muster::cluster::core muster_options)
