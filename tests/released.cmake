muster_script_test("released: every recorded interface still works" TIMEOUT 400 COMMAND released/promise_test.py ${PROJECT_BINARY_DIR})
muster_script_test("released: overlay state and CNI files still open" TIMEOUT 120
  COMMAND released/overlay_state_test.py ${muster} $<TARGET_FILE:muster-cni>)
muster_pytest("released: a clone builds its last release" released/build_test.py LABELS unit)

# The other tests need the programs of the last release (released/build).
muster_script_test("released: no connection fails during an upgrade and a rollback" LABELS e2e TIMEOUT 600 PROCESSORS 2 COMMAND released/upgrade)
muster_pytest("released: a VIP with 65 backends keeps its connections during an upgrade and a rollback" e2e/lb/lb_rollback_test.py)
muster_pytest("released: an upgrade and a rollback replace the kernel rules under traffic" released/rules_test.py)
muster_pytest("released: a mixed cluster converges" released/mixed_cluster_test.py LABELS e2e extended)
muster_pytest("released: no request through the ingress fails during an upgrade" e2e/edge/edge_haproxy_test.py SELECT upgrade LABELS e2e extended)
muster_pytest("released: app facts in a mixed cluster without signing" e2e/cluster/shared_facts_test.py SELECT "exchanges and plain"
  LABELS e2e long TIMEOUT 600)
foreach(cases old_publisher old_edge)
  muster_pytest("released: app facts in a mixed cluster (${cases})" e2e/cluster/shared_facts_test.py SELECT "${cases} and signed"
    LABELS e2e extended)
endforeach()
