# Registers the tests with CTest. Each area has a file AREA.cmake, a label AREA and a build target AREA_tests.
#
# Further labels:
#   unit, sim, scenario, e2e, fuzz       the kind of test
#   parsers, threads                     the stage asan also runs the test
#   large                                that stage omits the test
#   upgrades                             the test has cases with the last release; the stage upgrades also runs it
#   newer_software                       the stage newer_software also runs the test
#   prerequisites                        with the label long: the stage prerequisites runs the test
#   sources                              with the label long: the stage sources runs the test
#   timing, bpf, vm, docker, page, alerts, extended, lint, long
#                                        tests/run leaves the test to tests/stage, like those of the area hosts
#
# A test skips by printing "SKIPPED: reason" and exiting with status 77 before its first check.
set(areas base mesos marathon gossip cluster lb dns edge network metrics dev api daemon cli package hosts released kernels chaos operations cost)

include(doctest)
set(tests_together ${CMAKE_UNITY_BUILD})
set(CMAKE_UNITY_BUILD OFF)
include(TestsTogether)
find_package(Python3 REQUIRED COMPONENTS Interpreter)

add_library(muster_test_main STATIC support/doctest_main.cpp support/golden.cpp support/source_dir.cpp)
set_source_files_properties(support/source_dir.cpp PROPERTIES COMPILE_DEFINITIONS "MUSTER_SOURCE_DIR=\"${PROJECT_SOURCE_DIR}\"")
target_link_libraries(muster_test_main PUBLIC doctest::doctest muster_options)
target_include_directories(muster_test_main PUBLIC ${PROJECT_SOURCE_DIR})
# Compiles each assertion to one call. The assertion then does not catch an exception from its expression.
target_compile_definitions(muster_test_main PUBLIC DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")  # Debian's doctest uses __COUNTER__ and includes <ciso646>
  # CMake keeps only the first -Wpedantic, so the one of muster_options does not enable the warning again.
  target_compile_options(muster_test_main PUBLIC -Wpedantic -Wno-c2y-extensions "-Wno-#warnings")
endif()

find_package(ZLIB REQUIRED)
add_library(muster_histories STATIC support/histories.cpp)
target_link_libraries(muster_histories PUBLIC muster_test_main Boost::json PRIVATE ZLIB::ZLIB)

set(mesos_archive ${CMAKE_CURRENT_SOURCE_DIR}/fixtures/mesos-live/recording.tar.xz)
set(mesos_recording ${CMAKE_CURRENT_BINARY_DIR}/mesos-live)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${mesos_archive})
if(${mesos_archive} IS_NEWER_THAN ${mesos_recording}.stamp)  # running tests may be reading the files
  file(REMOVE_RECURSE ${mesos_recording})
  file(ARCHIVE_EXTRACT INPUT ${mesos_archive} DESTINATION ${mesos_recording})
  file(TOUCH ${mesos_recording}.stamp)
endif()
target_sources(muster_test_main PRIVATE support/mesos_recording.cpp)
set_source_files_properties(support/mesos_recording.cpp PROPERTIES COMPILE_DEFINITIONS "MUSTER_MESOS_RECORDING=\"${mesos_recording}\"")

add_custom_target(threaded_tests)
add_custom_target(parser_tests)
add_custom_target(e2e_programs)  # everything that the tests with the label e2e run
add_dependencies(e2e_programs programs)

# muster_test(<name> LABEL <unit|sim|scenario> [PARSERS] [THREADS] SOURCES <cpp>... DEPENDS <target>...)
#
# Builds a doctest program and registers each of its test cases. PARSERS and THREADS add the labels of those names.
function(muster_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "PARSERS;THREADS" "LABEL" "SOURCES;DEPENDS")
  foreach(source ${arg_SOURCES})  # CMake would split such a name in two, and neither half would run
    file(STRINGS ${source} bad REGEX "TEST_CASE\\(\"[^\"]*;")
    if(bad)
      message(FATAL_ERROR "${source}: the name of a test case must not contain a semicolon: ${bad}")
    endif()
  endforeach()
  if(tests_together)
    tests_together(arg_SOURCES ${name} ${arg_SOURCES})
  endif()
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE muster_test_main muster_options ${arg_DEPENDS})

  # doctest's script cannot pass a list, but CTest accumulates repeated LABELS.
  set(timeout 300)
  set(slots_per_core 4)  # see test_slots in common.sh
  if(MUSTER_SANITIZE)  # the tests are then several times slower, and their stages use half of the slots
    set(timeout 1500)
    set(slots_per_core 2)
  endif()
  set(properties LABELS ${area} LABELS ${arg_LABEL} TIMEOUT ${timeout} SKIP_RETURN_CODE 77)
  if(arg_LABEL STREQUAL sim)
    list(APPEND properties PROCESSORS ${slots_per_core})
  endif()
  if(arg_PARSERS)
    list(APPEND properties LABELS parsers)
    add_dependencies(parser_tests ${name})
  endif()
  if(arg_THREADS)
    list(APPEND properties LABELS threads)
    add_dependencies(threaded_tests ${name})
  endif()
  doctest_discover_tests(${name} PROPERTIES ${properties})
endfunction()

# muster_script_test(<name> [LABELS <label>...] [TIMED] [TIMEOUT <seconds>] [PROCESSORS <slots>] COMMAND <script> <argument>...)
#
# Registers a script under tests/. The default label is e2e. TIMED registers the script a second time with the label
# timing; tests/stage then sets MUSTER_TIMING=1, which makes the script enforce its time limits. Of a pytest file, that
# second test runs only the cases with the mark `timed`.
function(muster_script_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "TIMED;PYTEST" "TIMEOUT;PROCESSORS" "LABELS;COMMAND")
  set(defaults LABELS e2e TIMEOUT 300 PROCESSORS 1)
  while(defaults)
    list(POP_FRONT defaults key value)
    if(NOT DEFINED arg_${key})
      set(arg_${key} ${value})
    endif()
  endwhile()
  list(POP_FRONT arg_COMMAND script)
  set(command ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${arg_COMMAND})
  if(script MATCHES "^(e2e|released)/" AND EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${script})
    file(STRINGS ${script} uses_release REGEX "require_release" LIMIT_COUNT 1)
    if(uses_release)
      list(APPEND arg_LABELS upgrades)
    endif()
  endif()
  if(script MATCHES "^firewalls/" OR alerts IN_LIST arg_LABELS OR (NOT long IN_LIST arg_LABELS
      AND script MATCHES "^e2e/(edge/|routing/.*(bgp|floating_address)|.*(firewall|overlay_gate))"))
    list(APPEND arg_LABELS newer_software)
  endif()
  if(arg_PYTEST)
    list(PREPEND command Python3::Interpreter -B -m pytest --exitfirst)
  elseif(script MATCHES "\\.py$")
    list(PREPEND command Python3::Interpreter -B)
  endif()

  set(names "${name}")
  if(arg_TIMED)
    list(APPEND names "${name} (timed)")
  endif()
  foreach(test IN LISTS names)
    add_test(NAME "${test}" COMMAND ${command})
    # COST makes CTest start the tests with the longest timeouts first, so that none of them runs alone at the end.
    set_tests_properties("${test}" PROPERTIES LABELS "${area};${arg_LABELS}" TIMEOUT ${arg_TIMEOUT} COST ${arg_TIMEOUT}
      PROCESSORS ${arg_PROCESSORS} SKIP_RETURN_CODE 77
      ENVIRONMENT "MUSTER_BUILD=${PROJECT_BINARY_DIR};PYTEST_DISABLE_PLUGIN_AUTOLOAD=1")
    list(APPEND arg_LABELS timing)
    if(arg_PYTEST)
      list(APPEND command -m timed)
    endif()
  endforeach()
endfunction()

# muster_pytest(<name> <file> [SELECT <expression>] [<option of muster_script_test>...])
#
# Registers a pytest file under tests/. SELECT is an expression for pytest's -k, for a file whose cases need different
# labels. The run stops at the first failure, so that its logs are printed before the timeout expires.
function(muster_pytest name file)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "SELECT" "")
  if(arg_SELECT)
    list(APPEND file -k "${arg_SELECT}")
  endif()
  muster_script_test("${name}" PYTEST ${arg_UNPARSED_ARGUMENTS} COMMAND ${file})
endfunction()

set(muster $<TARGET_FILE:muster>)
set(dev_and_muster $<TARGET_FILE:muster-dev> ${muster})

# muster_fuzzer(<name> <target>...)
#
# With MUSTER_FUZZ, builds fuzz/<name>.cpp as a libFuzzer program. Otherwise adds it to fuzz_replay, and registers a test
# that replays its corpus.
if(MUSTER_FUZZ)
  add_custom_target(fuzzers)
else()
  add_executable(fuzz_replay support/fuzz_replay.cpp)
  target_link_libraries(fuzz_replay PRIVATE muster_options)
  add_dependencies(parser_tests fuzz_replay)
endif()
function(muster_fuzzer name)
  if(MUSTER_FUZZ)
    add_executable(${name} fuzz/${name}.cpp)
    target_link_libraries(${name} PRIVATE muster_options ${ARGN})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    add_dependencies(fuzzers ${name})
  else()
    set_property(TARGET fuzz_replay APPEND PROPERTY MUSTER_FUZZ_SOURCES fuzz/${name}.cpp)
    target_link_libraries(fuzz_replay PRIVATE ${ARGN})
    add_dependencies(${area}_tests fuzz_replay)
    add_test(NAME "fuzz corpus: ${name}" COMMAND fuzz_replay ${name} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${name})
    set_tests_properties("fuzz corpus: ${name}" PROPERTIES LABELS "${area};fuzz;parsers" TIMEOUT 120)
  endif()
endfunction()

foreach(area ${areas})
  add_custom_target(${area}_tests)
  get_directory_property(earlier_targets BUILDSYSTEM_TARGETS)
  include(${CMAKE_CURRENT_SOURCE_DIR}/${area}.cmake)
  get_directory_property(area_targets BUILDSYSTEM_TARGETS)
  list(REMOVE_ITEM area_targets ${earlier_targets})
  add_dependencies(${area}_tests programs)
  foreach(target ${area_targets})
    get_target_property(excluded ${target} EXCLUDE_FROM_ALL)
    if(NOT excluded)
      add_dependencies(${area}_tests ${target})
    endif()
  endforeach()
endforeach()
if(NOT MUSTER_FUZZ)
  get_target_property(fuzz_sources fuzz_replay MUSTER_FUZZ_SOURCES)
  fuzz_targets_together(fuzz_unit ${fuzz_sources})
  target_sources(fuzz_replay PRIVATE ${fuzz_unit})
endif()

# Plain `ctest` has no filter, and must not start virtual machines or download software. The other tests run without a
# proxy, which could not reach into their network namespaces.
file(READ ${PROJECT_SOURCE_DIR}/CMakePresets.json presets)
string(JSON stage_labels GET "${presets}" testPresets 0 filter exclude label)
set(without_proxies http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY)
list(TRANSFORM without_proxies APPEND "=unset:")
get_directory_property(tests TESTS)
foreach(test IN LISTS tests)
  get_test_property("${test}" LABELS labels)
  list(FILTER labels INCLUDE REGEX "${stage_labels}")
  if(NOT labels)
    set_tests_properties("${test}" PROPERTIES ENVIRONMENT_MODIFICATION "${without_proxies}")
  elseif(NOT MUSTER_STAGE_TESTS)
    set_tests_properties("${test}" PROPERTIES DISABLED TRUE)
  endif()
endforeach()
set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/timing.cmake)
if(NOT MUSTER_STAGE_TESTS)
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/timing_disabled.cmake)
endif()
