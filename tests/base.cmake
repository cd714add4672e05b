muster_test(base_test LABEL unit THREADS
  SOURCES unit/base/app_test.cpp unit/base/bulk_test.cpp unit/base/bytes_test.cpp unit/base/endpoint_test.cpp unit/base/file_text_test.cpp
    unit/base/label_test.cpp unit/base/log_once_test.cpp unit/base/member_test.cpp
    unit/base/nearest_test.cpp unit/base/preference_test.cpp unit/base/prefix_test.cpp unit/base/redact_test.cpp unit/base/shared_string_test.cpp unit/base/shown_text_test.cpp unit/base/slab_test.cpp unit/base/snapshot_test.cpp
    unit/base/task_group_test.cpp unit/base/users_test.cpp unit/base/utf8_test.cpp
    unit/base/background_job_test.cpp unit/base/system_test.cpp unit/base/text_test.cpp unit/base/worker_test.cpp
  DEPENDS muster::base::io)
if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
  # When it optimizes, GCC 12 reports an impossible overflow in std::string's move constructor for long constant strings.
  target_compile_options(base_test PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread>)
endif()
muster_test(stored_hashes_test LABEL unit SOURCES unit/base/stored_hashes_test.cpp
  DEPENDS muster::base::netlink muster::cluster::core muster::gossip::core muster::lb::core)
muster_test(http_client_test LABEL unit PARSERS SOURCES unit/base/http_client_test.cpp DEPENDS muster::base::http muster::metrics::gzip)

muster_script_test("layers: includes follow the architecture" LABELS unit COMMAND ../tools/check_layers.py ${PROJECT_SOURCE_DIR})
muster_pytest("layers: the check rejects a reversed include" unit/base/check_layers_test.py LABELS unit)
muster_pytest("testkit: the API client fails if the daemon does not respond" e2e/api/testkit_api_test.py)
muster_pytest("testkit: long waits back off" e2e/api/testkit_waiting_test.py LABELS unit)
muster_pytest("testkit: threads may end while they are read" e2e/api/testkit_threads_test.py LABELS unit)
muster_fuzzer(gzip_fuzz muster::base::http)
