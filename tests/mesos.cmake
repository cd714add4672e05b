muster_test(mesos_core_test LABEL unit PARSERS
  SOURCES unit/mesos/agent_state_test.cpp unit/mesos/many_tasks_test.cpp unit/mesos/master_state_test.cpp unit/mesos/ports_test.cpp unit/mesos/recordio_test.cpp unit/mesos/schedulers_test.cpp
    unit/mesos/snapshot_test.cpp unit/mesos/text_test.cpp unit/mesos/undeclared_ports_test.cpp unit/mesos/canary_labels_test.cpp unit/mesos/vip_label_test.cpp unit/mesos/zookeeper_test.cpp
    unit/mesos/label_hints_test.cpp unit/mesos/leader_monitor_test.cpp unit/mesos/single_label_test.cpp unit/mesos/task_identity_test.cpp
    unit/mesos/marathon_id_test.cpp unit/mesos/pod_labels_test.cpp unit/mesos/hidden_task_detector_test.cpp unit/mesos/usage_summary_test.cpp
  DEPENDS muster::mesos::core muster_histories)
muster_test(mesos_io_test LABEL unit THREADS
  SOURCES unit/mesos/agent_poller_test.cpp unit/mesos/connect_test.cpp unit/mesos/observer_poll_test.cpp unit/mesos/observer_test.cpp
    unit/mesos/observer_tls_test.cpp unit/mesos/patience_test.cpp unit/mesos/resolver_test.cpp
    unit/mesos/certificate_check_test.cpp unit/mesos/implied_tls_test.cpp unit/mesos/zk_detector_test.cpp
  DEPENDS muster::mesos::io)
muster_test(mesos_recordings_test LABEL unit SOURCES unit/mesos/recordings_test.cpp DEPENDS muster::mesos::io)

add_executable(mesos_zookeeper_test EXCLUDE_FROM_ALL unit/mesos/zookeeper_server_test.cpp)
target_link_libraries(mesos_zookeeper_test PRIVATE muster_test_main muster_options muster::mesos::io)
add_test(NAME "mesos: masters are found in a real ZooKeeper" COMMAND mesos_zookeeper_test)
set_tests_properties("mesos: masters are found in a real ZooKeeper" PROPERTIES LABELS "mesos;long" TIMEOUT 300 SKIP_RETURN_CODE 77)

muster_pytest("mesos: no backend is lost to master failovers or corrupt responses" e2e/mesos/mesos_test.py TIMEOUT 400)
muster_pytest("mesos: a frozen or disconnected leader is replaced" e2e/mesos/silent_master_test.py SELECT "not slow" TIMED)
muster_pytest("mesos: dead streams, partitions, proxies and slow masters" e2e/mesos/silent_master_test.py SELECT slow LABELS long TIMEOUT 900)
muster_pytest("mesos: hidden tasks stay, and an empty cluster is ready" e2e/mesos/hidden_tasks_test.py SELECT "not slow")
muster_pytest("mesos: hidden tasks outlast every hold" e2e/mesos/hidden_tasks_test.py SELECT slow LABELS long TIMEOUT 1500)
muster_pytest("mesos: tasks from local agents reach all nodes, with or without a master" e2e/mesos/agent_test.py TIMEOUT 600)

muster_pytest("mesos: TLS mistakes are reported" e2e/mesos/tls_test.py SELECT "not slow")
muster_pytest("mesos: a failover with TLS works without ZooKeeper" e2e/mesos/tls_test.py SELECT slow LABELS long)
muster_pytest("mesos: the messages of failed tasks reveal no secret" e2e/mesos/failure_message_test.py)
muster_pytest("mesos: pods and tasks without DiscoveryInfo are served" e2e/mesos/task_forms_test.py)

muster_fuzzer(zk_fuzz muster::mesos::core)
muster_fuzzer(recordio_fuzz muster::mesos::core)
muster_fuzzer(event_fuzz muster::mesos::core)
muster_fuzzer(state_fuzz muster::mesos::core)
