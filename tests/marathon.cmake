muster_test(marathon_core_test LABEL unit
  SOURCES unit/marathon/agenda_test.cpp unit/marathon/documents_test.cpp unit/marathon/emulated_test.cpp unit/marathon/events_test.cpp
    unit/marathon/settled_test.cpp unit/marathon/verdicts_test.cpp
  DEPENDS muster::marathon::core muster::dev::core)
muster_test(marathon_test LABEL unit THREADS
  SOURCES unit/marathon/client_faults_test.cpp unit/marathon/client_test.cpp
  DEPENDS muster::marathon::io)

# One entry in ctest, so that it can be reported as skipped where there are no recordings.
add_executable(marathon_recordings_test unit/marathon/recordings_test.cpp)
target_link_libraries(marathon_recordings_test PRIVATE muster_test_main muster_options muster::marathon::core)
add_test(NAME "recordings of real Marathons" COMMAND marathon_recordings_test)
set_tests_properties("recordings of real Marathons" PROPERTIES
  LABELS unit TIMEOUT 300 SKIP_RETURN_CODE 77)

muster_fuzzer(marathon_events_fuzz muster::marathon::core)
muster_fuzzer(marathon_apps_fuzz muster::marathon::core)

add_test(NAME "what runs outside of Mesos has a VIP"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/external_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
set_tests_properties("what runs outside of Mesos has a VIP" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 600 SKIP_RETURN_CODE 77)

add_test(NAME "marathon: its own checks count on every node, whoever asks for them"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/marathon_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
set_tests_properties("marathon: its own checks count on every node, whoever asks for them" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 600 SKIP_RETURN_CODE 77)
add_test(NAME "marathon: a node without gossip says when none answers"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/marathon_test.py
    $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster> alone)
set_tests_properties("marathon: a node without gossip says when none answers" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)
