find_package(OpenSSL REQUIRED)
find_package(prometheus-cpp REQUIRED)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)

muster_library(dns::core
  HEADERS core/access.hpp core/address_rotation.hpp core/answer.hpp core/catalog.hpp core/cluster_name.hpp core/cookie.hpp core/exchange_policy.hpp core/exchange_table.hpp core/forwarder.hpp core/lookup_response.hpp core/loop_probe.hpp core/ordered_attempt.hpp core/upstream_problem.hpp core/mesos_dns_api.hpp
    core/mesos_records.hpp core/message_writer.hpp core/name.hpp core/name_hash.hpp core/name_index.hpp core/names_file.hpp core/octets.hpp core/padding.hpp core/query.hpp core/query_log.hpp core/rate_limit.hpp core/record.hpp core/relayed_reply.hpp
    core/node_editor.hpp core/reply.hpp core/reply_cache.hpp core/resolv_conf.hpp core/responder.hpp core/task_hash.hpp
    core/text.hpp core/transfer.hpp core/types.hpp core/upstream.hpp core/upstream_health.hpp core/upstream_pool.hpp core/upstream_query.hpp core/upstream_stream.hpp core/wire_name.hpp
    core/zone_changes.hpp core/zone_draft.hpp core/zone_node.hpp core/zone_shard.hpp core/zone_snapshot.hpp
  SOURCES core/access.cpp core/address_rotation.cpp core/answer.cpp core/catalog.cpp core/cluster_name.cpp core/cookie.cpp core/exchange_policy.cpp core/exchange_table.cpp core/forwarder.cpp core/listing.cpp core/loop_probe.cpp core/ordered_attempt.cpp
    core/mesos_dns_api.cpp core/mesos_records.cpp core/name.cpp core/name_index.cpp core/names_file.cpp core/padding.cpp core/query.cpp core/query_log.cpp core/rate_limit.cpp core/record.cpp core/relayed_reply.cpp
    core/node_editor.cpp core/reply.cpp core/reply_cache.cpp core/resolv_conf.cpp core/responder.cpp core/task_hash.cpp
    core/text.cpp core/transfer.cpp core/upstream.cpp core/upstream_health.cpp core/upstream_pool.cpp core/upstream_query.cpp core/upstream_stream.cpp core/wire_name.cpp
    core/zone_changes.cpp core/zone_draft.cpp core/zone_shard.cpp core/zone_snapshot.cpp core/lookup_response.cpp
  DEPENDS muster::base Boost::json PkgConfig::SODIUM)

muster_library(dns::io
  HEADERS io/backend_lookup.hpp io/bypass_table.hpp io/client.hpp io/counters.hpp io/fallback_table.hpp io/notifier.hpp io/relay.hpp io/server.hpp io/sockets.hpp
    io/tcp_connections.hpp io/tls_session.hpp io/tls_upstream.hpp io/udp_socket.hpp io/upstream_monitor.hpp io/worker.hpp io/zone_builder.hpp
  SOURCES io/bypass_table.cpp io/client.cpp io/counters.cpp io/fallback_table.cpp io/notifier.cpp io/relay.cpp io/server.cpp io/sockets.cpp
    io/tcp_connections.cpp io/tls_session.cpp io/tls_upstream.cpp io/udp_socket.cpp io/upstream_monitor.cpp io/worker.cpp io/zone_builder.cpp io/backend_lookup.cpp
  DEPENDS muster::dns::core muster::base::http muster::base::io muster::base::netlink muster::metrics::instruments OpenSSL::SSL)
