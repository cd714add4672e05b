# MUSTER_FAST_BUILD shortens compile times with precompiled headers, and by compiling Asio once instead of in every
# unit. Packages and benchmarks do not use it, because calls into a separately compiled Asio cannot be inlined.

# Sets `result` to whether `target` links muster::base::io, directly or through other targets.
function(_muster_uses_asio target result)
  set(pending ${target})
  set(visited)
  while(pending)
    list(POP_FRONT pending current)
    if(current MATCHES "^muster(::|_)base(::|_)io$")
      set(${result} TRUE PARENT_SCOPE)
      return()
    endif()
    if(current MATCHES "^muster" OR current STREQUAL target)
      if(TARGET ${current} AND NOT current IN_LIST visited)
        list(APPEND visited ${current})
        get_property(libraries TARGET ${current} PROPERTY LINK_LIBRARIES)
        list(APPEND pending ${libraries})
      endif()
    endif()
  endwhile()
  set(${result} FALSE PARENT_SCOPE)
endfunction()

# Lets clones share the cached objects that use Clang's precompiled header `target`, although it contains absolute paths.
# Each clone compiles its own header. ccache hashes a constant .sum file in its place, which is safe because Clang's
# preprocessor still reports the contents.
function(_muster_share_clang_objects target)
  set_target_properties(${target} PROPERTIES RULE_LAUNCH_COMPILE "${CMAKE_COMMAND} -E env")
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/CMakeFiles/${target}.dir/cmake_pch.hxx.pch.sum CONTENT ${target})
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

  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/empty.cpp CONTENT "")
  foreach(kind standard io)
    add_library(muster_pch_${kind} OBJECT ${PROJECT_BINARY_DIR}/empty.cpp)
    target_link_libraries(muster_pch_${kind} PRIVATE muster_options)
    # A relative name keeps the header identical in every clone, so that clones share the compiler cache.
    target_include_directories(muster_pch_${kind} PRIVATE ${PROJECT_SOURCE_DIR})
    target_precompile_headers(muster_pch_${kind} PRIVATE <cmake/fast_build/${kind}.hpp>)
    if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
      _muster_share_clang_objects(muster_pch_${kind})
    endif()
  endforeach()
  # A precompiled header is only valid for units that have the same macro definitions.
  target_link_libraries(muster_pch_io PRIVATE muster_compiled_once)

  get_property(directories DIRECTORY ${PROJECT_SOURCE_DIR} PROPERTY SUBDIRECTORIES)
  foreach(directory ${directories})
    get_property(targets DIRECTORY ${directory} PROPERTY BUILDSYSTEM_TARGETS)
    foreach(target ${targets})
      get_target_property(type ${target} TYPE)
      if(NOT type MATCHES "^(STATIC_LIBRARY|EXECUTABLE)$")
        continue()
      endif()
      _muster_uses_asio(${target} uses_asio)
      if(uses_asio)
        target_link_libraries(${target} PRIVATE muster_compiled_once)
        target_precompile_headers(${target} REUSE_FROM muster_pch_io)
      else()
        target_precompile_headers(${target} REUSE_FROM muster_pch_standard)
      endif()
    endforeach()
  endforeach()
endfunction()
