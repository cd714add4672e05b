# Tests on the kernels of Debian 11, 12 and 13, in virtual machines. The machines are emulated, and therefore slow.
set(kernels debian11 debian12 debian13)

# muster_vm_test(<name> <kernel> <labels> <command> [<option of vm/run>...])
function(muster_vm_test name kernel labels command)
  set(timeout 1500)
  if(long IN_LIST labels)
    set(timeout 5400)
  endif()
  if(command MATCHES "MUSTER_LB_DRIVER=ipvs")  # as the packaged unit does; Linux 5.10 does not load it on demand
    string(PREPEND command "modprobe ip_vs && ")
  endif()
  math(EXPR with_download "${timeout} + 300")
  muster_script_test("${kernel}: ${name}" LABELS ${labels} TIMEOUT ${with_download} PROCESSORS 4
    COMMAND vm/run -k ${kernel} -t ${timeout} ${ARGN} "cd '${CMAKE_CURRENT_SOURCE_DIR}' && ${command}")
endfunction()
set(scenarios "'$<TARGET_FILE:lb_scenarios>' -nc -d")
set(pytest "'${Python3_EXECUTABLE}' -m pytest")
set(ipvs "MUSTER_LB_DRIVER=ipvs")
set(ipvs_iptables "MUSTER_LB_DRIVER=ipvs MUSTER_LB_GUARD=iptables")

muster_pytest("kernels: every feature carries traffic on this machine's kernel" e2e/daemon/every_feature_test.py TIMEOUT 500)
muster_pytest("kernels: the interface for systemd-resolved on this machine's kernel" e2e/dns/resolved_interface_test.py)

# In CI. Linux 5.10 has the most features as modules.
muster_vm_test("every feature carries traffic, and missing features are named" debian11 vm
  "${pytest} vm/missing_features_test.py e2e/daemon/every_feature_test.py e2e/dns/dns_musl_test.py::test_fallback_serves_as_soon_as_the_daemon_has_crashed e2e/policy/policy_test.py::test_container_on_dockers_bridge_keeps_its_rules_while_its_link_exists && ${scenarios} '-tc=*follow*Docker*,refused*connections*are*counted*,*used*VIPs*,conntrack*is*listed*,*lost*notification*,notifications:*,least_connections:*new*,least_connections:*the*rules*'")
foreach(kernel debian12 debian13)
  muster_vm_test("every feature carries traffic" ${kernel} vm "${pytest} e2e/daemon/every_feature_test.py")
endforeach()

# The main scenarios, and every scenario that needs IPVS.
set(main_scenarios "*contract*,a*forwarded*and*a*local*,what*has*no*backend*,refused*connections*are*counted*,udp*and*IPv6*,least_connections:*new*,canary:*three*,canary:*split*")
set(ipvs_scenarios "*ipvs*,*IPVS*,from*one*driver*,auto*takes*,what*the*kernel*refuses*,the*preflight*")
muster_vm_test("ipvs, main scenarios" debian12 vm "${ipvs} MUSTER_CONNECTS=500 ${scenarios} '-tc=${main_scenarios},${ipvs_scenarios}'")
muster_vm_test("ipvs, a lost zone" debian12 "vm;long" "${ipvs} ${pytest} e2e/cluster/zones_test.py -k reachable")
muster_vm_test("ipvs, an entry that joins a VIP" debian12 "vm;long" "${ipvs} ${pytest} e2e/static_vips/joined_vip_test.py -k driver")
if(MUSTER_BPF)
  muster_vm_test("bpf, an entry that joins a VIP" debian12 "vm;long" "MUSTER_LB_DRIVER=bpf ${pytest} e2e/static_vips/joined_vip_test.py -k driver")
  muster_vm_test("bpf, main scenarios" debian12 vm "MUSTER_LB_DRIVER=bpf MUSTER_CONNECTS=500 ${scenarios} '-tc=${main_scenarios},*bpf*'")
endif()

# In the stages kernel_NAME. The excluded scenarios measure speed, which emulation distorts.
set(all_scenarios "-tce=*ten*thousand*,fifty*namespaces*")
set(without_bpf "${all_scenarios},on*bpf*,bpf*and*nft*")
set(tests_with_a_driver "e2e/daemon/every_feature_test.py e2e/routing/lb_outside_test.py e2e/routing/masquerading_test.py e2e/routing/other_hosts_test.py e2e/policy/policy_example_test.py")
set(network_tests network/cni network/cni_spec network/container_dns network/network network/network_adopt network/network_changes
  network/network_firewall network/network_guard network/network_health network/network_running network/own_address network/saved_ruleset
  policy/policy policy/policy_defaults policy/policy_model routing/bgp_vips routing/network_bgp routing/network_direct)
foreach(kernel ${kernels})
  set(drivers nft ipvs)
  if(MUSTER_BPF AND NOT kernel STREQUAL debian11)  # it needs Linux 5.14
    list(APPEND drivers bpf)
  endif()
  foreach(driver ${drivers})
    set(filter ${without_bpf})
    if(driver STREQUAL bpf)
      set(filter ${all_scenarios})
    endif()
    muster_vm_test("${driver}, all scenarios" ${kernel} "vm;long" "MUSTER_LB_DRIVER=${driver} ${scenarios} '${filter}'")
    muster_vm_test("${driver}, overlay, policy and outside clients" ${kernel} "vm;long" "MUSTER_LB_DRIVER=${driver} ${pytest} ${tests_with_a_driver}")
    muster_vm_test("${driver}, dead connections" ${kernel} "vm;long" "MUSTER_LB_DRIVER=${driver} ${pytest} e2e/lb/dead_connections_test.py")
    if(NOT driver STREQUAL bpf)  # the matrix has no cgroup for it
      muster_vm_test("${driver}, the policy matrix" ${kernel} "vm;long"
        "MUSTER_LB_DRIVER=${driver} POLICY_MATRIX=all ${pytest} -k 'not trace' e2e/policy/policy_matrix_test.py")
    endif()
  endforeach()
  muster_vm_test("ipvs with ipset and iptables, all scenarios" ${kernel} "vm;long"
    "${ipvs_iptables} MUSTER_CONNECTS=10000 ${scenarios} '${without_bpf},*driver*bpf*,*bpf*has*translated*'" -x nf_tables)
  list(TRANSFORM network_tests REPLACE "(.+)" "e2e/\\1_test.py" OUTPUT_VARIABLE files)
  list(JOIN files " " files)
  muster_vm_test("loopback DNS with a full conntrack table" ${kernel} "vm;long"
    "echo 256 >/proc/sys/net/netfilter/nf_conntrack_max && ${pytest} e2e/dns/dns_conntrack_test.py")
  muster_vm_test("musl's parallel queries are dropped" ${kernel} "vm;long" "${pytest} e2e/dns/dns_musl_test.py")
  muster_vm_test("the interface for systemd-resolved" ${kernel} "vm;long" "${pytest} e2e/dns/resolved_interface_test.py")
  muster_vm_test("damaged kernel objects are repaired" ${kernel} "vm;long"
    "MUSTER_DAMAGES=12 ${pytest} -k 'own_objects or edited or notrack_in_output or drop_in_forward or unreachable_backends' e2e/daemon/damage_test.py")
  # The nodes share a kernel, so each one's listeners cause notifications for the others' bucket maps.
  muster_vm_test("the rules of direct return" ${kernel} "vm;long" "${pytest} e2e/routing/relay_test.py" -M 6144)
  muster_vm_test("direct return for IPv6, and its resets" ${kernel} "vm;long"
    "${pytest} e2e/routing/relay_ipv6_test.py e2e/routing/reused_ports_test.py e2e/routing/task_node_failure_test.py")
  muster_vm_test("the firewall evaluator agrees with real packets" ${kernel} "vm;long" "'$<TARGET_FILE:firewall_test>' -nc")
  muster_vm_test("all network tests" ${kernel} "vm;long" "${pytest} ${files}")
endforeach()
foreach(kernel debian12 debian13)
  muster_vm_test("missing features are named" ${kernel} "vm;long" "${pytest} vm/missing_features_test.py")
endforeach()
foreach(driver nft ipvs)
  muster_vm_test("${driver}, encryption with WireGuard" debian12 "vm;long" "MUSTER_LB_DRIVER=${driver} ${pytest} e2e/network/wireguard_test.py")
endforeach()
