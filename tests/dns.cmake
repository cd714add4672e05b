muster_test(dns_core_test LABEL unit PARSERS
  SOURCES unit/dns/answer_test.cpp unit/dns/cache_test.cpp unit/dns/catalog_test.cpp unit/dns/compliance_test.cpp
    unit/dns/forwarder_edns_test.cpp unit/dns/forwarder_order_test.cpp unit/dns/forwarder_test.cpp unit/dns/forwarder_upstreams_test.cpp unit/dns/guard_test.cpp unit/dns/listing_test.cpp unit/dns/mesos_dns_api_test.cpp
    unit/dns/mesos_names_test.cpp unit/dns/name_test.cpp unit/dns/names_file_test.cpp unit/dns/settings_test.cpp unit/dns/transfer_test.cpp
    unit/dns/upstream_stream_test.cpp unit/dns/zone_changes_test.cpp unit/dns/last_resort_test.cpp unit/dns/resolv_conf_test.cpp
    unit/dns/cache_answers_test.cpp unit/dns/forwarder_tcp_test.cpp unit/dns/forwarder_zones_test.cpp unit/dns/lookup_response_test.cpp
  DEPENDS muster::dns::core)
target_include_directories(dns_core_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/unit/dns)
muster_test(dns_io_test LABEL unit THREADS
  SOURCES unit/dns/client_test.cpp unit/dns/flood_test.cpp unit/dns/relay_tcp_test.cpp unit/dns/relay_test.cpp unit/dns/server_test.cpp unit/dns/service_test.cpp
    unit/dns/server_memory_test.cpp unit/dns/tls_upstream_test.cpp
  DEPENDS muster::dns::io muster_test_netns)
target_include_directories(dns_io_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/unit/dns)

add_executable(dns_answer_bench EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/bench/dns_answer_bench.cpp)
target_link_libraries(dns_answer_bench PRIVATE muster::dns::core muster_options)

foreach(target dns_name_fuzz dns_message_fuzz dns_answer_fuzz dns_reply_fuzz dns_server_fuzz
    dns_stream_fuzz dns_lookup_fuzz)
  muster_fuzzer(${target} muster::dns::core)
endforeach()

muster_test(dns_import_test LABEL unit
  SOURCES unit/dns/import_test.cpp
  DEPENDS muster::cli muster::config)

muster_pytest("dns: external names resolve as with glibc alone" e2e/dns/dns_glibc_test.py TIMED)
muster_pytest("dns: delv validates forwarded and cached responses" e2e/dns/dnssec_test.py)
muster_pytest("dns: status reports missing, failing and looping upstreams" e2e/dns/dns_upstream_status_test.py)
muster_pytest("dns: one client's load is visible, and fails no other client" e2e/dns/dns_overload_test.py SELECT "not slow")
muster_pytest("dns: a TLS connection with many ignored queries is replaced" e2e/dns/dns_overload_test.py SELECT slow LABELS long)
muster_pytest("dns: musl resolves cluster names despite the fallback servers" e2e/dns/dns_musl_test.py)
muster_pytest("dns: loopback queries can bypass conntrack" e2e/dns/dns_conntrack_test.py)

# For bench/run dns. The tests with real clients also use the server.
foreach(program server load relay)
  add_executable(dns_bench_${program} ${PROJECT_SOURCE_DIR}/bench/dns_${program}.cpp)
  target_include_directories(dns_bench_${program} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(dns_bench_${program} PRIVATE muster::dns::io muster_options)
endforeach()
add_dependencies(e2e_programs dns_bench_server)
set_target_properties(dns_bench_load dns_bench_relay PROPERTIES EXCLUDE_FROM_ALL ON)
muster_script_test("dns: dig, kdig and dnspython accept the responses" TIMEOUT 120
  COMMAND unit/dns/real_clients.py $<TARGET_FILE:dns_bench_server>)
muster_script_test("dns: queries are forwarded to dnsdist over TLS" LABELS long
  COMMAND unit/dns/real_upstream.py $<TARGET_FILE:dns_bench_server>)
