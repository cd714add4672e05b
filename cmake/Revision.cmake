# Writes the build's commit to a source file: cmake -DOUT=x.cpp -DSOURCE=directory -DGIVEN=text -P Revision.cmake
# The file is rewritten only if the commit changed. GIVEN sets the commit for sources without Git history.
set(revision "${GIVEN}")
if(NOT revision AND EXISTS ${SOURCE}/.git)  # an unpacked archive may be inside an unrelated repository
  execute_process(COMMAND git -C ${SOURCE} describe --always --abbrev=12 --exclude=* --dirty
    OUTPUT_VARIABLE revision OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
file(CONFIGURE OUTPUT ${OUT} CONTENT "// Made by cmake/Revision.cmake; do not edit.
#include \"daemon/version.hpp\"

namespace muster::daemon {
const char* const kRevision = \"${revision}\";
}  // namespace muster::daemon
")
