# Lists the files of all package formats, which `pack` builds. All files are installed below the prefix.
#   cmake --build build/release --target deb         for Debian 12
#   cmake --build build/portable --target packages   for every Linux: .deb, .rpm, .tar.gz (deploy/portable)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
find_program(GZIP gzip REQUIRED)
include(GNUInstallDirs)

# deploy/release sets the maintainer. Other builds use the name of the build host.
set(MUSTER_MAINTAINER "" CACHE STRING "NAME <ADDRESS> of the packages' maintainer")
set(maintainer "${MUSTER_MAINTAINER}")
if(NOT maintainer)
  cmake_host_system_information(RESULT host QUERY HOSTNAME)
  set(maintainer "built on ${host} <root@${host}>")
endif()
string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)  # SOURCE_DATE_EPOCH, if that is set
configure_file(changelog.in changelog @ONLY)
set(linking dynamic)
if(MUSTER_PORTABLE)
  set(linking static)
endif()
# A package omits a driver only on request. `omitted` lists the disabled drivers, and `missing` the unbuildable ones.
set(omitted)
set(missing)
if(NOT MUSTER_BPF_DRIVER)
  list(APPEND omitted "the bpf driver")
elseif(NOT MUSTER_BPF)
  list(APPEND missing "the bpf driver needs clang and libbpf")
endif()
if(MUSTER_PORTABLE)
  list(APPEND omitted "the ipset helper of the ipvs driver")
elseif(NOT TARGET muster-ipset)
  list(APPEND missing "the ipset helper of the ipvs driver needs libipset")
endif()
list(JOIN omitted " and " omitted)
list(JOIN missing ", and " missing)
string(REPLACE "'" "" maintainer "${maintainer}")  # the value goes into a single-quoted shell string
configure_file(settings.in settings @ONLY)

set(gzipped)
function(muster_gzip name from)
  set(out ${CMAKE_CURRENT_BINARY_DIR}/${name}.gz)
  add_custom_command(OUTPUT ${out} COMMAND ${GZIP} -9nc ${from} > ${out} DEPENDS ${from} VERBATIM)
  set(gzipped ${gzipped} ${out} PARENT_SCOPE)
endfunction()
set(manual ${CMAKE_CURRENT_BINARY_DIR}/muster.toml.5)
add_custom_command(OUTPUT ${manual}
  COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/manual.py ${PROJECT_SOURCE_DIR}/docs/reference/configuration.md > ${manual}
  DEPENDS manual.py ${PROJECT_SOURCE_DIR}/docs/reference/configuration.md VERBATIM)
muster_gzip(muster.1 ${CMAKE_CURRENT_SOURCE_DIR}/muster.1)
muster_gzip(muster.toml.5 ${manual})
muster_gzip(changelog ${CMAKE_CURRENT_BINARY_DIR}/changelog)
add_custom_target(muster_manuals ALL DEPENDS ${gzipped})

# The component `server` excludes muster-dev and the libraries.
install(TARGETS muster DESTINATION bin COMPONENT server)
if(MUSTER_PRIVATE_LIBSTDCXX)
  set(runtime ${CMAKE_CURRENT_BINARY_DIR}/libstdc++.so.6)
  add_custom_command(OUTPUT ${runtime} COMMAND ${CMAKE_STRIP} --strip-unneeded -o ${runtime} ${MUSTER_PRIVATE_LIBSTDCXX}
    DEPENDS ${MUSTER_PRIVATE_LIBSTDCXX} VERBATIM)
  add_custom_target(muster_runtime DEPENDS ${runtime})
  add_dependencies(muster muster_runtime)
  install(FILES ${runtime} DESTINATION lib/muster COMPONENT server)
endif()
install(PROGRAMS muster-restart-delay DESTINATION libexec COMPONENT server)
install(TARGETS muster-netns DESTINATION libexec COMPONENT server)
install(FILES muster.service muster-netns.service muster-netns.socket DESTINATION lib/systemd/system COMPONENT server)
install(FILES muster-docker.service muster-docker.timer DESTINATION lib/systemd/system COMPONENT server)
install(TARGETS muster-edge-certs DESTINATION libexec COMPONENT server)
install(TARGETS muster-cni DESTINATION libexec/cni COMPONENT server)  # where runtimes look for plugins
install(FILES 0-muster.network DESTINATION lib/systemd/network COMPONENT server)
install(FILES NetworkManager.conf DESTINATION lib/NetworkManager/conf.d RENAME muster.conf COMPONENT server)
install(FILES muster-edge.service muster-edge.path muster-edge-start.service
  muster-edge-certs.service muster-edge-certs-watch.service muster-edge-certs.path muster-edge-certs.timer
  DESTINATION lib/systemd/system COMPONENT server)
if(TARGET muster-ipset)
  install(TARGETS muster-ipset DESTINATION libexec COMPONENT server)
  install(FILES muster-ipset.service muster-ipset.socket DESTINATION lib/systemd/system COMPONENT server)
endif()
# `cmake --install` must not overwrite the operator's configuration; packages are staged in an empty
# directory. muster.toml is minimal, because an upgrade never replaces it.
install(CODE "set(folder \"\${CMAKE_INSTALL_PREFIX}/etc/muster\")
if(NOT EXISTS \"\$ENV{DESTDIR}\${folder}/muster.toml\")
  file(INSTALL DESTINATION \"\${folder}\" TYPE FILE FILES \"${CMAKE_CURRENT_SOURCE_DIR}/muster.toml\")
endif()" COMPONENT server)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/muster.1.gz DESTINATION share/man/man1 COMPONENT server)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/muster.toml.5.gz DESTINATION share/man/man5 COMPONENT server)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/changelog.gz copyright DESTINATION share/doc/muster COMPONENT server)
install(FILES lintian-overrides DESTINATION share/lintian/overrides RENAME muster COMPONENT server)
install(FILES completion.bash DESTINATION share/bash-completion/completions RENAME muster COMPONENT server)
install(FILES completion.zsh DESTINATION share/zsh/vendor-completions RENAME _muster COMPONENT server)
install(FILES completion.fish DESTINATION share/fish/vendor_completions.d RENAME muster.fish COMPONENT server)
# The manual is installed as text, so that on-call operators can read it on the affected node.
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs/ DESTINATION share/doc/muster COMPONENT server
  PATTERN adr EXCLUDE PATTERN *.png EXCLUDE)
install(FILES example.toml DESTINATION share/doc/muster/examples RENAME muster.toml COMPONENT server)
install(FILES bpf.conf ../grafana-dashboard.json ../alerts.yml DESTINATION share/doc/muster/examples COMPONENT server)
# The subdirectories of examples/ configure other products. The files at its top level are for muster-dev and the repository.
file(GLOB examples CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/examples/*)
foreach(example IN LISTS examples)
  if(IS_DIRECTORY ${example})
    install(DIRECTORY ${example} DESTINATION share/doc/muster/examples COMPONENT server)
  endif()
endforeach()
install(FILES ${PROJECT_SOURCE_DIR}/CHANGELOG.md DESTINATION share/doc/muster COMPONENT server)
install(SCRIPT relocate_links.cmake COMPONENT server)

# The SBOM and the licenses of the libraries in the static binaries.
if(MUSTER_PORTABLE)
  set(inside ${PROJECT_BINARY_DIR}/inside)
  add_custom_command(OUTPUT ${inside}/muster.cdx.json
    COMMAND ${CMAKE_COMMAND} -E env MUSTER_SYSROOT=${CMAKE_SYSROOT} ${PROJECT_SOURCE_DIR}/deploy/inside ${PROJECT_BINARY_DIR} ${inside}
    DEPENDS muster muster-cni muster-netns muster-edge-certs ${PROJECT_SOURCE_DIR}/deploy/inside ${PROJECT_SOURCE_DIR}/deploy/sbom VERBATIM)
  add_custom_target(muster_inside ALL DEPENDS ${inside}/muster.cdx.json)
  install(DIRECTORY ${inside}/ DESTINATION share/doc/muster COMPONENT server)
endif()

set(programs muster muster-cni muster-netns muster-edge-certs)
if(TARGET muster-ipset)
  list(APPEND programs muster-ipset)
endif()
add_custom_target(programs)
add_dependencies(programs ${programs} muster-dev muster_manuals)
set(pack ${CMAKE_CURRENT_SOURCE_DIR}/pack)
add_custom_target(deb COMMAND ${pack} deb ${PROJECT_BINARY_DIR} VERBATIM)
if(NOT missing)  # otherwise `pack` fails, and the user need not wait for the compiler first
  add_dependencies(deb ${programs} muster_manuals)
endif()
if(MUSTER_PORTABLE)
  add_custom_target(packages COMMAND ${pack} deb ${PROJECT_BINARY_DIR} COMMAND ${pack} rpm ${PROJECT_BINARY_DIR}
    COMMAND ${pack} tar.gz ${PROJECT_BINARY_DIR} VERBATIM)
  add_dependencies(packages ${programs} muster_manuals muster_inside)
endif()
