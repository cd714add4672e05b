muster_library(cluster::core
  HEADERS
    core/checks.hpp core/task_gate.hpp core/cluster.hpp core/election.hpp core/external.hpp core/first_contact.hpp core/heard_time.hpp core/hold_down.hpp
    core/drain_replicator.hpp core/static_vip_overrides.hpp core/terminations.hpp core/vip_claims.hpp
    core/join_deltas.hpp core/stored_task.hpp core/liveness.hpp core/network_part.hpp core/speaker.hpp core/participant.hpp core/coordinator.hpp core/editor.hpp
    core/own_shards.hpp core/record_fields.hpp core/record_reader.hpp core/record_writer.hpp core/records.hpp core/rows.hpp core/saved_state.hpp core/subnets.hpp core/table.hpp core/touched.hpp
    core/node_addresses.hpp core/local_agent_shard.hpp core/remote_agent_shards.hpp core/static_backends.hpp
    core/vip_address.hpp core/vip_allocator.hpp core/watch.hpp core/precedence.hpp
    core/start_times.hpp core/succession.hpp core/unwanted_tasks.hpp
    core/endpoint_reuse.hpp core/leader_check.hpp core/leader_choice.hpp core/provenance.hpp core/replaced_agents.hpp core/reported_agents.hpp core/standing.hpp
  SOURCES
    core/checks.cpp core/task_gate.cpp core/cluster.cpp core/election.cpp
    core/drain_replicator.cpp core/static_vip_overrides.cpp core/terminations.cpp core/vip_claims.cpp
    core/record_marks.cpp core/start_times.cpp core/succession.cpp core/unwanted_tasks.cpp
    core/join_deltas.cpp core/stored_task.cpp core/liveness.cpp core/speaker.cpp core/participant.cpp core/coordinator.cpp core/editor.cpp
    core/record_cluster.cpp core/record_reader.cpp
    core/record_task.cpp core/network_part.cpp core/record_marathon.cpp core/record_subnet.cpp core/records.cpp core/saved_state.cpp core/subnets.cpp core/table.cpp
    core/vip_address.cpp core/vip_allocator.cpp core/watch.cpp core/external.cpp
    core/node_addresses.cpp core/local_agent_shard.cpp core/remote_agent_shards.cpp core/static_backends.cpp
    core/endpoint_reuse.cpp core/leader_check.cpp core/leader_choice.cpp core/provenance.cpp core/replaced_agents.cpp core/reported_agents.cpp core/standing.cpp
  DEPENDS muster::base)
