# promtool test rules: each alert fires when it should, once, and is silent on a healthy cluster.
rule_files: [../../deploy/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster fires no alert during deployments
    interval: 1m
    input_series:
      - {series: 'up{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'up{job="nodes",instance="n2"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n2"}', values: '1x90'}
      - {series: 'up{job="nodes",instance="n3"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n3"}', values: '1x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="no_state"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="kernel"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="left_behind"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="dns"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="cut_off"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="gossip"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="state_old"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="agent_silent"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="tasks_held"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="old_release"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="nodes_down"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="agents_unseen"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="vips_empty"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="ports"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="limits"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="upstreams"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="resolver"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="not_saved"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="certificates"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="namespaces"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="networks"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="bgp"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="edge"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_edge_up{job="nodes",instance="n1"}', values: '1x20 0 1x20 0 1x48'}
      - {series: 'muster_network_addresses{job="nodes",instance="n1",network="dcos"}', values: '253x20 506x69'}
      - {series: 'muster_network_addresses_used{job="nodes",instance="n1",network="dcos"}', values: '3+11x20 240x69'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="rules_changed"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="marathon"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="agents_untold"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="descriptors"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'process_start_time_seconds{job="nodes",instance="n1"}', values: '5x40 2460x50'}
      - {series: 'muster_mesos_reconnects_total{job="nodes",instance="n1"}', values: '3x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'muster_lb_quarantined_vips{job="nodes",instance="n1"}', values: '0x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n1"}', values: '40x10 80x10 40x10 45x60'}
      - {series: 'muster_lb_limit_used_ratio{job="nodes",instance="n1",limit="ports"}', values: '0.5x90'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n1",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n1",vip="tcp/11.0.0.1:80",name="web"}', values: '0x20 90x20 180x50'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n1",zone="marathon.mesos",outcome="noerror"}', values: '0+600x90'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n1",zone="marathon.mesos",outcome="servfail"}', values: '0+6x90'}
      - {series: 'muster_dns_forward_questions_total{job="nodes",instance="n1"}', values: '0+60x90'}
      - {series: 'muster_dns_forward_timeouts_total{job="nodes",instance="n1"}', values: '0+1x90'}
      - {series: 'muster_dns_tls_errors_total{job="nodes",instance="n1",cause="closed"}', values: '0+6x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n1"}', values: '3x20 2x2 3x68'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="no_state"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="kernel"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="left_behind"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="dns"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="cut_off"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="gossip"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="state_old"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="agent_silent"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="tasks_held"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="old_release"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="nodes_down"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="agents_unseen"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="vips_empty"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="ports"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="limits"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="upstreams"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="resolver"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="not_saved"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="certificates"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="namespaces"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="networks"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="edge"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_edge_up{job="nodes",instance="n2"}', values: '1x20 0 1x20 0 1x48'}
      - {series: 'muster_network_addresses{job="nodes",instance="n2",network="dcos"}', values: '253x20 506x69'}
      - {series: 'muster_network_addresses_used{job="nodes",instance="n2",network="dcos"}', values: '3+11x20 240x69'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="rules_changed"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="marathon"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="agents_untold"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="descriptors"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'process_start_time_seconds{job="nodes",instance="n2"}', values: '5x40 2460x50'}
      - {series: 'muster_mesos_reconnects_total{job="nodes",instance="n2"}', values: '3x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n2"}', values: '0x90'}
      - {series: 'muster_lb_quarantined_vips{job="nodes",instance="n2"}', values: '0x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n2"}', values: '40x10 80x10 40x10 45x60'}
      - {series: 'muster_lb_limit_used_ratio{job="nodes",instance="n2",limit="ports"}', values: '0.5x90'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n2",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n2",vip="tcp/11.0.0.1:80",name="web"}', values: '0x20 90x20 180x50'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n2",zone="marathon.mesos",outcome="noerror"}', values: '0+600x90'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n2",zone="marathon.mesos",outcome="servfail"}', values: '0+6x90'}
      - {series: 'muster_dns_forward_questions_total{job="nodes",instance="n2"}', values: '0+60x90'}
      - {series: 'muster_dns_forward_timeouts_total{job="nodes",instance="n2"}', values: '0+1x90'}
      - {series: 'muster_dns_tls_errors_total{job="nodes",instance="n2",cause="closed"}', values: '0+6x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n2"}', values: '3x20 2x2 3x68'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="no_state"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="kernel"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="left_behind"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="dns"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="cut_off"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="gossip"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="state_old"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="agent_silent"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="tasks_held"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="old_release"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="nodes_down"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="agents_unseen"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="vips_empty"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="ports"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="limits"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="upstreams"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="resolver"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="not_saved"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="certificates"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="namespaces"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="networks"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="edge"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_edge_up{job="nodes",instance="n3"}', values: '1x20 0 1x20 0 1x48'}
      - {series: 'muster_network_addresses{job="nodes",instance="n3",network="dcos"}', values: '253x20 506x69'}
      - {series: 'muster_network_addresses_used{job="nodes",instance="n3",network="dcos"}', values: '3+11x20 240x69'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="rules_changed"}', values: '0x90'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="marathon"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="agents_untold"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="descriptors"}', values: '0x20 1 0x20 1 0x48'}
      - {series: 'process_start_time_seconds{job="nodes",instance="n3"}', values: '5x40 2460x50'}
      - {series: 'muster_mesos_reconnects_total{job="nodes",instance="n3"}', values: '3x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n3"}', values: '0x90'}
      - {series: 'muster_lb_quarantined_vips{job="nodes",instance="n3"}', values: '0x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n3"}', values: '40x10 80x10 40x10 45x60'}
      - {series: 'muster_lb_limit_used_ratio{job="nodes",instance="n3",limit="ports"}', values: '0.5x90'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n3",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n3",vip="tcp/11.0.0.1:80",name="web"}', values: '0x20 90x20 180x50'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n3",zone="marathon.mesos",outcome="noerror"}', values: '0+600x90'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n3",zone="marathon.mesos",outcome="servfail"}', values: '0+6x90'}
      - {series: 'muster_dns_forward_questions_total{job="nodes",instance="n3"}', values: '0+60x90'}
      - {series: 'muster_dns_forward_timeouts_total{job="nodes",instance="n3"}', values: '0+1x90'}
      - {series: 'muster_dns_tls_errors_total{job="nodes",instance="n3",cause="closed"}', values: '0+6x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n3"}', values: '3x20 2x2 3x68'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 25m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: 'count(count_over_time(ALERTS{alertstate="firing"}[90m])) or vector(0)', eval_time: 90m, exp_samples: [{labels: '{}', value: 0}]}
  - name: each problem fires its alert, and cluster-wide alerts fire once
    interval: 1m
    input_series:
      - {series: 'up{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'up{job="nodes",instance="n2"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n2"}', values: '1x90'}
      - {series: 'up{job="nodes",instance="n3"}', values: '1x90'}
      - {series: 'muster_build_info{job="nodes",instance="n3"}', values: '1x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="kernel"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="self_test"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="dns"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="no_state"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="agent_silent"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="not_saved"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="config"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="cluster_conflict"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="cut_off"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="gossip"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="certificates"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="descriptors"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="networks"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="bgp"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="edge"}', values: '0x10 1x80'}
      - {series: 'muster_edge_up{job="nodes",instance="n1"}', values: '1x10 0x80'}
      - {series: 'muster_network_addresses{job="nodes",instance="n1",network="dcos"}', values: '253x90'}
      - {series: 'muster_network_addresses_used{job="nodes",instance="n1",network="dcos"}', values: '240x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="resolver"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="left_behind"}', values: '0x10 1x80'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="rules_changed"}', values: '0x10 1x80'}
      - {series: 'process_start_time_seconds{job="nodes",instance="n1"}', values: '0+60x90'}
      - {series: 'muster_lb_quarantined_vips{job="nodes",instance="n1"}', values: '2x90'}
      - {series: 'muster_lb_limit_used_ratio{job="nodes",instance="n1",limit="ports"}', values: '0.5+0.01x90'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="state_old"}', values: '0x10 1x80'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n1",name="shop.marathon:80"}', values: '1x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n1"}', values: '40x70 10x20'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n1",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n1",vip="tcp/11.0.0.1:80",name="web"}', values: '0+60x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n1"}', values: '1x90'}
      - {series: 'muster_mesos_reconnects_total{job="alone",instance="m2"}', values: '0+2x90'}
      - {series: 'muster_dns_queries_total{job="nodes",instance="n2",zone="marathon.mesos",outcome="servfail"}', values: '0+600x90'}
      - {series: 'muster_dns_forward_questions_total{job="nodes",instance="n2"}', values: '0+60x90'}
      - {series: 'muster_dns_forward_timeouts_total{job="nodes",instance="n2"}', values: '0+9x90'}
      - {series: 'muster_dns_tls_errors_total{job="nodes",instance="n2",cause="certificate"}', values: '0+6x90'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="state_old"}', values: '0x10 1x80'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n2",name="shop.marathon:80"}', values: '1x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n2"}', values: '0x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n2"}', values: '40x70 10x20'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n2",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n2",vip="tcp/11.0.0.1:80",name="web"}', values: '0+60x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n2"}', values: '2x90'}
      - {series: 'muster_problem{job="alone",instance="m1",kind="state_old"}', values: '1x90'}
      - {series: 'muster_problem{job="nodes",instance="n3",kind="state_old"}', values: '0x10 1x80'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n3",name="shop.marathon:80"}', values: '1x90'}
      - {series: 'muster_cluster_publisher{job="nodes",instance="n3"}', values: '0x90'}
      - {series: 'muster_lb_backends{job="nodes",instance="n3"}', values: '40x70 10x20'}
      - {series: 'muster_lb_vip_connections_total{job="nodes",instance="n3",vip="tcp/11.0.0.1:80",name="web"}', values: '0+600x90'}
      - {series: 'muster_lb_vip_failed_connections_total{job="nodes",instance="n3",vip="tcp/11.0.0.1:80",name="web"}', values: '0+60x90'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n3"}', values: '3x90'}
    promql_expr_test:
      - expr: 'count(ALERTS{alertstate="firing"})'
        eval_time: 85m
        exp_samples: [{labels: '{}', value: 32}]
      - expr: 'count(count by (alertname) (ALERTS{alertstate="firing"}))'
        eval_time: 85m
        exp_samples: [{labels: '{}', value: 32}]
    # promtool compares annotations in full. These two alerts are the only ones whose wording is tested.
    alert_rule_test:
      - {eval_time: 29m, alertname: MusterNodeLimit, exp_alerts: []}
      - eval_time: 35m
        alertname: MusterNodeLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: nodes, instance: n1, limit: ports}
            exp_annotations:
              summary: "n1 has reached 85% of the kernel limit for ports"
              description: "At the limit, new connections fail without a specific error. Run `muster status` on the node to see the recommended fix."
              runbook: "runbook.md#a-node-runs-out-of-ports-or-connections"
              runbook_url: "http://n1/runbook#a-node-runs-out-of-ports-or-connections"
              __dashboardUid__: muster
              __panelId__: "37"
      - {eval_time: 11m, alertname: MusterStateOld, exp_alerts: []}
      - eval_time: 15m
        alertname: MusterStateOld
        exp_alerts:
          - exp_labels: {severity: critical, job: nodes}
            exp_annotations:
              summary: "The cluster is not receiving updates from Mesos"
              description: "All nodes use the last known state, so new tasks receive no traffic. Run `muster members` on any node to find the publisher, then `muster status` on the publisher to see the Mesos master and the error."
              runbook: "runbook.md#the-state-is-old"
              runbook_url: "http://n1/runbook#the-state-is-old"
              __dashboardUid__: muster
              __panelId__: "2"
  - name: a degraded edge node fires the generic problem alert
    interval: 1m
    input_series:
      - {series: 'up{job="nodes",instance="n1"}', values: '1x20'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x20'}
      - {series: 'muster_problem{job="nodes",instance="n1",kind="edge"}', values: '1x20'}
      - {series: 'muster_edge_up{job="nodes",instance="n1"}', values: '1x20'}
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 15m
        exp_samples: [{labels: 'ALERTS{alertname="MusterProblem", alertstate="firing", job="nodes", kind="edge", severity="warning"}', value: 1}]
  - name: a partition into equal halves fires an alert
    interval: 1m
    input_series:
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n1"}', values: '4x10 2x20'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n2"}', values: '4x10 2x20'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n3"}', values: '4x10 2x20'}
      - {series: 'muster_gossip_members_alive{job="nodes",instance="n4"}', values: '4x10 2x20'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 17m
        exp_samples: [{labels: 'ALERTS{alertname="MusterNodesDisagree", alertstate="firing", job="nodes", severity="warning"}', value: 1}]
  - name: unreachable daemons fire one alert each, or a single alert if there are many
    interval: 1m
    input_series:
      - {series: 'up{job="nodes",instance="n1"}', values: '1x10 0x60'}
      - {series: 'up{job="nodes",instance="n2"}', values: '1x30 0x40'}
      - {series: 'up{job="nodes",instance="n3"}', values: '1x30 0x40'}
      - {series: 'up{job="nodes",instance="n4"}', values: '1x70'}
      - {series: 'up{job="others",instance="o1"}', values: '0x70'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x10 stale'}
      - {series: 'muster_build_info{job="nodes",instance="n4"}', values: '1x70'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 14m
        exp_samples: [{labels: 'ALERTS{alertname="MusterDown", alertstate="firing", instance="n1", job="nodes", severity="critical"}', value: 1}]
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 34m
        exp_samples: [{labels: 'ALERTS{alertname="MusterManyDown", alertstate="firing", job="nodes", severity="critical"}', value: 1}]
  - name: a missing scrape job and unreachable daemons fire different alerts
    interval: 1m
    input_series:
      - {series: 'up{job="others",instance="o1"}', values: '1x70'}
      - {series: 'up{job="nodes",instance="n1"}', values: '1x20 0x20 stale'}
      - {series: 'muster_build_info{job="nodes",instance="n1"}', values: '1x20 stale'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 15m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 30m
        exp_samples: [{labels: 'ALERTS{alertname="MusterDown", alertstate="firing", instance="n1", job="nodes", severity="critical"}', value: 1}]
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 60m
        exp_samples: [{labels: 'ALERTS{alertname="MusterNotScraped", alertstate="firing", severity="critical"}', value: 1}]

  - name: a forwarding loop fires one alert with its cause
    interval: 1m
    input_series:
      - {series: 'muster_problem{job="nodes",instance="n1",kind="upstreams"}', values: '1x10'}
      - {series: 'muster_problem{job="nodes",instance="n2",kind="upstreams"}', values: '1x10'}
      - {series: 'muster_dns_upstream_problems{job="nodes",instance="n1",cause="loop"}', values: '1x10'}
      - {series: 'muster_dns_upstream_problems{job="nodes",instance="n2",cause="loop"}', values: '1x10'}
      - {series: 'muster_dns_upstream_problems{job="nodes",instance="n2",cause="refused"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname, cause) (ALERTS{alertstate="firing", alertname!="MusterNotScraped"})
        eval_time: 7m
        exp_samples: [{labels: '{alertname="MusterUpstreamUnusable",cause="loop"}', value: 1}]

  - name: each failing app fires one alert, and a drain or a brief fault fires none
    interval: 1m
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/orders",state="failed",reason="crash_loop"}', values: '5x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n2",app="/orders",state="degraded",reason="crash_loop"}', values: '6x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/db",state="degraded",reason="unhealthy"}', values: '5x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/api",state="failed",reason="route_errors"}', values: '5x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/web",state="degraded",reason="drained"}', values: '5x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/www",state="failed",reason="edge"}', values: '5x20'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/shop",state="degraded",reason="host_down"}', values: '5x5 stale'}
    promql_expr_test:
      - expr: count by (alertname, app) (ALERTS{alertstate="firing", app!=""})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="MusterAppCrashLoop",app="/orders"}', value: 1}
          - {labels: '{alertname="MusterAppDegraded",app="/db"}', value: 1}
          - {labels: '{alertname="MusterRouteFailing",app="/api"}', value: 1}
  - name: a failing site fires one alert even if its fault has gaps
    interval: 1m
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/dead",state="failed",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/dead",port="0",code="5xx"}', values: '0+60x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/dead",port="0",code="2xx"}', values: '0x30'}
      - {series: 'muster_app_vip_info{job="nodes",instance="n1",app="/dead",name="dead.marathon"}', values: '1x30'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n1",name="dead.marathon:80"}', values: '_ 1x29'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/quiet",state="failed",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/quiet",port="0",code="5xx"}', values: '0+1x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/quiet",port="0",code="2xx"}', values: '0x30'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/restarted",state="failed",reason="route_errors"}', values: '5 stale 5 stale 5x5 stale 5x19'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/restarted",port="0",code="5xx"}', values: '0+60x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/restarted",port="0",code="2xx"}', values: '0x30'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/tcp",state="failed",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_connect_errors_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0+60x30'}
      - {series: 'muster_edge_sessions_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0+60x30'}
    promql_expr_test:  # each value is the number of minutes in which the alert fired
      - expr: sum by (alertname, app, name) (count_over_time(ALERTS{alertstate="firing", severity="critical", alertname!="MusterNotScraped"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MusterRouteFailing",app="/dead"}', value: 28}
          - {labels: '{alertname="MusterRouteFailing",app="/quiet"}', value: 28}
          - {labels: '{alertname="MusterRouteFailing",app="/restarted"}', value: 29}
          - {labels: '{alertname="MusterRouteFailing",app="/tcp"}', value: 28}
  - name: a dead TCP site fires with one scrape a minute
    interval: 61s  # a range of one minute never has two samples
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/tcp",state="failed",reason="unhealthy"}', values: '5x10'}
      - {series: 'muster_edge_connect_errors_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0+10x10'}
      - {series: 'muster_edge_sessions_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0+10x10'}
    promql_expr_test:
      - expr: count by (alertname, app) (ALERTS{alertstate="firing", app!=""})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="MusterRouteFailing",app="/tcp"}', value: 1}
  - name: a TCP site does not fire after a short outage, although its pool opens no further session
    interval: 15s
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/tcp",state="failed",reason="unhealthy"}', values: '_x4 5x2 stale'}
      - {series: 'muster_edge_connect_errors_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0x3 20+20x2 60x20'}
      - {series: 'muster_edge_sessions_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0x3 20+20x2 70x20'}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertname="MusterRouteFailing", alertstate="firing"}[6m])
        eval_time: 6m
        exp_samples: []
  - name: a degraded TCP site does not fire after a short outage either
    interval: 15s
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/tcp",state="degraded",reason="unhealthy"}', values: '5x24'}
      - {series: 'muster_edge_connect_errors_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0x3 20+20x2 80x20'}
      - {series: 'muster_edge_sessions_total{job="nodes",instance="n1",app="/tcp",port="0"}', values: '0x3 20+20x2 90x20'}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertname="MusterRouteFailing", alertstate="firing"}[6m])
        eval_time: 6m
        exp_samples: []
  - name: a burst of errors or a few errors of a degraded app fire no critical alert
    interval: 1m
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/burst",state="degraded",reason="host_down"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/burst",port="0",code="5xx"}', values: '0x9 300x20'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/burst",port="0",code="2xx"}', values: '0+600x30'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/few",state="degraded",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/few",port="0",code="5xx"}', values: '0+1x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/few",port="0",code="2xx"}', values: '0+4x30'}
    promql_expr_test:  # each value is the number of minutes in which the alert fired
      - expr: sum by (alertname, app, name) (count_over_time(ALERTS{alertstate="firing", severity="critical", alertname!="MusterNotScraped"}[1h]))
        eval_time: 30m
        exp_samples: []
  - name: a VIP outage fires its alert if the site fails too briefly for an alert
    interval: 1m
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/web",state="failed",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/web",port="0",code="5xx"}', values: '0 9 9 9 18 18 18 27x23'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/web",port="0",code="2xx"}', values: '0x30'}
      - {series: 'muster_app_vip_info{job="nodes",instance="n1",app="/web",name="web.marathon"}', values: '1x30'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n1",name="web.marathon:80"}', values: '_ 1x29'}
    promql_expr_test:  # the alert fires for 27 minutes, or for 28 with the left-open ranges of Prometheus 3
      - expr: clamp_max(sum by (alertname, app, name) (count_over_time(ALERTS{alertstate="firing", severity="critical", alertname!="MusterNotScraped"}[1h])) <= 28, 27)
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MusterVipWithoutBackends",name="web.marathon:80"}', value: 27}
  - name: a failing site does not hide the outage of another app on the same VIP address
    interval: 1m
    input_series:
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/web",state="degraded",reason="route_errors"}', values: '5x30'}
      - {series: 'muster_app_vip_info{job="nodes",instance="n1",app="/web",name="192.0.2.1"}', values: '1x30'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/db",state="failed",reason="unhealthy"}', values: '_x10 5x20'}
      - {series: 'muster_app_vip_info{job="nodes",instance="n1",app="/db",name="192.0.2.1"}', values: '1x30'}
      - {series: 'muster_vip_without_backends{job="nodes",instance="n1",name="192.0.2.1:5432"}', values: '_x10 1x20'}
    promql_expr_test:  # each value is the number of minutes in which the alert fired
      - expr: sum by (alertname, app, name) (count_over_time(ALERTS{alertstate="firing", severity="critical", alertname!="MusterNotScraped"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MusterRouteFailing",app="/web"}', value: 29}
          - {labels: '{alertname="MusterVipWithoutBackends",name="192.0.2.1:5432"}', value: 20}
  - name: an isolated edge node fires no alert for each site, but hides no site that is dead everywhere
    interval: 1m
    input_series:
      - {series: 'muster_problem{job="nodes",instance="n1",kind="cut_off"}', values: '0 0 1x28'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/web",state="failed",reason="host_down"}', values: '_ 5 stale'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/web",state="failed",reason="cut_off"}', values: '_ _ 5x28'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n1",app="/web",port="0",code="5xx"}', values: '0+60x30'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n1",app="/dead",state="failed",reason="cut_off"}', values: '_ _ 5x28'}
      - {series: 'muster_app_fault_start_time_seconds{job="nodes",instance="n2",app="/dead",state="failed",reason="unhealthy"}', values: '5x30'}
      - {series: 'muster_edge_requests_total{job="nodes",instance="n2",app="/dead",port="0",code="5xx"}', values: '0+60x30'}
    promql_expr_test:  # each value is the number of minutes in which the alert fired
      - expr: sum by (alertname, app, name) (count_over_time(ALERTS{alertstate="firing", severity="critical", alertname!="MusterNotScraped"}[1h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MusterIsolated"}', value: 28}
          - {labels: '{alertname="MusterRouteFailing",app="/dead"}', value: 28}
