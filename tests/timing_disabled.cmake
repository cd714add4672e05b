# CTest reads this file after timing.cmake, unless MUSTER_STAGE_TESTS is on.
set_tests_properties(${timing_cases} PROPERTIES DISABLED TRUE)
