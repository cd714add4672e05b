muster_test(config_test LABEL unit PARSERS
  SOURCES unit/config/config_test.cpp unit/config/keys_test.cpp unit/config/own_address_test.cpp unit/config/parsing_test.cpp
    unit/config/fragments_test.cpp unit/config/recorded_test.cpp
  DEPENDS muster::config muster_test_netns)
muster_test(host_test LABEL unit
  SOURCES unit/host/file_access_test.cpp unit/host/notify_test.cpp unit/host/only_one_test.cpp unit/host/port_owner_test.cpp
    unit/host/resolver_text_test.cpp unit/host/sandbox_test.cpp unit/host/system_test.cpp unit/host/upstreams_test.cpp
  DEPENDS muster::host muster_test_netns)
muster_fuzzer(resolver_text_fuzz muster::host)
muster_test(daemon_test LABEL unit
  SOURCES unit/daemon/address_policy_test.cpp unit/daemon/agent_address_test.cpp unit/daemon/changes_test.cpp
    unit/daemon/control_test.cpp
    unit/daemon/identity_test.cpp unit/daemon/zone_cache_test.cpp unit/daemon/name_queue_test.cpp
    unit/daemon/publishers_test.cpp unit/daemon/removed_task_file_test.cpp
    unit/daemon/saver_test.cpp unit/daemon/log_sink_test.cpp
    unit/daemon/health_test.cpp unit/daemon/policy_test.cpp unit/daemon/self_test_results_test.cpp
    unit/daemon/policy_history_test.cpp unit/daemon/policy_mistakes_test.cpp unit/daemon/task_policy_test.cpp unit/daemon/gossip_wait_test.cpp
    unit/daemon/app_health_test.cpp unit/daemon/app_metrics_test.cpp unit/daemon/calls_test.cpp unit/daemon/diagnosis_test.cpp
    unit/daemon/listings_test.cpp unit/daemon/vip_feed_test.cpp
    unit/daemon/limits_page_test.cpp unit/daemon/client_waker_test.cpp
  DEPENDS muster::daemon muster_test_netns muster::cli muster::lb::io muster::marathon::io muster::mesos::io muster::metrics)
muster_test(daemon_queries_test LABEL unit
  SOURCES unit/daemon/app_directory_test.cpp unit/daemon/connection_sums_test.cpp unit/daemon/failed_checks_test.cpp
    unit/daemon/blocking_queries_test.cpp unit/daemon/fact_records_test.cpp unit/daemon/rollout_test.cpp unit/daemon/port_paths_test.cpp
  DEPENDS muster::daemon)

muster_pytest("daemon: missing state, reloads and check-config" e2e/daemon/daemon_test.py)
muster_pytest("daemon: no exception is silent, and a client's is not fatal" e2e/daemon/exceptions_test.py)
muster_pytest("daemon: an ordinary user runs a development cluster, or serves a state file" e2e/daemon/unprivileged_test.py LABELS extended)
muster_pytest("daemon: a blocked or closed log stops nothing" e2e/daemon/blocked_log_test.py)
muster_pytest("daemon: an address that arrives late or changes needs no manual restart" e2e/daemon/node_address_test.py TIMEOUT 400)
muster_pytest("daemon: an invalid file is reported" e2e/daemon/invalid_config_test.py)
muster_pytest("daemon: an expired client certificate is reported" e2e/daemon/client_certificates_test.py TIMEOUT 120)
muster_pytest("daemon: the startup log reports version, driver, addresses and readiness" e2e/daemon/startup_log_test.py TIMEOUT 120)
muster_pytest("daemon: status --wait, conf.d and repeated setup commands" e2e/daemon/rollout_gate_test.py TIMEOUT 400)
muster_pytest("daemon: the saved state of a large cluster, and thread names" e2e/daemon/large_state_test.py TIMEOUT 240)
muster_pytest("daemon: readiness waits for the kernel" e2e/daemon/readiness_test.py TIMEOUT 120)
muster_pytest("daemon: a burst of events for a large VIP" e2e/daemon/burst_test.py TIMEOUT 120)
muster_pytest("self-test: damaged kernel objects are repaired" e2e/daemon/damage_test.py SELECT "not interference" TIMEOUT 600)
muster_pytest("self-test: interference is reported" e2e/daemon/damage_test.py SELECT interference TIMEOUT 600)
set(all_damages "self-test: every generated damage is repaired or reported within 15 s")
muster_pytest("${all_damages}" e2e/daemon/damage_test.py LABELS long TIMEOUT 3600)
set_property(TEST "${all_damages}" APPEND PROPERTY ENVIRONMENT MUSTER_DAMAGES=all)
muster_pytest("api: blocking queries, deployments and the example programs" e2e/api/programs_test.py TIMED)
muster_pytest("diagnosis: all commands give the same reason for an incident" e2e/cli/incidents_test.py TIMEOUT 900)
muster_pytest("diagnosis: failing apps are named on every node" e2e/cli/app_health_test.py SELECT "not prometheus" TIMEOUT 400)
muster_pytest("diagnosis: the verdict on an app agrees with its clients" e2e/cli/app_verdict_test.py TIMED TIMEOUT 400)
muster_pytest("diagnosis: an app fails if no edge node serves its group" e2e/cli/ingress_verdict_test.py TIMEOUT 400)
muster_pytest("diagnosis: an app that waits for its dependency has not failed" e2e/marathon/launch_queue_test.py)
muster_pytest("diagnosis: trace accepts URLs, host names and task addresses" e2e/cli/trace_forms_test.py TIMEOUT 400)
muster_pytest("diagnosis: requests read only the apps and VIPs that they show" e2e/cli/request_scope_test.py)
muster_pytest("api: large requests are all served, and take little memory" e2e/api/large_requests_test.py TIMEOUT 400)
muster_pytest("api: many blocking queries return together, and block no command" e2e/api/many_waiters_test.py TIMED)
foreach(records plain signed)
  muster_pytest("diagnosis: nodes share facts without polling (${records})" e2e/cluster/shared_facts_test.py SELECT "polling and ${records}" TIMEOUT 400)
endforeach()
muster_pytest("api: responses match openapi.yaml" e2e/api/openapi_test.py)
muster_pytest("migration: the documented steps work on a former DC/OS node" e2e/docs/migration_test.py)

muster_fuzzer(app_fact_fuzz muster::daemon)
