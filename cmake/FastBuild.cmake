# MUSTER_FAST_BUILD shortens compile times. Packages and benchmarks do not use it, because it prevents inlining.
#
# - Each layer has a precompiled header, which extends the one of the layer below it and instantiates common templates.
# - Clang compiles the inline functions of that header once, into a library, instead of into every unit. The most
#   frequently called ones are also optimized.
# - Asio is compiled once.
# - Clones share the compiler cache, and a cache miss does not run the preprocessor twice.

# Sets `result` to the muster libraries that `target` links, directly or through other targets, and to `target` itself.
function(_muster_linked_libraries target result)
  set(pending ${target})
  set(visited)
  while(pending)
    list(POP_FRONT pending current)
    string(REPLACE "::" "_" current "${current}")
    if((current MATCHES "^muster" OR current STREQUAL target) AND TARGET ${current} AND NOT current IN_LIST visited)
      list(APPEND visited ${current})
      get_property(libraries TARGET ${current} PROPERTY LINK_LIBRARIES)
      list(APPEND pending ${libraries})
    endif()
  endwhile()
  set(${result} ${visited} PARENT_SCOPE)
endfunction()

# Defines the library muster_pch_<layer>, which precompiles `source`. That header includes the one of `lower_layer`.
# Further arguments are compiler options for the header's own functions.
function(_muster_add_precompiled_header layer source lower_layer)
  set(target muster_pch_${layer})
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/${target}.cpp CONTENT "")
  add_library(${target} STATIC ${PROJECT_BINARY_DIR}/${target}.cpp)
  set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
  target_link_libraries(${target} PRIVATE muster_options)
  # A relative name keeps the header identical in every clone, so that clones share the compiler cache.
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR})
  target_precompile_headers(${target} PRIVATE <${source}>)
  set_property(TARGET ${target} PROPERTY MUSTER_LAYER_LIBRARIES ${target})
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    return()
  endif()

  # Clang's header contains absolute paths, so each clone compiles its own. ccache hashes a constant .sum file in its
  # place, which is safe because Clang lists the header's sources among the dependencies of each unit.
  set(header ${PROJECT_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx)
  set_target_properties(${target} PROPERTIES RULE_LAUNCH_COMPILE "${CMAKE_COMMAND} -E env")
  if(NOT MUSTER_MOLD)  # GNU ld would need the libraries below in an order without cycles
    file(CONFIGURE OUTPUT ${header}.pch.sum CONTENT "${target}")
    return()
  endif()
  file(CONFIGURE OUTPUT ${header}.pch.sum CONTENT "${target} with its own code")

  # With a precompiled header as its source, Clang emits the functions of that layer only.
  target_compile_options(${target} PRIVATE -fpch-codegen)
  target_sources(${target} PRIVATE ${header}.pch)
  set_source_files_properties(${header}.pch PROPERTIES GENERATED ON LANGUAGE CXX SKIP_PRECOMPILE_HEADERS ON
    OBJECT_DEPENDS ${header}.pch COMPILE_OPTIONS "-xnone;-fdata-sections;-Wno-unused-command-line-argument;${ARGN}")
  # The unused functions and their data refer to libraries that a program may not link.
  target_link_options(${target} INTERFACE LINKER:--gc-sections)

  if(lower_layer)
    set(lower_header ${PROJECT_BINARY_DIR}/CMakeFiles/muster_pch_${lower_layer}.dir/cmake_pch.hxx.pch)
    set_source_files_properties(${header}.cxx PROPERTIES COMPILE_FLAGS "-include-pch \"${lower_header}\"" OBJECT_DEPENDS ${lower_header})
    get_target_property(lower_libraries muster_pch_${lower_layer} MUSTER_LAYER_LIBRARIES)
    set_property(TARGET ${target} PROPERTY MUSTER_LAYER_LIBRARIES ${lower_libraries} ${target})
  endif()
endfunction()

function(_muster_use_precompiled_header target layer)
  target_precompile_headers(${target} REUSE_FROM muster_pch_${layer})
  # These libraries come first. Otherwise the linker would take an inline function from any object that happens to define it.
  get_target_property(layer_libraries muster_pch_${layer} MUSTER_LAYER_LIBRARIES)
  get_property(libraries TARGET ${target} PROPERTY LINK_LIBRARIES)
  target_link_libraries(${target} PRIVATE ${layer_libraries})
  set_property(TARGET ${target} PROPERTY LINK_LIBRARIES ${layer_libraries} ${libraries})
endfunction()

# Compiles the further unity units of `target` as part of `unit`. A unit is named by its directory, group or batch number.
function(_muster_join_units target unit)
  foreach(other ${ARGN})
    set_property(TARGET ${target} PROPERTY MUSTER_UNIT_OF_${other} ${unit})
  endforeach()
endfunction()

# Replaces CMake's unity units of `target` with units that include the same sources by relative path. CMake writes
# absolute paths, so its units differ between clones, and ccache would not recognize them.
function(_muster_relocate_unity_units target)
  get_target_property(is_unity ${target} UNITY_BUILD)
  if(NOT is_unity)
    return()
  endif()
  get_target_property(sources ${target} SOURCES)
  get_target_property(source_directory ${target} SOURCE_DIR)
  get_target_property(binary_directory ${target} BINARY_DIR)
  list(FILTER sources INCLUDE REGEX "\\.cpp$")
  set(groups)
  set(count 0)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY ${source_directory} NORMALIZE)
    foreach(property UNITY_GROUP SKIP_UNITY_BUILD_INCLUSION COMPILE_OPTIONS GENERATED)
      get_source_file_property(${property} ${source} TARGET_DIRECTORY ${target} ${property})
    endforeach()
    if(SKIP_UNITY_BUILD_INCLUSION OR COMPILE_OPTIONS OR GENERATED)
      continue()
    endif()
    if(UNITY_GROUP STREQUAL "NOTFOUND")
      math(EXPR UNITY_GROUP "${count} / ${CMAKE_UNITY_BUILD_BATCH_SIZE}")
      math(EXPR count "${count} + 1")
    endif()
    string(REPLACE "/" "_" group ${UNITY_GROUP})
    get_target_property(joined_unit ${target} MUSTER_UNIT_OF_${group})
    if(NOT joined_unit MATCHES "NOTFOUND$")
      set(group ${joined_unit})
    endif()
    list(APPEND groups ${group})
    file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${source})
    string(APPEND includes_${group} "#include \"${path}\"\n")
    set_source_files_properties(${source} TARGET_DIRECTORY ${target} PROPERTIES HEADER_FILE_ONLY ON)
  endforeach()
  list(REMOVE_DUPLICATES groups)
  foreach(group ${groups})
    set(unit ${binary_directory}/Unity/${target}_${group}.cpp)
    file(CONFIGURE OUTPUT ${unit} CONTENT "${includes_${group}}")
    target_sources(${target} PRIVATE ${unit})
  endforeach()
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR})
  set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
endfunction()

# The tests start muster and muster-dev thousands of times. Relocations and symbol lookups dominate their startup time.
function(_muster_reduce_startup_time)
  target_compile_options(muster_options INTERFACE -fno-pie)
  target_link_options(muster_options INTERFACE -no-pie)
  if(NOT MUSTER_MOLD)  # GNU ld searches an archive only for the objects that precede it
    return()
  endif()
  set(libraries)
  # Debian 13's libcrypto.a depends on zlib and zstd.
  foreach(name ssl.a crypto.a boost_json.a boost_url.a boost_container.a cares.a z.so.1 zstd.so.1)
    unset(library)
    find_library(library lib${name} NO_CACHE)
    if(library)
      list(APPEND libraries ${library})
    endif()
  endforeach()
  # The archives come first, so their shared libraries are not needed. muster keeps its shared libraries, so that the test
  # package has the dependencies of the released one.
  target_link_options(muster-dev PRIVATE LINKER:--as-needed ${libraries})
endfunction()

# Applies the fast build to the targets of all subdirectories. Call it after they are defined.
function(muster_enable_fast_build)
  set(sources ${PROJECT_SOURCE_DIR}/cmake/fast_build)
  find_package(OpenSSL REQUIRED)

  # For every target: a program that mixed both forms of Asio would link, but have two copies of Asio's global state.
  target_compile_definitions(muster_options INTERFACE BOOST_ASIO_SEPARATE_COMPILATION)
  add_library(muster_compiled_once STATIC ${sources}/libraries.cpp ${sources}/tls.cpp)
  set_target_properties(muster_compiled_once PROPERTIES UNITY_BUILD OFF)
  target_link_libraries(muster_compiled_once PUBLIC Boost::json spdlog::spdlog PRIVATE muster_options OpenSSL::SSL)

  if(NOT MUSTER_SANITIZE)
    _muster_reduce_startup_time()
  endif()

  _muster_add_precompiled_header(core cmake/fast_build/core.hpp "")
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND MUSTER_MOLD)
    # The linker takes these copies, because they come first. core does not chain to this header, because Clang 19 then
    # drops a macro of the standard library.
    _muster_add_precompiled_header(optimized cmake/fast_build/optimized.hpp "" -O2)
    set_property(TARGET muster_pch_core PROPERTY MUSTER_LAYER_LIBRARIES muster_pch_optimized muster_pch_core)
  endif()
  _muster_add_precompiled_header(io cmake/fast_build/io.hpp core)
  _muster_add_precompiled_header(daemon cmake/fast_build/daemon.hpp io)
  # A precompiled header is only valid for units that have the same macro definitions.
  target_link_libraries(muster_pch_io PRIVATE muster_compiled_once)
  target_link_libraries(muster_pch_daemon PRIVATE muster_compiled_once muster_version)

  # These units instantiate many of the same templates. GCC would need too much memory for the joined ones.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    _muster_join_units(muster_cli top show trace)
    _muster_join_units(muster_cli setup migrate)
    _muster_join_units(muster_cluster_core 0 1)
    _muster_join_units(muster_daemon apps_diagnosis health_http queries)
    _muster_join_units(muster_daemon lifecycle_state dns_edge gossip lb marathon_mesos network_relay policy_static_vips self_test)
    _muster_join_units(muster_dev_core 0 1)
    _muster_join_units(muster_edge_core 0 1)
    _muster_join_units(muster_lb_io 0 1 2)
  endif()

  get_property(directories DIRECTORY ${PROJECT_SOURCE_DIR} PROPERTY SUBDIRECTORIES)
  foreach(directory ${directories})
    get_property(targets DIRECTORY ${directory} PROPERTY BUILDSYSTEM_TARGETS)
    foreach(target ${targets})
      get_target_property(type ${target} TYPE)
      if(NOT type MATCHES "^(STATIC_LIBRARY|EXECUTABLE)$")
        continue()
      endif()
      _muster_relocate_unity_units(${target})
      _muster_linked_libraries(${target} libraries)
      if(muster_base_io IN_LIST libraries)
        target_link_libraries(${target} PRIVATE muster_compiled_once)
      endif()
      get_target_property(is_disabled ${target} DISABLE_PRECOMPILE_HEADERS)
      if(is_disabled OR target MATCHES "^muster_version$|ipset$|^muster_ipset")  # too small to gain from it
        continue()
      elseif(muster_config IN_LIST libraries)
        _muster_use_precompiled_header(${target} daemon)
      elseif(muster_base_io IN_LIST libraries)
        _muster_use_precompiled_header(${target} io)
      else()
        _muster_use_precompiled_header(${target} core)
      endif()
    endforeach()
  endforeach()
endfunction()
