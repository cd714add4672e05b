# Short versions of the fault matrix and the soak test. tests/stage faults runs the full ones.
muster_script_test("faults: no connection fails when processes, a host, rules or a disk fail" LABELS long TIMEOUT 1500
  COMMAND chaos/run --quick --build ${PROJECT_BINARY_DIR})
muster_script_test("soak: every VIP matches the master after a minute of random churn" LABELS long TIMEOUT 1500
  COMMAND chaos/soak --minutes 1 --build ${PROJECT_BINARY_DIR})
muster_pytest("faults: tests/chaos/README.md lists every scenario, and publish fills in the figures" chaos/publish_test.py LABELS unit TIMEOUT 120)
muster_pytest("soak: the invariants for outside clients" chaos/outside_invariants_test.py LABELS unit TIMEOUT 120)
