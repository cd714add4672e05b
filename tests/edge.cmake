find_package(OpenSSL REQUIRED)
muster_test(edge_core_test LABEL unit
  SOURCES unit/edge/answers_test.cpp unit/edge/apps_test.cpp unit/edge/compare_test.cpp unit/edge/haproxy_test.cpp
    unit/edge/proxy_test.cpp unit/edge/reach_test.cpp unit/edge/refused_test.cpp unit/edge/routes_property_test.cpp unit/edge/routes_test.cpp unit/edge/rules_test.cpp
    unit/edge/templates_test.cpp
  DEPENDS muster::edge::core OpenSSL::Crypto)

muster_test(edge_io_test LABEL unit
  SOURCES unit/edge/folder_test.cpp unit/edge/haproxy_user_test.cpp unit/edge/settings_test.cpp
  DEPENDS muster::edge::io)

muster_fuzzer(edge_labels_fuzz muster::edge::core)
muster_fuzzer(edge_old_config_fuzz muster::edge::core)

add_test(NAME "edge: a HAProxy is driven while apps come and go, and no request fails"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/edge_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>)
set_tests_properties("edge: a HAProxy is driven while apps come and go, and no request fails" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

add_test(NAME "edge: certificates, an authority's challenges, and a marathon-lb to compare with"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/edge_tls_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>
    $<TARGET_FILE:muster-edge-certs>)
set_tests_properties("edge: certificates, an authority's challenges, and a marathon-lb to compare with" PROPERTIES
  LABELS e2e PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

add_test(NAME "edge: certbot and lego get and renew certificates as docs/edge.md says"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/edge_authority_test.py $<TARGET_FILE:muster-dev> $<TARGET_FILE:muster>
    $<TARGET_FILE:muster-edge-certs>)
set_tests_properties("edge: certbot and lego get and renew certificates as docs/edge.md says" PROPERTIES
  LABELS long PROCESSORS 2 TIMEOUT 300 SKIP_RETURN_CODE 77)

add_test(NAME "edge: a HAProxy that is too old is named, and what is needed"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/edge_old_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
set_tests_properties("edge: a HAProxy that is too old is named, and what is needed" PROPERTIES
  LABELS e2e TIMEOUT 120 SKIP_RETURN_CODE 77)

add_test(NAME "edge: a health port that is taken is named and opened later, and HAProxy is not started where there is no edge any more"
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/e2e/edge_end_test.py $<TARGET_FILE:muster> ${PROJECT_SOURCE_DIR})
set_tests_properties("edge: a health port that is taken is named and opened later, and HAProxy is not started where there is no edge any more"
  PROPERTIES LABELS e2e TIMEOUT 200 SKIP_RETURN_CODE 77)
