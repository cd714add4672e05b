muster_library(base
  HEADERS app.hpp app_name.hpp ascii.hpp assert.hpp backoff.hpp beside.hpp label.hpp byte_reader.hpp byte_writer.hpp cluster_delta.hpp container_network.hpp endpoint.hpp external_vip.hpp file_text.hpp id.hpp
    json_text.hpp make_room.hpp marathon_news.hpp member.hpp nearest.hpp observation.hpp pace.hpp parse_endpoint.hpp prefix.hpp problems.hpp result.hpp rng.hpp sha1.hpp
    shared.hpp shown_text.hpp task.hpp task_label.hpp time.hpp utf8.hpp vip_query.hpp
    marathon_id.hpp
  SOURCES app.cpp app_name.cpp container_network.cpp endpoint.cpp file_text.cpp label.cpp member.cpp nearest.cpp prefix.cpp problems.cpp sha1.cpp shown_text.cpp task.cpp utf8.cpp vip_query.cpp
    marathon_id.cpp
  DEPENDS Boost::headers)

find_package(simdjson REQUIRED)
muster_library(base::json
  HEADERS json/reader.hpp json/rescue.hpp json/scan.hpp
  SOURCES json/reader.cpp json/rescue.cpp json/scan.cpp
  DEPENDS muster::base simdjson::simdjson)

# Apart, for small programs that need nothing else.
muster_library(base::netlink
  HEADERS io/conntrack.hpp io/netlink.hpp io/nft/fields.hpp io/nft/notes.hpp io/nft/table_writer.hpp io/nft/tables.hpp
  SOURCES io/conntrack.cpp io/netlink.cpp io/nft/fields.cpp io/nft/table_writer.cpp io/nft/tables.cpp
  DEPENDS muster::base)

pkg_check_modules(CARES REQUIRED IMPORTED_TARGET libcares)
muster_library(base::io
  HEADERS io/async.hpp io/beside.hpp io/bulk.hpp io/cluster_parts.hpp io/either.hpp io/large_pages.hpp io/log_once.hpp io/random.hpp io/resolver.hpp io/snapshot.hpp io/state_file.hpp
    io/task_group.hpp io/to_asio.hpp io/token.hpp io/users.hpp io/worker.hpp
  SOURCES io/bulk.cpp io/either.cpp io/large_pages.cpp io/log_once.cpp io/random.cpp io/resolver.cpp io/state_file.cpp io/users.cpp
  DEPENDS muster::base::netlink Threads::Threads spdlog::spdlog PkgConfig::CARES)

find_package(prometheus-cpp CONFIG REQUIRED COMPONENTS core)
find_package(OpenSSL REQUIRED)
muster_library(base::http
  HEADERS io/http/ask.hpp io/http/ask_metrics.hpp io/http/authorities.hpp io/http/certificates.hpp io/http/connect.hpp io/http/redirect.hpp io/http/secret.hpp
    io/http/session.hpp io/http/url.hpp io/http/validity.hpp
  SOURCES io/http/ask.cpp io/http/ask_metrics.cpp io/http/authorities.cpp io/http/certificates.cpp io/http/connect.cpp io/http/redirect.cpp io/http/secret.cpp
    io/http/session.cpp io/http/url.cpp
  DEPENDS muster::base::io prometheus-cpp::core Boost::url OpenSSL::SSL)

# How a program allocates: the daemon, and what is measured in its stead. Sanitizers bring their own.
add_library(muster_allocator INTERFACE)
add_library(muster::allocator ALIAS muster_allocator)
if(NOT MUSTER_SANITIZE)
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
  target_sources(muster_allocator INTERFACE ${CMAKE_CURRENT_SOURCE_DIR}/allocator.cpp
    ${CMAKE_CURRENT_SOURCE_DIR}/io/small_pages.cpp)
  target_link_libraries(muster_allocator INTERFACE PkgConfig::JEMALLOC)
endif()
