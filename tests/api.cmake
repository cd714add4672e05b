muster_test(api_json_test LABEL unit SOURCES unit/api/json_test.cpp DEPENDS muster::api)
