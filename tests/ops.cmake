muster_test(cli_test LABEL unit
  SOURCES unit/cli/cli_test.cpp unit/cli/compare_test.cpp unit/cli/import_marathon_lb_test.cpp unit/cli/network_docker_test.cpp unit/cli/network_install_test.cpp unit/cli/redact_test.cpp unit/cli/resolv_test.cpp unit/cli/trace_url_test.cpp
  DEPENDS muster::cli::keys)

# The status page, the package, the alert rules and the manuals: shell and Node around what is built.
function(muster_ops_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "LABEL;TIMEOUT" "COMMAND")
  add_test(NAME "${name}" COMMAND ${arg_COMMAND})
  set_tests_properties("${name}" PROPERTIES LABELS ${arg_LABEL} TIMEOUT ${arg_TIMEOUT}
    SKIP_RETURN_CODE 77)
  if(NOT arg_LABEL STREQUAL unit)  # a cluster's own processes fill two processors
    set_tests_properties("${name}" PROPERTIES PROCESSORS 2)
  endif()
endfunction()

muster_ops_test("status page in a browser" LABEL e2e TIMEOUT 300
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/page/run $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("client, metrics and manuals over a cluster" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/e2e/client_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
muster_ops_test("gossip: deaths, takeovers and a stranger, among real daemons" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/e2e/gossip_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
muster_ops_test("declared: nodes that do not agree on a VIP are named, and who may not declare any is told" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/declared_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("calls: apps on nodes' networks and in containers are told by name, on all nodes" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/calls_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("networks: containers of apps have addresses of their own, and what is wrong is named" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/own_address_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("identity: clones, unnamed addresses, absent nodes and closed ports, among real daemons" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/identity_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("programs: lists are waited on, a deploy is seen to arrive, and the examples run" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/programs_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("runbook: the command that it names first says the cause" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/runbook_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
muster_ops_test("namespaces: a daemon without CAP_SYS_ADMIN serves a container that bypasses the node" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/namespace_test.py $<TARGET_FILE:muster> $<TARGET_FILE:muster-netns>)
muster_ops_test("where no driver can run names are served but VIPs', until one can" LABEL e2e TIMEOUT 120
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/unbalanced_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
if(TARGET muster-ipset)
  muster_ops_test("muster-ipset takes nothing but numbers for sets of its own" LABEL unit TIMEOUT 60
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/ipset_test.py $<TARGET_FILE:muster-ipset>)
endif()
muster_ops_test("certificates: good ones are served in any form, broken ones are named and cost nothing" LABEL e2e TIMEOUT 120
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/certificates_test.py $<TARGET_FILE:muster-edge-certs>)
foreach(proxy haproxy nginx)
  muster_ops_test("from outside: ${proxy} with the manual's lines opens a VIP, while instances come and go" LABEL e2e TIMEOUT 300
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/proxy_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> ${proxy})
endforeach()
# These and the faults are behind tests/run --all: minutes each, and real servers to install.
foreach(client curl nginx postgresql redis iperf3 prometheus dig)
  muster_ops_test("clients: ${client} through VIPs and names, while backends come and go" LABEL long TIMEOUT 400
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/clients/clients_test.py
      $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR} ${client})
endforeach()
# Docker and firewalld themselves: fetched by tests/run --all, run in namespaces, never installed.
foreach(case docker docker-ipv6 docker-legacy docker-network firewalld firewalld-docker)
  muster_ops_test("firewalls: ${case} beside muster" LABEL long TIMEOUT 600
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/firewalls/firewalls_test.py
      $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR}/build/firewalls ${case})
endforeach()
muster_ops_test("alert rules: silent on a healthy cluster, and each fires" LABEL unit TIMEOUT 60
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/alerts)
muster_ops_test("alert rules: each leads to its panel and its part of the runbook" LABEL unit TIMEOUT 60
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/package/dashboard_test.py ${PROJECT_SOURCE_DIR})
muster_ops_test("alert rules: real faults in a real cluster, and deploys that raise none" LABEL e2e TIMEOUT 600
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/alerts_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
muster_ops_test("package: configuration, manuals, completions and unit agree with the program" LABEL unit TIMEOUT 60
  COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/package/files_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
muster_ops_test("package: cmake --install writes below its prefix only" LABEL unit TIMEOUT 60
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/prefix ${PROJECT_BINARY_DIR})
# Systems that are not Debian 12: what takes seconds. Their packages themselves are behind tests/run --all, below.
muster_ops_test("other systems: no object asks the C library for users or names" LABEL unit TIMEOUT 60
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/package/objects_test.py ${PROJECT_BINARY_DIR})
set(serves_within 2)  # seconds
if(MUSTER_SANITIZE)
  set(serves_within 15)
endif()
foreach(case kernels certificates names)
  muster_ops_test("other systems: ${case}" LABEL e2e TIMEOUT 120
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/package/systems_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR} ${case}
      ${serves_within})
endforeach()
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  muster_ops_test("other systems: a kernel that does not say of which kind a namespace is" LABEL unit TIMEOUT 60
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/support/older_kernel.py 3.10 $<TARGET_FILE:lb_netns_test>)
endif()
foreach(case model secrets sbom)
  muster_ops_test("security: ${case}" LABEL unit TIMEOUT 300
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/package/security_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR} ${case})
endforeach()
muster_ops_test("released: what earlier versions offered is there, and means the same" LABEL e2e TIMEOUT 300
  COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/released/promise_test.py ${PROJECT_BINARY_DIR})
muster_ops_test("released: nothing is gone that a released program has" LABEL e2e TIMEOUT 300
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/released/earlier compare ${PROJECT_BINARY_DIR})
muster_ops_test("released: a node is upgraded and taken back, and no connection fails" LABEL e2e TIMEOUT 600
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/released/earlier upgrade ${PROJECT_BINARY_DIR})
# The package is built from the preset `release` only: what sanitizers link is in no Debian package.
if(NOT MUSTER_SANITIZE)
  muster_ops_test("security: hardening" LABEL unit TIMEOUT 60
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/package/security_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR}
      hardening $<$<BOOL:${MUSTER_HARDEN}>:all>)
  muster_ops_test("package: installed, run, upgraded, removed on a clean Debian" LABEL e2e TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/built ${PROJECT_BINARY_DIR})
  muster_ops_test("package: the unit lets every driver balance, and write IPVS's settings only" LABEL long TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/built ${PROJECT_BINARY_DIR} drivers)
  set_tests_properties("package: the unit lets every driver balance, and write IPVS's settings only" PROPERTIES
    DEPENDS "package: installed, run, upgraded, removed on a clean Debian")
  foreach(case bullseye bookworm trixie rpm exchange upgrade)
    muster_ops_test("portable packages: ${case}" LABEL long TIMEOUT 1800
      COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/built ${PROJECT_BINARY_DIR} portable ${case})
  endforeach()
  muster_ops_test("package: the container image is built and runs with two capabilities" LABEL long TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/built ${PROJECT_BINARY_DIR} image)
endif()
