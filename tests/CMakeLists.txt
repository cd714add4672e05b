include(doctest)
set(tests_together ${CMAKE_UNITY_BUILD})
set(CMAKE_UNITY_BUILD OFF)
include(TestsTogether)

add_library(muster_test_main STATIC support/doctest_main.cpp support/golden.cpp support/source_dir.cpp)
set_source_files_properties(support/source_dir.cpp PROPERTIES COMPILE_DEFINITIONS "MUSTER_SOURCE_DIR=\"${PROJECT_SOURCE_DIR}\"")
target_link_libraries(muster_test_main PUBLIC doctest::doctest muster_options)
target_include_directories(muster_test_main PUBLIC ${PROJECT_SOURCE_DIR})

# muster_test(<name> LABEL <unit|sim|contract|scenario|e2e> [THREADS] SOURCES <cpp>... DEPENDS ...)
# One binary for a group of test files; ctest sees each TEST_CASE. THREADS: run under TSan too. A
# test that cannot run on this machine prints `SKIPPED: <reason>` and returns; ctest shows it so.
add_custom_target(threaded_tests)
function(muster_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "THREADS" "LABEL" "SOURCES;DEPENDS")
  foreach(source ${arg_SOURCES})  # CMake would take such a name for two, and neither would run
    file(STRINGS ${source} bad REGEX "TEST_CASE\\(\"[^\"]*;")
    if(bad)
      message(FATAL_ERROR "${source}: no semicolon in a test's name: ${bad}")
    endif()
  endforeach()
  if(tests_together)
    tests_together(arg_SOURCES ${name} ${arg_SOURCES})
  endif()
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE muster_test_main muster_options ${arg_DEPENDS})
  set(label ${arg_LABEL})
  if(arg_THREADS)
    set(label ${arg_LABEL}+threads)  # one word: doctest's script takes no list here
    add_dependencies(threaded_tests ${name})
  endif()
  doctest_discover_tests(${name}
    PROPERTIES LABELS ${label} TIMEOUT 300 SKIP_RETURN_CODE 77)
endfunction()

# muster_fuzzer(<name> <target>...) builds tests/fuzz/<name>.cpp. With MUSTER_FUZZ (Clang) it is a
# libFuzzer program; without, a plain one that replays its corpus in ctest.
if(MUSTER_FUZZ)
  add_custom_target(fuzzers)
else()
  add_library(muster_fuzz_replay STATIC support/fuzz_replay.cpp)
  target_link_libraries(muster_fuzz_replay PRIVATE muster_options)
endif()
function(muster_fuzzer name)
  add_executable(${name} fuzz/${name}.cpp)
  target_link_libraries(${name} PRIVATE muster_options ${ARGN})
  if(MUSTER_FUZZ)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    add_dependencies(fuzzers ${name})
  else()
    target_link_libraries(${name} PRIVATE muster_fuzz_replay)
    add_test(NAME "fuzz corpus: ${name}"
      COMMAND ${name} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${name})
    set_tests_properties("fuzz corpus: ${name}" PROPERTIES LABELS fuzz TIMEOUT 120)
  endif()
endfunction()

find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME "layers: every include points the right way"
  COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tools/check_layers.py ${PROJECT_SOURCE_DIR})

foreach(group base mesos marathon gossip cluster lb dns edge network metrics dev daemon ops chaos)
  include(${CMAKE_CURRENT_SOURCE_DIR}/${group}.cmake OPTIONAL)
endforeach()
set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/timing.cmake)
