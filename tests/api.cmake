set_source_files_properties(unit/api/json_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # its `Task` would be ambiguous
muster_test(api_json_test LABEL unit PARSERS SOURCES unit/api/json_test.cpp DEPENDS muster::api)
