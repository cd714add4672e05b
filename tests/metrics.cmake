muster_test(metrics_test LABEL unit THREADS
  SOURCES unit/metrics/http_encoding_test.cpp unit/metrics/http_request_test.cpp unit/metrics/http_server_test.cpp
    unit/metrics/exposition_test.cpp unit/metrics/instruments_test.cpp unit/metrics/state_file_test.cpp
  DEPENDS muster::metrics)

muster_pytest("runbook: the rendered page has its anchors, and no dangling link" unit/metrics/render_runbook_test.py LABELS unit)
muster_script_test("status page: works in a browser" LABELS page TIMEOUT 900 COMMAND page/run ${dev_and_muster})
muster_script_test("alerts: each rule links to a dashboard panel and a runbook section" LABELS unit TIMEOUT 60
  COMMAND package/dashboard_test.py ${PROJECT_SOURCE_DIR})
muster_script_test("alerts: promtool accepts the rules, and each rule fires on sample data" LABELS alerts TIMEOUT 60
  COMMAND package/alerts)
muster_pytest("alerts: faults in a cluster fire them, and deployments do not" e2e/metrics/alerts_test.py LABELS alerts TIMEOUT 600)
muster_pytest("alerts: a failing site pages once, and ordinary operations never" e2e/metrics/site_alerts_test.py LABELS alerts TIMEOUT 600)
muster_pytest("alerts: each failing app fires one alert" e2e/cli/app_health_test.py SELECT prometheus LABELS alerts)
muster_pytest("metrics: the debug report has no control characters" e2e/cli/debug_report_test.py)
muster_pytest("metrics: Prometheus discovers and scrapes tasks" e2e/metrics/task_discovery_test.py LABELS alerts)
muster_pytest("metrics: promtool accepts the exposition" e2e/metrics/promtool_test.py LABELS alerts)
