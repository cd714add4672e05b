muster_test(cluster_test LABEL unit
  SOURCES unit/cluster/agents_test.cpp unit/cluster/checks_test.cpp unit/cluster/records_test.cpp unit/cluster/vip_address_test.cpp
    unit/cluster/vip_allocator_test.cpp unit/cluster/hold_down_test.cpp
    unit/cluster/static_vips_test.cpp unit/cluster/table_test.cpp unit/cluster/precedence_test.cpp unit/cluster/cluster_test.cpp
    unit/cluster/cluster_property_test.cpp unit/cluster/election_test.cpp unit/cluster/external_test.cpp
    unit/cluster/liveness_test.cpp unit/cluster/replication_test.cpp unit/cluster/unseen_test.cpp
    unit/cluster/subnets_test.cpp unit/cluster/watch_test.cpp
    unit/cluster/drain_test.cpp unit/cluster/start_times_test.cpp unit/cluster/succession_test.cpp
    unit/cluster/unwanted_tasks_test.cpp
    unit/cluster/provenance_test.cpp unit/cluster/stale_agents_test.cpp
    unit/cluster/skipped_elections_test.cpp unit/cluster/task_gate_test.cpp
  DEPENDS muster::cluster::core)

muster_pytest("stateful apps: a replaced instance does not come back" e2e/cluster/stateful_test.py TIMED)
muster_pytest("stateful apps: a dead host leaves no waiting client hanging" e2e/cluster/dead_host_test.py LABELS e2e extended)
muster_pytest("stateful apps: resets without gossip, under hold-down and beside task churn" e2e/lb/lost_tasks_test.py
  SELECT "not timed" LABELS e2e extended)
muster_pytest("stateful apps: the old node's reset reaches a container" e2e/lb/lost_tasks_test.py SELECT timed LABELS e2e timing)
muster_pytest("stateful apps: PostgreSQL moves, and Patroni switches over, as in the guide" e2e/cluster/databases_test.py LABELS long TIMEOUT 900)
muster_pytest("task identity: other schedulers, and tasks that Marathon no longer wants" e2e/cluster/task_identity_test.py)
muster_pytest("provenance: old state and other clusters do not spread" e2e/cluster/provenance_test.py TIMEOUT 600)
muster_pytest("drain: a drained task gets no connections on any node" e2e/cluster/drain_test.py)

muster_test(cluster_sim_test LABEL sim
  SOURCES sim/agents_sim_test.cpp sim/churn_sim_test.cpp sim/streamed_master.cpp sim/subnets_sim_test.cpp sim/whole_sim_test.cpp
    sim/provenance_cases_test.cpp sim/whole.cpp
  DEPENDS muster::cluster::core muster::dev::core muster::mesos::core muster_gossip_sim)
# A small, separate program, because CI also builds it with optimization.
muster_test(provenance_sim_test LABEL sim
  SOURCES sim/faulty_mesos.cpp sim/provenance_sim_test.cpp sim/whole.cpp
  DEPENDS muster::cluster::core muster_gossip_sim)

muster_fuzzer(record_fuzz muster::cluster::core)

muster_pytest("static VIPs: services outside Mesos are balanced" e2e/static_vips/external_test.py TIMEOUT 600)
muster_pytest("static VIPs: conflicting and unauthorized declarations are reported" e2e/static_vips/declared_test.py)
muster_pytest("static VIPs: reloads, host names and validation" e2e/static_vips/static_reload_test.py)
muster_pytest("static VIPs: changes apply while nodes and the master are down" e2e/static_vips/static_failover_test.py)
muster_pytest("static VIPs: host names and SRV names as sources" e2e/static_vips/sources_test.py TIMEOUT 600)
muster_pytest("moving out: an entry takes over a VIP and a route in steps" e2e/static_vips/moving_out_test.py SELECT "not two_minutes"
  TIMED TIMEOUT 600)
muster_pytest("moving out: saved backends serve for two minutes without DNS" e2e/static_vips/moving_out_test.py SELECT two_minutes
  LABELS e2e extended TIMEOUT 600)
muster_pytest("moving out: one node, with TCP, UDP and both IP families" e2e/static_vips/joined_vip_test.py TIMED TIMEOUT 600)
muster_pytest("moving out: two clusters are each other's standby" e2e/static_vips/two_clusters_test.py)
muster_pytest("moving out: nodes of the last release" e2e/static_vips/joined_upgrade_test.py LABELS e2e extended)
muster_pytest("moving out: Consul, and CoreDNS with a Kubernetes API server" e2e/static_vips/real_sources_test.py LABELS long sources
  TIMEOUT 900)
muster_pytest("static VIPs: 20,000 idle backends use under 1 % of a core" e2e/static_vips/static_idle_test.py LABELS long)
muster_pytest("a publisher without a master does not confirm the state" e2e/cluster/state_age_test.py)
muster_pytest("VIP labels cannot claim the cluster's own addresses" e2e/cluster/reserved_addresses_test.py)

add_executable(cluster_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/cluster_bench.cpp)
target_link_libraries(cluster_bench PRIVATE muster_options muster::allocator muster::cluster::core)

add_executable(restart_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/restart_bench.cpp)
target_link_libraries(restart_bench PRIVATE muster_options muster::allocator muster::cluster::core
  muster::dns::core muster::lb::core)
