muster_script_test("released: every recorded interface still works" TIMEOUT 400 COMMAND released/promise_test.py ${PROJECT_BINARY_DIR})
muster_script_test("released: overlay state and CNI files still open" TIMEOUT 120
  COMMAND released/overlay_state_test.py ${muster} $<TARGET_FILE:muster-cni>)

# These need the binaries of the earlier releases (MUSTER_RELEASED).
muster_script_test("released: the releases' own compatibility check passes" TIMEOUT 400
  COMMAND released/earlier compare ${PROJECT_BINARY_DIR})
set(old_releases 3a66c00 54002c6 51fd326d)  # 0.1.0 to 0.3.0
foreach(commit ${old_releases} 92fc5741 bd651326)
  set(labels e2e)
  if(commit IN_LIST old_releases)
    list(APPEND labels extended)
  endif()
  muster_script_test("released: no connection fails during an upgrade from ${commit} and a rollback" LABELS ${labels} TIMEOUT 600 PROCESSORS 2
    COMMAND released/earlier upgrade ${PROJECT_BINARY_DIR} ${commit})
endforeach()

# Registers a pytest file twice: the stage extended runs its cases for 0.1.0 to 0.3.0.
function(muster_upgrade_test name file)
  string(REPLACE ";" " or " is_old "${old_releases}")
  muster_pytest("${name}" ${file} SELECT "not (${is_old})")
  muster_pytest("${name} (old releases)" ${file} SELECT "${is_old}" LABELS e2e extended)
endfunction()
muster_upgrade_test("released: a VIP with 65 backends keeps its connections during an upgrade and a rollback" e2e/lb/lb_rollback_test.py)
muster_upgrade_test("released: an upgrade and a rollback replace the kernel rules under traffic" released/rules_test.py)
muster_pytest("released: no request through the ingress fails during an upgrade from 54002c6" e2e/edge/edge_haproxy_test.py SELECT "upgrade"
  LABELS e2e extended)
foreach(cases old_publisher old_edge earlier_release)
  muster_pytest("released: app facts in a mixed cluster (${cases})" e2e/cluster/shared_facts_test.py SELECT ${cases} LABELS e2e extended)
endforeach()
