find_package(prometheus-cpp REQUIRED COMPONENTS core)
find_package(ZLIB REQUIRED)

muster_library(metrics::instruments
  HEADERS instruments.hpp
  SOURCES instruments.cpp
  DEPENDS prometheus-cpp::core)

muster_library(metrics::gzip
  HEADERS gzip.hpp
  SOURCES gzip.cpp
  DEPENDS muster::base ZLIB::ZLIB)

muster_library(metrics
  HEADERS exposition.hpp http_encoding.hpp http_server.hpp
  SOURCES disconnect.cpp exposition.cpp http_encoding.cpp http_reply.cpp http_request.cpp http_server.cpp
  DEPENDS muster::base muster::base::io muster::metrics::gzip muster::metrics::instruments Boost::json)

# The status page's files are embedded in the binary, so they need no installation.
file(GLOB page_files CONFIGURE_DEPENDS page/*.html page/*.css page/*.svg page/*.js)
set(runbook_inputs ${CMAKE_CURRENT_SOURCE_DIR}/page/render_runbook.py ${PROJECT_SOURCE_DIR}/docs/runbook.md
  ${PROJECT_SOURCE_DIR}/docs/reference/problems.md)
set(runbook ${CMAKE_CURRENT_BINARY_DIR}/runbook.html)
add_custom_command(OUTPUT ${runbook} COMMAND ${Python3_EXECUTABLE} ${runbook_inputs} ${runbook} DEPENDS ${runbook_inputs} VERBATIM)
list(APPEND page_files ${runbook})
set(page_source ${CMAKE_CURRENT_BINARY_DIR}/page_files.cpp)
add_custom_command(OUTPUT ${page_source}
  COMMAND ${CMAKE_COMMAND} -DOUT=${page_source} -DHEADER=metrics/page/page.hpp
    "-DFILES=${page_files}" "-DOPEN=namespace muster::metrics {" "-DCLOSE=}"
    -P ${PROJECT_SOURCE_DIR}/cmake/EmbedFiles.cmake
  DEPENDS ${page_files} ${PROJECT_SOURCE_DIR}/cmake/EmbedFiles.cmake
  VERBATIM)
# Keep the generated file out of the unity unit, because clang-tidy reads that unit before anything is built.
set_source_files_properties(${page_source} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
muster_library(metrics::page
  HEADERS page/page.hpp
  SOURCES page/page.cpp ${page_source}
  DEPENDS muster::metrics)
