muster_library(mesos::core
  HEADERS core/agent_state.hpp core/elements.hpp core/event.hpp core/hidden_tasks.hpp core/label_errors.hpp core/task_failure.hpp core/label_hints.hpp core/leader_monitor.hpp core/master_info.hpp core/master_state.hpp core/packed_task.hpp core/recordio.hpp core/snapshot.hpp core/snapshot_builder.hpp
    core/task_info.hpp core/task_labels.hpp core/vip_label.hpp core/zk_url.hpp core/zk_wire.hpp
    core/pod_labels.hpp core/policy_label_reader.hpp core/single_label.hpp core/canary_labels.hpp core/hidden_task_detector.hpp core/usage_summary.hpp
  SOURCES core/agent_state.cpp core/elements.cpp core/event.cpp core/label_errors.cpp core/label_hints.cpp core/leader_monitor.cpp core/master_info.cpp
    core/json_members.cpp core/master_state.cpp core/packed_task.cpp core/recordio.cpp core/snapshot.cpp core/snapshot_builder.cpp
    core/task_info.cpp core/task_json.cpp core/task_ports.cpp core/vip_label.cpp core/zk_url.cpp
    core/zk_wire.cpp core/task_labels.cpp core/pod_labels.cpp core/policy_label_reader.cpp core/single_label.cpp core/canary_labels.cpp
    core/hidden_task_detector.cpp core/usage_summary.cpp
  DEPENDS muster::base::json)
target_link_libraries(muster_mesos_core PRIVATE Boost::json)

muster_library(mesos::io
  HEADERS io/agent_poller.hpp io/certificate_check.hpp io/http.hpp io/observer.hpp io/observer_impl.hpp io/observer_metrics.hpp
    io/leader_prober.hpp io/master_client.hpp io/master_directory.hpp io/master_queries.hpp
    io/record_queue.hpp io/redirect.hpp io/zk_detector.hpp
  SOURCES io/agent_poller.cpp io/certificate_check.cpp io/observer.cpp
    io/leader_prober.cpp io/master_client.cpp io/master_directory.cpp io/master_queries.cpp
    io/observer_metrics.cpp io/redirect.cpp io/zk_detector.cpp
  DEPENDS muster::mesos::core muster::base::http muster::metrics::instruments)

add_executable(mesos_state_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/mesos_state_bench.cpp)
target_link_libraries(mesos_state_bench PRIVATE muster::mesos::core muster::base::io muster::allocator muster_options)
