muster_test(marathon_core_test LABEL unit PARSERS
  SOURCES unit/marathon/refresh_queue_test.cpp unit/marathon/documents_test.cpp unit/marathon/emulated_test.cpp unit/marathon/events_test.cpp unit/marathon/readiness_test.cpp
    unit/marathon/health_tracker_test.cpp
  DEPENDS muster::marathon::core muster::dev::core)
muster_test(marathon_test LABEL unit THREADS
  SOURCES unit/marathon/client_faults_test.cpp unit/marathon/client_proxy_test.cpp unit/marathon/client_test.cpp
    unit/marathon/discovery_test.cpp
  DEPENDS muster::marathon::io)
muster_test(marathon_recordings_test LABEL unit SOURCES unit/marathon/recordings_test.cpp DEPENDS muster::marathon::core)

muster_fuzzer(marathon_events_fuzz muster::marathon::core)
muster_fuzzer(marathon_apps_fuzz muster::marathon::core)

muster_pytest("marathon: health check results apply on every node" e2e/marathon/marathon_test.py TIMEOUT 600)
muster_pytest("marathon: new tasks wait for readiness checks on every node" e2e/marathon/marathon_readiness_test.py)
muster_pytest("marathon: muster wait, filters and a slow Marathon behind a proxy" e2e/marathon/marathon_wait_test.py TIMED)
muster_pytest("marathon: requests and events pass through nginx" e2e/marathon/marathon_proxy_test.py LABELS long)
muster_pytest("marathon: each of several Marathons has its own reachability" e2e/marathon/several_marathons_test.py)
muster_pytest("marathon: discovery through Mesos, and its limits" e2e/marathon/discovery_test.py TIMEOUT 600)
muster_pytest("marathon: health checks apply by default, and an upgrade fails no request" e2e/marathon/default_installation_test.py TIMEOUT 600)

# The linker replaces the clocks of every program that links this library.
add_library(muster_virtual_time OBJECT support/virtual_time.cpp)
target_link_libraries(muster_virtual_time PUBLIC muster::base::io muster_options)
target_link_options(muster_virtual_time INTERFACE LINKER:--wrap=timerfd_create
  LINKER:--wrap=_ZNSt6chrono3_V212steady_clock3nowEv LINKER:--wrap=_ZNSt6chrono3_V212system_clock3nowEv)
muster_test(marathon_replay_test LABEL unit
  SOURCES replay/history.cpp replay/judge.cpp replay/recorded_servers.cpp replay/replay_test.cpp replay/replayed_node.cpp
  DEPENDS muster::daemon muster::dev::io muster_histories muster_virtual_time)
