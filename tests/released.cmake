muster_script_test("released: every recorded interface still works" TIMEOUT 400 COMMAND released/promise_test.py ${PROJECT_BINARY_DIR})
muster_script_test("released: overlay state and CNI files still open" TIMEOUT 120
  COMMAND released/overlay_state_test.py ${muster} $<TARGET_FILE:muster-cni>)

# These need the binaries of the earlier releases (MUSTER_RELEASED).
muster_script_test("released: the releases' own compatibility check passes" TIMEOUT 400
  COMMAND released/earlier compare ${PROJECT_BINARY_DIR})
foreach(commit 3a66c00 54002c6 51fd326d 92fc5741 bd651326)  # 0.1.0 to 0.5.0
  set(labels e2e)
  if(commit MATCHES "3a66c00|54002c6|51fd326d")
    list(APPEND labels extended)
  endif()
  muster_script_test("released: no connection fails during an upgrade from ${commit} and a rollback" LABELS ${labels} TIMEOUT 600 PROCESSORS 2
    COMMAND released/earlier upgrade ${PROJECT_BINARY_DIR} ${commit})
endforeach()
muster_pytest("released: a VIP with 65 backends keeps its connections during an upgrade and a rollback" e2e/lb/lb_rollback_test.py)
muster_pytest("released: no request through the ingress fails during an upgrade from 54002c6" e2e/edge/edge_haproxy_test.py SELECT "upgrade")
muster_pytest("released: an upgrade and a rollback replace the kernel rules under traffic" released/rules_test.py)
foreach(cases old_publisher old_edge earlier_release)
  muster_pytest("released: app facts in a mixed cluster (${cases})" e2e/cluster/shared_facts_test.py SELECT ${cases} LABELS e2e extended)
endforeach()
