muster_library(gossip::core
  HEADERS core/answerer.hpp core/asker.hpp core/gossip.hpp core/jury.hpp core/key_rings.hpp core/link.hpp core/member_table.hpp core/message.hpp core/monitor.hpp
    core/anti_entropy.hpp core/dead_hosts.hpp core/duplicate_id_detector.hpp core/effects.hpp core/joiner.hpp core/peer_filter.hpp core/shard_transfers.hpp
    core/news.hpp core/notary.hpp core/options.hpp core/outbox.hpp core/shard_store.hpp core/shard_types.hpp
    core/sync.hpp core/types.hpp
  SOURCES core/answerer.cpp core/asker.cpp core/gossip.cpp core/jury.cpp
    core/anti_entropy.cpp core/dead_hosts.cpp core/duplicate_id_detector.cpp core/joiner.cpp core/peer_filter.cpp core/shard_transfers.cpp
    core/key_rings.cpp core/link.cpp core/member_table.cpp core/message.cpp core/monitor.cpp core/news.cpp core/notary.cpp
    core/shard_store.cpp core/shard_types.cpp core/sync.cpp core/types.cpp
  DEPENDS muster::base)
# Optimised in every build: simulations run it for hours of virtual time.
muster_always_optimize(muster_gossip_core)
# Each record needs about a thousand additions, which run twice as fast when vectorized.
set_source_files_properties(core/notary.cpp PROPERTIES COMPILE_OPTIONS "-O2;-ftree-vectorize" SKIP_PRECOMPILE_HEADERS ON)

find_package(prometheus-cpp REQUIRED)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
muster_library(gossip::io
  HEADERS io/node.hpp io/node_impl.hpp io/node_metrics.hpp io/node_stats.hpp io/seal.hpp io/sign.hpp
    io/datagram_port.hpp io/problem_reporter.hpp io/seed_resolver.hpp io/work_queue.hpp
    io/stream.hpp
  SOURCES io/node.cpp io/node_metrics.cpp io/seal.cpp
    io/datagram_port.cpp io/problem_reporter.cpp io/seed_resolver.cpp io/work_queue.cpp
    io/sign.cpp io/stream.cpp
  DEPENDS muster::gossip::core muster::base::io PkgConfig::SODIUM muster::metrics::instruments)
