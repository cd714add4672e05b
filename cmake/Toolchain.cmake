# muster needs the C++ library of GCC 16. Debian 12 and 13 have an older one, so the programs must find this one at run time.
#
# Sets MUSTER_PRIVATE_LIBSTDCXX to the shared library if the system does not provide it. The package then includes it.
include(CheckCXXSourceCompiles)
check_cxx_source_compiles("#include <version>\nstatic_assert(_GLIBCXX_RELEASE >= 16);\nint main() {}" MUSTER_HAS_LIBSTDCXX_16)
if(NOT MUSTER_HAS_LIBSTDCXX_16)
  message(FATAL_ERROR "Cannot build muster with ${CMAKE_CXX_COMPILER}, because it does not have the C++ library of GCC 16. "
    "Put GCC 16 first in PATH (deploy/toolchain installs it), and remove ${PROJECT_BINARY_DIR}.")
endif()

if(NOT MUSTER_PORTABLE)
  find_library(libstdcxx libstdc++.so.6 PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES} NO_DEFAULT_PATH NO_CACHE REQUIRED)
  file(REAL_PATH ${libstdcxx} libstdcxx)
  if(NOT libstdcxx MATCHES "^(/usr)?/lib")
    set(MUSTER_PRIVATE_LIBSTDCXX ${libstdcxx})
    cmake_path(GET libstdcxx PARENT_PATH CMAKE_BUILD_RPATH)
    # The programs are in bin and libexec. The loader ignores $ORIGIN without /proc, as in the chroot that builds an image.
    set(CMAKE_INSTALL_RPATH $ORIGIN/../lib/muster /usr/lib/muster)
  endif()
endif()
