muster_library(marathon::core
  HEADERS core/refresh_queue.hpp core/discovery.hpp core/documents.hpp core/hints.hpp core/modes.hpp core/readiness.hpp core/task_checks.hpp core/sse.hpp core/timestamp.hpp core/health_tracker.hpp
  SOURCES core/refresh_queue.cpp core/discovery.cpp core/documents.cpp core/hints.cpp core/modes.cpp core/readiness.cpp core/task_checks.cpp core/sse.cpp core/timestamp.cpp core/health_tracker.cpp
  DEPENDS muster::base::json)

muster_library(marathon::io
  HEADERS io/client.hpp io/client_metrics.hpp io/discovered_clients.hpp io/follower.hpp
  SOURCES io/client.cpp io/client_metrics.cpp io/discovered_clients.cpp io/follower.cpp
  DEPENDS muster::marathon::core muster::base::http muster::metrics::instruments)

add_executable(marathon_apps_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/marathon/marathon_apps_bench.cpp)
target_link_libraries(marathon_apps_bench PRIVATE muster::marathon::core muster::allocator muster_options)
