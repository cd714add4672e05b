# Corrects the links of the installed pages. The package puts the contents of docs/ into the same directory as
# CHANGELOG.md and examples/, which are one level higher in the repository.
file(GLOB_RECURSE pages "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}/share/doc/muster/*.md")
foreach(page IN LISTS pages)
  file(READ "${page}" original)
  string(REGEX REPLACE "\\]\\(((\\.\\./)*)docs/" "](\\1" text "${original}")
  string(REGEX REPLACE "\\]\\(\\.\\./((\\.\\./)*(examples/|CHANGELOG\\.md))" "](\\1" text "${text}")
  if(NOT text STREQUAL original)
    file(WRITE "${page}" "${text}")
  endif()
endforeach()
