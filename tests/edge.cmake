find_package(OpenSSL REQUIRED)
muster_test(edge_core_test LABEL unit PARSERS
  SOURCES unit/edge/runtime_responses_test.cpp unit/edge/apps_test.cpp unit/edge/compare_test.cpp unit/edge/haproxy_test.cpp
    unit/edge/proxy_test.cpp unit/edge/permissions_test.cpp unit/edge/validation_test.cpp unit/edge/routes_property_test.cpp unit/edge/routes_test.cpp unit/edge/rules_test.cpp
    unit/edge/templates_test.cpp unit/edge/headers_test.cpp unit/edge/grouping_test.cpp unit/edge/recipes_test.cpp unit/edge/route_sharing_test.cpp
    unit/edge/ownership_test.cpp unit/edge/port_versions_test.cpp unit/edge/recovery_test.cpp unit/edge/ejections_test.cpp
    unit/edge/label_mistakes_test.cpp unit/edge/label_mistakes_property_test.cpp
  DEPENDS muster::edge::core muster::edge::certs OpenSSL::Crypto)

muster_test(edge_io_test LABEL unit
  SOURCES unit/edge/folder_test.cpp unit/edge/haproxy_user_test.cpp unit/edge/settings_test.cpp
    unit/edge/config_directory_test.cpp unit/edge/isolation_test.cpp unit/edge/scale_test.cpp unit/edge/operator_files_test.cpp
  DEPENDS muster::edge::io)

muster_test(edge_sim_test LABEL sim SOURCES sim/edge_sim_test.cpp DEPENDS muster::edge::core)

muster_fuzzer(edge_labels_fuzz muster::edge::core)
muster_fuzzer(edge_old_config_fuzz muster::edge::core)

muster_pytest("edge: no request through HAProxy fails while apps change" e2e/edge/edge_test.py TIMEOUT 500)
muster_pytest("edge: TLS, ACME challenges, and the comparison with marathon-lb" e2e/edge/edge_tls_test.py)
muster_pytest("edge: retries, marathon-lb recipes, gRPC, TLS passthrough and canaries work in HAProxy" e2e/edge/edge_labels_test.py
  TIMEOUT 400)
muster_pytest("edge: valid certificates are served in every format, and invalid ones are reported" e2e/edge/certificates_test.py TIMEOUT 200)
muster_pytest("edge: only a GET is repeated, and HAProxy's file descriptors are capped" e2e/edge/edge_haproxy_test.py SELECT "not upgrade")
muster_pytest("edge: routes belong to apps, and the operator's rules apply to all of them" e2e/edge/edge_ownership_test.py)
muster_pytest("edge: unreachable instances, counters of reused backends, label mistakes, nested paths, and traces of rejected requests" e2e/edge/edge_routing_test.py)
muster_pytest("edge: muster-dev starts an ingress, where a route lasts until Marathon deletes the app" e2e/edge/dev_edge_test.py)
muster_pytest("edge: hostile labels affect only their own app" e2e/edge/edge_hostile_labels_test.py)
muster_pytest("edge: invalid, deleted and unwritable files do not interrupt the ingress" e2e/edge/edge_files_test.py)
muster_pytest("edge: the operator's access rules apply, or their ports are closed" e2e/edge/edge_access_rules_test.py TIMED)
muster_pytest("edge: outside clients cannot bypass a route or forge forwarding headers" e2e/edge/edge_clients_test.py)
muster_pytest("edge: an ingress behind a trusted proxy upgrades and rolls back without a failed request" e2e/edge/edge_upgrade_test.py)
muster_pytest("edge: moved routes, rejected certificates and the connection limit are reported" e2e/edge/edge_warnings_test.py)
muster_pytest("edge: the self-test sends requests, and the statistics suit zdd.py" e2e/edge/edge_self_test_test.py)
muster_pytest("edge: ejections and the verification of instances do not depend on HAProxy's version" e2e/edge/edge_versions_test.py
  LABELS extended)
muster_pytest("edge: the cause of a failed reload or start is found and excluded" e2e/edge/edge_recovery_test.py)
muster_pytest("edge: 10,000 apps are served, on separate hosts and on one host" e2e/edge/edge_scale_test.py LABELS long TIMEOUT 600)
muster_pytest("edge: certbot and lego obtain and renew certificates as documented" e2e/edge/edge_authority_test.py LABELS long)
muster_pytest("edge: an unsupported HAProxy version is reported" e2e/edge/edge_old_test.py TIMEOUT 120)
muster_pytest("edge: an occupied health port is retried, and a removed ingress does not start HAProxy" e2e/edge/edge_end_test.py
  TIMEOUT 200)
muster_pytest("external proxy: the documented HAProxy configuration exposes a VIP" e2e/edge/proxy_test.py SELECT haproxy)
muster_pytest("external proxy: the documented nginx configuration exposes a VIP" e2e/edge/proxy_test.py SELECT nginx LABELS long)
