muster_library(base
  DIRECTORIES . EXCLUDE allocator.cpp
  DEPENDS Boost::headers)
muster_always_optimize(muster_base)  # its text and byte functions are in every inner loop

find_package(simdjson REQUIRED)
muster_library(base::json
  HEADERS json/reader.hpp json/rescue.hpp json/scan.hpp json/writer.hpp
  SOURCES json/reader.cpp json/rescue.cpp json/scan.cpp
  DEPENDS muster::base simdjson::simdjson)

# base::system and base::netlink do not use Asio, so that the small helper programs can link them.
muster_library(base::system
  HEADERS io/local_addresses.hpp io/process.hpp io/state_file.hpp io/sysctl.hpp io/unique_fd.hpp io/unsynced_file.hpp
  SOURCES io/local_addresses.cpp io/process.cpp io/state_file.cpp io/unique_fd.cpp io/unsynced_file.cpp
  DEPENDS muster::base)

muster_library(base::netlink
  HEADERS io/conntrack.hpp io/kernel_features.hpp io/netlink.hpp io/nft/fields.hpp io/nft/match_writer.hpp io/nft/notes.hpp io/nft/notifications.hpp io/nft/table_writer.hpp io/nft/tables.hpp
    io/nft/owned_table.hpp io/nft/set_dumps.hpp io/nft/table_family.hpp io/nft/table_layout.hpp io/nft/table_names.hpp io/nft/table_watch.hpp io/rtnetlink.hpp io/socket_diag.hpp
  SOURCES io/conntrack.cpp io/kernel_features.cpp io/netlink.cpp io/nft/fields.cpp io/nft/notifications.cpp io/nft/table_writer.cpp io/nft/tables.cpp
    io/nft/owned_table.cpp io/nft/set_dumps.cpp io/nft/table_layout.cpp io/nft/table_watch.cpp io/rtnetlink.cpp io/socket_diag.cpp
  DEPENDS muster::base::system)

muster_library(base::vxlan
  DIRECTORIES io/vxlan
  DEPENDS muster::base::netlink)

muster_library(base::firewall
  DIRECTORIES io/firewall
  DEPENDS muster::base::netlink)

pkg_check_modules(CARES REQUIRED IMPORTED_TARGET libcares)
muster_library(base::io
  HEADERS io/async.hpp io/backend_prober.hpp io/background_job.hpp io/run_both.hpp io/bulk.hpp io/cluster_parts.hpp io/cpu_time.hpp io/either.hpp io/exceptions.hpp io/host_cache.hpp io/large_pages.hpp io/log_once.hpp io/named_pool.hpp io/periodic.hpp io/random.hpp io/resolver.hpp io/snapshot.hpp
    io/task_group.hpp io/to_asio.hpp io/token.hpp io/users.hpp io/capabilities.hpp io/worker.hpp
  SOURCES io/async.cpp io/backend_prober.cpp io/bulk.cpp io/either.cpp io/exceptions.cpp io/host_cache.cpp io/large_pages.cpp io/log_once.cpp io/named_pool.cpp io/periodic.cpp io/random.cpp io/resolver.cpp io/task_group.cpp io/users.cpp io/capabilities.cpp io/worker.cpp
  DEPENDS muster::base::netlink Threads::Threads spdlog::spdlog PkgConfig::CARES)

find_package(prometheus-cpp CONFIG REQUIRED COMPONENTS core)
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
muster_library(base::authorities
  HEADERS io/http/authorities.hpp
  SOURCES io/http/authorities.cpp
  DEPENDS muster::base OpenSSL::SSL)

muster_library(base::http
  HEADERS io/http/ask.hpp io/http/ask_metrics.hpp io/http/certificates.hpp io/http/connect.hpp io/http/redirect.hpp io/http/secret.hpp
    io/http/failure.hpp io/http/gzip_decoder.hpp io/http/session.hpp io/http/tls_alias_client.hpp io/http/url.hpp io/http/validity.hpp
  SOURCES io/http/ask.cpp io/http/ask_metrics.cpp io/http/certificates.cpp io/http/connect.cpp io/http/redirect.cpp io/http/secret.cpp
    io/http/failure.cpp io/http/gzip_decoder.cpp io/http/session.cpp io/http/tls_alias_client.cpp io/http/url.cpp
  DEPENDS muster::base::io muster::base::authorities prometheus-cpp::core Boost::url OpenSSL::SSL ZLIB::ZLIB)

# The memory allocator of the daemon and the benchmarks. Sanitizers provide their own.
add_library(muster_allocator INTERFACE)
add_library(muster::allocator ALIAS muster_allocator)
if(NOT MUSTER_SANITIZE)
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
  target_sources(muster_allocator INTERFACE ${CMAKE_CURRENT_SOURCE_DIR}/allocator.cpp
    ${CMAKE_CURRENT_SOURCE_DIR}/io/small_pages.cpp)
  target_link_libraries(muster_allocator INTERFACE PkgConfig::JEMALLOC)
endif()
