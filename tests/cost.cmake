# Counts that do not depend on the machine's speed, compared with cost/budgets.json.
muster_pytest("cost: rules evaluated per packet" cost/rules_test.py)

if(NOT MUSTER_SANITIZE)  # valgrind cannot run such programs
  add_executable(cost_workloads EXCLUDE_FROM_ALL cost/workloads.cpp)
  target_link_libraries(cost_workloads PRIVATE muster_options muster::cluster::core muster::dns::core muster::lb::core muster::marathon::core)
  muster_pytest("cost: instructions per DNS query, task update and Marathon timestamp" cost/instructions_test.py LABELS unit extended TIMEOUT 900)
endif()
