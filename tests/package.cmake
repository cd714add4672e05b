set(muster_and_source ${muster} ${PROJECT_SOURCE_DIR})
muster_script_test("package: configuration, manuals and completions match the program" LABELS unit TIMEOUT 60
  COMMAND package/files_test.py ${muster_and_source})
muster_script_test("package: cmake --install writes only below its prefix" LABELS unit TIMEOUT 60
  COMMAND package/prefix ${PROJECT_BINARY_DIR})
muster_pytest("package: no driver is omitted silently" package/drivers_test.py LABELS unit)
muster_pytest("package: a repository keeps its packages and its key" package/repository_test.py LABELS unit)
muster_pytest("manual: the index, the list of alerts and the production configuration are valid" package/docs_test.py LABELS unit)
muster_pytest("tooling: dependencies are installed on any system with APT" package/install_deps_test.py LABELS unit)
muster_script_test("tooling: builds, skips and test reports" LABELS unit
  COMMAND package/tooling_test.py $<TARGET_FILE:skip_samples>)
muster_pytest("demo: failed steps, and a machine without namespaces" package/demo_test.py SELECT "not every_step" LABELS extended)
muster_pytest("demo: an ordinary user passes every step" package/demo_test.py SELECT every_step LABELS timing)
muster_pytest("tooling: the benchmark runner and its report" package/bench_test.py LABELS unit TIMEOUT 120)
muster_pytest("tooling: the verdicts of benchmarks" package/bench_verdict_test.py LABELS unit)
muster_pytest("tooling: stages report their background work, and resume" package/stage_test.py LABELS unit extended)
muster_pytest("tooling: changed sources are compiled alone" package/compile_alone_test.py LABELS lint)
muster_pytest("tooling: every filter of test cases matches a case" package/selection_test.py LABELS unit)
muster_pytest("tooling: cmake and ctest work without a preset" package/plain_cmake_test.py LABELS unit extended TIMEOUT 600)
add_executable(skip_samples support/skip_samples.cpp)
target_link_libraries(skip_samples PRIVATE muster_test_main)

muster_script_test("other systems: no object file calls the C library's name services" LABELS unit TIMEOUT 60
  COMMAND package/objects_test.py ${PROJECT_BINARY_DIR})
muster_script_test("other systems: kernels" TIMED TIMEOUT 200 COMMAND package/systems_test.py ${muster_and_source} kernels)
foreach(case certificates names)
  muster_script_test("other systems: ${case}" TIMEOUT 120 COMMAND package/systems_test.py ${muster_and_source} ${case})
endforeach()
foreach(case model secrets sbom)
  muster_script_test("security: ${case}" LABELS unit TIMEOUT 200 COMMAND package/security_test.py ${muster_and_source} ${case})
endforeach()

# These need the release build and many Debian packages: tests/stage long and packages. The stage hosts also runs the hardening test.
muster_script_test("package: systemd accepts the units" LABELS long TIMEOUT 60 COMMAND package/files_test.py ${muster_and_source} units)
muster_pytest("security: hardening" package/hardening_test.py LABELS long)
foreach(case bullseye bookworm trixie rpm exchange upgrade)
  muster_script_test("portable packages: ${case}" LABELS long packages TIMEOUT 1800 COMMAND package/built ${PROJECT_BINARY_DIR} portable ${case})
endforeach()
muster_script_test("package: the container image builds and runs with two capabilities" LABELS long packages TIMEOUT 600
  COMMAND package/built ${PROJECT_BINARY_DIR} image)
