# Builds static, position-independent binaries that include the C library and depend only on the kernel.
# deploy/archives fills MUSTER_ARCHIVES with the static libraries that Debian does not ship. The headers come from
# Debian's packages, so the object files are identical to those of the `release` preset.
set(MUSTER_ARCHIVES ${PROJECT_SOURCE_DIR}/build/archives CACHE PATH "The output directory of deploy/archives")
set(MUSTER_BPF_DRIVER OFF CACHE BOOL "" FORCE)  # the driver needs libelf, which is LGPL
set(CMAKE_SKIP_RPATH ON)
set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
set(OPENSSL_USE_STATIC_LIBS ON)
set(Boost_USE_STATIC_LIBS ON)
set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL ON)  # so that the changes below also apply in subdirectories

find_package(Threads REQUIRED)
find_package(spdlog REQUIRED)
find_package(simdjson REQUIRED)
find_package(prometheus-cpp CONFIG REQUIRED COMPONENTS core)
foreach(pair fmt::fmt=fmt spdlog::spdlog=spdlog simdjson::simdjson=simdjson prometheus-cpp::core=prometheus-cpp-core)
  string(REPLACE "=" ";" pair ${pair})
  list(GET pair 0 target)
  list(GET pair 1 name)
  set(archive ${MUSTER_ARCHIVES}/lib${name}.a)
  if(NOT EXISTS ${archive})
    message(FATAL_ERROR "${archive} is not there: deploy/archives ${MUSTER_ARCHIVES}")
  endif()
  string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
  set_target_properties(${target} PROPERTIES IMPORTED_LOCATION_${type} ${archive})
endforeach()
