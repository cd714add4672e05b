muster_test(daemon_test LABEL unit
  SOURCES unit/daemon/access_of_test.cpp unit/daemon/agent_place_test.cpp unit/daemon/changes_test.cpp unit/daemon/config_keys_test.cpp
    unit/daemon/config_reading_test.cpp unit/daemon/config_test.cpp unit/daemon/control_test.cpp
    unit/daemon/identity_test.cpp unit/daemon/kept_names_test.cpp unit/daemon/key_rings_test.cpp unit/daemon/name_queue_test.cpp
    unit/daemon/notify_test.cpp unit/daemon/only_one_test.cpp unit/daemon/own_address_test.cpp
    unit/daemon/port_owner_test.cpp unit/daemon/publishers_test.cpp
    unit/daemon/saver_test.cpp unit/daemon/upstreams_test.cpp
  DEPENDS muster::daemon::address muster::daemon::config muster::daemon::parts muster::daemon::publishers
    muster_test_netns)
muster_test(daemon_system_test LABEL unit
  SOURCES unit/daemon/system_test.cpp
  DEPENDS muster::daemon::system)
muster_test(daemon_judgement_test LABEL unit
  SOURCES unit/daemon/judgement_test.cpp
  DEPENDS muster::daemon::judgement)
muster_test(daemon_listings_test LABEL unit
  SOURCES unit/daemon/calls_test.cpp unit/daemon/listings_test.cpp unit/daemon/vip_feed_test.cpp
  DEPENDS muster::daemon::listings muster::cli)
muster_test(daemon_programs_test LABEL unit
  SOURCES unit/daemon/connection_sums_test.cpp unit/daemon/programs_test.cpp
  DEPENDS muster::daemon::programs)
muster_test(limits_page_test LABEL unit
  SOURCES unit/daemon/limits_page_test.cpp
  DEPENDS muster::daemon::parts muster::lb::io muster::marathon::io muster::mesos::io muster::metrics)
add_test(NAME "daemon: what it does not know, what a reload does, what check-config passes"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/daemon_test.py $<TARGET_FILE:muster>)
set_tests_properties("daemon: what it does not know, what a reload does, what check-config passes" PROPERTIES
  LABELS e2e TIMEOUT 300 SKIP_RETURN_CODE 77)
add_test(NAME "migration: the manual's steps on a node that DC/OS leaves"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/migration_test.py $<TARGET_FILE:muster>)
set_tests_properties("migration: the manual's steps on a node that DC/OS leaves" PROPERTIES
  LABELS e2e TIMEOUT 300 SKIP_RETURN_CODE 77)
