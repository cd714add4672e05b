# The simulator, for the tests and for bench/.
add_library(muster_gossip_sim STATIC sim/cluster.cpp)
target_link_libraries(muster_gossip_sim PUBLIC muster::gossip::core muster_options)
target_include_directories(muster_gossip_sim PUBLIC ${PROJECT_SOURCE_DIR})
muster_always_optimize(muster_gossip_sim)

muster_test(gossip_test LABEL unit PARSERS
  SOURCES unit/gossip/codec_test.cpp unit/gossip/key_rings_test.cpp unit/gossip/link_test.cpp unit/gossip/shard_store_test.cpp
  DEPENDS muster_gossip_sim)
muster_test(gossip_sign_test LABEL unit
  SOURCES unit/gossip/seal_test.cpp unit/gossip/sign_test.cpp sim/signed_sim_test.cpp
  DEPENDS muster_gossip_sim muster::gossip::io)
muster_test(gossip_node_test LABEL unit THREADS
  SOURCES unit/gossip/datagram_port_test.cpp unit/gossip/node_test.cpp
  DEPENDS muster::gossip::io muster_test_netns)
muster_test(gossip_sim_test LABEL sim
  SOURCES sim/dead_hosts_sim_test.cpp sim/identity_sim_test.cpp sim/membership_sim_test.cpp sim/partition_recovery_sim_test.cpp sim/questions_sim_test.cpp sim/replica_filter_sim_test.cpp sim/shards_sim_test.cpp sim/traps_sim_test.cpp
  DEPENDS muster_gossip_sim)
muster_fuzzer(gossip_message_fuzz muster::gossip::core)
muster_fuzzer(gossip_sync_fuzz muster::gossip::core)
muster_fuzzer(gossip_link_fuzz muster_gossip_sim)

muster_pytest("gossip: node failures, publisher takeovers and a node with the wrong key" e2e/cluster/gossip_test.py TIMEOUT 500)
muster_pytest("gossip: cloned nodes, unset addresses, absent nodes and closed ports" e2e/cluster/identity_test.py TIMEOUT 500)
muster_pytest("gossip: a lost zone, a distant host, a narrow path and two stale nodes" e2e/cluster/zones_test.py TIMEOUT 500)

# Built on demand and not run by CTest, because it takes minutes with 1,000 nodes.
add_executable(gossip_sim_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/gossip_sim_bench.cpp)
target_link_libraries(gossip_sim_bench PRIVATE muster_gossip_sim muster_options)
add_executable(gossip_join_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/gossip_join_bench.cpp)
target_link_libraries(gossip_join_bench PRIVATE muster::gossip::io muster::cluster::core muster_options)
# For bench/run idle.
add_executable(scripted_members EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/idle/scripted_members.cpp)
target_link_libraries(scripted_members PRIVATE muster::gossip::io muster_options)
