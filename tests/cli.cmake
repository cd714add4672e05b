muster_test(cli_test LABEL unit
  SOURCES unit/cli/cli_test.cpp unit/cli/compare_test.cpp unit/cli/docker_files_test.cpp unit/cli/import_marathon_lb_test.cpp unit/cli/network_docker_test.cpp unit/cli/network_install_test.cpp unit/cli/redact_test.cpp unit/cli/resolv_test.cpp unit/cli/trace_url_test.cpp
    unit/cli/connection_rate_test.cpp
  DEPENDS muster::cli)
muster_fuzzer(docker_files_fuzz muster::cli)

muster_pytest("cli: help, options and output against a stub daemon" e2e/cli/cli_usage_test.py LABELS unit TIMEOUT 120)
muster_pytest("cli: drains of nodes, followed events, progress and label checks" e2e/cli/daily_commands_test.py LABELS unit TIMEOUT 120)
muster_pytest("cli: the Ansible role decides when to restart Docker" e2e/cli/docker_restart_test.py LABELS unit TIMEOUT 300)
muster_pytest("cli: commands, metrics and the manual's examples on a cluster" e2e/cli/client_test.py TIMEOUT 500)
muster_pytest("cli: probes are new and limited, and a frozen task is no firewall" e2e/cli/connectivity_test.py LABELS e2e extended TIMEOUT 600)
muster_pytest("cli: responses, command output and metrics match their recordings" e2e/api/recorded_output_test.py TIMEOUT 500)
muster_pytest("runbook: the first command of each section shows the cause" e2e/docs/runbook_test.py)
set(quick_rows "closed-everywhere or basic-gossip-key or table_covers")
muster_pytest("manual: the verification fails for common mistakes" e2e/docs/prerequisites_test.py SELECT "${quick_rows}")
muster_pytest("manual: the installation page's verification fails without each prerequisite" e2e/docs/prerequisites_test.py
  SELECT "basic" LABELS e2e long prerequisites TIMEOUT 1800)
muster_pytest("manual: the production checklist's verification fails without each prerequisite" e2e/docs/prerequisites_test.py
  SELECT "production" LABELS e2e long prerequisites TIMEOUT 1800)
muster_pytest("manual: a correct installation passes its verification" e2e/docs/correct_installation_test.py LABELS e2e extended TIMEOUT 900)
muster_pytest("manual: the sample output matches a cluster" e2e/docs/manual_test.py LABELS e2e extended TIMEOUT 900)
