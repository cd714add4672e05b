muster_script_test("released: every recorded interface still works" TIMEOUT 400 COMMAND released/promise_test.py ${PROJECT_BINARY_DIR})
muster_script_test("released: overlay state and CNI files still open" TIMEOUT 120
  COMMAND released/overlay_state_test.py ${muster} $<TARGET_FILE:muster-cni>)
muster_pytest("released: a clone builds its earlier releases" released/build_test.py LABELS unit)

# The other tests need the programs of earlier releases (released/build).
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS released/releases.txt)
file(STRINGS released/releases.txt releases REGEX "^[0-9]")
list(TRANSFORM releases REPLACE " .*" "")
list(GET releases -1 last_release)
list(GET releases 0 -3 -2 extended_releases)  # CI's time must not grow with each release
foreach(version ${releases})
  set(labels e2e)
  if(version IN_LIST extended_releases)
    list(APPEND labels extended)
  elseif(NOT version STREQUAL last_release)
    list(APPEND labels long)
  endif()
  muster_script_test("released: no connection fails during an upgrade from ${version} and a rollback" LABELS ${labels} TIMEOUT 600 PROCESSORS 2
    COMMAND released/upgrade ${version})
endforeach()

# Registers a pytest file twice: the stage extended runs its cases for the releases before the last one.
function(muster_upgrade_test name file)
  muster_pytest("${name}" ${file} SELECT ${last_release})
  muster_pytest("${name} (old releases)" ${file} SELECT "not ${last_release}" LABELS e2e extended)
endfunction()
muster_upgrade_test("released: a VIP with 65 backends keeps its connections during an upgrade and a rollback" e2e/lb/lb_rollback_test.py)
muster_upgrade_test("released: an upgrade and a rollback replace the kernel rules under traffic" released/rules_test.py)
muster_pytest("released: a mixed cluster converges" released/mixed_cluster_test.py SELECT ${last_release} LABELS e2e extended)
muster_pytest("released: a mixed cluster converges (old releases)" released/mixed_cluster_test.py SELECT "not ${last_release}"
  LABELS e2e long TIMEOUT 600)
muster_pytest("released: no request through the ingress fails during an upgrade from 0.2.0" e2e/edge/edge_haproxy_test.py SELECT "upgrade"
  LABELS e2e extended)
set(fact_sample "(${last_release} and signed or 0.5.0 and plain or earlier_release)")
muster_pytest("released: app facts in a mixed cluster (other combinations)" e2e/cluster/shared_facts_test.py
  SELECT "exchanges and not ${fact_sample}" LABELS e2e long TIMEOUT 600)
foreach(cases old_publisher old_edge earlier_release)
  muster_pytest("released: app facts in a mixed cluster (${cases})" e2e/cluster/shared_facts_test.py SELECT "${cases} and ${fact_sample}"
    LABELS e2e extended)
endforeach()
