muster_test(dev_test LABEL unit
  SOURCES unit/dev/app_forms_test.cpp unit/dev/app_test.cpp unit/dev/contract_test.cpp unit/dev/faults_test.cpp
    unit/dev/health_probe_test.cpp unit/dev/http_server_test.cpp unit/dev/load_test.cpp unit/dev/marathon_contract_test.cpp unit/dev/marathon_test.cpp unit/dev/master_test.cpp
    unit/dev/merge_toml_test.cpp unit/dev/overlay_networks_test.cpp unit/dev/task_plan_test.cpp
    unit/dev/app_validation_test.cpp unit/dev/recorded_definitions_test.cpp unit/dev/task_group_test.cpp
    unit/dev/marathon_deployment_test.cpp unit/dev/marathon_history_test.cpp unit/dev/marathon_replay.cpp
  DEPENDS muster::dev::io muster_histories muster::dev::core)

# Whole clusters of muster-dev, with a stand-in for muster.
function(muster_dev_case case name)
  muster_script_test("muster-dev: ${name}" COMMAND unit/dev/cluster_test.py $<TARGET_FILE:muster-dev> ${case})
endfunction()
muster_dev_case(life "the task lifecycle matches recordings of Mesos")
muster_dev_case(nodes "commands control nodes, containers, daemons and the master")
muster_dev_case(agents "Mesos agents stop, reregister, and return with new IDs")
muster_dev_case(marathon "Marathon runs health checks, sends events, and loses results on failover")
muster_dev_case(deploy "Marathon's API deploys, rolls back, suspends and deletes an app")
muster_dev_case(statuses "Mesos reports slow acknowledgements and the health of each container of a pod")
muster_dev_case(terminal "exec provides a terminal")
muster_dev_case(read "apps with unavailable images run with stand-ins")
muster_dev_case(wrong "errors are reported with exit status 1 or 2")
muster_dev_case(nothing_left "every way of exiting cleans up")
