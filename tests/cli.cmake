muster_test(cli_test LABEL unit
  SOURCES unit/cli/cli_test.cpp unit/cli/compare_test.cpp unit/cli/import_marathon_lb_test.cpp unit/cli/network_docker_test.cpp unit/cli/network_install_test.cpp unit/cli/redact_test.cpp unit/cli/resolv_test.cpp unit/cli/trace_url_test.cpp
  DEPENDS muster::cli)
muster_test(cli_rate_test LABEL unit SOURCES unit/cli/connection_rate_test.cpp DEPENDS muster::cli)

muster_script_test("cli: help, options and output against a stub daemon" LABELS unit asan TIMEOUT 120
  COMMAND e2e/cli_usage_test.py ${muster})
muster_script_test("cli: commands, metrics and the manual's examples on a cluster" LABELS e2e asan TIMEOUT 500
  COMMAND e2e/client_test.py ${dev_and_muster} ${PROJECT_SOURCE_DIR})
muster_pytest("cli: responses, command output and metrics match their recordings" e2e/recorded_output_test.py TIMEOUT 500)
muster_script_test("runbook: the first command of each section shows the cause" COMMAND e2e/runbook_test.py ${dev_and_muster})
